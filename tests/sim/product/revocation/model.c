#include "tests/sim/product/revocation/model.h"

#include "base/wire.h"

enum { CLOCK_TOLERANCE_MS = 3000 };

static enum standing stricter(enum standing a, enum standing b)
{
    return a < b ? a : b;
}

unsigned model_secret(const struct model *model, int key_item, int site)
{
    if (key_item < 0 || (key_item == ITEM_NARROW_KEY && site >= NARROW_SITES))
        return 0;
    return key_item == OWN_KEY ? model->own_keys[site] : (unsigned)model->policy.items[key_item];
}

int model_key_item(const struct model *model, int site)
{
    const int narrowest_first[] = {OWN_KEY, ITEM_HOST_KEY + site, ITEM_NARROW_KEY, ITEM_WIDE_KEY};
    for (size_t i = 0; i < ARRAY_LEN(narrowest_first); i++)
        if (model_secret(model, narrowest_first[i], site) != 0)
            return narrowest_first[i];
    return -1;
}

bool model_deletes_key(const struct model *before, const struct model *after, const struct credential *c)
{
    const int covering[] = {OWN_KEY, ITEM_HOST_KEY + c->site, ITEM_NARROW_KEY, ITEM_WIDE_KEY};
    if (c->secret == 0 || model_secret(before, c->key_item, c->site) == 0 ||
        model_secret(after, c->key_item, c->site) != 0)
        return false;
    for (size_t i = 0; i < ARRAY_LEN(covering) && !credential_is_for_pool(c); i++) {
        unsigned secret = model_secret(after, covering[i], c->site);
        if (secret != 0 && secret != model_secret(before, covering[i], c->site))
            return false;
        if (covering[i] == c->key_item)
            break;
    }
    return true;
}

enum standing model_credential_standing(const struct model *model, const struct credential *c,
                                        uint64_t now_ms)
{
    const uint64_t *items = model->policy.items;
    if (credential_is_for_pool(c))
        return items[ITEM_WIDE_KEY] == c->secret ? AUTHORIZED : REPLACED;
    if (c->secret != 0)
        return model_secret(model, model_key_item(model, c->site), c->site) == c->secret ? AUTHORIZED
                                                                                         : REPLACED;
    if (items[ITEM_ANCHOR + c->ca] == 0 || (items[ITEM_CRL + c->ca] & c->path) != 0)
        return WITHDRAWN;
    /* A rollback may restore an anchor with or without the CRL that it had last. */
    if (now_ms + CLOCK_TOLERANCE_MS < c->expires_ms)
        return (model->once_revoked & c->path) != 0 ? UNSPECIFIED : AUTHORIZED;
    return now_ms < c->expires_ms + CLOCK_TOLERANCE_MS ? UNSPECIFIED : REPLACED;
}

static enum standing by_branch(const struct model_branch *branch, const struct credential *c, int group)
{
    if ((branch->groups >> group & 1) == 0 || (branch->kind == BY_CERTIFICATE) != (c->secret == 0))
        return WITHDRAWN;
    if (branch->kind != BY_ENROLMENT || c->key_item == OWN_KEY)
        return AUTHORIZED;
    /* A key that the policy has for exactly this address contradicts the branch. */
    return c->key_item == ITEM_HOST_KEY + c->site ? UNSPECIFIED : REPLACED;
}

static enum standing by_list(uint64_t list, const struct credential *c)
{
    if ((list & LIST_NARROW_RANGE) != 0)
        list |= (1U << NARROW_SITES) - 1;
    if (list == 0 || (list >> c->presented & 1) != 0)
        return AUTHORIZED;
    return (list & c->identities) != 0 ? UNSPECIFIED : WITHDRAWN;
}

static enum standing by_group(const struct model *model, const struct credential *c, int group)
{
    const uint64_t *items = model->policy.items;
    unsigned verdicts = 0;
    enum standing verdict = WITHDRAWN;
    if (items[ITEM_NUMBER + group] == 0 ||
        ((model->removed[group] | model->barred[group]) & c->identities) != 0)
        return WITHDRAWN;
    for (int i = 0; i < IDENTITIES; i++) {
        if ((c->identities >> i & 1) != 0 && model->branches[i].kind != NO_BRANCH) {
            verdict = by_branch(&model->branches[i], c, group);
            verdicts |= 1U << verdict;
        }
    }
    if (verdicts != 0) /* A certificate can name two branches that disagree. */
        return verdicts == 1U << verdict ? verdict : UNSPECIFIED;
    if (c->key_item == OWN_KEY && model->enrolled[c->site] && model->own_keys[c->site] == c->secret &&
        model->enrolled_for[c->site] != group)
        return WITHDRAWN;
    return items[ITEM_BRANCHES_ONLY + group] != 0 ? WITHDRAWN : by_list(items[ITEM_LIST + group], c);
}

/* Removing one name of a certificate may also keep out other credentials for its other name. */
static enum standing by_other_name(const struct model *model, const struct credential *c, int group)
{
    /* NOLINTNEXTLINE(clang-analyzer-core.BitwiseShift): sites are numbered from 0. */
    unsigned site = 1U << c->site | 1U << (SITES + c->site);
    return ((model->removed[group] | model->barred[group]) & model->linked & site) != 0 ? UNSPECIFIED
                                                                                        : AUTHORIZED;
}

enum standing model_standing(const struct model *model, const struct credential *c, int group,
                             uint64_t now_ms)
{
    return stricter(model_credential_standing(model, c, now_ms),
                    stricter(by_group(model, c, group), by_other_name(model, c, group)));
}

/* A certificate stays revoked for as long as its anchor is trusted. */
void model_set_policy(struct model *model, const struct model_policy *policy)
{
    struct model_policy next = *policy;
    for (int ca = 0; ca < CAS; ca++) {
        if (next.items[ITEM_ANCHOR + ca] != 0)
            next.items[ITEM_CRL + ca] |= model->policy.items[ITEM_CRL + ca];
        model->once_revoked |= next.items[ITEM_CRL + ca];
    }
    model->policy = next;
    for (int site = 0; site < SITES; site++)
        if (model->own_keys[site] != 0)
            model->policy.items[ITEM_HOST_KEY + site] = 0;
}

void model_undo(struct model *model, const struct model_policy *before, const struct model_policy *after)
{
    struct model_policy target = model->policy;
    for (int i = 0; i < ITEMS; i++)
        if (before->items[i] != after->items[i])
            target.items[i] = before->items[i];
    model_set_policy(model, &target);
}

unsigned model_removed(const struct model *model)
{
    unsigned removed = 0;
    for (int group = 0; group < GROUPS; group++)
        removed |= model->removed[group];
    return removed;
}

void model_readmit(struct model *model, int identity)
{
    for (int group = 0; group < GROUPS; group++)
        model->removed[group] &= ~(1U << identity);
}

void model_put_branch(struct model *model, int identity, struct model_branch branch, unsigned secret,
                      bool readmit)
{
    if ((model_removed(model) >> identity & 1) != 0 && !readmit)
        return;
    model_readmit(model, identity);
    model->branches[identity] = branch;
    /* A branch keeps its own key only while its type of credential stays the same. */
    if (identity < SITES &&
        (secret != 0 || branch.kind != (model->enrolled[identity] ? BY_ENROLMENT : BY_PSK))) {
        model->own_keys[identity] = secret;
        model->enrolled[identity] = false;
        model_set_policy(model, &model->policy);
    }
}

void model_remove_branch(struct model *model, int identity)
{
    model->branches[identity] = (struct model_branch){0};
    for (int group = 0; group < GROUPS; group++)
        model->removed[group] |= 1U << identity;
    if (identity < SITES) {
        model->own_keys[identity] = 0;
        model->enrolled[identity] = false;
    }
}

#include "cluster/policy/policy_outdated.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_internal.h"
#include "cluster/policy/policy_propose.h"
#include "cluster/policy/policy_undo.h"

/* ---- the history ---- */

/* 'back' reverses a part of the revision, so it carries what that revision replaced. */
typedef err_t (*replaced_fn)(void *context, uint64_t revision, const struct command *back);

static err_t visit_revision(struct store_txn *txn, uint64_t revision, replaced_fn visit, void *context)
{
    struct revision_record record;
    struct row_key key = revision_row_key(revision);
    struct bytes row;
    if (store_get(txn, TABLE_REVISION, row_key_bytes(&key), &row) != E_OK ||
        revision_record_decode(&record, row) != E_OK)
        return E_CORRUPT;
    struct command *back = malloc(sizeof(*back));
    err_t err = back != NULL ? E_OK : E_NO_MEMORY;
    for (struct reader r = reader_over(record.undo); err == E_OK && reader_left(&r) > 0;) {
        err = command_decode(&r, back);
        if (err != E_OK)
            break;
        err = visit(context, revision, back);
        command_close(back);
    }
    free(back);
    return err;
}

/* Visits the stored revisions after 'since', newest first. */
static err_t visit_history(const struct ks_state *state, struct store *store, uint64_t since,
                           replaced_fn visit, void *context)
{
    const struct ks_revision *revisions = state->policy.revisions;
    struct store_txn *txn = NULL;
    err_t err = store_begin_read(store, &txn);
    if (err != E_OK)
        return err;
    for (size_t i = state->policy.revision_count; err == E_OK && i-- > 0 && revisions[i].number > since;)
        err = visit_revision(txn, revisions[i].number, visit, context);
    store_abort(txn);
    return err;
}

/* ---- withdrawn access ---- */

struct stale {
    const struct policy_maker *maker;
    const struct policy *now;
    struct policy *want;
    struct policy_text *grants; /* of want */
    struct group_config *group; /* scratch space */
    char *why;
};

static err_t report(const struct stale *s, uint64_t revision, const char *grant)
{
    snprintf(s->why, POLICY_TEXT_MAX, "it would restore access that revision %llu withdrew: %.180s",
             (unsigned long long)revision, grant);
    return E_CONFIG;
}

static int by_text(const void *a, const void *b)
{
    return strcmp(((const struct policy_change *)a)->text, ((const struct policy_change *)b)->text);
}

/* The three documents contain one key or group. Fails if want and old both grant something that now does not. */
static err_t check_shared_grants(const struct stale *s, uint64_t revision, const struct policy *now,
                                 const struct policy *want, const struct policy *old)
{
    struct policy_text *wanted = NULL, *withdrawn = NULL;
    err_t err = policy_restores(now, want, &wanted);
    if (err == E_OK)
        err = policy_restores(now, old, &withdrawn);
    if (err == E_OK)
        qsort(withdrawn->items, withdrawn->listed, sizeof(withdrawn->items[0]), by_text);
    for (size_t i = 0; err == E_OK && i < wanted->listed; i++)
        if (bsearch(&wanted->items[i], withdrawn->items, withdrawn->listed, sizeof(wanted->items[0]),
                    by_text) != NULL)
            err = report(s, revision, wanted->items[i].text);
    free(wanted);
    free(withdrawn);
    return err;
}

static err_t check_psk(const struct stale *s, uint64_t revision, const struct psk_record *record)
{
    const struct policy_psk *wanted = policy_find_psk(s->want, &record->peer),
                            *current = policy_find_psk(s->now, &record->peer);
    if (wanted == NULL || (current != NULL && policy_psk_equal(current, wanted)))
        return E_OK;
    struct policy_psk keys[3] = {current != NULL ? *current : *wanted, *wanted};
    struct policy now = {.psks = &keys[0], .psk_count = current != NULL},
                  want = {.psks = &keys[1], .psk_count = 1}, old = {.psks = &keys[2]};
    err_t err = policy_add_wrapped(s->maker, &old, record);
    bool is_old_secret = memcmp(wanted->mac, keys[2].mac, sizeof(wanted->mac)) == 0,
         is_current_secret = current != NULL && memcmp(wanted->mac, current->mac, sizeof(wanted->mac)) == 0;
    if (err != E_OK || (!is_old_secret && !is_current_secret))
        return err; /* Nobody who lost access knows a new secret. */
    return check_shared_grants(s, revision, &now, &want, &old);
}

static err_t check_group(const struct stale *s, uint64_t revision, const struct group_config *replaced)
{
    const struct group_config *wanted = policy_find_group(s->want, &replaced->identity),
                              *current = policy_find_group(s->now, &replaced->identity);
    bool grants = false;
    for (size_t i = 0; wanted != NULL && i < s->grants->listed && !grants; i++)
        grants = strcmp(s->grants->items[i].group, wanted->name) == 0;
    if (!grants)
        return E_OK;
    *s->group = *replaced;
    memcpy(s->group->name, wanted->name, sizeof(wanted->name)); /* The grants are compared as text. */
    struct policy now = {.groups = (struct group_config *)(uintptr_t)current, .group_count = current != NULL},
                  want = {.groups = (struct group_config *)(uintptr_t)wanted, .group_count = 1},
                  old = {.groups = s->group, .group_count = 1};
    return check_shared_grants(s, revision, &now, &want, &old);
}

static const struct anchor_record *find_ca(const struct policy *policy, const struct anchor_record *ca)
{
    for (size_t i = 0; i < policy->anchor_count; i++)
        if (policy_same_ca(&policy->anchors[i], ca))
            return &policy->anchors[i];
    return NULL;
}

static err_t check_anchor(const struct stale *s, uint64_t revision, const struct anchor_record *replaced)
{
    char grant[POLICY_TEXT_MAX];
    const struct anchor_record *wanted =
        find_ca(s->now, replaced) == NULL ? find_ca(s->want, replaced) : NULL;
    if (wanted == NULL)
        return E_OK;
    snprintf(grant, sizeof(grant), "deleted trust anchor %s", wanted->name);
    return report(s, revision, grant);
}

static err_t check_replaced(void *context, uint64_t revision, const struct command *back)
{
    if (back->type == CMD_PSK_SET)
        return check_psk(context, revision, &back->u.psk_set.psk);
    if (back->type == CMD_GROUP_SET)
        return check_group(context, revision, back->u.group_set.config);
    return back->type == CMD_ANCHOR_SET ? check_anchor(context, revision, &back->u.anchor_set.anchor) : E_OK;
}

static err_t check_forgotten(const struct stale *s, const struct policy_candidate *proposal)
{
    const struct ks_revision *oldest = &s->maker->state->policy.revisions[0];
    if (oldest->number <= proposal->known_revision + 1 || proposal->modified_ms > oldest->time_ms)
        return E_OK;
    snprintf(s->why, POLICY_TEXT_MAX,
             "it is older than the policy history and may restore withdrawn access: %.180s",
             s->grants->items[0].text);
    return E_CONFIG;
}

err_t policy_outdated_check(const struct policy_maker *maker, struct store *store,
                            const struct policy_candidate *proposal, char why[POLICY_TEXT_MAX])
{
    if (maker->state->policy.revision_count == 0 || proposal->known_revision >= policy_revision(maker->state))
        return E_OK;
    struct stale s = {.maker = maker, .now = proposal->now, .group = malloc(sizeof(*s.group)), .why = why};
    why[0] = '\0';
    err_t err = s.group != NULL ? policy_fill(proposal->want, s.now, &s.want) : E_NO_MEMORY;
    if (err == E_OK)
        err = policy_restores(s.now, s.want, &s.grants);
    if (err == E_OK && s.grants->listed > 0)
        err = visit_history(maker->state, store, proposal->known_revision, check_replaced, &s);
    if (err == E_OK && s.grants->listed > 0)
        err = check_forgotten(&s, proposal);
    policy_free(s.want);
    free(s.grants);
    free(s.group);
    return err;
}

/* ---- CRLs of deleted anchors ---- */

struct returning {
    const struct ks_state *state;
    const struct policy *want;
    const struct anchor_record *anchor; /* of want; NULL once its last CRLs have been found */
    char *why;
};

static err_t check_last_crl(void *context, uint64_t revision, const struct command *back)
{
    struct returning *r = context;
    const struct anchor_record *old = &back->u.anchor_set.anchor;
    (void)revision;
    if (r->anchor == NULL || back->type != CMD_ANCHOR_SET || old->crl.len == 0 ||
        !policy_same_ca(old, r->anchor))
        return E_OK;
    r->anchor = NULL;
    return policy_crl_check_against(r->state, old, r->want, r->why);
}

err_t policy_outdated_check_crls(const struct ks_state *state, struct store *store, const struct policy *want,
                                 char why[POLICY_TEXT_MAX])
{
    err_t err = E_OK;
    why[0] = '\0';
    for (size_t i = 0; i < want->anchor_count && err == E_OK; i++) {
        struct returning returning = {state, want, &want->anchors[i], why};
        bool is_trusted = false;
        for (size_t j = 0; j < state->anchor_count && !is_trusted; j++)
            is_trusted = policy_same_ca(&state->anchors[j]->record, &want->anchors[i]);
        if (!is_trusted)
            err = visit_history(state, store, 0, check_last_crl, &returning);
    }
    return err;
}

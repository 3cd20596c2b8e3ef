/* actions.c - what an operator does with one request. The product may reject any that is not marked must_succeed. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/revocation/world.h"

enum { ALL_GROUPS = (1 << GROUPS) - 1, FIRST_NUMBER = 1000, NUMBERS = 4 };

bool action_run(struct world *w, const char *name, action_fn *action, struct target target)
{
    struct change change = {.action = name};
    return action(w, target, &change) && change_submit(w, &change, 1) == 1;
}

unsigned action_new_secret(struct world *w)
{
    char text[NAME_TEXT_MAX];
    snprintf(text, sizeof(text), "the-pre-shared-key-number-%u", ++w->secret_count);
    if (w->secret_count == KNOWN_SECRET_MAX ||
        secret_set(&w->secrets[w->secret_count], bytes_of_text(text)) != E_OK)
        abort();
    return w->secret_count;
}

struct credential action_key_credential(int site, int key_item, unsigned secret)
{
    return (struct credential){
        .site = site, .identities = 1U << site, .presented = site, .secret = secret, .key_item = key_item};
}

/* Some routers never receive their new key. */
static void install_router(struct world *w, struct change *change, struct target t, int key_item,
                           unsigned secret)
{
    if (t.party == NULL || draw(w, 3) != 0) {
        change->router = action_key_credential(t.site, key_item, secret);
        change->router_group = t.group;
    }
}

/* If the holders of a group's keys may be unknown, any withdrawal may reset it. */
static void mark_withdrawal(const struct world *w, struct change *change)
{
    for (int g = 0; g < GROUPS; g++)
        change->resets[g] |= w->disturbed;
}

static bool has_group(const struct world *w, int group)
{
    return w->model.policy.items[ITEM_NUMBER + group] != 0;
}

/* Returns one of the identities of the target's credential. */
static int identity_of(struct world *w, struct target t)
{
    unsigned identities = t.party != NULL ? t.party->credential.identities : 1U << t.site;
    bool by_name = (identities >> t.site & 1) == 0 || (identities != 1U << t.site && draw(w, 2) == 0);
    return by_name ? SITES + t.site : t.site;
}

static int random_bit(struct world *w, unsigned bits)
{
    int bit = (int)draw(w, IDENTITIES);
    while ((bits >> bit & 1) == 0)
        bit = (bit + 1) % IDENTITIES;
    return bit;
}

/* ---- keys and anchors of the policy ---- */

static bool set_key(struct world *w, struct target t, struct change *change, int item)
{
    unsigned secret = action_new_secret(w);
    change_set(change, item, secret);
    change_policy(w, change);
    install_router(w, change, t, item, secret);
    return true;
}

bool action_set_range_key(struct world *w, struct target t, struct change *change)
{
    return set_key(w, t, change, t.site < NARROW_SITES && draw(w, 2) == 0 ? ITEM_NARROW_KEY : ITEM_WIDE_KEY);
}

bool action_set_host_key(struct world *w, struct target t, struct change *change)
{
    return w->model.own_keys[t.site] == 0 && set_key(w, t, change, ITEM_HOST_KEY + t.site);
}

/* Deletes the site's key, and adds one that covers the site in the same change. */
bool action_swap_key(struct world *w, struct target t, struct change *change)
{
    int item = model_key_item(&w->model, t.site);
    if (item < 0 || item == OWN_KEY)
        return false;
    change_set(change, item, 0);
    mark_withdrawal(w, change);
    return set_key(w, t, change, item < ITEM_NARROW_KEY ? ITEM_WIDE_KEY : ITEM_HOST_KEY + t.site);
}

bool action_delete_key(struct world *w, struct target t, struct change *change)
{
    const struct credential *c = t.party != NULL ? &t.party->credential : NULL;
    if (c == NULL || c->secret == 0 || c->key_item == OWN_KEY || w->model.policy.items[c->key_item] == 0)
        return false;
    change_set(change, c->key_item, 0);
    mark_withdrawal(w, change);
    change_policy(w, change);
    return true;
}

bool action_set_anchor(struct world *w, struct change *change, int ca, bool trusted)
{
    change_set(change, ITEM_ANCHOR + ca, trusted);
    change_set(change, ITEM_CRL + ca, trusted ? w->revoked[ca] : 0);
    mark_withdrawal(w, change);
    change_policy(w, change);
    return true;
}

bool action_add_anchor(struct world *w, struct target t, struct change *change)
{
    int ca = (int)draw(w, CAS);
    (void)t;
    change->readmit = draw(w, 4) != 0;
    return w->model.policy.items[ITEM_ANCHOR + ca] == 0 && action_set_anchor(w, change, ca, true);
}

bool action_remove_anchor(struct world *w, struct target t, struct change *change)
{
    return party_has_trusted_certificate(t.party) &&
           action_set_anchor(w, change, t.party->credential.ca, false);
}

/* ---- groups ---- */

static bool set_group_item(struct world *w, struct change *change, int item, int group, uint64_t value)
{
    if (!has_group(w, group))
        return false;
    change_set(change, item + group, value);
    mark_withdrawal(w, change);
    change_policy(w, change);
    return true;
}

static bool unlist(struct world *w, struct target t, struct change *change)
{
    uint64_t list = w->model.policy.items[ITEM_LIST + t.group];
    if (list == 0)
        list = draw(w, 2) == 0 ? LIST_NARROW_RANGE - 1 : 2 * LIST_NARROW_RANGE - (1 << NARROW_SITES);
    list &=
        ~(uint64_t)(1U << t.site | 1U << (SITES + t.site) | (t.site < NARROW_SITES ? LIST_NARROW_RANGE : 0));
    return list != 0 && set_group_item(w, change, ITEM_LIST, t.group, list);
}

bool action_edit_list(struct world *w, struct target t, struct change *change)
{
    uint64_t list = w->model.policy.items[ITEM_LIST + t.group];
    if (list == 0 || draw(w, 3) == 0)
        return unlist(w, t, change);
    return set_group_item(w, change, ITEM_LIST, t.group,
                          draw(w, 3) == 0 ? 0 : list ^ 1U << identity_of(w, t));
}

bool action_toggle_branches_only(struct world *w, struct target t, struct change *change)
{
    change_set(change, ITEM_LIST + t.group, 0);
    return set_group_item(w, change, ITEM_BRANCHES_ONLY, t.group,
                          !w->model.policy.items[ITEM_BRANCHES_ONLY + t.group]);
}

static uint64_t group_number(struct world *w, int group)
{
    return FIRST_NUMBER * (uint64_t)(group + 1) + draw(w, NUMBERS);
}

bool action_renumber_group(struct world *w, struct target t, struct change *change)
{
    change->resets[t.group] = true;
    return set_group_item(w, change, ITEM_NUMBER, t.group, group_number(w, t.group));
}

static bool set_group(struct world *w, struct change *change, int group, uint64_t number)
{
    change_set(change, ITEM_NUMBER + group, number);
    change_set(change, ITEM_LIST + group, 0);
    change_set(change, ITEM_BRANCHES_ONLY + group, 0);
    change_set(change, ITEM_MODE + group, MODE_ENCRYPT);
    change_set(change, ITEM_ACL + group, 0);
    change_policy(w, change);
    return true;
}

bool action_delete_group(struct world *w, struct target t, struct change *change)
{
    return has_group(w, t.group) && set_group(w, change, t.group, 0);
}

bool action_create_group(struct world *w, struct target t, struct change *change)
{
    return !has_group(w, t.group) && set_group(w, change, t.group, group_number(w, t.group));
}

static bool reverse(struct world *w, struct change *change, bool undo)
{
    enum { RECENT = 4 };
    uint64_t known = w->revision - w->first_revision;
    if (known == 0)
        return false;
    change->revision =
        w->revision - draw(w, known < RECENT || draw(w, 3) == 0 ? (unsigned)known : RECENT) - !undo;
    mark_withdrawal(w, change);
    change->confirm = draw(w, 4) != 0;
    change->readmit = draw(w, 2) == 0;
    change_reversal(change, undo);
    return true;
}

bool action_rollback(struct world *w, struct target t, struct change *change)
{
    (void)t;
    return reverse(w, change, false);
}

bool action_undo(struct world *w, struct target t, struct change *change)
{
    (void)t;
    return reverse(w, change, true);
}

/* ---- branches ---- */

/* Describes the target as a branch that keeps its credential. */
static struct branch_row row_for(struct world *w, struct target t)
{
    struct branch_row row = {.identity = identity_of(w, t), .branch = {BY_PSK, 1U << t.group}};
    if (t.party != NULL && t.party->credential.secret == 0)
        row.branch.kind = BY_CERTIFICATE;
    else if (row.identity < SITES && (w->model.enrolled[t.site] || model_key_item(&w->model, t.site) < 0))
        row.branch.kind = BY_ENROLMENT;
    if (draw(w, 2) == 0)
        row.branch.groups = 1 + draw(w, ALL_GROUPS);
    return row;
}

bool action_put_branch(struct world *w, struct target t, struct change *change)
{
    change->rows[change->row_count++] = row_for(w, t);
    mark_withdrawal(w, change);
    change_branches(w, change, false);
    return true;
}

bool action_put_branch_key(struct world *w, struct target t, struct change *change)
{
    unsigned groups = w->model.branches[t.site].groups | 1U << t.group;
    for (int group = 0; group < GROUPS; group++)
        if ((groups >> group & 1) == 0) /* The address loses its access to the other groups. */
            harm_withdrawal(w, group);
    const enum branch_kind kind = w->model.branches[t.site].kind;
    if (kind != NO_BRANCH && kind != BY_PSK) /* Its previous type of credential loses access. */
        mark_withdrawal(w, change);
    change->rows[change->row_count++] = (struct branch_row){t.site, {BY_PSK, groups}, action_new_secret(w)};
    change_branches(w, change, false);
    install_router(w, change, t, OWN_KEY, change->rows->secret);
    return true;
}

/* An inventory job lists routers whether or not they were removed. */
bool action_import_branches(struct world *w, struct target t, struct change *change)
{
    unsigned sites = 0;
    for (unsigned left = 1 + draw(w, BULK_ROWS); left > 0; left--, t = run_target(w)) {
        if ((sites >> t.site & 1) == 0)
            change->rows[change->row_count++] = row_for(w, t);
        sites |= 1U << t.site;
    }
    mark_withdrawal(w, change);
    change_branches(w, change, true);
    return true;
}

bool action_readmit_branch(struct world *w, struct target t, struct change *change)
{
    unsigned removed = t.party != NULL ? model_removed(&w->model) & t.party->credential.identities : 0;
    if (removed == 0)
        return false;
    change->rows[change->row_count++] = row_for(w, t);
    change->rows->identity = random_bit(w, removed);
    change->readmit = true;
    change_branches(w, change, true);
    return true;
}

/* The server resolves a router's other names, and its response gives the identity that it has used. */
static int used_identity(const struct change *change, const json_t *object, const char *field)
{
    char text[NAME_TEXT_MAX];
    const char *used = json_string_value(json_object_get(object, field));
    for (int identity = 0; identity < IDENTITIES && used != NULL; identity++)
        if (strcmp(identity_text(identity, text), used) == 0)
            return identity;
    return change->identity;
}

static void apply_remove_branch(struct world *w, const struct change *change)
{
    const json_t *resolved = json_object_get(change->call.response, "resolved");
    model_remove_branch(&w->model, used_identity(change, resolved, "identity"));
}

bool action_remove_identity(struct world *w, int identity, struct change *change)
{
    char text[NAME_TEXT_MAX];
    change->identity = identity;
    change->apply = apply_remove_branch;
    change->is_removal = true;
    change->must_succeed = w->model.branches[change->identity].kind != NO_BRANCH;
    mark_withdrawal(w, change);
    change_request(change, "DELETE", NULL, "/v1/branches/%s", identity_text(change->identity, text));
    return true;
}

bool action_remove_branch(struct world *w, struct target t, struct change *change)
{
    change->identity = identity_of(w, t);
    bool in_retired_group = w->groups[t.group].keeps_old_number; /* It can have no branches. */
    if (w->model.branches[change->identity].kind == NO_BRANCH && !in_retired_group &&
        (change->identity >= SITES || !w->model.enrolled[t.site]))
        return false;
    return action_remove_identity(w, change->identity, change);
}

/* ---- enrolment ---- */

/* A new token for a removed address is an explicit readmission, provided that the response says so. */
static void apply_token(struct world *w, const struct change *change)
{
    char *text = json_dumps(change->call.response, JSON_COMPACT);
    if (strstr(text, "readmitted") != NULL) { /* That admits the router that enrols, not the removed one. */
        model_readmit(&w->model, change->identity);
        w->model.branches[change->identity] = (struct model_branch){BY_ENROLMENT, 1U << change->group};
    }
    free(text);
    w->token_groups[change->identity] = change->group;
    snprintf(w->tokens[change->identity], ENROL_TOKEN_TEXT_MAX, "%s",
             json_string_value(json_object_get(change->call.response, "token")));
}

bool action_enrol_token(struct world *w, struct target t, struct change *change)
{
    char text[NAME_TEXT_MAX];
    change->identity = t.site;
    change->group = t.group;
    change->apply = apply_token;
    change_request(change, "POST", json_pack("{s:s}", "member", identity_text(t.site, text)),
                   "/v1/groups/%s/enrolments", group_name(t.group));
    (void)w;
    return true;
}

static void apply_enrol_revoke(struct world *w, const struct change *change)
{
    if (w->model.enrolled[change->identity])
        w->model.own_keys[change->identity] = 0;
    w->model.enrolled[change->identity] = false;
}

bool action_enrol_revoke(struct world *w, struct target t, struct change *change)
{
    char text[NAME_TEXT_MAX];
    if (!w->model.enrolled[t.site])
        return false;
    change->identity = t.site;
    change->apply = apply_enrol_revoke;
    change->must_succeed = true;
    mark_withdrawal(w, change);
    change_request(change, "POST", NULL, "/v1/enrolments/%s/revoke", identity_text(t.site, text));
    return true;
}

/* ---- members ---- */

static void apply_bar(struct world *w, const struct change *change)
{
    w->model.barred[change->group] |= 1U << used_identity(change, change->call.response, "removed");
}

static void apply_admit(struct world *w, const struct change *change)
{
    w->model.barred[change->group] &= ~(1U << change->identity);
    w->model.removed[change->group] &= ~(1U << change->identity);
}

static bool request_member(struct change *change, int group, int identity, const char *verb)
{
    char text[NAME_TEXT_MAX];
    change->group = group;
    change->identity = identity;
    change_request(change, "POST", NULL, "/v1/groups/%s/members/%s/%s", group_name(group),
                   identity_text(identity, text), verb);
    return true;
}

bool action_remove_member(struct world *w, struct target t, struct change *change)
{
    change->apply = apply_bar;
    change->is_removal = true;
    change->must_succeed = true;
    mark_withdrawal(w, change);
    return has_group(w, t.group) && request_member(change, t.group, identity_of(w, t), "remove");
}

/* For a removed branch, this is an explicit readmission to that one group. */
bool action_admit_member(struct world *w, struct target t, struct change *change)
{
    unsigned candidates =
        w->model.barred[t.group] != 0 ? w->model.barred[t.group] : w->model.removed[t.group];
    change->apply = apply_admit;
    return candidates != 0 && request_member(change, t.group, random_bit(w, candidates), "admit");
}

/* Takes the target's access away, by any means that applies to it. */
bool action_withdraw(struct world *w, struct target t, struct change *change)
{
    static const struct {
        const char *name;
        action_fn *action;
    } means[] = {{"delete_key", action_delete_key},       {"load_crl", action_load_crl},
                 {"enrol_revoke", action_enrol_revoke},   {"remove_branch", action_remove_branch},
                 {"remove_member", action_remove_member}, {"edit_list", unlist},
                 {"remove_anchor", action_remove_anchor}};
    unsigned first = draw(w, 2) == 0 ? 0 : draw(w, ARRAY_LEN(means));
    for (size_t i = 0; i < ARRAY_LEN(means); i++) {
        *change = (struct change){.action = means[(first + i) % ARRAY_LEN(means)].name};
        if (means[(first + i) % ARRAY_LEN(means)].action(w, t, change))
            return true;
    }
    return false;
}

/* ---- keys and servers ---- */

bool action_rekey(struct world *w, struct target t, struct change *change)
{
    bool replace = draw(w, 4) == 0;
    if (replace && run_is_in_band(w, t.group))
        harm_requested(w, t.group, false);
    change_request(change, "POST", json_pack("{s:b}", "replace", replace), "/v1/groups/%s/rekey",
                   group_name(t.group));
    return true;
}

static void apply_clear(struct world *w, const struct change *change)
{
    oracle_cleared(w, change->group);
    harm_requested(w, change->group, json_is_true(json_object_get(change->call.request, "now")));
}

bool action_clear(struct world *w, struct target t, struct change *change)
{
    change->group = t.group;
    change->apply = apply_clear;
    change->resets[t.group] = true;
    change_request(change, "POST", json_pack("{s:b}", "now", draw(w, 3) == 0), "/v1/groups/%s/clear",
                   group_name(t.group));
    return true;
}

/* The new signing key reaches the members in a KEK renewal. */
bool action_rotate_signing_key(struct world *w, struct target t, struct change *change)
{
    (void)w;
    (void)t;
    change_request(change, "POST", NULL, "/v1/signing-key/rotate");
    return true;
}

bool action_step_down(struct world *w, struct target t, struct change *change)
{
    (void)t;
    if (w->sim->server_count == 1 || w->isolated_server >= 0)
        return false;
    change_request(change, "POST", NULL, "/v1/cluster/step-down");
    return true;
}

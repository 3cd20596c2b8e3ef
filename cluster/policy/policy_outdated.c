#include "cluster/policy/policy_outdated.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_crl.h"
#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_text.h"
#include "cluster/state/ks_revision.h"
#include "storage/record_part.h"

typedef err_t (*visit_fn)(void *context, const struct policy_cursor *past, const struct policy_edit *edit);

/* Visits the edits of the stored revisions after 'since', newest first, until the visitor returns an error.
 * 'past' is the policy before the edit's revision. */
static err_t visit_history(const struct ks_state *state, struct store *store, const struct policy *current,
                           uint64_t since, visit_fn visit, void *context)
{
    struct policy_cursor past;
    struct store_txn *txn = NULL;
    err_t err = store_begin_read(store, &txn);
    if (err != E_OK)
        return err;
    err = policy_history_begin(&past, current, ks_revision_now(state));
    for (size_t left = state->policy.revision_count; err == E_OK && left > 0 && past.revision > since;
         left--) {
        err = policy_history_step_back(&past, txn);
        for (size_t i = 0; err == E_OK && i < past.reversed.edit_count; i++)
            err = visit(context, &past, &past.reversed.edits[i]);
    }
    policy_history_close(&past);
    store_abort(txn);
    return err == E_NOT_FOUND ? E_CORRUPT : err;
}

/* ---- Withdrawn access ---- */

struct check {
    const struct policy_maker *maker;
    struct policy_diff diff; /* from the current policy to the proposed one */
    struct policy_grants grants;
    char *why;
};

static err_t reject(const struct check *check, const struct policy_cursor *past,
                    const struct policy_grant *grant)
{
    char text[POLICY_TEXT_MAX];
    policy_text_grant(grant, text);
    snprintf(check->why, POLICY_TEXT_MAX, "it would restore access that revision %llu withdrew: %.180s",
             (unsigned long long)past->revision + 1, text);
    return E_CONFIG;
}

static bool grants_equal(const struct policy_grant *a, const struct policy_grant *b)
{
    return a->kind == b->kind && bytes_equal(a->name, b->name) &&
           (a->kind != GRANT_MEMBER || member_rule_equal(a->edit->after.member, b->edit->after.member));
}

static struct policy document_with(enum policy_part part, union policy_item item)
{
    if (part == POLICY_GROUP)
        return (struct policy){
            .has_groups = true, .groups = (void *)item.any, .group_count = item.any != NULL};
    return (struct policy){.has_psks = true, .psks = (void *)item.any, .psk_count = item.any != NULL};
}

/* Fails if the proposed and the old version of a key or group share a grant over the current version. */
static err_t check_shared_grants(const struct check *check, const struct policy_cursor *past,
                                 enum policy_part part, union policy_item old)
{
    const struct policy current = document_with(part, policy_find(&check->diff.from, part, old));
    const struct policy versions[] = {document_with(part, policy_find(&check->diff.to, part, old)),
                                      document_with(part, old)};
    struct policy_diff diffs[2] = {0};
    struct policy_grants grants[2] = {0};
    err_t err = E_OK;
    for (size_t i = 0; i < 2 && err == E_OK; i++) {
        err = policy_diff_init(&diffs[i], &current, &versions[i]);
        if (err == E_OK)
            err = policy_grants_list(&diffs[i], &grants[i]);
    }
    for (size_t i = 0; i < grants[0].count; i++)
        for (size_t j = 0; j < grants[1].count && err == E_OK; j++)
            if (grants_equal(&grants[0].items[i], &grants[1].items[j]))
                err = reject(check, past, &grants[0].items[i]);
    for (size_t i = 0; i < 2; i++) {
        policy_diff_close(&diffs[i]);
        free(grants[i].items);
    }
    return err;
}

static err_t check_psk(const struct check *check, const struct policy_cursor *past, struct policy_psk old)
{
    struct policy_edit edit = {POLICY_PSK, .before.psk = policy_find_psk(&check->diff.from, &old.peer),
                               .after.psk = policy_find_psk(&check->diff.to, &old.peer)};
    if (edit.after.psk == NULL || policy_diff_is_unchanged(&edit))
        return E_OK;
    err_t err = policy_make_psk_mac(check->maker, &old, &old.peer, old.mac);
    if (err != E_OK ||
        (memcmp(old.mac, edit.after.psk->mac, POLICY_MAC_LEN) != 0 && !policy_diff_keeps_secret(&edit)))
        return err; /* Nobody who lost access knows a new secret. */
    return check_shared_grants(check, past, POLICY_PSK, POLICY_ITEM(&old));
}

static const struct anchor_record *find_ca(const struct policy *policy, const struct anchor_record *ca)
{
    for (size_t i = 0; i < policy->anchor_count; i++)
        if (policy_crl_same_ca(&policy->anchors[i], ca))
            return &policy->anchors[i];
    return NULL;
}

static err_t check_edit(void *context, const struct policy_cursor *past, const struct policy_edit *edit)
{
    const struct check *check = context;
    if (edit->before.any == NULL || edit->part == POLICY_SIGNING)
        return E_OK;
    if (edit->part == POLICY_PSK)
        return check_psk(check, past, *edit->before.psk);
    if (edit->part == POLICY_GROUP)
        return check_shared_grants(check, past, POLICY_GROUP, edit->before);
    struct policy_edit added = {POLICY_ANCHOR, .after.anchor = find_ca(&check->diff.to, edit->before.anchor)};
    if (added.after.anchor == NULL || find_ca(&check->diff.from, edit->before.anchor) != NULL)
        return E_OK;
    return reject(check, past, &(struct policy_grant){GRANT_ANCHOR, .edit = &added});
}

static err_t check_age(const struct check *check, const struct policy_candidate *candidate)
{
    char text[POLICY_TEXT_MAX];
    const struct ks_revision *oldest = &check->maker->state->policy.revisions[0];
    if (oldest->number <= candidate->known_revision + 1 || candidate->modified_ms > oldest->time_ms)
        return E_OK;
    policy_text_grant(&check->grants.items[0], text);
    snprintf(check->why, POLICY_TEXT_MAX,
             "it is older than the policy history and may restore withdrawn access: %.180s", text);
    return E_CONFIG;
}

err_t policy_outdated_check(const struct policy_maker *maker, struct store *store,
                            const struct policy_candidate *candidate, char why[POLICY_TEXT_MAX])
{
    const struct ks_state *state = maker->state;
    if (state->policy.revision_count == 0 || candidate->known_revision >= ks_revision_now(state))
        return E_OK;
    struct check check = {.maker = maker, .why = why};
    why[0] = '\0';
    err_t err = policy_diff_init(&check.diff, candidate->current, candidate->proposed);
    if (err == E_OK)
        err = policy_grants_list(&check.diff, &check.grants);
    if (err == E_OK && check.grants.count > 0)
        err = visit_history(state, store, candidate->current, candidate->known_revision, check_edit, &check);
    if (err == E_OK && check.grants.count > 0)
        err = check_age(&check, candidate);
    free(check.grants.items);
    policy_diff_close(&check.diff);
    return err;
}

/* ---- The CRLs of deleted anchors ---- */

struct crl_search {
    const struct ks_state *state;
    const struct policy *proposed;
    const struct anchor_record *anchor; /* of the proposed policy; NULL once its last CRLs have been found */
    char *why;
};

static err_t check_last_crls(void *context, UNUSED const struct policy_cursor *past,
                             const struct policy_edit *edit)
{
    struct crl_search *search = context;
    const struct anchor_record *old = edit->part == POLICY_ANCHOR ? edit->before.anchor : NULL;
    if (search->anchor == NULL || old == NULL || old->crl.len == 0 ||
        !policy_crl_same_ca(old, search->anchor))
        return E_OK;
    search->anchor = NULL;
    return policy_crl_check_against(search->state, old, search->proposed, search->why);
}

err_t policy_outdated_check_crls(const struct ks_state *state, struct store *store,
                                 const struct policy *proposed, char why[POLICY_TEXT_MAX])
{
    static const struct policy empty; /* Only the values that the revisions replaced matter here. */
    err_t err = E_OK;
    why[0] = '\0';
    for (size_t i = 0; i < proposed->anchor_count && err == E_OK; i++) {
        struct crl_search search = {state, proposed, &proposed->anchors[i], why};
        bool is_trusted = false;
        for (size_t j = 0; j < state->anchor_count && !is_trusted; j++)
            is_trusted = policy_crl_same_ca(&state->anchors[j]->record, search.anchor);
        if (!is_trusted)
            err = visit_history(state, store, &empty, 0, check_last_crls, &search);
    }
    return err;
}

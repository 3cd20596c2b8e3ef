#include "cluster/policy/policy_outdated.h"

#include <stdio.h>
#include <stdlib.h>

#include "cluster/policy/policy_crl.h"
#include "cluster/policy/policy_readmit.h"
#include "cluster/policy/policy_text.h"
#include "cluster/state/ks_revision.h"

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
    struct readmit_search *search;
    char *why;
};

static err_t check_edit(void *context, const struct policy_cursor *past, const struct policy_edit *edit)
{
    const struct check *check = context;
    struct policy_grant grant;
    char text[POLICY_TEXT_MAX];
    err_t err = policy_readmit_check(check->search, past, edit, &grant);
    if (err == E_CONFIG) {
        policy_text_grant(&grant, text);
        snprintf(check->why, POLICY_TEXT_MAX, "it would restore access that revision %llu withdrew: %.180s",
                 (unsigned long long)past->revision + 1, text);
    } else if (err == E_LIMIT) {
        snprintf(check->why, POLICY_TEXT_MAX,
                 "its change is too large to check for access that was withdrawn");
    }
    return err == E_LIMIT ? E_CONFIG : err;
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
        err = policy_readmit_open(maker, &check.diff, &check.grants, &check.search);
    if (err == E_OK && check.grants.count > 0)
        err = visit_history(state, store, candidate->current, candidate->known_revision, check_edit, &check);
    if (err == E_OK && check.grants.count > 0)
        err = check_age(&check, candidate);
    policy_readmit_free(check.search);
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

#include "server/receipt/receipt_merge.h"

#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "cluster/state/ks_ledger.h"
#include "proto/group/coverage.h"
#include "server/policy/policy_pipeline.h"

static size_t count_lacking(const struct ledger_record *ledger, const struct receipt_body *body)
{
    struct withdrawal entry;
    size_t count = 0;
    for (struct reader r = reader_over(body->withdrawals); withdrawal_next(&r, &entry);)
        count += ks_ledger_lacks(ledger, &entry);
    return count;
}

/* A removed router could present an old receipt, so a receipt never takes protection away. Its version does not
 * supersede lower ones either: it may be from an earlier restore, which had not merged those. */
static bool raises_mode(const struct receipt_body *body, const struct group_config *config,
                        struct ledger_group known)
{
    return body->version > known.mode_version && body->mode < config->mode;
}

static bool extends_acl(const struct receipt_body *body, const struct group_config *config,
                        struct ledger_group known)
{
    return body->version > known.acl_version &&
           !coverage_includes((struct coverage_acl){config->selectors, config->selector_count},
                              (struct coverage_acl){body->acl, body->acl_count});
}

static bool has_stronger_terms(const struct ks_state *state, const struct receipt_body *body)
{
    const struct ks_group *group = ks_state_group_by_identity(state, &body->group);
    if (group == NULL)
        return false;
    const struct ledger_group known = ledger_group_of(&state->ledger, group->record.id);
    return raises_mode(body, &group->record.config, known) || extends_acl(body, &group->record.config, known);
}

static bool is_unrecorded(const struct ks_state *state, const struct receipt_body *body)
{
    const struct ledger_record *ledger = &state->ledger;
    const struct ks_group *group = ks_state_group_by_identity(state, &body->group);
    if (group != NULL && body->version > ledger_group_of(ledger, group->record.id).merged_version)
        return true;
    return body->version > ledger->merged_version || ledger_is_new_gap(ledger, body->forgotten_version) ||
           count_lacking(ledger, body) != 0;
}

bool receipt_merge_is_needed(const struct ks_state *state, const struct receipt_body *body)
{
    return is_unrecorded(state, body) || has_stronger_terms(state, body);
}

/* ---- The command ---- */

static void on_merged(void *context, const struct apply_result *)
{
    struct core *core = context;
    core->is_merging_receipt = false;
}

static void propose(struct core *core, struct cmd_receipt_merged merged)
{
    const struct command command = {
        .type = CMD_RECEIPT_MERGED, .time_ms = core_cluster_now(core), .u.receipt_merged = merged};
    core->is_merging_receipt = true;
    if (core_propose(core, &command, on_merged, core) != E_OK)
        core->is_merging_receipt = false;
}

void receipt_merge_first_contact(struct core *core, uint32_t group_id)
{
    propose(core, (struct cmd_receipt_merged){.group_id = group_id});
}

static void merge_withdrawals(struct core *core, const struct receipt_body *body)
{
    char member[ID_TEXT_MAX];
    const struct ledger_record *ledger = &core_state(core)->ledger;
    const struct ks_group *group = ks_state_group_by_identity(core_state(core), &body->group);
    const size_t lacking = count_lacking(ledger, body);
    identity_format(&body->member, member);
    if (lacking != 0)
        limited_event(core, RESTORE_WITHDRAWALS, lacking, member);
    if (ledger_is_new_gap(ledger, body->forgotten_version))
        limited_event(core, RESTORE_GAP, member);
    propose(core, (struct cmd_receipt_merged){.group_id = group != NULL ? group->record.id : 0,
                                              .version = body->version,
                                              .forgotten_version = body->forgotten_version,
                                              .mode_version = body->mode_version,
                                              .acl_version = body->acl_version,
                                              .is_incomplete = has_stronger_terms(core_state(core), body),
                                              .withdrawals = body->withdrawals});
}

/* ---- The revision ---- */

/* Returns whether it has changed the group. An ACL that would be too long stays as it is. */
static bool strengthen(struct group_config *config, struct ledger_group known,
                       const struct receipt_body *body)
{
    struct selector combined[POLICY_SELECTOR_MAX];
    const bool raises = raises_mode(body, config, known);
    size_t count = 0;
    if (raises)
        config->mode = body->mode;
    if (extends_acl(body, config, known))
        count = coverage_union(combined, (struct coverage_acl){body->acl, body->acl_count},
                               (struct coverage_acl){config->selectors, config->selector_count});
    if (count == 0)
        return raises;
    memcpy(config->selectors, combined, count * sizeof(combined[0]));
    config->selector_count = count;
    return true;
}

static bool delete_withdrawn_keys(struct policy *document, const struct ks_state *state,
                                  const struct receipt_body *body)
{
    const size_t before = document->psk_count;
    struct withdrawal entry;
    for (struct reader r = reader_over(body->withdrawals); withdrawal_next(&r, &entry);) {
        const struct policy_psk *psk =
            ks_ledger_withdrawn_key(state, &entry) != NULL ? policy_find_psk(document, &entry.peer) : NULL;
        if (psk == NULL)
            continue;
        const size_t at = (size_t)(psk - document->psks);
        KS_ARRAY_REMOVE(document->psks, document->psk_count, at);
    }
    return document->psk_count != before;
}

static bool delete_withdrawn_anchors(struct policy *document, const struct ks_state *state,
                                     const struct receipt_body *body)
{
    const size_t before = document->anchor_count;
    struct withdrawal entry;
    for (struct reader r = reader_over(body->withdrawals); withdrawal_next(&r, &entry);) {
        if (entry.kind != WITHDRAWN_ANCHOR || !ks_ledger_lacks(&state->ledger, &entry))
            continue;
        for (size_t i = document->anchor_count; i-- > 0;)
            if (document->anchors[i].facts.ca_id == entry.mark)
                KS_ARRAY_REMOVE(document->anchors, document->anchor_count, i);
    }
    return document->anchor_count != before;
}

static void on_revised(struct policy_draft *draft)
{
    char member[ID_TEXT_MAX];
    struct core *core = draft->core;
    struct receipt_body *body = draft->context;
    core->is_merging_receipt = false;
    const bool is_settled = draft->outcome == DRAFT_ACCEPTED || draft->outcome == DRAFT_INVALID;
    if (is_settled && has_stronger_terms(core_state(core), body))
        limited_event(core, RESTORE_RECEIPT_REFUSED, identity_format(&body->member, member),
                      draft->outcome == DRAFT_INVALID ? draft->result.why
                                                      : "its ACL and the restored one have too many entries");
    const bool is_revised = draft->outcome == DRAFT_ACCEPTED && draft->proposed != NULL;
    if (is_revised || (is_settled && is_unrecorded(core_state(core), body)))
        merge_withdrawals(core, body);
    free(body);
    policy_draft_free(draft);
}

/* Returns whether there is something to commit. */
static bool edit_policy(struct policy *document, const struct ks_state *state,
                        const struct receipt_body *body)
{
    const struct ks_group *group = ks_state_group_by_identity(state, &body->group);
    /* Without the section, unchanged CRLs need no check against the history. */
    document->has_anchors = delete_withdrawn_anchors(document, state, body);
    bool is_changed = delete_withdrawn_keys(document, state, body) || document->has_anchors;
    if (group != NULL)
        is_changed |= strengthen(policy_find_group_named(document, group->record.config.name),
                                 ledger_group_of(&state->ledger, group->record.id), body);
    return is_changed;
}

void receipt_merge_start(struct core *core, struct receipt_body *body)
{
    struct policy_draft *draft = NULL;
    if (policy_draft_open(&draft, core, NULL, 0) != E_OK ||
        policy_make_current(&draft->maker, &draft->document) != E_OK) {
        policy_draft_free(draft);
        free(body);
        return;
    }
    draft->author = (struct policy_author){.origin = POLICY_BY_RESTORE, .name = "restore"};
    draft->done = on_revised;
    draft->context = body;
    core->is_merging_receipt = true;
    if (edit_policy(draft->document, core_state(core), body)) {
        policy_pipeline_run(draft);
        return;
    }
    draft->outcome = DRAFT_ACCEPTED;
    on_revised(draft);
}

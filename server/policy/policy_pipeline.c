#include "server/policy/policy_pipeline.h"

#include <stdlib.h>
#include <string.h>

#include "api/view/view.h"
#include "api/view/view_coverage.h"
#include "cluster/policy/policy_crl_merge.h"
#include "cluster/policy/policy_file.h"
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/policy/policy_outdated.h"
#include "cluster/policy/policy_verify.h"
#include "server/policy/policy_gate.h"
#include "server/policy/policy_load.h"
#include "server/policy/policy_report.h"

/* ---- merge ---- */

static err_t merge_with_base(struct policy_draft *draft, struct policy_text **out_conflicts)
{
    if (draft->base.file != NULL)
        return policy_crl_merge_edits(policy_file_fingerprint(draft->base.file), draft->document,
                                      draft->current, &draft->proposed, out_conflicts);
    struct policy *base = NULL;
    uint8_t *fingerprint = NULL;
    size_t len = 0;
    err_t err = policy_load_revision(draft->core, draft->base.revision, &base);
    if (err == E_OK) {
        struct anchor_record anchors[ANCHOR_MAX];
        const struct policy edits = policy_without_crls(base, anchors);
        err = policy_fingerprint(&edits, &fingerprint, &len);
    }
    if (err == E_OK)
        err = policy_crl_merge_edits((struct bytes){fingerprint, len}, draft->document, draft->current,
                                     &draft->proposed, out_conflicts);
    policy_free(base);
    free(fingerprint);
    return err;
}

/* Sets draft->proposed. Like the checks below, it returns false after setting an outcome. */
static bool merge(struct policy_draft *draft)
{
    if (!draft->base.needs_merge) {
        draft->proposed = draft->document;
        return true;
    }
    if (draft->base.file != NULL && policy_file_fingerprint(draft->base.file).len == 0) {
        /* Without a fingerprint, an entry that the cluster has withdrawn would look like a local addition. */
        snprintf(
            draft->result.why, sizeof(draft->result.why),
            "a file of more than %d items cannot be merged. Run ksctl policy diff file, update the file, "
            "and set revision = %llu in it",
            POLICY_FINGERPRINT_MAX, (unsigned long long)draft->revision);
        return policy_draft_require(draft, E_STALE, DRAFT_CONFLICT);
    }
    struct policy_text *conflicts = NULL;
    err_t err = merge_with_base(draft, &conflicts);
    if (err != E_OK) {
        policy_draft_require(draft, err, err == E_NOT_FOUND ? DRAFT_CONFLICT : DRAFT_FAILED);
    } else if (draft->proposed == NULL) {
        policy_text_join(conflicts, draft->result.why, sizeof(draft->result.why));
        policy_draft_require(draft, E_STALE, DRAFT_CONFLICT);
    } else if (draft->base.file != NULL) {
        /* An API request is verified later, so that "outdated" and "forbidden" precede "invalid". */
        policy_draft_require(draft, policy_verify_document(draft->proposed, draft->result.why),
                             DRAFT_CONFLICT);
    }
    free(conflicts);
    return draft->outcome == DRAFT_PENDING;
}

static err_t merge_crls_of_same_ca(struct policy_draft *draft, struct crl_notes *notes)
{
    struct policy *proposed = draft->proposed;
    err_t err = E_OK;
    for (size_t i = 0; proposed != draft->document && i < draft->document->anchor_count && err == E_OK; i++)
        err = policy_crl_merge_offer(proposed, &draft->document->anchors[i], notes);
    if (err == E_OK)
        err = policy_crl_merge_current(proposed, draft->current, notes);
    if (err == E_OK && draft->store != NULL)
        err = policy_outdated_merge_crls(draft->maker.state, draft->store, proposed, notes);
    return err;
}

static bool merge_crls(struct policy_draft *draft)
{
    struct crl_notes notes = {0};
    /* An anchor that was rebuilt from the history already has its own newest CRLs. */
    err_t err = draft->author.origin != POLICY_BY_ROLLBACK ? merge_crls_of_same_ca(draft, &notes) : E_OK;
    if (err == E_OK)
        err = policy_crl_merge_removed(draft->proposed, draft->current, &notes);
    /* An edit of ksd.conf proceeds without a rejected CRL, which crl_update.h reports. */
    bool is_request = draft->author.origin == POLICY_BY_REST || draft->author.origin == POLICY_BY_KSCTL;
    if (notes.rejected[0] != '\0' && (is_request || err != E_OK)) {
        snprintf(draft->result.why, sizeof(draft->result.why), CONFIG_CRL_KEY " %.200s", notes.rejected);
        return policy_draft_require(draft, E_CONFIG, DRAFT_INVALID);
    }
    if (notes.kept[0] != '\0' && is_request)
        json_array_append_new(draft->findings, view_text(notes.kept));
    return policy_draft_require(draft, err, DRAFT_FAILED);
}

/* Returns the revision that must still be current when the change is applied. */
static uint64_t expected_revision(const struct policy_draft *draft)
{
    return draft->base.needs_merge ? draft->revision : draft->base.revision;
}

/* ---- validate ---- */

static bool has_doubtful_base(const struct policy_draft *draft)
{
    const bool misses_withdrawal = draft->base.seen < draft->maker.state->policy.expired_withdrawal;
    return (misses_withdrawal || draft->base.is_reused) && policy_draft_find_earlier(draft) == NULL;
}

/* If a file is edited and applied twice with the same revision, the merge takes the first edit for another
 * author's. Deleting a site that the first edit added would then succeed without any effect. */
static void check_reused_base(struct policy_draft *draft)
{
    const struct policy file = policy_complete(draft->document, draft->current);
    struct policy_diff kept;
    struct policy_grants grants = {0};
    char text[POLICY_TEXT_MAX];
    err_t err = policy_diff_init(&kept, &file, draft->proposed);
    if (err == E_OK)
        err = policy_grants_list(&kept, &grants);
    if (err == E_OK && grants.count > 0) {
        policy_text_grant(&grants.items[0], text);
        err = POLICY_ERROR(E_CONFIG, draft->result.why,
                           "merging it would keep access that the file omits: %.180s", text);
    } else if (err == E_OK && kept.change_count > 0) {
        json_array_append_new(draft->findings,
                              json_string("changes since the file's revision are kept, including your own; "
                                          "to reverse one, export the policy again"));
    }
    policy_draft_require(draft, err, err == E_CONFIG ? DRAFT_OLD_BASE : DRAFT_FAILED);
    free(grants.items);
    policy_diff_close(&kept);
}

/* Runs on the worker thread. */
static void check_base(struct policy_draft *draft)
{
    err_t err = policy_outdated_check(&draft->history, draft->proposed, draft->base.seen, draft->result.why);
    if (policy_draft_require(draft, err, err == E_CONFIG ? DRAFT_OLD_BASE : DRAFT_FAILED) &&
        draft->base.is_reused)
        check_reused_base(draft);
}

/* Pre-shared keys, trust anchors and the signing key decide who obtains keys at all. An author who is limited
 * to groups may repeat these sections, but not change them. */
static bool check_role(struct policy_draft *draft)
{
    if (!draft->author.groups_only)
        return true;
    struct policy_diff diff;
    struct policy credentials = *draft->proposed;
    credentials.has_groups = false;
    /* Dropping the sections keeps them unchanged, whichever revision the change is finally applied to. */
    draft->proposed->has_psks = draft->proposed->has_anchors = draft->proposed->has_signing = false;
    if (expected_revision(draft) < draft->revision)
        return true; /* The draft will be rejected as outdated; a difference may be another author's. */
    err_t err = policy_diff_init(&diff, draft->current, &credentials);
    if (policy_draft_require(draft, err, DRAFT_FAILED) && diff.change_count > 0) {
        enum policy_part part = diff.edits[0].part;
        const char *section = part == POLICY_ANCHOR    ? "trust_anchors"
                              : part == POLICY_SIGNING ? "signing"
                                                       : "psk";
        snprintf(draft->result.why, sizeof(draft->result.why), "%s", section);
        policy_draft_require(draft, E_REFUSED, DRAFT_FORBIDDEN);
    }
    policy_diff_close(&diff);
    return draft->outcome == DRAFT_PENDING;
}

/* ---- compare ---- */

/* Nothing is committed for a repeated change. Its report describes the revision that the first attempt
 * created, including any loss of protection, so the draft receives the documents before and after that
 * revision. */
static void recall_earlier_attempt(struct policy_draft *draft)
{
    const struct ks_revision *earlier = policy_draft_find_earlier(draft);
    struct policy *before = NULL, *after = NULL;
    if (earlier == NULL || earlier->number <= 1 ||
        policy_load_revision(draft->core, earlier->number - 1, &before) != E_OK ||
        policy_load_revision(draft->core, earlier->number, &after) != E_OK) {
        policy_free(before);
        return;
    }
    policy_free(draft->current);
    if (draft->proposed != draft->document)
        policy_free(draft->proposed);
    draft->current = before;
    draft->proposed = after;
}

/* Computes everything that follows from the two documents alone, so it can run on any thread. */
static void compare(struct policy_draft *draft)
{
    draft->coverage = view_coverage(draft->current, draft->proposed);
    err_t err = draft->coverage != NULL ? policy_diff_init(&draft->diff, draft->current, draft->proposed)
                                        : E_NO_MEMORY;
    if (err == E_OK)
        err = policy_report_describe(draft);
    policy_draft_require(draft, err, DRAFT_FAILED);
}

/* ---- propose, report, and the order of the stages ---- */

static void report(void *context, const struct policy_result *result)
{
    struct policy_draft *draft = context;
    draft->result = *result;
    draft->outcome = result->err == E_OK          ? DRAFT_ACCEPTED
                     : result->err == E_NO_QUORUM ? DRAFT_UNKNOWN
                     : result->err == E_STALE     ? DRAFT_OUTDATED
                                                  : DRAFT_INVALID;
    policy_report_outcome(draft);
    draft->done(draft);
}

static void propose(struct policy_draft *draft)
{
    const struct policy_port port = policy_port_of(draft->core);
    const struct policy_author *author = &draft->author;
    char summary[POLICY_SUMMARY_MAX] = "";
    policy_text_summary(draft->changes, summary);
    struct cmd_policy_commit commit = {
        .revision = expected_revision(draft),
        .origin = author->origin,
        .summary = bytes_of_text(author->summary[0] != '\0' ? author->summary : summary)};
    snprintf(commit.author, sizeof(commit.author), "%s", author->name[0] != '\0' ? author->name : "?");
    memcpy(commit.change_id, author->change_id, sizeof(commit.change_id));
    policy_report_unusable_names(draft);
    err_t err = policy_report_prepare_audit(draft);
    if (err == E_OK)
        err = policy_propose(&port, &draft->diff, draft->audit, &commit, report, draft);
    if (err != E_OK) { /* Otherwise the draft may already have been freed. */
        policy_draft_require(draft, err, DRAFT_FAILED);
        draft->done(draft);
    }
}

static void finish_dry_run(struct policy_draft *draft)
{
    err_t err = policy_verify(draft->maker.state, draft->proposed, draft->current, draft->result.why);
    if (policy_draft_require(draft, err, DRAFT_INVALID))
        draft->outcome = DRAFT_ACCEPTED;
    draft->done(draft);
}

static void pass_gate(struct policy_draft *draft)
{
    if (!policy_gate_check(draft))
        draft->done(draft);
    else
        (draft->dry_run ? finish_dry_run : propose)(draft);
}

static void find_rollout_obstacles(struct policy_draft *draft)
{
    if (policy_gate_prepare_obstacles(draft))
        policy_draft_step(draft, policy_gate_find_obstacles, pass_gate);
    else
        pass_gate(draft);
}

static void find_restored_access(struct policy_draft *draft)
{
    if (policy_gate_needs_history(draft)) {
        policy_draft_open_history(draft);
        policy_draft_step(draft, policy_gate_find_restored, find_rollout_obstacles);
    } else {
        find_rollout_obstacles(draft);
    }
}

static void finish_validation(struct policy_draft *draft)
{
    if (!merge_crls(draft) || !check_role(draft)) {
        draft->done(draft);
        return;
    }
    recall_earlier_attempt(draft);
    policy_report_find_shared_teks(draft);
    policy_draft_mark_if_large(draft, draft->current, 0);
    policy_draft_mark_if_large(draft, draft->proposed, 0);
    policy_draft_step(draft, compare, find_restored_access);
}

void policy_pipeline_run(struct policy_draft *draft)
{
    if (!merge(draft)) {
        draft->done(draft);
    } else if (has_doubtful_base(draft)) {
        policy_draft_open_history(draft);
        policy_draft_step(draft, check_base, finish_validation);
    } else {
        finish_validation(draft);
    }
}

#include "server/policy/policy_request.h"

#include <stdlib.h>
#include <string.h>

#include "api/view/view_coverage.h"
#include "api/view/view_warnings.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_merge.h"
#include "cluster/policy/policy_names.h"
#include "cluster/policy/policy_outdated.h"
#include "cluster/policy/policy_undo.h"
#include "cluster/policy/policy_verify.h"
#include "cluster/state/ks_revision.h"
#include "cluster/state/ks_signing.h"
#include "server/group/coverage_log.h"
#include "server/policy/policy_request_parts.h"
#include "storage/record_part.h"

/* Any thread. */
static void free_documents(void *argument)
{
    struct policy_request *r = argument;
    config_free(r->parsed);
    policy_free(r->now);
    policy_free(r->base);
    policy_free(r->want);
    free(r->changes);
    free(r->restores);
    free(r->omitted_names);
    policy_reversal_free(r->reversal);
}

/* Returning large documents to the system takes tens of milliseconds, so the worker thread does it. */
void policy_request_end(struct policy_request *r)
{
    const struct core_ports *ports = &r->core->ports;
    json_decref(r->findings);
    json_decref(r->coverage);
    json_decref(r->outcome);
    json_decref(r->effects);
    r->done(r->context, r->raced);
    if (r->is_large && ports->offload != NULL &&
        ports->offload(ports->context, free_documents, free, r) == E_OK)
        return;
    free_documents(r);
    free(r);
}

err_t policy_request_at(struct policy_request *r, uint64_t revision, struct policy **out)
{
    struct store_txn *txn = NULL;
    if (revision == 0 || revision == r->present)
        return policy_make_current(&r->maker, out);
    *out = NULL;
    err_t err = store_begin_read(r->store, &txn);
    if (err != E_OK)
        return err;
    err = policy_history_read(&r->maker, txn, revision, out);
    err_t closed = store_commit(txn);
    return err == E_OK ? closed : err;
}

/* ---- acts ---- */

/* Of whoever cannot take it: who can. */
static void tell_no_quorum(struct policy_request *r)
{
    const struct ks_state *state = r->maker.state;
    char others[200] = "", text[KS_NODE_TEXT_MAX];
    size_t len = 0;
    for (size_t i = 0; i < state->node_count; i++) {
        const struct node_record *node = &state->nodes[i];
        if (memcmp(node->id, r->core->ports.node_id(r->core->ports.context), NODE_ID_LEN) != 0 &&
            len + KS_NODE_TEXT_MAX + 2 < sizeof(others))
            len += (size_t)snprintf(others + len, sizeof(others) - len, "%s%s", len > 0 ? ", " : "",
                                    ks_state_node_text(state, node->id, &node->address, text));
    }
    reply_problem(r->reply, PROBLEM_NO_QUORUM, "This key server has no quorum; nothing was changed.%s%s",
                  len > 0 ? " Try another key server: " : "", others);
}

static bool add_unproven(void *findings, const struct group_config *group, const struct identity *name)
{
    char text[ID_TEXT_MAX];
    json_array_append_new(findings,
                          json_sprintf("group %s: no member can register as %s: no psk entry lists it in "
                                       "names, and there is no trust anchor",
                                       group->name, identity_format(name, text)));
    return true;
}

/* Key servers outside the cluster use the same traffic keys, and have entries of their own. */
static void find_parted(struct policy_request *r)
{
    for (size_t i = 0; r->want->has_groups && i < r->want->group_count; i++) {
        const struct group_config *config = &r->want->groups[i];
        const struct ks_group *group = ks_state_group_by_identity(r->maker.state, &config->identity);
        if (group == NULL || selectors_equal(&group->record.config, config) ||
            (!tek_follow_is_on(group) && group->upstream.coop.peer_count == 0))
            continue;
        json_array_append_new(
            r->findings,
            json_sprintf(
                "group %s shares its TEKs with external key servers: apply the same ACL on them before the "
                "current TEK expires, or traffic between their members and this cluster's will fail",
                config->name));
    }
}

static void tell_newer(struct policy_request *r, uint64_t present, const char *why)
{
    reply_problem(r->reply, PROBLEM_NEWER_REVISION, "%s", why);
    reply_add(r->reply, "revision", json_integer((json_int_t)present));
}

json_t *policy_request_outcome(const struct policy_request *r)
{
    json_t *warnings = view_coverage_warnings(json_array(), r->coverage);
    for (size_t i = 0; r->want != NULL && i < r->want->group_count; i++)
        warnings = view_warnings(warnings, &r->want->groups[i]);
    return json_pack("{s:I, s:o, s:O, s:o, s:O}", "count", (json_int_t)r->changes->count, "changes",
                     view_doc_changes(r->changes), "findings", r->findings, "warnings", warnings, "coverage",
                     r->coverage);
}

static void answer(struct policy_request *r, uint64_t revision, bool changed,
                   const struct eviction_counts *hits)
{
    json_t *body = json_incref(r->outcome);
    json_t *head =
        json_pack("{s:I, s:b, s:b, s:{s:I, s:I, s:I}}", "revision", (json_int_t)revision, "changed",
                  (int)changed, "dry_run", (int)r->input->dry_run, "members_shut_out", //
                  "by_group", (json_int_t)hits->by_group, "by_list", (json_int_t)hits->by_list, "by_key",
                  (json_int_t)hits->by_key);
    if (body != NULL && (head == NULL || json_object_update(body, head) != 0)) {
        json_decref(body);
        body = NULL;
    }
    json_decref(head);
    if (body != NULL && r->input->dry_run)
        json_object_set(body, "rekeys", r->effects);
    if (body != NULL && changed)
        json_object_set_new(body, "arrives", policy_request_arrivals(r));
    reply_json(r->reply, 200, body);
    if (!r->reply->is_problem && revision != 0)
        snprintf(r->reply->tag, sizeof(r->reply->tag), "\"%llu\"", (unsigned long long)revision);
}

/* As a reload does. */
static void tell_changed(const struct policy_request *r, const struct policy_result *a)
{
    char changes[POLICY_TEXT_MAX], hits[POLICY_HITS_TEXT_MAX];
    policy_text_join(r->changes, changes, sizeof(changes));
    event(POLICY_CHANGED, (unsigned long long)a->revision,
          r->input->author[0] != '\0' ? r->input->author : "a local request", changes,
          policy_hits_text(&a->hits, hits));
    coverage_log(a->revision, r->coverage);
    if (r->restores != NULL && r->restores->count > 0)
        event(POLICY_ACCESS_RESTORED, (unsigned long long)a->revision,
              policy_text_join(r->restores, changes, sizeof(changes)));
}

static void on_done(void *context, const struct policy_result *a)
{
    struct policy_request *r = context;
    r->raced = a->err == E_STALE && (r->input->match == 0 || r->input->match == a->revision);
    if (a->err == E_OK && a->changed)
        tell_changed(r, a);
    if (a->err == E_OK)
        answer(r, a->revision, a->changed, &a->hits);
    else if (a->err == E_STALE)
        tell_newer(r, a->revision, a->why);
    else if (a->err == E_NO_QUORUM)
        reply_problem(r->reply, PROBLEM_OUTCOME_UNKNOWN,
                      "Quorum was lost during the change; repeat the request with the same act parameter to "
                      "get its result");
    else if (a->err == E_UNSUPPORTED)
        reply_problem(r->reply, PROBLEM_CLUSTER_LEVEL,
                      "Upgrade all key servers to this version before making this policy change");
    else
        reply_problem(r->reply, PROBLEM_BAD_POLICY, "%s", a->why);
    if (a->err == E_NO_QUORUM) /* The change may still commit, so the audit log needs its effect. */
        reply_add(r->reply, "coverage", json_incref(r->coverage));
    policy_request_end(r);
}

/* A merge cannot see what was added and withdrawn again since its base. */
static void reject_if_stale(struct policy_request *r, uint64_t made_for)
{
    char text[POLICY_TEXT_MAX], why[2 * POLICY_TEXT_MAX];
    struct policy_candidate proposal = {.current = r->now, .proposed = r->want, .known_revision = made_for};
    if (!r->input->dry_run && ks_revision_of_change(r->maker.state, r->input->act) != NULL)
        return; /* policy_propose returns the earlier result. */
    err_t err = policy_outdated_check(&r->maker, r->store, &proposal, text);
    if (err == E_CONFIG) {
        snprintf(why, sizeof(why), "The change is based on revision %llu, and %s",
                 (unsigned long long)made_for, text);
        tell_newer(r, r->present, why);
    } else if (err != E_OK) {
        reply_error(r->reply, err, "Policy");
    }
}

static void reject_older_crls(struct policy_request *r)
{
    char why[POLICY_TEXT_MAX];
    err_t err = policy_outdated_check_crls(r->maker.state, r->store, r->want, why);
    if (err != E_OK && why[0] != '\0')
        reply_problem(r->reply, PROBLEM_BAD_POLICY, "%s", why);
    else if (err != E_OK)
        reply_error(r->reply, err, "Policy");
}

/* Two edits since that revision: both, if they are of different parts. False: the reply says why not. */
static bool merge(struct policy_request *r, uint64_t made_for)
{
    struct policy *base = NULL, *both = NULL;
    struct policy_text *conflicts = NULL;
    uint8_t *print = NULL;
    size_t len = 0;
    char text[POLICY_TEXT_MAX], why[2 * POLICY_TEXT_MAX];
    err_t err = policy_request_at(r, made_for, &base);
    if (err == E_OK)
        err = policy_fingerprint(base, &print, &len);
    if (err == E_OK)
        err = policy_merge((struct bytes){print, len}, r->want, r->now, &both, &conflicts);
    if (err == E_OK && both != NULL) {
        policy_free(r->want);
        r->want = both;
        reject_if_stale(r, made_for);
    } else if (err == E_OK || err == E_NOT_FOUND) {
        bool told = conflicts != NULL && conflicts->count > 0;
        snprintf(why, sizeof(why), "The change is based on revision %llu, but revision %llu %s%s",
                 (unsigned long long)made_for, (unsigned long long)r->present,
                 told ? "conflicts with it: " : "is current",
                 told ? policy_text_join(conflicts, text, sizeof(text)) : "");
        tell_newer(r, r->present, why);
    } else {
        reply_error(r->reply, err, "Policy");
    }
    policy_free(base);
    free(conflicts);
    free(print);
    return !r->reply->is_problem;
}

/* Nobody said which revision it was written from. Is there somebody whose change would be lost? */
static bool is_safe(const struct policy_request *r)
{
    struct store_txn *txn = NULL;
    struct bytes row;
    struct revision_record last;
    const struct policy_file *file =
        ks_revision_file_of(r->maker.state, r->core->ports.node_id(r->core->ports.context));
    if (r->present <= 1 || (file != NULL && file->revision == r->present))
        return true;
    struct row_key key = revision_row_key(r->present);
    if (!r->input->claims_author || store_begin_read(r->store, &txn) != E_OK)
        return false;
    bool own = store_get(txn, TABLE_REVISION, (struct bytes){key.data, key.len}, &row) == E_OK &&
               revision_record_decode(&last, row) == E_OK && strcmp(last.author, r->input->author) == 0;
    return store_commit(txn) == E_OK && own;
}

/* The revision that the act is for; 0: the reply says why there is none. */
static uint64_t revision_for(struct policy_request *r, uint64_t made_for)
{
    if (r->input->has_match)
        return r->input->match != 0 ? r->input->match : r->present;
    if (made_for == 0 && !r->input->dry_run && !is_safe(r))
        tell_newer(r, r->present,
                   "The request has no base revision, and another author made the last policy change; review "
                   "the differences, then specify the current revision");
    else if (made_for != 0 && made_for != r->present && !merge(r, made_for))
        return 0;
    return r->reply->is_problem ? 0 : r->present;
}

/* Pre-shared keys, trust anchors and the signing key decide who obtains keys at all. An operator's document
 * may repeat them but not change them. */
static void restrict_to_groups(struct policy_request *r, uint64_t revision)
{
    struct policy_diff diff;
    struct policy rest = *r->want;
    rest.has_groups = false;
    /* Dropping the sections keeps them unchanged whichever revision the change is finally applied to. */
    r->want->has_psks = r->want->has_anchors = r->want->has_signing = false;
    if (revision < r->present)
        return; /* a conflict, reported as such: the difference may be another user's change */
    err_t err = policy_diff_init(&diff, r->now, &rest);
    if (err != E_OK) {
        reply_error(r->reply, err, "Cannot compare the policies");
    } else if (diff.change_count > 0) {
        enum policy_part part = diff.edits[0].part;
        reply_problem(r->reply, PROBLEM_ROLE, "Changing %s requires crypto-officer",
                      part == POLICY_PSK || part == POLICY_PSK_NAMES ? "psk"
                      : part == POLICY_SIGNING                       ? "signing"
                                                                     : "trust_anchors");
        reply_add(r->reply, "needs", json_string("crypto-officer"));
    }
    policy_diff_close(&diff);
}

static bool is_reversal(const struct policy_input *input)
{
    return input->verb == POLICY_ROLLBACK || input->verb == POLICY_UNDO;
}

/* A repeated request finds its own revision; policy_propose then returns the earlier result. */
static bool is_preview_outdated(const struct policy_request *r)
{
    return r->input->previewed != 0 && r->input->previewed != r->present &&
           ks_revision_of_change(r->maker.state, r->input->act) == NULL;
}

/* ---- the steps of a change, last to first ---- */

static void preview(struct policy_request *r)
{
    char why[POLICY_TEXT_MAX];
    struct eviction_counts hits;
    json_t *evictions = policy_request_evictions(r, &hits);
    if (policy_verify(r->maker.state, r->want, r->now, why) != E_OK)
        reply_problem(r->reply, PROBLEM_BAD_POLICY, "%s", why);
    else
        answer(r, r->present, false, &hits);
    if (!r->reply->is_problem)
        json_object_set(r->reply->body, "evictions", evictions);
    json_decref(evictions);
    policy_request_end(r);
}

static void preview_rekeys(struct policy_request *r)
{
    if (r->effects == NULL)
        r->effects = json_array();
    policy_request_step(r, NULL, policy_request_add_effects(r) ? preview : preview_rekeys);
}

static void propose(struct policy_request *r)
{
    struct policy_port port = policy_port_of(r->core);
    struct policy_submission ask = {.revision = r->revision,
                                    .way = is_reversal(r->input) ? POLICY_BY_ROLLBACK
                                           : json_object_get(r->input->body, "conf") != NULL ? POLICY_BY_KSCTL
                                                                                             : POLICY_BY_REST,
                                    .author = r->input->author,
                                    .policy = r->want,
                                    .now = r->now,
                                    .changes = r->changes};
    memcpy(ask.id, r->input->act, sizeof(ask.id));
    err_t err = policy_propose(&port, &ask, on_done, r);
    if (err == E_OK)
        return;
    reply_error(r->reply, err, "Policy");
    policy_request_end(r);
}

/* Any thread: everything that follows from the two documents alone. */
static void compare(struct policy_request *r)
{
    err_t err = policy_names_find_unauthorized(r->want, r->now, r->omitted_names, add_unproven, r->findings);
    struct policy_diff diff = {0};
    if (err == E_OK)
        err = policy_diff_init(&diff, r->now, r->want);
    if (err == E_OK && is_reversal(r->input))
        err = policy_text_grants(&diff, &r->restores);
    if (err == E_OK)
        err = policy_text_changes(&diff, SIZE_MAX, &r->changes);
    policy_diff_close(&diff);
    if (err == E_OK && (r->coverage = view_coverage(r->now, r->want)) == NULL)
        err = E_NO_MEMORY;
    if (err == E_OK)
        r->outcome = policy_request_outcome(r);
    else
        reply_error(r->reply, err, "Policy");
    if (r->restores != NULL)
        json_object_set_new(r->outcome, "restores", view_doc_changes(r->restores));
}

/* The reply to a repeated request describes the revision that the first one made, including any loss of
 * protection. policy_propose changes nothing for it. */
static void recall_earlier_change(struct policy_request *r)
{
    const struct ks_revision *earlier = ks_revision_of_change(r->maker.state, r->input->act);
    struct policy *before = NULL, *after = NULL;
    if (r->input->dry_run || r->store == NULL || earlier == NULL || earlier->number <= 1)
        return;
    if (policy_request_at(r, earlier->number - 1, &before) != E_OK ||
        policy_request_at(r, earlier->number, &after) != E_OK) {
        policy_free(before);
        return;
    }
    policy_free(r->now);
    policy_free(r->want);
    r->now = before;
    r->want = after;
    r->is_large = r->is_large || policy_request_is_large(r, before);
}

static void check(struct policy_request *r)
{
    if (is_reversal(r->input)) {
        policy_request_keep_own_keys(r);
        r->revision = r->input->match != 0 ? r->input->match : r->present;
    } else {
        r->revision = revision_for(r, r->made_for);
    }
    if (!r->reply->is_problem && r->input->groups_only)
        restrict_to_groups(r, r->revision);
    if (!r->reply->is_problem && !is_reversal(r->input) && r->want->has_anchors)
        reject_older_crls(r);
    if (r->reply->is_problem) {
        policy_request_end(r);
        return;
    }
    recall_earlier_change(r);
    find_parted(r);
    r->is_large = r->is_large || policy_request_is_large(r, r->want);
    policy_request_step(r, compare, r->input->dry_run ? preview_rekeys : propose);
}

static void build(struct policy_request *r)
{
    if (!r->core->ready && !r->input->dry_run)
        tell_no_quorum(r);
    else if (r->present == 0)
        reply_problem(r->reply, PROBLEM_CLUSTER_LEVEL,
                      "Upgrade all key servers to this version before making this policy change");
    else if (is_preview_outdated(r))
        tell_newer(r, r->present, "The policy changed after the preview; preview the change again");
    else if (is_reversal(r->input))
        policy_request_prepare_reversal(r);
    else
        policy_request_read(r);
    policy_request_step(r, r->reversal != NULL ? policy_request_reverse : NULL,
                        r->parsed != NULL ? build : check);
}

static void start(struct policy_request *r)
{
    enum sign_alg alg = ks_signing_kind(r->maker.state).alg;
    r->sign_alg = alg != SIGN_NONE ? alg : r->core->config->sign_alg;
    /* The size of an earlier revision is not known before it is rebuilt. */
    r->is_large = is_reversal(r->input) || policy_request_is_large(r, r->now) ||
                  (r->base != NULL && policy_request_is_large(r, r->base));
    policy_request_step(r, is_reversal(r->input) ? NULL : policy_request_parse, build);
}

err_t policy_request(struct core *core, struct store *store, const struct policy_input *input,
                     struct reply *reply, void (*done)(void *context, bool raced), void *context)
{
    struct policy_request *r = calloc(1, sizeof(*r));
    if (r == NULL)
        return E_NO_MEMORY;
    *r = (struct policy_request){core, store, input, done, context, reply, .maker = policy_maker_of(core)};
    r->present = policy_revision(r->maker.state);
    err_t err = core_state(core)->initialised ? policy_request_load(r) : E_NO_QUORUM;
    if (err != E_OK) {
        reply_error(reply, err, "Policy");
        policy_request_end(r);
    } else if (input->verb == POLICY_SHOW || input->verb == POLICY_DIFF || input->verb == POLICY_HISTORY) {
        (input->verb == POLICY_SHOW   ? policy_request_show
         : input->verb == POLICY_DIFF ? policy_request_diff
                                      : policy_request_history)(r);
        policy_request_end(r);
    } else if (!is_reversal(input) && input->revision != 0 && !r->excerpt &&
               policy_request_at(r, input->revision, &r->base) != E_OK) {
        tell_newer(r, r->present, "The base revision is not available; read the resource again");
        policy_request_end(r);
    } else {
        start(r);
    }
    return E_OK;
}

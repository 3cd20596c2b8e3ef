/* policy_request_parts.h - what the files of requests about policy share: one of them on its way. */
#ifndef SERVER_POLICY_POLICY_REQUEST_PARTS_H
#define SERVER_POLICY_POLICY_REQUEST_PARTS_H

#include "api/view/view_doc.h"
#include "server/policy/policy_parts.h"
#include "server/policy/policy_request.h"

struct policy_request {
    struct core *core;
    struct store *store;
    const struct policy_input *input;
    void (*done)(void *context, bool raced);
    void *context;
    struct reply *reply;
    struct policy_maker maker;
    uint64_t present;    /* revision when it came */
    struct policy *now;  /* the cluster's policy then */
    struct policy *base; /* the older revision that a patch applies to, or NULL */
    bool excerpt;        /* now and want have only the pre-shared keys that the request concerns. */
    bool raced;
    struct policy *want; /* of an act: what it is to be */
    struct policy_changes *changes;
    struct policy_changes *restores; /* of a rollback or an undo; else NULL */
    json_t *findings;                /* of a text that was read; NULL: none */
    json_t *coverage;                /* view_coverage of now and want */
    enum sign_alg sign_alg;          /* to assume if the body names none */
    struct ksd_config *parsed;       /* the body, between policy_request_parse and policy_request_read */
};

/* The policy of a revision; 0 is the present one. E_NOT_FOUND. The caller frees it. */
err_t policy_request_at(struct policy_request *r, uint64_t revision, struct policy **out) MUST_USE;
/* policy_request_scope.c: fills r->now with as much of the current policy as the request needs. */
err_t policy_request_load(struct policy_request *r) MUST_USE;
/* Whether a pre-shared key that is not part of the excerpt authorizes the name. */
bool policy_request_omits_name(const struct policy_request *r, const struct identity *name);
/* policy_request_show.c: fill the reply. */
void policy_request_show(struct policy_request *r);
void policy_request_diff(struct policy_request *r);
void policy_request_history(struct policy_request *r);
/* policy_request_read.c: parses the body into r->parsed or puts the problem in the reply, then calls next. A large body is
 * parsed on another thread. */
void policy_request_parse(struct policy_request *r, core_task_fn next);
/* r->want of what was parsed, and *made_for, the revision that it says it was written
 * from; 0: it says none. False: the reply says what is wrong. */
bool policy_request_read(struct policy_request *r, uint64_t *made_for);
/* policy_request_reverse.c: sets r->want and r->restores for a rollback or an undo, or puts the problem in the reply. */
void policy_request_reverse(struct policy_request *r);
/* policy_effect.c: of a look before an act, one for each group whose members must be told: [{"group", "octets", "fragments", ...}]. */
json_t *policy_request_effects(const struct policy_request *r);
/* Lists the first holders that the change would evict, and counts all of them. */
json_t *policy_request_evictions(const struct policy_request *r, struct policy_hits *hits);

/* Behind an act, one for each group whose members notice it: [{"group", "members", "told", "lifetime_from"}]. */
json_t *policy_request_arrivals(const struct policy_request *r);
/* What an act changes: {"changes": [...], "findings": [...]}. */
json_t *policy_request_outcome(const struct policy_request *r);

#endif

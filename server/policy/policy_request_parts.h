/* policy_request_parts.h - what the files of requests about policy share: one of them on its way. */
#ifndef SERVER_POLICY_POLICY_REQUEST_PARTS_H
#define SERVER_POLICY_POLICY_REQUEST_PARTS_H

#include "api/view/view_doc.h"
#include "server/policy/policy_parts.h"
#include "server/policy/policy_request.h"

struct policy_request;
typedef void (*policy_step_fn)(struct policy_request *r);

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
    struct policy_text *changes;
    struct policy_text *restores; /* of a rollback or an undo; else NULL */
    json_t *findings;             /* of a text that was read; NULL: none */
    json_t *coverage;             /* view_coverage of now and want */
    enum sign_alg sign_alg;       /* to assume if the body names none */
    struct ksd_config *parsed;    /* the body, until policy_request_read has finished */
    uint64_t made_for;            /* the revision that the body says it is based on, or 0 */
    uint64_t revision;            /* that the change is proposed for */
    char *omitted_names;          /* authorized by the keys outside the excerpt, space-separated; or NULL */
    size_t omitted_names_len;
    json_t *outcome;                  /* of policy_request_outcome */
    struct policy_reversal *reversal; /* of a rollback or an undo */
    json_t *effects;                  /* of the first previewed_groups groups of want */
    size_t previewed_groups;
    bool is_large;             /* Its steps run in separate turns of the event loop. */
    policy_step_fn work, next; /* of the current step */
};

/* The policy of a revision; 0 is the present one. E_NOT_FOUND. The caller frees it. */
err_t policy_request_at(struct policy_request *r, uint64_t revision, struct policy **out) MUST_USE;
/* policy_request_scope.c: fills r->now with as much of the current policy as the request needs. */
err_t policy_request_load(struct policy_request *r) MUST_USE;
/* Frees the request and calls its done. */
void policy_request_end(struct policy_request *r);
/* policy_request_step.c: calls work, which may be NULL, and then next. If the reply has a problem by then, or the
 * policy has changed, it ends the request instead. For a large request, work runs on another thread, where it must
 * not use r->core or r->maker, and next runs in a later turn of the event loop. */
void policy_request_step(struct policy_request *r, policy_step_fn work, policy_step_fn next);
/* Whether the body, or a document that the request works on, is too large for one turn. */
bool policy_request_is_large(const struct policy_request *r, const struct policy *policy);
/* policy_request_show.c: fill the reply. */
void policy_request_show(struct policy_request *r);
void policy_request_diff(struct policy_request *r);
void policy_request_history(struct policy_request *r);
/* policy_request_read.c: parses the body into r->parsed or puts the problem in the reply. Any thread. */
void policy_request_parse(struct policy_request *r);
/* Builds the next part of r->want from r->parsed, or puts the problem in the reply. After the last part, it sets
 * r->made_for and frees r->parsed. */
void policy_request_read(struct policy_request *r);
/* policy_request_reverse.c: the three steps that set r->want for a rollback or an undo, or put the problem in the
 * reply. The second can run on any thread. */
void policy_request_prepare_reversal(struct policy_request *r);
void policy_request_reverse(struct policy_request *r);
void policy_request_keep_own_keys(struct policy_request *r);
void policy_reversal_free(struct policy_reversal *reversal); /* NULL is fine */
/* policy_effect.c: for a dry run, adds {"group", "octets", "fragments", ...} to r->effects for the next few groups
 * that need a rekey. Returns false if groups remain. */
bool policy_request_add_effects(struct policy_request *r);
/* Lists the first holders that the change would evict, and counts all of them. */
json_t *policy_request_evictions(const struct policy_request *r, struct eviction_counts *hits);

/* Behind an act, one for each group whose members notice it: [{"group", "members", "told", "lifetime_from"}]. */
json_t *policy_request_arrivals(const struct policy_request *r);
/* What an act changes: {"changes": [...], "findings": [...]}. Any thread. */
json_t *policy_request_outcome(const struct policy_request *r);

#endif

/* policy_request.h - what the API asks of the cluster's policy: shown, compared, changed, brought back. On the loop. */
#ifndef SERVER_POLICY_POLICY_REQUEST_H
#define SERVER_POLICY_POLICY_REQUEST_H

#include "api/http/reply.h"
#include "server/core/core.h"

enum policy_verb {
    POLICY_SHOW,     /* GET /v1/policy, .../groups/{g}, .../revisions/{n} */
    POLICY_DIFF,     /* GET /v1/policy/diff */
    POLICY_HISTORY,  /* GET /v1/policy/revisions */
    POLICY_PUT,      /* PUT /v1/policy: lists that are there are the cluster's from now on */
    POLICY_PATCH,    /* PATCH /v1/policy, .../groups/{g}: what is named changes, the rest stays */
    POLICY_ROLLBACK, /* POST /v1/policy/rollback */
    POLICY_UNDO,     /* POST /v1/policy/undo */
};

enum {
    POLICY_AUTHOR_TEXT_MAX = 64, /* bytes with NUL */
    POLICY_ACT_LEN = 16,         /* octets of an act's id */
};

struct policy_input {
    enum policy_verb verb;
    uint64_t revision; /* the one that is shown, compared brought back or patched; 0: the present one */
    uint64_t to;       /* DIFF: the other; 0: the present one */
    uint64_t limit;    /* HISTORY */
    bool file;         /* DIFF: of this server's configuration file instead */
    bool as_file;      /* SHOW: as text of a configuration file */
    char group[GROUP_NAME_MAX]; /* this one alone; empty: all */
    bool acl;                   /* SHOW: only the group's ACL */
    bool has_match;             /* If-Match was sent, or the act says which revision it was made for */
    uint64_t match;             /* that one */
    uint64_t previewed; /* the revision that a dry run reported, which must still be current; 0: none */
    bool dry_run;
    char author[POLICY_AUTHOR_TEXT_MAX]; /* see user_attribution() */
    bool claims_author;                  /* the request had an author parameter */
    bool groups_only;                    /* the user may change nothing but groups */
    uint8_t act[POLICY_ACT_LEN];         /* zeros: none was told */
    size_t body_len;                     /* bytes, as sent */
    json_t *body; /* for a PATCH of a group, JSON null deletes it and NULL resets its ACL */
};

/* Fills the reply and calls done, possibly before returning. Both input and reply are borrowed until then.
 * raced: another change was committed first, and the same request may now succeed.
 * E_NO_MEMORY: done is not called. */
err_t policy_request(struct core *core, struct store *store, const struct policy_input *input,
                     struct reply *reply, void (*done)(void *context, bool raced), void *context) MUST_USE;

#endif

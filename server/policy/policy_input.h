/* policy_input.h - an API request about the policy, as server/rest/policy.c has parsed it. */
#ifndef SERVER_POLICY_POLICY_INPUT_H
#define SERVER_POLICY_POLICY_INPUT_H

#include "api/http/reply.h"
#include "server/policy/policy_draft.h"

enum policy_verb {
    POLICY_SHOW,     /* GET /v1/policy, .../groups/{g}, .../revisions/{n} */
    POLICY_DIFF,     /* GET /v1/policy/diff */
    POLICY_HISTORY,  /* GET /v1/policy/revisions */
    POLICY_PUT,      /* PUT /v1/policy replaces the sections that the body contains. */
    POLICY_PATCH,    /* PATCH /v1/policy and .../groups/{g} change only the items that the body names. */
    POLICY_ROLLBACK, /* POST /v1/policy/rollback */
    POLICY_UNDO,     /* POST /v1/policy/undo */
};

struct policy_input {
    enum policy_verb verb;
    uint64_t revision; /* the revision to show, compare, patch, restore or undo; 0 if none was given */
    char group[GROUP_NAME_MAX]; /* the only group that the request concerns; empty: all */

    bool as_file;         /* SHOW uses the syntax of ksd.conf. */
    bool acl_only;        /* SHOW returns only the group's ACL. */
    uint64_t to_revision; /* DIFF compares with this revision; 0 means the current one. */
    bool to_file;         /* DIFF compares with this server's ksd.conf instead. */
    uint64_t limit;       /* HISTORY lists at most this many revisions. */

    bool has_match;     /* The request has an If-Match header. */
    uint64_t match;     /* its revision, or 0 for "*" */
    uint64_t previewed; /* the revision that a dry run reported, which must still be current; or 0 */
    bool dry_run;
    struct policy_author author; /* Its origin is not set yet. */
    bool claims_author;          /* The request has an author parameter. */
    size_t body_len;             /* bytes, as sent */
    json_t *body;                /* In a PATCH of a group, JSON null deletes it and NULL resets its ACL. */
    json_t *unresolved;          /* the coverage report of an attempt whose outcome is unknown, or NULL */
};

#endif

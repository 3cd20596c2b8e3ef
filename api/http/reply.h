/* reply.h - the answer to a request, before it meets the HTTP library. A zeroed struct is an empty one; the
 * caller owns it and closes it. Errors are problem details (RFC 9457) from problem.def. */
#ifndef API_HTTP_REPLY_H
#define API_HTTP_REPLY_H

#include <jansson.h>
#include <stdbool.h>

#include "storage/record_access.h"

enum {
    REPLY_TAG_MAX = 64,    /* bytes with NUL of an entity tag */
    REPLY_ALLOW_MAX = 64,  /* bytes with NUL of an Allow header */
    REPLY_DETAIL_MAX = 512 /* bytes with NUL of a problem's detail; longer ones are cut */
};

enum problem {
#define PROBLEM(name, status, slug, title) PROBLEM_##name,
#include "api/http/problem.def"
#undef PROBLEM
    PROBLEM_COUNT
};

struct api_options; /* http_server.h */

struct reply {
    unsigned status;
    json_t *body; /* owned; NULL: none, or memory ran out */
    bool is_problem;
    struct bytes octets; /* not empty: sent instead of the body, as it is; borrowed until the reply is sent */
    void *buffer;        /* freed with the reply */
    const char *media; /* their type; NULL: application/octet-stream. With one they are a part of the page */
    bool is_text;   /* body is a JSON string, sent as plain text */
    bool is_json_lines; /* the text is one JSON value per line */
    bool has_index; /* read from the store: applied_index and tag are set */
    uint64_t applied_index;
    uint64_t stale_s;   /* X-Stale-Seconds; 0: the content is current */
    uint64_t operation; /* told as Location; 0: none */
    char tag[REPLY_TAG_MAX];     /* entity tag with its quotes; empty: none */
    char allow[REPLY_ALLOW_MAX]; /* of a 405; empty: none */
    unsigned retry_after_s;      /* 0: not said */
    /* The answer is a stream of events: what is new behind the cursor, which it moves; heap, NULL: nothing, or no memory. NULL: it is none. */
    char *(*more)(const struct api_options *options, enum access_role role, uint64_t *cursor);
    uint64_t cursor;
};

/* Takes body over. NULL means that memory ran out while it was built: the reply is a problem then. */
void reply_json(struct reply *reply, unsigned status, json_t *body);
/* text/plain, as Prometheus reads it. NULL means that memory ran out. */
void reply_text(struct reply *reply, const char *text);
void reply_problem(struct reply *reply, enum problem problem, const char *format, ...) PRINTF_LIKE(3, 4);
/* More members for a problem's or an answer's body; takes value over. */
void reply_add(struct reply *reply, const char *name, json_t *value);
/* The problem that fits an error of the floors below; what: what was tried, for the detail. */
void reply_error(struct reply *reply, err_t err, const char *what);
/* Turns the reply into a 304 if its tag matches the If-None-Match header, which may be NULL. */
void reply_apply_if_none_match(struct reply *reply, const char *if_none_match);
void reply_close(struct reply *reply);

#endif

/* body_scan.h - checks a JSON request body against the limits of its route before anything is built from it.
 * One pass, no allocation. The scan ends at an evident syntax error, so that the JSON parser reports its line. The
 * parser stops at the first error, so it never builds more than the scan has counted. */
#ifndef API_HTTP_BODY_SCAN_H
#define API_HTTP_BODY_SCAN_H

#include "api/http/reply.h"

enum {
    BODY_DEPTH_MAX = 16,      /* nested objects and arrays */
    BODY_TOKEN_MAX = 65536,   /* bytes of a name, number or string, as written */
    BODY_VALUES_MAX = 500000, /* in the whole body, because the limits of nested lists multiply */
    BODY_TEXT_MAX = 256,      /* bytes with NUL of a place in an error */
};

/* The limit of one object or array. The values in a child that has no rule of its own count towards the same
 * limit at any depth, so every value of a body is covered by exactly one rule. */
struct body_rule {
    const char *name; /* of the member, in any letter case; "*" matches every member and array element */
    uint32_t entries_max;
    const struct body_rule *children; /* ends with a NULL name; may be NULL */
    bool has_long_strings;            /* Its strings are limited only by the size of the body. */
};

struct body_limits {
    size_t bytes_max;        /* enforced while the body is received */
    uint32_t containers_max; /* objects and arrays in the whole body */
    enum problem problem;    /* for too many entries */
    struct body_rule root;
};

/* Returns false, with the problem in the reply, if the body exceeds a limit. */
[[nodiscard]] bool body_scan(struct bytes body, const struct body_limits *limits, struct reply *reply);

#endif

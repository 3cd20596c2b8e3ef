/* route.h - which handler a request goes to. */
#ifndef API_ROUTE_H
#define API_ROUTE_H

#include "api/http/http_server.h"
#include "api/http/reply.h"
#include "api/http/request.h"
#include "api/http/user.h"
#include "api/op.h"

enum { ROUTE_PARAM_MAX = 2 };

enum method { METHOD_GET, METHOD_POST, METHOD_PUT, METHOD_PATCH, METHOD_DELETE, METHOD_OTHER };
const char *method_name(enum method method);

enum route_flag {
    ROUTE_VERSIONED = 1 << 0,      /* evaluates If-Match */
    ROUTE_WITHOUT_QUORUM = 1 << 1, /* accepts a token whose revocation cannot be checked, for alerts on quorum loss */
    ROUTE_VARIES_BY_ROLE = 1 << 2, /* shows more to higher roles, so local users must be identified */
    /* These select the limits of the body in api/http/body_limits.c. Without one, only a small body is accepted. */
    ROUTE_BODY_POLICY = 1 << 3,
    ROUTE_BODY_PATCH = 1 << 4,
    ROUTE_BODY_GROUP = 1 << 5,
    ROUTE_BODY_ACL = 1 << 6,
    ROUTE_BODY_BRANCHES = 1 << 7,
};

/* One request on its way through a handler. */
struct call {
    const struct api_options *options;
    const struct api_user *user;
    enum method method; /* HEAD counts as GET */
    const struct request *request;
    const char *if_none_match; /* NULL: none */
    const char *if_match;      /* likewise, as the next two */
    const char *accept;
    const char *last_event;    /* Last-Event-ID */
    struct bytes body;
    const struct operation_mark *mark; /* zeros: it is not to come again */
    const char *params[ROUTE_PARAM_MAX]; /* what stood in the place of {g}, {identity} */
    struct store_txn *txn;               /* set by call_read */
    json_t *json;                        /* the body, while an operation parses it */
    json_t *resolved;                    /* the router that a change applies to (router_call.h), or NULL */
};

/* What its user must be. A path or method that is not there: a viewer. */
enum need route_need(enum method method, const struct request *request);
bool route_has_flag(enum method method, const struct request *request, enum route_flag flag);
size_t route_body_max(enum method method, const struct request *request); /* bytes */
/* Completes the reply and returns NULL, or returns an operation for the event loop. */
struct op *route_run(struct call *call, struct reply *reply);

#endif

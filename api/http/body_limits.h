/* body_limits.h - the limits of each kind of request body. A row of routes.def selects one with a ROUTE_BODY_ flag.
 * The handlers then check the exact bounds. docs/plan/limits.md lists them. */
#ifndef API_HTTP_BODY_LIMITS_H
#define API_HTTP_BODY_LIMITS_H

#include "api/http/body_scan.h"

enum { BODY_BRANCHES_MAX = 5000 }; /* in one request */

/* flags: the route's, or 0 if there is no such route. */
const struct body_limits *body_limits_of(unsigned flags);

#endif

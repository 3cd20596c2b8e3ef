/* router_call.h - resolves the name of a router in a request, and reports the outcome to the client. */
#ifndef API_HANDLERS_ROUTER_CALL_H
#define API_HANDLERS_ROUTER_CALL_H

#include "api/inventory/router_resolve.h"
#include "api/route.h"

/* Returns false after putting a problem in the reply. A name that matches nothing is not a problem. Sets
 * call->resolved if the client should learn which router was selected. Always call router_match_close. */
bool router_call_resolve(struct router_match *out, struct call *call, struct reply *reply,
                         struct router_query query);
/* Reads the field or parameter called label, whose value is an address or the name of a router that has one.
 * *out is unchanged if query.text is NULL. Returns false after putting a problem in the reply. */
bool router_call_address(struct addr *out, struct call *call, struct reply *reply, const char *label,
                         struct router_query query);
/* The same for an optional query parameter of a read. */
bool router_call_filter(struct addr *out, struct call *call, struct reply *reply, const char *parameter);

#endif

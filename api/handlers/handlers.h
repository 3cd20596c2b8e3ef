/* handlers.h - what answers each row of routes.def. A handler fills the reply; route_run owns the transaction
 * and the tag. */
#ifndef API_HANDLERS_HANDLERS_H
#define API_HANDLERS_HANDLERS_H

#include "api/route.h"

#define ROUTE(name, ...) void handle_##name(struct call *call, struct reply *reply);
#define OPERATION(...)
#include "api/routes.def"
#undef ROUTE

/* What handlers share (handlers.c). */
/* Opens the call's read transaction and sets the reply's index and tag, unless it is open already. */
err_t call_read(struct call *call, struct reply *reply);
/* Refuses parameters outside the NULL-ended list (NULL: none at all) with 400; true if it did. */
bool handler_refuses_query(const struct call *call, struct reply *reply, const char *const *names);
/* Begins to read and finds the group {g}; the caller frees it. On an error the reply is complete. */
err_t handler_group(struct call *call, struct reply *reply, struct group_record **out);
/* The same, for callers that need only the name. */
void handler_group_name(struct call *call, struct reply *reply, char out[GROUP_NAME_MAX]);
/* Finds the ID of a group, which is 0 if name is NULL. Returns false after putting a problem in the reply. */
bool handler_group_id(struct call *call, struct reply *reply, const char *name, uint32_t *out);
/* Parses the body. Returns NULL after putting a problem in the reply, which quotes nothing from the body. */
json_t *handler_json_object(const struct call *call, struct reply *reply);
/* The body as JSON object with no other members than these, a blank between their names; an empty one where
 * there is no body. NULL: refused. */
json_t *handler_body(struct call *call, struct reply *reply, const char *names);
/* Returns a required integer field of call->json. If it is out of range, the reply gets a problem unless it has one. */
json_int_t handler_number(const struct call *call, struct reply *reply, const char *name, int min, int max);
/* Returns a Boolean query parameter. A malformed one puts a problem in the reply. */
bool handler_flag(const struct call *call, struct reply *reply, const char *name);
/* Reads the positive number in If-Match; *out is unchanged for "*" or no header. False: malformed. */
bool handler_if_match(const struct call *call, uint64_t *out);
/* The page for a browser, and its files. false: nothing of it lies under that path. */
bool page_has(const struct request *request);
bool page_give(struct call *call, struct reply *reply);
/* Of this server. */
void handler_node_id(const struct call *call, uint8_t out[NODE_ID_LEN]);

#endif

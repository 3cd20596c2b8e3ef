/* covered_session.h - a routing session of a member that the group's ACL covers, and that encryption may therefore
 * cut. A member reports the first one that it finds. Pure. */
#ifndef PROTO_GROUP_COVERED_SESSION_H
#define PROTO_GROUP_COVERED_SESSION_H

#include "base/addr.h"

enum { COVERED_SESSION_LEN_MAX = 18, COVERED_SESSION_TEXT_MAX = 32 + ADDR_TEXT_MAX };

/* The values are sent and stored. Unknown ones are kept. */
enum routing_protocol : uint8_t { ROUTING_NONE, ROUTING_BGP, ROUTING_OSPF, ROUTING_BFD };

struct covered_session {
    enum routing_protocol protocol;
    struct addr addr; /* the BGP neighbour; for other protocols, the member's own address */
};

bool covered_session_equal(const struct covered_session *a, const struct covered_session *b);
/* For example "BGP with 10.1.0.1" or "OSPF on 10.1.13.2". */
const char *covered_session_format(const struct covered_session *session, char out[COVERED_SESSION_TEXT_MAX]);
/* The protocol must not be ROUTING_NONE. */
void covered_session_write(struct writer *w, const struct covered_session *session);
void covered_session_read(struct reader *r, struct covered_session *out);

#endif

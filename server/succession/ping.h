/* ping.h - detects a replaced cluster at the addresses where it served members (proto/gdoi/lineage_message.h).
 * That works where the join ports do not: behind a firewall, and with a standalone server, which has none. */
#ifndef SERVER_SUCCESSION_PING_H
#define SERVER_SUCCESSION_PING_H

#include "cluster/join/fence.h"
#include "proto/gdoi/lineage_message.h"
#include "server/core/context.h"

/* Zero-initialized by its owner. Times are monotonic. */
struct ping {
    unsigned rounds;
    uint64_t due_ms;
    uint64_t first_reply_ms, last_reply_ms; /* of the current series; 0: none */
    char host[ADDR_TEXT_MAX];               /* of the latest reply */
};

void ping_tick(struct core *core, struct ping *ping, const struct fence_record *record,
               const struct lineage *lineage);
/* Returns false if the message is not a reply to this cluster's ping. */
bool ping_take_reply(const struct core *core, struct ping *ping, const struct lineage *lineage,
                     const struct isakmp_header *header, const struct addr *from);
/* True until the old servers have had time to answer the first pings. */
bool ping_is_starting(const struct ping *ping);
/* True if the old cluster has answered for longer than fencing takes, and still does. */
bool ping_is_answered(const struct core *core, const struct ping *ping);

#endif

/* drop_log.h - logs the inbound packets that either backend or the guard has dropped. */
#ifndef GM_AGENT_DATAPATH_GUARD_DROP_LOG_H
#define GM_AGENT_DATAPATH_GUARD_DROP_LOG_H

#include "gm-agent/datapath/datapath.h"

struct dropped_packet {
    struct addr src, dst; /* The family is 0 if the kernel does not reveal them. */
    uint32_t spi, seq;
    uint8_t protocol;
};

/* What the nftables tables have recorded so far. The caller zeroes it. */
struct drop_log {
    struct datapath_counter cleartext, unknown_spi;
};

/* Writes at most one message per reason in 10 seconds. Any thread may call it. now_ms is monotonic. */
void drop_log_write(enum datapath_counter_id reason, const struct dropped_packet *packet, uint64_t now_ms);
/* Logs what the nftables tables have dropped since the previous call, and adds the addresses to the counters.
 * The kernel forgets them after NFT_SENDERS_TIMEOUT_MS. */
void drop_log_poll(struct drop_log *log, const struct gm_datapath_config *config, enum gm_backend backend,
                   const struct guard_drops *drops, struct datapath_counter counters[DP_COUNTER_COUNT]);

#endif

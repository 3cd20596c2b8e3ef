/* time_notices.h - members correct each other's pseudotime, so that a late sender needs no key server.
 *
 * A member that receives a late packet sends its source a time notice for its key and each later one, in encrypted probes
 * (probe_packet.h). The WAN may deliver it to another router of the sender's site, so the recipient repeats it on its
 * LANs, where it is called a site notice.
 *
 *   notice: SPI (4) | pseudotime in seconds (4) | the first 12 bytes of an HMAC-SHA-256 with that TEK
 *
 * A notice moves only the key that authenticates it, so a removed member cannot reach the next key. A copy is harmless,
 * because its time has passed. The IV format is exempt, because its time is part of AES-GCM nonces. */
#ifndef GM_AGENT_MEMBER_TIME_NOTICES_H
#define GM_AGENT_MEMBER_TIME_NOTICES_H

#include "gm-agent/member/gm_time.h"

enum { TIME_NOTICES_PER_SAMPLE = 32 };

struct time_notices {
    const struct gm_env *env;
    const struct gm_keys *keys;
    struct gm_time *time;
    uint64_t heard; /* time_check.heard at the previous sample */
    size_t cursor;  /* in time_check.peers, so that all late senders get their turn */
    size_t late_count;
    struct late_sender {
        struct addr src, dst;
        uint32_t spi;
    } late[TIME_NOTICES_PER_SAMPLE]; /* those that await a notice */
};

/* Processes the late senders and the notices that the data path has recorded since the previous sample. */
void time_notices_on_sample(struct time_notices *notices, const struct time_check *check);
void time_notices_on_site_notice(struct time_notices *notices,
                                 struct bytes frame); /* ignores an invalid one */
/* Adds the notices for the late senders, at most TIME_NOTICES_PER_SAMPLE. */
void time_notices_request(struct time_notices *notices, struct probe_round *round);

#endif

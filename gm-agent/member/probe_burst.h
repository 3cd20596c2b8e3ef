/* probe_burst.h - a series of probes to one peer within two seconds, repeated often enough that random loss
 * does not change the result. A ladder is a burst with many lengths, which finds the longest that arrives. */
#ifndef GM_AGENT_MEMBER_PROBE_BURST_H
#define GM_AGENT_MEMBER_PROBE_BURST_H

#include "gm-agent/datapath/packet/probe_round.h"

enum {
    PROBE_OVERHEAD = 80,         /* typical bytes of ESP and the outer header */
    PROBE_BURST_REQUEST_MAX = 6, /* of a ladder in one round; another burst has one */
    PROBE_BURST_REPEATS = 8,     /* of the short and the full-size probe */
    PROBE_BURST_BYTES = PROBE_BURST_REPEATS * (PROBE_LEN_MIN + PROBE_OVERHEAD),
    PROBE_LADDER_BYTES = 57000,
};

/* To start a burst, zero it and set the first four fields. */
struct probe_burst {
    bool is_active;
    bool is_ladder;
    struct addr peer;
    uint16_t check_id;
    uint16_t full_len;         /* of a ladder, known after its first round */
    enum path_sending sending; /* SENDING_YES only if every probe was sent */
    uint8_t step;
    uint64_t due_ms;
};

/* Adds the probes that are due to the round. */
void probe_burst_request(struct probe_burst *burst, uint64_t now_ms, struct probe_round *round);
/* Reads the results of a completed round. Returns true if that round has ended the burst. */
bool probe_burst_on_round(struct probe_burst *burst, const struct probe_round *round);
uint64_t probe_burst_wake_ms(const struct probe_burst *burst);

#endif

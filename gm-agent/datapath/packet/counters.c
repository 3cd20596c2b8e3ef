#include "gm-agent/datapath/packet/counters.h"

static const char *const counter_names[DP_COUNTER_COUNT] = {
    [DP_ENCAPS] = "encaps",
    [DP_ENCRYPT] = "encrypt",
    [DP_DECAPS] = "decaps",
    [DP_DECRYPT] = "decrypt",
    [DP_VERIFY_ERROR] = "verify_error",
    [DP_INVALID_SPI] = "invalid_spi",
    [DP_REPLAY] = "replay",
    [DP_NO_POLICY] = "no_policy",
    [DP_NOT_IPSEC] = "not_ipsec",
    [DP_NO_KEY] = "no_key",
    [DP_MALFORMED] = "malformed",
    [DP_BYPASS] = "bypass",
    [DP_SEND_ERROR] = "send_error",
    [DP_TIME_REPLAY] = "time_replay",
    [DP_QUEUE_DROP_OUT] = "queue_drop_out",
    [DP_QUEUE_DROP_IN] = "queue_drop_in",
};

const char *datapath_counter_name(enum datapath_counter_id id)
{
    return (unsigned)id < DP_COUNTER_COUNT ? counter_names[id] : "?";
}

void datapath_counter_merge_addresses(struct datapath_counter *sum, const struct datapath_counter *part)
{
    if (part->first_ms != 0 && (sum->first_ms == 0 || part->first_ms < sum->first_ms)) {
        sum->first_ms = part->first_ms;
        sum->first_src = part->first_src;
        sum->first_dst = part->first_dst;
    }
    if (part->last_ms > sum->last_ms) {
        sum->last_ms = part->last_ms;
        sum->last_src = part->last_src;
        sum->last_dst = part->last_dst;
    }
}

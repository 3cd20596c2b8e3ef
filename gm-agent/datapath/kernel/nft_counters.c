#include "gm-agent/datapath/kernel/nft_counters.h"

static const char *const counter_names[NFT_COUNTER_COUNT] = {
    [NFT_COUNTER_INVALID_SPI] = "invalid_spi", [NFT_COUNTER_ANCHOR] = "anchor",
    [NFT_COUNTER_NO_POLICY] = "no_policy",     [NFT_COUNTER_PROBES_IN] = "probes_in",
    [NFT_COUNTER_PROBES_OUT] = "probes_out",   [NFT_COUNTER_NOTICES_IN] = "notices_in",
};

const char *nft_counter_name(enum nft_counter_id id)
{
    return (unsigned)id < NFT_COUNTER_COUNT ? counter_names[id] : "?";
}

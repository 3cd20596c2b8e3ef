/* nft_counters.h - the counters of the xfrm back end's table. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NFT_COUNTERS_H
#define GM_AGENT_DATAPATH_KERNEL_NFT_COUNTERS_H

/* Counters by name, each in the family where it counts. */
enum nft_counter_id {
    NFT_COUNTER_INVALID_SPI, /* dropped: ESP of protected hosts under an SPI that is not known */
    NFT_COUNTER_ANCHOR,      /* dropped: ESP without its addresses */
    NFT_COUNTER_NO_POLICY,   /* dropped: came in ESP of the group, but no selector has it */
    NFT_COUNTER_PROBES_IN,   /* path probes that were decrypted */
    NFT_COUNTER_PROBES_OUT,  /* path probes that were passed to encryption */
    NFT_COUNTER_NOTICES_IN,  /* time notices, which also count as decrypted probes */
    NFT_COUNTER_COUNT,
};
const char *nft_counter_name(enum nft_counter_id id);

#endif

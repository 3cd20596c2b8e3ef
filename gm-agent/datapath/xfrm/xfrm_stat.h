/* xfrm_stat.h - the kernel's IPsec error counters. They cover the whole network namespace. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_STAT_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_STAT_H

#include <stdint.h>

struct xfrm_stat {
    uint64_t in_no_policy; /* XfrmInNoPols, XfrmInTmplMismatch */
    uint64_t out_blocked;  /* XfrmOutPolBlock, XfrmOutNoStates */
    uint64_t out_error;    /* XfrmOutStateSeqError, XfrmOutStateProtoError, XfrmOutError */
};

/* Reads /proc/net/xfrm_stat. All counters are 0 if the kernel does not have that file. */
void xfrm_stat_read(struct xfrm_stat *out);
void xfrm_stat_parse(struct xfrm_stat *out, const char *text);

#endif

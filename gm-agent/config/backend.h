/* backend.h - the data path backends, and the properties in which they differ for the rest of the agent. */
#ifndef GM_AGENT_CONFIG_BACKEND_H
#define GM_AGENT_CONFIG_BACKEND_H

#include <stdbool.h>

enum gm_backend {
    GM_BACKEND_USER, /* a TUN device and raw ESP sockets */
    GM_BACKEND_NONE, /* The member keeps its keys current, but handles no packets. */
    GM_BACKEND_XFRM, /* the kernel's IPsec and nftables */
    GM_BACKEND_AUTO, /* Only a configuration has this value. datapath/backend_choice.h resolves it. */
};

struct backend_choice {
    enum gm_backend backend; /* never GM_BACKEND_AUTO */
    const char *reason;      /* static text on why "auto" selected it, or NULL */
};

struct backend_traits {
    const char *name;
    bool uses_tun;        /* Protected cleartext is routed through the TUN device datapath.tun. */
    bool outlives_agent;  /* The keys are in the kernel, so traffic can flow while no agent runs. */
    bool needs_nftables;  /* It cannot work without the guard. */
    bool sids_per_family; /* IPv4 and IPv6 need separate sender IDs. */
};

/* backend must not be GM_BACKEND_AUTO. */
const struct backend_traits *backend_traits(enum gm_backend backend);

#endif

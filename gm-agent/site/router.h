/* router.h - the router as the checks and probes see it: its interfaces, and the flows that its ACL protects. */
#ifndef GM_AGENT_SITE_ROUTER_H
#define GM_AGENT_SITE_ROUTER_H

#include "gm-agent/config/config.h"
#include "gm-agent/host/topology.h"

enum { ROUTER_TEXT_MAX = 256 }; /* bytes with NUL */

/* The first device, or address of one, that is missing. False: all are there. */
bool router_lacks_device(const struct gm_datapath_config *config, enum gm_backend backend,
                         const struct topology *topology, char out[ROUTER_TEXT_MAX]);
/* Is one uplink there and one LAN, so that the data path can be opened? The others may come later. */
bool router_has_a_way(const struct gm_datapath_config *config, enum gm_backend backend,
                      const struct topology *topology);
bool router_has_device(const char *name);

/* The inputs of the checks, which are borrowed. */
struct router_check {
    const struct gm_datapath_config *config;
    const struct topology *topology;
    const struct selector *acl;
    size_t acl_count;
    struct endpoint server;              /* A key server. Family 0: none is known. */
    struct addr rekey_group;             /* Family 0 unless rekeys are multicast. */
    enum gm_backend backend;             /* The selected one; config may say "auto". */
    bool uses_cbc;                       /* The keys are known, and need no sender ID probes. */
    bool sends_cleartext;                /* The member is in receive-only mode. */
    const struct lan_routes *lan_routes; /* may be NULL */
};

/* True if the ACL and the local deny entries protect some packet of the flow, and sets *part to such packets. */
bool router_protects(const struct router_check *check, const struct selector *flow, struct selector *part);
/* True if the address is on a connected network. */
bool router_is_connected(const struct topology *topology, const struct addr *addr);
/* The first IPv4 network of an interface, or 0.0.0.0/0. */
struct prefix router_network(const struct topology *topology, const char *device);
/* For commands that have no reconciler. *out stays unchanged if the kernel cannot be queried. */
void router_read_topology(struct topology *out, const struct gm_datapath_config *config);
void router_read_routes(struct topology *out, struct lan_routes *routes,
                        const struct gm_datapath_config *config);

#endif

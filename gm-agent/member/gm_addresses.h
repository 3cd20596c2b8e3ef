/* gm_addresses.h - the current addresses of the member and its key servers. They start as configured, and then
 * follow the routes, DNS and the cluster's server list, so that the configuration can stay constant. */
#ifndef GM_AGENT_MEMBER_GM_ADDRESSES_H
#define GM_AGENT_MEMBER_GM_ADDRESSES_H

#include "gm-agent/config/config.h"

struct gm_addresses {
    const struct gm_config *config;
    struct endpoint local; /* If config->follows, the address is zero until there is a route to a server. */
    /* The configured servers come first, in the same positions. The others were learned from the cluster. */
    struct endpoint servers[GM_SERVER_MAX];
    struct identity server_names[GM_SERVER_MAX];
    size_t server_count;
};

void gm_addresses_init(struct gm_addresses *addresses, const struct gm_config *config);
bool gm_addresses_knows_local(const struct gm_addresses *addresses);
/* False while the server's name is unresolved. */
bool gm_addresses_knows_server(const struct gm_addresses *addresses, size_t server);
/* Returns the name of the first server if no server has an address, and otherwise NULL. */
const char *gm_addresses_missing_name(const struct gm_addresses *addresses);
/* Sets the local address. Returns true if it has changed. */
bool gm_addresses_move(struct gm_addresses *addresses, const struct addr *local);
/* Returns the settings for a registration with the server. They borrow from the configuration. */
struct member_terms gm_addresses_terms(const struct gm_addresses *addresses, const struct endpoint *server);

#endif

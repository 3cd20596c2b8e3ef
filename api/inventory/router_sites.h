/* router_sites.h - finds routers by the host names and networks that their agents report.
 *
 * Reports are unverified, so router_resolve.h never consults them. Resolve a text as a name first, and do not use
 * these functions to select the target of a change. The errors are E_CORRUPT and those of store.h. */
#ifndef API_INVENTORY_ROUTER_SITES_H
#define API_INVENTORY_ROUTER_SITES_H

#include "api/inventory/survey.h"
#include "cluster/paths/path_map.h"

enum { HOST_ROUTER_MAX = 16, SHOWN_NETWORK_MAX = 64 };

/* What a router reports in all of its groups. A network has the best protection that any group gives it. */
struct router_networks {
    char host_name[SITE_HOST_NAME_MAX]; /* empty if it reports no site */
    struct site_network all[SHOWN_NETWORK_MAX];
    size_t count, omitted;
    unsigned faulty_paths; /* to and from those networks */
};

/* A router has one entry for each group in which it reports the network. */
struct host_router {
    const struct router *router;
    uint32_t group_id;
    struct identity member; /* under which it is registered in that group */
    struct site_network network;
};

struct host_routers {
    struct host_router entries[HOST_ROUTER_MAX]; /* the best health first */
    size_t count;
};

/* Finds the routers that report the longest prefix that contains the host, preferring those whose probe address is on
 * that network. group_id 0 searches all groups. */
err_t router_sites_find_host(struct survey *survey, const struct addr *host, uint32_t group_id,
                             struct host_routers *out);
/* Sets is_site_match in each router whose host name contains the text, or that has a network that overlaps the
 * address or prefix in the text. Shorter prefixes match too, so that no report can hide another router. */
err_t router_sites_mark(struct survey *survey, const char *text);

/* Returns the router that a member represents. NULL if the member is gone or superseded. */
struct router *router_sites_owner(struct survey *survey, uint32_t group_id, const struct identity *member);
/* Returns the router by which a site is named, preferably an active one. NULL if all are gone. */
const struct router *router_sites_representative(struct survey *survey, const struct path_site *site);
void router_sites_read_networks(struct survey *survey, const struct router *router,
                                struct router_networks *out);
/* Reads the router's report in the group at this position of the survey. False if it describes no site. */
bool router_sites_read(struct survey *survey, const struct router *router, size_t group,
                       struct status_record *out);

#endif

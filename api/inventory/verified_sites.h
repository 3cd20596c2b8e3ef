/* verified_sites.h - groups the routers of a survey into sites, and finds the sites whose paths are verified.
 *
 * Routers form one site if they have different site addresses on one LAN in some group. A site is verified if probes
 * leave it and reach it in each of its groups and address families. Routers that are not expected to protect traffic
 * belong to no site. */
#ifndef API_INVENTORY_VERIFIED_SITES_H
#define API_INVENTORY_VERIFIED_SITES_H

#include "api/inventory/survey.h"

/* Adds a router's membership of the group at this position. status is NULL if it has no report. E_NO_MEMORY. */
err_t verified_sites_add(struct survey *survey, struct router *router, size_t group,
                         const struct member_status *status, const struct health_verdict *verdict);
/* Sets verification in every router, and adds the sites to the health report. E_NO_MEMORY. */
err_t verified_sites_finish(struct survey *survey);
/* Returns why the router's site is not verified, or NULL if it is or the router has no site. */
const char *verified_sites_reason(const struct router *router);

#endif

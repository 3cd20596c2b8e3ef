/* path_check.h - the replicated side of `ksctl path`: checks of the paths between two branches, and acceptance of a
 * fault. Pure; times are cluster time.
 *
 * In a check, the routers at each end first send a burst of probes. Once they have reported that, those at the other
 * end are asked what has arrived. Both steps follow from the committed state, so each agent may use any server. */
#ifndef CLUSTER_PATHS_PATH_CHECK_H
#define CLUSTER_PATHS_PATH_CHECK_H

#include "cluster/state/ks_write.h"

enum {
    PATH_CHECK_SECOND_ROUTER_MS = 7000, /* From then on, one sending router is enough for its site. */
    PATH_CHECK_TIMEOUT_MS = 14000,
    PATH_CHECK_KEPT_MS = 60000, /* at least; with PATH_CHECK_MAX, this limits the rate of checks */
};

/* A zeroed prefix stands for hosts whose addresses are unknown. */
enum check_acl path_check_acl(const struct group_config *config, const struct prefix *from,
                              const struct prefix *to);

const struct path_check *path_check_find(const struct ks_state *state, uint64_t id);
/* Returns the first router that sent probes, or else any that has reported, or else NULL. The check counts only that
 * router's probes, because those of a standby would hide its loss. */
const struct check_router *path_check_sender(const struct check_end *end);
/* True if a router at that end (0 or 1) has a step to take now. */
bool path_check_awaits(const struct path_check *check, size_t side, const struct check_router *router,
                       uint64_t now_ms);
bool path_check_is_running(const struct path_check *check, uint64_t now_ms);
/* Returns the member's part in a running check. The ID is 0 if it has none. */
struct path_check_order path_check_order_for(const struct ks_state *state, const struct ks_member *member,
                                             uint64_t now_ms);

/* Sets result->revision to the ID of the new check, or of an identical one that is running.
 * E_EXISTS  A router is busy with the check result->revision.
 * E_LIMIT   The rate limit allows the next check in result->revision milliseconds. */
err_t ks_apply_path_check(struct ks_apply *a, const struct cmd_path_check *c);
/* Copies the result from the member's new report into the check that it belongs to. */
void path_check_record_report(const struct ks_apply *a, const struct ks_member *member);
bool path_accept_matches(const struct cmd_path_accept *c, const struct prefix *from, const struct prefix *to);
err_t ks_apply_path_accept(struct ks_apply *a, const struct cmd_path_accept *c);
err_t path_check_load(const struct ks_apply *a, const struct path_check *check);

#endif

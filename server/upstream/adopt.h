/* adopt.h - resolves conflicts with an upstream key server: adopts its ACL if upstream.policy is "adopt", and
 * replaces local keys whose SPI it uses. */
#ifndef SERVER_UPSTREAM_ADOPT_H
#define SERVER_UPSTREAM_ADOPT_H

#include "server/policy/policy_draft.h"

/* Returns why the upstream's ACL cannot be adopted, or NULL. */
const char *adopt_find_obstacle(const struct group_policy *upstream);
/* Commits an ACL that has no obstacle as a policy change. Unless it returns an error, done receives the
 * draft, with work_id as its context_id, possibly before this function returns. */
err_t adopt_acl(struct core *core, const struct ks_group *group, const struct group_policy *upstream,
                const struct addr *server, policy_step_fn done, uint64_t work_id);
/* Starts replacing a local key that has the SPI of an upstream key. Returns true if there is one. */
bool adopt_release_spi(struct core *core, const struct ks_group *group, const struct group_policy *upstream);

#endif

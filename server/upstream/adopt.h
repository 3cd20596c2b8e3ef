/* adopt.h - resolves conflicts with an upstream key server: adopts its ACL if upstream.policy is "adopt", and
 * replaces local keys whose SPI it uses. */
#ifndef SERVER_UPSTREAM_ADOPT_H
#define SERVER_UPSTREAM_ADOPT_H

#include "server/core/context.h"

/* Returns why the upstream's ACL cannot be adopted, or NULL. */
const char *adopt_find_obstacle(const struct group_policy *upstream);
/* After an error, why is NULL if the adoption should simply be tried again. */
typedef void (*adopt_done_fn)(struct core *core, uint64_t work_id, err_t err, const char *why);
/* Commits the upstream's ACL as a policy change. Calls done once, possibly before returning. */
void adopt_acl(struct core *core, const struct ks_group *group, const struct group_policy *upstream,
               const struct addr *server, adopt_done_fn done, uint64_t work_id);
/* Starts replacing a local key that has the SPI of an upstream key. Returns true if there is one. */
bool adopt_release_spi(struct core *core, const struct ks_group *group, const struct group_policy *upstream);

#endif

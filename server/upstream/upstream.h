/* upstream.h - registers this server as a member of external key servers, to inspect or follow their keys.
 * A function that takes a callback calls it exactly once if it returns E_OK, possibly before returning. */
#ifndef SERVER_UPSTREAM_UPSTREAM_H
#define SERVER_UPSTREAM_UPSTREAM_H

#include "server/gdoi/gdoi.h"
#include "server/upstream/follow.h"
#include "server/upstream/probe_result.h"

err_t upstream_open(struct core *core);
void upstream_close(struct core *core);
void upstream_tick(struct core *core, uint64_t *next_ms);
/* Returns true if the datagram belongs to this module. */
bool upstream_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                       struct bytes datagram);
void upstream_applied(const struct ks_state *state, const struct apply_result *result); /* GROUP_LEADER */
/* Warns that editing 'upstream' in ksd.conf needs a command to take effect. */
void upstream_reloaded(const struct core *core, const struct ksd_config *before);
/* Selects the credentials for another key server. *out borrows ike and psk. E_NOT_AUTHORIZED: there are none. */
err_t upstream_terms(struct core *core, const struct endpoint *server, const struct identity *group,
                     const struct ike_policy *ike, struct secret *psk, struct addr *self,
                     struct member_terms *out);

/* Registers once. reg holds the policy and keys, or the reason for failure, and is wiped after done.
 * E_AGAIN (a probe is registering), E_EXISTS (a probe of another group is waiting for rekeys), E_NOT_AUTHORIZED. */
typedef void (*core_probe_fn)(void *context, const struct registration *reg);
err_t core_probe(struct core *core, const struct probe_request *request, core_probe_fn done, void *context);
/* The result of the latest core_probe, which grows while that waits for rekeys. NULL if there was none. */
const struct probe_result *core_probe_result(const struct core *core);

/* Switch a group's key source to the configured upstream servers, after probing them, or back to this
 * cluster. E_NO_QUORUM, E_UNKNOWN_GROUP, E_MISSING (no upstream configured). */
typedef void (*core_upstream_fn)(void *context, err_t err, const char *why);
err_t core_follow(struct core *core, const char *group, core_upstream_fn done, void *context);
err_t core_lead(struct core *core, const char *group, core_upstream_fn done, void *context);

/* The status of this server's upstream registration. */
struct core_upstream {
    enum follow_state state;
    struct addr server, self;
    bool in_sync; /* The last comparison succeeded, and no key is known to be missing. */
    bool polling; /* Multicast rekeys are not known to arrive. */
    bool heard, pushed;
    uint64_t heard_s, pushed_s; /* ago */
    uint32_t seq;               /* of their last rekey */
    uint64_t left_s;            /* until the last of their keys ends */
    uint64_t next_s;            /* until the next key is asked for */
    uint32_t life_s;            /* of their keys; 0: not known yet */
    uint32_t refused;
    char why[160];
};
/* Returns a warning if ksd.conf differs from the upstream that the group follows, or NULL. */
const char *core_upstream_file(const struct core *core, const struct ks_group *group);
/* All groups, for /metrics. */
void core_upstream_gauges(const struct core *core, struct api_health *out);
/* Returns false if this server is not following an upstream for the group. */
bool core_upstream_look(const struct core *core, const struct ks_group *group, struct core_upstream *out);

#endif

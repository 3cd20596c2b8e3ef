/* take.h - from what a key server outside the cluster tells to the command that commits it. Pure. All of a message, or nothing. */
#ifndef SERVER_UPSTREAM_TAKE_H
#define SERVER_UPSTREAM_TAKE_H

#include "cluster/state/ks_state.h"
#include "proto/gdoi/push.h"

struct taken {
    struct command command; /* KEYS_TAKEN */
    bool changes;           /* false: all of it is known, and nothing need be committed */
    unsigned fresh;         /* new keys in it */
    const char *why;        /* with an error: in plain words. Static text */
};

/* told: keys in the clear, or NULL; push: the rekey that it came by, with what that deletes, or NULL. E_REFUSED: it cannot be handed on, or
 * names a key that we have as another one. */
err_t upstream_take(const struct ks_state *state, const struct ks_group *group,
                    const struct group_policy *told, const struct push_received *push,
                    const struct wrap_key *wrap, const struct rng *rng, uint64_t now_ms, struct taken *out);
/* The first group here that has another key under the SPI of one that is told; NULL: none has. */
const struct ks_group *upstream_collides(const struct ks_state *state, const struct ks_group *group,
                                         const struct group_policy *told, const struct wrap_key *wrap,
                                         uint64_t now_ms);
/* A traffic key that was deleted there lives on so long here, at most: as routers have it, which register anew in that time. */
uint64_t upstream_rest_ms(uint32_t lifetime_s);

#endif

/* inband.h - the key updates that one member still needs, for protocols that rekey each member over its own
 * reliable connection. They follow from committed state, so any server can send them. */
#ifndef CLUSTER_KEYS_INBAND_H
#define CLUSTER_KEYS_INBAND_H

#include "cluster/state/ks_state.h"
#include "proto/gdoi/push.h"

/* The TEKs that a member has been sent. */
struct inband_held {
    uint32_t seq;        /* It is up to date with this rekey. */
    uint32_t generation; /* of the newest TEK, not counting those from the runway */
    uint32_t count;
    struct inband_key {
        uint32_t spi;
        uint32_t end_s; /* cluster time */
    } keys[GROUP_TEK_MAX];
};

struct inband_update {
    struct push_content content; /* may be empty; its policy is NULL or points below */
    struct group_policy policy;  /* at most one TEK */
};

/* Starts from the policy of a registration. */
void inband_init(struct inband_held *held, const struct ks_group *group, const struct group_policy *policy,
                 uint32_t seq, uint64_t now_ms);
/* Without a quorum, runway keys become due at their start. */
bool inband_is_due(const struct ks_group *group, const struct inband_held *held, enum ks_contact contact,
                   uint64_t now_ms);
/* Builds the next message and advances *held. The caller closes out->policy. */
err_t inband_next(const struct ks_state *state, const struct ks_group *group, const struct wrap_key *wrap,
                  enum ks_contact contact, uint64_t now_ms, struct inband_held *held,
                  struct inband_update *out);

#endif

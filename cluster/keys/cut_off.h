/* cut_off.h - the branches that a change of keys does not reach. A branch that is cut off from the key servers keeps
 * using its TEKs. It loses contact with the other sites when they switch to a new one, and it accepts a removed
 * router until the old ones expire. The servers cannot tell it from a branch that is switched off.
 *
 * Finding such branches takes a pass over all members. */
#ifndef CLUSTER_KEYS_CUT_OFF_H
#define CLUSTER_KEYS_CUT_OFF_H

#include "cluster/keys/timeline.h"

enum { CUT_OFF_LISTED_MAX = 256 }; /* Further branches are only counted. */

/* Borrows from the state, and is valid until the next command is applied. */
struct cut_off {
    const struct identity *listed[CUT_OFF_LISTED_MAX];
    size_t listed_count, count;
    uint64_t until_ms; /* when their TEKs expire, at the latest */
};

/* Moves the last listed branch to that index. */
void cut_off_omit(struct cut_off *list, size_t index);

/* What one server knows at one moment. */
struct cut_off_facts {
    const struct ks_state *state;
    uint64_t now_ms;
    bool is_split; /* Another server is out of contact, and may give its runway keys to the branches. */
};

/* True if an agent that was last heard at contact_ms has missed several reports. */
bool cut_off_is_overdue(const struct ks_member *member, uint64_t contact_ms, uint64_t now_ms);
/* Returns when the TEKs that have been distributed by now expire. Apply records this at an eviction. */
uint64_t cut_off_keys_end_ms(const struct ks_group *group, uint64_t now_ms);
/* Finds the branches that would miss a change of keys now. */
void cut_off_predict(struct cut_off_facts facts, const struct ks_group *group, struct cut_off *out);
/* Finds the branches that have missed the latest eviction. While one is under way, this is a prediction. */
void cut_off_from_eviction(struct cut_off_facts facts, const struct ks_group *group, struct cut_off *out);

/* Finds the third-party routers, which may take an hour or more to notice a reset. Neither sets until_ms. */
void cut_off_find_third_party(const struct ks_group *group, struct cut_off *out);
/* Finds only those that have not registered since the latest reset. */
void cut_off_find_third_party_behind(const struct ks_group *group, struct cut_off *out);

/* A deleted group does not renew its KEK, which can therefore expire or lose its signing key. Agents then learn
 * of a reset under their IKE SA, but third-party routers keep their TEKs. Returns when those TEKs end if such a
 * router cannot verify the group's next rekey, and otherwise 0. Apply records this at each rekey. */
uint64_t cut_off_unverifiable_ms(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms);
/* The same for the requested or latest eviction. Routers that have registered again since do not count. */
uint64_t cut_off_unverified_eviction_ms(const struct ks_state *state, const struct ks_group *group,
                                        enum eviction_step step, uint64_t now_ms);

#endif

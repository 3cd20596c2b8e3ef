/* rekey_draft.h - shared by the files that build a rekey: rekey_draft.c, keys_draft.c and compat/. */
#ifndef CLUSTER_KEYS_REKEY_DRAFT_H
#define CLUSTER_KEYS_REKEY_DRAFT_H

#include "cluster/keys/ks_make.h"
#include "cluster/keys/rekey_plan.h"

struct draw {
    const struct ks_state *state;
    const struct ks_group *group;
    const struct wrap_key *wrap;
    const struct rng *rng;
    uint64_t now_ms;
};

/* A fresh KEK for the group's configuration, into the command and the policy. */
err_t draft_kek(const struct draw *d, struct rekey_draft *draft) MUST_USE;
/* Since level 2. */
err_t keys_draft_fill(const struct draw *d, const struct rekey_due *due, struct rekey_draft *draft) MUST_USE;

#endif

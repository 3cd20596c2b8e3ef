/* policy_merge.h - the three-way merge of a locally edited document with the cluster's policy. Their common
 * base is known only by its fingerprint, which shows which side changed each item. */
#ifndef CLUSTER_POLICY_POLICY_MERGE_H
#define CLUSTER_POLICY_POLICY_MERGE_H

#include "cluster/policy/policy_text.h"

/* Applies the local changes since 'base' to the cluster's policy, which has all sections. If both sides
 * changed an item differently, *conflicts describes it and *out is NULL. If base is empty, an item that only
 * one side has is kept, and any other difference is a conflict. The caller frees both results and must verify
 * *out, because two valid changes can combine into an invalid policy. E_NO_MEMORY. */
err_t policy_merge(struct bytes base, const struct policy *local, const struct policy *cluster,
                   struct policy **out, struct policy_text **conflicts);

#endif

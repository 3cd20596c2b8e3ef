/* policy_crl.h - a policy change must not roll a CRL back, because that readmits revoked members. The
 * proposing server checks this, since applying a command parses no certificates. The change commits only on
 * top of the revision that was checked. A document that went through policy_crl_merge.h normally passes.
 * After an error, why names the cause. */
#ifndef CLUSTER_POLICY_POLICY_CRL_H
#define CLUSTER_POLICY_POLICY_CRL_H

#include "cluster/policy/policy.h"
#include "cluster/state/ks_state.h"

enum { POLICY_CRL_TOTAL_MAX = 4 << 20 }; /* bytes of stored CRLs in all trust anchors */

/* Checks that 'to' has each committed CRL or a newer one, and that the cluster can store its CRLs. */
err_t policy_crl_check(const struct ks_state *state, const struct policy *to, char why[POLICY_TEXT_MAX]);
/* Gives the anchor the committed CRLs of its CA, borrowed from the state. E_NOT_FOUND if there are none. */
err_t policy_crl_keep(const struct ks_state *state, struct anchor_record *anchor, char why[POLICY_TEXT_MAX]);
/* Whether two anchors have the same subject and key, as after a renewal. */
bool policy_crl_same_ca(const struct anchor_record *a, const struct anchor_record *b);
/* Whether 'source' has CRLs that are valid for the anchor too. */
bool policy_crl_fits(const struct anchor_record *source, const struct anchor_record *anchor);
/* Returns out, which receives the value that identifies the anchor's CRLs in crl_replaces. */
const char *policy_crl_id(const struct anchor_record *anchor, char out[ANCHOR_CRL_ID_MAX]);
bool policy_crl_replaces(const struct anchor_record *anchor, const struct anchor_record *committed);

#endif

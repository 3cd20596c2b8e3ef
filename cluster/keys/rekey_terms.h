/* rekey_terms.h - the parameters that accompany keys, in rekeys and registrations alike. */
#ifndef CLUSTER_KEYS_REKEY_TERMS_H
#define CLUSTER_KEYS_REKEY_TERMS_H

#include "cluster/state/ks_state.h"

/* True if the configuration gives the KEK another cipher, hash, acknowledgement method or destination, or if the
 * KEK is too short-lived for the reserve. */
bool rekey_terms_changed(const struct group_record *record);
/* True if those terms or the signing key have changed. Only a new KEK can deliver either. */
bool rekey_terms_need_kek(const struct ks_state *state, const struct group_record *record);
/* The source of rekeys is the configured address. If that is any key server's own, the primary's is used. */
struct addr rekey_terms_source(const struct ks_state *state, const struct group_config *config);
/* The destination to announce: the multicast group if there is one, else 0.0.0.0 and the GDOI port. */
struct endpoint rekey_terms_destination(const struct group_config *config, const struct endpoint *multicast);
/* Sets the activation delay, and a longer deactivation delay (RFC 6407 5.4.1). */
void rekey_terms_set_delays(const struct ks_group *group, uint64_t activation_s, struct group_policy *out);
void rekey_terms_set_acl(const struct group_config *config, struct group_policy *out);

#endif

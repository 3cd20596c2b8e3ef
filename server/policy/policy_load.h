/* policy_load.h - builds a policy document from a parsed configuration or from the history. */
#ifndef SERVER_POLICY_POLICY_LOAD_H
#define SERVER_POLICY_POLICY_LOAD_H

#include "server/core/context.h"

enum { KEYS_PER_TURN = 2000 }; /* pre-shared keys to encrypt or decrypt in one turn of the event loop */

struct policy_maker policy_load_maker(struct core *core);
/* Revision 0 means the current one. E_NOT_FOUND if it is not in the history. *out is NULL after an error. */
err_t policy_load_revision(struct core *core, uint64_t revision, struct policy **out);
/* Encrypts up to key_limit further pre-shared keys per call. *out starts as NULL, and is complete when it has
 * all of them. E_NOT_FOUND if the configuration keeps a key or a CRL that the cluster does not have;
 * otherwise as policy_make. why explains any error. The caller frees *out, also after an error. */
err_t policy_load_config(struct core *core, const struct ksd_config *config, size_t key_limit,
                         struct policy **out, char why[POLICY_TEXT_MAX]);
/* Completes a document that policy_load_config has built. A group that omits its timers keeps those that the cluster
 * has for it, and a new one gets a reserve of 12 hours. Can be repeated after the cluster has changed. */
void policy_load_timers(const struct ks_state *state, const struct ksd_config *config,
                        struct policy *document);
/* Likewise, a group that omits its replay section keeps the cluster's, unless its other settings forbid a window. A patch
 * must not call this, because it omits the section only to return to the default. */
void policy_load_replay(const struct ks_state *state, const struct ksd_config *config,
                        struct policy *document);

#endif

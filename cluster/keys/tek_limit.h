/* tek_limit.h - how many TEKs may be live at once, given that one registration must deliver them all.
 *
 * Current versions of gm-agent accept any number with any ACL. Limited members, which are third-party members
 * and agents below PEER_ENTRIES (proto/wire/vendor_id.h), need one SA TEK payload for each combination of TEK
 * and permit entry. A long ACL therefore leaves room for few TEKs, or only one. When the live TEKs overflow
 * such a member's registration, it omits the newest, which reaches the member in one of two ways:
 *
 *   - If the rekey that carries it is still being sent, the registration delivers the state from before that
 *     rekey, and the rekey follows. It stays open for such members until the older TEK can be deleted.
 *   - Otherwise the registration requests a replacement TEK, whose rekey the member receives. */
#ifndef CLUSTER_KEYS_TEK_LIMIT_H
#define CLUSTER_KEYS_TEK_LIMIT_H

#include "cluster/keys/timeline.h"

enum { TEK_SLOTS_MIN = 2, TEK_SLOTS_MAX = 4 }; /* With one slot, no TEK could succeed another. */

/* For apply: recomputes the message sizes after a change of the ACL. */
void tek_limit_update(struct ks_group *group);
/* The number of TEKs that may be live at once. */
size_t tek_limit_slots(const struct ks_group *group);
/* True if a registration can deliver that many TEKs to every current member. */
bool tek_limit_fits(const struct ks_group *group, size_t count);

/* True if a member of that enum peer_level that registers now gets the newest TEK from the open rekey. */
bool tek_limit_defers_to_push(const struct ks_group *group, uint8_t peer_level, uint64_t now_ms);
/* True if its registration omits the newest TEK, whose activation is far off, and no open rekey has it. */
bool tek_limit_omits_newest(const struct ks_group *group, uint8_t peer_level, uint64_t now_ms);
/* Returns until when the current rekey stays open even if all have acknowledged it, or 0. */
uint64_t tek_limit_push_open_ms(const struct ks_group *group, bool retransmitted, uint64_t now_ms);
/* Returns how long the rekey that ends now took to reach the last member, excluding time held open. */
uint64_t tek_limit_push_duration_ms(const struct ks_group *group, bool retransmitted, uint64_t now_ms);

#endif

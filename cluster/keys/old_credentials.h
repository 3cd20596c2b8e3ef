/* old_credentials.h - when a replaced key or an expired certificate resets a group, from OLD_CREDENTIALS_LEVEL on.
 *
 * Such a credential cannot register, but its holder follows every rekey until the group is reset (holders.h).
 * A reset is needed as soon as one of these is true:
 *
 *   - A holder's certificate has expired. If the certificates of most members have, the clock or the CA is the
 *     likelier fault, and a reset would stop the group, so expiry is then ignored.
 *   - A holder's own key has been replaced, or an enrolment has given it one.
 *   - A former holder has a replaced key, and no member still uses one. The operator installs a shared secret on
 *     the servers before the routers, and a reset in between would cut them all off.
 *
 * In the two excepted cases, the reset follows the next KEK renewal.
 *
 * These resets start at least OLD_CREDENTIALS_GAP_MS apart. A renewed certificate causes none until the old one
 * expires, and a reset forgets all former holders, so a wave of renewals causes only one. */
#ifndef CLUSTER_KEYS_OLD_CREDENTIALS_H
#define CLUSTER_KEYS_OLD_CREDENTIALS_H

#include "cluster/state/ks_write.h"

/* This leaves the reset its 120 s within the deadline of 15 minutes. */
constexpr uint64_t OLD_CREDENTIALS_GAP_MS = 13 * UINT64_C(60000);

/* A summary of the credentials that hold a group's KEK. */
struct old_credentials {
    size_t members, expired_members, replaced_members;
    bool has_expired, has_replaced, has_replaced_own_key; /* These include the former holders. */
};

/* own_key is the key for exactly the holder's address, or NULL. It matters only for a replaced key. */
void old_credentials_add(struct old_credentials *old, enum credential_age age, bool is_member,
                         struct key_ref key, const struct addr *addr, const struct psk_record *own_key);
/* Returns the earliest start of the reset that these credentials need, or NEVER if they wait for the KEK renewal
 * or need none. The time may have passed. */
uint64_t old_credentials_reset_ms(const struct old_credentials *old, uint64_t previous_reset_ms);

/* Whether a credential that was replaced or has expired holds the KEK. Reads all holders. */
bool old_credentials_hold_kek(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms);
/* Whether the primary must request a reset now. May read all holders. */
bool old_credentials_need_reset(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms);

#endif

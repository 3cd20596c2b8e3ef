/* group_policy.h - converts a group policy to and from GDOI's SA and KD payloads. */
#ifndef PROTO_GDOI_GROUP_POLICY_H
#define PROTO_GDOI_GROUP_POLICY_H

#include "proto/gdoi/dialect.h"
#include "proto/group/policy.h"
#include "proto/wire/gdoi_kd.h"
#include "proto/wire/gdoi_sa.h"

_Static_assert((int)POLICY_SID_MAX == (int)KD_SID_MAX, "a policy holds the sender IDs of one key packet");

/* May these 16 octets be the SPI of a new KEK? Not if the first four are zero (they would look like a non-ESP
 * marker, RFC 3948 2.2) or the responder cookie is (it would look like a first main-mode message). Draw again
 * then. */
bool kek_spi_usable(const uint8_t spi[KEK_SPI_LEN]);

/* SA payload body from policy: SAK if has_kek, GAP if has_delays, SATs as its form is, Life Type before Duration,
 * tunnel mode, Address Preservation 4, key length for AES. E_LIMIT, E_FULL; E_MISSING: no entry permits.
 * dialect may be NULL. */
err_t group_policy_encode_sa(const struct group_policy *policy, const struct gdoi_dialect *dialect,
                             struct writer *w);
/* KD payload body: KEK packet (if has_kek), TEK packets, SID packet (if sid_count). kek_spi: SPI that the KEK
 * packet carries (policy->kek.spi, or the old one for the dialect). E_BAD_KEY: a key that does not fit its
 * suite. */
err_t group_policy_encode_kd(const struct group_policy *policy, const uint8_t kek_spi[KEK_SPI_LEN],
                             struct writer *w);

/* How many keys one message has room for, with these entries: POLICY_TEK_MAX at most, and one always. peer_level: enum peer_level of the
 * member that it is for; in a push the lowest of the group's. */
size_t policy_teks_room(const struct selector *entries, size_t count, uint8_t peer_level);
/* Estimates the size on the wire of a rekey with one TEK. */
size_t policy_rekey_len(const struct selector *entries, size_t count);
/* False if a rekey with this ACL cannot be built. With long ID lengths, it must fit even beside the largest keys. */
bool policy_fits_rekey(const struct selector *entries, size_t count, enum policy_form form, const struct gdoi_dialect *dialect);
/* Does a member of that level take any message with them, a push with all its parts too? */
bool policy_fits(const struct selector *entries, size_t count, uint8_t peer_level);

/* The member's direction. SA first (keys empty), then KD fills the keys in. *out must be zeroed, and is
 * zeroed again after an error. E_UNSUPPORTED: a transform or a kind of SA that we cannot do; E_RANGE: SATs of
 * one SPI that differ in more than the selector, SPI below 256, a lifetime of 0 or none; E_DUPLICATE: a
 * selector twice under one SPI; E_LIMIT. any_dialect: also 3DES and transport mode (the reference
 * implementation's, and no data path of ours), a KEK without lifetime, and selectors in host order. An AES
 * key length of 0 stays open until the KD shows it. Both functions add to notes. */
err_t group_policy_from_sa(struct group_policy *out, struct bytes sa_body, bool any_dialect,
                           struct gdoi_notes *notes);
/* Every TEK of the SA needs exactly one key packet of the right lengths (E_MISSING, E_BAD_KEY); key packets
 * for unknown SPIs are E_UNKNOWN_SPI. old_kek_spi: NULL in a PULL, where the public key must be there; in a
 * PUSH also take a KEK packet under it. Whether SIDs must or must not be there is the caller's to check. All
 * or nothing. */
err_t group_policy_add_kd(struct group_policy *policy, struct bytes kd_body,
                          const uint8_t old_kek_spi[KEK_SPI_LEN], struct gdoi_notes *notes);

enum cipher_alg kek_cipher(uint16_t algorithm, uint16_t key_bits); /* CIPHER_NONE if unknown */
enum hash_alg sig_hash_alg(uint16_t sig_hash);                     /* HASH_NONE if unknown */
enum sign_alg sig_sign_alg(uint16_t sig_algorithm);                /* SIGN_NONE if unknown */

#endif

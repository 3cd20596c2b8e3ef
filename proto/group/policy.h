/* policy.h - a group's keys, ACL, delays and sender IDs, independent of the protocol that carries them.
 * The keys are in plaintext; group_policy_close wipes them. */
#ifndef PROTO_GROUP_POLICY_H
#define PROTO_GROUP_POLICY_H

#include <stdbool.h>

#include "base/addr.h"
#include "base/secret.h"
#include "proto/crypto/cipher.h"
#include "proto/crypto/esp.h"
#include "proto/crypto/sign.h"
#include "proto/group/lineage.h"
#include "proto/group/selector.h"
#include "proto/group/tek_replay.h"
#include "proto/wire/numbers.h"

enum {
    POLICY_TEK_MAX = 8,        /* TEKs told at once (old, current, next) */
    POLICY_SELECTOR_MAX = 256, /* entries, permits and denies */
    POLICY_SELECTOR_FIRST =
        100, /* permits alone, that members of PEER_FIRST take, and a cluster of level 1 */
    POLICY_SID_MAX = 16,
    XFRM_SID_BITS_MAX = 12, /* The xfrm backend would search about 15 seconds for a 16-bit sender ID. */
    POLICY_SELECTOR_WORDS = (POLICY_SELECTOR_MAX + 63) / 64,
    TEK_SPI_MIN = 256,              /* RFC 4303 2.1 keeps 0..255 */
    KEK_LIFETIME_DEFAULT_S = 86400, /* seconds, for the reference implementation, which sends none */
    TEK_GRACE_S_MAX = 90, /* An agent accepts an expired TEK for this long, unless a rekey takes longer. */
};

/* What a G-IKEv2 Rekey SA has in addition. Its keying material is in kek.iv_key. */
struct kek_gsa {
    uint8_t key_len;   /* of AES */
    uint8_t integrity; /* enum hash_alg for AES-CBC; HASH_NONE selects AES-GCM */
    uint8_t wrap_len;  /* of GSK_w; 0: this is a GDOI KEK */
    uint32_t next_message_id;
};

struct kek {
    uint8_t spi[KEK_SPI_LEN]; /* cookies of the pushes under it */
    enum cipher_alg cipher;   /* AES-CBC-128/256 (3DES for legacy peers) */
    uint32_t lifetime_s;      /* remaining, from the moment of the message */
    enum hash_alg sig_hash;
    enum sign_alg sig_alg;
    uint16_t sig_key_bits;
    /* The signing key is a Quorate server's, and signs only rekeys. A router's key may also sign IKEv1 hashes, and
     * only the DigestInfo distinguishes those signatures. */
    bool is_signer_dedicated;
    enum kek_ack ack;     /* which RFC 8263 acknowledgement is asked for */
    struct secret iv_key; /* IV (block), then key, as in KEK_ALGORITHM_KEY */
    struct kek_gsa gsa;
    uint16_t public_len;
    uint8_t public_key[SIGN_PUBLIC_MAX]; /* SPKI DER; 0 octets in a push that keeps the signing key */
};

struct tek {
    uint32_t spi; /* never 0..255 (RFC 4303 2.1) */
    struct esp_suite suite;
    uint32_t lifetime_s;     /* remaining, from the moment of the message */
    struct secret key;       /* with salt for GCM */
    struct secret integrity; /* empty for GCM */
    /* Which selectors it serves, by bit. All zero: every one, as our key server does; other servers may give
     * each selector a key of its own (ask tek_covers). */
    uint64_t covers[POLICY_SELECTOR_WORDS];
    struct tek_replay replay;
};

/* The group's anti-replay setting, which applies to every key unless the TEKs have terms of their own. The
 * pseudotime accompanies either. */
struct policy_time {
    uint16_t attribute; /* private SAT attribute class; 0: the group has none */
    uint32_t window_ms; /* 1..100000 */
    uint64_t pseudotime_us;
};

/* To whom a policy is told, which is how it is said. */
enum policy_form {
    /* A SAT for each key and permit, as RFC 6407 has it: for everybody, so in every push. Deny entries are cut out of the permits where that can
     * be said (policy_flat.h), and the whole list stands beside it, in a private attribute, for members that know it. */
    POLICY_FORM_SATS,
    /* For a member of PEER_ENTRIES alone: the list, and one SAT for each key. All keys have room beside the longest list. */
    POLICY_FORM_LIST,
    /* For routers: the SATs without private attributes. The optional Address Preservation attribute is omitted too, which shows
     * gm-agent that deny entries and the mode may have been left out. */
    POLICY_FORM_STANDARD,
};

/* In order of decreasing protection. The values are sent and stored. */
enum group_mode { GROUP_MODE_ENCRYPT, GROUP_MODE_PASSIVE, GROUP_MODE_RECEIVE_ONLY };

struct group_policy {
    enum policy_form form; /* of what is encoded */
    bool has_kek;
    struct kek kek;
    struct endpoint rekey_src; /* in SAK: key server address, 848 */
    struct endpoint
        rekey_dst; /* in SAK: multicast group, or the member; 0.0.0.0:848 in a unicast push, which is one for all */
    bool has_delays;
    uint16_t activation_s;   /* ATD */
    uint16_t deactivation_s; /* DTD */
    struct tek teks[POLICY_TEK_MAX];
    size_t tek_count;
    struct selector selectors[POLICY_SELECTOR_MAX];
    size_t selector_count;
    uint16_t sid_bits; /* 0: none */
    uint32_t sids[POLICY_SID_MAX];
    size_t sid_count;
    struct policy_time time;
    enum group_mode mode;
    struct lineage lineage; /* of the cluster, in a registration */
    /* Of what was decoded: */
    bool standard_form;          /* It looks like POLICY_FORM_STANDARD. */
    bool transport;              /* transport mode, which any_dialect lets pass */
    uint32_t unknown_attributes; /* in its SATs; whoever knows them does something more */
};

void group_policy_close(struct group_policy *policy);
/* For decoders: records that a key, still without its keying material, protects a selector. E_RANGE if the SPI
 * is known with other parameters; E_DUPLICATE, E_LIMIT. Call group_policy_settle after the last one. */
err_t group_policy_add(struct group_policy *policy, const struct tek *tek, const struct selector *selector);
void group_policy_settle(struct group_policy *policy);
/* For decoders: reads the anti-replay terms of the TEK with that SPI. Errors are the reader's. */
void group_policy_read_replay(struct group_policy *policy, uint32_t spi, struct reader *r);
/* Identifies an ACL and a mode in a member's report. 0 means unknown. */
uint64_t policy_terms_digest(const struct selector *entries, size_t count, enum group_mode mode);
bool tek_covers(const struct tek *tek, size_t selector);
/* Octets of its cipher key (salt included) and integrity key. Also for 3DES, which no data
 * path of ours does: reference implementation and known answers. 0: unknown suite. */
size_t tek_key_len(const struct esp_suite *suite);
size_t tek_integrity_len(const struct esp_suite *suite);
bool tek_is_counter_mode(const struct tek *tek); /* needs SIDs (RFC 6407 3.5) */
bool group_policy_has_counter_mode(const struct group_policy *policy);
/* The cipher key of a KEK without its IV (RFC 8263's base_key); empty if the lengths do not fit the cipher.
 */
struct bytes kek_key(const struct kek *kek);

#endif

/* ks_state.h - the replicated state in memory, and apply(), the only thing that changes it (I3). Pure: no clock, no
 * randomness, no I/O but rows put into the given store transaction. Every node that applies the same commands holds the same
 * state and the same rows. Read it freely through const pointers on the loop thread. */
#ifndef CLUSTER_STATE_KS_STATE_H
#define CLUSTER_STATE_KS_STATE_H

#include <sys/queue.h>

#include "base/map.h"
#include "cluster/access/denial.h"
#include "cluster/command/level.h"
#include "cluster/state/ks_revision.h"
#include "storage/audit_chain.h"
#include "storage/record_access.h"
#include "storage/record_holder.h"
#include "storage/record_left.h"
#include "storage/record_operation.h"
#include "storage/record_rollover.h"
#include "storage/record_upstream.h"
#include "storage/store.h"

enum { CREDENTIAL_BUCKETS = GROUP_MEMBER_MAX / 8 };

/* What ks_place_new learned from its last search of a group. It never changes a result. */
struct ks_place_cache {
    const struct psk_record *sole_key; /* All members use this key, or NULL. */
    uint64_t psk_changes;              /* sole_key is valid while this equals the state's count. */
    size_t cursor;                     /* position of a member with another credential */
};

struct ks_group {
    struct group_record record;
    bool pushing;                /* a REKEY without PUSH_DONE */
    struct rekey_record rekey;   /* the one going on, or the last */
    uint8_t *push;               /* its datagram (heap), NULL when not pushing */
    size_t push_len;
    struct map members;          /* member_row_key -> struct ks_member */
    size_t limited_members;      /* those below PEER_ENTRIES (cluster/keys/tek_limit.h) */
    size_t rekey_len;            /* estimated size of a rekey with this policy */
    size_t limited_teks;         /* TEKs that one registration delivers to them with this ACL */
    uint32_t ids_held;           /* sender ids of all members */
    size_t named;                /* members that are known by a name, and have no certificate */
    size_t certified;            /* members that have a certificate */
    bool has_keys;               /* the cluster is of level 2 or more: */
    struct keys_record keys;
    struct upstream_record upstream; /* term 0: it has no row */
    uint64_t member_sum;             /* of the members' checksums */
    struct ks_place_cache place;
    /* The holders of its keys, other than the members (cluster/access/holders.h). */
    struct map former;             /* holder_row_key -> struct ks_holder */
    uint64_t former_sum;           /* of their checksums */
    struct holders_record holders; /* group_id 0: it has no row */
    struct {
        bool everyone, withdrawal;
    } pending; /* for access_enforce(), during one command; not part of the state */
    /* Members by certificate or, without one, by address. Maintained by cluster/keys/member_index.c. */
    LIST_HEAD(, ks_member) by_credential[CREDENTIAL_BUCKETS];
};

/* Most identities are an address, so the state has room for the octets that an identity has, and its member_row_key behind them:
 * neither a member nor its identity may be copied whole. */
struct ks_member {
    LIST_ENTRY(ks_member) bucket; /* of ks_group.by_credential */
    const uint8_t *key;
    uint16_t key_len;
    bool psk_deleted;         /* by the policy change that is being applied; not part of the state */
    bool is_former;           /* For ks_member_fn: it was no longer registered, but still held keys. */
    enum denial denial;       /* For ks_member_fn: why it is evicted; DENIAL_NONE if it is only dropped. */
    uint64_t checksum, told_checksum; /* of its two rows, as last written */
    struct member_told *report; /* its latest status report, on the heap; NULL: none */
    struct member_record record;
};

/* Like a member, it allocates only the used bytes of its identity. It owns record.path. */
struct ks_holder {
    uint8_t key[HOLDER_KEY_LEN];
    struct holder_record record;
};

enum { PSK_KEY_MAX = 18 }; /* bytes of a psk_row_key: family, address and prefix length */

struct ks_psk {
    LIST_ENTRY(ks_psk) link; /* of ks_state.policy_psks, if listed */
    uint64_t checksum;       /* of its row, as last written */
    uint8_t key[PSK_KEY_MAX], key_len;
    bool listed;
    bool goes; /* with the act that is being applied; not part of the state */
    bool added, existed; /* likewise */
    bool was_added;      /* by the change that last set its secret; not part of the state */
    uint64_t changed_in; /* the change_number of that change */
    /* Cache of policy_psk.mac, valid while record.psk has this authentication tag; not part of the state. */
    bool has_mac;
    uint8_t mac_for[16], mac[POLICY_DIGEST_LEN];
    struct psk_record record;
};

struct ks_anchor {
    struct anchor_record record; /* its cert and crl are in data */
    uint8_t data[];
};

/* An encoded barred_record, with its index entries (cluster/access/bar_table.h). */
enum bar_field { BAR_BY_IDENTITY, BAR_BY_ADDRESS, BAR_BY_CERTIFICATE, BAR_FIELD_COUNT };
struct ks_barred {
    struct bar_link {
        struct bar_link *next; /* in the same bucket */
        uint32_t hash;         /* 0: not indexed */
        enum bar_field field;
    } links[BAR_FIELD_COUNT];
    uint64_t since_ms;
    uint32_t group_id;
    uint16_t key_len, row_len;
    uint8_t data[]; /* the key, then the row */
};

static inline struct bytes ks_barred_row(const struct ks_barred *bar)
{
    return (struct bytes){bar->data + bar->key_len, bar->row_len};
}

struct ks_bars {
    uint64_t sum; /* of the rows' checksums */
    struct bar_link **buckets;
    size_t bucket_count;                          /* a power of two, or 0 */
    struct map tallies;                           /* group ID -> number of rows */
    struct former_group former[FORMER_GROUP_MAX]; /* by group ID */
    size_t former_count;
};

/* An encoded branch_record (ks_branch.h). */
struct ks_branch {
    struct bytes key, row; /* in data */
    uint8_t data[];
};

/* A join token that was made; expired ones leave when room is needed. */
enum { JOIN_TOKEN_MAX = 32 };

/* The audit trail, of which the rows alone have the records. */
struct ks_audit {
    uint64_t first, last;          /* numbers of the rows; 0: none yet */
    uint8_t hash[ACCESS_HASH_LEN]; /* of the last row */
    struct audit_archive archive;  /* all zero until it is first written */
};

/* Members that left, of which the rows alone know more. */
struct ks_left {
    uint64_t first, last; /* numbers of the rows; 0: none yet */
    uint64_t since_ms;    /* who left before is not known */
};

struct ks_state {
    struct cluster_record cluster;
    bool initialised; /* CLUSTER_INIT was applied */
    uint32_t level;   /* of the cluster: 1 or more, and never less than it was */
    const struct level_build *build; /* what this server knows; the owner may set another after ks_state_init */
    struct signing_record signing;
    /* The one before, while members of some KEK verify with it: the push that brings them the new key is signed by the old one,
     * whoever is the primary by then. version 0: every KEK has moved on. */
    struct signing_record previous_signing;
    struct ks_group *groups[GROUP_MAX];
    size_t group_count;
    struct node_record nodes[KS_NODE_MAX]; /* by id */
    size_t node_count;
    struct ca_record ca;
    struct ca_rollover rollover;
    struct join_record tokens[JOIN_TOKEN_MAX]; /* by id */
    size_t token_count;
    struct map psks; /* psk_row_key -> struct ks_psk */
    LIST_HEAD(, ks_psk) policy_psks; /* those that belong to the policy, in no order */
    size_t policy_psk_count;
    uint64_t psk_changes;         /* counts writes and deletions on this server, to invalidate caches */
    uint64_t change_number;       /* of the next change that access_enforce() sees; not part of the state */
    uint64_t psk_sum, branch_sum; /* of the rows' checksums */
    struct map branches; /* branch_row_key -> struct ks_branch */
    struct map barred;   /* member_row_key -> struct ks_barred */
    struct ks_bars bars;
    struct ks_anchor *anchors[ANCHOR_MAX]; /* by name */
    size_t anchor_count;
    struct ks_policy policy; /* its history */
    struct access_token access[ACCESS_TOKEN_MAX]; /* by hash */
    size_t access_count;
    struct ks_audit audit;
    struct operation *operations[OPERATION_MAX]; /* by number; heap */
    size_t operation_count;
    struct ks_left left;
    uint64_t map_seed[2];
};

/* Converts cluster (key) time to the calendar time used for certificates, API tokens and the audit log. */
static inline uint64_t ks_calendar_ms(const struct ks_state *state, uint64_t cluster_ms)
{
    return cluster_ms + state->cluster.calendar_offset_ms;
}

/* What a server reaches of the cluster. */
enum ks_contact {
    CONTACT_NONE,     /* not started, or has never had a leader: it serves nobody */
    CONTACT_WHOLE,    /* all of it */
    CONTACT_SPLIT,    /* the quorum, but not every server */
    CONTACT_MINORITY, /* it had the quorum and lost it: committed keys are all it has */
};

/* What a proposer wants to know of its command. */
struct apply_result {
    err_t err; /* E_OK, or why the command was refused (deterministically, on every node) */
    uint32_t group_id;
    const struct ks_group *group;   /* valid until the next apply */
    const struct ks_member *member; /* MEMBER_REGISTERED: the record as committed, with SIDs */
    uint32_t removed;               /* PUSH_DONE: members removed after REKEY_LOST_AFTER silences */
    bool created;                   /* GROUP_SET: new; MEMBER_REGISTERED: first registration */
    bool changed;                   /* GROUP_SET, PSK_SET, ANCHOR_SET: something differs from before */
    uint64_t revision;              /* POLICY_ACT: the new one; refused as E_STALE: the present one. AUDIT: the record's number */
    enum denial denial;             /* MEMBER_ADMITTED: why it was denied */
    bool replaces_keys;             /* A holder lost access, or may have; from HOLDERS_LEVEL on. */
    struct policy_hits hits;        /* POLICY_ACT: members that it concerns */
};

void ks_state_init(struct ks_state *state, const uint64_t map_seed[2]);
void ks_state_close(struct ks_state *state);
/* Fill from the rows of a store. E_CORRUPT, E_NO_MEMORY; E_OLD_BUILD: state->level is above the build's. */
err_t ks_state_load(struct ks_state *state, struct store_txn *txn) MUST_USE;
/* Apply one command; rows go to txn (NULL: state only, for simulations). result->err tells refusals. Returns an error only
 * when this node cannot go on (E_NO_MEMORY, E_CORRUPT, E_OLD_BUILD: the cluster's level is above the build's from this command
 * on): it must stop then. A command above the cluster's level is refused (E_UNSUPPORTED) and changes nothing, also one whose fields this
 * build cannot read (command_decode). removed_members, if not NULL, gets each member dropped
 * by PUSH_DONE before it is freed. */
typedef void (*ks_member_fn)(void *context, const struct ks_group *group, const struct ks_member *member);
err_t ks_state_apply(struct ks_state *state, const struct command *command, struct store_txn *txn,
                     struct apply_result *result, ks_member_fn removed, void *context) MUST_USE;
/* Reports each group and trust anchor that the latest policy revision changed as a command of its own, once, so that
 * listeners need not understand revisions. applied may be NULL. */
typedef void (*ks_applied_fn)(void *context, const struct command *command, const struct apply_result *result);
void ks_state_report_effects(struct ks_state *state, ks_applied_fn applied, void *context);

/* Does a member that knows the one need no rekey for the other? Lifetimes, names and who may register do not count: they come with the next
 * keys, or concern only newcomers. */
bool ks_told_alike(const struct group_config *a, const struct group_config *b);

const struct ks_group *ks_state_group(const struct ks_state *state, uint32_t group_id);
uint32_t ks_state_largest_group(const struct ks_state *state); /* returns its number of members */
const struct ks_group *ks_state_group_by_identity(const struct ks_state *state, const struct identity *identity);
/* By whatever letter case a member wrote its name in; not for what is replicated. */
const struct ks_group *ks_state_group_asked(const struct ks_state *state, const struct identity *identity);
const struct ks_group *ks_state_group_by_name(const struct ks_state *state, const char *name);
const struct ks_member *ks_group_member(const struct ks_group *group, const struct identity *identity);
const struct node_record *ks_state_node(const struct ks_state *state, const uint8_t id[NODE_ID_LEN]);
/* Names a key server in a message: its address, followed by "/" and the start of its node ID if another server has
 * the same address. The server need not be in the node table any more. Returns out. */
enum { KS_NODE_ID_SHOWN_LEN = 4, KS_NODE_TEXT_MAX = ADDR_TEXT_MAX + 1 + 2 * KS_NODE_ID_SHOWN_LEN };
const char *ks_state_node_text(const struct ks_state *state, const uint8_t id[NODE_ID_LEN],
                               const struct addr *address, char out[KS_NODE_TEXT_MAX]);
const struct node_record *ks_state_node_by_raft(const struct ks_state *state, uint64_t raft_id);
/* The group's clock (RFC 6407 has none; GETVPN's pseudotime): milliseconds of the cluster's clock since the group was made. */
uint64_t ks_pseudotime_ms(const struct group_record *group, uint64_t cluster_now_ms);
/* What was asked for by the REST API under that number of the audit trail; NULL: nothing that is kept, or not any more. */
const struct operation *ks_state_operation(const struct ks_state *state, uint64_t number);
const struct join_record *ks_state_token(const struct ks_state *state, const uint8_t id[JOIN_ID_LEN]);
/* A node numbers the commands that it has forwarded, rising. Applied once: false if this number, or a later one of
 * that node, was seen before; else it is noted (row to txn). Of an unknown node: true. */
bool ks_state_take_request(struct ks_state *state, struct store_txn *txn, const uint8_t node_id[NODE_ID_LEN],
                           uint64_t request);
/* The pre-shared key record whose range has the address, most specific first; NULL if none. */
const struct psk_record *ks_state_psk(const struct ks_state *state, const struct addr *peer);
struct prefix ks_prefix_of(const struct addr *addr, unsigned bits); /* clears the other bits */
/* The row of exactly this member if it has a token, used or not; NULL otherwise. */
const struct psk_record *ks_state_enrolled(const struct ks_state *state, const struct addr *member);
/* May the request with this HMAC use the token? E_REPLAY: another one did; E_EXISTS: this one did; E_EXPIRED. */
err_t ks_enrolment_may_use(const struct enrolment *e, const uint8_t request_mac[ENROL_MAC_LEN], uint64_t now_ms) MUST_USE;
const struct anchor_record *ks_state_anchor(const struct ks_state *state, const char *name); /* or NULL */
/* What that server's configuration file said when it was loaded last (storage/record_revision.h). Replicated: another server, or a
 * wiped one, knows it too. NULL: none was noted. */
const struct policy_file *policy_file_of(const struct ks_state *state, const uint8_t node_id[NODE_ID_LEN]);
/* The same certificate and revocation list under the same name? */
bool ks_anchor_equal(const struct anchor_record *a, const struct anchor_record *b);
/* Does the group's member list allow the identity from that address? E_OK, E_BAD_ID (identity), E_NOT_AUTHORIZED (address). */
err_t ks_group_allows(const struct ks_group *group, const struct identity *identity, const struct addr *peer) MUST_USE;
/* SHA-256 over all rows in order: equal states hash equal. */
err_t ks_state_hash(const struct ks_state *state, uint8_t out[32]) MUST_USE;
/* The hash that servers compare. From LARGE_GROUP_LEVEL on, it takes members, pre-shared keys and branches from running
 * sums, so its cost does not depend on their number. Below that level it equals ks_state_hash. */
err_t ks_state_digest(const struct ks_state *state, uint8_t out[32]) MUST_USE;

/* The KEK that the group's push going on, or last, is sealed under: it says where that push goes and whether it is acknowledged. The
 * group's, or the one before when the push brings a new one. */
const struct kek_record *ks_push_kek(const struct ks_group *group);

/* Wrap contexts: cluster id | group id | object | name. What is wrapped for one place opens in no other. Names: the SPI of a KEK
 * (16 octets), that of a TEK (4 octets, network order), the psk_row_key of a pre-shared key (group 0), the version of a signing key
 * (4 octets, network order; group 0), the id of an enrolment token (16 octets, group 0), the mark of a request (16 octets, group 0). Room of WRAP_CONTEXT_MAX; a longer name is cut, which none of these is. */
enum { WRAP_CONTEXT_MAX = 64 };
enum wrap_object { WRAP_KEK = 1, WRAP_TEK_KEY, WRAP_TEK_INTEGRITY, WRAP_PSK, WRAP_SIGNING, WRAP_CA, WRAP_ENROL, WRAP_ANSWER };
struct bytes wrap_context(const struct ks_state *state, uint32_t group_id, enum wrap_object object, struct bytes name,
                          uint8_t out[WRAP_CONTEXT_MAX]);
/* Pre-shared keys and signing keys with their contexts filled in. The caller wipes what open gives. */
err_t ks_psk_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                  const struct prefix *peer, struct bytes psk, struct psk_record *out) MUST_USE;
err_t ks_psk_open(const struct ks_state *state, const struct wrap_key *wrap, const struct psk_record *record,
                  struct secret *out) MUST_USE;
/* priv is PKCS#8, pub SPKI; out->version is the next one. E_LIMIT for lengths beyond SIGN_*_MAX. */
err_t ks_signing_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                      enum sign_alg alg, uint16_t bits, struct bytes priv, struct bytes pub,
                      struct signing_record *out) MUST_USE;
/* The authority's key, PKCS#8 (the caller wipes what open gives). E_LIMIT; E_STATE before there is one. */
err_t ks_ca_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                 struct bytes cert, struct bytes pkcs8, struct ca_record *out) MUST_USE;
err_t ks_ca_open(const struct ks_state *state, const struct wrap_key *wrap, uint8_t out[CA_KEY_MAX],
                 size_t *out_len) MUST_USE;
/* Of what kind the signing key is to be: as an act said it, else as it is. SIGN_NONE: there is neither. */
struct signing_kind ks_signing_kind(const struct ks_state *state);
/* The signing key of a version (KEKs name it), NULL if the state has it not (any more). */
const struct signing_record *ks_signing_of(const struct ks_state *state, uint32_t version);
/* Does a group still have a KEK whose rekeys the key before signs? Then there can be no other new one. */
bool ks_signing_unfinished(const struct ks_state *state);
/* out: PKCS#8. E_STATE: no signing key of that version. */
err_t ks_signing_open(const struct ks_state *state, const struct wrap_key *wrap, uint32_t version, uint8_t out[SIGN_PRIVATE_MAX],
                      size_t *out_len) MUST_USE;

#endif

/* record.h - the rows of the replicated state, as structs, and their encoding. Equal on every node to the byte.
 * Secrets appear only wrapped (proto/crypto/keywrap.h). Times are cluster time: milliseconds since 1970 as stamped by the
 * primary into commands, never backwards. Encodings start with a format version octet. */
#ifndef STORAGE_RECORD_H
#define STORAGE_RECORD_H

#include <stdbool.h>

#include "base/host.h"
#include "proto/crypto/keywrap.h"
#include "proto/crypto/x509.h"
#include "proto/gdoi/group_policy.h"
#include "proto/group/member_report.h"
#include "proto/group/quarantine.h"
#include "proto/ike/enrol.h"
#include "proto/wire/id_payload.h"
#include "storage/levels.h"

enum {
    GROUP_MAX = 64,
    GROUP_NAME_MAX = 64,   /* bytes with NUL */
    GROUP_RULE_MAX = 1024, /* entries of a group's member list */
    GROUP_RULE_FIRST = 64, /* in a cluster of level 1 */
    GROUP_RULES_LEN_MAX =
        16512, /* octets of all of them in a row: 64 of the longest names, or 1,024 of 13 characters */
    GROUP_TEK_MAX = POLICY_TEK_MAX,
    GROUP_MEMBER_MAX = 131072,
    GROUP_MEMBER_FIRST = 16384,               /* below level 3 */
    PSK_MAX = 16384,                          /* in the policy; below level 3, in total */
    PSK_ROW_MAX = PSK_MAX + GROUP_MEMBER_MAX, /* including enrolled keys and those of branches */
    PSK_NAMES_MAX = 256,    /* bytes with NUL of the names that one key may claim */
    RUNWAY_MAX = 4,         /* TEKs committed ahead of their time, per group */
    REKEY_HISTORY_MAX = 64, /* finished rekeys kept per group */
    MEMBER_SEQ_SHOWN = 4,   /* last sequence numbers shown per member, as on IOS */
    MEMBER_SID_MAX = POLICY_SID_MAX,
    NODE_ID_LEN = 16,
    CLUSTER_ID_LEN = 16,
    BUILD_VERSION_LEN = 3,      /* major, minor, patch */
    KS_NODE_MAX = 16,           /* key servers of a cluster, of all roles */
    CA_CERT_MAX = 2048,         /* octets of the authority's certificate */
    CA_KEY_MAX = 256,           /* octets of its key, before wrapping */
    ANCHOR_MAX = 16,            /* authorities that members' certificates may be of */
    ANCHOR_NAME_MAX = 64,       /* bytes with NUL */
    ANCHOR_CERT_MAX = 4096,     /* octets of an authority's certificate */
    ANCHOR_CRL_DER_MAX = 65536, /* bytes of a CRL that is stored as DER */
    ANCHOR_CRL_MAX = 2 << 20,   /* bytes of a CRL index (proto/crypto/crl_index.h), from level 3 on */
    ANCHOR_CRL_ID_MAX = 17,     /* bytes with NUL of the start of crl_digest in hex */
    ANCHOR_DIGEST_LEN = 32,
    ANCHOR_ROW_MAX = ANCHOR_CERT_MAX + ANCHOR_CRL_MAX + 256, /* octets of its row */
    RECORD_LEN_MAX = 32768,                                  /* octets of one encoded row */
    MEMBER_ROW_MAX =
        1024,             /* of a member's: the longest identity, the longest reason, 160 octets of numbers */
    BARRED_MAX = 1024,    /* put out by command, in all groups */
    BARRED_BY_MAX = 64,   /* bytes with NUL */
    REKEY_LOST_AFTER = 3, /* unacknowledged rekeys in a row, then the member is removed */
    FAREWELL_MAX = 4,     /* KEKs given up by a new beginning whose holders are still called */
    FAREWELL_LEN_MAX = 1536, /* bytes of a notice for them: deletes and a signature, in both protocols */
};

/* Who may register: an address range, or one identity. "*.example.net" (level 2) is every name below that one. */
struct member_rule {
    bool is_prefix;
    struct prefix prefix;
    struct identity identity;
    struct x509_pattern dn; /* parsed from an identity of type MEMBER_RULE_DN */
};
enum { MEMBER_RULE_DN = 249 }; /* level 3: a private identity type that holds the text "dn:OU=Branches" */
bool member_rule_is_dn(const struct member_rule *rule);
const char *member_rule_format(const struct member_rule *rule, char out[ID_TEXT_MAX]);

enum group_profile { GROUP_PROFILE_DEFAULT, GROUP_PROFILE_ROUTERS };
enum group_protocol { GROUP_PROTOCOL_GDOI, GROUP_PROTOCOL_BOTH, GROUP_PROTOCOL_GIKEV2 };

/* What an operator configures for a group; replicated as it is. */
struct group_config {
    char name[GROUP_NAME_MAX];
    struct identity identity;      /* group id on the wire: number (KEY_ID), address or FQDN */
    struct addr server_addr;       /* "address ipv4": source of pushes, shown to members in SAK */
    uint32_t kek_lifetime_s;       /* 300..2592000 unless short_lifetimes */
    uint32_t tek_lifetime_s;
    uint32_t retransmit_s;         /* 10..60 unless short_lifetimes */
    uint32_t retransmit_count;     /* resends after the first: 0..10 */
    enum cipher_alg kek_cipher;
    enum hash_alg sig_hash;
    enum kek_ack ack;
    struct endpoint rekey_group;   /* multicast group and port that pushes go to; family 0: to each member */
    struct esp_suite suite;
    uint16_t activation_s;         /* ATD */
    uint16_t deactivation_s;       /* DTD >= ATD */
    uint16_t sid_bits;             /* 0 unless the suite is a counter mode: 8, 12, 16 */
    uint8_t runway;                /* TEKs committed ahead: 0 (off) .. RUNWAY_MAX; none in counter modes */
    uint32_t replay_window_ms;     /* time-based anti-replay: 1..100000, 0: off (and the attribute then) */
    uint16_t replay_attribute;     /* SAT attribute class that tells it, 32001..32767 */
    bool short_lifetimes;          /* laboratory: lifetimes from 5 s, retransmit from 1 s */
    struct gdoi_dialect dialect;
#define SETTING(tag, name, field, ...) uint32_t field;
#include "storage/group_settings.def"
    struct selector selectors[POLICY_SELECTOR_MAX];
    size_t selector_count;
    size_t rule_count;             /* 0: every authenticated peer */
    struct member_rule rules[GROUP_RULE_MAX]; /* last: group_config_clear leaves them alone */
};

struct kek_record {
    uint32_t generation;
    uint8_t spi[KEK_SPI_LEN];
    enum cipher_alg cipher;
    enum hash_alg sig_hash;
    enum kek_ack ack;
    struct endpoint group; /* where pushes under it go: as told with it, whatever the configuration says by now */
    uint32_t signing_version;
    uint64_t created_ms;
    uint32_t lifetime_s;
    struct wrapped iv_key;
};

struct tek_record {
    uint32_t generation;
    uint32_t spi;
    struct esp_suite suite;
    uint32_t sid_epoch;
    uint16_t sid_bits; /* length of sender ids under this TEK, 0: none */
    uint64_t created_ms;
    uint32_t lifetime_s;
    struct wrapped key;
    struct wrapped integrity; /* len 0 for GCM */
};

enum rekey_kind {
    REKEY_INITIAL = 0,
    REKEY_TEK = 1,
    REKEY_KEK = 2, /* and a TEK; without one since level 2, if it is planned */
    REKEY_POLICY = 3,
    REKEY_DELETE = 4, /* since level 2: old keys, and nothing new */
    REKEY_BEGIN = 5,  /* the same: a new beginning */
};

struct rekey_record {
    uint32_t group_id;
    uint32_t seq;
    enum rekey_kind kind;
    uint64_t created_ms;
    uint64_t done_ms; /* 0: going on */
    uint32_t members; /* to how many it went */
    uint32_t acked;
    uint32_t silent;
    uint32_t retransmits; /* datagrams sent again, all members */
    uint32_t push_len;    /* octets of the datagram */
    uint8_t kek_spi[KEK_SPI_LEN]; /* KEK that it is sealed under */
};

/* When a TEK of the group is used, beside its own record. */
struct key_turn {
    uint32_t spi;
    uint64_t use_ms; /* members begin to send on it */
    uint64_t all_ms; /* the last of them does, as it was told late: from then on nobody needs an older one */
    bool leaves;     /* it is deleted when nobody needs it; else it lives to its end, or until there is no room */
    bool crowds;     /* when it was made, some members could not be told it beside the others in one message */
};

/* Sender ids are given round and round: a position only grows, and the id is what it leaves when divided by how many ids there are.
 * None is given while an older position with the same id may be in use. */
struct sid_window {
    uint16_t bits;  /* length of an id; 0: none is given now */
    uint64_t first; /* the oldest position that may be in use */
    uint64_t next;  /* the one that is given next */
    uint64_t begun; /* the first that was given after the latest new beginning */
    uint32_t lost;  /* ids that nobody remembers were given with keys up to this generation (cluster/apply/ks_past.c); 0: none were */
};

/* Who holds a KEK that was given up: what such members are sent until they have registered again. */
struct farewell {
    uint32_t seq; /* they registered before this push number */
    uint8_t kek_spi[KEK_SPI_LEN];
    struct endpoint group; /* multicast; family 0: to each */
    uint64_t cut_ms;       /* "call" until then: the KEK is over, register. "cut" from then on: all your keys are */
    uint64_t until_ms;     /* the KEK's end */
    uint16_t call_len, cut_len;
    uint8_t call[FAREWELL_LEN_MAX], cut[FAREWELL_LEN_MAX]; /* sealed datagrams */
};

/* What is asked for. */
enum key_wish {
    WISH_REKEY,     /* a fresh traffic key */
    WISH_REPLACE,   /* and the older ones are deleted behind it */
    WISH_BEGIN,     /* all members register again, without a lost packet */
    WISH_BEGIN_NOW, /* all keys are deleted at once */
    WISH_COUNT
};

/* Of a group since the cluster is of level 2: how its keys follow each other. docs/design/decisions/0019 */
struct keys_record {
    uint32_t group_id;
    struct key_turn turns[GROUP_TEK_MAX];
    size_t turn_count;
    uint32_t asked;            /* wishes so far: each has a number from 1 */
    uint32_t made;             /* those up to this one have their keys */
    uint32_t wish[WISH_COUNT]; /* the latest of each kind; 0: none */
    /* The latest new beginning: */
    uint32_t begun_seq;        /* who registered before this push number does not hold the KEK of now */
    uint32_t begun_generation; /* of its keys: older ones are deleted behind it */
    uint64_t begun_ms;         /* when its traffic key is sent on */
    struct sid_window sids;
    struct farewell farewells[FAREWELL_MAX]; /* oldest first */
    size_t farewell_count;
};

/* A group without members: configuration, keys, counters. */
struct group_record {
    uint32_t id;             /* internal, never reused */
    uint32_t policy_version; /* grows with each change of config */
    uint32_t told_version;   /* policy version that members know; behind policy_version: a REKEY_POLICY is due */
    struct group_config config;
    uint32_t generation;     /* of keys: grows with each REKEY command */
    uint32_t seq;            /* last used push sequence number; only grows (I2) */
    bool has_kek;
    struct kek_record kek;
    bool has_previous_kek;   /* to verify late ACKs and to send an unfinished push again */
    struct kek_record previous_kek;
    struct tek_record teks[GROUP_TEK_MAX]; /* oldest first */
    size_t tek_count;
    /* The next TEKs, in the order of their use, for servers that lose the others: cluster/keys/tek_runway.h. Their created_ms is 0 until
     * a rekey takes them. */
    struct tek_record runway[RUNWAY_MAX];
    size_t runway_count;
    uint64_t pseudotime_base_ms; /* cluster time of the group's making: its pseudotime began at 0 then */
    uint32_t delivery_kbps;      /* rekey throughput of the current primary; 0 below cluster level 3 */
    uint32_t next_sid;
    uint32_t sid_epoch;      /* grows when SIDs start again: only TEKs of this epoch are told to new members */
    uint64_t rekeys_sent;    /* pushes since the group exists */
};

/* By what a member proved itself when it registered last. */
enum member_proof {
    PROOF_UNKNOWN = 0, /* registered before that was kept */
    PROOF_PSK = 1,
    PROOF_CERT = 2,
};

/* How a member registered. Zero is GDOI; anything else requires cluster level 3. */
struct member_protocol {
    bool gikev2;
    bool has_ppk; /* Its IKE SA depends on a post-quantum pre-shared key. */
};

struct member_record {
    uint32_t group_id;
    enum member_proof proof;
    struct member_protocol protocol;
    uint64_t proof_mark;        /* of its certificate, by which a revocation list names it; 0: none */
    uint64_t cert_until_s;      /* path->until_s, or 0; set even if the path was not decoded */
    const struct x509_path *path; /* of that certificate, from level 3 on; or NULL. A ks_member owns it. */
    uint8_t peer_level;         /* enum peer_level, or higher, where proof is known */
    uint16_t draws;             /* registrations since the latest new beginning; the same */
    struct endpoint endpoint;   /* where pushes go: source of its PULL */
    uint8_t key_server[NODE_ID_LEN]; /* that registered it */
    uint64_t first_ms;
    uint64_t last_ms;           /* of the last registration */
    uint32_t registrations;
    uint32_t seq_base;          /* pushes up to this one are not for it */
    uint32_t rekeys_sent;
    uint32_t acks;
    uint32_t missed;            /* rekeys without ACK, in total */
    uint8_t missed_in_row;
    uint32_t sent_seq[MEMBER_SEQ_SHOWN];  /* newest first */
    uint32_t acked_seq[MEMBER_SEQ_SHOWN]; /* newest first */
    uint16_t sid_count;
    uint32_t first_sid;         /* its SIDs are first_sid .. first_sid + sid_count - 1 */
    uint64_t quarantined_ms;    /* since then it cannot do the policy; 0: it can, as far as it said */
    const char *quarantine;     /* why; NULL when quarantined_ms is 0. Of a decoded row: in the row */
    struct identity identity;   /* proven in phase 1: the key, with group_id. Last, for struct ks_member */
};

/* Whom an operator has put out of a group: it stays out, whatever lists and files say, until it is admitted by command. */
struct barred_record {
    uint32_t group_id;
    struct identity identity;
    struct addr addr;         /* where it was; family 0: it was not registered. Its pre-shared key could claim another name there */
    uint64_t since_ms;
    uint64_t proof_mark;      /* of the certificate by which it was registered; 0: none, or it was not */
    char by[BARRED_BY_MAX];   /* who put it out, as told; may be empty */
};

/* What a member told of itself last (proto/group/member_report.h), since the cluster is of level 2. */
struct member_told {
    uint64_t since_ms; /* it has been so since then */
    struct vendor_build build;
    enum report_datapath datapath;
    char backend[REPORT_BACKEND_MAX]; /* these three: printable, or empty */
    char why[REPORT_TEXT_MAX];
    char failure[REPORT_TEXT_MAX];
    bool clock_known;
    int32_t clock_ahead_s; /* of the key server's; 0: less than a minute, else whole minutes */
    bool mode_known;       /* from level 3 on */
    enum group_mode mode;  /* in effect on the member */
    uint16_t interval_s;   /* between its reports; 0: below level 3, where only changes are recorded */
    uint64_t heard_ms;     /* of a recent report, with interval_s */
};
struct told_record {
    uint32_t group_id;
    struct identity identity;
    struct member_told told;
};

/* The one-time token by which a member of one address gets its pre-shared key (proto/ike/enrol.h). */
struct enrolment {
    bool is_set;         /* false: the key is of a configuration, and the rest is zero */
    uint32_t group_id;   /* the group that the member is told */
    uint8_t id[ENROL_ID_LEN];
    struct wrapped key;  /* of the token, under the cluster's data key */
    uint64_t expires_ms; /* cluster time */
    bool used;
    uint8_t used_by[ENROL_MAC_LEN]; /* the request's HMAC: the same request may ask again */
};

/* A pre-shared key for peers of a range (most specific wins). */
struct psk_record {
    struct prefix peer;
    struct wrapped psk; /* len 0: none yet, its token was not used; the range around it counts */
    /* That its holder may call itself by, with a space between: "vault.example.net *.shops.example.net". Since level 2 */
    char names[PSK_NAMES_MAX];
    struct enrolment enrolment;
    bool of_branch; /* set with a branch, and deleted with it. Since level 3 */
};
bool psk_is_policy(const struct psk_record *psk); /* neither enrolled nor a branch's */

struct signing_record {
    uint32_t version; /* 1, 2, ...; 0: none yet */
    enum sign_alg alg;
    uint16_t bits;
    uint16_t public_len;
    uint8_t public_key[SIGN_PUBLIC_MAX];
    uint16_t private_len; /* wrapped PKCS#8 */
    uint8_t private_key[SIGN_PRIVATE_MAX + KEYWRAP_OVERHEAD];
};

enum node_role { NODE_VOTER = 1, NODE_WITNESS = 2, NODE_STANDBY = 3 };

enum { NODE_SERIAL_LEN = 16, NODE_FINGERPRINT_LEN = 32 };

/* The certificate that a key server shows to the others; times in seconds since 1970. */
struct node_cert {
    uint8_t serial[NODE_SERIAL_LEN];
    uint8_t fingerprint[NODE_FINGERPRINT_LEN]; /* SHA-256 of the DER */
    uint64_t not_before_s;
    uint64_t not_after_s; /* 0: none is known */
};

/* A key server of the cluster. Raft knows it by the first eight octets of its id. */
struct node_record {
    uint8_t id[NODE_ID_LEN];
    enum node_role role;
    uint8_t priority;        /* 1..255: the live one with the highest becomes primary */
    struct endpoint cluster; /* where its peers reach it (TCP) */
    struct addr address;     /* where members reach it; decides between equal priorities */
    uint64_t changed_ms;
    uint64_t request;        /* the last of its forwarded commands that was applied: none is applied twice */
    bool priority_set;       /* by an operator's command, which counts more than the node's configuration */
    struct node_cert cert;
    uint8_t next_cert[NODE_FINGERPRINT_LEN]; /* issued to it, and not shown yet; zeros: none. Since level 2 */
    char host[HOST_TEXT_MAX]; /* DNS name for its peers, or empty; cluster.addr is then the last known address. Since level 3 */
    struct host_port advertised; /* for members; empty host: address on the standard port. Since level 3 */
};
/* How Raft calls a node: the first 8 octets of its id, big-endian. 0 is nobody. */
uint64_t node_raft_id(const uint8_t node_id[NODE_ID_LEN]);

/* The cluster's certificate authority. */
struct ca_record {
    uint16_t cert_len; /* DER; 0: none yet */
    uint8_t cert[CA_CERT_MAX];
    uint16_t key_len; /* wrapped PKCS#8 */
    uint8_t key[CA_KEY_MAX + KEYWRAP_OVERHEAD];
};

/* An authority: members may prove themselves with certificates of it. Nothing in it is secret. cert and crl are DER and borrowed:
 * of a decoded row, they are in the row. */
struct anchor_record {
    char name[ANCHOR_NAME_MAX];
    uint8_t set_by[NODE_ID_LEN]; /* the key server whose configuration has it */
    uint64_t changed_ms;
    uint8_t fingerprint[ANCHOR_DIGEST_LEN]; /* SHA-256 of cert */
    uint8_t crl_digest[ANCHOR_DIGEST_LEN];  /* SHA-256 of crl; zeros where there is none */
    struct bytes cert;
    struct bytes crl; /* empty, one DER CRL issued by cert, or a CRL index */
    /* Only in a proposed policy, never stored: identifies committed CRLs that may be rolled back. */
    char crl_replaces[ANCHOR_CRL_ID_MAX];
};

struct cluster_record {
    uint8_t cluster_id[CLUSTER_ID_LEN];
    uint32_t coop_epoch;              /* grows with each election of a primary */
    uint8_t primary_id[NODE_ID_LEN];
    uint64_t time_ms;                 /* newest cluster time seen in a command */
    uint32_t next_group_id;
    uint64_t calendar_offset_ms;      /* calendar time minus cluster time, modulo 2^64. Since level 3 */
};

/* A group row of version 1, without runway and pseudotime base, is still read. */
/* encode writes one row; decode takes exactly one (E_TRAILING, E_BAD_VERSION, E_RANGE ...: E_CORRUPT at the floor above). */
void group_record_encode(struct writer *w, const struct group_record *r);
err_t group_record_decode(struct group_record *out, struct bytes row) MUST_USE;
void keys_record_encode(struct writer *w, const struct keys_record *r);
err_t keys_record_decode(struct keys_record *out, struct bytes row) MUST_USE;
void member_record_encode(struct writer *w, const struct member_record *r);
err_t member_record_decode(struct member_record *out, struct bytes row) MUST_USE; /* leaves out->path NULL */
/* If the row has a certificate path, it is decoded into *path, which out then borrows. */
err_t member_record_decode_path(struct member_record *out, struct x509_path *path, struct bytes row) MUST_USE;
const struct x509_path *member_cert_path(const struct member_record *member); /* all zero if it has none */
void barred_record_encode(struct writer *w, const struct barred_record *r);
err_t barred_record_decode(struct barred_record *out, struct bytes row) MUST_USE;
void told_record_encode(struct writer *w, const struct told_record *r);
void told_row_encode(struct writer *w, uint32_t group_id, const struct identity *identity,
                     const struct member_told *told);
err_t told_record_decode(struct told_record *out, struct bytes row) MUST_USE;
void told_encode(struct writer *w, const struct member_told *told); /* the part without since_ms */
void told_decode(struct reader *r, struct member_told *out);
void rekey_record_encode(struct writer *w, const struct rekey_record *r);
err_t rekey_record_decode(struct rekey_record *out, struct bytes row) MUST_USE;
void psk_record_encode(struct writer *w, const struct psk_record *r);
err_t psk_record_decode(struct psk_record *out, struct bytes row) MUST_USE;
/* The part without is_set. */
void enrolment_encode(struct writer *w, const struct enrolment *e);
void enrolment_decode(struct reader *r, struct enrolment *out);
void signing_record_encode(struct writer *w, const struct signing_record *r);
err_t signing_record_decode(struct signing_record *out, struct bytes row) MUST_USE;
void cluster_record_encode(struct writer *w, const struct cluster_record *r);
err_t cluster_record_decode(struct cluster_record *out, struct bytes row) MUST_USE;
/* The cluster's level, a row of its own that stays as it is: whatever the other rows of a newer build look like, an older one can
 * tell that it is too old for them. 1, where there is no such row. */
void level_record_encode(struct writer *w, uint32_t level);
err_t level_record_decode(uint32_t *out, struct bytes row) MUST_USE; /* E_RANGE: 0 */
void node_record_encode(struct writer *w, const struct node_record *r);
err_t node_record_decode(struct node_record *out, struct bytes row) MUST_USE;
void node_cert_encode(struct writer *w, const struct node_cert *cert);
void node_cert_decode(struct reader *r, struct node_cert *out);
void ca_record_encode(struct writer *w, const struct ca_record *r);
err_t ca_record_decode(struct ca_record *out, struct bytes row) MUST_USE;
void anchor_record_encode(struct writer *w, const struct anchor_record *r);
err_t anchor_record_decode(struct anchor_record *out, struct bytes row) MUST_USE;

/* The parts, for commands that carry them. */
void anchor_encode(struct writer *w, const struct anchor_record *r); /* the row without its version */
void anchor_decode(struct reader *r, struct anchor_record *out);
void member_proof_encode(struct writer *w, enum member_proof proof, struct member_protocol protocol);
enum member_proof member_proof_decode(struct reader *r, struct member_protocol *protocol);
void cert_path_encode(struct writer *w, const struct x509_path *path);
void cert_path_decode(struct reader *r, struct x509_path *out);
void group_config_encode(struct writer *w, const struct group_config *c);
void group_config_decode(struct reader *r, struct group_config *out); /* runway is not in it: the row and the command add it */
void kek_record_encode(struct writer *w, const struct kek_record *r);
void kek_record_decode(struct reader *r, struct kek_record *out);
void tek_record_encode(struct writer *w, const struct tek_record *r);
void tek_record_decode(struct reader *r, struct tek_record *out);
void identity_encode(struct writer *w, const struct identity *identity);
void identity_decode(struct reader *r, struct identity *out);
void endpoint_encode(struct writer *w, const struct endpoint *endpoint);
void endpoint_decode(struct reader *r, struct endpoint *out);
/* The cluster's level that it needs, in a row or a command: 2 with deny entries, names for all below them, or more than POLICY_SELECTOR_FIRST
 * entries or GROUP_RULE_FIRST members; or that of a setting, if it is higher. */
uint32_t group_config_level(const struct group_config *config);
/* The form of its rekeys, and of registrations by third-party members. */
enum policy_form group_config_form(const struct group_config *config);
/* Octets of its member list in a row: GROUP_RULES_LEN_MAX at most. */
size_t group_rules_len(const struct group_config *config);
/* Zeroes all but the member list, which is most of it and counts as far as rule_count says. */
void group_config_clear(struct group_config *config);
/* Field by field, not bytewise. */
bool group_config_equal(const struct group_config *a, const struct group_config *b);

/* Keys of rows, big-endian so that LMDB's order is the natural one. */
enum { ROW_KEY_MAX = 4 + 2 + ID_DATA_MAX };
struct row_key {
    uint16_t len;
    uint8_t data[ROW_KEY_MAX];
};
struct row_key group_row_key(uint32_t group_id);
struct row_key member_row_key(uint32_t group_id, const struct identity *identity);
struct row_key rekey_row_key(uint32_t group_id, uint32_t seq);
struct row_key psk_row_key(const struct prefix *peer);
struct row_key node_row_key(const uint8_t node_id[NODE_ID_LEN]);
struct row_key anchor_row_key(const char *name);
struct row_key level_row_key(void);
struct row_key single_row_key(void); /* tables with one row */
struct row_key previous_row_key(void); /* the signing key before, while a KEK is verified with it */

#endif

/* access.h - the one decision whether a peer may hold a group's keys. Start reading cluster/access here.
 *
 * The module guarantees that a party that loses authorization soon holds no key that the group uses
 * (docs/security/model.md). A holder is a present or former member that has received those keys.
 *
 *   access    decides about one peer. Registration, apply and dry runs all call it.
 *   holders   (in cluster/keys) records every credential that has received the keys since the last reset.
 *   revoke    applies the decision to the holders after each command, and replaces the keys if one is denied.
 *
 * The decision reads the peer's claim (identity, address and "proof", the type of credential), the bars
 * (bars.h), credentials, branches and the group's settings. A withdrawal is a change that may end a party's
 * access. The *_LEVEL constants are cluster levels (storage/levels.h); holders are recorded from level 4.
 * A certificate's mark is a digest of its issuer and serial number. A mirrored bar is a copy of one that
 * another cluster has announced (server/announce). A trust anchor's facts are the values parsed from its
 * certificate and CRLs. The module performs no I/O. Each file calls only those listed before it:
 *
 *   inputs        anchor_facts, certificate, bar_table, bars, affected, key_binding
 *   decision      access, second_credential
 *   enforcement   revoke; for log entries below level 4, conversion/level3_evict and level3_policy
 *   exclusions    bar_edit, removals, bar_lineage; for log entries of level 3, conversion/level3_branch */
#ifndef CLUSTER_ACCESS_ACCESS_H
#define CLUSTER_ACCESS_ACCESS_H

#include "cluster/state/ks_claim.h"

/* A pre-shared key, and what the change under consideration does to it. */
struct access_key {
    uint8_t bits;      /* the length of its prefix */
    const char *names; /* the identities that it authorizes besides addresses */
    bool is_added;
    bool has_new_secret;
};

/* What the decision reads. It is the committed state, but a dry run substitutes the proposed parts. */
struct access_view {
    const struct ks_state *state;
    const struct ks_group *group;
    const struct group_config *config;
    const struct anchor_record *anchors[ANCHOR_MAX];
    size_t anchor_count;
    /* Finds the key for exactly this prefix. */
    bool (*find_key)(const struct access_view *view, const struct prefix *peer, struct access_key *out);
    const void *proposal; /* a dry run's change, for find_key; otherwise NULL */
};
struct access_view access_view_of(const struct ks_state *state, const struct ks_group *group);
bool access_find_committed_key(const struct access_view *view, const struct prefix *peer,
                               struct access_key *out);
/* True if the committed anchors and CRLs still accept a certificate that was verified earlier. */
bool access_trusts_certificate(const struct ks_state *state, const struct x509_seen *certificate);

enum access_check {
    ACCESS_REGISTER, /* The peer asks for keys, so its credential must be the current one. */
    ACCESS_HOLD,     /* The peer has keys. Its credential may be replaced or expired, but not withdrawn. */
    ACCESS_ENROL,    /* An operator asks for an enrolment token for its address. */
    ACCESS_HOLD_IGNORING_BARS, /* for levels 2 and 3, and for dry runs, which use bar_lineage_match */
};
enum denial access_decide(const struct access_view *view, const struct ks_claim *claim,
                          enum access_check check);

/* Returns the pre-shared key to record, after the change, for a holder that passes ACCESS_HOLD. */
struct key_ref access_key_after(const struct access_view *view, const struct ks_claim *claim);
/* The part of the decision that depends only on the protocol. */
enum denial access_check_protocol(const struct group_config *config, struct member_protocol protocol);
/* False if 'to' certainly admits every peer that 'from' does. */
bool access_may_narrow(const struct group_config *from, const struct group_config *to);
/* True in that case, and also for settings that become more permissive and for a reordered member list. */
bool access_only_grants(const struct group_config *from, const struct group_config *to);

#endif

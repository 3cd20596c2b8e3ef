/* bars.h - whether an operator has excluded a peer, and whether more peers can be excluded.
 *
 * A bar keeps an identity out of one group. From REMOVALS_LEVEL on, a removal keeps a former branch out of
 * all groups, present and future; below that level, removing a branch adds a bar to each group instead. Both
 * also cover the address and the certificate with which the identity was registered. They are independent,
 * and only an explicit readmission ends either. bar_lineage.h carries them across changes of a group. */
#ifndef CLUSTER_ACCESS_BARS_H
#define CLUSTER_ACCESS_BARS_H

#include "cluster/access/bar_table.h"
#include "cluster/state/ks_claim.h"

/* The prefix of barred_record.by in a mirrored bar. The announcing peer's sender ID and address follow. */
#define BARRED_BY_PEER "peer:"
#define BARS_FULL                                                                                            \
    "the table of barred members and removed branches is full; readmit entries that are obsolete"

/* Whether a bar or a removal keeps the peer out of the group. */
bool bars_match(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim);
/* The same, with owner_id's bars and the removals that do not exempt exempt_id (BAR_ALL_GROUPS: all). */
bool bars_match_ids(const struct ks_state *state, uint32_t owner_id, uint32_t exempt_id,
                    const struct ks_claim *claim);
/* Whether the group has a bar on exactly this identity. Removals are ignored. */
bool bars_has_identity(const struct ks_state *state, uint32_t group_id, const struct identity *identity);
bool bars_is_mirrored(const struct barred_record *bar);
/* The author of the bars that a restored cluster sets if the receipts have forgotten withdrawals. */
#define BARRED_BY_GAP "(restore: no recent receipt)"
/* A recent receipt lifts such a bar. */
bool bars_is_for_gap(const struct barred_record *bar);

/* Identifies the issuer, because CAs with one name can issue the same mark. 0 (unknown) matches any. */
uint64_t bars_issuer_of(const struct ks_state *state, uint64_t mark, const struct x509_path *path);

/* Whether this many members, branches or bars can be added. From REMOVALS_LEVEL on, one row is reserved for
 * each member and branch, so that removing it always succeeds. Always true below that level. */
bool bars_have_room(const struct ks_state *state, size_t count);
/* Whether an identity that is neither a member nor a branch can be barred. Such bars have a lower limit, so
 * that they cannot block registrations. */
bool bars_accept_unknown(const struct ks_state *state);

/* Returns the group that decides access to a removed group's keys: the one that has inherited its bars
 * (bar_lineage.h), as after a renumbering, or else the removed group itself. */
const struct ks_group *bars_heir(const struct ks_state *state, const struct ks_group *removed);

#endif

/* revoke.h - enforces the access decision on a group's holders, from HOLDERS_LEVEL on. A group's holders
 * are "unknown" while some may be unrecorded. Any withdrawal then resets the group (keys/holders.h).
 * Code that changes an input of the decision only reports what it changed. At the end of the command,
 * revoke_enforce() decides about the affected holders, drops those denied and requests new keys. */
#ifndef CLUSTER_ACCESS_REVOKE_H
#define CLUSTER_ACCESS_REVOKE_H

#include "cluster/access/affected.h"
#include "cluster/state/ks_write.h"

/* The holders that a change may concern. It covers the union of the fields. */
struct revoke_scope {
    bool everyone;
    bool certificates;               /* all holders of a certificate */
    const struct prefix *range;      /* the holders of a pre-shared key in this range */
    const struct identity *identity; /* its holders, and those sharing that member's certificate or address */
    bool no_withdrawal;              /* The change cannot end the access of an unrecorded holder. */
};

/* What the current command has reported. ks_apply_command() owns it. */
struct access_changes {
    bool any;
    bool keys;            /* A pre-shared key has changed. */
    bool replaces_secret; /* That key had another secret before. */
    struct affected affected;
};

/* Reports a change that concerns one group, or all if group is NULL. Does nothing below HOLDERS_LEVEL. */
void revoke_report(struct ks_apply *a, struct ks_group *group, const struct revoke_scope *scope);
/* Must precede the assignment of 'next' to a key's row. Returns whether the secret or the names differ. */
bool revoke_report_key(struct ks_apply *a, struct ks_psk *psk, const struct psk_record *next);

/* Enforces what has been reported, and counts the evicted holders. Sets a->result->replaces_keys. */
struct eviction_counts revoke_enforce(struct ks_apply *a);
/* Adds a denied holder to the counts. A former member is skipped if its identity is registered again. */
void revoke_count(struct eviction_counts *counts, const struct ks_group *group, const struct holder *holder,
                  enum denial denial);

/* Marks the holders as unknown, and resets each group that has had a withdrawal since c->since_ms. */
err_t ks_apply_holders_unknown(struct ks_apply *a, const struct cmd_holders_unknown *c);

#endif

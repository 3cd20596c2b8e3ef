/* stale_holders.h - lists, for the status, the parties that hold a group's keys with a credential that was replaced
 * or has expired. They keep access until a group reset (cluster/keys/old_credentials.h).
 * It also reports holders on the CRL of a CA with their issuer's name, but no known relation to it. */
#ifndef API_INVENTORY_STALE_HOLDERS_H
#define API_INVENTORY_STALE_HOLDERS_H

#include "api/health/health.h"
#include "cluster/keys/old_credentials.h"
#include "storage/store.h"

enum { STALE_NAMED_MAX = 8 };

struct stale_holders {
    struct store_txn *txn;
    const struct group_record *group;
    struct anchor_record anchors[ANCHOR_MAX]; /* those with CRLs; they borrow from txn */
    size_t anchor_count;
    uint32_t reset_seq;
    enum obstacle reset_obstacle;
    uint64_t calendar_s, previous_reset_ms;
    bool is_reset_requested;
    struct old_credentials old;
    size_t count, renewed; /* The renewed ones have registered again with another credential. */
    char names[STALE_NAMED_MAX * (ID_TEXT_MAX + 2)];
};

err_t stale_holders_init(struct stale_holders *out, struct store_txn *txn, const struct group_record *group,
                         uint64_t calendar_ms);
void stale_holders_add_member(struct stale_holders *s, const struct member_record *member,
                              struct health *health);
/* Reads the former members, and adds a warning to the report if any holder is stale. Also reports a
 * postponed reset. */
err_t stale_holders_report(struct stale_holders *s, struct health *health);

#endif

/* ks_report_time.h - when each member last sent a status report.
 *
 * These times change constantly. In the members' own rows they would make LMDB rewrite that whole table, so
 * from REPORT_TIMES_LEVEL on they are packed into an array of their own. member_status.time_slot is a member's
 * position in it, counted from 1. A slot holds the report clock in seconds, or 0 if it is free. A member without
 * a slot has only member_status.heard_ms. */
#ifndef CLUSTER_STATE_KS_REPORT_TIME_H
#define CLUSTER_STATE_KS_REPORT_TIME_H

#include "cluster/state/ks_write.h"

enum { REPORT_SLOT_MAX = 1 << 20, REPORT_ROW_SLOTS = 250 }; /* Four rows fill a page of LMDB. */
/* Reports come at most 1.5 intervals apart, and the stored time may lag by half an interval. */
enum { REPORT_OVERDUE_INTERVALS = 3 };
enum { REPORT_RESTART_S = 30 }; /* An agent that hands over its data path leaves SAs that last this long. */

/* The rows that one transaction has read so far. It starts zeroed. */
struct report_time_rows {
    const uint8_t *rows[REPORT_SLOT_MAX / REPORT_ROW_SLOTS + 1];
};

/* Both return 0 for a slot that is free or does not exist. The second reads the store, on any thread. */
uint32_t ks_report_time_s(const struct ks_state *state, uint32_t slot);
uint32_t ks_report_time_read_s(struct store_txn *txn, struct report_time_rows *cache, uint32_t slot);
/* Returns the cluster time of a member's last report or registration. */
uint64_t ks_report_time_contact_ms(const struct ks_state *state, const struct ks_member *member,
                                   uint64_t now_ms);

/* Records status->heard_ms and sets status->time_slot. 'before' is the member's previous report, or NULL. */
err_t ks_report_time_assign(const struct ks_apply *a, const struct member_status *before,
                            struct member_status *status);
void ks_report_time_release(const struct ks_apply *a, const struct member_status *status); /* accepts NULL */
err_t ks_apply_report_times(struct ks_apply *a, const struct cmd_report_times *c);

err_t ks_report_time_load(struct ks_state *state, struct bytes key, struct bytes value);
void ks_report_time_write_all(const struct ks_apply *a);

#endif

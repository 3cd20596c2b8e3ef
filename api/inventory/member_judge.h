/* member_judge.h - gathers the stored evidence about the members of one group, and has the health model judge
 * them. It belongs to one request. */
#ifndef API_INVENTORY_MEMBER_JUDGE_H
#define API_INVENTORY_MEMBER_JUDGE_H

#include "api/health/health.h"
#include "storage/store.h"

struct member_judge {
    struct store_txn *txn;
    struct health *health;
    struct health_terms terms;
    struct rekey_record rekey; /* the last one that was read, because most members need the same */
};

void member_judge_init(struct member_judge *judge, struct store_txn *txn, struct health *health,
                       const struct group_record *group);
/* Judges a member. Its last report is left in *report; returns false if there is none. */
bool member_judge(struct member_judge *judge, const struct member_record *member,
                  struct status_record *report, struct health_verdict *out);
/* The same for a caller that has read the row of the report. That is empty if there is none. */
bool member_judge_row(struct member_judge *judge, const struct member_record *member, struct bytes report_row,
                      struct status_record *report, struct health_verdict *out);
/* Whether a stored report comes from the router that is registered now. Brings its heard_ms up to date. */
bool member_judge_owns_report(struct health *health, const struct member_record *member,
                              struct member_status *report);

#endif

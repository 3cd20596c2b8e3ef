#include "api/inventory/member_judge.h"

#include <sys/param.h>

#include "api/http/api_calendar.h"
#include "cluster/state/ks_rows.h"

void member_judge_init(struct member_judge *judge, struct store_txn *txn, struct health *health,
                       const struct group_record *group)
{
    struct keys_record keys;
    struct rekey_record rekey;
    struct upstream_record upstream;
    struct health_keys rows = {.group = group};
    if (ks_rows_get_keys_record(txn, TABLE_KEYS, group_row_key(group->id), &keys) == E_OK)
        rows.keys = &keys;
    if (ks_rows_get_rekey_record(txn, TABLE_REKEY, rekey_row_key(group->id, group->seq), &rekey) == E_OK)
        rows.latest_rekey = &rekey;
    if (ks_rows_get_upstream_record(txn, TABLE_UPSTREAM, group_row_key(group->id), &upstream) == E_OK)
        rows.upstream = &upstream;
    *judge = (struct member_judge){.txn = txn, .health = health, .terms = health_terms_of(health, &rows)};
}

/* The times are 0 if the history no longer has that rekey. */
static const struct rekey_record *find_rekey(struct member_judge *judge, uint32_t group_id, uint32_t seq)
{
    struct rekey_record *rekey = &judge->rekey;
    if (rekey->seq != seq &&
        ks_rows_get_rekey_record(judge->txn, TABLE_REKEY, rekey_row_key(group_id, seq), rekey) != E_OK)
        *rekey = (struct rekey_record){.seq = seq};
    return rekey;
}

/* The first of the consecutive rekeys that it missed, as far as they are recorded. */
static uint32_t first_missed(const struct member_record *member)
{
    size_t at = MIN(member->missed_in_row, MEMBER_SEQ_SHOWN);
    while (at > 1 && member->sent_seq[at - 1] == 0)
        at--;
    return member->sent_seq[at - 1];
}

/* A report outlives its agent if a third-party router takes over the identity. A registration without a quorum
 * records no peer level either, but an agent then shows itself by reporting. The last report of a stopped
 * agent says nothing about the next one. */
bool member_judge_owns_report(struct health *health, const struct member_record *member,
                              struct member_status *report)
{
    report->heard_ms = health_last_report_ms(health, report);
    return (report->problem != REPORT_PROBLEM_STOPPED &&
            (member->proof == PROOF_UNKNOWN || member->peer_level != PEER_FOREIGN)) ||
           api_report_key_time_ms(report->heard_ms) >= member->last_ms;
}

bool member_judge_row(struct member_judge *judge, const struct member_record *member, struct bytes report_row,
                      struct status_record *report, struct health_verdict *out)
{
    struct health_evidence evidence = {.member = member};
    if (report_row.len != 0 && status_record_decode(report, report_row) == E_OK &&
        member_judge_owns_report(judge->health, member, &report->status))
        evidence.report = &report->status;
    if (member->acked_seq[0] != 0)
        evidence.acked_ms = find_rekey(judge, member->group_id, member->acked_seq[0])->created_ms;
    if (member->missed_in_row > 0) {
        const struct rekey_record *missed = find_rekey(judge, member->group_id, first_missed(member));
        evidence.missed_ms = missed->created_ms;
        evidence.missed_done_ms = missed->done_ms;
    }
    const uint32_t lacked_seq = member_lacked_seq(member, evidence.report);
    if (lacked_seq != 0) {
        evidence.held_ms = find_rekey(judge, member->group_id, lacked_seq - 1)->created_ms;
        evidence.lacked_ms = find_rekey(judge, member->group_id, lacked_seq)->created_ms;
    }
    health_judge_member(judge->health, &judge->terms, &evidence, out);
    return evidence.report != NULL;
}

bool member_judge(struct member_judge *judge, const struct member_record *member,
                  struct status_record *report, struct health_verdict *out)
{
    struct bytes row;
    if (ks_rows_get(judge->txn, TABLE_REPORT, member_row_key(member->group_id, &member->identity), &row) !=
        E_OK)
        row = (struct bytes){0};
    return member_judge_row(judge, member, row, report, out);
}

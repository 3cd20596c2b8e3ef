/* apply_member.c - commands about a registered member: its status report, its removal, and its quarantine,
 * which records that the member does not support the group's policy. */
#include <string.h>
#include <sys/param.h>

#include "cluster/apply/handlers.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/member_index.h"
#include "cluster/paths/path_check.h"
#include "cluster/state/ks_report_time.h"

static err_t find_member(struct ks_apply *a, uint32_t group_id, const struct identity *identity,
                         struct ks_group **group, struct ks_member **member)
{
    a->result->group_id = group_id;
    *group = apply_find_group(a, group_id);
    if (*group == NULL)
        return E_UNKNOWN_GROUP;
    *member = ks_group_mutable_member(*group, identity);
    return *member != NULL ? E_OK : E_NOT_FOUND;
}

/* The report survives further registrations, and is deleted with the member. */
err_t ks_apply_member_report(struct ks_apply *a, const struct cmd_member_report *c)
{
    struct ks_group *group;
    struct ks_member *member;
    err_t err = find_member(a, c->group_id, &c->identity, &group, &member);
    if (err != E_OK)
        return err;
    const struct member_status *before = member->report;
    struct member_status status = c->status;
    bool unchanged = status.interval_s != 0 && before != NULL && before->datapath == status.datapath &&
                     strcmp(before->why, status.why) == 0;
    status.since_ms = unchanged ? before->since_ms : a->now_ms;
    err = ks_report_time_assign(a, before, &status);
    if (err != E_OK)
        return err;
    member_index_remove(group, member);
    err = ks_member_set_report(member, &status);
    member_index_add(group, member);
    if (err != E_OK)
        return err;
    a->result->member = member;
    ks_write_report(a, group, member);
    path_check_record_report(a, member);
    return E_OK;
}

err_t ks_apply_member_quarantined(struct ks_apply *a, const struct cmd_member_quarantined *c)
{
    struct ks_group *group;
    struct ks_member *member;
    err_t err = find_member(a, c->group_id, &c->identity, &group, &member);
    if (err != E_OK)
        return err;
    if (!quarantine_reason_ok(c->reason))
        return E_RANGE;
    err = ks_member_quarantine(member, MAX(a->now_ms, 1), c->reason); /* 0 would mean no quarantine. */
    if (err != E_OK)
        return err;
    a->result->member = member;
    ks_write_member(a, group, member);
    return E_OK;
}

err_t ks_apply_member_removed(struct ks_apply *a, const struct cmd_member_removed *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    return holders_drop_member(a, group, &c->identity) ? E_OK : E_NOT_FOUND;
}

err_t ks_apply_member_revoked(struct ks_apply *a, const struct cmd_member_revoked *c)
{
    struct ks_group *group = ks_state_mutable_group(a->state, c->group_id);
    const struct ks_member *member = group != NULL ? ks_group_member(group, &c->identity) : NULL;
    if (member == NULL)
        return E_NOT_FOUND;
    if (member->record.proof_mark != c->proof_mark)
        return E_STALE; /* The member has since registered with another credential. */
    a->result->group = group;
    a->result->group_id = c->group_id;
    holders_drop_member(a, group, &c->identity);
    apply_request_eviction(a, group);
    return E_OK;
}

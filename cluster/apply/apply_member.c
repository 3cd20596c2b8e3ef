/* ks_report.c - what members told of themselves. It goes with the member, and stays when that registers again. */
#include <stdlib.h>
#include <string.h>

#include "cluster/apply/ks_apply.h"
#include "cluster/keys/member_index.h"

err_t ks_apply_member_report(struct ks_apply *a, const struct cmd_member_report *c)
{
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    struct row_key key = member_row_key(c->group_id, &c->identity);
    struct ks_member *member = group != NULL ? map_find(&group->members, row_key_bytes(&key)) : NULL;
    struct member_told told = c->told;
    a->result->group = group;
    a->result->group_id = c->group_id;
    if (member == NULL) {
        a->result->err = group == NULL ? E_UNKNOWN_GROUP : E_NOT_FOUND;
        return E_OK;
    }
    const struct member_told *before = member->report;
    bool unchanged = told.interval_s != 0 && before != NULL && before->datapath == told.datapath &&
                     strcmp(before->why, told.why) == 0;
    told.since_ms = unchanged ? before->since_ms : a->now_ms;
    member_index_remove(group, member);
    err_t err = ks_member_tell(member, &told);
    member_index_add(group, member);
    if (err != E_OK)
        return err;
    a->result->member = member;
    ks_put_report(a, group, member);
    return E_OK;
}

#include "cluster/keys/replacement.h"

#include <sys/param.h>

#include "cluster/keys/tek_delete.h"
#include "cluster/keys/timing.h"

enum {
    POLL_MS_MIN = 400,
    POLLS_PER_MS = 2,        /* from the whole group, at most */
    POLL_STALLED_MS = 5000,  /* A step that takes long is polled less often, down to this interval. */
    MEMBER_SPREAD_MS = 5000, /* the part of the spread that members contribute by their own jitter */
};

bool replacement_withdraws(const struct key_replacement *replacement, uint32_t spi)
{
    return tek_delete_is_listed(replacement->withdrawn, replacement->withdrawn_count, spi);
}

bool replacement_awaits(const struct key_replacement *replacement, const struct member_record *member)
{
    return member->seq_base >= replacement->awaited_seq;
}

enum replacement_step replacement_confirmed(const struct key_replacement *replacement,
                                            const struct member_record *member)
{
    return member->confirmed_seq == replacement->seq ? member->confirmed_step : REPLACEMENT_NONE;
}

bool replacement_is_confirming(const struct ks_group *group, uint64_t now_ms)
{
    const struct key_replacement *r = &group->keys.replacement;
    const struct tek_record *tek = timeline_record(&group->record, r->spi);
    if (!r->expedited || group->upstream.term != 0 || tek == NULL || tek_end_ms(tek) <= now_ms)
        return false;
    return r->step < REPLACEMENT_DELETING || (r->step == REPLACEMENT_DELETING && now_ms < r->done_ms);
}

bool replacement_can_advance(const struct ks_group *group, uint64_t now_ms)
{
    const struct key_replacement *r = &group->keys.replacement;
    const struct ks_member *member;
    if (!replacement_is_confirming(group, now_ms))
        return false;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        if (replacement_awaits(r, &member->record) && replacement_confirmed(r, &member->record) < r->step)
            return false;
    return true;
}

bool replacement_confirms_push(const struct ks_group *group)
{
    const struct key_replacement *r = &group->keys.replacement;
    if (!r->expedited || !group->pushing)
        return false;
    return (group->rekey.seq == r->seq && r->step > REPLACEMENT_DISTRIBUTING) ||
           (group->rekey.seq == r->delete_seq && group->rekey.kind == REKEY_DELETE &&
            r->step == REPLACEMENT_DONE);
}

uint64_t replacement_notice_spread_ms(const struct ks_group *group, uint64_t left_ms)
{
    uint32_t total_ms = timing_reset_spread_ms(group);
    uint64_t server_ms = total_ms - MIN(total_ms, MEMBER_SPREAD_MS);
    return group->keys.replacement.expedited ? MIN(left_ms / 2, server_ms) : left_ms / 2;
}

static bool accepts_withdrawn(const struct key_replacement *r, const struct key_status *status)
{
    for (size_t i = 0; i < status->in_count; i++)
        if (replacement_withdraws(r, status->in[i]))
            return true;
    return false;
}

enum replacement_step replacement_step_of(const struct key_replacement *replacement,
                                          const struct key_status *status)
{
    if (!tek_delete_is_listed(status->in, status->in_count, replacement->spi))
        return REPLACEMENT_NONE;
    if (status->out == 0 || replacement_withdraws(replacement, status->out))
        return REPLACEMENT_DISTRIBUTING;
    return accepts_withdrawn(replacement, status) ? REPLACEMENT_SWITCHING : REPLACEMENT_DELETING;
}

uint32_t replacement_poll_ms(const struct ks_group *group)
{
    return (uint32_t)MAX(POLL_MS_MIN, group->members.count / POLLS_PER_MS);
}

/* Reports are rare while the step cannot have ended yet, and again once it has stalled. */
static uint64_t step_wait_ms(const struct timeline *t)
{
    const struct keys_record *keys = &t->group->keys;
    const struct key_replacement *r = &keys->replacement;
    bool registering = r->step == REPLACEMENT_DISTRIBUTING && r->seq == keys->reset_seq;
    uint64_t expected_ms = r->step_ms + (registering ? timing_reset_spread_ms(t->group) : 0);
    if (t->now_ms < expected_ms)
        return (expected_ms - t->now_ms) * 4 / 5; /* The member adds up to a quarter. */
    return MIN((t->now_ms - expected_ms) / 4, POLL_STALLED_MS);
}

/* Returns 0 if the member has nothing more to learn or to confirm. */
static uint64_t next_report_ms(const struct timeline *t, const struct member_record *member)
{
    const struct key_replacement *r = &t->group->keys.replacement;
    uint64_t poll_ms = replacement_poll_ms(t->group);
    if (replacement_is_confirming(t->group, t->now_ms)) {
        bool is_done = r->step == REPLACEMENT_DELETING && replacement_confirmed(r, member) >= r->step;
        return is_done ? 0 : MAX(poll_ms, step_wait_ms(t));
    }
    /* One report after the deletion reveals whether the member has missed it. */
    uint64_t delete_ms = r->step < REPLACEMENT_DELETING ? tek_delete_due_ms(t) : NEVER;
    if (delete_ms == NEVER)
        return 0;
    return MAX(delete_ms, t->now_ms) - t->now_ms + MAX(poll_ms, POLL_STALLED_MS);
}

/* Returns from when members reject the withdrawn TEKs, or NEVER if that is not decided yet. */
static uint64_t reject_ms(const struct timeline *t)
{
    const struct key_replacement *r = &t->group->keys.replacement;
    uint64_t expire_ms = r->step_ms;
    if (r->step >= REPLACEMENT_DELETING)
        return r->reject_ms;
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if (replacement_withdraws(r, tek->record->spi))
            expire_ms = MAX(expire_ms, tek->expire_ms);
    /* If they expire first, no rekey deletes them. */
    return expire_ms <= t->now_ms ? expire_ms + timing_deletion_ms(t->group) : NEVER;
}

struct key_directive replacement_directive(const struct ks_group *group, const struct member_record *member,
                                           const struct key_status *status, uint64_t now_ms)
{
    const struct key_replacement *r = &group->keys.replacement;
    struct key_directive directive = {.spread_ms = timing_reset_spread_ms(group)};
    if (r->step == REPLACEMENT_NONE || group->upstream.term != 0)
        return directive;
    const struct timeline t = timeline_at(group, now_ms);
    const struct timeline_tek *tek = timeline_find(&t, r->spi);
    uint64_t at_ms = reject_ms(&t);
    if (tek != NULL && tek->state == TEK_ACTIVE && replacement_withdraws(r, status->out))
        directive.send_spi = r->spi;
    bool inherited_only = at_ms == NEVER; /* Those that the group no longer has were deleted earlier. */
    if (inherited_only && r->reject_ms != 0)
        at_ms = r->reject_ms;
    for (size_t i = 0; i < status->in_count && at_ms != NEVER; i++)
        if (replacement_withdraws(r, status->in[i]) &&
            !(inherited_only && timeline_find(&t, status->in[i]) != NULL))
            directive.reject[directive.reject_count++] = status->in[i];
    if (directive.reject_count != 0)
        directive.reject_ms = (uint32_t)(MAX(at_ms, now_ms) - now_ms);
    directive.report_ms = (uint32_t)MIN(next_report_ms(&t, member), UINT32_MAX);
    return directive;
}

/* timeline_progress.c - timeline_eviction_progress, which draws on the files that follow timeline.c. */
#include <sys/param.h>

#include "cluster/keys/replacement.h"
#include "cluster/keys/sender_ids.h"
#include "cluster/keys/tek_delete.h"
#include "cluster/keys/timing.h"

/* Returns when the last TEK that is being replaced is deleted or expires, or 0 if none is live. */
static uint64_t last_deletion_ms(const struct timeline *t)
{
    const struct key_replacement *r = &t->group->keys.replacement;
    uint64_t last_ms = 0;
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++) {
        bool replaced = r->step != REPLACEMENT_NONE ? replacement_withdraws(r, tek->record->spi)
                                                    : tek->exposed || tek->delete_early;
        if (replaced && tek->state != TEK_EXPIRED)
            last_ms = MAX(last_ms, MAX(t->now_ms, MIN(tek_delete_unused_ms(t, tek), tek->expire_ms)));
    }
    return last_ms;
}

/* The same for a request, which first waits for the current replacement and rekey. */
static uint64_t requested_deletion_ms(const struct timeline *t)
{
    const struct ks_group *group = t->group;
    uint64_t rekey_ms = timing_activation_ms(group), busy_ms = last_deletion_ms(t);
    uint64_t replace_ms = 2 * rekey_ms + KEYS_LATE_MS; /* Its push can take as long as its activation. */
    if (t->requested.reset_now)
        return t->now_ms + (group->pushing ? rekey_ms : 0);
    uint64_t start_ms = MAX(t->now_ms, busy_ms) + (group->pushing || busy_ms != 0 ? rekey_ms : 0);
    if (!t->requested.reset)
        return start_ms + replace_ms;
    /* A bridge key may wait for a pending TEK, and the reset waits for the rekey that deletes the old TEKs. */
    if (sender_ids_block_reset(sender_ids_status(t).state))
        start_ms += rekey_ms + KEYS_SETTLE_MS + replace_ms + rekey_ms;
    return start_ms + timing_reset_window_ms(group, t->now_ms) + KEYS_LATE_MS;
}

static void count_members(const struct ks_group *group, struct eviction_progress *p)
{
    const struct key_replacement *r = &group->keys.replacement;
    const struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const struct member_record *m = &member->record;
        if (r->step != REPLACEMENT_NONE && !replacement_awaits(r, m))
            continue;
        p->members++;
        if (p->step == EVICTION_REQUESTED)
            continue;
        if (r->expedited)
            p->confirmed += replacement_confirmed(r, m) >= r->step;
        else if (p->step == EVICTION_DISTRIBUTING)
            p->confirmed += MAX(m->seq_base, m->acked_seq[0]) >= MAX(r->seq, group->keys.reset_seq);
    }
}

struct eviction_progress timeline_eviction_step(const struct ks_group *group, uint64_t now_ms)
{
    const struct key_replacement *r = &group->keys.replacement;
    const struct timeline t = timeline_at(group, now_ms);
    uint64_t delete_ms = last_deletion_ms(&t), tail_ms = timing_deletion_ms(group);
    struct eviction_progress p = {0};
    if (t.requested.reset || t.requested.reset_now || t.requested.replace) {
        p.step = EVICTION_REQUESTED;
        p.deadline_ms = requested_deletion_ms(&t) + tail_ms;
    } else if (delete_ms != 0 && r->step < REPLACEMENT_DELETING) {
        bool pending = t.teks[t.count - 1].state == TEK_PENDING;
        p.step = pending ? EVICTION_DISTRIBUTING : EVICTION_SWITCHING;
        p.deadline_ms = delete_ms + tail_ms;
    } else if (delete_ms != 0 || (r->step == REPLACEMENT_DELETING && now_ms < r->done_ms)) {
        p.step = EVICTION_DELETING;
        p.deadline_ms = MAX(delete_ms, r->done_ms);
    }
    return p;
}

struct eviction_progress timeline_eviction_progress(const struct ks_group *group, uint64_t now_ms)
{
    struct eviction_progress p = timeline_eviction_step(group, now_ms);
    if (p.step != EVICTION_NONE)
        count_members(group, &p);
    return p;
}

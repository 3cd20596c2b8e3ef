#include "server/group/channel_acks.h"

#include <string.h>
#include <sys/param.h>

enum { RETRY_MS = 500, BATCH_MS = 200 };

bool channel_acks_add(struct channel_acks *acks, uint32_t seq, const struct tally_entry *entry,
                      uint64_t now_ms)
{
    if (acks->seq != seq) /* The previous rekey is over. */
        acks->len = acks->proposed_len = 0;
    struct writer w = writer_over(acks->entries + acks->len, sizeof(acks->entries) - acks->len);
    tally_entry_encode(&w, entry);
    if (w.err != E_OK || (entry->outcome == TALLY_PENDING && acks->len >= sizeof(acks->entries) / 2))
        return false;
    if (acks->len == acks->proposed_len) {
        acks->oldest_ms = now_ms;
        acks->due_ms = now_ms + CHANNEL_ACKS_WAIT_MS;
    }
    acks->seq = seq;
    acks->len += w.len;
    return true;
}

bool channel_acks_can_wait(const struct channel_acks *acks, uint64_t now_ms)
{
    return acks->len < sizeof(acks->entries) / 2 && now_ms < acks->oldest_ms + BATCH_MS;
}

bool channel_acks_is_idle(const struct channel_acks *acks)
{
    return acks->len == 0 && !acks->proposing;
}

static void on_committed(void *context, const struct apply_result *result)
{
    struct channel_acks *acks = context;
    acks->proposing = false;
    if (result->err == E_OK) {
        acks->len -= acks->proposed_len;
        memmove(acks->entries, acks->entries + acks->proposed_len, acks->len);
    }
    acks->proposed_len = 0;
    acks->due_ms = result->err == E_OK ? 0 : clock_mono_ms(acks->core->clock) + RETRY_MS;
    acks->failed = result->err != E_OK;
    core_wake(acks->core);
}

void channel_acks_flush(struct core *core, struct channel_acks *acks, uint32_t group_id, bool complete,
                        uint64_t *next_ms)
{
    const struct ks_group *group = ks_state_group(core_state(core), group_id);
    if (group == NULL || !group->pushing || group->rekey.seq != acks->seq)
        acks->len = acks->proposed_len = 0;
    if (acks->len == 0 || acks->proposing)
        return;
    if (core->now_ms < acks->due_ms && (!complete || acks->failed)) {
        *next_ms = MIN(*next_ms, acks->due_ms);
        return;
    }
    struct command command = {.type = CMD_PUSH_TALLY,
                              .time_ms = core_cluster_now(core),
                              .u.push_tally = {group_id, acks->seq, {acks->entries, acks->len}}};
    acks->core = core;
    acks->proposed_len = acks->len;
    acks->proposing = true;
    err_t err = core_propose(core, &command, on_committed, acks);
    if (err != E_OK)
        on_committed(acks, &(struct apply_result){.err = err});
}

#include "server/succession/handover.h"

#include "cluster/keys/timing.h"

enum { HANDOVER_BASE_MS = 20000 }; /* how long an agent without a server needs to find one */

uint64_t handover_left_ms(const struct core *core, const struct ks_group *group)
{
    const uint64_t handover_ms = ledger_group_of(&core_state(core)->ledger, group->record.id).handover_ms;
    if (handover_ms == 0)
        return 0;
    const uint64_t now_ms = core_cluster_now(core);
    const uint64_t end_ms = handover_ms + HANDOVER_BASE_MS + timing_reset_spread_ms(group);
    return end_ms > now_ms ? end_ms - now_ms : 0;
}

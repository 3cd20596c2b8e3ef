#include "gm-agent/member/gm_path_check.h"

#include <sys/param.h>

static void note_arrival(struct gm_path_check *check, const struct probe *probe)
{
    struct probe *early = &check->early[probe->check_id % GM_PATH_EARLY_MAX];
    if (probe->check_id == 0)
        return;
    if (probe->check_id == check->order.id) {
        const struct prefix lan = site_address_lan(&check->order.peer);
        if (prefix_has(&lan, &probe->peer))
            check->longest = MAX(check->longest, probe->len);
    } else if (probe->check_id != early->check_id || probe->len > early->len) {
        *early = *probe;
    }
}

void gm_path_check_on_order(struct gm_path_check *check, const struct path_check_order *order,
                            uint64_t now_ms)
{
    if (order->id == 0)
        return;
    if (order->id != check->order.id) {
        struct probe *early = &check->early[order->id % GM_PATH_EARLY_MAX];
        check->order = (struct path_check_order){.id = order->id, .peer = order->peer};
        check->burst = (struct probe_burst){
            .is_active = true, .is_ladder = true, .peer = order->peer.addr, .check_id = order->id};
        check->answer_ms = check->longest = 0;
        note_arrival(check, early);
        *early = (struct probe){0};
    }
    if (order->is_query && !check->order.is_query) {
        check->order = *order;
        check->answer_ms = now_ms + GM_PATH_QUERY_WAIT_MS;
    }
}

bool gm_path_check_on_round(struct gm_path_check *check, const struct probe_round *round,
                            const struct tek_table *teks, uint64_t now_ms)
{
    struct path_check_result *result = &check->result;
    for (size_t i = 0; i < round->arrival_count; i++)
        note_arrival(check, &round->arrivals[i]);
    const bool has_sent = probe_burst_on_round(&check->burst, round);
    if (has_sent)
        *result = (struct path_check_result){.id = check->order.id,
                                             .sending = check->burst.sending,
                                             .sent = check->burst.full_len,
                                             .spi = teks->has_out ? teks->out_spi : 0};
    if (check->burst.is_active || now_ms < gm_path_check_wake_ms(check))
        return has_sent;
    check->answer_ms = 0;
    result->is_answered = true;
    result->longest = check->longest;
    if (!round->is_listening && result->sending == SENDING_YES)
        result->sending = SENDING_UNABLE;
    for (size_t i = 0; i < teks->count; i++)
        result->has_peer_key |= teks->entries[i].tek.spi == check->order.peer_spi;
    return true;
}

uint64_t gm_path_check_wake_ms(const struct gm_path_check *check)
{
    return check->burst.is_active || check->answer_ms == 0 ? probe_burst_wake_ms(&check->burst)
                                                           : check->answer_ms;
}

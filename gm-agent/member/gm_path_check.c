#include "gm-agent/member/gm_path_check.h"

#include <sys/param.h>

static bool is_from_peer(const struct gm_path_check *check, const struct probe *probe)
{
    const struct prefix peer = site_address_lan(&check->order.peer);
    return probe->check_id != 0 && probe->check_id == check->order.id && prefix_has(&peer, &probe->peer);
}

/* A new sender replaces the oldest entry, except those of the current check. */
static void note_arrival(struct gm_path_check *check, const struct probe *probe)
{
    if (probe->check_id == 0)
        return;
    for (struct probe *known = check->arrivals; known < check->arrivals + GM_PATH_ARRIVAL_MAX; known++) {
        if (known->check_id == probe->check_id && addr_equal(&known->peer, &probe->peer)) {
            known->len = MAX(known->len, probe->len);
            return;
        }
    }
    for (size_t i = 0; i < GM_PATH_ARRIVAL_MAX; i++) {
        struct probe *oldest = &check->arrivals[check->next_arrival++ % GM_PATH_ARRIVAL_MAX];
        if (!is_from_peer(check, oldest)) {
            *oldest = *probe;
            return;
        }
    }
}

void gm_path_check_on_order(struct gm_path_check *check, const struct path_check_order *order,
                            uint64_t now_ms)
{
    if (order->id == 0)
        return;
    if (order->id != check->order.id) {
        for (size_t i = 0; i < GM_PATH_ARRIVAL_MAX; i++) /* IDs are reused. */
            if (check->arrivals[i].check_id == check->order.id)
                check->arrivals[i].check_id = 0;
        check->order = (struct path_check_order){.id = order->id, .peer = order->peer};
        check->burst = (struct probe_burst){
            .is_active = true, .is_ladder = true, .peer = order->peer.addr, .check_id = order->id};
        check->answer_ms = 0;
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
    for (size_t i = 0; i < GM_PATH_ARRIVAL_MAX; i++)
        if (is_from_peer(check, &check->arrivals[i]))
            result->longest = MAX(result->longest, check->arrivals[i].len);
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

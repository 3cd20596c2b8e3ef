#include "proto/group/path_report.h"

#include <sys/param.h>

uint8_t path_tick_s(unsigned report_interval_s)
{
    enum { TICKS_PER_REPORT = 16 };
    const unsigned tick_s = MAX(report_interval_s / TICKS_PER_REPORT, 1);
    return (uint8_t)MIN(tick_s, PATH_TICK_S_MAX);
}

unsigned path_sender_index(const struct addr *addr)
{
    unsigned remainder = 0;
    for (size_t i = 0; i < addr_len(addr); i++)
        remainder = ((256 * remainder) + addr->bytes[i]) % PATH_SENDER_BITS;
    return remainder;
}

static uint8_t read_at_most(struct reader *r, uint8_t max)
{
    const uint8_t value = read_u8(r);
    reader_require(r, value <= max);
    return r->err == E_OK ? value : 0;
}

static void read_peer_address(struct reader *r, struct site_address *out)
{
    site_address_read(r, out);
    reader_require(r, out->addr.family != 0);
}

void path_plan_write(struct writer *w, const struct path_plan *plan)
{
    write_u8(w, plan->count);
    for (size_t i = 0; i < plan->count; i++) {
        const struct path_peer *peer = &plan->peers[i];
        site_address_write(w, &peer->address);
        write_u8(w, peer->tick_s);
        write_u8(w, peer->short_only);
        write_u8(w, peer->is_limited);
        write_u8(w, peer->is_monitored);
        write_u8(w, peer->burst_has_sizes);
        write_u32(w, peer->burst_id);
        write_u32(w, peer->query_id);
    }
    write_u16(w, plan->check.id);
    if (plan->check.id == 0)
        return;
    site_address_write(w, &plan->check.peer);
    write_u8(w, plan->check.is_query);
    write_u32(w, plan->check.peer_spi);
}

void path_plan_read(struct reader *r, struct path_plan *out)
{
    *out = (struct path_plan){.count = read_at_most(r, PATH_PEER_MAX)};
    for (size_t i = 0; i < out->count; i++) {
        struct path_peer *peer = &out->peers[i];
        read_peer_address(r, &peer->address);
        peer->tick_s = read_u8(r);
        peer->short_only = read_at_most(r, 1);
        peer->is_limited = read_at_most(r, 1);
        peer->is_monitored = read_at_most(r, 1);
        peer->burst_has_sizes = read_at_most(r, 1);
        peer->burst_id = read_u32(r);
        peer->query_id = read_u32(r);
    }
    out->check.id = read_u16(r);
    if (out->check.id == 0)
        return;
    read_peer_address(r, &out->check.peer);
    out->check.is_query = read_at_most(r, 1);
    out->check.peer_spi = read_u32(r);
}

void path_report_write(struct writer *w, const struct path_report *report)
{
    write_u8(w, report->count);
    for (size_t i = 0; i < report->count; i++) {
        const struct path_observation *seen = &report->observations[i];
        site_address_write(w, &(struct site_address){seen->lan.addr, seen->lan.bits});
        write_u8(w, seen->reception);
        write_u8(w, seen->sending);
        write_u16(w, seen->reception == RECEPTION_GOOD ? seen->senders : seen->longest);
        write_u32(w, seen->burst_id);
        write_u32(w, seen->query_id);
    }
    const struct path_check_result *check = &report->check;
    write_u16(w, check->id);
    if (check->id == 0)
        return;
    write_u8(w, check->sending);
    write_u16(w, check->sent);
    write_u32(w, check->spi);
    write_u8(w, check->is_answered);
    write_u8(w, check->has_peer_key);
    write_u16(w, check->longest);
}

void path_report_read(struct reader *r, struct path_report *out)
{
    *out = (struct path_report){.count = read_at_most(r, PATH_PEER_MAX)};
    for (size_t i = 0; i < out->count; i++) {
        struct path_observation *seen = &out->observations[i];
        struct site_address lan;
        read_peer_address(r, &lan);
        seen->lan = (struct prefix){lan.addr, lan.bits};
        seen->reception = read_at_most(r, RECEPTION_SILENT);
        seen->sending = read_at_most(r, SENDING_UNABLE);
        *(seen->reception == RECEPTION_GOOD ? &seen->senders : &seen->longest) = read_u16(r);
        seen->burst_id = read_u32(r);
        seen->query_id = read_u32(r);
    }
    struct path_check_result *check = &out->check;
    check->id = read_u16(r);
    if (check->id == 0)
        return;
    check->sending = read_at_most(r, SENDING_UNABLE);
    check->sent = read_u16(r);
    check->spi = read_u32(r);
    check->is_answered = read_at_most(r, 1);
    check->has_peer_key = read_at_most(r, 1);
    check->longest = read_u16(r);
}

#include "proto/group/tek_replay.h"

#include <sys/param.h>

enum {
    SLOTS_PER_WINDOW = 8, /* at least, and fewer than twice as many */
    SLOT_BITS_MAX = 29,   /* REPLAY_SEQUENCE_END is a whole number of slots. */
    SLOT_US_MIN = 50000,
    LATE_END_S =
        60, /* Members count a lifetime from the receipt of a rekey, which may be a retransmission. */
};
constexpr uint64_t ORIGIN_US_MAX = UINT64_C(1) << 62; /* No time that is derived from it overflows. */

static bool has_window(enum replay_format format)
{
    return format == REPLAY_IN_IV || format == REPLAY_IN_SEQUENCE;
}

struct tek_replay tek_replay_plan(enum replay_format format, uint32_t window_ms, uint32_t lifetime_s)
{
    struct tek_replay replay = {.format = format, .window_ms = has_window(format) ? window_ms : 0};
    if (format != REPLAY_IN_SEQUENCE)
        return replay;
    const uint64_t span_us = 1000000 * ((uint64_t)lifetime_s + LATE_END_S);
    const uint64_t slot_us_max = 1000 * (uint64_t)window_ms / SLOTS_PER_WINDOW;
    replay.slot_bits = SLOT_BITS_MAX;
    while (replay.slot_bits > REPLAY_SLOT_BITS_MIN && span_us / tek_replay_end_slot(&replay) >= slot_us_max)
        replay.slot_bits--;
    replay.slot_us = (uint32_t)(span_us / tek_replay_end_slot(&replay)) + 1;
    return replay;
}

bool tek_replay_is_valid(const struct tek_replay *replay)
{
    if (has_window(replay->format) != (replay->window_ms != 0) || replay->window_ms > REPLAY_WINDOW_MS_MAX)
        return false;
    if (replay->format != REPLAY_IN_SEQUENCE)
        return replay->origin_us == 0 && replay->slot_us == 0 && replay->slot_bits == 0;
    const uint64_t window_us = 1000 * (uint64_t)replay->window_ms;
    return replay->origin_us <= ORIGIN_US_MAX && replay->slot_bits >= REPLAY_SLOT_BITS_MIN &&
           replay->slot_bits <= SLOT_BITS_MAX && replay->slot_us >= SLOT_US_MIN &&
           replay->slot_us <= window_us / 2 && window_us / replay->slot_us <= UINT64_C(4) * SLOTS_PER_WINDOW;
}

struct tek_replay tek_replay_resolve(const struct tek_replay *replay, uint32_t group_window_ms)
{
    if (replay->format != REPLAY_UNSPECIFIED)
        return *replay;
    return tek_replay_plan(group_window_ms != 0 ? REPLAY_IN_IV : REPLAY_OFF, group_window_ms, 0);
}

const char *replay_format_name(enum replay_format format)
{
    return format == REPLAY_IN_SEQUENCE ? "sequence" : format == REPLAY_IN_IV ? "iv" : "off";
}

void tek_replay_write(struct writer *w, const struct tek_replay *replay)
{
    write_u8(w, (uint8_t)replay->format);
    write_u32(w, replay->window_ms);
    write_u64(w, replay->origin_us);
    write_u32(w, replay->slot_us);
    write_u8(w, replay->slot_bits);
}

void tek_replay_read(struct reader *r, struct tek_replay *out)
{
    const uint8_t format = read_u8(r);
    if (format > REPLAY_IN_SEQUENCE)
        reader_fail(r, E_UNSUPPORTED);
    *out = (struct tek_replay){.format = r->err == E_OK ? (enum replay_format)format : REPLAY_UNSPECIFIED};
    out->window_ms = read_u32(r);
    out->origin_us = read_u64(r);
    out->slot_us = read_u32(r);
    out->slot_bits = read_u8(r);
    reader_require(r, out->format != REPLAY_UNSPECIFIED && tek_replay_is_valid(out));
}

uint32_t tek_replay_end_slot(const struct tek_replay *replay)
{
    return REPLAY_SEQUENCE_END >> replay->slot_bits;
}

uint32_t tek_replay_slot_at(const struct tek_replay *replay, uint64_t pseudotime_us)
{
    const uint64_t age_us = pseudotime_us - MIN(pseudotime_us, replay->origin_us);
    return (uint32_t)MIN(age_us / replay->slot_us, tek_replay_end_slot(replay));
}

uint32_t tek_replay_slot_of(const struct tek_replay *replay, uint32_t seq)
{
    return MIN(seq, REPLAY_SEQUENCE_END) >> replay->slot_bits;
}

uint64_t tek_replay_slot_start_us(const struct tek_replay *replay, uint32_t slot)
{
    return replay->origin_us + ((uint64_t)slot * replay->slot_us);
}

uint32_t tek_replay_floor(const struct tek_replay *replay, uint64_t pseudotime_us)
{
    return tek_replay_slot_at(replay, pseudotime_us) << replay->slot_bits;
}

uint64_t tek_replay_lead_us(const struct tek_replay *replay, uint32_t seq, uint64_t pseudotime_us)
{
    const uint32_t slot = tek_replay_slot_of(replay, seq), now = tek_replay_slot_at(replay, pseudotime_us);
    return slot > now ? (uint64_t)(slot - now) * replay->slot_us : 0;
}

uint32_t tek_replay_share_pps(const struct tek_replay *replay)
{
    return (uint32_t)MIN((UINT64_C(1000000) << replay->slot_bits) / replay->slot_us, UINT32_MAX);
}

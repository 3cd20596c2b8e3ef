#include "gm-agent/member/time_mark.h"

#include <string.h>

enum { ERROR_US_MAX = 100000, AGE_MS_MAX = 3600000 }; /* A mark that exceeds either limit is updated. */

static bool differ(uint64_t a_us, uint64_t b_us)
{
    return (a_us > b_us ? a_us - b_us : b_us - a_us) > ERROR_US_MAX;
}

static bool is_outdated(const struct time_mark *mark, const struct group_clock *clock,
                        const struct key_times *keys, uint64_t now_ms)
{
    for (const struct key_time *key = keys->keys; key < keys->keys + keys->count; key++) {
        const struct key_time stored = key_times_get(&mark->keys, key->spi);
        if (!key->withheld && (stored.spi != key->spi || differ(stored.lead_us, key->lead_us)))
            return true;
    }
    return !mark->clock.set || mark->keys.rebooted != keys->rebooted ||
           now_ms - mark->taken_ms >= AGE_MS_MAX ||
           differ(group_clock_us(&mark->clock, now_ms), group_clock_us(clock, now_ms));
}

void time_mark_update(struct time_mark *mark, const struct group_clock *clock, const struct key_times *keys,
                      bool exact, uint64_t now_ms)
{
    if (!clock->set || !(exact || is_outdated(mark, clock, keys, now_ms)))
        return;
    mark->clock = *clock;
    mark->taken_ms = now_ms;
    mark->keys = (struct key_times){.rebooted = keys->rebooted};
    for (size_t i = 0; i < keys->count; i++)
        if (!keys->keys[i].withheld)
            mark->keys.keys[mark->keys.count++] = keys->keys[i];
}

void time_mark_set_boot(struct time_mark *mark, const uint8_t boot[CLOCK_BOOT_LEN], uint64_t now_ms)
{
    bool same = boot[0] != 0 && memcmp(mark->boot, boot, CLOCK_BOOT_LEN) == 0 && mark->taken_ms <= now_ms;
    memcpy(mark->boot, boot, CLOCK_BOOT_LEN);
    if (same || !mark->clock.set)
        return;
    mark->clock = (struct group_clock){
        .set = true, .base_us = group_clock_us(&mark->clock, mark->taken_ms), .base_ms = now_ms};
    mark->keys.rebooted = true;
    mark->taken_ms = now_ms;
}

void time_mark_write(struct writer *w, const struct time_mark *mark)
{
    write_bytes(w, BYTES_OF(mark->boot));
    write_u64(w, mark->clock.base_us);
    write_u64(w, mark->clock.base_ms);
    write_u64(w, mark->clock.ahead_us);
    write_u64(w, mark->taken_ms);
    write_u8(w, mark->keys.rebooted);
    write_u8(w, (uint8_t)mark->keys.count);
    for (size_t i = 0; i < mark->keys.count; i++) {
        write_u32(w, mark->keys.keys[i].spi);
        write_u64(w, mark->keys.keys[i].lead_us);
    }
}

void time_mark_read(struct reader *r, struct time_mark *out)
{
    *out = (struct time_mark){.clock.set = true};
    read_into(r, out->boot, sizeof(out->boot));
    out->clock.base_us = read_u64(r);
    out->clock.base_ms = read_u64(r);
    out->clock.ahead_us = read_u64(r);
    out->taken_ms = read_u64(r);
    out->keys.rebooted = read_u8(r) != 0;
    size_t count = read_u8(r);
    reader_require(r, count <= KEY_TIMES_MAX);
    for (; out->keys.count < count && r->err == E_OK; out->keys.count++) {
        out->keys.keys[out->keys.count].spi = read_u32(r);
        out->keys.keys[out->keys.count].lead_us = read_u64(r);
    }
}

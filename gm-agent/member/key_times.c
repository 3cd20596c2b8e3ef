#include "gm-agent/member/key_times.h"

#include <string.h>
#include <sys/param.h>

static size_t find(const struct key_times *times, uint32_t spi)
{
    size_t at = 0;
    while (at < times->count && times->keys[at].spi != spi)
        at++;
    return at;
}

bool key_times_note(struct key_times *times, uint32_t spi, bool hold)
{
    size_t at = find(times, spi);
    struct key_time key = {.spi = spi, .held = hold};
    if (at < times->count)
        key = times->keys[at];
    else if (times->count < KEY_TIMES_MAX)
        times->count++;
    memmove(times->keys + 1, times->keys, MIN(at, times->count - 1) * sizeof(key));
    times->keys[0] = key;
    return key.held;
}

void key_times_release(struct key_times *times)
{
    for (size_t i = 0; i < times->count; i++)
        times->keys[i].held = false;
}

bool key_times_has(const struct key_times *times, uint32_t spi)
{
    return find(times, spi) < times->count;
}

struct key_time key_times_get(const struct key_times *times, uint32_t spi)
{
    size_t at = find(times, spi);
    return at < times->count ? times->keys[at] : (struct key_time){.spi = spi};
}

/* A key keeps its own time until the group clock overtakes it. */
static void absorb_step(struct key_times *times, int64_t step_us)
{
    if (times->rebooted && step_us > 0)
        step_us = 0;
    times->rebooted = false;
    for (struct key_time *key = times->keys; key < times->keys + times->count; key++) {
        if (step_us >= 0)
            key->lead_us -= MIN(key->lead_us, (uint64_t)step_us);
        else if (!key->held)
            key->lead_us -= (uint64_t)step_us;
    }
}

int64_t key_times_push(struct key_times *times, struct group_clock *clock, uint64_t server_us,
                       uint64_t now_ms)
{
    int64_t step_us = group_clock_push(clock, server_us, now_ms);
    absorb_step(times, step_us);
    return step_us;
}

int64_t key_times_pull(struct key_times *times, struct group_clock *clock, uint64_t server_us,
                       uint64_t tolerance_us, uint64_t sent_ms, uint64_t now_ms)
{
    uint64_t before_us = group_clock_us(clock, now_ms);
    int64_t step_us = group_clock_pull(clock, server_us, sent_ms, now_ms);
    if (step_us < -(int64_t)tolerance_us) {
        /* The earliest possible time is the safe choice, because new keys can still move forward from it. */
        *clock = (struct group_clock){0};
        group_clock_push(clock, server_us, now_ms);
        step_us = (int64_t)(server_us - before_us);
    } else if (step_us < 0) {
        times->rebooted = false;
        return step_us;
    }
    absorb_step(times, step_us);
    return step_us;
}

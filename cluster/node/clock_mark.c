#include "cluster/node/clock_mark.h"

#include <stdlib.h>
#include <string.h>

enum { MARK_VERSION = 1 };

bool clock_mark_is_same_boot(const struct clock_mark *mark, const struct clock_mark *now)
{
    return memcmp(mark->boot, now->boot, CLOCK_BOOT_LEN) == 0 && now->mono_ms >= mark->mono_ms;
}

uint64_t clock_mark_resume_ms(uint64_t committed_ms, const struct clock_mark *mark,
                              const struct clock_mark *now)
{
    static const uint64_t downtime_max_ms = (uint64_t)CLOCK_DOWNTIME_MAX_DAYS * 86400 * 1000;
    uint64_t start_ms = now->wall_ms;
    if (mark != NULL) {
        uint64_t downtime_ms = now->wall_ms > mark->wall_ms ? now->wall_ms - mark->wall_ms : 0;
        if (clock_mark_is_same_boot(mark, now))
            downtime_ms = now->mono_ms - mark->mono_ms;
        start_ms = mark->cluster_ms + (downtime_ms < downtime_max_ms ? downtime_ms : 0);
    }
    return start_ms > committed_ms ? start_ms : committed_ms;
}

bool clock_mark_is_outdated(const struct clock_mark *mark, const struct clock_mark *now)
{
    int64_t wall_drift = (int64_t)((now->cluster_ms - now->wall_ms) - (mark->cluster_ms - mark->wall_ms));
    int64_t mono_drift = (int64_t)((now->cluster_ms - now->mono_ms) - (mark->cluster_ms - mark->mono_ms));
    return mark->cluster_ms == 0 || llabs(wall_drift) > CLOCK_MARK_DRIFT_MS ||
           llabs(mono_drift) > CLOCK_MARK_DRIFT_MS || memcmp(mark->boot, now->boot, CLOCK_BOOT_LEN) != 0;
}

void clock_mark_encode(struct writer *w, const struct clock_mark *mark)
{
    write_u8(w, MARK_VERSION);
    write_u64(w, mark->cluster_ms);
    write_u64(w, mark->mono_ms);
    write_u64(w, mark->wall_ms);
    write_bytes(w, BYTES_OF(mark->boot));
}

err_t clock_mark_decode(struct clock_mark *out, struct bytes data)
{
    *out = (struct clock_mark){0};
    struct reader r = reader_over(data);
    uint8_t version = read_u8(&r);
    if (r.err == E_OK && version != MARK_VERSION)
        reader_fail(&r, E_BAD_VERSION);
    out->cluster_ms = read_u64(&r);
    out->mono_ms = read_u64(&r);
    out->wall_ms = read_u64(&r);
    read_into(&r, out->boot, sizeof(out->boot));
    return reader_end(&r);
}

/* time_mark.h - a time mark saves the pseudotime, so that packet timestamps under a TEK do not run backwards
 * after a restart. It holds the group clock and each TEK's lead: how far its timestamps are ahead of that
 * clock (key_times.h). Withheld TEKs, which the data path has never used, are omitted. */
#ifndef GM_AGENT_MEMBER_TIME_MARK_H
#define GM_AGENT_MEMBER_TIME_MARK_H

#include "base/clock.h"
#include "base/wire.h"
#include "gm-agent/datapath/packet/group_clock.h"
#include "gm-agent/member/key_times.h"

enum { TIME_MARK_LEN_MAX = CLOCK_BOOT_LEN + 4 * 8 + 2 + KEY_TIMES_MAX * (4 + 8) };

struct time_mark {
    uint8_t boot[CLOCK_BOOT_LEN]; /* the boot ID to which the monotonic times belong, or zeros */
    struct group_clock clock;     /* If it is not set, there is no mark. */
    uint64_t taken_ms;
    struct key_times keys;
};

/* Updates the mark. To spare flash storage, it tolerates small errors unless exact is set. */
void time_mark_update(struct time_mark *mark, const struct group_clock *clock, const struct key_times *keys,
                      bool exact, uint64_t now_ms);
/* After a reboot the downtime is unknown, so the clock continues from the moment of the mark. */
void time_mark_set_boot(struct time_mark *mark, const uint8_t boot[CLOCK_BOOT_LEN], uint64_t now_ms);
void time_mark_write(struct writer *w, const struct time_mark *mark);
void time_mark_read(struct reader *r, struct time_mark *out);

#endif

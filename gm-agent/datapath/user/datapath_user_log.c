/* datapath_user_log.c - what the user data path dropped, in the log. */
#include "base/trail/trail.h"
#include "gm-agent/datapath/guard/drop_log.h"
#include "gm-agent/datapath/guard/replay_log.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"

void user_log_note(struct user_datapath *dp, const struct esp_note *note)
{
    char src[ADDR_TEXT_MAX], dst[ADDR_TEXT_MAX];
    const struct dropped_packet packet = {note->src, note->dst, note->spi, note->seq, note->protocol};
    trail(REPLAY, DETAIL, "PACKET_DROPPED", &note->src, dp->group, "%s: from %s to %s, spi 0x%08X, seq %u",
          datapath_counter_name(note->why), addr_format(&note->src, src), addr_format(&note->dst, dst),
          note->spi, (unsigned)note->seq);
    if (note->why != DP_TIME_REPLAY)
        drop_log_write(note->why, &packet, dp->path.mono_ms);
    else if (note->sampled)
        replay_log_write(dp->group, &note->time);
}

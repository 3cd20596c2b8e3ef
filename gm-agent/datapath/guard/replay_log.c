#include "gm-agent/datapath/guard/replay_log.h"

#include "base/event.h"

void replay_log_write(const char *group, const struct time_reject *packet)
{
    char mine[32], peer[32], window[32], src[ADDR_TEXT_MAX], dst[ADDR_TEXT_MAX];
    time_check_format(packet->mine_us, mine);
    time_check_format(packet->peer_us, peer);
    time_check_format_window(packet->window_ms, window);
    event(TIMEBASED_REPLAY_FAILED, group, mine, peer, window, addr_format(&packet->src, src),
          addr_format(&packet->dst, dst));
}

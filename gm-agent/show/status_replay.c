/* status_replay.c - "show crypto gdoi gm replay": the member's pseudotime and its anti-replay statistics. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "gm-agent/show/renderers.h"
#include "gm-agent/show/status.h"

/* Uses the IOS format: "19:29:32.081 UTC Wed Nov 13 2013: src=192.168.13.2; my_pst=620051.84 secs;
 * peer_pst=619767.09 secs; win=4". */
static void add_reject(FILE *f, const struct time_reject *r)
{
    char clock[16] = "", day[32] = "", mine[32], peer[32], window[32], src[ADDR_TEXT_MAX];
    time_t seconds = (time_t)(r->wall_ms / 1000);
    struct tm utc;
    if (gmtime_r(&seconds, &utc) != NULL) {
        strftime(clock, sizeof(clock), "%H:%M:%S", &utc);
        strftime(day, sizeof(day), "%a %b %d %Y", &utc);
    }
    time_check_format(r->mine_us, mine);
    time_check_format(r->peer_us, peer);
    time_check_format_window(r->window_ms, window);
    fprintf(f, "    %s.%03u UTC %s: src=%s; my_pst=%s secs; peer_pst=%s secs; win=%s\n", clock,
            (unsigned)(r->wall_ms % 1000), day, addr_format(&r->src, src), mine, peer, window);
}

static void add_peers(FILE *f, const struct time_check *time)
{
    fprintf(f, "Peers (skew in milliseconds: last, smallest, largest):\n");
    for (size_t i = 0; i < time->peer_count; i++) {
        const struct time_peer *p = &time->peers[i];
        char src[ADDR_TEXT_MAX];
        double min_ms = p->packets != 0 ? (double)p->min_us / 1000 : 0;
        double max_ms = p->packets != 0 ? (double)p->max_us / 1000 : 0;
        fprintf(f, "    sid 0x%X %s: %.1f, %.1f, %.1f; packets %" PRIu64 ", errors %" PRIu64 "\n", p->sid,
                addr_format(&p->src, src), (double)p->last_us / 1000, min_ms, max_ms, p->packets,
                p->rejected);
    }
}

static void add_time(FILE *f, const struct status_view *view)
{
    const struct time_check *time = view->replay.time;
    char now[32];
    time_check_format(group_clock_us(&view->agent->time.clock, view->now_ms), now);
    fprintf(f, "Replay Value : %s secs\n", now);
    fprintf(f, "Input Packets : %" PRIu64 " Output Packets : %" PRIu64 "\n", time->accepted,
            view->counters[DP_ENCRYPT].count);
    fprintf(f, "Input Error Packets : %" PRIu64 " Output Error Packets : %" PRIu64 "\n", time->rejected,
            view->counters[DP_NO_KEY].count);
    fprintf(f, "Time Sync Error : 0 Max time delta : %" PRIu64 ".%02u secs\n", time->max_delta_us / 1000000,
            (unsigned)(time->max_delta_us % 1000000 / 10000));
    fprintf(f, "Replay Window : %g secs\n", view->agent->time.window_ms / 1000.0);
    if (view->replay.lead_us != 0)
        fprintf(f, "Outbound sequence numbers are %.2f secs ahead\n", (double)view->replay.lead_us / 1e6);
    if (gm_time_lead_us(&view->agent->time) != 0)
        fprintf(f, "The current TEK is %.2f secs ahead of the key server%s\n",
                (double)gm_time_lead_us(&view->agent->time) / 1e6,
                gm_time_for_report(&view->agent->time).needs_key ? "; waiting for a new TEK" : "");
    fprintf(f, "\n");
    fprintf(f, "TBAR Error History (sampled at %dpak/min):\n", TIME_SAMPLES_PER_MINUTE);
    if (time->history_count == 0)
        fprintf(f, "    No TBAR errors detected\n");
    for (size_t i = 0; time_check_history(time, i) != NULL; i++)
        add_reject(f, time_check_history(time, i));
    fprintf(f, "\n");
    add_peers(f, time);
}

void status_replay_text(FILE *f, const struct status_view *view)
{
    bool timed = view->has_replay && view->agent->time.window_ms != 0;
    fprintf(f, "Anti-replay Information For Group %s:\n", view->agent->config->group_name);
    fprintf(f, "Timebased Replay:\n");
    if (timed)
        add_time(f, view);
    else if (view->agent->time.window_ms != 0)
        fprintf(f, "         is not checked by the data path \"%s\"\n", view->backend);
    else
        fprintf(f, "         is not enabled\n");
    if (view->has_replay && view->replay.window != 0)
        fprintf(f,
                "\nCounter Replay:\nWindow : %u packets\nSenders known : %zu, forgotten : %" PRIu64
                "\nInput Error Packets : %" PRIu64 "\n",
                view->replay.window, view->replay.senders, view->replay.evicted,
                view->counters[DP_REPLAY].count);
}

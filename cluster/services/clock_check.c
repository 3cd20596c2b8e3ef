#include "cluster/services/clock_check.h"

#include <stdio.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/calendar.h"
#include "cluster/node/node.h"
#include "cluster/services/services.h"

enum { CLOCK_VERSION = 1, CLOCK_LEN = 1 + 8, WHO_MAX = 2 * SHOWN_LEN + ADDR_TEXT_MAX + 24 };

void clock_check_on_message(struct cluster *c, struct peer *peer, struct bytes body)
{
    struct reader r = reader_over(body);
    uint8_t version = read_u8(&r);
    uint64_t wall_ms = read_u64(&r);
    if (version > CLOCK_VERSION)
        read_rest(&r); /* a newer build tells more */
    if (reader_end(&r) != E_OK || version == 0)
        return;
    peer->wall.ahead_ms = (int64_t)(wall_ms - clock_wall_ms(c->options.clock));
    peer->wall.wall_ms = wall_ms;
    peer->wall.at_ms = node_mono_ms(c);
}

static bool is_known(const struct cluster *c, const struct peer *peer)
{
    return peer->connected && peer->wall.at_ms != 0 && node_mono_ms(c) - peer->wall.at_ms < WALL_FRESH_MS;
}

static size_t collect(const struct cluster *c, int64_t ahead_ms[KS_NODE_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < c->peers.count; i++) {
        if (is_known(c, &c->peers.list[i]))
            ahead_ms[count++] = c->peers.list[i].wall.ahead_ms;
    }
    return count;
}

bool clock_check_offset(const struct cluster *c, const struct peer *peer, int64_t *out_ms)
{
    int64_t ahead_ms[KS_NODE_MAX];
    size_t count = collect(c, ahead_ms);
    *out_ms = (peer != NULL ? peer->wall.ahead_ms : 0) - wall_clocks_middle(ahead_ms, count);
    return peer != NULL ? is_known(c, peer) : count > 0;
}

/* of_two: no third clock says which one is wrong. */
static void say(const char *who, int64_t off_ms, bool *told_off, bool of_two)
{
    char much[WALL_TEXT_MAX], how[WALL_TEXT_MAX + 16];
    const char *whom = of_two ? "this key server" : "the other key servers";
    int64_t size_ms = off_ms < 0 ? -off_ms : off_ms;
    if (!*told_off && size_ms >= WALL_OFF_MS) {
        snprintf(how, sizeof(how), "%s %s", wall_clocks_text(off_ms, much),
                 off_ms > 0 ? "ahead of" : "behind");
        event(CLOCK_OFF, who, how, whom);
        *told_off = true;
    } else if (*told_off && size_ms < WALL_RIGHT_MS) {
        event(CLOCK_RIGHT, who, whom);
        *told_off = false;
    }
}

static const char *name_of(const struct peer *peer, char out[WHO_MAX])
{
    char id[2 * SHOWN_LEN + 1], at[ADDR_TEXT_MAX];
    snprintf(out, WHO_MAX, "key server %s at %s", hex_text(id, peer->id, SHOWN_LEN),
             addr_format(&peer->endpoint.addr, at));
    return out;
}

static void compare(struct cluster *c)
{
    int64_t ahead_ms[KS_NODE_MAX], off_ms;
    char who[WHO_MAX];
    bool of_two = collect(c, ahead_ms) < 2;
    for (size_t i = 0; i < c->peers.count; i++) {
        struct peer *peer = &c->peers.list[i];
        if (clock_check_offset(c, peer, &off_ms))
            say(name_of(peer, who), off_ms, &peer->wall.told_off, of_two);
    }
    if (clock_check_offset(c, NULL, &off_ms) && !of_two)
        say("this key server", off_ms, &c->services->clock_check.told_off, false);
}

void clock_check_tick(struct cluster *c, uint64_t now_ms)
{
    uint8_t buf[CLOCK_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    if (now_ms < c->services->clock_check.wall_due_ms)
        return;
    c->services->clock_check.wall_due_ms = now_ms + WALL_TELL_MS;
    compare(c); /* what was heard since the last time */
    write_u8(&w, CLOCK_VERSION);
    write_u64(&w, clock_wall_ms(c->options.clock));
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct peer *peer = &c->peers.list[i];
        if (peer->connected &&
            raft_transport_send(c->transport, peer->id, MSG_CLOCK, writer_bytes(&w)) != E_OK)
            continue; /* the next one will do */
    }
}

static void on_calendar_set(void *context, const struct apply_result *result)
{
    struct cluster *c = context;
    (void)result; /* The next check repeats it if necessary. */
    c->services->clock_check.calendar_proposed = false;
}

void clock_check_correct_calendar(struct cluster *c)
{
    uint64_t mono_ms = node_mono_ms(c);
    if (!cluster_ready(c) || !node_is_leader(c) || c->state.level < CALENDAR_LEVEL ||
        c->services->clock_check.calendar_proposed || mono_ms < c->services->clock_check.calendar_due_ms)
        return;
    c->services->clock_check.calendar_due_ms = mono_ms + CALENDAR_CHECK_MS;
    uint64_t walls_ms[KS_NODE_MAX + 1] = {clock_wall_ms(c->options.clock)};
    size_t count = 1;
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct peer *peer = &c->peers.list[i];
        if (is_known(c, peer))
            walls_ms[count++] = peer->wall.wall_ms + (mono_ms - peer->wall.at_ms);
    }
    int64_t step_ms = calendar_correction_ms(cluster_calendar_ms(c), walls_ms, count);
    if (step_ms == 0 || count <= raft_node_voters(c->raft) / 2)
        return;
    struct command command = {.type = CMD_CALENDAR_SET, .time_ms = cluster_now_ms(c)};
    command.u.calendar_set.offset_ms = c->state.cluster.calendar_offset_ms + (uint64_t)step_ms;
    c->services->clock_check.calendar_proposed = cluster_propose(c, &command, on_calendar_set, c) == E_OK;
}

void clock_check_log_correction(const struct cluster *c, uint64_t previous_offset_ms)
{
    char amount[WALL_TEXT_MAX];
    int64_t step_ms = (int64_t)(c->state.cluster.calendar_offset_ms - previous_offset_ms);
    event(CALENDAR_SET, step_ms > 0 ? "forward" : "back", wall_clocks_text(step_ms, amount));
}

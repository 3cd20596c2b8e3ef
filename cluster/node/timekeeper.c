/* cluster_time.c - the cluster's clock on this machine: its start, its mark on disk; and the wall clocks beside it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"

enum { CLOCK_VERSION = 1, CLOCK_LEN = 1 + 8, WHO_MAX = 2 * SHOWN_LEN + ADDR_TEXT_MAX + 24 };

static const char boot_id_file[] = "/proc/sys/kernel/random/boot_id";
static const char mark_name[] = "clock";

/* Zeros where it cannot be read: then another boot is assumed only if the monotonic clock ran back. */
static void read_boot(uint8_t out[CLOCK_BOOT_LEN])
{
    memset(out, 0, CLOCK_BOOT_LEN);
    FILE *file = fopen(boot_id_file, "re");
    if (file == NULL)
        return;
    if (fread(out, 1, CLOCK_BOOT_LEN, file) != CLOCK_BOOT_LEN)
        memset(out, 0, CLOCK_BOOT_LEN);
    fclose(file);
}

static struct clock_mark mark_at(const struct cluster *c, uint64_t mono_ms)
{
    struct clock_mark now = {.cluster_ms = cluster_time_at(c, mono_ms),
                             .mono_ms = mono_ms,
                             .wall_ms = clock_wall_ms(c->options.clock)};
    memcpy(now.boot, c->time.boot, CLOCK_BOOT_LEN);
    /* Otherwise the next boot with a correct clock would count the error as downtime. */
    uint64_t calendar_ms = ks_state_calendar_ms(&c->state, now.cluster_ms);
    if (calendar_clock_is_unset(now.wall_ms, calendar_ms))
        now.wall_ms = calendar_ms;
    return now;
}

void cluster_time_open(struct cluster *c)
{
    uint8_t *data = NULL;
    size_t len = 0;
    struct clock_mark now = {.mono_ms = cluster_mono_ms(c), .wall_ms = clock_wall_ms(c->options.clock)};
    read_boot(c->time.boot);
    memcpy(now.boot, c->time.boot, CLOCK_BOOT_LEN);
    /* A mark that cannot be read is none: the committed time and the wall clock remain. */
    err_t err = disk_read_in(c->data_dir, mark_name, CLOCK_MARK_LEN, &data, &len);
    if (err == E_OK)
        err = clock_mark_decode(&c->time.mark, (struct bytes){data, len});
    free(data);
    if (c->joined)
        now.wall_ms = err == E_OK ? now.wall_ms : 0; /* the first leader that it hears knows the time */
    bool marked = err == E_OK && c->time.mark.cluster_ms != 0;
    if (!marked)
        c->time.mark = (struct clock_mark){0};
    static const uint8_t unknown[CLOCK_BOOT_LEN];
    c->time.same_boot = marked && memcmp(c->time.boot, unknown, CLOCK_BOOT_LEN) != 0 &&
                        clock_mark_is_near(&c->time.mark, &now);
    uint64_t start_ms = cluster_clock_start(c->state.cluster.time_ms, marked ? &c->time.mark : NULL, &now);
    cluster_clock_open(&c->time.clock, start_ms, now.mono_ms);
    if (c->time.same_boot)
        c->time.clock.trust = CLOCK_KEPT;
}

static void on_mark_saved(struct cluster *c, err_t err)
{
    if (err != E_OK)
        c->time.mark = (struct clock_mark){0}; /* It is written again when the next one is due. */
}

/* Without it a restart goes by the committed time. */
static void write_mark(struct cluster *c, const struct clock_mark *now)
{
    uint8_t buf[CLOCK_MARK_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    clock_mark_encode(&w, now);
    c->time.mark_due_ms = now->mono_ms + CLOCK_MARK_GAP_MS;
    if (writer_end(&w) != E_OK)
        return;
    c->time.mark = *now;
    cluster_save(c, mark_name, writer_bytes(&w), on_mark_saved);
}

void cluster_time_mark(struct cluster *c)
{
    uint64_t mono_ms = cluster_mono_ms(c);
    if (mono_ms < c->time.mark_due_ms || !c->was_ready)
        return;
    struct clock_mark now = mark_at(c, mono_ms);
    bool alone = c->history.mark != NULL && raft_node_voters(c->node) == 1;
    if (!clock_mark_is_off(&c->time.mark, &now) &&
        !(alone && mono_ms >= c->time.mark.mono_ms + CLOCK_ALIVE_MS))
        return;
    write_mark(c, &now);
}

void cluster_time_stop(struct cluster *c)
{
    struct clock_mark now = mark_at(c, cluster_mono_ms(c));
    if (c->was_ready && !c->dead && c->history.mark != NULL)
        write_mark(c, &now);
}

/* ---- wall clocks: each server tells its own, compares those that it hears, and says which one is off ---- */

void cluster_wall_take(struct cluster *c, struct peer *peer, struct bytes body)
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
    peer->wall.at_ms = cluster_mono_ms(c);
}

static bool is_known(const struct cluster *c, const struct peer *peer)
{
    return peer->up && peer->wall.at_ms != 0 && cluster_mono_ms(c) - peer->wall.at_ms < WALL_FRESH_MS;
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

bool cluster_wall_ahead(const struct cluster *c, const struct peer *peer, int64_t *out_ms)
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
             addr_format(&peer->at.addr, at));
    return out;
}

static void compare(struct cluster *c)
{
    int64_t ahead_ms[KS_NODE_MAX], off_ms;
    char who[WHO_MAX];
    bool of_two = collect(c, ahead_ms) < 2;
    for (size_t i = 0; i < c->peers.count; i++) {
        struct peer *peer = &c->peers.list[i];
        if (cluster_wall_ahead(c, peer, &off_ms))
            say(name_of(peer, who), off_ms, &peer->wall.told_off, of_two);
    }
    if (cluster_wall_ahead(c, NULL, &off_ms) && !of_two)
        say("this key server", off_ms, &c->time.told_off, false);
}

void cluster_wall_tick(struct cluster *c, uint64_t now_ms)
{
    uint8_t buf[CLOCK_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    if (now_ms < c->time.wall_due_ms)
        return;
    c->time.wall_due_ms = now_ms + WALL_TELL_MS;
    compare(c); /* what was heard since the last time */
    write_u8(&w, CLOCK_VERSION);
    write_u64(&w, clock_wall_ms(c->options.clock));
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct peer *peer = &c->peers.list[i];
        if (peer->up && raft_transport_send(c->transport, peer->id, MSG_CLOCK, writer_bytes(&w)) != E_OK)
            continue; /* the next one will do */
    }
}

/* ---- calendar time ---- */

uint64_t cluster_calendar_ms(const struct cluster *c)
{
    return ks_state_calendar_ms(&c->state, cluster_now_ms(c));
}

uint64_t cluster_cert_time_s(const struct cluster *c)
{
    return (c->state.level >= CALENDAR_LEVEL ? cluster_calendar_ms(c) : clock_wall_ms(c->options.clock)) /
           1000;
}

static void on_calendar_set(void *context, const struct apply_result *result)
{
    struct cluster *c = context;
    (void)result; /* The next check repeats it if necessary. */
    c->time.calendar_proposed = false;
}

void cluster_calendar_keep(struct cluster *c)
{
    uint64_t mono_ms = cluster_mono_ms(c);
    if (!cluster_ready(c) || !cluster_leads(c) || c->state.level < CALENDAR_LEVEL ||
        c->time.calendar_proposed || mono_ms < c->time.calendar_due_ms)
        return;
    c->time.calendar_due_ms = mono_ms + CALENDAR_CHECK_MS;
    uint64_t walls_ms[KS_NODE_MAX + 1] = {clock_wall_ms(c->options.clock)};
    size_t count = 1;
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct peer *peer = &c->peers.list[i];
        if (is_known(c, peer))
            walls_ms[count++] = peer->wall.wall_ms + (mono_ms - peer->wall.at_ms);
    }
    int64_t step_ms = calendar_correction_ms(cluster_calendar_ms(c), walls_ms, count);
    if (step_ms == 0 || count <= raft_node_voters(c->node) / 2)
        return;
    struct command command = {.type = CMD_CALENDAR_SET, .time_ms = cluster_now_ms(c)};
    command.u.calendar_set.offset_ms = c->state.cluster.calendar_offset_ms + (uint64_t)step_ms;
    c->time.calendar_proposed = cluster_propose(c, &command, on_calendar_set, c) == E_OK;
}

void cluster_calendar_log(const struct cluster *c, uint64_t previous_offset_ms)
{
    char amount[WALL_TEXT_MAX];
    int64_t step_ms = (int64_t)(c->state.cluster.calendar_offset_ms - previous_offset_ms);
    event(CALENDAR_SET, step_ms > 0 ? "forward" : "back", wall_clocks_text(step_ms, amount));
}

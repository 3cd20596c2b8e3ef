/* datapath_xfrm_replay.c - time-based anti-replay in the kernel: passes the plan to the sequence clock, and keeps the
 * rules that check inbound packets. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/datapath/xfrm/replay_plan_file.h"
#include "gm-agent/datapath/xfrm/replay_rules.h"

enum { UPKEEP_S = 1 }; /* between checks of the horizons, since passes can be 30 s apart */

static const char counter_fault[] = "cannot set the ESP sequence number, so other members drop its packets";

/* ---- Sending ---- */

void xfrm_replay_raise(struct xfrm_datapath *dp)
{
    if (dp->replay.clock != NULL)
        sequence_clock_set(dp->replay.clock, &dp->replay.plan);
}

uint32_t xfrm_replay_first_sequence(const struct xfrm_datapath *dp, uint32_t spi)
{
    const struct replay_key *key = replay_plan_find(&dp->replay.plan, spi);
    const uint64_t now_ms = clock_mono_ms(&clock_system);
    return key != NULL ? tek_replay_floor(&key->terms, replay_key_time_us(key, now_ms)) : 0;
}

void xfrm_replay_status(const struct datapath *datapath, struct datapath_replay *out)
{
    const struct xfrm_replay *replay = &((const struct xfrm_datapath *)datapath)->replay;
    const struct sequence_status sending =
        replay->clock != NULL ? sequence_clock_status(replay->clock) : (struct sequence_status){0};
    *out = (struct datapath_replay){
        .time = &replay->check, .lead_us = sending.lead_us, .exhausted_spi = sending.exhausted_spi};
}

/* ---- The rules ---- */

static err_t commit_rules(struct xfrm_datapath *dp, bool recreate)
{
    struct xfrm_replay *replay = &dp->replay;
    struct nft_batch b;
    struct bytes batch;
    uint32_t last_seq;
    uint8_t *buffer = malloc(REPLAY_RULES_MAX);
    if (buffer == NULL)
        return E_NO_MEMORY;
    if (recreate)
        xfrm_replay_read(dp);
    nft_batch_begin(&b, buffer, REPLAY_RULES_MAX, netlink_socket_next_seq(dp->nft));
    replay_rules_write(&b, &dp->site, replay->table.name, &replay->plan, recreate, &replay->last_tag,
                       clock_mono_ms(&clock_system));
    err_t err = nft_batch_finish(&b, &batch, &last_seq);
    if (err == E_OK)
        err = nft_table_commit(&replay->table, dp->nft, batch, last_seq, recreate);
    free(buffer);
    if (err == E_OK && recreate)
        replay->early_read = replay->late_read = 0;
    return err;
}

err_t xfrm_replay_remove(struct xfrm_datapath *dp)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[2 * NFT_BATCH_MIN];
    char table[NFT_NAME_MAX];
    struct nft_batch b;
    struct bytes batch;
    uint32_t families = 0, last_seq;
    replay_rules_table(&dp->site, table);
    err_t err = nft_table_families(dp->nft, table, &families);
    if (err != E_OK || families == 0)
        return err;
    nft_batch_begin(&b, buffer, sizeof(buffer), netlink_socket_next_seq(dp->nft));
    replay_rules_remove(&b, &dp->site, table);
    err = nft_batch_finish(&b, &batch, &last_seq);
    return err == E_OK ? netlink_socket_batch(dp->nft, batch, last_seq) : err;
}

/* Without force, an intact table is left alone until a key is due. */
static err_t update_rules(struct xfrm_datapath *dp, bool force)
{
    struct xfrm_replay *replay = &dp->replay;
    if (replay->plan.count == 0) {
        xfrm_replay_read(dp);
        const err_t err = replay->is_absent ? E_OK : xfrm_replay_remove(dp);
        replay->is_absent = err == E_OK;
        replay->installed = false;
        return err;
    }
    const enum nft_table_state state =
        replay->installed ? nft_table_check(&replay->table, dp->nft) : NFT_TABLE_UNKNOWN;
    const bool is_intact = state == NFT_TABLE_INTACT && replay->has_ipv6 == replay->plan.ipv6;
    if (is_intact && !force && !replay_rules_are_due(&replay->plan, clock_mono_ms(&clock_system)))
        return E_OK;
    err_t err = is_intact ? commit_rules(dp, false) : E_STALE;
    if (err != E_OK)
        err = commit_rules(dp, true);
    if (state == NFT_TABLE_CHANGED && err == E_OK)
        event(DATAPATH_STATE, "xfrm", "the anti-replay rules were changed externally; restored");
    replay->installed = err == E_OK;
    replay->is_absent = false;
    replay->has_ipv6 = replay->plan.ipv6;
    return err;
}

void xfrm_replay_on_clock_set(struct xfrm_datapath *dp)
{
    for (size_t i = 0; i < dp->replay.plan.count; i++)
        dp->replay.plan.keys[i].tag = 0;
    xfrm_replay_raise(dp);
}

void xfrm_replay_on_timer(struct xfrm_datapath *dp)
{
    struct xfrm_replay *replay = &dp->replay;
    uint64_t expirations;
    IGNORE(read(replay->timer, &expirations, sizeof(expirations))); /* Their number does not matter. */
    if (replay->clock != NULL && sequence_clock_status(replay->clock).failed)
        dp->base.fault = counter_fault;
    else if (dp->base.fault == counter_fault)
        dp->base.fault = NULL;
    if (replay->installed && replay_rules_are_due(&replay->plan, clock_mono_ms(&clock_system)) &&
        update_rules(dp, false) != E_OK)
        dp->base.stale = true; /* The pass reports the error. */
}

/* ---- The plan ---- */

/* The thread and the timer exist only while a key needs them. */
static err_t follow_plan(struct xfrm_datapath *dp)
{
    struct xfrm_replay *replay = &dp->replay;
    const bool is_needed = replay->plan.count != 0;
    const struct itimerspec period = {{.tv_sec = is_needed ? UPKEEP_S : 0},
                                      {.tv_sec = is_needed ? UPKEEP_S : 0}};
    if (is_needed == (replay->clock != NULL))
        return E_OK;
    if (timerfd_settime(replay->timer, 0, &period, NULL) != 0)
        return E_IO;
    if (is_needed)
        return sequence_clock_open(&dp->site, &replay->clock);
    sequence_clock_free(replay->clock, 0);
    replay->clock = NULL;
    if (dp->base.fault == counter_fault)
        dp->base.fault = NULL;
    return E_OK;
}

err_t xfrm_replay_open(struct xfrm_datapath *dp)
{
    dp->replay.timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (dp->replay.timer < 0)
        return E_IO;
    replay_rules_table(&dp->site, dp->replay.table.name);
    /* The file may be from another boot, but then the kernel has no SAs of the previous run. */
    if (dp->kernel.sa_count != 0 && replay_plan_load(&dp->replay.plan, dp->config) != E_OK)
        event(DATAPATH_ERROR, "xfrm", "cannot read the anti-replay times of the previous run");
    const err_t err = follow_plan(dp);
    xfrm_replay_raise(dp);
    return err;
}

void xfrm_replay_close(struct xfrm_datapath *dp)
{
    struct xfrm_replay *replay = &dp->replay;
    if (dp->base.keep && replay->installed)
        IGNORE(update_rules(dp, true)); /* Without it, the elements only run out sooner. */
    sequence_clock_free(replay->clock, dp->base.keep ? DATAPATH_HANDOVER_LEAD_MS : 0);
    if (replay->timer >= 0)
        close(replay->timer);
}

err_t xfrm_replay_apply(struct xfrm_datapath *dp, const struct datapath_state *state)
{
    struct xfrm_replay *replay = &dp->replay;
    snprintf(replay->group, sizeof(replay->group), "%s", state->group != NULL ? state->group : "");
    if (dp->base.inherited) /* Without a plan, the rules of the previous run are better than none. */
        return replay->plan.count != 0 ? update_rules(dp, false) : E_OK;
    const bool changed = replay_plan_update(&replay->plan, state, &dp->kernel,
                                            (dp->parts & NFT_PART_IPV6) != 0, clock_mono_ms(&clock_system));
    if (changed && replay_plan_save(&replay->plan, dp->config) != E_OK)
        event(DATAPATH_ERROR, "xfrm", "cannot save the anti-replay times for the next agent process");
    const err_t err = follow_plan(dp);
    return err == E_OK ? update_rules(dp, changed) : err;
}

/* oracle_keys.c - members talk, never return to a predecessor, and reopen no replay window and no nonce.
 * Every member sends one packet to every other member each second. */
#include <stdlib.h>

#include "tests/sim/product/one_cluster/estate.h"

enum {
    DROPS_LOOK_S = 5,         /* gm-agent asks its data path for dropped packets this often. */
    REPLAY_SLACK_US = 500000, /* A restarted member learns the pseudotime with this error at most. */
    STEADY_MS = 15000,        /* Members that have talked for this long have usually converged. */
};

static struct known_tek *known_tek(struct estate *e, uint32_t spi)
{
    for (size_t i = e->tek_count; i-- > 0;)
        if (e->teks[i].spi == spi)
            return &e->teks[i];
    EXPECT(e, "bounded keys", e->tek_count < KEYS_MAX, "there are more than %d TEKs", KEYS_MAX);
    e->teks[e->tek_count].spi = spi;
    return &e->teks[e->tek_count++];
}

void keys_note_state(struct estate *e, const struct sim_server *s)
{
    int cluster = e->machines[s->index].cluster;
    const struct ks_group *group = ks_state_group_by_name(cluster_state(s->cluster), SIM_GROUP);
    if (group == NULL || cluster == NONE)
        return;
    for (size_t i = 0; i < group->record.tek_count; i++)
        known_tek(e, group->record.teks[i].spi)->clusters |= 1U << cluster;
    for (size_t i = 0; i < group->record.runway_count; i++)
        known_tek(e, group->record.runway[i].spi)->clusters |= 1U << cluster;
}

void keys_registered(struct branch *b, int cluster)
{
    struct estate *e = b->estate;
    EXPECT(e, "succession", (b->left >> cluster & 1) == 0,
           "member %d registers with cluster %d after it has moved to a successor", b->index, cluster);
    EXPECT(e, "rehearsal", !e->clusters[cluster]->rehearsal, "member %d registers with it", b->index);
    if ((e->clusters[cluster]->predecessors & ~b->left) != 0)
        tally("case", "a member moved to a successor");
    b->cluster = cluster;
    b->left |= e->clusters[cluster]->predecessors;
}

static bool accepts(const struct branch *b, const struct known_tek *tek)
{
    for (size_t i = 0; i < b->accept_count; i++)
        if (b->accepts[i] == tek)
            return true;
    return false;
}

/* A key that a successor has inherited is also the successor's. */
static void check_origin(const struct branch *b, const struct known_tek *tek)
{
    struct estate *e = b->estate;
    bool in_production = false;
    EACH (cluster, tek->clusters)
        in_production |= !e->clusters[cluster]->rehearsal;
    EXPECT(e, "rehearsal", in_production, "member %d installs its key %08x", b->index, tek->spi);
    EXPECT(e, "succession", (tek->clusters & ~b->left) != 0,
           "member %d installs key %08x of the clusters %#x after it has moved to a successor", b->index,
           tek->spi, tek->clusters);
}

/* A counter-mode nonce is a sender ID and a counter, and only one process knows the counter. */
static void check_sender_id(const struct branch *b, uint32_t spi, uint32_t sid)
{
    struct estate *e = b->estate;
    for (size_t i = 0; i < e->sender_id_count; i++) {
        const struct sender_id_use *use = &e->sender_ids[i];
        if (use->spi != spi || use->sid != sid)
            continue;
        EXPECT(e, "nonce", use->branch == b->index && use->boots == b->host.boots,
               "member %d sends with sender ID %u under key %08x, as member %d has done", b->index, sid, spi,
               use->branch);
        return;
    }
    if (e->sender_id_count == SENDER_IDS_MAX)
        abort();
    e->sender_ids[e->sender_id_count++] = (struct sender_id_use){spi, sid, b->host.boots, b->index};
}

void keys_installed(struct branch *b, const struct datapath_state *state)
{
    struct known_tek *teks[TEK_TABLE_MAX];
    bool counts = state->out != NULL && tek_is_counter_mode(state->out);
    for (size_t i = 0; i < state->in_count; i++) {
        teks[i] = known_tek(b->estate, state->in[i]->spi);
        teks[i]->is_cbc = !tek_is_counter_mode(state->in[i]);
        if (!accepts(b, teks[i]))
            check_origin(b, teks[i]);
        EXPECT(b->estate, "replay", state->in_lead_us[i] + REPLAY_SLACK_US >= teks[i]->kept_lead_us[b->index],
               "member %d has lost its lead under key %08x in a power failure", b->index, teks[i]->spi);
        teks[i]->kept_lead_us[b->index] = 0;
    }
    for (b->accept_count = 0; b->accept_count < state->in_count; b->accept_count++)
        b->accepts[b->accept_count] = teks[b->accept_count];
    bool sends = state->out != NULL && (!counts || state->sid_count > 0);
    b->sends = sends ? known_tek(b->estate, state->out->spi) : NULL;
    for (size_t i = 0; counts && i < state->sid_count; i++)
        check_sender_id(b, state->out->spi, state->sids[i]);
    if (b->estate->has_default_replay)
        replay_expect_default(&b->host);
    sim_trace(b->host.sim, "member %d: sends with %08x of the clusters %#x, accepts %zu keys", b->index,
              sends ? b->sends->spi : 0, sends ? b->sends->clusters : 0, b->accept_count);
}

static uint32_t window_ms(const struct branch *b, const struct known_tek *tek)
{
    return b->host.replay.clock.set ? replay_terms(&b->host, tek->spi)->window_ms : 0;
}

static struct sent_packet next_packet(const struct branch *b)
{
    return (struct sent_packet){b->sends, replay_time_us(&b->host, b->sends->spi)};
}

static long long skew_ms(const struct branch *to, struct sent_packet packet)
{
    return (long long)(packet.pseudotime_us - replay_time_us(&to->host, packet.tek->spi)) / 1000;
}

static bool is_in_window(const struct branch *to, struct sent_packet packet)
{
    return replay_passes(&to->host, packet.tek->spi, packet.pseudotime_us);
}

/* Nothing records how far the clock had got, so a member cannot learn afterwards of a pause that it had not noticed.
 * It must keep the lead that it had under each key. */
void keys_lose_power(const struct branch *b)
{
    for (size_t i = 0; i < b->estate->tek_count; i++)
        b->estate->teks[i].latest_us[b->index] = 0;
    for (size_t i = 0; i < b->accept_count; i++)
        b->accepts[i]->kept_lead_us[b->index] = b->host.replay.keys[i].lead_us;
}

/* An attacker has recorded every packet, and replays all of them all the time. */
static void check_replay(const struct branch *b, struct known_tek *tek)
{
    struct estate *e = b->estate;
    uint64_t *latest_us = &tek->latest_us[b->index], now_us = replay_checked_time_us(&b->host, tek->spi);
    if (now_us + REPLAY_SLACK_US >= *latest_us) {
        *latest_us = now_us > *latest_us ? now_us : *latest_us;
        return;
    }
    for (const struct sent_packet *p = e->packets; p < e->packets + e->packet_count; p++) {
        bool has_left = p->pseudotime_us + 1000 * (uint64_t)window_ms(b, tek) + REPLAY_SLACK_US < *latest_us;
        EXPECT(e, "replay", p->tek != tek || !has_left || !is_in_window(b, *p),
               "member %d accepts a packet under key %08x that had left its window: its pseudotime went back "
               "by %llu ms",
               b->index, tek->spi, (unsigned long long)(*latest_us - now_us) / 1000);
    }
}

bool keys_all_talk(const struct estate *e, unsigned branches, char why[WHY_MAX])
{
    EACH (i, branches) {
        const struct branch *from = &e->branches[i];
        if (from->sends == NULL) {
            snprintf(why, WHY_MAX, "member %u has no key to send with (%.96s)", i,
                     from->host.agent.stats.failure);
            return false;
        }
        EACH (j, branches) {
            const struct branch *to = &e->branches[j];
            if (!accepts(to, from->sends))
                snprintf(why, WHY_MAX, "member %u of cluster %d lacks key %08x of member %u of cluster %d", j,
                         to->cluster, from->sends->spi, i, from->cluster);
            else if (!is_in_window(to, next_packet(from)))
                snprintf(why, WHY_MAX, "the pseudotimes of members %u and %u differ by %lld ms", i, j,
                         skew_ms(to, next_packet(from)));
            else
                continue;
            return false;
        }
    }
    return true;
}

unsigned keys_untimely(const struct branch *to)
{
    unsigned set = 0;
    EACH (i, branches_all(to->estate)) {
        const struct branch *from = &to->estate->branches[i];
        if (from->sends != NULL && accepts(to, from->sends) && !is_in_window(to, next_packet(from)))
            set |= 1U << i;
    }
    return set;
}

static bool hears(const struct branch *to, const struct branch *from)
{
    return branch_is_active(to) && branch_is_active(from) && from->sends != NULL &&
           !net_is_cut(to->host.sim, sim_member_end(from->index), sim_member_end(to->index));
}

/* The data path reports packets with an unknown SPI. */
static void report_unknown_spi(struct estate *e, struct branch *to)
{
    unsigned unknown = 0;
    EACH (i, branches_all(e))
        if (hears(to, &e->branches[i]) && !accepts(to, e->branches[i].sends))
            unknown |= 1U << i;
    if (unknown != 0)
        host_step(&to->host, (struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI,
                                                  .spi = e->branches[draw_one(e, unknown)].sends->spi});
}

/* Members that send with the same key correct each other's time, even if they are not steady. */
static void receive_traffic(struct estate *e, struct branch *to)
{
    const uint64_t now_ms = e->sim->now_ms;
    EACH (i, branches_all(e) & ~(1U << to->index)) {
        const struct branch *from = &e->branches[i];
        if (hears(to, from))
            replay_receive(&from->host, &to->host);
        const bool awaits_notice = hears(to, from) && from->sends == to->sends &&
                                   replay_terms(&to->host, to->sends->spi)->format == REPLAY_IN_SEQUENCE &&
                                   replay_drops(&from->host, &to->host);
        if (!awaits_notice || to->late_ms[i] == 0)
            to->late_ms[i] = awaits_notice ? now_ms : 0;
        /* The fault can have occurred just after the previous look. */
        EXPECT(e, "time notice", !awaits_notice || now_ms < to->late_ms[i] - LOOK_MS + TIME_NOTICE_MS,
               "member %d still drops the packets of member %u as late", to->index, i);
    }
}

void keys_look(struct estate *e)
{
    char why[WHY_MAX];
    EACH (i, branches_all(e)) {
        struct branch *b = &e->branches[i];
        receive_traffic(e, b);
        if (!branch_is_active(b))
            continue;
        replay_sample(&b->host);
        if (b->sends != NULL && window_ms(b, b->sends) != 0 && e->packet_count < PACKETS_MAX)
            e->packets[e->packet_count++] = next_packet(b);
        for (size_t k = 0; k < b->accept_count; k++)
            if (window_ms(b, b->accepts[k]) != 0)
                check_replay(b, b->accepts[k]);
        if (b->accept_count > 0 && (e->sim->now_ms / LOOK_MS + i) % DROPS_LOOK_S == 0)
            report_unknown_spi(e, b);
    }
    EXPECT(e, "undisturbed", !e->undisturbed || keys_all_talk(e, branches_all(e), why), "%s", why);
}

/* To save time, most calls return once the members talk steadily. The others watch until after the deadline. */
void expect_talk(struct estate *e, const char *when)
{
    char why[WHY_MAX];
    uint64_t deadline_ms = e->sim->now_ms + TALK_WITHIN_MS, since_ms = e->sim->now_ms;
    uint64_t end_ms = e->cluster_count > 1 && draw(e, 8) == 0 ? deadline_ms + STEADY_MS : 0;
    while (e->sim->now_ms < since_ms + STEADY_MS || e->sim->now_ms < end_ms) {
        run_during(e, LOOK_MS);
        if (keys_all_talk(e, branches_all(e), why))
            continue;
        since_ms = e->sim->now_ms;
        EXPECT(e, "talk", since_ms < deadline_ms, "%d s after %s, %s", TALK_WITHIN_MS / 1000, when, why);
    }
}

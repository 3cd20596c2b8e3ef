/* upstream_member.c - members of either key server, and what they read of each other. */
#include "storage/crc32c.h"
#include "tests/sim/upstream/upstream_sim.h"

bool is_lost(struct sim *s, struct sim_lost *lost, struct bytes datagram)
{
    uint32_t sum = crc32c(0, datagram);
    for (size_t i = 0; i < lost->count && i < ARRAY_LEN(lost->sums); i++)
        if (lost->sums[i] == sum)
            return false;
    if (below(s, 5) != 0)
        return false;
    lost->sums[lost->count++ % ARRAY_LEN(lost->sums)] = sum;
    return true;
}

enum { LAST_MS = 2000, RETRANSMISSIONS_MS = 20000 };

static struct rig *server_of(const struct sim *s, bool here)
{
    return here ? s->here : s->there;
}

/* Like gm-agent, the member registers again before its last TEK or its KEK expires, and repeatedly while it has no KEK. */
static void plan(struct sim *s, struct sim_member *m)
{
    const struct tek_entry *tek = tek_table_longest(&m->teks, s->now_ms);
    uint64_t end_ms = tek != NULL ? tek->expires_ms : s->now_ms;
    if (m->kek_expires_ms < end_ms)
        end_ms = m->kek_expires_ms;
    m->register_ms = end_ms > s->now_ms + 61000 ? end_ms - 60000 : s->now_ms + 5000;
}

void member_move(struct sim *s, struct sim_member *m, bool here)
{
    m->first_here = here;
    m->register_ms = s->now_ms + below(s, 2000);
}

/* Unlike member_pull, this accepts a registration without a KEK, which a server without quorum gives once the KEK has expired. */
static err_t pull(struct rig *rig, struct rig_member *m)
{
    err_t err = E_OK;
    member_pull_start(rig, m, 3333);
    while (err == E_OK && m->pull.state != PULL_M_DONE)
        err = member_get(rig, m) ? member_pull_step(rig, m) : E_TIMEOUT;
    if (err == E_OK && (m->pull.policy.has_kek || rig->contact != CONTACT_MINORITY))
        member_take_keys(m);
    return err;
}

static uint32_t waiting_spi(const struct sim *s, const struct sim_member *m)
{
    const struct tek_entry *newest = tek_table_longest(&m->teks, s->now_ms);
    return newest != NULL && newest->send_from_ms > s->now_ms ? newest->tek.spi : 0;
}

static void enrol(struct sim *s, struct sim_member *m)
{
    struct rig *rig = server_of(s, m->first_here);
    struct rig_member fresh;
    member_init(rig, &fresh, MEMBER_NET, (uint8_t)(MEMBER_FIRST + m->index), RIG_PSK);
    while (member_get(rig, &fresh)) /* rekeys to whom it was before */
        ;
    err_t err = member_phase1(rig, &fresh);
    if (err == E_OK)
        err = pull(rig, &fresh);
    if (err != E_OK) {
        say(s, "member %u is refused %s: %s", m->index, m->first_here ? "here" : "there", err_text(err));
        member_close(&fresh);
        m->register_ms = s->now_ms + 2000;
        return;
    }
    member_close(&m->m);
    m->m = fresh;
    if (m->here != m->first_here)
        m->moved_spi = waiting_spi(s, m);
    m->here = m->first_here;
    m->by_minority = m->here && s->now_ms < s->minority_until_ms;
    m->forgotten = false;
    m->kek_expires_ms = s->now_ms + 1000 * (uint64_t)m->m.pull.policy.kek.lifetime_s;
    s->registrations++;
    tek_table_register(&m->teks, &m->m.pull.policy, s->now_ms);
    say(s, "member %u registers %s: %zu keys, the last %08x in %u s", m->index, m->here ? "here" : "there",
        m->m.pull.policy.tek_count, m->m.pull.policy.teks[m->m.pull.policy.tek_count - 1].spi,
        m->m.pull.policy.activation_s);
    if (m->settled_ms == 0)
        m->settled_ms = s->now_ms;
    plan(s, m);
}

static void take(struct sim *s, struct sim_member *m, const struct push_received *push)
{
    say(s, "member %u hears rekey %u: %zu deleted, %zu new, in use in %u s", m->index, push->seq,
        push->delete_count, push->has_policy ? push->policy.tek_count : 0, push->policy.activation_s);
    for (size_t i = 0; i < push->delete_count; i++) {
        const struct push_delete *del = &push->deletes[i];
        if (del->protocol == SAT_ESP && del->all) {
            tek_table_clear(&m->teks);
            m->settled_ms = 0;
        } else if (del->protocol == SAT_ESP) {
            tek_table_retire(&m->teks, del->tek_spi, 1000 * TEK_DELETED_KEEP_S_MIN, s->now_ms);
        }
    }
    if (push->has_policy)
        tek_table_rekey(&m->teks, &push->policy, s->now_ms);
    if (push->has_policy && push->policy.has_kek)
        m->kek_expires_ms = s->now_ms + 1000 * (uint64_t)push->policy.kek.lifetime_s;
    plan(s, m);
    if (push_deletes_kek(push, m->m.push.kek.spi) || push_member_missed(&m->m.push, push->seq) ||
        m->settled_ms == 0)
        m->register_ms = s->now_ms + below(s, 5000);
}

static void hear(struct sim *s, struct sim_member *m)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    struct push_received push = {0};
    err_t err = push_member_open_message(&m->m.push, m->m.got, plain, &push);
    uint32_t seq = push.seq;
    if (err == E_OK) {
        take(s, m, &push);
        err = push_member_accept(&m->m.push, &push);
    }
    push_received_close(&push);
    if (err != E_OK && err != E_REPLAY)
        return;
    if (m->m.ack_key.mode != KEK_ACK_NONE)
        member_send_ack(server_of(s, m->here), &m->m, seq);
    push_ack_key_close(&m->m.ack_key);
    if (m->m.push.kek.ack != KEK_ACK_NONE)
        assert_ok(push_ack_key_derive(&m->m.ack_key, &m->m.push.kek));
}

/* A retransmission overstates a TEK's lifetime. A member that sends with the TEK in that extra time can lose traffic
 * until every member has the next one ("Timing" in docs/protocols/gdoi.md, "Limitations" in docs/cisco/migrate.md). */
static void note_overdue_tek(const struct sim *s, struct sim_member *m)
{
    struct rig *rig = server_of(s, m->here);
    const struct tek_entry *out = tek_table_out(&m->teks);
    const struct tek_record *tek =
        out != NULL ? timeline_record(&rig->state.groups[0]->record, out->tek.spi) : NULL;
    if (tek != NULL && rig_wall(rig) + LAST_MS >= tek_end_ms(tek) &&
        rig_wall(rig) < tek_end_ms(tek) + RETRANSMISSIONS_MS && out->expires_ms >= s->now_ms + LAST_MS)
        m->overdue_ms = s->now_ms;
}

static bool was_overdue(const struct sim *s, const struct sim_member *m)
{
    return m->overdue_ms != 0 && s->now_ms < m->overdue_ms + RETRANSMISSIONS_MS;
}

void member_act(struct sim *s, struct sim_member *m)
{
    while (m->m.registered && member_get(server_of(s, m->here), &m->m))
        if (m->m.in[18] == EXCHANGE_PUSH && !is_lost(s, &m->lost, m->m.got))
            hear(s, m);
    if (m->register_ms <= s->now_ms)
        enrol(s, m);
    tek_table_advance(&m->teks, s->now_ms);
    note_overdue_tek(s, m);
}

static bool reads(const struct sim_member *m, uint32_t spi)
{
    for (size_t i = 0; i < m->teks.count; i++)
        if (m->teks.entries[i].tek.spi == spi)
            return true;
    return false;
}

static const char *side_name(const struct sim *s, const struct sim_member *m)
{
    return !m->here ? "upstream" : s->follows ? "following" : "leading";
}

/* Describes a TEK as the member's server sees it. */
static const char *tek_state(const struct sim *s, const struct sim_member *m, uint32_t spi)
{
    struct rig *rig = server_of(s, m->here);
    const struct ks_group *group = rig->state.groups[0];
    const struct tek_record *tek = timeline_record(&group->record, spi);
    if (tek == NULL)
        return "deleted";
    if (group->keys.schedules[tek - group->record.teks].delete_early)
        return "withdrawn";
    return group->keys.schedules[tek - group->record.teks].activate_ms > rig_wall(rig) ? "waiting" : "active";
}

/* True if the member's server has taken the TEK before one that expires earlier. */
static bool is_out_of_order(const struct sim *s, const struct sim_member *m, uint32_t spi)
{
    const struct group_record *group = &server_of(s, m->here)->state.groups[0]->record;
    const struct tek_record *tek = timeline_record(group, spi);
    return tek != NULL && tek + 1 < group->teks + group->tek_count && tek_end_ms(tek + 1) < tek_end_ms(tek);
}

void check_members(struct sim *s)
{
    for (unsigned a = 0; a < MEMBERS && s->now_ms >= s->gap_until_ms; a++) {
        const struct sim_member *from = &s->members[a];
        const struct tek_entry *out = tek_table_out(&from->teks);
        if (from->forgotten || from->settled_ms == 0 || out == NULL || out->expires_ms < s->now_ms + LAST_MS)
            continue; /* without a successor all give it up, within a second or two */
        for (unsigned b = 0; b < MEMBERS; b++) {
            const struct sim_member *to = &s->members[b];
            /* A registration does not postpone a waiting TEK, so a member that has moved still switches with its previous side. */
            const bool crosses_sides = from->here != to->here || out->tek.spi == from->moved_spi;
            if (to->forgotten || to->settled_ms == 0 || (crosses_sides && s->now_ms < s->apart_until_ms))
                continue;
            s->pairs++;
            if (!reads(to, out->tek.spi) && !was_overdue(s, from))
                FAIL(s, "read", "member %u (%s) sends with %s TEK %08x, which member %u (%s) lacks%s", a,
                     side_name(s, from), tek_state(s, from, out->tek.spi), out->tek.spi, b, side_name(s, to),
                     is_out_of_order(s, to, out->tek.spi) ? "; its server has it out of order" : "");
        }
    }
}

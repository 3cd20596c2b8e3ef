/* keys_member.c - members: what they do with keys that they are told, and what they can read of each other. */
#include "cluster/keys/key_download.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/state/ks_claim.h"
#include "tests/sim/keys/keys_sim.h"

static void plan_register(struct sim *s, struct member *m, uint64_t at_ms)
{
    if (at_ms < m->register_ms)
        m->register_ms = at_ms;
    (void)s;
}

/* As gm_schedule.c: before the last key ends, and before the KEK does. */
static void plan_next(struct sim *s, struct member *m)
{
    const struct tek_entry *tek = tek_table_longest(&m->teks, s->now_ms);
    uint64_t at_ms = UINT64_MAX;
    m->register_ms = UINT64_MAX;
    if (tek != NULL)
        at_ms = tek->expires_ms - (60000 < tek->tek.lifetime_s * 333u ? 60000 : tek->tek.lifetime_s * 333u);
    if (m->has_kek && m->kek_end_ms - 60000 < at_ms)
        at_ms = m->kek_end_ms - 60000;
    plan_register(s, m, at_ms > s->now_ms ? at_ms : s->now_ms + 1000);
}

static void on_policy(struct sim *s, struct member *m, const struct group_policy *policy)
{
    if (policy->has_kek) {
        m->has_kek = true;
        memcpy(m->kek_spi, policy->kek.spi, KEK_SPI_LEN);
        m->kek_end_ms = s->now_ms + 1000 * (uint64_t)policy->kek.lifetime_s;
    }
}

/* What it was told stands before the push that is going on, which comes at once behind the answer. That copy may be lost where the next one
 * comes before the new key's turn. */
static void hear_push(struct sim *s, struct member *m)
{
    struct push *p = &s->push;
    if (p->draft == NULL) {
        FAIL(s, "read", "member %u waits for a push that is over", m->index);
        return;
    }
    uint64_t repeat_ms = s->now_ms + 1000 * (uint64_t)group_of(s)->record.config.retransmit_s;
    p->had[m->index] = repeat_ms >= p->draft->made.activate_ms || below(s, 5) != 0;
    if (p->had[m->index])
        take_push(s, m, p->draft->command.kek_spi, &p->draft->content);
    else if (p->next_ms > repeat_ms)
        p->next_ms = repeat_ms;
}

/* An edit left room for fewer keys than lived, when the push of the newest was over: who registers in that time lacks one that others send on,
 * and may send on the newest before its turn. */
static uint64_t unread_until_ms(const struct sim *s, const struct group_policy *told)
{
    const struct group_record *r = &group_of(s)->record;
    size_t living = 0;
    for (size_t i = 0; i < r->tek_count; i++)
        living += tek_end_ms(&r->teks[i]) > s->now_ms;
    if (s->alike || told->tek_count >= living || s->now_ms >= s->shrunk_ms + SHRUNK_MS)
        return 0;
    return s->shrunk_ms + SHRUNK_MS;
}

/* What is left of the sender ids is for others, or there are none. */
static void wait_for_ids(struct sim *s, struct member *m, const struct addr *addr, err_t err)
{
    struct identity identity = identity_from_addr(addr);
    const struct ks_group *group = group_of(s);
    const struct ks_member *known = ks_group_member(group, &identity);
    unsigned draws = known != NULL && timeline_holds_kek(group, &known->record) ? known->record.draws : 0;
    if (err != E_FULL && err != E_AGAIN)
        return;
    /* No IDs are reserved for a member whose record a rollback has erased. */
    const bool is_forgotten = known == NULL && m->registration != 0;
    if (!m->greedy && draws < 2 && !is_forgotten)
        FAIL(s, "share", "member %u is refused: %s", m->index, err_text(err));
    if (m->waits_since_ms == 0)
        m->waits_since_ms = s->now_ms;
    if (s->now_ms > m->waits_since_ms + WAIT_MAX_MS)
        FAIL(s, "share", "member %u waits since %.0f s", m->index,
             (double)(m->waits_since_ms - s->start_ms) / 1000);
}

/* The planted bug: each time is the first one. */
static void forget_draws(struct sim *s, const struct addr *addr)
{
    struct identity identity = identity_from_addr(addr);
    struct ks_member *known = (struct ks_member *)(uintptr_t)ks_group_member(group_of(s), &identity);
    if (known != NULL)
        known->record.draws = 0;
}

void do_register(struct sim *s, struct member *m)
{
    const struct group_record *r = &group_of(s)->record;
    struct addr addr = addr_v4(10, 2, 2, (uint8_t)(m->index + 1));
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    struct apply_result result;
    struct group_policy policy = {0};
    uint8_t level = m->router ? PEER_FOREIGN : PEER_LEVEL;
    bool follows = tek_limit_defers_to_push(group_of(s), level, s->now_ms);
    c.u.member_admitted =
        (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                    .identity = identity_from_addr(&addr),
                                                    .endpoint = {addr, 848},
                                                    .sid_request = (uint16_t)(1 + m->index % 3),
                                                    .offered_generation = r->generation,
                                                    .offered_seq = r->seq - (follows ? 1 : 0)},
                                     .proof = PROOF_PSK,
                                     .proof_tag = ks_claim_tag(&s->state, PROOF_PSK, &addr),
                                     .peer_level = level};
    if (strcmp(s->plant, "share") == 0)
        forget_draws(s, &addr);
    err_t err = apply(s, &c, &result);
    wait_for_ids(s, m, &addr, err);
    if (err == E_OK)
        err = key_download_build(&s->state, result.group, &s->wrap, result.member, level, CONTACT_WHOLE,
                                 s->now_ms, &policy);
    if (err != E_OK) {
        say(s, "member %u is refused: %s", m->index, err_text(err));
        m->register_ms = s->now_ms + 2000 + below(s, 3000);
        return;
    }
    m->waits_since_ms = 0;
    m->seq = c.u.member_admitted.registered.offered_seq;
    m->late = false;
    m->unread_until_ms = unread_until_ms(s, &policy);
    if (strcmp(s->plant, "untold") == 0 && policy.tek_count > 1) {
        policy.teks[0] = policy.teks[policy.tek_count - 1];
        policy.tek_count = 1;
    }
    m->early_spi =
        r->config.reserve_s != 0 && policy.tek_count > 2 ? policy.teks[policy.tek_count - 2].spi : 0;
    m->sid_bits = policy.sid_bits;
    m->sid_count = (uint16_t)policy.sid_count;
    m->first_sid = policy.sid_count > 0 ? policy.sids[0] : 0;
    m->registration = ++s->registrations;
    on_policy(s, m, &policy);
    tek_table_register(&m->teks, &policy, s->now_ms);
    for (size_t i = 0; i < m->teks.count && m->router; i++)
        m->teks.entries[i].deleted |=
            m->teks.entries[i].receive_only; /* not told any more: no key to send on */
    say(s, "member %u registers: %zu keys%s, the last in %u s, ids %u+%u", m->index, policy.tek_count,
        follows ? " before a push" : "", policy.activation_s, m->first_sid, m->sid_count);
    if (m->settled_ms == UINT64_MAX)
        m->settled_ms = s->now_ms;
    plan_next(s, m);
    if (m->greedy)
        m->register_ms = s->now_ms + STEP_MS;
    group_policy_close(&policy);
    if (follows)
        hear_push(s, m);
}

void restart(struct sim *s, struct member *m)
{
    tek_table_clear(&m->teks);
    m->has_kek = false;
    m->settled_ms = UINT64_MAX;
    m->register_ms = s->now_ms + below(s, 4000);
    m->up = true;
}

static void take_deletes(struct sim *s, struct member *m, const struct push_content *content)
{
    for (size_t i = 0; i < content->delete_count; i++) {
        const struct push_delete *del = &content->deletes[i];
        if (del->protocol == SAT_ESP && del->all) {
            tek_table_clear(&m->teks);
            m->settled_ms = UINT64_MAX;
        } else if (del->protocol == SAT_ESP && m->router) {
            tek_table_delete(&m->teks, del->tek_spi);
        } else if (del->protocol == SAT_ESP) {
            tek_table_retire(&m->teks, del->tek_spi, 1000 * TEK_DELETED_KEEP_S_MIN, s->now_ms);
        }
    }
    for (size_t i = 0; i < content->delete_count; i++) {
        const struct push_delete *del = &content->deletes[i];
        if (del->protocol != 0 || (!del->all && memcmp(del->kek_spi, m->kek_spi, KEK_SPI_LEN) != 0))
            continue;
        m->has_kek = false;
        m->register_ms = s->now_ms + below(s, JITTER_MS) + below(s, REGISTER_MS);
    }
    tek_table_advance(&m->teks, s->now_ms);
}

void take_push(struct sim *s, struct member *m, const uint8_t *kek_spi, const struct push_content *content)
{
    if (!m->up || !m->has_kek || memcmp(m->kek_spi, kek_spi, KEK_SPI_LEN) != 0 || content->seq <= m->seq)
        return;
    m->seq = content->seq;
    m->late = m->late && (content->delete_count == 0 || content->deletes[0].protocol != SAT_ESP);
    take_deletes(s, m, content);
    if (content->policy == NULL)
        return;
    on_policy(s, m, content->policy);
    tek_table_rekey(&m->teks, content->policy, s->now_ms);
    if (m->has_kek && m->settled_ms != UINT64_MAX)
        plan_next(s, m);
}

/* ---- what must hold ---- */

/* What the member sends on; NULL: nothing. */
static const struct tek_entry *sent_on(const struct sim *s, const struct member *m)
{
    const struct tek_entry *first = NULL;
    if (!m->router)
        return tek_table_out(&m->teks);
    for (size_t i = 0; i < m->teks.count; i++) {
        const struct tek_entry *e = &m->teks.entries[i];
        bool ends = e->expires_ms <= s->now_ms + 1000 * ROUTER_CHANGE_S;
        if (e->expires_ms <= s->now_ms || e->deleted)
            continue;
        if (first == NULL || (first->expires_ms <= s->now_ms + 1000 * ROUTER_CHANGE_S && !ends) ||
            (!ends && e->expires_ms < first->expires_ms))
            first = e;
    }
    return first;
}

static bool reads(const struct member *m, uint32_t spi)
{
    for (size_t i = 0; i < m->teks.count; i++)
        if (m->teks.entries[i].tek.spi == spi)
            return true;
    return false;
}

/* Who sent on the key with this id; NULL: nobody. It stands mostly where it was found the last time. */
static const struct sender *sender_of(struct sim *s, uint32_t spi, uint32_t sid)
{
    uint16_t *place = &s->places[(spi + sid * 2654435761u) % SENDERS];
    const struct sender *last = &s->senders[*place];
    if (*place < s->sender_count && last->spi == spi && last->sid == sid)
        return last;
    for (size_t i = 0; i < s->sender_count; i++)
        if (s->senders[i].spi == spi && s->senders[i].sid == sid)
            return &s->senders[*place = (uint16_t)i];
    return NULL;
}

static void check_nonce(struct sim *s, const struct member *m, const struct tek_entry *out)
{
    for (uint32_t id = m->first_sid; id < m->first_sid + m->sid_count; id++) {
        const struct sender *found = sender_of(s, out->tek.spi, id);
        if (found != NULL && found->registration != m->registration)
            FAIL(s, "nonce", "member %u sends on %08x with id %u, which registration %u got too", m->index,
                 out->tek.spi, id, found->registration);
        if (found == NULL) /* round and round: the oldest are over */
            s->senders[s->sender_count < SENDERS ? s->sender_count++ : below(s, SENDERS)] =
                (struct sender){out->tek.spi, id, m->registration};
    }
}

/* After a lifetime was made shorter the new key ends before the old one, and a router takes it at once: who missed the first copy cannot
 * read it until the repeat. */
static bool is_hasty(const struct sim *s, const struct member *m, const struct tek_entry *out)
{
    return m->router && out != NULL && s->push.draft != NULL &&
           s->push.draft->command.tek.spi == out->tek.spi;
}

/* A rekey deletes the waiting TEKs. Members without a grace period then reject one that is in use too early, until
 * its sender has received that rekey. */
static bool is_overtaken(const struct sim *s, const struct member *from, const struct member *to,
                         uint32_t spi)
{
    const struct rekey_draft *draft = s->push.draft;
    return spi == from->early_spi && to->router && draft != NULL && !s->push.had[from->index] &&
           timeline_spi_is_listed(draft->made.deletes, draft->made.delete_count, spi);
}

/* A router leaves an expiring TEK even if a group reset has yet to deliver the next one to every member ("Timing" in
 * docs/protocols/gdoi.md). */
static bool outruns_reset(const struct sim *s, const struct member *from, const struct member *to)
{
    const struct tek_entry *active = tek_table_out(&from->teks);
    return from->router && active != NULL && active->expires_ms <= s->now_ms + 1000 * ROUTER_CHANGE_S &&
           s->now_ms < timeline_at(group_of(s), s->now_ms).reset_activate_ms &&
           memcmp(to->kek_spi, from->kek_spi, KEK_SPI_LEN) != 0;
}

/* No registration delivers a deleted TEK, although a member may still await the deletion ("Deleted keys" in
 * docs/protocols/gdoi.md). */
static bool started_during_deletion(const struct sim *s, const struct member *from, const struct member *to,
                                    uint32_t spi)
{
    const struct rekey_draft *draft = s->push.draft;
    return draft != NULL && !s->push.had[from->index] && to->settled_ms >= group_of(s)->rekey.created_ms &&
           s->alike && timeline_spi_is_listed(draft->made.deletes, draft->made.delete_count, spi);
}

static bool is_settled(const struct sim *s, const struct member *m)
{
    return m->up && m->settled_ms != UINT64_MAX && s->now_ms >= s->gap_until_ms;
}

void check(struct sim *s)
{
    for (unsigned a = 0; a < MEMBERS; a++) {
        const struct member *from = &s->members[a];
        const struct tek_entry *out = from->up ? sent_on(s, from) : NULL;
        if (out != NULL && tek_is_counter_mode(&out->tek)) {
            if (from->sid_count == 0)
                FAIL(s, "nonce", "member %u sends on %08x without an id", a, out->tek.spi);
            check_nonce(s, from, out);
        }
        if (!is_settled(s, from) || s->now_ms < from->unread_until_ms || from->late || is_hasty(s, from, out))
            continue;
        if (out == NULL)
            FAIL(s, "read", "member %u has no key to send on", a);
        for (unsigned b = 0; b < MEMBERS && out != NULL; b++) {
            if (!is_settled(s, &s->members[b]) || s->now_ms < s->members[b].unread_until_ms)
                continue;
            s->pairs++;
            if (!reads(&s->members[b], out->tek.spi) &&
                !is_overtaken(s, from, &s->members[b], out->tek.spi) &&
                !started_during_deletion(s, from, &s->members[b], out->tek.spi) &&
                !outruns_reset(s, from, &s->members[b]))
                FAIL(s, "read", "member %u%s sends on %08x, which member %u%s has not", a,
                     from->router ? " (router)" : "", out->tek.spi, b,
                     s->members[b].router ? " (router)" : "");
        }
    }
}

#include <stdlib.h>
#include <string.h>

#include "server/announce/announce_parts.h"

#include "base/ignore.h"

struct link *link_find(struct announcer *a, const struct addr *addr)
{
    for (size_t i = 0; i < a->link_count; i++)
        if (addr_equal(&a->links[i].addr, addr))
            return &a->links[i];
    return NULL;
}

static struct ike_sa *theirs(const struct core *core, const struct link *link)
{
    struct ike_sa *sa = link->theirs != 0 ? ike_table_by_id(&core->gdoi->table, link->theirs) : NULL;
    return sa != NULL && sa->half == NULL && core->now_ms < sa->expires_ms ? sa : NULL;
}

static bool have_own(const struct core *core, const struct link *link)
{
    return link->sa.established && core->now_ms < link->expires_ms;
}

bool link_is_up(const struct core *core, const struct link *link)
{
    return have_own(core, link) || theirs(core, link) != NULL;
}

/* The SA under which it was heard last. 'room' takes one out of the table, and is to be closed. */
static const struct isakmp_sa *current(struct core *core, const struct link *link, struct isakmp_sa *room)
{
    const struct ike_sa *sa = theirs(core, link);
    *room = (struct isakmp_sa){0};
    if (sa == NULL)
        return have_own(core, link) ? &link->sa : NULL;
    ike_sa_open(sa, room);
    return room;
}

static struct ike_path path_to(const struct link *link)
{
    return (struct ike_path){.peer = {link->addr, GDOI_PORT}};
}

bool link_say(struct core *core, struct link *link, struct bytes data)
{
    struct isakmp_sa room;
    struct bytes datagram;
    const struct ike_path path = path_to(link);
    const struct isakmp_sa *sa = current(core, link, &room);
    bool said = sa != NULL && gdoi_notify(core, sa, coop_layout_quorate.notify, data, &datagram) == E_OK;
    if (said)
        gdoi_send(core, &path, datagram);
    isakmp_sa_close(&room);
    return said;
}

static void ask_for_life(struct core *core, struct link *link)
{
    struct isakmp_sa room;
    uint32_t message_id;
    struct writer w = writer_over(core->gdoi->reply, sizeof(core->gdoi->reply));
    const struct ike_path path = path_to(link);
    const struct isakmp_sa *sa = current(core, link, &room);
    link->asked_ms = core->now_ms;
    link->dpd_open = true;
    if (sa != NULL && gdoi_message_id(core, &message_id) == E_OK &&
        informational_dpd(sa, message_id, false, ++link->dpd_seq, &w) == E_OK)
        gdoi_send(core, &path, writer_bytes(&w));
    isakmp_sa_close(&room);
}

/* ---- phase 1 that we begin ---- */

static void end_greeting(struct link *link)
{
    registration_close(&link->greeting->reg);
    secret_wipe(link->greeting, sizeof(*link->greeting));
    free(link->greeting);
    link->greeting = NULL;
}

static void on_computed(struct core *core, uint64_t id, struct mm_job *work);

static void step(struct core *core, struct link *link)
{
    struct greeting *g = link->greeting;
    const struct ike_path path = path_to(link);
    core_wake(core);
    if (g->effects.send)
        gdoi_send(core, &path, g->effects.datagram);
    if (g->effects.compute)
        IGNORE(gdoi_compute(core, g->id, &g->effects.job, on_computed)); /* A timer handles failure. */
    if (!g->effects.done && !g->effects.failed)
        return;
    bool up = g->effects.done;
    if (up) {
        isakmp_sa_close(&link->sa);
        link->sa = g->reg.sa; /* moved */
        secret_wipe(&g->reg.sa, sizeof(g->reg.sa));
        link->heard_ms = core->now_ms;
        link->theirs = 0;
        link->expires_ms = core->now_ms + 1000 * (uint64_t)link->sa.lifetime_s;
    }
    end_greeting(link);
    link->retry_ms = core->now_ms + LINK_PAUSE_MS;
    if (up)
        announce_reached(core, link);
}

static void greet(struct core *core, struct link *link)
{
    struct secret psk = {0};
    struct addr self;
    struct member_terms terms;
    const struct endpoint to = {link->addr, GDOI_PORT};
    const struct identity nobody = {0};
    link->retry_ms = core->now_ms + LINK_PAUSE_MS;
    struct greeting *g = link->greeting = calloc(1, sizeof(*g));
    if (g == NULL)
        return;
    g->ike = core->gdoi->proposals;
    g->id = ++core->gdoi->last_id;
    if (upstream_terms(core, &to, &nobody, &g->ike, &psk, &self, &terms) == E_OK) {
        registration_connect(&g->reg, &terms, core->rng, &to, core->now_ms, &g->effects);
        g->reg.terms.psk = (struct bytes){0}; /* main mode has a copy */
        step(core, link);
    } else {
        end_greeting(link); /* no pre-shared key for it yet */
    }
    secret_close(&psk);
}

static struct link *greeted(struct announcer *a, uint64_t id)
{
    for (size_t i = 0; i < a->link_count; i++)
        if (a->links[i].greeting != NULL && a->links[i].greeting->id == id)
            return &a->links[i];
    return NULL;
}

static void on_computed(struct core *core, uint64_t id, struct mm_job *work)
{
    struct link *link = core->announcer != NULL ? greeted(core->announcer, id) : NULL;
    if (link == NULL)
        return; /* given up meanwhile */
    registration_job_done(&link->greeting->reg, work, core->now_ms, &link->greeting->effects);
    step(core, link);
}

/* ---- what comes under an SA that we began ---- */

static bool is_of(const struct isakmp_sa *sa, const struct isakmp_header *header)
{
    return sa->established && memcmp(sa->cookie_i, header->cookie_i, COOKIE_LEN) == 0 &&
           memcmp(sa->cookie_r, header->cookie_r, COOKIE_LEN) == 0;
}

/* Once for each question: an answer that was recorded says nothing. */
static void announce_alive(struct core *core, const struct addr *from, uint32_t dpd_seq)
{
    struct link *link = core->announcer != NULL ? link_find(core->announcer, from) : NULL;
    if (link == NULL || !link->dpd_open || dpd_seq != link->dpd_seq)
        return;
    link->dpd_open = false;
    link->heard_ms = core->now_ms;
}

static void take(struct core *core, const struct ike_path *path, struct link *link,
                 const struct informational *info)
{
    uint32_t message_id;
    struct writer w = writer_over(core->gdoi->reply, sizeof(core->gdoi->reply));
    if (info->kind == INFO_DPD_REQUEST && gdoi_message_id(core, &message_id) == E_OK &&
        informational_dpd(&link->sa, message_id, true, info->dpd_seq, &w) == E_OK)
        gdoi_send(core, path, writer_bytes(&w));
    else if (info->kind == INFO_DELETE_SA)
        isakmp_sa_close(&link->sa);
    else if (info->kind == INFO_DPD_ACK)
        announce_alive(core, &link->addr, info->dpd_seq);
    else if (info->kind == INFO_NOTIFY && info->notify_type == coop_layout_quorate.notify)
        hear(core, &path->peer.addr, &link->sa, 0, info->data);
}

static bool announce_admit(struct core *core, const struct ike_path *path)
{
    struct link *link = core->announcer != NULL ? link_find(core->announcer, &path->peer.addr) : NULL;
    if (link == NULL)
        return core_rate_allow(core, RATE_VERIFIED, &path->peer.addr);
    uint64_t gone_ms = core->now_ms - link->parts_ms, back = gone_ms * LINK_PARTS_S / 1000;
    if (back != 0) {
        link->parts = back < link->parts ? link->parts - (uint32_t)back : 0;
        link->parts_ms = core->now_ms;
    }
    if (link->parts == LINK_PARTS_MAX)
        return core_rate_allow(core, RATE_VERIFIED, &path->peer.addr); /* which says so */
    link->parts++;
    return true;
}

bool announce_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                       struct bytes datagram)
{
    struct informational info;
    struct link *link = core->announcer != NULL ? link_find(core->announcer, &path->peer.addr) : NULL;
    if (link == NULL)
        return false;
    if (link->greeting != NULL && registration_owns(&link->greeting->reg, header)) {
        registration_receive(&link->greeting->reg, datagram, core->gdoi->plain, core_calendar_s(core),
                             core->now_ms, &link->greeting->effects);
        step(core, link);
        return true;
    }
    if (!is_of(&link->sa, header) || header->exchange != EXCHANGE_INFORMATIONAL)
        return false;
    struct bytes body = bytes_slice(datagram, ISAKMP_HEADER_LEN, datagram.len);
    if (announce_admit(core, path) &&
        informational_open(&link->sa, header, body, core->gdoi->plain, &info) == E_OK)
        take(core, path, link, &info);
    return true;
}

/* ---- those that they begin ---- */

void announce_notice(struct core *core, const struct ike_path *path, const struct isakmp_sa *sa,
                     const struct informational *info)
{
    const struct ike_sa *row = ike_table_find(&core->gdoi->table, sa->cookie_i, sa->cookie_r);
    if (info->kind == INFO_DPD_ACK)
        announce_alive(core, &path->peer.addr, info->dpd_seq);
    else if (announce_admit(core, path))
        hear(core, &path->peer.addr, sa, row != NULL ? row->id : 0, info->data);
}

void link_forget_others(struct core *core, const struct coop_peer_config *peer, const struct link *link)
{
    for (size_t i = 0; i < peer->count; i++) {
        struct link *other = link_find(core->announcer, &peer->addresses[i]);
        struct ike_sa *next;
        for (struct ike_sa *sa = ike_table_of_peer(&core->gdoi->table, &peer->addresses[i]); sa != NULL;
             sa = next) {
            next = sa->peer_next;
            if (other != link || sa->id != link->theirs)
                ike_table_remove(&core->gdoi->table, sa);
        }
        if (other != NULL && (other != link || link->theirs != 0))
            isakmp_sa_close(&other->sa);
    }
}

/* ---- time ---- */

static uint64_t sooner(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

void link_tick(struct core *core, struct link *link, uint64_t *next_ms)
{
    if (link->greeting != NULL) {
        if (registration_wake_ms(&link->greeting->reg) <= core->now_ms) {
            registration_timer(&link->greeting->reg, core->now_ms, &link->greeting->effects);
            step(core, link);
        }
        if (link->greeting != NULL)
            *next_ms = sooner(*next_ms, registration_wake_ms(&link->greeting->reg));
        return;
    }
    if (link_is_up(core, link) && core->now_ms - link->heard_ms >= LINK_DEAD_MS) {
        isakmp_sa_close(&link->sa);
        link->theirs = 0;
    }
    if (!link_is_up(core, link) && core->now_ms >= link->retry_ms)
        greet(core, link);
    else if (link_is_up(core, link) && core->now_ms - link->heard_ms >= LINK_QUIET_MS &&
             core->now_ms - link->asked_ms >= LINK_ASK_MS)
        ask_for_life(core, link);
}

void link_close(struct link *link)
{
    if (link->greeting != NULL)
        end_greeting(link);
    isakmp_sa_close(&link->sa);
}

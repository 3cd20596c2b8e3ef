/* speak.c - announcements made and sent. */
#include <stdlib.h>
#include <string.h>

#include "cluster/keys/key_download.h"
#include "server/announce/announce_parts.h"

uint64_t speak_state(const struct ks_group *group)
{
    return (uint64_t)group->record.generation << 32 | group->record.seq;
}

static void forget(struct said *said)
{
    if (said->octets != NULL)
        secret_wipe(said->octets, said->len);
    free(said->octets);
    *said = (struct said){0};
}

void speak_forget(struct concert *c)
{
    for (size_t i = 0; i < COOP_PEERS_MAX; i++) {
        forget(&c->voices[i].keys);
        forget(&c->voices[i].list);
    }
}

/* Cluster time never goes back, whoever speaks for the cluster, so its microseconds are a number that only grows. */
static uint64_t next_sequence(struct core *core)
{
    uint64_t now = core_cluster_now(core) * 1000;
    struct announcer *a = core->announcer;
    return a->sequence = now > a->sequence ? now : a->sequence + 1;
}

static uint64_t sender_of(const struct core *core)
{
    struct reader r = reader_over(BYTES_OF(core_state(core)->cluster.cluster_id));
    return read_u64(&r);
}

/* As a member would be told them, without the rekey key: that is of our members alone. */
static err_t add_keys(struct core *core, const struct ks_group *group, struct announcement *a,
                      struct writer *w)
{
    struct group_policy *policy = calloc(1, sizeof(*policy));
    if (policy == NULL)
        return E_NO_MEMORY;
    const struct ks_state *state = core_state(core);
    err_t err = key_download_build(state, group, core_wrap_key(core), NULL, PEER_FIRST, CONTACT_WHOLE,
                                   core_cluster_now(core), policy);
    policy->has_kek = false;
    size_t start = w->len;
    if (err == E_OK)
        err = group_policy_encode_sa(policy, NULL, w);
    a->sa = (struct bytes){w->buf + start, w->len - start};
    start = w->len;
    if (err == E_OK)
        err = group_policy_encode_kd(policy, policy->kek.spi, w);
    a->kd = (struct bytes){w->buf + start, w->len - start};
    a->sections |= 1u << COOP_SA | 1u << COOP_KD;
    group_policy_close(policy);
    free(policy);
    return err;
}

static void add_peers(const struct core *core, const struct concert *c, struct announcement *a,
                      struct writer *w)
{
    size_t start = w->len;
    for (size_t i = 0; i < c->config.peer_count; i++) {
        const struct election_peer *p = &c->e.peers[i];
        struct coop_peer peer = {.priority = p->word.priority,
                                 .role = p->heard ? p->word.role : COOP_UNKNOWN,
                                 .status = election_status(p),
                                 .heard_s = p->heard ? (core->now_ms - p->heard_ms) / 1000 : 0};
        announce_map(&c->config.peers[i].addresses[0], peer.address);
        coop_record_encode(&coop_layout_quorate, COOP_PEER, w, &peer);
        a->peers.count++;
    }
    a->peers.raw = (struct bytes){w->buf + start, w->len - start};
    a->sections |= 1u << COOP_PEERS;
}

static struct announcement head_of(const struct core *core, const struct concert *c,
                                   const struct ks_group *group, enum coop_why why)
{
    struct announcement a = {
        .role = election_role(&c->e),
        .priority = c->config.priority,
        .why = why,
        .term = c->e.term,
        .state = speak_state(group),
        .identity_type = group->record.config.identity.type,
        .identity = {group->record.config.identity.data, group->record.config.identity.len}};
    const struct node_record *row = ks_state_node(core_state(core), core_node_id(core));
    announce_map(row != NULL ? &row->address : &core->config->listen.addr, a.address);
    if (c->e.state == ELECTION_PRIMARY)
        memcpy(a.primary, a.address, sizeof(a.primary));
    else if (c->e.state == ELECTION_SECONDARY && !c->e.through)
        memcpy(a.primary, c->e.peers[c->e.primary].word.address, sizeof(a.primary));
    return a;
}

/* The octets of an announcement, in the announcer's room; empty if it cannot be made. told: the list of members is in it; NULL: it is not. */
static struct bytes make(struct core *core, struct concert *c, const struct ks_group *group, size_t peer,
                         const struct election_send *send, struct roster_told *told, bool bars)
{
    static uint8_t parts[WHOLE_MAX]; /* sections */
    struct announcer *a = core->announcer;
    const struct lists *lists = &c->voices[peer].lists;
    struct announcement announcement = head_of(core, c, group, send->why);
    struct writer sections = writer_over(parts, sizeof(parts)), w = writer_over(a->body, sizeof(a->body));
    err_t err = send->whole ? add_keys(core, group, &announcement, &sections) : E_OK;
    if (err == E_STATE || err == E_EXPIRED) /* it has no keys yet, or none any more */
        announcement.sections = 0;
    add_peers(core, c, &announcement, &sections);
    sync_add(core, c, group, peer, &announcement, &sections);
    if (bars)
        bars_add(core, c, &announcement, &sections);
    else if (c->voices[peer].syncs && told == NULL && (send->whole || c->e.state == ELECTION_PRIMARY))
        runway_add(core, group, &announcement, &sections);
    announcement.registered = group->members.count;
    announcement.list = c->members.number;
    announcement.list_heard = lists->theirs.number;
    announcement.sections |= 1u << COOP_SUMMARY | 1u << COOP_LISTS;
    if (told != NULL) {
        *told = roster_tell(&c->members, &coop_layout_quorate, lists->has, core_cluster_now(core), &sections,
                            &announcement);
        announcement.list = told->reaches;
    }
    coop_encode(&coop_layout_quorate, &w, &announcement);
    secret_wipe(parts, sections.len);
    bool made = sections.err == E_OK && (told == NULL || told->reaches != 0);
    return made ? writer_bytes(&w) : (struct bytes){0};
}

/* only: to that address; NULL: to all that it has. */
static void post(struct core *core, struct concert *c, size_t peer, const struct addr *only,
                 struct bytes whole, uint64_t sequence, bool asks)
{
    uint8_t datagram[COOP_PART_OCTETS + 64];
    const struct coop_part head = {.flags = asks ? COOP_ANSWER_WANTED : 0,
                                   .sender = sender_of(core),
                                   .epoch = sequence >> 32,
                                   .counter = sequence & UINT32_MAX};
    const struct coop_peer_config *to = &c->config.peers[peer];
    size_t count = coop_parts_needed(whole.len, COOP_PART_OCTETS);
    for (size_t i = 0; i < to->count; i++) {
        struct link *link = link_find(core->announcer, &to->addresses[i]);
        bool said = link != NULL && (only == NULL || addr_equal(only, &link->addr));
        for (size_t part = 0; part < count && said; part++) {
            struct writer w = writer_over(datagram, sizeof(datagram));
            coop_part_cut(&coop_layout_quorate, &w, &head, whole, COOP_PART_OCTETS, part);
            said = link_say(core, link, writer_bytes(&w));
        }
        if (!said || count == 0)
            continue;
        c->voices[peer].sent++;
        c->voices[peer].sent_asks += asks;
        c->voices[peer].sent_octets += whole.len;
    }
    secret_wipe(datagram, sizeof(datagram));
}

static bool is_kept(const struct core *core, const struct concert *c, const struct ks_group *group,
                    const struct said *said)
{
    return said->octets != NULL && said->state == speak_state(group) && said->role == election_role(&c->e) &&
           core->now_ms - said->ms < WHOLE_KEPT_MS;
}

static void keep(const struct core *core, const struct concert *c, const struct ks_group *group,
                 struct bytes whole, uint64_t sequence, struct said *said)
{
    forget(said);
    said->octets = malloc(whole.len);
    if (said->octets == NULL)
        return;
    memcpy(said->octets, whole.data, whole.len);
    said->len = whole.len;
    said->state = speak_state(group);
    said->sequence = sequence;
    said->role = election_role(&c->e);
    said->ms = core->now_ms;
}

void speak(struct core *core, struct concert *c, const struct ks_group *group,
           const struct election_effects *out)
{
    for (size_t i = 0; i < c->config.peer_count; i++) {
        const struct election_send *send = &out->to[i];
        struct said *said = &c->voices[i].keys;
        if (!send->send)
            continue;
        uint64_t asked =
            c->e.peers[i].word.why; /* who searches needs a header that counts, so a new sequence */
        if (send->whole && send->why == COOP_ANSWER && asked == COOP_REFRESH &&
            is_kept(core, c, group, said)) {
            post(core, c, i, NULL, (struct bytes){said->octets, said->len}, said->sequence, false);
            continue;
        }
        uint64_t sequence = next_sequence(core);
        struct bytes whole = make(core, c, group, i, send, NULL, false);
        if (whole.len == 0)
            continue;
        if (send->whole && !send->ask && whole.len > COOP_PART_OCTETS)
            keep(core, c, group, whole, sequence, said);
        post(core, c, i, NULL, whole, sequence, send->ask);
        secret_wipe(core->announcer->body, whole.len);
    }
}

/* The list is sent separately, so that a long one cannot delay a refresh. */
void speak_bars(struct core *core, struct concert *c, const struct ks_group *group, size_t peer)
{
    const struct election_send send = {.send = true, .why = COOP_CHANGE};
    struct bytes whole = make(core, c, group, peer, &send, NULL, true);
    if (whole.len != 0)
        post(core, c, peer, &c->voices[peer].from, whole, next_sequence(core), false);
}

void speak_members(struct core *core, struct concert *c, const struct ks_group *group, size_t peer,
                   bool again)
{
    struct voice *voice = &c->voices[peer];
    const struct election_send send = {.send = true, .why = COOP_CHANGE};
    struct roster_told told;
    if (!again || voice->list.octets == NULL || voice->list.role != election_role(&c->e)) {
        uint64_t sequence = next_sequence(core);
        struct bytes whole = make(core, c, group, peer, &send, &told, false);
        if (whole.len == 0)
            return; /* it is tried again */
        keep(core, c, group, whole, sequence, &voice->list);
        lists_told(&voice->lists, &told);
    }
    post(core, c, peer, &voice->from, (struct bytes){voice->list.octets, voice->list.len},
         voice->list.sequence, false);
}

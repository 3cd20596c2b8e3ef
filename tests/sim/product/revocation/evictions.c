/* evictions.c - scenarios that disturb one eviction at a chosen moment. Each needs a group without other evictions,
 * so it waits for them to end, or runs only as the single step of a run (--only). */
#include "tests/sim/product/revocation/world.h"

enum {
    OVERLAP_MS = 100000, /* Other operations follow a withdrawal within this time. */
    FILL_TRIES = 20,
};

static bool is_other_member(const struct party *p, struct target t)
{
    return party_is_in_service(p) && party_is_online(p) && p->group == t.group &&
           p->credential.site != t.site;
}

/* Finds members of the target's group at other sites, and installs routers if there are too few. */
static bool find_members(struct world *w, struct target t, struct party **out, size_t wanted)
{
    for (int tries = 0; tries < FILL_TRIES && party_is_in_service(t.party); tries++) {
        unsigned sites = 1U << t.site;
        size_t count = 0;
        for (int i = 0; i < w->party_count && count < wanted; i++) {
            struct party *p = w->parties[i];
            if (is_other_member(p, t) && (sites >> p->credential.site & 1) == 0) {
                sites |= 1U << p->credential.site;
                out[count++] = p;
            }
        }
        if (count == wanted)
            return true;
        int site = (int)draw(w, SITES);
        if ((sites >> site & 1) == 0 && scenario_install_certificate(w, (struct target){site, t.group, NULL}))
            run_for(w, REGISTER_MS);
    }
    return false;
}

/* ---- offline sites and slow links ---- */

static bool evict(struct world *w, struct target t)
{
    return draw(w, 4) == 0 ? ACT(w, clear, t) : ACT(w, withdraw, t);
}

/* The site goes offline just before the eviction, or so early that its reports are overdue. */
static void take_site_offline(struct world *w, struct party *site)
{
    const unsigned interval_ms = 1000 * site->host.config.report_interval_s;
    party_go_offline(site, UINT32_MAX);
    run_for(w, draw(w, 4) == 0 ? 4 * interval_ms : draw(w, REGISTER_MS));
}

static void check_recovered(const struct party *site, const struct party *other)
{
    if (site->standing == AUTHORIZED && site->host.running && other->steady)
        SIM_CHECK(site->world->sim, "members talk",
                  party_accepts(site, other->sends) && party_accepts(other, site->sends),
                  "party %d has not recovered from an eviction that it missed", site->index);
}

/* A site is offline when an eviction starts. It returns 5 to 60 s later, or after the deadline. */
bool scenario_offline_site(struct world *w, struct target t)
{
    struct party *members[2];
    if (!find_members(w, t, members, ARRAY_LEN(members)))
        return false;
    run_until_settled(w);
    take_site_offline(w, members[0]);
    const bool done = evict(w, t);
    const unsigned away_ms = draw(w, 4) == 0 ? DEADLINE_MS : 5000 + draw(w, draw(w, 2) == 0 ? 10000 : 55000);
    party_go_offline(members[0], away_ms);
    run_for(w, away_ms + CATCH_UP_MS);
    check_recovered(members[0], members[1]);
    return done;
}

/* Checks after every event, because the regular checks would miss a loss of less than a second. */
static void watch_traffic(struct world *w, uint64_t duration_ms)
{
    for (const uint64_t end_ms = w->sim->now_ms + duration_ms; sim_step(w->sim, end_ms);)
        harm_check_steady(w);
}

/* Only the primary sends the notices. The member still reaches the other servers. */
static void lose_path_to_primary(struct world *w, struct party *member)
{
    for (struct sim_server *s = w->sim->servers; s < w->sim->servers + w->sim->server_count; s++)
        if (w->sim->server_count > 1 && server_claims_primary(s))
            member->unreached = s;
    sim_trace(w->sim, "party %d: loses its path to the primary", member->index);
}

/* A member has the link of the reference network's remote site. It stays steady, so it must lose no traffic. */
bool scenario_slow_link(struct world *w, struct target t)
{
    enum { RTT_MS = 600, LOSS_MIN = 10, LOSS_MAX = 50, EVICTIONS = 10, GAP_MS = 25000, UNLUCKY_MS = 6000 };
    struct party *members[3];
    if (!find_members(w, t, members, ARRAY_LEN(members)))
        return false;
    struct party *remote = members[0];
    remote->host.latency_ms = RTT_MS / 2;
    remote->host.loss = LOSS_MIN + draw(w, LOSS_MAX - LOSS_MIN + 1);
    sim_trace(w->sim, "party %d: slow link, which loses %u per mille", remote->index, remote->host.loss);
    run_until_settled(w);
    if (draw(w, 2) == 0)
        take_site_offline(w, members[1]);
    const unsigned fault = draw(w, 4);
    if (fault == 0)
        remote->host.unlucky_until_ms = w->sim->now_ms + UNLUCKY_MS;
    else if (fault == 1)
        lose_path_to_primary(w, remote);
    const bool done = evict(w, t);
    /* Few evictions lose enough datagrams to matter, so more follow. */
    for (int i = 0; i < EVICTIONS && done && remote->steady; i++) {
        struct change clear = {.action = "clear"};
        tally("case", "eviction with a steady member on a slow link");
        watch_traffic(w, GAP_MS);
        remote->unreached = NULL;
        action_clear(w, t, &clear);
        json_object_set_new(clear.call.request, "now", json_false());
        change_submit(w, &clear, 1);
    }
    remote->unreached = NULL;
    watch_traffic(w, DEADLINE_MS);
    remote->host.latency_ms = remote->host.loss = 0;
    if (!party_is_online(members[1]))
        party_go_offline(members[1], 0);
    return done;
}

/* ---- other key operations during an eviction ---- */

static void other_operation(struct world *w, struct party *member)
{
    struct target t = party_target(member);
    switch (draw(w, 7)) {
    case 0:
    case 1:
        ACT(w, rotate_signing_key, t);
        break;
    case 2:
        ACT(w, rekey, t);
        break;
    case 3:
        ACT(w, edit_acl, t);
        break;
    case 4:
        ACT(w, clear, t);
        break;
    default:
        ACT(w, withdraw, t);
    }
}

/* A site gets two new keys in turn, so the router with the first has a stale credential. */
void leave_stale_credential(struct world *w, int site, int group)
{
    struct target t = {site, group, NULL};
    ACT(w, put_branch_key, t);
    run_for(w, REGISTER_MS);
    t.party = w->parties[w->party_count - 1];
    ACT(w, put_branch_key, t);
    run_for(w, REGISTER_MS);
}

/* One or two key operations follow a withdrawal. None of them may delay it. */
bool scenario_overlap(struct world *w, struct target t)
{
    struct party *members[3];
    if (!find_members(w, t, members, ARRAY_LEN(members)))
        return false;
    struct party *silent = members[0], *subject = members[1];
    if (draw(w, 3) != 0)
        leave_stale_credential(w, members[2]->credential.site, t.group);
    if (draw(w, 4) != 0)
        party_go_offline(silent, OVERLAP_MS / 2 + draw(w, 2 * OVERLAP_MS));
    if (!ACT(w, withdraw, t))
        return false;
    for (unsigned left = 1 + draw(w, 2), left_ms = OVERLAP_MS; left > 0; left--) {
        unsigned gap_ms = draw(w, draw(w, 3) == 0 ? left_ms / 10 + 1 : left_ms);
        run_for(w, gap_ms);
        left_ms -= gap_ms;
        other_operation(w, subject);
    }
    return true;
}

/* The reset that excludes a stale credential has to wait for a rekey that a silent member does not acknowledge. */
bool scenario_clear_during_rekey(struct world *w, struct target t)
{
    struct party *members[2];
    if (!find_members(w, t, members, ARRAY_LEN(members)))
        return false;
    leave_stale_credential(w, t.site, t.group);
    party_go_offline(members[0], 2 * (uint64_t)OVERLAP_MS);
    ACT(w, rekey, t);
    run_for(w, draw(w, REGISTER_MS));
    ACT(w, clear, t);
    run_for(w, draw(w, OVERLAP_MS));
    other_operation(w, members[1]);
    return true;
}

/* ---- a member loses the key servers just after it has been informed ---- */

/* The member stays subject to the removed party's deadline, or to due_ms if that is later. */
static void cut_off_informed(struct party *member, const struct party *removed, uint64_t due_ms)
{
    struct world *w = member->world;
    uint64_t end_ms = (due_ms > removed->deadline_ms ? due_ms : removed->deadline_ms) + 3 * (uint64_t)LOOK_MS;
    member->informed_of = 1U << removed->index;
    member->informed_due_ms = due_ms;
    party_go_offline(member, end_ms - w->sim->now_ms);
    sim_run(w->sim, end_ms);
    member->informed_of = 0;
}

/* A member misses a whole eviction, and its link then works for just one registration. */
bool scenario_cut_after_registration(struct world *w, struct target t)
{
    struct party *members[2];
    if (!find_members(w, t, members, ARRAY_LEN(members)))
        return false;
    struct party *member = members[0];
    uint32_t registrations = member->registrations;
    party_go_offline(member, DEADLINE_MS + draw(w, DEADLINE_MS));
    if (!ACT(w, remove_member, t))
        return false;
    uint64_t limit_ms = member->offline_until_ms + CATCH_UP_MS;
    while (member->registrations == registrations && sim_step(w->sim, limit_ms)) {
    }
    if (member->registrations != registrations) {
        tally("case", "member cut off after its registration");
        cut_off_informed(member, t.party, w->sim->now_ms + CATCH_UP_MS);
    }
    return true;
}

/* True if the member has received the deletion of every key that it shares with the party. */
static bool has_all_deletions(const struct party *member, const struct party *removed)
{
    const struct tek_table *table = &member->host.agent.keys.teks;
    for (size_t i = 0; i < member->accept_count; i++)
        for (const struct tek_entry *entry = table->entries; entry < table->entries + table->count; entry++)
            if (entry->tek.spi == member->accepts[i]->spi && !entry->deleted &&
                (member->accepts[i]->holders >> removed->index & 1) != 0)
                return false;
    return member->kek == NULL || (member->kek->holders >> removed->index & 1) == 0;
}

/* A silent member makes the timers pace an eviction. Another member's link fails as the deletion arrives. */
bool scenario_cut_after_deletion(struct world *w, struct target t)
{
    struct party *members[2];
    if (!find_members(w, t, members, ARRAY_LEN(members)))
        return false;
    struct party *member = members[0];
    party_go_offline(members[1], DEADLINE_MS);
    if (!ACT(w, remove_member, t))
        return false;
    uint64_t limit_ms = w->sim->now_ms + DEADLINE_MS;
    while (!has_all_deletions(member, t.party) && sim_step(w->sim, limit_ms)) {
    }
    if (has_all_deletions(member, t.party)) {
        tally("case", "member cut off after the deletion");
        cut_off_informed(member, t.party, w->sim->now_ms);
    }
    return true;
}

/* ---- servers that lack part of the history ---- */

/* A member's first server is cut off before an eviction. After the deadline, the member registers again without
 * having been asked by a server, as it does when its sequence numbers run out. */
bool scenario_outdated_server(struct world *w, struct target t)
{
    struct party *member;
    if (!find_members(w, t, &member, 1))
        return false;
    run_isolate(w, net_end_of(w->sim, &member->host.config.servers[0].addr));
    member->straddles = true;
    run_for(w, MINORITY_MS);
    if (ACT(w, remove_member, t)) {
        run_for(w, DEADLINE_MS + draw(w, DEADLINE_MS));
        party_event(member, AGENT_EVENT_NEEDS_SIDS);
        run_for(w, CATCH_UP_MS);
    }
    run_end_partition(w);
    return true;
}

/* Bootstraps a new cluster with the same policy. Branches, own keys and bars are lost. */
static void rebuild_cluster(struct world *w)
{
    const struct model before = w->model;
    struct change change = {.action = "deploy", .must_succeed = true};
    run_lose_servers(w);
    status_history_lost(w, 0);
    w->model = (struct model){.policy = before.policy, .linked = before.linked};
    w->revision = w->first_revision = 0;
    oracle_update(w, &before);
    w->sim->servers[0].founder = true;
    SIM_CHECK(w->sim, "formation", server_boot(&w->sim->servers[0]), "the first server does not start");
    run_join_servers(w);
    for (int i = 0; i < ITEMS; i++)
        if (before.policy.items[i] != 0 || i >= ITEM_LIST)
            change_set(&change, i, before.policy.items[i]);
    change_policy(w, &change);
    change_submit(w, &change, 1);
}

/* All servers are lost without a backup. Members bring TEKs to the new cluster that it has no record of, and that a
 * router which it then removes also holds. */
bool scenario_new_cluster(struct world *w, struct target t)
{
    enum { REKEYS = 3 }; /* The new cluster does not reach these sequence numbers in one eviction. */
    struct party *member;
    if (!find_members(w, t, &member, 1) || t.party->credential.key_item == OWN_KEY)
        return false;
    for (int i = 0; i < REKEYS && ACT(w, rekey, t); i++)
        run_for(w, REKEY_GAP_MS);
    w->pending++;              /* No deadline applies until the new cluster has been told of a withdrawal. */
    if (w->sim->seed % 2 == 0) /* The new cluster never sees this router. */
        party_go_offline(t.party, 2 * (uint64_t)CATCH_UP_MS);
    rebuild_cluster(w);
    for (int i = 0; i < w->party_count; i++)
        party_event(w->parties[i], AGENT_EVENT_REPORT);
    run_for(w, CATCH_UP_MS);
    oracle_restored(w, &w->model);
    w->pending--;
    ACT(w, remove_member, t);
    ACT(w, clear, ((struct target){t.site, 1 - t.group, NULL}));
    return true;
}

/* An eviction waits for a rekey that an offline member misses, and the primary steps down repeatedly. */
bool scenario_handovers(struct world *w, struct target t)
{
    enum { HANDOVERS = 3, TERM_MS = 17000, OFFLINE_MS = 300000 };
    struct party *members[2];
    if (w->sim->server_count == 1 || !find_members(w, t, members, ARRAY_LEN(members)))
        return false;
    party_go_offline(members[0], OFFLINE_MS);
    if (!ACT(w, rekey, t) || !ACT(w, remove_member, t))
        return false;
    for (int i = 0; i < HANDOVERS; i++) {
        run_for(w, TERM_MS);
        ACT(w, step_down, t);
    }
    return true;
}

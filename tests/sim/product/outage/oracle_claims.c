/* oracle_claims.c - traffic stops at the stated time, and health agrees with the facts. */
#include <string.h>

#include "tests/sim/product/outage/trial.h"

enum {
    TOLERANCE_MS = 3000, /* Lifetimes and stated times are whole seconds. */
    NOTICE_MS = 15000,   /* A server has noticed that it has no quorum. */
    SWITCH_MS = 30000,
    ASKS_PER_RESERVE = 20,
};

static json_t *get_health(struct trial *t, unsigned server)
{
    struct rest_call call = {.method = "GET", .path = "/v1/health", .server = &t->sim->servers[server]};
    rest_start(&call);
    json_t *health = json_incref(call.response);
    rest_close(&call);
    bugs_in_health(t, health);
    return health;
}

static const json_t *group_field(const json_t *health, const char *name)
{
    return json_object_get(json_array_get(json_object_get(health, "groups"), 0), name);
}

static uint32_t group_figure(const struct trial *t, const json_t *health, const char *name)
{
    const json_t *figure = group_field(health, name);
    EXPECT(t, "stated time", json_is_integer(figure), "health lacks %s", name);
    return (uint32_t)json_integer_value(figure);
}

uint32_t claims_reserve_s(struct trial *t)
{
    json_t *health = get_health(t, draw(t, t->sim->server_count));
    uint32_t reserve_s = group_figure(t, health, "reserve_s");
    json_decref(health);
    return reserve_s;
}

/* Servers that know of different commits count different keys. Only the earliest of their
 * figures can then hold, and the members that have a further key switch to it shortly before. */
static bool logs_differ(const struct trial *t)
{
    const struct sim_server *servers = t->sim->servers;
    EACH (i, all_servers(t))
        if (servers[0].up && servers[i].up &&
            servers[i].cluster->applied_index != servers[0].cluster->applied_index)
            return true;
    return false;
}

static void note_claim(struct trial *t, unsigned server, const json_t *health)
{
    struct blackout *o = &t->outage;
    uint32_t left_s = group_figure(t, health, "traffic_stops_in_s");
    struct claim claim = {t->sim->now_ms + SECOND_MS * left_s, t->sim->now_ms, (int)server};
    sim_trace(t->sim, "server %u: traffic stops at %llu", server, (unsigned long long)claim.stops_ms);
    o->logs_differ = logs_differ(t);
    if (o->earliest.made_ms == 0 || claim.stops_ms < o->earliest.stops_ms)
        o->earliest = claim;
    if (left_s > 0 && claim.stops_ms > o->latest.stops_ms)
        o->latest = claim;
}

/* With a quorum, the figure assumes that all servers fail now. */
void claims_before_outage(struct trial *t)
{
    /* A member that is no longer heard is known to have only the keys from before its last report. */
    const uint64_t lag_ms = t->outage.hub_only ? health_recovery_ms(t->sim) : 0;
    t->outage.unconfirmed = t->sim->now_ms < t->confirmed_ms + lag_ms;
    if (!chosen(t, WITH_SERVERS))
        return;
    EACH (i, all_servers(t)) {
        json_t *health = get_health(t, i);
        note_claim(t, i, health);
        json_decref(health);
    }
}

/* A member counts a key's lifetime with its own clock. */
static uint64_t tolerance_ms(const struct trial *t)
{
    const uint64_t age_ms = t->sim->now_ms - t->keys[t->key_count - 1].first_ms;
    return TOLERANCE_MS + (chosen(t, WITH_DRIFT) ? age_ms * DRIFT_PPM / MILLION : 0);
}

static void check_claims(const struct trial *t)
{
    const struct blackout *o = &t->outage;
    uint64_t flowed_ms = o->stopped_ms != 0 ? o->stopped_ms : t->sim->now_ms;
    bool is_early = flowed_ms > o->earliest.stops_ms + tolerance_ms(t);
    /* The servers cannot tell how old the keys from before a step of their wall clocks are. */
    bool may_seem_older = t->keys[t->key_count - 1].first_ms < t->stepped_ms + NOTICE_MS &&
                          flowed_ms <= o->earliest.stops_ms + tolerance_ms(t) + t->apparent_pause_ms;
    /* The servers state the time for the members that they cannot reach. The promise has ended for those if the hub
     * has changed keys without them. compare_branches still requires that they are named. */
    if (o->earliest.made_ms == 0 || (o->hub_only && o->excused != 0))
        return;
    EXPECT(t, "stated time", !is_early || o->unconfirmed || may_seem_older,
           "traffic still flows, but %.0f s into the outage server %d said that it stops after %.0f s",
           seconds_between(o->began_ms, o->earliest.made_ms), o->earliest.server,
           seconds_between(o->began_ms, o->earliest.stops_ms));
    if (o->stopped_ms == 0)
        return;
    bool is_late = o->latest.stops_ms > o->stopped_ms + tolerance_ms(t);
    EXPECT(t, "stated time",
           !is_late || (o->logs_differ && o->earliest.stops_ms <= o->stopped_ms + SWITCH_MS),
           "traffic stopped %.1f s earlier than server %d said %.0f s into the outage",
           seconds_between(o->stopped_ms, o->latest.stops_ms), o->latest.server,
           seconds_between(o->began_ms, o->latest.made_ms));
    if (t->sim->now_ms < o->stopped_ms + SECOND_MS)
        tally(is_late                      ? "stated times differed after the loss of"
              : is_early && may_seem_older ? "stated time was early after a clock step and the loss of"
              : is_early                   ? "stated time omitted an unconfirmed key after the loss of"
                                           : "stated time was right after the loss of",
              choices_name(t, LOSS));
}

/* An agent states when its own keys end, unless it receives more. */
static void check_agent(struct trial_site *site)
{
    const struct trial *t = site->trial;
    const struct agent *agent = &site->host.agent;
    uint32_t deliveries = agent->stats.registrations + agent->stats.rekeys;
    uint64_t now_ms = t->sim->now_ms, stated_ms = agent_traffic_stops_ms(agent, host_mono_ms(&site->host));
    stated_ms = host_sim_ms(&site->host, stated_ms);
    if (site->host.wake_ms == now_ms) /* Its timer has yet to run in this millisecond. */
        return;
    /* A member that has lost its AES-GCM counter states a time again when it switches to the next key. */
    if (site->stops_ms == 0 || deliveries != site->deliveries || now_ms <= t->outage.began_ms + 2 * SECOND_MS)
        site->stops_ms = stated_ms;
    site->deliveries = deliveries;
    bool sends = site->host.keys.has_out;
    EXPECT(t, "agent's stated time",
           sends ? now_ms <= MIN(site->stops_ms, stated_ms != 0 ? stated_ms : site->stops_ms) + SECOND_MS
                 : now_ms >= MAX(site->stops_ms, stated_ms),
           "member %u %s, but stated %llu ms and now states %llu ms", site->index,
           sends ? "sends" : "has stopped", (unsigned long long)site->stops_ms,
           (unsigned long long)stated_ms);
}

static bool has_problem(const json_t *health, const char *cause)
{
    const json_t *problems = json_object_get(health, "problems");
    for (size_t i = 0; i < json_array_size(problems); i++)
        if (strcmp(json_string_value(json_object_get(json_array_get(problems, i), "cause")), cause) == 0)
            return true;
    return false;
}

static void ask_survivor(struct trial *t, unsigned server)
{
    struct blackout *o = &t->outage;
    json_t *health = get_health(t, server);
    /* After a reboot, a server may not know which entries of its log are committed. */
    bool knows = (o->rebooted >> server & 1) == 0 || !json_is_null(group_field(health, "traffic_stops_in_s"));
    if (knows)
        note_claim(t, server, health);
    EXPECT(t, "no missed failure", has_problem(health, "no-quorum"), "server %u reports a quorum", server);
    /* Once the figure is 0, check_claims applies its tolerance. */
    if (t->all_flow && (!knows || group_figure(t, health, "traffic_stops_in_s") > 0))
        EXPECT(t, "no false alarm", !has_problem(health, "no-key"), "server %u reports no-key", server);
    if (o->dead_ms != 0 && t->sim->now_ms > o->dead_ms + tolerance_ms(t)) {
        json_int_t healthy =
            json_integer_value(json_object_get(json_object_get(health, "branches"), "healthy"));
        /* Members need not have asked the one server that has committed a further key. */
        bool must_know = knows && !(o->logs_differ && group_figure(t, health, "traffic_stops_in_s") > 0);
        EXPECT(t, "no missed failure", healthy == 0 && (!must_know || has_problem(health, "no-key")),
               "all traffic has stopped, but server %u has %lld healthy branches and %s", server, healthy,
               json_dumps(json_object_get(health, "problems"), JSON_COMPACT));
        tally("health compared", "all traffic has stopped");
    }
    json_decref(health);
}

/* Once reports are overdue, servers that reach only a hub must state the time of the other members. */
static void ask_isolated(struct trial *t)
{
    unsigned server = draw(t, t->sim->server_count);
    json_t *health = get_health(t, server);
    note_claim(t, server, health);
    json_decref(health);
}

/* While there is a quorum, promise/health.c requires that a member that is cut off is named. */
static void compare_branches(struct trial *t)
{
    struct health_facts facts = {.step = t->title, .router_count = (int)t->site_count};
    facts.frozen = t->sim->now_ms < t->sim->frozen_until_ms;
    if (!facts.frozen && (!in_outage(t) || t->outage.is_pause || chosen(t, WITH_PATH)))
        EACH (i, all_servers(t))
            facts.serving |= t->sim->servers[i].ready ? 1U << i : 0;
    facts.sound = facts.serving == all_servers(t);
    for (unsigned i = 0; i < t->site_count; i++)
        facts.routers[i] =
            (struct router_facts){.host = &t->sites[i].host,
                                  .site = (int)i,
                                  .role = (t->evicted >> i & 1) != 0 ? ROUTER_UNDECIDED : ROUTER_AUTHORIZED,
                                  .known = (t->in_service >> i & 1) != 0,
                                  .misdated = t->wall_error_ms != 0,
                                  .peers = t->in_service};
    health_look(t->sim, &facts);
}

void claims_look(struct trial *t)
{
    const struct blackout *o = &t->outage;
    uint64_t now_ms = t->sim->now_ms;
    compare_branches(t);
    if (!in_outage(t) || o->is_pause)
        return;
    bool has_just_stopped = o->dead_ms != 0 && now_ms < o->dead_ms + tolerance_ms(t) + 2 * SECOND_MS;
    if (chosen(t, WITH_QUORUM) && now_ms >= o->began_ms + NOTICE_MS &&
        (now_ms >= t->ask_ms || has_just_stopped)) {
        t->ask_ms = now_ms + draw(t, 2 * SECOND_MS * o->reserve_s / ASKS_PER_RESERVE);
        EACH (i, all_servers(t))
            if (t->sim->servers[i].up)
                ask_survivor(t, i);
    }
    if (o->hub_only && o->stopped_ms == 0 &&
        now_ms >= MAX(t->ask_ms, o->began_ms + health_silence_ms(t->sim))) {
        t->ask_ms = now_ms + (SECOND_MS * o->reserve_s / ASKS_PER_RESERVE);
        ask_isolated(t);
    }
    check_claims(t);
    EACH (i, t->in_service & o->affected)
        check_agent(&t->sites[i]);
}

/* cluster.c - gathers the evidence for a report, and judges the keys of each group. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/health/health_internal.h"
#include "api/view/view_warnings.h"
#include "base/text/duration_text.h"
#include "cluster/keys/first_keys.h"
#include "cluster/keys/outage.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_group.h"
#include "storage/group_setting.h"

enum { ADVISED_RESERVE_HOURS = 12 };
enum { CUT_OFF_PER_WORKING = 3 }; /* From this ratio on, unheard members do not count as closed sites. */

/* The primary observes the key servers outside the cluster. */
static void judge_key_sharing(struct health *h, struct health_group *group)
{
    struct health_verdict verdict;
    for (size_t i = 0; i < h->observations.count; i++) {
        const struct observation *o = &h->observations.list[i];
        if (strcmp(o->group, group->name) != 0)
            continue;
        observation_judge(h, o, &verdict);
        health_tally(h, group, &(struct health_subject){.address = o->address}, &verdict);
    }
}

struct health_terms health_terms_of(const struct health *health, const struct health_keys *rows)
{
    const struct keys_record *keys = rows->keys;
    const struct outage_facts facts = {
        .record = rows->group,
        .keys = keys,
        .is_pushing = rows->latest_rekey != NULL && rows->latest_rekey->done_ms == 0,
        .has_quorum = health->server.has_quorum,
        .serve_until_ms = api_health_group(&health->server, rows->group->id).minority_ms};
    struct health_terms terms = {
        .mode = rows->group->config.mode,
        .rekey_ms = rows->latest_rekey != NULL ? rows->latest_rekey->created_ms : 0,
        .omits_acks = rows->group->config.ack == KEK_ACK_NONE,
        .has_anti_replay = group_replay_window_ms(rows->group) != 0,
        .stop_ms = health->server.state_in_doubt ? 0 : outage_traffic_stop_ms(&facts, health->now_ms),
        .follows = rows->upstream != NULL && rows->upstream->leader != LEADER_OWN,
        .timeline = timeline_from_records(rows->group, keys, health->now_ms)};
    if (keys != NULL && keys->reset_activate_ms <= health->now_ms) {
        terms.seq = keys->reset_seq;
        terms.since_ms = keys->reset_activate_ms;
    } else if (keys != NULL) {
        terms.seq = keys->replacement.awaited_seq; /* of the reset before this one */
    }
    return terms;
}

/* An operator who has set a reserve, or the timers of a lab, has made a choice and needs no reminder. */
static void note_short_reserve(struct health *health, const struct group_config *config, uint32_t reserve_s)
{
    char reserve[DURATION_TEXT_MAX];
    if (config->reserve_s != 0 || config->short_lifetimes || reserve_s >= 3600 * ADVISED_RESERVE_HOURS)
        return;
    health_add_warning(
        health, config->name, WARNING_SHORT_RESERVE,
        json_sprintf("traffic can stop %s after the key servers fail; to raise this reserve, run "
                     "ksctl policy reserve %s %dh",
                     duration_text(reserve_s, reserve), config->name, ADVISED_RESERVE_HOURS));
}

/* A shorter lifetime applies only after the current TEKs have expired, or after a reset. */
static void note_long_tek(struct health *health, const struct group_record *record, const struct timeline *t)
{
    char remaining[DURATION_TEXT_MAX];
    if (t->newest == NULL || t->requested.reset)
        return;
    const uint64_t remaining_s = seconds_between(health->now_ms, tek_end_ms(t->newest));
    if (group_timers_suit_routers(&record->config) && remaining_s > 2 * (uint64_t)ROUTERS_TEK_LIFETIME_S)
        health_add_warning(
            health, record->config.name, WARNING_ROUTER_TIMERS,
            json_sprintf("its current TEK lasts for another %s, which can cut third-party routers off; "
                         "to replace it, run ksctl clear members %s",
                         duration_text(remaining_s, remaining), record->config.name));
}

void health_add_group(struct health *health, const struct group_record *record,
                      const struct health_terms *terms)
{
    health->group_count += health->group_count < GROUP_MAX;
    struct health_group *group = &health->groups[health->group_count];
    const uint64_t end_ms = terms->stop_ms;
    memcpy(group->name, record->config.name, sizeof(group->name));
    group->tek_remaining_s = seconds_between(health->now_ms, MAX(end_ms, ks_group_teks_end_ms(record)));
    group->stop_ms = end_ms;
    group->id = record->id;
    group->replay_window_ms = group_replay_window_ms(record);
    group->record = record;
    group->timeline = &terms->timeline;
    group->rollout.mode = record->config.mode;
    group->rollout.sends_cleartext = record->config.mode == GROUP_MODE_RECEIVE_ONLY;
    group->reserve_s = terms->follows ? 0 : timing_reserve_s(record);
    group->kek_remaining_s =
        seconds_between(health->now_ms, record->kek.created_ms + 1000 * (uint64_t)record->kek.lifetime_s);
    if (end_ms <= health->now_ms && !health->server.state_in_doubt &&
        !first_keys_pending(record, health->now_ms)) {
        struct health_verdict verdict = {.since_ms = end_ms, .evidence_ms = health->now_ms};
        verdict_set(&verdict, CAUSE_NO_KEY, "%s",
                    end_ms != 0 ? "the last key has expired" : "no key has been generated");
        health_tally(health, group, &(struct health_subject){0}, &verdict);
    }
    weakened_add_problems(health, group);
    judge_key_sharing(health, group);
    paths_add_problems(health, group);
    const bool serves_routers =
        group_serves_routers(&record->config, api_health_group(&health->server, record->id).has_third_party);
    health->warnings = view_warnings(health->warnings, &record->config, serves_routers);
    if (!terms->follows && serves_routers)
        note_long_tek(health, record, &terms->timeline);
    else if (!terms->follows)
        note_short_reserve(health, &record->config, group->reserve_s);
}

/* Returns how many of these unheard members count towards the group's deadline, if several others work. A departed
 * router may only have changed its address. Members whose traffic has already stopped are probably closed sites,
 * unless so few work that the servers may be the ones that are cut off. */
static uint32_t count_among_working(const struct health *health, const struct health_group *g,
                                    const struct unheard *u, bool few_work)
{
    const bool has_stopped =
        outage_isolated_stop_ms(g->record, g->timeline, u->contact_ms, true) <= health->now_ms;
    return has_stopped && !few_work ? 0 : u->count - u->long_gone;
}

/* Servers that lose their WAN link can keep their quorum, and renew keys that reach only the routers next to them.
 * The group's traffic then stops when most of its members have run out of keys. */
void health_finish_group(struct health *health, size_t group)
{
    struct health_group *g = &health->groups[1 + group];
    uint32_t working = 0, remote = 0, cut_off = 0, counts[ARRAY_LEN(g->unheard)];
    rollout_add_notes(health, g);
    silenced_add_notes(health, g);
    for (size_t state = 0; state < HEALTH_STATE_COUNT; state++)
        working += g->members[state];
    working -= g->problems[CAUSE_STOPPED].count + g->problems[CAUSE_SUPERSEDED].count;
    for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
        working -= g->unheard[i].count;
        remote += g->unheard[i].count - g->unheard[i].long_gone;
    }
    const bool few_work = remote >= CUT_OFF_PER_WORKING * working;
    uint32_t total = working;
    for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
        counts[i] =
            working > 1 ? count_among_working(health, g, &g->unheard[i], few_work) : g->unheard[i].count;
        total += counts[i];
    }
    for (size_t i = 0; i < ARRAY_LEN(counts) && health->server.has_quorum && total > 1; i++) {
        cut_off += counts[i];
        /* A single working member has no peer, so a tie suffices. */
        if (2 * cut_off >= total + (working > 1)) {
            g->cut_off = cut_off;
            const uint64_t stop_ms =
                outage_isolated_stop_ms(g->record, g->timeline, g->unheard[i].contact_ms, cut_off < total);
            g->stop_ms = MIN(g->stop_ms, stop_ms);
            return;
        }
    }
}

void health_add_postponed_reset(struct health *health, enum obstacle obstacle)
{
    struct health_verdict verdict = {.evidence_ms = health->now_ms};
    if (obstacle == OBSTACLE_NONE)
        return;
    verdict_set(&verdict, CAUSE_RESET_POSTPONED, "%s", obstacle_text(obstacle));
    health_tally(health, &health->groups[health->group_count], &(struct health_subject){0}, &verdict);
}

struct health *health_open(const struct api_options *server, const struct addr *only)
{
    return health_open_logged(server, only, NULL);
}

struct health *health_open_logged(const struct api_options *server, const struct addr *only,
                                  struct problem_log *log)
{
    struct health *health = malloc(sizeof(*health));
    if (health == NULL)
        return NULL;
    memset(health, 0, offsetof(struct health, observations.list));
    health->options = server;
    health->log = log;
    health->now_ms = server->now_ms(server->context);
    health->only = only != NULL ? *only : (struct addr){0};
    health->warnings = json_array();
    server->health(server->context, &health->server);
    if (server->peers != NULL)
        server->peers(server->context, &health->cluster);
    if (server->observations != NULL)
        server->observations(server->context, &health->observations);
    if (server->path_map != NULL)
        health->paths = server->path_map(server->context);
    for (size_t i = 0; i < health->cluster.node_count && health->server.has_quorum; i++)
        known_servers_add_node(&health->current, &health->cluster.nodes[i].node);
    servers_judge(health);
    attempts_read(health);
    return health;
}

void health_use_store(struct health *health, struct store_txn *txn)
{
    health->txn = txn;
}

uint64_t health_now_ms(const struct health *health)
{
    return health->now_ms;
}

bool health_has_quorum(const struct health *health)
{
    return health->server.has_quorum;
}

void health_free(struct health *health)
{
    if (health == NULL)
        return;
    for (size_t i = 0; i <= health->group_count; i++)
        for (size_t cause = 0; cause < CAUSE_NONE; cause++)
            json_decref(health->groups[i].problems[cause].examples);
    json_decref(health->warnings);
    path_map_release(health->paths);
    free(health);
}

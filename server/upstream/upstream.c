/* upstream.c - the primary registers with a group's upstream key servers and commits the keys that it
 * receives (follow.h). After a failover, the new primary registers from its own address. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/timing.h"
#include "server/upstream/adopt.h"
#include "server/upstream/findings.h"
#include "server/upstream/take.h"
#include "server/upstream/upstream_internal.h"

enum {
    SPREAD_MS = 250, /* between the first registrations of many groups */
    PROPOSE_RETRY_MS = 1000,
};

struct upstream_work {
    uint32_t group_id, term;
    uint64_t id;  /* of jobs and proposals */
    bool leading; /* GROUP_LEADER is on its way */
    uint64_t lead_retry_ms;
    bool adopted; /* the group's entries have become those that are being taken */
    bool warned[UPSTREAM_WARNING_COUNT];
    struct ike_policy ike;
    struct addr self; /* as registered */
    int membership;   /* in the upstream's multicast group; -1: none */
    struct follow follow;
    struct registration_effects reg;
};

/* Joining before leaving keeps an unchanged membership uninterrupted. Polling covers a failure. */
static void renew_membership(struct core *core, struct upstream_work *w)
{
    const struct follow *f = &w->follow;
    int previous = w->membership;
    bool wanted = f->rekey_group.family != 0 && core->ports.join != NULL;
    w->membership = wanted ? core->ports.join(&f->rekey_group, &f->rekey_source, &w->self) : -1;
    if (previous >= 0)
        core->ports.leave(previous);
}

static void free_work(struct core *core, struct upstream_work **at)
{
    if ((*at)->membership >= 0)
        core->ports.leave((*at)->membership);
    follow_close(&(*at)->follow);
    secret_wipe(*at, sizeof(**at));
    free(*at);
    *at = NULL;
}

static struct upstream_work *find_work(const struct core *core, uint64_t id)
{
    for (size_t i = 0; i < GROUP_MAX; i++)
        if (core->upstream->groups[i] != NULL && core->upstream->groups[i]->id == id)
            return core->upstream->groups[i];
    return NULL;
}

static const struct ks_group *group_of(const struct core *core, const struct upstream_work *w)
{
    return ks_state_group(core_state(core), w->group_id);
}

/* Describes the upstream's keys, or the group's own until the first upstream key arrives. */
static struct follow_keys keys_of(const struct core *core, const struct ks_group *group)
{
    const struct upstream_record *up = &group->upstream;
    const struct tek_record *list = up->taken_count != 0 ? up->taken : group->record.teks;
    size_t count = up->taken_count != 0 ? up->taken_count : group->record.tek_count;
    uint64_t now_ms = core_cluster_now(core), last_ms = 0;
    struct follow_keys keys = {.repeats_ms = 1000 * (uint64_t)timing_retransmit_s(&group->record.config)};
    for (size_t i = 0; i < count; i++) {
        uint64_t life_ms = 1000 * (uint64_t)list[i].lifetime_s, end_ms = list[i].created_ms + life_ms;
        if (end_ms <= last_ms)
            continue;
        last_ms = end_ms;
        keys.life_ms = life_ms;
    }
    keys.left_ms = last_ms > now_ms ? last_ms - now_ms : 0;
    return keys;
}

/* ---- Committing upstream keys ---- */

struct upstream_proposed {
    struct core *core;
    uint64_t id;
    unsigned fresh;
};

static void run_effects(struct core *core, struct upstream_work *w, const struct follow_effects *effects);

static void taken(struct core *core, struct upstream_work *w, err_t err, const char *why)
{
    struct follow_effects effects;
    w->adopted = false;
    follow_taken(&w->follow, err, why, &w->self, core->now_ms, &effects);
    run_effects(core, w, &effects);
}

/* Logs each warning once. */
static void warn(struct upstream_work *w, const struct ks_group *group)
{
    for (enum upstream_warning i = 0; i < UPSTREAM_WARNING_COUNT; i++) {
        if (w->warned[i] || !upstream_warns(i, &group->upstream, w->follow.life_s))
            continue;
        w->warned[i] = true;
        event(KS_UPSTREAM_WARNING, group->record.config.name, upstream_warning_text(i));
    }
}

static void on_taken(void *context, const struct apply_result *result)
{
    struct upstream_proposed proposed = *(struct upstream_proposed *)context;
    char text[ADDR_TEXT_MAX];
    struct core *core = proposed.core;
    struct upstream_work *w = find_work(core, proposed.id);
    free(context);
    core->now_ms = clock_mono_ms(core->clock);
    core_wake(core);
    if (w == NULL)
        return;
    bool lost = result->err == E_STALE || result->err == E_NO_QUORUM || result->err == E_CANCELED;
    if (result->err == E_OK && proposed.fresh != 0) {
        w->follow.gets_rekeys = w->follow.gets_rekeys && !w->follow.pulled;
        core_count(core, METRIC_UPSTREAM_KEYS);
        event(KS_UPSTREAM_KEYS, result->group->record.config.name, proposed.fresh,
              addr_format(&w->follow.source.servers[w->follow.at], text),
              (unsigned)(keys_of(core, result->group).left_ms / 1000));
        warn(w, result->group);
    }
    taken(core, w, result->err, lost ? NULL : err_text(result->err));
}

static err_t propose(struct core *core, struct upstream_work *w, const struct command *command,
                     unsigned fresh, cluster_done_fn done)
{
    struct upstream_proposed *proposed = malloc(sizeof(*proposed));
    if (proposed == NULL)
        return E_NO_MEMORY;
    *proposed = (struct upstream_proposed){core, w->id, fresh};
    err_t err = core_propose(core, command, done, proposed);
    if (err != E_OK)
        free(proposed);
    return err;
}

static void on_adopted(struct policy_draft *draft);

static void take(struct core *core, struct upstream_work *w, const struct ks_group *group,
                 const struct group_policy *learned, const struct push_received *push)
{
    struct taken told;
    err_t err = upstream_take(core_state(core), group, learned, push, core_wrap_key(core), core->rng,
                              core_cluster_now(core), &told);
    bool differs = err == E_REFUSED && told.why == upstream_finding_entries;
    if (differs && !w->adopted && group->upstream.source.adopts) {
        const struct addr *server = &w->follow.source.servers[w->follow.at];
        const char *obstacle = adopt_find_obstacle(learned);
        w->adopted = true;
        err = obstacle != NULL ? E_REFUSED : adopt_acl(core, group, learned, server, on_adopted, w->id);
        if (err != E_OK)
            taken(core, w, err, obstacle);
        return;
    }
    if (err == E_REFUSED)
        adopt_release_spi(core, group, learned);
    if (err != E_OK || !told.changes) {
        taken(core, w, err, err == E_OK ? NULL : told.why != NULL ? told.why : err_text(err));
        return;
    }
    err = propose(core, w, &told.command, told.fresh, on_taken);
    if (err != E_OK)
        taken(core, w, err, NULL);
}

/* The group may have been deleted, or have stopped following its upstream, since the draft was opened. */
static void on_adopted(struct policy_draft *draft)
{
    struct core *core = draft->core;
    struct upstream_work *w = find_work(core, draft->context_id);
    const struct ks_group *group = w != NULL ? group_of(core, w) : NULL;
    err_t err = draft->result.err;
    core->now_ms = clock_mono_ms(core->clock);
    core_wake(core);
    if (group != NULL && err == E_OK) {
        const struct follow *f = &w->follow;
        take(core, w, group, f->pulled ? &f->reg.pull.policy : &f->push.policy, f->pulled ? NULL : &f->push);
    } else if (group != NULL) {
        taken(core, w, err, draft->outcome == DRAFT_INVALID ? err_text(err) : NULL);
    }
    policy_draft_free(draft);
}

static void on_led(void *context, const struct apply_result *result)
{
    struct upstream_proposed proposed = *(struct upstream_proposed *)context;
    struct upstream_work *w = find_work(proposed.core, proposed.id);
    free(context);
    core_wake(proposed.core);
    if (w == NULL || result->err == E_OK)
        return;
    w->leading = false;
    w->lead_retry_ms = clock_mono_ms(proposed.core->clock) + PROPOSE_RETRY_MS;
}

/* The upstream's keys are expiring without replacement, so the cluster generates its own. */
static void lead(struct core *core, struct upstream_work *w)
{
    const struct command command = {.type = CMD_GROUP_LEADER,
                                    .time_ms = core_cluster_now(core),
                                    .u.group_leader = {.group_id = w->group_id,
                                                       .epoch = core_state(core)->cluster.coop_epoch,
                                                       .term = w->term + 1,
                                                       .leader = LEADER_OWN,
                                                       .why = LEADER_LOST}};
    w->lead_retry_ms = core->now_ms + PROPOSE_RETRY_MS;
    w->leading = propose(core, w, &command, 0, on_led) == E_OK;
}

/* ---- Acting as a member ---- */

static void on_computed(struct core *core, uint64_t id, struct mm_job *work);

static void log_effects(struct core *core, const struct upstream_work *w, const struct ks_group *group,
                        const struct follow_effects *effects)
{
    const char *name = group->record.config.name;
    char text[ADDR_TEXT_MAX];
    bool failed = effects->reg != NULL && effects->reg->failed; /* follow.at has already advanced. */
    const char *server =
        addr_format(failed ? &w->follow.reg.server.addr : &w->follow.source.servers[w->follow.at], text);
    if (effects->reached)
        event(KS_UPSTREAM_REACH, server, name);
    if (effects->lost)
        event(KS_UPSTREAM_UNREACH, name, w->follow.why, (unsigned)(keys_of(core, group).left_ms / 1000),
              w->follow.source.holds ? "members will have no TEK" : "the cluster will generate its own");
    if (!effects->refused)
        return;
    core_count(core, METRIC_UPSTREAM_REFUSED);
    limited_event(core, KS_UPSTREAM_REFUSED, server, name, w->follow.why);
}

static void run_effects(struct core *core, struct upstream_work *w, const struct follow_effects *effects)
{
    const struct ks_group *group = group_of(core, w);
    const struct ike_path path = {.peer = w->follow.reg.server}, back = {.peer = w->follow.pushed_from};
    core_wake(core);
    if (effects->reg != NULL && effects->reg->send)
        gdoi_send(core, &path, effects->reg->datagram);
    if (effects->reg != NULL && effects->reg->compute)
        IGNORE(gdoi_compute(core, w->id, &w->reg.job, on_computed)); /* A timer handles failure. */
    if (effects->reg != NULL && effects->reg->done)
        upstream_delete_sa(core, &w->follow.reg);
    if (effects->ack.len != 0)
        gdoi_send(core, &back, effects->ack);
    if (group == NULL)
        return; /* it was removed: the next tick ends this */
    log_effects(core, w, group, effects);
    if (effects->learned != NULL)
        renew_membership(core, w);
    if (effects->learned != NULL || effects->push != NULL)
        take(core, w, group, effects->learned, effects->push);
    if (effects->leads)
        lead(core, w);
}

static void registered(struct core *core, struct upstream_work *w, const struct ks_group *group)
{
    struct follow_effects effects;
    const struct follow_keys keys = keys_of(core, group);
    follow_registered(&w->follow, &w->reg, &keys, core->now_ms, &effects);
    run_effects(core, w, &effects);
}

static void start_registration(struct core *core, struct upstream_work *w, const struct ks_group *group)
{
    struct secret psk = {0};
    struct member_terms terms;
    struct follow_effects effects = {0};
    const struct endpoint server = follow_server(&w->follow);
    const struct follow_keys keys = keys_of(core, group);
    w->ike = core->gdoi->proposals;
    err_t err = upstream_terms(core, &server, &w->follow.source.identity, &w->ike, &psk, &w->self, &terms);
    terms.router_certificates = group->record.config.router_certificates;
    terms.retransmit_ms = FOLLOW_RESEND_MS;
    terms.request_timeout_s = FOLLOW_ANSWER_S;
    if (err == E_OK)
        follow_ask(&w->follow, &terms, core->rng, &w->reg, &keys, core->now_ms, &effects);
    else
        follow_failed(&w->follow,
                      err == E_NOT_AUTHORIZED ? "no pre-shared key for its address" : err_text(err), &keys,
                      core->now_ms, &effects);
    secret_close(&psk);
    run_effects(core, w, &effects);
}

/* A former upstream keeps sending rekeys for a while. They are dropped without a log message. */
static bool was_upstream(const struct core *core, const struct addr *peer)
{
    const struct ks_state *state = core_state(core);
    bool asked = addr_equal(&core->upstream->probed, peer);
    for (size_t i = 0; i < state->group_count && !asked; i++)
        for (size_t k = 0; k < state->groups[i]->upstream.source.server_count; k++)
            asked |= addr_equal(&state->groups[i]->upstream.source.servers[k], peer);
    return asked;
}

bool upstream_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                       struct bytes datagram)
{
    if (probe_datagram(core, path, header, datagram))
        return true;
    /* A follower may have the same KEK, and so may a local group, whose members acknowledge under its SPI. */
    bool is_watched = header->exchange != EXCHANGE_PUSH_ACK && probe_watch_datagram(core, path, datagram);
    for (size_t i = 0; i < GROUP_MAX; i++) {
        struct upstream_work *w = core->upstream->groups[i];
        const struct ks_group *group = w != NULL ? group_of(core, w) : NULL;
        struct follow_effects effects;
        if (group == NULL)
            continue;
        if (header->exchange == EXCHANGE_PUSH) {
            if (!follow_push(&w->follow, &path->peer, datagram, core->now_ms, &effects))
                continue;
            run_effects(core, w, &effects);
            return true;
        }
        if (!registration_owns(&w->follow.reg, header) ||
            !addr_equal(&path->peer.addr, &w->follow.reg.server.addr))
            continue;
        registration_receive(&w->follow.reg, datagram, core->gdoi->plain, core_calendar_s(core), core->now_ms,
                             &w->reg);
        registered(core, w, group);
        return true;
    }
    if (is_watched)
        return true;
    if (header->exchange != EXCHANGE_PUSH)
        return addr_is_multicast(&path->local); /* Only rekeys are accepted by multicast. */
    for (size_t i = 0; i < GROUP_MAX; i++)
        if (core->upstream->groups[i] != NULL)
            follow_unknown_push(&core->upstream->groups[i]->follow, &path->peer.addr);
    if (!was_upstream(core, &path->peer.addr) && !addr_is_multicast(&path->local))
        return false;
    core_wake(core);
    core_count(core, METRIC_EXCHANGE_REFUSED);
    return true;
}

static void on_computed(struct core *core, uint64_t id, struct mm_job *work)
{
    struct upstream_work *w = find_work(core, id);
    const struct ks_group *group = w != NULL ? group_of(core, w) : NULL;
    if (group == NULL)
        return; /* given up meanwhile */
    registration_job_done(&w->follow.reg, work, core->now_ms, &w->reg);
    registered(core, w, group);
}

/* ---- Selecting groups ---- */

/* A lost upstream is still polled, so that its return is logged. */
static bool is_wanted(const struct ks_group *group)
{
    const struct upstream_record *up = &group->upstream;
    return up->leader == LEADER_THERE ||
           (up->leader == LEADER_OWN && up->term != 0 && up->why == LEADER_LOST);
}

static void drop_unwanted(struct core *core, bool primary)
{
    for (size_t i = 0; i < GROUP_MAX; i++) {
        const struct upstream_work *w = core->upstream->groups[i];
        const struct ks_group *group = w != NULL ? group_of(core, w) : NULL;
        if (w != NULL && (!primary || group == NULL || !is_wanted(group) || group->upstream.term != w->term))
            free_work(core, &core->upstream->groups[i]);
    }
}

static struct upstream_work *work_of(struct core *core, const struct ks_group *group)
{
    size_t free_at = GROUP_MAX, others = 0;
    for (size_t i = 0; i < GROUP_MAX; i++) {
        if (core->upstream->groups[i] != NULL && core->upstream->groups[i]->group_id == group->record.id)
            return core->upstream->groups[i];
        if (core->upstream->groups[i] != NULL)
            others++;
        else if (free_at == GROUP_MAX)
            free_at = i;
    }
    struct upstream_work *w = free_at < GROUP_MAX ? calloc(1, sizeof(*w)) : NULL;
    if (w == NULL)
        return NULL;
    w->membership = -1;
    w->group_id = group->record.id;
    w->term = group->upstream.term;
    w->id = ++core->gdoi->last_id;
    follow_open(&w->follow, &group->upstream.source, !tek_follow_is_on(group),
                core->now_ms + SPREAD_MS * others);
    return core->upstream->groups[free_at] = w;
}

static void tick_one(struct core *core, const struct ks_group *group, uint64_t *next_ms)
{
    struct upstream_work *w = work_of(core, group);
    struct follow_effects effects;
    struct follow_keys keys = keys_of(core, group);
    if (w == NULL)
        return;
    if (registration_wake_ms(&w->follow.reg) <= core->now_ms) {
        registration_timer(&w->follow.reg, core->now_ms, &w->reg);
        registered(core, w, group);
    }
    follow_look(&w->follow, &keys, &effects);
    if (effects.leads && !w->leading && core->now_ms >= w->lead_retry_ms)
        run_effects(core, w, &effects);
    if (follow_due(&w->follow, &keys, core->now_ms))
        start_registration(core, w, group);
    uint64_t wake_ms = follow_wake_ms(&w->follow, &keys, core->now_ms);
    *next_ms = wake_ms < *next_ms ? wake_ms : *next_ms;
}

/* ---- New groups with a configured upstream ---- */

static void on_begun(void *context, const struct apply_result *result)
{
    struct core *core = context;
    if (result->err == E_OK) /* The next group need not wait. */
        core->upstream->retry_ms = 0;
    core->upstream->starting = false;
    core_wake(core);
}

static void begin(struct core *core, const struct ks_group *group)
{
    const struct command command = {
        .type = CMD_GROUP_LEADER,
        .time_ms = core_cluster_now(core),
        .u.group_leader = {.group_id = group->record.id,
                           .epoch = core_state(core)->cluster.coop_epoch,
                           .term = 1,
                           .leader = LEADER_THERE,
                           .why = LEADER_FILE,
                           .source = *configured_upstream(core->config, group->record.config.name)}};
    core->upstream->retry_ms = core->now_ms + PROPOSE_RETRY_MS;
    core->upstream->starting = core_propose(core, &command, on_begun, core) == E_OK;
}

void upstream_tick(struct core *core, uint64_t *next_ms)
{
    const struct ks_state *state = core_state(core);
    bool primary = core_is_ready(core) && core_is_primary(core);
    probe_tick(core, next_ms);
    probe_watch_tick(core, next_ms);
    drop_unwanted(core, primary);
    for (size_t i = 0; i < state->group_count && primary; i++) {
        if (is_wanted(state->groups[i]))
            tick_one(core, state->groups[i], next_ms);
        else if (!core->upstream->starting && core->now_ms >= core->upstream->retry_ms &&
                 group_awaits_upstream(core, state->groups[i]))
            begin(core, state->groups[i]);
    }
}

err_t upstream_open(struct core *core)
{
    core->upstream = calloc(1, sizeof(*core->upstream));
    return core->upstream != NULL ? E_OK : E_NO_MEMORY;
}

void upstream_close(struct core *core)
{
    if (core->upstream == NULL)
        return;
    core->upstream->closing = true;
    for (size_t i = 0; i < GROUP_MAX; i++)
        if (core->upstream->groups[i] != NULL)
            free_work(core, &core->upstream->groups[i]);
    probe_close(core);
    probe_watch_end(core, PROBE_DONE, NULL);
    probe_result_free(core->upstream->result);
    free(core->upstream);
}

bool core_upstream_look(const struct core *core, const struct ks_group *group, struct core_upstream *out)
{
    const struct upstream_work *w = NULL;
    *out = (struct core_upstream){0};
    for (size_t i = 0; i < GROUP_MAX && w == NULL; i++)
        if (core->upstream->groups[i] != NULL && core->upstream->groups[i]->group_id == group->record.id)
            w = core->upstream->groups[i];
    if (w != NULL && w->term != group->upstream.term)
        w = NULL; /* from a previous term */
    if (w == NULL && group->upstream.leader == LEADER_THERE && core_is_primary(core)) {
        out->server = group->upstream.source.servers[0]; /* it begins in a moment */
        out->self = core->config->listen.addr;
        return true;
    }
    if (w == NULL)
        return false;
    const struct follow *f = &w->follow;
    const struct follow_keys keys = keys_of(core, group);
    uint64_t now_ms = clock_mono_ms(core->clock), before_ms = follow_ask_before_ms(&keys);
    *out = (struct core_upstream){.state = f->state,
                                  .server = f->source.servers[f->at],
                                  .self = w->self,
                                  .in_sync = follow_is_in_sync(f),
                                  .polling = follow_is_polling(f),
                                  .heard = f->heard_ms != 0,
                                  .heard_s = (now_ms - f->heard_ms) / 1000,
                                  .pushed = f->pushed_ms != 0,
                                  .pushed_s = (now_ms - f->pushed_ms) / 1000,
                                  .seq = f->listen.active ? f->listen.member.last_seq : 0,
                                  .left_s = keys.left_ms / 1000,
                                  .next_s = keys.left_ms > before_ms ? (keys.left_ms - before_ms) / 1000 : 0,
                                  .life_s = f->life_s,
                                  .refused = f->refused};
    snprintf(out->why, sizeof(out->why), "%s", f->why);
    return true;
}

void core_upstream_gauges(const struct core *core, struct api_health *out)
{
    const struct ks_state *state = core_state(core);
    struct core_upstream now;
    out->upstream_count = 0;
    for (size_t i = 0; i < state->group_count; i++) {
        if (!core_upstream_look(core, state->groups[i], &now))
            continue;
        struct api_upstream *row = &out->upstreams[out->upstream_count++];
        *row = (struct api_upstream){.state = now.state,
                                     .in_sync = now.in_sync,
                                     .left_s = now.left_s,
                                     .pushed = now.pushed,
                                     .rekey_s = now.pushed_s};
        memcpy(row->group, state->groups[i]->record.config.name, sizeof(row->group));
    }
}

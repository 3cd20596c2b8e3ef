/* minority.c - service without quorum. For a limited time, the server answers registrations from committed
 * keys. It generates no keys or sender IDs. It records the members and commits them when quorum returns.
 *
 * The limit counts from when a quorum last confirmed the state (cluster_confirmed_ms), so restarts cannot
 * extend it.
 *
 * A member that the majority removes meanwhile is still served here until the partition or the limit ends.
 * cluster/services/unrecorded.h covers the loss of the list. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/keys/outage.h"
#include "server/group/group_internal.h"

enum {
    MINORITY_AFTER_MS = 3000,  /* time without a leader before service starts */
    MINORITY_LIFETIMES = 2,    /* default time limit, in TEK lifetimes */
    MINORITY_KEPT_MAX = 16384, /* recorded registrations */
    MINORITY_FLIGHT_MAX = 64,  /* concurrent proposals */
};

struct served {
    struct core *core;
    struct row_key key;
    struct cmd_member_served command;
};

static uint64_t limit_ms(const struct core *core, const struct ks_group *group)
{
    uint64_t limit_s = core->config->minority_serve_s;
    if (limit_s == MINORITY_SERVE_DEFAULT)
        limit_s = (uint64_t)MINORITY_LIFETIMES * group->record.config.tek_lifetime_s;
    return limit_s * 1000;
}

static uint64_t state_age_ms(const struct core *core)
{
    return core->ports.state_age_ms(core->ports.context);
}

/* Returns the remaining service time. */
static uint64_t left_ms(const struct core *core, const struct ks_group *group)
{
    uint64_t age_ms = state_age_ms(core), limit = limit_ms(core, group);
    return age_ms < limit ? limit - age_ms : 0;
}

uint64_t core_minority_limit_ms(const struct core *core, const struct ks_group *group)
{
    uint64_t now_ms = core_cluster_now(core), age_ms = state_age_ms(core);
    return core->manager->minority.serving ? now_ms - MIN(age_ms, now_ms) + limit_ms(core, group) : 0;
}

/* The same as left_ms, but no longer than the group's keys last. */
static uint64_t useful_ms(const struct core *core, const struct ks_group *group)
{
    const struct outage_facts facts = {.record = &group->record,
                                       .keys = &group->keys,
                                       .is_pushing = group->pushing,
                                       .serve_until_ms = core_minority_limit_ms(core, group)};
    const uint64_t now_ms = core_cluster_now(core), stop_ms = outage_traffic_stop_ms(&facts, now_ms);
    return MIN(left_ms(core, group), stop_ms - MIN(stop_ms, now_ms));
}

static void log_start(const struct core *core)
{
    const struct ks_state *state = core_state(core);
    for (size_t i = 0; i < state->group_count; i++) {
        const char *name = state->groups[i]->record.config.name;
        uint64_t left = useful_ms(core, state->groups[i]);
        if (left > 0)
            event(KS_MINORITY, name, (unsigned)(left / 1000));
        else
            event(KS_MINORITY_OLD, name, (unsigned)(state_age_ms(core) / 1000));
    }
}

void minority_update(struct core *core)
{
    struct minority *m = &core->manager->minority;
    m->contact = core->ports.contact(core->ports.context);
    m->was_ready = m->was_ready || core->ready;
    /* Startup does not count as a partition. */
    if (m->contact == CONTACT_SPLIT || (m->contact == CONTACT_MINORITY && (m->was_ready || m->serving)))
        m->split_ms = core->now_ms;
    if (m->contact != CONTACT_MINORITY) {
        if (m->serving)
            event(KS_MINORITY_OVER, (unsigned)m->served.count);
        m->serving = m->lost = false;
        return;
    }
    if (!m->lost)
        m->since_ms = core->now_ms;
    m->lost = true;
    /* Wait long enough for an ordinary election to finish. */
    if (m->serving || core->now_ms < m->since_ms + MINORITY_AFTER_MS || core->config->minority_serve_s == 0)
        return;
    m->serving = true;
    log_start(core);
}

enum ks_contact minority_contact(const struct core *core, const struct ks_group *group)
{
    const struct minority *m = &core->manager->minority;
    if (m->contact == CONTACT_MINORITY)
        return m->serving && left_ms(core, group) > 0 ? CONTACT_MINORITY : CONTACT_NONE;
    /* Rekeys may miss some members after a partition, so allow one TEK lifetime for them to re-register. */
    uint64_t after_ms = (uint64_t)group->record.config.tek_lifetime_s * 1000;
    if (m->contact == CONTACT_WHOLE && m->split_ms != 0 && core->now_ms < m->split_ms + after_ms)
        return CONTACT_SPLIT;
    return m->contact;
}

uint64_t core_minority_until_ms(const struct core *core)
{
    const struct ks_state *state = core_state(core);
    uint64_t most_ms = 0;
    for (size_t i = 0; i < state->group_count && core->manager->minority.serving; i++) {
        uint64_t left = useful_ms(core, state->groups[i]);
        if (left > most_ms)
            most_ms = left;
    }
    return most_ms > 0 ? core_cluster_now(core) + most_ms : 0;
}

struct cut_off_facts core_cut_off_facts(const struct core *core)
{
    return (struct cut_off_facts){core_state(core), core_cluster_now(core),
                                  core->ports.contact(core->ports.context) != CONTACT_WHOLE};
}

static struct bytes key_of(const struct served *s)
{
    return (struct bytes){s->key.data, s->key.len};
}

bool minority_may_release(const struct core *core)
{
    return core->ports.unrecorded_begin(core->ports.context);
}

/* The member keeps its keys, so the cluster will be told that its holders are unknown. */
static void forget(struct core *core, const char *reason)
{
    core->manager->minority.forgotten = reason;
    core_count(core, METRIC_MINORITY_FORGOTTEN);
}

/* The list has one entry for each identity, which can stand only for one credential. */
static void supersede(struct core *core, struct served *older, const struct served *newer)
{
    const struct cmd_member_served *a = &older->command, *b = &newer->command;
    bool is_same = a->proof == b->proof && a->proof_mark == b->proof_mark && a->proof_tag == b->proof_tag &&
                   addr_equal(&a->endpoint.addr, &b->endpoint.addr) &&
                   a->protocol.gikev2 == b->protocol.gikev2 && a->protocol.has_ppk == b->protocol.has_ppk &&
                   a->path.until_s == b->path.until_s &&
                   memcmp(a->path.cas, b->path.cas, sizeof(a->path.cas)) == 0;
    if (!is_same)
        forget(core, "one identity registered with several credentials or from several addresses");
    free(older);
}

/* Takes ownership. */
static void keep(struct core *core, struct served *s)
{
    struct map *served = &core->manager->minority.served;
    err_t err = map_insert(served, key_of(s), s);
    if (err == E_EXISTS) {
        supersede(core, s, map_find(served, key_of(s)));
    } else if (err != E_OK) {
        forget(core, "this server's list of them was full");
        free(s);
    }
}

void minority_record(struct core *core, const struct cmd_member_served *command)
{
    struct served *s = malloc(sizeof(*s));
    if (s == NULL) {
        forget(core, "this server ran out of memory");
        return;
    }
    *s = (struct served){core, member_row_key(command->group_id, &command->identity), *command};
    struct served *older = map_remove(&core->manager->minority.served, key_of(s));
    if (older != NULL)
        supersede(core, older, s);
    keep(core, s);
}

/* Apply has already scheduled a group reset (ks_member.c). */
static void log_unauthorized(const struct core *core, const struct served *s, err_t err)
{
    char text[ID_TEXT_MAX];
    const struct ks_group *group = ks_state_group(core_state(core), s->command.group_id);
    if (group != NULL && (err == E_BARRED || err == E_BAD_ID || err == E_NOT_AUTHORIZED || err == E_AUTH))
        event(KS_MINORITY_OUT, identity_format(&s->command.identity, text), group->record.config.name);
}

static void on_done(void *context, const struct apply_result *result)
{
    struct served *s = context;
    struct core *core = s->core;
    log_unauthorized(core, s, result->err);
    core->manager->minority.in_flight--;
    core_wake(core);
    /* Apply always names the group or reports that it is gone. Any other error came from the cluster. */
    bool was_applied = result->err == E_OK || result->err == E_UNKNOWN_GROUP || result->group != NULL;
    if (was_applied)
        free(s);
    else
        keep(core, s);
}

void minority_tick(struct core *core)
{
    struct minority *m = &core->manager->minority;
    if (!core->ready || m->contact == CONTACT_MINORITY || m->contact == CONTACT_NONE)
        return;
    if (m->served.count == 0 && m->in_flight == 0) {
        core->ports.unrecorded_end(core->ports.context, m->forgotten);
        m->forgotten = NULL;
    }
    for (size_t at = 0; m->served.count > 0 && m->in_flight < MINORITY_FLIGHT_MAX;) {
        struct served *s = map_next(&m->served, &at);
        if (s == NULL)
            return;
        struct command command = {
            .type = CMD_MEMBER_SERVED, .time_ms = core_cluster_now(core), .u.member_served = s->command};
        map_remove(&m->served, key_of(s));
        m->in_flight++;
        if (core_propose(core, &command, on_done, s) == E_OK)
            continue;
        m->in_flight--;
        keep(core, s); /* the next tick tries again */
        return;
    }
}

void minority_init(struct core *core)
{
    map_init(&core->manager->minority.served, MINORITY_KEPT_MAX, core->seed);
}

void minority_close(struct core *core)
{
    struct map *served = &core->manager->minority.served;
    struct served *s;
    for (size_t at = 0; (s = map_next(served, &at)) != NULL;)
        free(s);
    map_close(served);
}

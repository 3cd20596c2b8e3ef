/* postponement.c - decides whether a precautionary group reset must wait, because it would delete the keys of
 * members that cannot register again (docs/design/decisions/key-holders.md).
 *
 * The only evidence is what key servers report about themselves. Anybody can cause failed registrations or
 * make a server unreachable, so neither delays a reset that excludes a known credential.
 * Nor does a member's own report, with which a stolen router could delay the reset that ends its access.
 * An absent server's last report counts for ten minutes, which allows for a reboot. */
#include <string.h>
#include <strings.h>

#include "cluster/cluster_status.h"
#include "cluster/keys/sender_ids.h"
#include "server/group/group_internal.h"

enum { REGISTRATION_PERIOD_S = 120 }; /* The certificate must stay valid while the members register. */

uint8_t postponement_obstacles(const struct core *core, condition_set conditions)
{
    if (readiness_of(conditions).service != SERVE_ALL)
        return OBSTACLE_BIT(NOT_SERVING);
    return (certificate_fails_within(core, REGISTRATION_PERIOD_S) ? OBSTACLE_BIT(CERTIFICATE) : 0) |
           (core->config->ikev1_disabled ? OBSTACLE_BIT(NO_IKEV1) : 0) |
           (core->config->ppk_count == 0 ? OBSTACLE_BIT(NO_PPK) : 0);
}

/* An unreachable peer counts as not serving. */
static uint8_t reported_obstacles(const struct core *core, const uint8_t *id)
{
    const struct peer_verdict *peer =
        core->ports.peer_verdict != NULL ? core->ports.peer_verdict(core->ports.context, id) : NULL;
    bool is_fresh =
        peer != NULL && peer->source == VERDICT_RECEIVED && core->now_ms < peer->made_ms + VERDICT_FRESH_MS;
    return is_fresh ? peer->verdict.obstacles : OBSTACLE_BIT(NOT_SERVING);
}

static struct last_obstacles find_last_obstacles(const struct core *core, const uint8_t *id)
{
    const struct last_obstacles *list = core->manager->last_obstacles;
    for (size_t i = 0; i < KS_NODE_MAX; i++)
        if (memcmp(list[i].id, id, NODE_ID_LEN) == 0 && core->now_ms < list[i].until_ms)
            return list[i];
    return (struct last_obstacles){0};
}

void postponement_tick(struct core *core)
{
    const struct ks_state *state = core_state(core);
    struct last_obstacles next[KS_NODE_MAX] = {0};
    for (size_t i = 0; i < state->node_count; i++) {
        memcpy(next[i].id, state->nodes[i].id, NODE_ID_LEN);
        next[i].obstacles = reported_obstacles(core, state->nodes[i].id);
        next[i].until_ms = core->now_ms + POSTPONEMENT_ABSENCE_MS;
        if (next[i].obstacles & OBSTACLE_BIT(NOT_SERVING))
            next[i] = find_last_obstacles(core, state->nodes[i].id);
    }
    memcpy(core->manager->last_obstacles, next, sizeof(next));
}

/* A server with OBSTACLE_NOT_SERVING is absent, and its other obstacles are the last known ones. */
struct servers {
    const uint8_t *ids[KS_NODE_MAX + 1];
    uint8_t obstacles[KS_NODE_MAX + 1];
    size_t count;
};

static void add_server(struct servers *servers, const uint8_t *id, uint8_t obstacles)
{
    servers->ids[servers->count] = id;
    servers->obstacles[servers->count++] = obstacles;
}

/* A member may know or reach only the server that registered it, so the others count only in its absence. */
static unsigned obstacles_for(const struct servers *servers, const struct member_record *member)
{
    unsigned relevant = (member->proof == PROOF_CERT ? OBSTACLE_BIT(CERTIFICATE) : 0) |
                        (member->protocol.gikev2 ? 0 : OBSTACLE_BIT(NO_IKEV1)) |
                        (member->protocol.has_ppk ? OBSTACLE_BIT(NO_PPK) : 0);
    unsigned found = OBSTACLE_BIT(NOT_SERVING);
    for (size_t i = 0; i < servers->count; i++) {
        bool serves = !(servers->obstacles[i] & OBSTACLE_BIT(NOT_SERVING));
        unsigned obstacles = servers->obstacles[i] & relevant;
        if (memcmp(servers->ids[i], member->key_server, NODE_ID_LEN) == 0 && (serves || obstacles != 0))
            return obstacles;
        if (serves && found != 0)
            found = obstacles;
    }
    return found;
}

static bool needs_sender_ids(const struct core *core, const struct ks_group *group)
{
    const struct timeline t = timeline_at(group, core_cluster_now(core));
    enum sid_state sids = sender_ids_status(&t).state;
    return sids != SID_OK && sids != SID_UNUSED;
}

/* Members that reach only a partitioned server cannot obtain new keys. A reset that merely completes the
 * record of holders can wait for them, because any withdrawal resets the group meanwhile. */
static bool waits_for_partition(const struct core *core, const struct ks_group *group)
{
    return core->manager->minority.contact == CONTACT_SPLIT &&
           group->keys.reset_causes == 1U << RESET_UNKNOWN_HOLDERS && !needs_sender_ids(core, group);
}

enum obstacle postponement_find_obstacle(const struct core *core, const struct ks_group *group)
{
    const struct ks_state *state = core_state(core);
    struct servers servers = {0};
    /* The primary is ready, so no other condition limits its service. */
    condition_set conditions = core->policy_loaded ? 0 : CONDITION_BIT(POLICY_PENDING);
    add_server(&servers, core_node_id(core),
               postponement_obstacles(core, conditions) | postponement_obstacles(core, 0));
    for (size_t i = 0; i < state->node_count; i++) {
        uint8_t obstacles = reported_obstacles(core, state->nodes[i].id);
        if (obstacles & OBSTACLE_BIT(NOT_SERVING))
            obstacles = OBSTACLE_BIT(NOT_SERVING) | find_last_obstacles(core, state->nodes[i].id).obstacles;
        add_server(&servers, state->nodes[i].id, obstacles);
    }
    const struct ks_member *member;
    unsigned found = 0;
    for (size_t at = 0; found == 0 && (member = map_next(&group->members, &at)) != NULL;)
        if (timeline_holds_kek(group, &member->record))
            found = obstacles_for(&servers, &member->record);
    if (found == 0 && waits_for_partition(core, group))
        return OBSTACLE_NOT_SERVING;
    return (enum obstacle)ffs((int)found);
}

bool postponement_has_reset(const struct core *core, const struct ks_group *group)
{
    return group->keys.reset_causes != 0 || needs_sender_ids(core, group);
}

void postponement_log(const struct ks_group *group)
{
    char text[RESET_CAUSES_TEXT_MAX];
    const struct keys_record *keys = &group->keys;
    uint32_t causes = keys->reset_causes != 0 ? keys->reset_causes : 1U << RESET_SENDER_IDS;
    if (keys->reset_obstacle == OBSTACLE_NONE)
        event(KS_RESET_RESUMED, group->record.config.name);
    else
        event(KS_RESET_POSTPONED, group->record.config.name, reset_causes_format(causes, text),
              obstacle_text(keys->reset_obstacle));
}

/* level1_policy.c - at level 1, the primary's ksd.conf is the policy. The primary compares it with the
 * state after each load and proposes every difference. */
#include <string.h>

#include "cluster/policy/policy_crl.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_psk.h"
#include "server/compat/level1.h"

enum { SYNC_RETRY_MS = 1000, SYNC_ROUND_MAX = 8, SYNC_FLIGHT_MAX = 256 };

void level1_policy_want(struct level1_policy *sync, struct core *core)
{
    *sync = (struct level1_policy){.core = core, .wanted = true, .in_flight = sync->in_flight};
}

static void on_done(void *context, const struct apply_result *result)
{
    struct level1_policy *sync = context;
    sync->in_flight--;
    core_wake(sync->core);
    if (result->err != E_OK && result->err != E_CANCELED && result->err != E_NO_QUORUM &&
        result->err != E_NOT_PRIMARY)
        sync->refused = true;
}

/* Returns E_AGAIN if too many proposals are outstanding. */
static err_t propose(struct level1_policy *sync, struct command *command)
{
    struct core *core = sync->core;
    if (sync->in_flight >= SYNC_FLIGHT_MAX)
        return E_AGAIN;
    command->time_ms = core_cluster_now(core);
    sync->in_flight++;
    err_t err = core_propose(core, command, on_done, sync);
    if (err != E_OK)
        sync->in_flight--;
    return err;
}

static bool psk_is(const struct core *core, const struct ks_psk *have, const struct config_psk *want)
{
    struct secret secret = {0};
    err_t err = ks_psk_open(core_state(core), core_wrap_key(core), &have->record, &secret);
    bool same = err == E_OK && secret_equal(secret_view(&secret), secret_view(&want->secret));
    secret_close(&secret);
    return same;
}

static err_t set_psk(struct level1_policy *sync, const struct config_psk *want)
{
    struct core *core = sync->core;
    struct row_key key = psk_row_key(&want->peer);
    const struct ks_psk *have = map_find(&core_state(core)->psks, (struct bytes){key.data, key.len});
    if (want->keep || (have != NULL && psk_is(core, have, want)))
        return E_OK;
    struct command command = {.type = CMD_PSK_SET};
    err_t err = ks_psk_seal(core_state(core), core_wrap_key(core), core->rng, &want->peer,
                            secret_view(&want->secret), &command.u.psk_set.psk);
    return err == E_OK ? propose(sync, &command) : err;
}

static bool psk_is_wanted(const struct map *wanted, const struct ks_psk *have)
{
    return map_find(wanted, (struct bytes){(const uint8_t *)&have->record.peer, sizeof(have->record.peer)}) !=
           NULL;
}

static err_t delete_psks(struct level1_policy *sync)
{
    struct core *core = sync->core;
    const struct ksd_config *config = core->config;
    const struct ks_psk *have;
    struct map wanted;
    size_t at = 0;
    err_t err = E_OK;
    map_init(&wanted, PSK_MAX, core->seed);
    for (size_t i = 0; i < config->psk_count && err == E_OK; i++)
        err = map_insert(&wanted,
                         (struct bytes){(const uint8_t *)&config->psks[i].peer, sizeof(config->psks[i].peer)},
                         &config->psks[i]);
    while (err == E_OK && (have = map_next(&core_state(core)->psks, &at)) != NULL) {
        if (have->record.enrolment.is_set || psk_is_wanted(&wanted, have))
            continue;
        struct command command = {.type = CMD_PSK_DELETE, .u.psk_delete.peer = have->record.peer};
        err = propose(sync, &command);
    }
    map_close(&wanted);
    return err;
}

static bool anchor_is_wanted(const struct ksd_config *config, const char *name)
{
    for (size_t i = 0; i < config->anchor_count; i++)
        if (strcmp(config->anchors[i].record.name, name) == 0)
            return true;
    return false;
}

static bool crls_are_acceptable(const struct core *core)
{
    struct anchor_record anchors[ANCHOR_MAX];
    struct policy wanted = {.anchors = anchors, .anchor_count = core->config->anchor_count};
    char why[POLICY_TEXT_MAX];
    for (size_t i = 0; i < wanted.anchor_count; i++) {
        if (core->config->anchors[i].keep_crl)
            return false;
        anchors[i] = core->config->anchors[i].record;
    }
    if (policy_crl_check(core_state(core), &wanted, why) == E_OK)
        return true;
    event(CONFIG_ERROR, core->config->path, 0u, why);
    return false;
}

/* Deletes go first: there may be room for no more. */
static err_t sync_anchors(struct level1_policy *sync)
{
    struct core *core = sync->core;
    const struct ks_state *state = core_state(core);
    err_t err = E_OK;
    for (size_t i = 0; i < state->anchor_count && err == E_OK; i++) {
        struct command command = {.type = CMD_ANCHOR_DELETE};
        memcpy(command.u.anchor_delete.name, state->anchors[i]->record.name, ANCHOR_NAME_MAX);
        if (!anchor_is_wanted(core->config, command.u.anchor_delete.name))
            err = propose(sync, &command);
    }
    for (size_t i = 0; i < core->config->anchor_count && err == E_OK; i++) {
        const struct anchor_record *want = &core->config->anchors[i].record;
        const struct anchor_record *have = ks_anchor_find(state, want->name);
        if (have != NULL && ks_anchor_equal(have, want))
            continue;
        struct command command = {.type = CMD_ANCHOR_SET, .u.anchor_set.anchor = *want};
        memcpy(command.u.anchor_set.anchor.set_by, core_node_id(core), NODE_ID_LEN);
        err = propose(sync, &command);
    }
    return err;
}

static const struct group_config *group_wanted(const struct core *core, const char *name)
{
    for (size_t i = 0; i < core->config->group_count; i++)
        if (strcmp(core->config->groups[i].name, name) == 0)
            return &core->config->groups[i];
    return NULL;
}

/* Deletes go first: an identity may have moved to another name. */
static err_t sync_groups(struct level1_policy *sync)
{
    struct core *core = sync->core;
    const struct ks_state *state = core_state(core);
    err_t err = E_OK;
    for (size_t i = 0; i < state->group_count && err == E_OK; i++) {
        struct command command = {.type = CMD_GROUP_DELETE};
        memcpy(command.u.group_delete.name, state->groups[i]->record.config.name, GROUP_NAME_MAX);
        if (group_wanted(core, command.u.group_delete.name) == NULL)
            err = propose(sync, &command);
    }
    for (size_t i = 0; i < core->config->group_count && err == E_OK; i++) {
        const struct group_config *want = &core->config->groups[i];
        const struct ks_group *have = ks_state_group_by_name(state, want->name);
        if (have != NULL && group_config_equal(&have->record.config, want))
            continue;
        struct command command = {.type = CMD_GROUP_SET, .u.group_set.config = want};
        err = propose(sync, &command);
    }
    return err;
}

static err_t compare(struct level1_policy *sync)
{
    struct core *core = sync->core;
    err_t err = E_OK;
    for (size_t i = 0; i < core->config->psk_count && err == E_OK; i++)
        err = set_psk(sync, &core->config->psks[i]);
    if (err == E_OK)
        err = delete_psks(sync);
    if (err == E_OK && crls_are_acceptable(core))
        err = sync_anchors(sync);
    if (err == E_OK)
        err = sync_groups(sync);
    return err;
}

/* One comparison, then its proposals are waited for, then another, until nothing differs. */
void level1_policy_tick(struct level1_policy *sync)
{
    struct core *core = sync->core;
    /* A new cluster passes through level 1 briefly. Its file becomes the first revision at level 2. */
    const struct ks_state *state = core_state(core);
    if (!core->ready || (state->node_count <= 1 && state->build->level >= REVISIONS_LEVEL))
        return;
    if (!sync->wanted || sync->in_flight != 0 || core->now_ms < sync->retry_ms || !core_is_primary(core))
        return;
    /* A clustered server may omit the policy from its file (config.c). */
    if (core->config->cluster.addr.family != 0 && core->config->group_count == 0) {
        sync->wanted = false;
        core->policy_loaded = true;
        return;
    }
    if (sync->refused && ++sync->rounds >= SYNC_ROUND_MAX) {
        event(CONFIG_ERROR, core->config->path, 0u,
              "the cluster rejected the groups, pre-shared keys or trust anchors in this file");
        sync->wanted = false;
        core->policy_loaded = true;
        return;
    }
    sync->refused = false;
    err_t err = compare(sync);
    if (err != E_OK && err != E_AGAIN)
        sync->retry_ms = core->now_ms + SYNC_RETRY_MS;
    else if (err == E_OK && sync->in_flight == 0 && !sync->refused) {
        sync->wanted = false;
        core->policy_loaded = true;
    }
}

/* level1_policy.c - at level 1, the primary's ksd.conf is the policy. The primary compares it with the
 * state after each load and proposes one command for each difference. policy_diff does not apply, because
 * level 1 identifies a group by its name, has no names for keys, and treats an absent section as empty. */
#include <string.h>

#include "cluster/policy/policy_crl.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_psk.h"
#include "server/compat/level1.h"

enum { SYNC_RETRY_MS = 1000, SYNC_ROUND_MAX = 8, SYNC_FLIGHT_MAX = 256 };

void level1_policy_request(struct level1_policy *sync, struct core *core)
{
    *sync = (struct level1_policy){.core = core, .is_pending = true, .in_flight = sync->in_flight};
}

static void on_done(void *context, const struct apply_result *result)
{
    struct level1_policy *sync = context;
    sync->in_flight--;
    core_wake(sync->core);
    if (result->err != E_OK && result->err != E_CANCELED && result->err != E_NO_QUORUM &&
        result->err != E_NOT_PRIMARY)
        sync->was_rejected = true;
}

/* Returns E_AGAIN if too many proposals are outstanding. */
static err_t propose(struct level1_policy *sync, struct command *command)
{
    if (sync->in_flight >= SYNC_FLIGHT_MAX)
        return E_AGAIN;
    command->time_ms = core_cluster_now(sync->core);
    err_t err = core_propose(sync->core, command, on_done, sync);
    if (err == E_OK)
        sync->in_flight++;
    return err;
}

static bool has_same_secret(const struct core *core, const struct ks_psk *committed,
                            const struct config_psk *psk)
{
    struct secret secret = {0};
    err_t err = ks_psk_open(core_state(core), core_wrap_key(core), &committed->record, &secret);
    bool same = err == E_OK && secret_equal(secret_view(&secret), secret_view(&psk->secret));
    secret_close(&secret);
    return same;
}

static err_t set_psk(struct level1_policy *sync, const struct config_psk *psk)
{
    struct core *core = sync->core;
    const struct ks_psk *committed = ks_psk_find(core_state(core), &psk->peer);
    if (psk->keep || (committed != NULL && has_same_secret(core, committed, psk)))
        return E_OK;
    struct command command = {.type = CMD_PSK_SET};
    err_t err = ks_psk_seal(core_state(core), core_wrap_key(core), core->rng, &psk->peer,
                            secret_view(&psk->secret), &command.u.psk_set.psk);
    return err == E_OK ? propose(sync, &command) : err;
}

static struct bytes map_key(const struct prefix *peer)
{
    return (struct bytes){(const uint8_t *)peer, sizeof(*peer)};
}

static err_t sync_psks(struct level1_policy *sync)
{
    struct core *core = sync->core;
    const struct ksd_config *config = core->config;
    const struct ks_psk *committed;
    struct map in_file;
    size_t at = 0;
    err_t err = E_OK;
    for (size_t i = 0; i < config->psk_count && err == E_OK; i++)
        err = set_psk(sync, &config->psks[i]);
    map_init(&in_file, PSK_MAX, core->seed);
    for (size_t i = 0; i < config->psk_count && err == E_OK; i++)
        err = map_insert(&in_file, map_key(&config->psks[i].peer), &config->psks[i]);
    while (err == E_OK && (committed = map_next(&core_state(core)->psks, &at)) != NULL) {
        struct command command = {.type = CMD_PSK_DELETE, .u.psk_delete.peer = committed->record.peer};
        if (!committed->record.enrolment.is_set &&
            map_find(&in_file, map_key(&committed->record.peer)) == NULL)
            err = propose(sync, &command);
    }
    map_close(&in_file);
    return err;
}

/* Deletions come first, because the table may be full. */
static err_t sync_anchors(struct level1_policy *sync)
{
    const struct ksd_config *config = sync->core->config;
    const struct ks_state *state = core_state(sync->core);
    struct anchor_record anchors[ANCHOR_MAX];
    const struct policy file = {.anchors = anchors, .anchor_count = config->anchor_count};
    char why[POLICY_TEXT_MAX];
    for (size_t i = 0; i < file.anchor_count; i++) {
        if (config->anchors[i].keep_crl)
            return E_OK; /* Level 1 cannot keep a single CRL, so all anchors stay unchanged. */
        anchors[i] = config->anchors[i].record;
        anchors[i].chain = (struct bytes){0};
        memcpy(anchors[i].set_by, core_node_id(sync->core), NODE_ID_LEN);
    }
    if (policy_crl_check(state, &file, why) != E_OK) {
        event(CONFIG_ERROR, config->path, 0U, why);
        return E_OK; /* The rest of the file still applies. */
    }
    err_t err = E_OK;
    for (size_t i = 0; i < state->anchor_count && err == E_OK; i++) {
        struct command command = {.type = CMD_ANCHOR_DELETE};
        memcpy(command.u.anchor_delete.name, state->anchors[i]->record.name, ANCHOR_NAME_MAX);
        if (policy_find(&file, POLICY_ANCHOR, POLICY_ITEM(&state->anchors[i]->record)).any == NULL)
            err = propose(sync, &command);
    }
    for (size_t i = 0; i < file.anchor_count && err == E_OK; i++) {
        const struct anchor_record *committed = ks_anchor_find(state, anchors[i].name);
        if (committed == NULL || !ks_anchor_equal(committed, &anchors[i]))
            err = propose(sync, &(struct command){.type = CMD_ANCHOR_SET, .u.anchor_set.anchor = anchors[i]});
    }
    return err;
}

/* Deletions come first, because an identity may have moved to another name. */
static err_t sync_groups(struct level1_policy *sync)
{
    const struct ksd_config *config = sync->core->config;
    const struct ks_state *state = core_state(sync->core);
    const struct policy file = {.groups = config->groups, .group_count = config->group_count};
    err_t err = E_OK;
    for (size_t i = 0; i < state->group_count && err == E_OK; i++) {
        struct command command = {.type = CMD_GROUP_DELETE};
        memcpy(command.u.group_delete.name, state->groups[i]->record.config.name, GROUP_NAME_MAX);
        if (policy_find_group_named(&file, command.u.group_delete.name) == NULL)
            err = propose(sync, &command);
    }
    for (size_t i = 0; i < file.group_count && err == E_OK; i++) {
        const struct group_config *group = &file.groups[i];
        const struct ks_group *committed = ks_state_group_by_name(state, group->name);
        if (committed == NULL || !group_config_equal(&committed->record.config, group))
            err = propose(sync, &(struct command){.type = CMD_GROUP_SET, .u.group_set.config = group});
    }
    return err;
}

/* Proposes the remaining differences. Returns true if no further round is needed. */
static bool run_round(struct level1_policy *sync)
{
    const struct ksd_config *config = sync->core->config;
    if (config->cluster.addr.family != 0 && config->group_count == 0)
        return true; /* A clustered server may omit the policy from its file. */
    if (sync->was_rejected && ++sync->rejected_rounds >= SYNC_ROUND_MAX) {
        event(CONFIG_ERROR, config->path, 0U,
              "the cluster rejected the groups, pre-shared keys or trust anchors in this file");
        return true;
    }
    sync->was_rejected = false;
    err_t err = sync_psks(sync);
    if (err == E_OK)
        err = sync_anchors(sync);
    if (err == E_OK)
        err = sync_groups(sync);
    if (err != E_OK && err != E_AGAIN)
        sync->retry_ms = sync->core->now_ms + SYNC_RETRY_MS;
    return err == E_OK && sync->in_flight == 0;
}

void level1_policy_tick(struct level1_policy *sync)
{
    struct core *core = sync->core;
    const struct ks_state *state = core_state(core);
    /* A new cluster passes through level 1 briefly. Its file becomes the first revision at level 2. */
    if (!core->ready || (state->node_count <= 1 && state->build->level >= REVISIONS_LEVEL))
        return;
    bool is_due = sync->is_pending && sync->in_flight == 0 && core->now_ms >= sync->retry_ms;
    if (is_due && core_is_primary(core) && run_round(sync)) {
        sync->is_pending = false;
        core->policy_loaded = true;
    }
}

#include <stdlib.h>
#include <string.h>

#include "cluster/apply/ks_apply.h"
#include "cluster/keys/tek_limit.h"
#include "storage/group_setting.h"
#include "storage/record_copy.h"
#include "storage/record_part.h"

err_t ks_apply_cluster_init(struct ks_apply *a, const struct cmd_cluster_init *c)
{
    if (a->state->initialised)
        return E_EXISTS;
    memcpy(a->state->cluster.cluster_id, c->cluster_id, CLUSTER_ID_LEN);
    a->state->initialised = true;
    return E_OK;
}

err_t ks_apply_calendar_set(struct ks_apply *a, const struct cmd_calendar_set *c)
{
    a->state->cluster.calendar_offset_ms = c->offset_ms;
    return E_OK;
}

err_t ks_apply_elect(struct ks_apply *a, const struct cmd_elect *c)
{
    struct cluster_record *cluster = &a->state->cluster;
    if (cluster->coop_epoch == UINT32_MAX || c->epoch != cluster->coop_epoch + 1)
        return E_STALE;
    const struct node_record *node = ks_state_node(a->state, c->primary_id);
    if (node != NULL && node->role != NODE_VOTER)
        return E_STATE; /* witnesses and standbys never are */
    for (size_t i = 0; i < a->state->group_count; i++)
        apply_default_rate(a, a->state->groups[i]); /* The new primary may have a slower link. */
    cluster->coop_epoch = c->epoch;
    memcpy(cluster->primary_id, c->primary_id, NODE_ID_LEN);
    return E_OK;
}

static bool wrapped_equal(const struct wrapped *a, const struct wrapped *b)
{
    return bytes_equal((struct bytes){a->data, a->len}, (struct bytes){b->data, b->len});
}

err_t ks_psk_row(struct ks_apply *a, const struct prefix *peer, struct ks_psk **out)
{
    struct row_key key = psk_row_key(peer);
    *out = map_find(&a->state->psks, row_key_bytes(&key));
    if (*out != NULL)
        return E_OK;
    err_t err = ks_psk_add(a->state, peer, out);
    if (err == E_OK)
        return E_OK;
    a->result->err = err;
    return err == E_FULL ? E_OK : err;
}

err_t ks_apply_psk_set(struct ks_apply *a, const struct cmd_psk_set *c)
{
    struct ks_psk *psk;
    err_t err = ks_psk_row(a, &c->psk.peer, &psk);
    if (err != E_OK || psk == NULL)
        return err;
    a->result->changed =
        !wrapped_equal(&psk->record.psk, &c->psk.psk) || strcmp(psk->record.names, c->psk.names) != 0;
    access_key_changing(a, psk, &c->psk);
    psk->record = c->psk;
    ks_put_psk(a, psk);
    return E_OK;
}

err_t ks_apply_psk_delete(struct ks_apply *a, const struct cmd_psk_delete *c)
{
    struct row_key key = psk_row_key(&c->peer);
    struct ks_psk *psk = map_find(&a->state->psks, row_key_bytes(&key));
    if (psk == NULL)
        return E_NOT_FOUND;
    ks_drop_psk(a, psk);
    if (psk->record.enrolment.is_set && a->state->level == REVOCATION_LEVEL)
        ks_enrol_evict(a, &psk->record);
    if (psk->record.psk.len != 0)
        access_revoke(a, NULL, &(struct revoke_scope){.range = &psk->record.peer});
    free(psk);
    return E_OK;
}

bool ks_told_alike(const struct group_config *a, const struct group_config *b)
{
    return settings_equal(a, b, SETTING_REKEYS) && selectors_equal(a, b);
}

err_t ks_group_change(struct ks_apply *a, struct ks_group *group, const struct group_config *config)
{
    struct group_record *r = &group->record;
    a->result->group = group;
    a->result->group_id = r->id;
    if (group_config_equal(&r->config, config))
        return E_OK;
    bool all_told = r->distributed_version == r->policy_version && ks_told_alike(&r->config, config);
    /* The current keys were sent under the weaker terms, perhaps to members that have left since. */
    bool tightens =
        (config->protocol == GROUP_PROTOCOL_GIKEV2 && r->config.protocol != GROUP_PROTOCOL_GIKEV2) ||
        config->require_ppk > r->config.require_ppk;
    /* An in-band eviction keeps the KEK, so no member may have received that by multicast. */
    tightens |= a->state->level >= HOLDERS_LEVEL && config->protocol == GROUP_PROTOCOL_GIKEV2 &&
                config->rekey_group.addr.family == 0 && r->config.rekey_group.addr.family != 0;
    if (access_may_narrow(&r->config, config))
        access_revoke(a, group, &(struct revoke_scope){.everyone = true});
    group_config_copy(&r->config, config);
    tek_limit_update(group);
    if (tightens)
        apply_request_reset(a, group);
    r->policy_version++;
    if (all_told)
        r->distributed_version = r->policy_version;
    a->result->changed = true;
    ks_put_group(a, group);
    return E_OK;
}

err_t ks_apply_group_set(struct ks_apply *a, const struct cmd_group_set *c)
{
    const struct group_config *config = c->config;
    const struct ks_group *named = ks_state_group_by_name(a->state, config->name);
    const struct ks_group *same = ks_state_group_by_identity(a->state, &config->identity);
    if (same != NULL && same != named) {
        a->result->err = E_EXISTS; /* two groups under one identity could not be told apart in a PULL */
        return E_OK;
    }
    if (group_config_level(config) > a->state->level) {
        a->result->err = E_UNSUPPORTED;
        return E_OK;
    }
    if (named != NULL)
        return ks_group_change(a, ks_group_at(a->state, named->record.id), config);
    const struct group_label label = group_label_of(config);
    struct bar_lineage lineage = bar_lineage_of(a->state, &label);
    err_t err = bar_lineage_fits(a->state, &label, 1) ? ks_group_create(a, config) : E_FULL;
    return err == E_OK && a->result->created ? bar_lineage_enter(a, &lineage, 1) : err;
}

err_t ks_group_create(struct ks_apply *a, const struct group_config *config)
{
    struct ks_group *group;
    err_t err = ks_group_add(a->state, a->state->cluster.next_group_id, &group);
    if (err != E_OK) {
        a->result->err = err;
        return err == E_FULL ? E_OK : err;
    }
    a->state->cluster.next_group_id++;
    group_config_copy(&group->record.config, config);
    tek_limit_update(group);
    group->record.policy_version = group->record.distributed_version = 1;
    group->record.pseudotime_base_ms = a->now_ms;
    group->record.seq = a->state->policy.seq_floor; /* 0, but for a group with this identity that is gone */
    if (a->state->level >= KEYS_LEVEL)
        apply_upgrade_group(a, group);
    a->result->created = a->result->changed = true;
    a->result->group = group;
    a->result->group_id = group->record.id;
    ks_put_group(a, group);
    return E_OK;
}

void ks_drop_group_rows(struct ks_apply *a, struct ks_group *group)
{
    struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        struct row_key key = member_row_key(group->record.id, &member->record.identity);
        ks_member_left(a, group, member);
        ks_drop(a, TABLE_MEMBER, &key);
    }
    holders_clear(a, group);
    for (uint32_t back = 0; back <= REKEY_HISTORY_MAX && back <= group->record.seq; back++) {
        struct row_key key = rekey_row_key(group->record.id, group->record.seq - back);
        ks_drop(a, TABLE_REKEY, &key);
        ks_drop(a, TABLE_PUSH, &key);
    }
    struct row_key key = group_row_key(group->record.id);
    ks_drop(a, TABLE_GROUP, &key);
    ks_drop(a, TABLE_KEYS, &key);
    ks_drop(a, TABLE_UPSTREAM, &key);
}

err_t ks_apply_group_delete(struct ks_apply *a, const struct cmd_group_delete *c)
{
    struct ks_state *state = a->state;
    for (size_t i = 0; i < state->group_count; i++) {
        struct ks_group *group = state->groups[i];
        if (strncmp(group->record.config.name, c->name, GROUP_NAME_MAX) != 0)
            continue;
        a->result->group_id = group->record.id;
        bar_lineage_leave(a, group);
        ks_drop_group_rows(a, group);
        memmove(&state->groups[i], &state->groups[i + 1],
                (state->group_count - i - 1) * sizeof(state->groups[0]));
        state->groups[--state->group_count] = NULL;
        ks_group_free(group);
        ks_signing_settle(a);
        return E_OK;
    }
    return E_UNKNOWN_GROUP;
}

err_t ks_apply_state_mark(struct ks_apply *a, const struct cmd_state_mark *c)
{
    (void)a;
    (void)c;
    return E_OK;
}

/* What this server cannot survive. Anything else that a command meets is its refusal. */
static bool is_fatal(err_t err)
{
    return err == E_NO_MEMORY || err == E_CORRUPT || err == E_OLD_BUILD;
}

static err_t dispatch(struct ks_apply *a, const struct command *command)
{
    err_t err = E_CORRUPT; /* level_allows lets none through that is not here */
    switch (command->type) {
#define COMMAND(name, field, number, level, text)                                                            \
    case CMD_##name:                                                                                         \
        err = ks_apply_##field(a, &command->u.field);                                                        \
        break;
#include "cluster/command/command.def"
#undef COMMAND
    }
    if (is_fatal(err))
        return err;
    if (err != E_OK)
        a->result->err = err;
    return E_OK;
}

err_t ks_state_apply(struct ks_state *state, const struct command *command, struct store_txn *txn,
                     struct apply_result *result, ks_member_fn removed, void *context)
{
    *result = (struct apply_result){.err = level_allows(state->build, state->level, command->type)};
    if (result->err != E_OK)
        return E_OK; /* not even the time counts: a build that does not know it does the same */
    if (command->time_ms > state->cluster.time_ms)
        state->cluster.time_ms = command->time_ms;
    struct access_changes changes = {0};
    struct ks_apply a = {state, txn, state->cluster.time_ms, result, removed, context, &changes, E_OK};
    if (!state->initialised && command->type != CMD_CLUSTER_INIT) {
        result->err = E_STATE;
        return E_OK;
    }
    ks_rest_tick(&a);
    err_t err = E_OK;
    if (ks_revision_refuses(state, command))
        result->err = E_STATE; /* it has revisions, and each has an author */
    else
        err = dispatch(&a, command);
    access_enforce(&a);
    ks_revision_outdate(&a, command);
    if (state->initialised)
        ks_put_cluster(&a, &state->cluster);
    return err != E_OK ? err : a.fatal;
}

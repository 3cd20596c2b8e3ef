/* ks_revision_check.c - can all of an act be done? It is asked before anything is changed, as an act happens whole or not at all.
 *
 * The commands of an act stand in this order: groups that go, by the name that they had; groups as they are to be; pre-shared keys, by
 * peer; trust anchors, by name; the kind of signing key. Nothing stands twice. */
#include <stdlib.h>
#include <string.h>

#include "cluster/apply/ks_act.h"
#include "cluster/apply/ks_branch.h"

enum stage { STAGE_DELETE, STAGE_GROUP, STAGE_PSK, STAGE_ANCHOR, STAGE_SIGNING };

struct check {
    const struct ks_state *state;
    struct ks_act *act;
    struct reader commands;
    size_t credentials_len; /* bytes after the last group command */
    enum stage stage;
    struct row_key last; /* of the stage, for keys and anchors */
    size_t psks, policy_psks, anchors;
};

/* Is it the next one in order? */
static bool goes_on(struct check *check, enum stage stage, const struct row_key *key)
{
    if (stage < check->stage)
        return false;
    if (stage > check->stage)
        check->last.len = 0;
    check->stage = stage;
    if (key == NULL)
        return true;
    size_t len = key->len < check->last.len ? key->len : check->last.len;
    int order = memcmp(key->data, check->last.data, len);
    bool rises = order > 0 || (order == 0 && key->len > check->last.len);
    check->last = *key;
    return rises;
}

static err_t look_delete(struct check *check, const char *name)
{
    struct ks_act *act = check->act;
    if (!goes_on(check, STAGE_DELETE, NULL) || act->delete_count == GROUP_MAX)
        return E_RANGE;
    for (size_t i = 0; i < act->delete_count; i++)
        if (strcmp(act->deleted[i], name) == 0)
            return E_DUPLICATE;
    memcpy(act->deleted[act->delete_count++], name, GROUP_NAME_MAX);
    return ks_state_group_by_name(check->state, name) != NULL ? E_OK : E_UNKNOWN_GROUP;
}

static err_t look_group(struct check *check, const struct group_config *config)
{
    struct ks_act *act = check->act;
    if (!goes_on(check, STAGE_GROUP, NULL))
        return E_RANGE;
    if (act->set_count == GROUP_MAX)
        return E_FULL;
    if (ks_act_sets(act, &config->identity))
        return E_EXISTS;
    act->set[act->set_count++] = group_label_of(config);
    return E_OK;
}

bool ks_has_own_key(const struct ks_state *state, const struct prefix *peer)
{
    struct row_key key = psk_row_key(peer);
    const struct ks_psk *psk = map_find(&state->psks, row_key_bytes(&key));
    if (psk != NULL)
        return !psk_is_policy(&psk->record);
    struct identity identity = identity_from_addr(&peer->addr);
    struct branch_record branch;
    return peer->bits == 8 * addr_len(&peer->addr) && ks_branch_find(state, &identity, &branch) &&
           branch.credential == BRANCH_ENROLMENT;
}

static err_t look_psk(struct check *check, const struct prefix *peer, bool goes)
{
    struct row_key key = psk_row_key(peer);
    if (!goes_on(check, STAGE_PSK, &key))
        return E_RANGE;
    const struct ks_psk *psk = map_find(&check->state->psks, row_key_bytes(&key));
    bool listed = psk != NULL && psk->listed;
    if (goes && !listed)
        return E_NOT_FOUND;
    if (check->state->level >= REMOVALS_LEVEL && ks_has_own_key(check->state, peer))
        return E_STALE; /* Branches change without a new revision, so the proposer could not know. */
    check->psks += goes ? (size_t)-1 : psk == NULL;
    check->policy_psks += goes ? (size_t)-1 : !listed;
    return E_OK;
}

static err_t look_anchor(struct check *check, const char *name, bool goes)
{
    struct row_key key = anchor_row_key(name);
    if (!goes_on(check, STAGE_ANCHOR, &key))
        return E_RANGE;
    bool is_there = ks_state_anchor(check->state, name) != NULL;
    if (goes && !is_there)
        return E_NOT_FOUND;
    check->anchors += goes ? (size_t)-1 : is_there ? 0 : 1;
    return E_OK;
}

static err_t look(void *context, const struct command *c)
{
    struct check *check = context;
    if (c->type == CMD_GROUP_DELETE || c->type == CMD_GROUP_SET)
        check->credentials_len = reader_left(&check->commands);
    check->act->deletes_credentials |= c->type == CMD_PSK_DELETE || c->type == CMD_ANCHOR_DELETE;
    switch (c->type) {
    case CMD_GROUP_DELETE:
        return look_delete(check, c->u.group_delete.name);
    case CMD_GROUP_SET:
        return look_group(check, c->u.group_set.config);
    case CMD_PSK_SET:
        return look_psk(check, &c->u.psk_set.psk.peer, false);
    case CMD_PSK_DELETE:
        return look_psk(check, &c->u.psk_delete.peer, true);
    case CMD_ANCHOR_SET:
        return look_anchor(check, c->u.anchor_set.anchor.name, false);
    case CMD_ANCHOR_DELETE:
        return look_anchor(check, c->u.anchor_delete.name, true);
    case CMD_SIGNING_KIND: {
        struct row_key only = single_row_key();
        return goes_on(check, STAGE_SIGNING, &only) ? E_OK : E_RANGE;
    }
    default:
        return E_RANGE;
    }
}

static bool is_deleted(const struct ks_act *act, const char *name)
{
    for (size_t i = 0; i < act->delete_count; i++)
        if (strcmp(act->deleted[i], name) == 0)
            return true;
    return false;
}

bool ks_act_sets(const struct ks_act *act, const struct identity *identity)
{
    for (size_t i = 0; i < act->set_count; i++)
        if (identity_equal(&act->set[i].identity, identity))
            return true;
    return false;
}

/* Names and number of the groups as they would be. Identities are different by the making of the list. */
static err_t check_names(const struct ks_state *state, const struct ks_act *act)
{
    const char *names[2 * GROUP_MAX];
    size_t count = 0;
    for (size_t i = 0; i < state->group_count; i++) {
        const struct group_config *config = &state->groups[i]->record.config;
        if (!is_deleted(act, config->name) && !ks_act_sets(act, &config->identity))
            names[count++] = config->name;
    }
    for (size_t i = 0; i < act->set_count; i++)
        names[count++] = act->set[i].name;
    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < i; j++)
            if (strcmp(names[i], names[j]) == 0)
                return E_EXISTS;
    return count <= GROUP_MAX ? E_OK : E_FULL;
}

static err_t check_branches(const struct ks_state *state, const struct ks_act *act)
{
    for (size_t i = 0; i < act->delete_count; i++) {
        const struct group_record *group = &ks_state_group_by_name(state, act->deleted[i])->record;
        if (!ks_act_sets(act, &group->config.identity) && ks_branch_count(state, group->id) > 0)
            return E_STALE;
    }
    return E_OK;
}

static err_t visit_commands(struct reader *r, ks_sub_fn each, void *context)
{
    struct command command;
    err_t err = E_OK;
    while (err == E_OK && reader_left(r) > 0) {
        if (command_decode(r, &command) != E_OK)
            return r->err == E_NO_MEMORY ? E_NO_MEMORY : E_RANGE;
        err = each(context, &command);
        command_close(&command);
    }
    return err;
}

err_t ks_act_each(struct bytes commands, ks_sub_fn each, void *context)
{
    struct reader r = reader_over(commands);
    return visit_commands(&r, each, context);
}

err_t ks_act_check(const struct ks_state *state, const struct ks_part *parts, uint16_t part_count,
                   struct ks_act *out)
{
    size_t len;
    *out = (struct ks_act){.joined = ks_parts_join(parts, part_count, &len)};
    if (out->joined == NULL)
        return E_NO_MEMORY;
    struct check check = {.state = state,
                          .act = out,
                          .commands = reader_over((struct bytes){out->joined, len}),
                          .credentials_len = len,
                          .psks = state->psks.count,
                          .policy_psks = state->policy_psk_count,
                          .anchors = state->anchor_count};
    err_t err = visit_commands(&check.commands, look, &check);
    out->groups = (struct bytes){out->joined, len - check.credentials_len};
    out->credentials = (struct bytes){out->joined + out->groups.len, check.credentials_len};
    if (err == E_OK)
        err = check_names(state, out);
    if (err == E_OK && state->level >= REMOVALS_LEVEL)
        err = check_branches(state, out);
    if (err == E_OK && (check.psks > state->psks.max || check.policy_psks > PSK_MAX ||
                        check.anchors > ANCHOR_MAX || !bar_lineage_fits(state, out->set, out->set_count)))
        err = E_FULL;
    return err;
}

void ks_act_close(struct ks_act *act)
{
    free(act->joined);
    act->joined = NULL;
}

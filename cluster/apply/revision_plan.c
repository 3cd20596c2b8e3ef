#include "cluster/apply/revision_plan.h"

#include <string.h>

#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_staging.h"

enum section { SECTION_DELETE, SECTION_GROUP, SECTION_PSK, SECTION_ANCHOR, SECTION_SIGNING, SECTION_AUDIT };

struct check {
    const struct ks_state *state;
    struct revision_plan *plan;
    enum section section;
    struct row_key last;               /* of the previous command in this section */
    size_t psks, policy_psks, anchors; /* the sizes of the tables after the commands so far */
};

/* Advances to the section of a command. key is NULL in sections that are not sorted. */
static bool advance_in_order(struct check *check, enum section section, const struct row_key *key)
{
    if (section < check->section)
        return false;
    if (section > check->section)
        check->last.len = 0;
    check->section = section;
    if (key == NULL)
        return true;
    bool ascends = row_key_order(row_key_bytes(key), row_key_bytes(&check->last)) > 0;
    check->last = *key;
    return ascends;
}

static bool is_deleted(const struct revision_plan *plan, const char *name)
{
    for (size_t i = 0; i < plan->delete_count; i++)
        if (strcmp(plan->deleted[i], name) == 0)
            return true;
    return false;
}

bool revision_plan_sets_group(const struct revision_plan *plan, const struct identity *identity)
{
    for (size_t i = 0; i < plan->set_count; i++)
        if (identity_equal(&plan->set[i].identity, identity))
            return true;
    return false;
}

static err_t check_group_delete(struct check *check, const char *name)
{
    struct revision_plan *plan = check->plan;
    if (!advance_in_order(check, SECTION_DELETE, NULL) || plan->delete_count == GROUP_MAX)
        return E_RANGE;
    if (is_deleted(plan, name))
        return E_DUPLICATE;
    memcpy(plan->deleted[plan->delete_count++], name, GROUP_NAME_MAX);
    return ks_state_group_by_name(check->state, name) != NULL ? E_OK : E_UNKNOWN_GROUP;
}

static err_t check_group_set(struct check *check, const struct group_config *config)
{
    struct revision_plan *plan = check->plan;
    if (!advance_in_order(check, SECTION_GROUP, NULL))
        return E_RANGE;
    if (plan->set_count == GROUP_MAX)
        return E_FULL;
    if (revision_plan_sets_group(plan, &config->identity))
        return E_EXISTS;
    plan->set[plan->set_count++] = bar_lineage_label(config);
    return E_OK;
}

static err_t check_psk(struct check *check, const struct prefix *peer, bool deletes)
{
    struct row_key key = psk_row_key(peer);
    if (!advance_in_order(check, SECTION_PSK, &key))
        return E_RANGE;
    const struct ks_psk *psk = map_find(&check->state->psks, row_key_bytes(&key));
    bool in_policy = psk != NULL && psk->in_policy;
    if (deletes && !in_policy)
        return E_NOT_FOUND;
    if (check->state->level >= REMOVALS_LEVEL && ks_branch_has_own_key(check->state, peer))
        return E_STALE; /* Branches change without a new revision, so the proposer could not know. */
    check->psks += deletes ? (size_t)-1 : psk == NULL;
    check->policy_psks += deletes ? (size_t)-1 : !in_policy;
    return E_OK;
}

static err_t check_anchor(struct check *check, const char *name, bool deletes)
{
    struct row_key key = anchor_row_key(name);
    if (!advance_in_order(check, SECTION_ANCHOR, &key))
        return E_RANGE;
    bool exists = ks_anchor_find(check->state, name) != NULL;
    if (deletes && !exists)
        return E_NOT_FOUND;
    check->anchors += deletes ? (size_t)-1 : !exists;
    return E_OK;
}

static err_t check_command(struct check *check, const struct command *c)
{
    check->plan->deletes_credentials |= c->type == CMD_PSK_DELETE || c->type == CMD_ANCHOR_DELETE;
    switch (c->type) {
    case CMD_GROUP_DELETE:
        return check_group_delete(check, c->u.group_delete.name);
    case CMD_GROUP_SET:
        return check_group_set(check, c->u.group_set.config);
    case CMD_PSK_SET:
        return check_psk(check, &c->u.psk_set.psk.peer, false);
    case CMD_PSK_DELETE:
        return check_psk(check, &c->u.psk_delete.peer, true);
    case CMD_ANCHOR_SET:
        return check_anchor(check, c->u.anchor_set.anchor.name, false);
    case CMD_ANCHOR_DELETE:
        return check_anchor(check, c->u.anchor_delete.name, true);
    case CMD_SIGNING_KIND: {
        struct row_key only = single_row_key();
        return advance_in_order(check, SECTION_SIGNING, &only) ? E_OK : E_RANGE;
    }
    case CMD_AUDIT:
        return check->state->level >= REVISION_AUDIT_LEVEL && c->u.audit.record.kind == AUDIT_DONE &&
                       advance_in_order(check, SECTION_AUDIT, NULL)
                   ? E_OK
                   : E_RANGE;
    default:
        return E_RANGE;
    }
}

/* Also divides the commands between plan->groups, plan->credentials and plan->audit. */
static err_t check_commands(struct check *check, struct bytes commands)
{
    struct reader r = reader_over(commands);
    struct command command;
    size_t groups_len = 0, edits_len = 0;
    err_t err = E_OK;
    while (err == E_OK && reader_left(&r) > 0) {
        if (command_decode(&r, &command) != E_OK)
            return r.err == E_NO_MEMORY ? E_NO_MEMORY : E_RANGE;
        err = check_command(check, &command);
        command_close(&command);
        if (check->section <= SECTION_GROUP)
            groups_len = commands.len - reader_left(&r);
        if (check->section < SECTION_AUDIT)
            edits_len = commands.len - reader_left(&r);
    }
    check->plan->groups = (struct bytes){commands.data, groups_len};
    check->plan->credentials = (struct bytes){commands.data + groups_len, edits_len - groups_len};
    check->plan->audit = (struct bytes){commands.data + edits_len, commands.len - edits_len};
    return err;
}

/* Checks that the groups after the change have distinct names, and are not too many. */
static err_t check_names(const struct ks_state *state, const struct revision_plan *plan)
{
    const char *names[2 * GROUP_MAX];
    size_t count = 0;
    for (size_t i = 0; i < state->group_count; i++) {
        const struct group_config *config = &state->groups[i]->record.config;
        if (!is_deleted(plan, config->name) && !revision_plan_sets_group(plan, &config->identity))
            names[count++] = config->name;
    }
    for (size_t i = 0; i < plan->set_count; i++)
        names[count++] = plan->set[i].name;
    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < i; j++)
            if (strcmp(names[i], names[j]) == 0)
                return E_EXISTS;
    return count <= GROUP_MAX ? E_OK : E_FULL;
}

/* A group cannot be deleted while a branch lists it. */
static err_t check_branches(const struct ks_state *state, const struct revision_plan *plan)
{
    for (size_t i = 0; i < plan->delete_count; i++) {
        const struct group_record *group = &ks_state_group_by_name(state, plan->deleted[i])->record;
        if (!revision_plan_sets_group(plan, &group->config.identity) && ks_branch_count(state, group->id) > 0)
            return E_STALE;
    }
    return E_OK;
}

err_t revision_plan_check(const struct ks_state *state, const struct cmd_policy_commit *c,
                          struct revision_plan *out)
{
    const struct ks_part *parts;
    size_t len;
    err_t err = ks_staging_find(state, c->change_id, c->part_count, c->part_digest, &parts);
    if (err != E_OK)
        return err;
    out->joined = ks_staging_join(parts, c->part_count, &len);
    if (out->joined == NULL)
        return E_NO_MEMORY;
    struct check check = {.state = state,
                          .plan = out,
                          .psks = state->psks.count,
                          .policy_psks = state->policy_psk_count,
                          .anchors = state->anchor_count};
    err = check_commands(&check, (struct bytes){out->joined, len});
    if (err == E_OK)
        err = check_names(state, out);
    if (err == E_OK && state->level >= REMOVALS_LEVEL)
        err = check_branches(state, out);
    if (err == E_OK && (check.psks > state->psks.max || check.policy_psks > PSK_MAX ||
                        check.anchors > ANCHOR_MAX || !bar_lineage_fits(state, out->set, out->set_count)))
        err = E_FULL;
    return err;
}

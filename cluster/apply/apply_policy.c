/* ks_revision_act.c - an act comes true: first it is looked at whole (ks_revision_check.c), then every change is made, and what leads
 * back is kept with the revision.
 *
 * A group is its identity, its name is a label: whoever is given another name, or one that another group had, stays what it is. */
#include <stdlib.h>
#include <string.h>

#include "cluster/apply/compat/level3_policy.h"
#include "cluster/apply/ks_act.h"
#include "storage/record_part.h"

struct act {
    struct ks_apply *a;
    const struct ks_act *plan;
    struct writer undo; /* heap */
    struct level3_policy level3;
    struct policy_hits hits;
    err_t err; /* what this server cannot survive */
};

struct pass {
    struct act *act;
    struct command *back;
    bool deletes;
};

/* ---- the way back ---- */

static void add_undo(struct act *act, const struct command *command)
{
    size_t need = act->undo.len + BATCH_LEN_MAX / 2;
    if (command->type == CMD_ANCHOR_SET)
        need += command->u.anchor_set.anchor.crl.len;
    if (act->err == E_OK && act->undo.cap < need) {
        uint8_t *buf = realloc(act->undo.buf, need * 2);
        if (buf == NULL) {
            act->err = E_NO_MEMORY;
            return;
        }
        act->undo.buf = buf;
        act->undo.cap = need * 2;
    }
    if (act->err == E_OK && command_encode(&act->undo, command, CLUSTER_LEVEL) != E_OK)
        act->err = E_CORRUPT;
}

/* ---- groups ---- */

static void note(struct act *act, enum command_type type, uint32_t group_id, bool created, const char *name)
{
    struct ks_policy *policy = &act->a->state->policy;
    if (policy->effect_count == EFFECT_MAX)
        return;
    struct ks_effect *effect = &policy->effects[policy->effect_count++];
    *effect = (struct ks_effect){.type = (uint8_t)type, .created = created, .group_id = group_id};
    memcpy(effect->name, name, strnlen(name, sizeof(effect->name) - 1));
}

static void delete_groups(struct act *act, struct command *back)
{
    struct ks_state *state = act->a->state;
    for (size_t i = 0; i < act->plan->delete_count; i++) {
        const struct ks_group *group = ks_state_group_by_name(state, act->plan->deleted[i]);
        if (group == NULL || ks_act_sets(act->plan, &group->record.config.identity))
            continue; /* it is only called otherwise */
        size_t at = 0;
        while (state->groups[at] != group)
            at++;
        *back = (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &group->record.config};
        add_undo(act, back);
        act->hits.by_group += (uint32_t)group->members.count;
        note(act, CMD_GROUP_DELETE, group->record.id, false, act->plan->deleted[i]);
        ks_group_rest(act->a, at);
    }
}

static struct ks_group *find_living(struct ks_state *state, const struct identity *identity)
{
    for (size_t i = 0; i < state->group_count; i++)
        if (identity_equal(&state->groups[i]->record.config.identity, identity))
            return state->groups[i];
    return NULL;
}

static void set_group(struct act *act, const struct group_config *config, struct command *back)
{
    struct ks_apply *a = act->a;
    struct apply_result result = {0}, *own = a->result;
    struct ks_group *group = find_living(a->state, &config->identity);
    bool was_there = group != NULL;
    if (was_there) {
        *back = (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &group->record.config};
        if (strcmp(group->record.config.name, config->name) != 0)
            bar_lineage_leave(a, group);
    } else {
        *back = (struct command){.type = CMD_GROUP_DELETE};
        memcpy(back->u.group_delete.name, config->name, GROUP_NAME_MAX);
        group = ks_group_return(a, &config->identity);
    }
    add_undo(act, back);
    level3_policy_set_group(&act->level3, was_there ? group : NULL, config,
                            group != NULL ? group->record.id : a->state->cluster.next_group_id);
    a->result = &result;
    err_t err = group != NULL ? ks_group_change(a, group, config) : ks_group_create(a, config);
    a->result = own;
    if (err != E_OK || result.err != E_OK)
        act->err = err == E_NO_MEMORY ? err : E_CORRUPT; /* it was checked */
    else if (result.changed || !was_there)
        note(act, CMD_GROUP_SET, result.group_id, !was_there, config->name);
}

static err_t visit_group(void *context, const struct command *command)
{
    struct pass *pass = context;
    if (command->type == CMD_GROUP_SET)
        set_group(pass->act, command->u.group_set.config, pass->back);
    return pass->act->err;
}

static void change_groups(struct act *act, struct command *back)
{
    const struct ks_act *plan = act->plan;
    struct bar_lineage lineages[GROUP_MAX];
    for (size_t i = 0; i < plan->set_count; i++)
        lineages[i] = bar_lineage_of(act->a->state, &plan->set[i]);
    delete_groups(act, back);
    if (act->err == E_OK)
        act->err = ks_act_each(plan->groups, visit_group, &(struct pass){.act = act, .back = back});
    if (act->err == E_OK)
        act->err = bar_lineage_enter(act->a, lineages, plan->set_count);
}

/* ---- pre-shared keys and trust anchors ---- */

static void undo_psk(struct act *act, const struct prefix *peer, struct command *back)
{
    struct row_key key = psk_row_key(peer);
    const struct ks_psk *psk = map_find(&act->a->state->psks, row_key_bytes(&key));
    bool had = psk != NULL && psk_is_policy(&psk->record);
    *back = (struct command){.type = had ? CMD_PSK_SET : CMD_PSK_DELETE};
    if (had)
        back->u.psk_set.psk = psk->record;
    else
        back->u.psk_delete.peer = *peer;
    add_undo(act, back);
}

/* A list that is older than the present one never comes back: it would let in whom the present one revokes. So where only the list is
 * another, nothing leads back. */
static void undo_anchor(struct act *act, const char *name, const struct anchor_record *next,
                        struct command *back)
{
    const struct anchor_record *had = ks_state_anchor(act->a->state, name);
    if (had != NULL && next != NULL && bytes_equal(had->cert, next->cert))
        return;
    *back = (struct command){.type = had != NULL ? CMD_ANCHOR_SET : CMD_ANCHOR_DELETE};
    if (had != NULL)
        back->u.anchor_set.anchor = *had;
    else
        memcpy(back->u.anchor_delete.name, name, strnlen(name, ANCHOR_NAME_MAX - 1));
    add_undo(act, back);
}

static err_t take_away(struct act *act, const struct command *c, struct command *back)
{
    if (c->type == CMD_ANCHOR_DELETE)
        level3_policy_step(&act->level3, c);
    switch (c->type) {
    case CMD_PSK_DELETE:
        undo_psk(act, &c->u.psk_delete.peer, back);
        return ks_apply_psk_delete(act->a, &c->u.psk_delete);
    case CMD_ANCHOR_DELETE:
        undo_anchor(act, c->u.anchor_delete.name, NULL, back);
        note(act, c->type, 0, false, c->u.anchor_delete.name);
        return ks_apply_anchor_delete(act->a, &c->u.anchor_delete);
    default:
        return E_OK;
    }
}

static err_t put_in(struct act *act, const struct command *c, struct command *back)
{
    switch (c->type) {
    case CMD_PSK_SET:
        undo_psk(act, &c->u.psk_set.psk.peer, back);
        level3_policy_step(&act->level3, c);
        return ks_apply_psk_set(act->a, &c->u.psk_set);
    case CMD_ANCHOR_SET:
        undo_anchor(act, c->u.anchor_set.anchor.name, &c->u.anchor_set.anchor, back);
        note(act, c->type, 0, ks_state_anchor(act->a->state, c->u.anchor_set.anchor.name) == NULL,
             c->u.anchor_set.anchor.name);
        return ks_apply_anchor_set(act->a, &c->u.anchor_set);
    case CMD_SIGNING_KIND:
        *back =
            (struct command){.type = CMD_SIGNING_KIND, .u.signing_kind.kind = ks_signing_kind(act->a->state)};
        add_undo(act, back);
        return ks_apply_signing_kind(act->a, &c->u.signing_kind);
    default:
        return E_OK;
    }
}

static err_t one(void *context, const struct command *command)
{
    struct pass *pass = context;
    struct act *act = pass->act;
    err_t err = pass->deletes ? take_away(act, command, pass->back) : put_in(act, command, pass->back);
    if (err == E_OK)
        err = act->a->result->err;
    if (act->err == E_OK && err != E_OK)
        act->err = err == E_NO_MEMORY ? err : E_CORRUPT; /* it was checked */
    return act->err;
}

/* ---- the act ---- */

static void evict(struct act *act)
{
    act->err = level3_policy_end(&act->level3);
    struct policy_hits hits =
        act->a->state->level >= HOLDERS_LEVEL ? access_enforce(act->a) : act->level3.hits;
    act->hits.by_list = hits.by_list;
    act->hits.by_key = hits.by_key;
}

static err_t make_true(struct act *act)
{
    struct command *back = malloc(sizeof(*back));
    if (back == NULL)
        return E_NO_MEMORY;
    struct pass pass = {.act = act, .back = back, .deletes = true};
    act->a->state->policy.effect_count = 0;
    act->err = level3_policy_begin(&act->level3);
    change_groups(act, back);
    if (act->err == E_OK && act->plan->deletes_credentials)
        act->err = ks_act_each(act->plan->credentials, one, &pass);
    pass.deletes = false;
    if (act->err == E_OK)
        act->err = ks_act_each(act->plan->credentials, one, &pass);
    if (act->err == E_OK)
        evict(act);
    ks_signing_settle(act->a);
    free(back);
    return act->err;
}

/* What was there before anybody counted is a revision too, so that the first act can be undone. */
static err_t begin_history(struct ks_apply *a, const struct cmd_policy_act *c)
{
    struct revision_record first = {.way = POLICY_BEFORE, .author = "before revisions"};
    memcpy(first.digest, c->before, sizeof(first.digest));
    return a->state->policy.revision_count == 0 ? ks_revision_add(a, &first) : E_OK;
}

static err_t commit(struct ks_apply *a, const struct cmd_policy_act *c, const struct act *act)
{
    struct revision_record record = {
        .way = c->way, .hits = act->hits, .words = c->words, .undo = {act->undo.buf, act->undo.len}};
    memcpy(record.act_id, c->act_id, sizeof(record.act_id));
    memcpy(record.node_id, c->node_id, sizeof(record.node_id));
    memcpy(record.author, c->author, sizeof(record.author));
    memcpy(record.digest, c->after, sizeof(record.digest));
    err_t err = ks_revision_add(a, &record);
    *a->result = (struct apply_result){.changed = true,
                                       .revision = record.number,
                                       .replaces_keys = a->result->replaces_keys,
                                       .hits = act->hits};
    return err;
}

static err_t do_act(struct ks_apply *a, const struct cmd_policy_act *c, const struct ks_act *plan)
{
    struct act act = {.a = a, .plan = plan, .level3 = {.a = a, .plan = plan}};
    err_t err = begin_history(a, c);
    if (err == E_OK)
        err = make_true(&act);
    if (err == E_OK)
        err = commit(a, c, &act);
    free(act.undo.buf);
    return err;
}

err_t ks_apply_policy_act(struct ks_apply *a, const struct cmd_policy_act *c)
{
    const struct ks_revision *same = ks_revision_of_act(a->state, c->act_id);
    const struct ks_part *parts = NULL;
    struct ks_act plan = {0};
    err_t err = E_OK;
    a->result->revision = same != NULL ? same->number : ks_revision_now(a->state);
    if (same != NULL) {
        a->result->changed = true;
        a->result->hits = same->hits;
    } else {
        err = c->revision == a->result->revision ? ks_parts_find(a->state, c, &parts) : E_STALE;
        if (err == E_OK)
            err = ks_act_check(a->state, parts, c->part_count, &plan);
        if (err == E_OK)
            err = do_act(a, c, &plan);
        ks_act_close(&plan);
    }
    ks_parts_drop(a, c->act_id);
    return err;
}

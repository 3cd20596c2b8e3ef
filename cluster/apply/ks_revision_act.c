/* ks_revision_act.c - an act comes true: first it is looked at whole (ks_revision_check.c), then every change is made, and what leads
 * back is kept with the revision.
 *
 * A group is its identity, its name is a label: whoever is given another name, or one that another group had, stays what it is. */
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/apply/ks_act.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/member_index.h"
#include "storage/record_part.h"

enum { RANGE_MAX = 8 };

struct act {
    struct ks_apply *a;
    const struct ks_act *plan;
    struct writer undo; /* heap */
    bool withdraws;     /* a key or an anchor, from members of any group */
    /* The ranges of the keys that change. Beyond RANGE_MAX, any member may be affected. */
    struct prefix ranges[RANGE_MAX];
    size_t range_count;
    uint32_t narrowed[GROUP_MAX]; /* IDs of the groups whose settings may exclude a registered member */
    size_t narrowed_count;
    struct policy_hits hits;
    err_t err; /* what this server cannot survive */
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

/* True if 'to' certainly admits every member that 'from' does: its list only has additional entries. */
static bool admits_no_fewer(const struct group_config *from, const struct group_config *to)
{
    size_t kept = 0;
    if (from->branches_only != to->branches_only || from->router_certificates != to->router_certificates ||
        from->protocol != to->protocol || from->require_ppk != to->require_ppk ||
        (from->rule_count == 0 && to->rule_count != 0))
        return false;
    for (size_t i = 0; i < to->rule_count && kept < from->rule_count; i++)
        kept += member_rule_equal(&from->rules[kept], &to->rules[i]);
    return kept == from->rule_count;
}

uint32_t ks_left_out(const struct ks_state *state, const struct ks_group *group,
                     const struct group_config *config)
{
    const struct ks_member *member;
    uint32_t count = 0;
    if (admits_no_fewer(&group->record.config, config))
        return 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const struct identity *identity = &member->record.identity;
        const struct addr *addr = &member->record.endpoint.addr;
        struct ks_claim claim = ks_claim_of(&member->record);
        struct branch_record branch;
        count += ks_protocol_refusal(config, claim.protocol) != NULL ||
                 (ks_config_allows(config, identity, claim.cert, addr) != E_OK &&
                  ks_config_allows(&group->record.config, identity, claim.cert, addr) == E_OK &&
                  !ks_branch_of(state, &claim, &branch));
    }
    return count;
}

bool ks_name_goes(const struct member_record *member, const char *names_before, const char *names_now)
{
    return member->proof == PROOF_PSK && ks_names_have(names_before, &member->identity) &&
           !ks_names_have(names_now, &member->identity);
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
    bool narrows = !was_there || !admits_no_fewer(&group->record.config, config);
    if (was_there) {
        *back = (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &group->record.config};
        act->hits.by_list += ks_left_out(a->state, group, config);
    } else {
        *back = (struct command){.type = CMD_GROUP_DELETE};
        memcpy(back->u.group_delete.name, config->name, GROUP_NAME_MAX);
        group = ks_group_return(a, &config->identity);
    }
    add_undo(act, back);
    a->result = &result;
    err_t err = group != NULL ? ks_group_change(a, group, config) : ks_group_create(a, config);
    a->result = own;
    if (!was_there && err == E_OK && result.err == E_OK)
        err = bar_lineage_enter(a, result.group);
    if (narrows || a->state->level < LARGE_GROUP_LEVEL)
        act->narrowed[act->narrowed_count++] = result.group_id;
    if (err != E_OK || result.err != E_OK)
        act->err = err == E_NO_MEMORY ? err : E_CORRUPT; /* it was checked */
    else if (result.changed || !was_there)
        note(act, CMD_GROUP_SET, result.group_id, !was_there, config->name);
}

/* ---- pre-shared keys and trust anchors ---- */

static void add_range(struct act *act, const struct prefix *range)
{
    if (act->range_count < RANGE_MAX)
        act->ranges[act->range_count] = *range;
    act->range_count++;
}

/* Visits the members of a group whose credential the change may affect. The current one may be dropped. */
struct affected {
    const struct act *act;
    struct ks_group *group;
    bool all;
    size_t at;                    /* in the members or, if all ranges are hosts, in the ranges */
    const struct ks_member *next; /* at the current host */
};

static bool only_hosts(const struct act *act)
{
    bool hosts = act->range_count <= RANGE_MAX;
    for (size_t i = 0; hosts && i < act->range_count; i++)
        hosts = act->ranges[i].bits == 8 * addr_len(&act->ranges[i].addr);
    return hosts;
}

static bool in_ranges(const struct act *act, const struct ks_member *member)
{
    bool found = act->range_count > RANGE_MAX;
    for (size_t i = 0; !found && i < act->range_count; i++)
        found = prefix_has(&act->ranges[i], &member->record.endpoint.addr);
    return found;
}

static struct ks_member *next_affected(struct affected *it)
{
    struct ks_member *member;
    if (it->all || !only_hosts(it->act)) {
        do
            member = map_next(&it->group->members, &it->at);
        while (member != NULL && !it->all && !in_ranges(it->act, member));
        return member;
    }
    while (it->next == NULL && it->at < it->act->range_count)
        it->next = member_index_next_at(it->group, &it->act->ranges[it->at++].addr, NULL);
    if (it->next == NULL)
        return NULL;
    member = map_find(&it->group->members, ks_member_key(it->next));
    it->next = member_index_next_at(it->group, &member->record.endpoint.addr, member);
    return member;
}

bool ks_member_needs_psk(const struct ks_state *state, const struct member_record *member)
{
    return member->proof != PROOF_CERT || state->level < LARGE_GROUP_LEVEL;
}

static err_t mark_key(void *context, const struct command *c)
{
    struct act *act = context;
    if (c->type == CMD_ANCHOR_DELETE || act->a->state->level < LARGE_GROUP_LEVEL)
        act->range_count = RANGE_MAX + 1;
    if (c->type == CMD_PSK_SET)
        add_range(act, &c->u.psk_set.psk.peer);
    if (c->type != CMD_PSK_DELETE)
        return E_OK;
    struct row_key key = psk_row_key(&c->u.psk_delete.peer);
    struct ks_psk *psk = map_find(&act->a->state->psks, row_key_bytes(&key));
    add_range(act, &c->u.psk_delete.peer);
    act->withdraws = psk->goes = true; /* it is there: the act was checked */
    return E_OK;
}

static const struct ks_psk *psk_of(const struct ks_state *state, const struct ks_member *member)
{
    const struct psk_record *psk = ks_state_psk(state, &member->record.endpoint.addr);
    return psk != NULL ? (const struct ks_psk *)((const char *)psk - offsetof(struct ks_psk, record)) : NULL;
}

/* How many members came with a key that goes: theirs is the narrowest that fits them. */
static err_t count_keyed(struct act *act)
{
    const struct ks_state *state = act->a->state;
    err_t err = ks_parts_each(act->plan->parts, act->plan->part_count, mark_key, act);
    for (size_t i = 0; i < state->group_count && act->withdraws; i++) {
        struct ks_member *member;
        for (struct affected it = {.act = act, .group = state->groups[i]};
             (member = next_affected(&it)) != NULL;) {
            const struct ks_psk *psk =
                ks_member_needs_psk(state, &member->record) ? psk_of(state, member) : NULL;
            member->psk_deleted = psk != NULL && psk->goes;
            act->hits.by_key += member->psk_deleted;
        }
    }
    return err;
}

static void undo_psk(struct act *act, const struct prefix *peer, struct command *back)
{
    struct row_key key = psk_row_key(peer);
    const struct ks_psk *psk = map_find(&act->a->state->psks, row_key_bytes(&key));
    bool had = psk != NULL && psk_is_policy(&psk->record);
    act->withdraws |= had && psk->record.names[0] != '\0'; /* a name, perhaps */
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

/* How many members lose the name that they are known by, as this key is given others. before: what leads back. */
static void count_named(struct act *act, const struct psk_record *now, const struct command *before)
{
    const struct ks_state *state = act->a->state;
    const struct psk_record *had = &before->u.psk_set.psk;
    const struct act one_key = {.ranges = {now->peer}, .range_count = 1};
    const struct ks_member *member;
    if (before->type != CMD_PSK_SET || had->names[0] == '\0' || strcmp(had->names, now->names) == 0)
        return;
    for (size_t i = 0; i < state->group_count; i++)
        for (struct affected it = {.act = &one_key, .group = state->groups[i]};
             (member = next_affected(&it)) != NULL;) {
            const struct psk_record *psk = ks_name_goes(&member->record, had->names, now->names)
                                               ? ks_state_psk(state, &member->record.endpoint.addr)
                                               : NULL;
            act->hits.by_key += psk != NULL && prefix_equal(&psk->peer, &now->peer);
        }
}

static err_t take_away(struct act *act, const struct command *c, struct command *back)
{
    act->withdraws |= c->type == CMD_ANCHOR_DELETE;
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

static err_t set_psk(struct act *act, const struct cmd_psk_set *c)
{
    struct row_key key = psk_row_key(&c->psk.peer);
    bool added = map_find(&act->a->state->psks, row_key_bytes(&key)) == NULL;
    err_t err = ks_apply_psk_set(act->a, c);
    struct ks_psk *psk = map_find(&act->a->state->psks, row_key_bytes(&key));
    if (psk != NULL)
        psk->added = added;
    return err;
}

static err_t put_in(struct act *act, const struct command *c, struct command *back)
{
    switch (c->type) {
    case CMD_PSK_SET:
        undo_psk(act, &c->u.psk_set.psk.peer, back);
        count_named(act, &c->u.psk_set.psk, back);
        return set_psk(act, &c->u.psk_set);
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

struct pass {
    struct act *act;
    struct command *back;
    bool deletes;
};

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

/* A wider key that happens to cover a member's address does not save it when its own key is deleted. A key that
 * the same change adds is a replacement, and does. */
static void evict_psk_holders(struct act *act, struct ks_group *group)
{
    struct ks_apply *a = act->a;
    struct ks_member *member;
    bool evicted = false;
    for (struct affected it = {.act = act, .group = group}; (member = next_affected(&it)) != NULL;) {
        const struct ks_psk *now = member->psk_deleted ? psk_of(a->state, member) : NULL;
        member->psk_deleted = false;
        if (now != NULL && !now->added && member->record.proof == PROOF_PSK &&
            a->state->level >= REVOCATION_LEVEL)
            evicted |= ks_member_drop(a, group, &member->record.identity);
    }
    if (evicted)
        apply_request_eviction(a, group);
}

static void sweep_group(struct act *act, struct ks_group *group)
{
    const struct ks_member *member;
    bool narrowed = false, evicted = false;
    for (size_t i = 0; i < act->narrowed_count; i++)
        narrowed |= act->narrowed[i] == group->record.id;
    struct affected it = {.act = act, .group = group, .all = narrowed};
    while ((narrowed || act->withdraws) && (member = next_affected(&it)) != NULL)
        if (ks_lost_access(act->a->state, group, &member->record))
            evicted |= ks_member_drop(act->a, group, &member->record.identity);
    if (evicted)
        apply_request_eviction(act->a, group);
}

static err_t unmark_key(void *context, const struct command *c)
{
    struct ks_state *state = context;
    if (c->type != CMD_PSK_SET)
        return E_OK;
    struct row_key key = psk_row_key(&c->u.psk_set.psk.peer);
    struct ks_psk *psk = map_find(&state->psks, row_key_bytes(&key));
    psk->added = false;
    return E_OK;
}

/* Who has lost its right by this act is out with it. */
static void sweep(struct act *act)
{
    struct ks_state *state = act->a->state;
    for (size_t i = 0; i < state->group_count; i++)
        sweep_group(act, state->groups[i]);
    for (size_t i = 0; i < state->group_count && act->withdraws; i++)
        evict_psk_holders(act, state->groups[i]);
    for (size_t i = 0; i < state->policy.resting_count && act->withdraws; i++) {
        struct ks_member *member;
        for (size_t at = 0; (member = map_next(&state->policy.resting[i]->members, &at)) != NULL;)
            member->psk_deleted = false;
    }
    act->err = ks_parts_each(act->plan->parts, act->plan->part_count, unmark_key, state);
}

static err_t make_true(struct act *act)
{
    struct command *back = malloc(sizeof(*back));
    if (back == NULL)
        return E_NO_MEMORY;
    struct pass pass = {.act = act, .back = back, .deletes = true};
    act->a->state->policy.effect_count = 0;
    act->err = count_keyed(act);
    delete_groups(act, back);
    for (size_t i = 0; i < act->plan->set_count && act->err == E_OK; i++)
        set_group(act, &act->plan->set[i], back);
    if (act->err == E_OK)
        act->err = ks_parts_each(act->plan->parts, act->plan->part_count, one, &pass);
    pass.deletes = false;
    if (act->err == E_OK)
        act->err = ks_parts_each(act->plan->parts, act->plan->part_count, one, &pass);
    if (act->err == E_OK)
        sweep(act);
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
    *a->result = (struct apply_result){.changed = true, .revision = record.number, .hits = act->hits};
    return err;
}

static err_t do_act(struct ks_apply *a, const struct cmd_policy_act *c, const struct ks_act *plan)
{
    struct act act = {.a = a, .plan = plan};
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

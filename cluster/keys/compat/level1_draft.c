/* level1_draft.c - builds the keys and the message of a rekey at cluster level 1. */
#include <string.h>

#include "cluster/keys/compat/level1.h"
#include "cluster/keys/ks_runway.h"

/* Uses the pre-generated TEK that is due, or generates one. */
static err_t make_tek(const struct draw *d, struct rekey_draft *draft, bool split)
{
    const struct group_record *group = &d->group->record;
    struct tek_record *record = &draft->command.tek;
    struct tek *tek = &draft->policy.teks[0];
    uint64_t created_ms = d->now_ms;
    const struct tek_record *ahead =
        draft->command.sid_reset ? NULL : ks_runway_take(group, d->now_ms, split, &created_ms);
    err_t err;
    if (ahead != NULL)
        *record = *ahead;
    else if ((err = ks_tek_draw(d->state, d->group, d->wrap, d->rng, record, tek)) != E_OK)
        return err;
    record->generation = draft->command.generation;
    record->sid_epoch = group->sid_epoch + (draft->command.sid_reset ? 1 : 0);
    record->created_ms = created_ms;
    if (ahead != NULL && (err = ks_tek_open(d->state, d->group, record, d->wrap, d->now_ms, tek)) != E_OK)
        return err;
    /* A rekey rounds the remaining lifetime up; otherwise members with short lifetimes would re-register just before the
     * next one. A registration rounds down, so that no member sends with a TEK that the others have deleted. */
    uint64_t end_ms = tek_end_ms(record);
    if (ahead != NULL && end_ms > d->now_ms)
        tek->lifetime_s = (uint32_t)((end_ms - d->now_ms + 999) / 1000);
    draft->command.has_tek = true;
    draft->policy.tek_count = 1;
    return E_OK;
}

static void fill_terms(const struct draw *d, bool split, struct rekey_draft *draft)
{
    const struct group_record *r = &d->group->record;
    const struct group_config *config = &r->config;
    struct group_policy *policy = &draft->policy;
    policy->rekey_src = (struct endpoint){ks_push_source(d->state, config), GDOI_PORT};
    policy->rekey_dst = ks_rekey_dst(config, &config->rekey_group);
    uint64_t old_end_ms = r->tek_count > 0 ? tek_end_ms(&r->teks[r->tek_count - 1]) : 0;
    policy->activation_s = level1_activation_s(config, old_end_ms, d->now_ms, split);
    policy->deactivation_s =
        policy->activation_s > config->deactivation_s ? policy->activation_s : config->deactivation_s;
    policy->has_delays = policy->activation_s != 0 || policy->deactivation_s != 0;
    policy->selector_count = config->selector_count;
    memcpy(policy->selectors, config->selectors, config->selector_count * sizeof(config->selectors[0]));
    policy->sid_bits = config->sid_bits;
    draft->dialect = config->dialect;
}

/* A rekey cannot carry sender IDs (RFC 6407 5.6.4.4). To reset them it deletes all TEKs, and members re-register. Such a
 * message has no SA or KD payload (RFC 6407 4.2). */
static void fill_content(struct rekey_draft *draft)
{
    struct push_content *content = &draft->content;
    content->seq = draft->command.seq;
    if (draft->command.sid_reset)
        content->deletes[content->delete_count++] = (struct push_delete){.protocol = SAT_ESP, .all = true};
    else
        content->policy = &draft->policy;
}

err_t level1_draft_fill(const struct draw *d, const struct rekey_due *due, struct rekey_draft *draft)
{
    const struct group_record *r = &d->group->record;
    if (d->group->pushing)
        return E_STALE;
    draft->push_max = ISAKMP_MESSAGE_FIRST; /* A level-1 server exits on a longer command. */
    draft->command = (struct cmd_rekey){
        .group_id = r->id,
        .epoch = d->state->cluster.coop_epoch,
        .generation = r->generation + 1,
        .seq = r->seq + (draft->needs_push ? 1 : 0),
        .policy_version = r->policy_version,
        .kind = due->kind,
        .sid_reset = due->sid_reset,
    };
    fill_terms(d, due->split, draft);
    fill_content(draft);
    draft->policy.time = ks_policy_time(r, d->now_ms);
    err_t err = E_OK;
    if (due->kind == REKEY_INITIAL || due->kind == REKEY_KEK ||
        (due->kind == REKEY_POLICY && kek_terms_differ(r)))
        err = draft_kek(d, draft);
    if (err == E_OK)
        err = make_tek(d, draft, due->split);
    return err;
}

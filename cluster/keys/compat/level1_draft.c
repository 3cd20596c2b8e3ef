/* level1_draft.c - builds the keys and the message of a rekey at cluster level 1. */
#include "cluster/keys/compat/level1.h"
#include "cluster/keys/rekey_terms.h"
#include "cluster/keys/tek_runway.h"

/* Uses the runway key that is due, or generates one. */
static err_t add_tek(const struct draft_input *in, struct rekey_draft *draft, bool split)
{
    const struct group_record *group = &in->group->record;
    bool sid_reset = draft->command.sid_reset;
    uint64_t start_ms;
    const struct tek_record *runway = sid_reset ? NULL : tek_runway_next(group, in->now_ms, split, &start_ms);
    err_t err = runway != NULL ? rekey_draft_add_committed_tek(draft, in, runway, start_ms)
                               : rekey_draft_add_new_tek(draft, in, false);
    draft->command.tek.sid_epoch = group->sid_epoch + (sid_reset ? 1 : 0);
    return err;
}

static void fill_terms(const struct draft_input *in, bool split, struct rekey_draft *draft)
{
    const struct group_record *r = &in->group->record;
    const struct group_config *config = &r->config;
    struct group_policy *policy = &draft->policy;
    uint64_t old_end_ms = r->tek_count > 0 ? tek_end_ms(&r->teks[r->tek_count - 1]) : 0;
    policy->activation_s = level1_activation_s(config, old_end_ms, in->now_ms, split);
    policy->deactivation_s =
        policy->activation_s > config->deactivation_s ? policy->activation_s : config->deactivation_s;
    policy->has_delays = policy->activation_s != 0 || policy->deactivation_s != 0;
    rekey_terms_set_acl(config, policy);
}

/* A rekey cannot carry sender IDs (RFC 6407 5.6.4.4). To reset them it deletes all TEKs, and members
 * re-register. Such a message has no SA or KD payload (RFC 6407 4.2). */
static void fill_content(struct rekey_draft *draft)
{
    struct push_content *content = &draft->content;
    content->seq = draft->command.seq;
    if (draft->command.sid_reset)
        content->deletes[content->delete_count++] = (struct push_delete){.protocol = SAT_ESP, .all = true};
    else
        content->policy = &draft->policy;
}

err_t level1_draft_fill(const struct draft_input *in, const struct rekey_due *due, struct rekey_draft *draft)
{
    const struct group_record *r = &in->group->record;
    if (in->group->pushing)
        return E_STALE;
    draft->push_max = ISAKMP_MESSAGE_FIRST; /* A level-1 server exits on a longer command. */
    draft->command.seq = r->seq + (draft->needs_push ? 1 : 0);
    draft->command.sid_reset = due->level1.sid_reset;
    fill_terms(in, due->level1.split, draft);
    fill_content(draft);
    err_t err = E_OK;
    if (due->kind == REKEY_INITIAL || due->kind == REKEY_KEK ||
        (due->kind == REKEY_POLICY && rekey_terms_changed(r)))
        err = rekey_draft_add_kek(draft, in);
    if (err == E_OK)
        err = add_tek(in, draft, due->level1.split);
    return err;
}

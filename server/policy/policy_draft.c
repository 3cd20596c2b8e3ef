#include "server/policy/policy_draft.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/node/key_page.h"
#include "server/policy/policy_load.h"

/* A draft above any of these limits is large, and its work moves to the worker thread. */
enum {
    INLINE_TEXT_MAX = 16384, /* bytes */
    INLINE_ITEMS_MAX = 1000, /* keys, ACL entries and member entries */
    INLINE_CRL_MAX = 65536,  /* bytes */
};

/* What the worker thread needs from the state, which the event loop keeps changing. */
struct maker_copy {
    struct ks_state state; /* Only its cluster record is set. */
    struct wrap_key *wrap;
    struct policy_maker maker;
};

/* The names are copied because they may be evaluated on another thread. */
static err_t copy_omitted_names(struct policy_draft *draft)
{
    const struct ks_state *state = draft->maker.state;
    char *end = draft->omitted_names = malloc(state->policy_psk_count * PSK_NAMES_MAX + 1);
    if (end == NULL)
        return E_NO_MEMORY;
    for (const struct ks_psk *psk = LIST_FIRST(&state->policy_psks); psk != NULL;
         psk = LIST_NEXT(psk, link)) {
        if (psk->record.names[0] == '\0' || policy_find_psk(draft->current, &psk->record.peer) != NULL)
            continue;
        end = stpcpy(end, psk->record.names);
        *end++ = ' ';
    }
    *end = '\0';
    draft->is_large = end - draft->omitted_names > INLINE_TEXT_MAX;
    return E_OK;
}

err_t policy_draft_open(struct policy_draft **out, struct core *core, const struct prefix *peers,
                        size_t peer_count)
{
    struct policy_draft *draft = *out = calloc(1, sizeof(*draft));
    if (draft == NULL)
        return E_NO_MEMORY;
    draft->core = core;
    draft->maker = policy_load_maker(core);
    draft->store = core->ports.store != NULL ? core->ports.store(core->ports.context) : NULL;
    draft->revision = draft->result.revision = ks_revision_now(draft->maker.state);
    draft->base = (struct policy_base){.revision = draft->revision, .seen = draft->revision};
    draft->findings = json_array();
    err_t err = peers != NULL ? policy_make_excerpt(&draft->maker, peers, peer_count, &draft->current)
                              : policy_make_current(&draft->maker, &draft->current);
    return err == E_OK && peers != NULL ? copy_omitted_names(draft) : err;
}

void policy_draft_set_server_author(struct policy_draft *draft, enum revision_origin origin,
                                    const char *action)
{
    const struct core *core = draft->core;
    char server[KS_NODE_TEXT_MAX];
    const struct node_record *self = ks_state_node(core_state(core), core_node_id(core));
    bool has_address = self != NULL && self->address.family != 0;
    ks_state_node_text(core_state(core), core_node_id(core),
                       has_address ? &self->address : &core->config->listen.addr, server);
    draft->author.origin = origin;
    snprintf(draft->author.name, sizeof(draft->author.name), "%.6s at %.53s", action, server);
}

void policy_draft_open_history(struct policy_draft *draft)
{
    if (draft->maker_copy != NULL)
        return;
    struct maker_copy *copy = draft->maker_copy = calloc(1, sizeof(*copy));
    if (copy != NULL)
        copy->wrap = key_page_alloc();
    if (copy == NULL || copy->wrap == NULL) {
        policy_draft_require(draft, E_NO_MEMORY, DRAFT_FAILED);
        return;
    }
    copy->state.cluster = draft->maker.state->cluster;
    *copy->wrap = *draft->maker.wrap;
    copy->maker = (struct policy_maker){.state = &copy->state, .wrap = copy->wrap};
    draft->history = policy_history_of(&draft->maker, draft->current);
    draft->history.maker = &copy->maker;
    draft->is_large = true;
}

static void free_documents(void *argument)
{
    struct policy_draft *draft = argument;
    policy_diff_close(&draft->diff);
    free(draft->changes);
    free(draft->audit.records);
    free(draft->restores);
    if (draft->proposed != draft->document)
        policy_free(draft->proposed);
    policy_free(draft->document);
    policy_free(draft->current);
    free(draft->omitted_names);
}

/* Returning large documents to the system takes tens of milliseconds, so the worker thread does it. */
void policy_draft_free(struct policy_draft *draft)
{
    if (draft == NULL)
        return;
    const struct core_ports *ports = &draft->core->ports;
    if (draft->maker_copy != NULL)
        key_page_free(draft->maker_copy->wrap);
    free(draft->maker_copy);
    json_decref(draft->findings);
    json_decref(draft->coverage);
    json_decref(draft->losses);
    json_decref(draft->obstacles);
    json_decref(draft->description);
    if (draft->is_large && ports->offload != NULL &&
        ports->offload(ports->context, free_documents, free, draft) == E_OK)
        return;
    free_documents(draft);
    free(draft);
}

void policy_draft_mark_if_large(struct policy_draft *draft, const struct policy *policy, size_t text_len)
{
    size_t items = policy->psk_count, crl_len = 0;
    for (size_t i = 0; i < policy->group_count; i++)
        items += policy->groups[i].selector_count + policy->groups[i].rule_count;
    for (size_t i = 0; i < policy->anchor_count; i++)
        crl_len += policy->anchors[i].crl.len;
    draft->is_large |= text_len > INLINE_TEXT_MAX || items > INLINE_ITEMS_MAX || crl_len > INLINE_CRL_MAX;
}

static void run_work(void *argument)
{
    struct policy_draft *draft = argument;
    if (draft->work != NULL && draft->result.err == E_OK)
        draft->work(draft);
}

/* Every step relies on draft->current, which can go out of date between two turns of the loop. A new revision
 * can also delete the oldest one while the worker reads the history, which then appears corrupt. */
static void resume(void *argument)
{
    struct policy_draft *draft = argument;
    draft->result.revision = ks_revision_now(draft->maker.state);
    if ((draft->result.err == E_OK || draft->result.err == E_CORRUPT) &&
        draft->result.revision != draft->revision)
        policy_draft_require(draft, E_STALE, DRAFT_INTERRUPTED);
    (draft->result.err == E_OK ? draft->next : draft->done)(draft);
}

void policy_draft_step(struct policy_draft *draft, policy_step_fn work, policy_step_fn next)
{
    const struct core_ports *ports = &draft->core->ports;
    draft->work = work;
    draft->next = next;
    if (ports->offload == NULL || !draft->is_large || draft->result.err != E_OK)
        run_work(draft);
    else if (policy_draft_require(draft, ports->offload(ports->context, run_work, resume, draft),
                                  DRAFT_FAILED))
        return;
    resume(draft);
}

bool policy_draft_require(struct policy_draft *draft, err_t err, enum draft_outcome otherwise)
{
    if (err == E_OK)
        return true;
    draft->outcome = otherwise;
    draft->result.err = err;
    if (draft->result.why[0] == '\0')
        snprintf(draft->result.why, sizeof(draft->result.why), "%s", err_text(err));
    return false;
}

const struct ks_revision *policy_draft_find_earlier(const struct policy_draft *draft)
{
    return draft->dry_run ? NULL : ks_revision_of_change(draft->maker.state, draft->author.change_id);
}

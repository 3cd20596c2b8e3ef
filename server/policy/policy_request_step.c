/* policy_request_step.c - runs the steps of a policy change so that a large one does not stall the event loop. */
#include "server/policy/policy_request_parts.h"

enum {
    INLINE_BODY_MAX = 16384, /* bytes */
    INLINE_ITEMS_MAX = 1000, /* keys, ACL entries and member entries */
    INLINE_CRL_MAX = 65536,  /* bytes */
};

/* Even a small patch is parsed and compared together with the rest of the policy. */
bool policy_request_is_large(const struct policy_request *r, const struct policy *policy)
{
    size_t items = policy->psk_count, crl_len = 0;
    for (size_t i = 0; i < policy->group_count; i++)
        items += policy->groups[i].selector_count + policy->groups[i].rule_count;
    for (size_t i = 0; i < policy->anchor_count; i++)
        crl_len += policy->anchors[i].crl.len;
    return r->input->body_len > INLINE_BODY_MAX || items > INLINE_ITEMS_MAX || crl_len > INLINE_CRL_MAX ||
           r->omitted_names_len > INLINE_BODY_MAX;
}

static void run_work(void *argument)
{
    struct policy_request *r = argument;
    if (r->work != NULL)
        r->work(r);
}

/* Every step relies on r->now, which can go out of date between two turns of the loop. */
static void resume(void *argument)
{
    struct policy_request *r = argument;
    uint64_t present = policy_revision(r->maker.state);
    r->raced = !r->reply->is_problem && present != r->present;
    if (r->raced) {
        reply_problem(r->reply, PROBLEM_NEWER_REVISION,
                      "The policy changed while this request was being evaluated; send it again");
        reply_add(r->reply, "revision", json_integer((json_int_t)present));
    }
    if (r->reply->is_problem)
        policy_request_end(r);
    else
        r->next(r);
}

void policy_request_step(struct policy_request *r, policy_step_fn work, policy_step_fn next)
{
    const struct core_ports *ports = &r->core->ports;
    r->work = work;
    r->next = next;
    if (ports->offload == NULL || !r->is_large || r->reply->is_problem) {
        run_work(r);
    } else {
        err_t err = ports->offload(ports->context, run_work, resume, r);
        if (err == E_OK)
            return;
        reply_error(r->reply, err, "Policy");
    }
    resume(r);
}

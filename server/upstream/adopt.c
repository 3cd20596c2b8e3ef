#include "server/upstream/adopt.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/keys/timeline.h"
#include "proto/group/policy_review.h"
#include "proto/wire/vendor_id.h"
#include "server/group/group.h"
#include "server/policy/policy_pipeline.h"
#include "server/upstream/take.h"

struct adoption {
    adopt_done_fn done;
    uint64_t work_id;
};

const char *adopt_find_obstacle(const struct group_policy *upstream)
{
    struct policy_finding findings[POLICY_FINDING_MAX];
    size_t count = policy_review(upstream->selectors, upstream->selector_count, findings);
    for (size_t i = 0; i < count; i++)
        if (policy_finding_refuses(&findings[i]))
            return "its ACL is not a valid group policy";
    if (policy_teks_room(upstream->selectors, upstream->selector_count, PEER_FIRST) < 2)
        return "its ACL is too long: a message must have room for two TEKs";
    return NULL;
}

static void on_outcome(struct policy_draft *draft)
{
    struct adoption *adoption = draft->context;
    struct core *core = draft->core;
    err_t err = draft->result.err;
    core->now_ms = clock_mono_ms(core->clock);
    core_wake(core);
    adoption->done(core, adoption->work_id, err, draft->outcome == DRAFT_INVALID ? err_text(err) : NULL);
    policy_draft_free(draft);
    free(adoption);
}

void adopt_acl(struct core *core, const struct ks_group *group, const struct group_policy *upstream,
               const struct addr *server, adopt_done_fn done, uint64_t work_id)
{
    char text[ADDR_TEXT_MAX];
    struct policy_draft *draft = NULL;
    struct adoption *adoption = malloc(sizeof(*adoption));
    const char *obstacle = adopt_find_obstacle(upstream);
    err_t err = obstacle != NULL ? E_REFUSED : policy_draft_open(&draft, core, NULL, 0);
    if (err == E_OK)
        err = adoption != NULL ? policy_make_current(&draft->maker, &draft->document) : E_NO_MEMORY;
    if (err != E_OK) {
        policy_draft_free(draft);
        free(adoption);
        done(core, work_id, err, obstacle);
        return;
    }
    struct group_config *config = policy_find_group_named(draft->document, group->record.config.name);
    memcpy(config->selectors, upstream->selectors, sizeof(config->selectors));
    config->selector_count = upstream->selector_count;
    draft->author = (struct policy_author){.origin = POLICY_BY_UPSTREAM, .name = "upstream"};
    snprintf(draft->author.summary, sizeof(draft->author.summary),
             "group %s: adopted the ACL of key server %s", config->name, addr_format(server, text));
    *adoption = (struct adoption){done, work_id};
    draft->done = on_outcome;
    draft->context = adoption;
    policy_pipeline_run(draft);
}

bool adopt_release_spi(struct core *core, const struct ks_group *group, const struct group_policy *upstream)
{
    const struct ks_state *state = core_state(core);
    const struct ks_group *owner =
        upstream_collides(state, group, upstream, core_wrap_key(core), core_cluster_now(core));
    if (owner == NULL)
        return false;
    if (!timeline_has_request(owner, REQUEST_REPLACE) &&
        core_ask_keys(core, owner->record.config.name, &(struct core_key_request){.what = REQUEST_REPLACE},
                      NULL, NULL) != E_OK)
        core_wake(core); /* That group also follows an upstream; retry after its key expires. */
    return true;
}

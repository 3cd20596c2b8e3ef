#include "server/upstream/adopt.h"

#include <string.h>

#include "cluster/keys/timeline.h"
#include "proto/group/policy_review.h"
#include "proto/wire/vendor_id.h"
#include "server/group/group.h"
#include "server/policy/policy_pipeline.h"
#include "server/upstream/take.h"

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

err_t adopt_acl(struct core *core, const struct ks_group *group, const struct group_policy *upstream,
                const struct addr *server, policy_step_fn done, uint64_t work_id)
{
    char text[ADDR_TEXT_MAX];
    struct policy_draft *draft = NULL;
    err_t err = policy_draft_open(&draft, core, NULL, 0);
    if (err == E_OK)
        err = policy_make_current(&draft->maker, &draft->document);
    if (err != E_OK) {
        policy_draft_free(draft);
        return err;
    }
    draft->document->has_anchors = false; /* Unchanged CRLs need no check against the history. */
    struct group_config *config = policy_find_group_named(draft->document, group->record.config.name);
    memcpy(config->selectors, upstream->selectors, sizeof(config->selectors));
    config->selector_count = upstream->selector_count;
    draft->author = (struct policy_author){.origin = POLICY_BY_UPSTREAM, .name = "upstream"};
    snprintf(draft->author.summary, sizeof(draft->author.summary),
             "group %s: adopted the ACL of key server %s", config->name, addr_format(server, text));
    draft->done = done;
    draft->context_id = work_id;
    policy_pipeline_run(draft);
    return E_OK;
}

bool adopt_release_spi(struct core *core, const struct ks_group *group, const struct group_policy *upstream)
{
    const struct ks_group *owner =
        upstream_collides(core_state(core), group, upstream, core_wrap_key(core), core_cluster_now(core));
    if (owner == NULL)
        return false;
    if (!timeline_has_request(owner, REQUEST_REPLACE) &&
        core_ask_keys(core, owner->record.config.name, &(struct core_key_request){.what = REQUEST_REPLACE},
                      NULL, NULL) != E_OK)
        core_wake(core); /* That group also follows an upstream; retry after its key expires. */
    return true;
}

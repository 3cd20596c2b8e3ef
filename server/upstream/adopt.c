/* adopt.c - resolves conflicts with an upstream: adopts its ACL if policy = "adopt", and replaces local
 * keys whose SPI it uses. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/view/view_coverage.h"
#include "cluster/keys/timeline.h"
#include "cluster/policy/policy_propose.h"
#include "proto/group/policy_review.h"
#include "proto/wire/vendor_id.h"
#include "server/group/coverage_log.h"
#include "server/upstream/take.h"
#include "server/upstream/upstream_internal.h"

struct adopting {
    struct core *core;
    uint64_t id;
    char words[GROUP_NAME_MAX + ADDR_TEXT_MAX + 64];
    json_t *coverage;
};

const char *upstream_unadoptable(const struct group_policy *told)
{
    static struct policy_finding found[POLICY_FINDING_MAX];
    size_t count = policy_review(told->selectors, told->selector_count, found);
    for (size_t i = 0; i < count; i++)
        if (policy_finding_refuses(&found[i]))
            return "its ACL is not a valid group policy";
    return policy_teks_room(told->selectors, told->selector_count, PEER_FIRST) < 2
               ? "its ACL is too long: a message must have room for two TEKs"
               : NULL;
}

static void on_adopted(void *context, const struct policy_result *answer)
{
    struct adopting a = *(struct adopting *)context;
    free(context);
    a.core->now_ms = clock_mono_ms(a.core->clock);
    core_wake(a.core);
    if (answer->err == E_OK && answer->changed) {
        event(POLICY_CHANGED, (unsigned long long)answer->revision, "upstream.policy = \"adopt\"", a.words,
              "no registered member loses access");
        coverage_log_and_audit(a.core, answer->revision, "upstream", a.coverage);
    } else if (answer->err == E_NO_QUORUM) { /* The change may still commit. */
        coverage_audit(a.core, "upstream", "policy change with unknown outcome", a.coverage);
    }
    json_decref(a.coverage);
    bool lost = answer->err == E_STALE || answer->err == E_NO_QUORUM; /* then it is asked for again */
    upstream_adopted(a.core, a.id, answer->err, lost ? NULL : err_text(answer->err));
}

static err_t act(struct core *core, const struct ks_group *group, const struct group_policy *told,
                 const struct adopting *a)
{
    struct policy *now = NULL, *want = NULL;
    const struct policy_port port = policy_port_of(core);
    const struct policy_maker maker = policy_port_maker(&port);
    struct adopting *going = malloc(sizeof(*going));
    err_t err = going != NULL ? policy_make_excerpt(&maker, NULL, 0, &now) : E_NO_MEMORY;
    if (err == E_OK)
        err = policy_make_current(&maker, &want);
    for (size_t i = 0; err == E_OK && i < want->group_count; i++) {
        struct group_config *config = &want->groups[i];
        if (!identity_equal(&config->identity, &group->record.config.identity))
            continue;
        memcpy(config->selectors, told->selectors, sizeof(config->selectors));
        config->selector_count = told->selector_count;
    }
    const struct policy_submission ask = {.revision = policy_revision(core_state(core)),
                                          .way = POLICY_BY_UPSTREAM,
                                          .author = "upstream",
                                          .words = a->words,
                                          .policy = want};
    json_t *coverage = err == E_OK ? view_coverage(now, want) : NULL;
    if (err == E_OK) {
        *going = *a;
        going->coverage = coverage;
        err = coverage != NULL ? policy_propose(&port, &ask, on_adopted, going) : E_NO_MEMORY;
    }
    if (err != E_OK) {
        json_decref(coverage);
        free(going);
    }
    policy_free(now);
    policy_free(want);
    return err;
}

void upstream_adopt(struct core *core, const struct ks_group *group, const struct group_policy *told,
                    const struct addr *server, uint64_t id)
{
    char text[ADDR_TEXT_MAX];
    struct adopting a = {.core = core, .id = id};
    const char *why = upstream_unadoptable(told);
    snprintf(a.words, sizeof(a.words), "group %s: adopted the ACL of key server %s",
             group->record.config.name, addr_format(server, text));
    err_t err = why != NULL ? E_REFUSED : act(core, group, told, &a);
    if (err != E_OK)
        upstream_adopted(core, id, err, why);
}

bool upstream_make_way(struct core *core, const struct ks_group *group, const struct group_policy *told)
{
    const struct ks_state *state = core_state(core);
    const struct ks_group *owner =
        upstream_collides(state, group, told, core_wrap_key(core), core_cluster_now(core));
    if (owner == NULL)
        return false;
    if (!timeline_has_request(owner, REQUEST_REPLACE) &&
        core_ask_keys(core, owner->record.config.name, &(struct core_key_request){.what = REQUEST_REPLACE},
                      NULL, NULL) != E_OK)
        core_wake(core); /* That group also follows an upstream; retry after its key expires. */
    return true;
}

/* survey_standing.c - combines a router's entries in its groups, and recognizes leftover entries. */
#include <string.h>
#include <sys/param.h>

#include "api/inventory/survey_internal.h"
#include "cluster/state/ks_report_time.h"

size_t survey_find_group(const struct survey *s, uint32_t id)
{
    size_t at = 0;
    while (at < s->group_count && s->groups[at]->record.id != id)
        at++;
    return at;
}

void standing_record(struct survey *s, struct router *router, const struct standing *standing)
{
    const struct health_verdict *verdict = standing->verdict;
    struct health_subject subject = {standing->identity, .address = *standing->address};
    if (verdict->cause != CAUSE_NONE)
        subject.site = router_site(router);
    health_add_member(s->health, standing->group, &subject, verdict);
    *(standing->source == SOURCE_MEMBER ? &router->registered : &router->absent) |=
        group_bit(standing->group);
    if (standing->source == SOURCE_MEMBER)
        router->member_key = standing->key;
    router->contact_ms = MAX(router->contact_ms, standing->contact_ms);
    if (router->source != SOURCE_NONE &&
        health_rank(verdict->state, verdict->cause) <= health_rank(router->state, router->cause))
        return;
    router->source = (uint8_t)standing->source;
    router->row_key = standing->key;
    router->row = standing->row;
    router->address = *standing->address;
    router->state = (uint8_t)verdict->state;
    router->cause = (uint8_t)verdict->cause;
    if (standing->backend != NULL) {
        memcpy(router->version, standing->build->version, sizeof(router->version));
        memcpy(router->backend, standing->backend, sizeof(router->backend));
    }
}

bool standing_is_wanted(const struct router *router, const struct ks_claim *claim,
                        const struct identity *only)
{
    return router != NULL || only == NULL || identity_alike(only, claim->identity);
}

struct router *standing_add_router(struct survey *s, const struct identity *identity)
{
    const struct row_key key = branch_row_key(identity);
    return router_set_add(&s->routers, row_key_bytes(&key), (struct bytes){0});
}

/* A backup lacks all later contacts. It shows that a router has replaced another only if the other one's report was
 * overdue by then. */
static bool may_have_overlapped(const struct survey *s, const struct router *successor)
{
    constexpr uint64_t overdue_ms = UINT64_C(1000) * REPORT_OVERDUE_INTERVALS * REPORT_INTERVAL_S;
    return successor->contact_ms <= s->restored_ms ||
           (successor->joined_ms <= s->restored_ms && s->restored_ms < successor->joined_ms + overdue_ms);
}

bool standing_is_superseded(struct survey *s, const struct router *router, size_t group,
                            const struct ks_claim *claim, uint64_t contact_ms)
{
    if (router != NULL && ((router->registered | router->absent) & group_bit(group)) != 0)
        return true;
    if (router != NULL && router->branch.len != 0)
        return false;
    const struct router *successor = router != NULL && router->registered != 0 ? router : NULL;
    if (successor == NULL && !ks_claim_has_pool_address(claim))
        successor = router_set_find_at(&s->routers, claim->peer);
    return successor != NULL && successor->joined_ms > contact_ms && !may_have_overlapped(s, successor);
}

void standing_name_successor(struct survey *s, const struct router *router, const struct addr *address,
                             uint64_t contact_ms, struct health_verdict *verdict)
{
    const struct router *successor =
        router->branch.len != 0 ? router_set_find_at(&s->routers, address) : NULL;
    if (successor == NULL || successor == router || successor->joined_ms <= contact_ms)
        return;
    const struct identity identity = router_identity(successor);
    health_name_successor(verdict, &identity);
}

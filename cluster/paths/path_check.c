#include "cluster/paths/path_check.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "proto/group/coverage.h"

static bool stop_walk(void *context, const struct coverage_region *region)
{
    (void)context;
    (void)region;
    return false;
}

/* True if b is proven to encrypt every packet that a does. */
static bool is_subset(struct coverage_acl a, struct coverage_acl b)
{
    enum { COMPARISON_MAX = 1000000 };
    return coverage_subtract(a, b, &(struct coverage_walk){stop_walk, NULL, COMPARISON_MAX});
}

enum check_acl path_check_acl(const struct group_config *config, const struct prefix *from,
                              const struct prefix *to)
{
    struct selector pair = {.src = *from, .dst = *to}, entries[POLICY_SELECTOR_MAX];
    struct coverage_acl acl = {entries, 0};
    pair.src.addr.family = pair.dst.addr.family = MAX(from->addr.family, to->addr.family);
    if (pair.src.addr.family == 0)
        return CHECK_ACL_UNKNOWN;
    for (size_t i = 0; i < config->selector_count; i++) {
        if (!selector_meets(&config->selectors[i], &pair))
            continue;
        entries[acl.count] = selector_intersection(&config->selectors[i], &pair);
        entries[acl.count++].deny = config->selectors[i].deny;
    }
    if (is_subset(acl, (struct coverage_acl){entries, 0}))
        return CHECK_ACL_NONE;
    if (is_subset((struct coverage_acl){&pair, 1}, acl))
        return CHECK_ACL_ALL;
    return from->addr.family == to->addr.family ? CHECK_ACL_PART : CHECK_ACL_UNKNOWN;
}

const struct path_check *path_check_find(const struct ks_state *state, uint64_t id)
{
    for (size_t i = 0; i < state->path_check_count; i++)
        if (state->path_checks[i]->id == id)
            return state->path_checks[i];
    return NULL;
}

const struct check_router *path_check_sender(const struct check_end *end)
{
    const struct check_router *best = NULL;
    for (size_t i = 0; i < end->router_count; i++) {
        const struct path_check_result *result = &end->routers[i].result;
        if (result->id != 0 && (best == NULL || result->sending < best->result.sending))
            best = &end->routers[i];
    }
    return best;
}

/* True once this end's bursts are over. A router that has not reported by then takes no further part, because its
 * probes might arrive after the other end has answered. */
static bool has_sent(const struct path_check *check, size_t side, uint64_t now_ms)
{
    const struct check_end *end = &check->ends[side];
    const struct check_router *sender = path_check_sender(end);
    for (size_t i = 0; sender != NULL && i < end->router_count; i++)
        if (end->routers[i].result.id == 0)
            return sender->result.sending == SENDING_YES &&
                   now_ms >= check->started_ms + PATH_CHECK_SECOND_ROUTER_MS;
    return sender != NULL;
}

bool path_check_awaits(const struct path_check *check, size_t side, const struct check_router *router,
                       uint64_t now_ms)
{
    if (now_ms >= check->started_ms + PATH_CHECK_TIMEOUT_MS || router->result.is_answered)
        return false;
    return router->result.id == 0 ? !has_sent(check, side, now_ms) : has_sent(check, 1 - side, now_ms);
}

bool path_check_is_running(const struct path_check *check, uint64_t now_ms)
{
    for (size_t side = 0; side < 2; side++)
        for (size_t i = 0; i < check->ends[side].router_count; i++)
            if (path_check_awaits(check, side, &check->ends[side].routers[i], now_ms))
                return true;
    return false;
}

/* A router's place in a running check. */
struct participant {
    struct path_check *check; /* NULL: none */
    size_t side;
    struct check_router *router;
};

static struct participant find_participant(const struct ks_state *state, uint32_t group_id,
                                           const struct identity *identity, uint64_t now_ms)
{
    for (size_t n = state->path_check_count; n-- > 0;) {
        struct path_check *check = state->path_checks[n];
        if (now_ms >= check->started_ms + PATH_CHECK_TIMEOUT_MS)
            break;
        if (check->group_id != group_id || !path_check_is_running(check, now_ms))
            continue;
        for (size_t side = 0; side < 2; side++)
            for (size_t i = 0; i < check->ends[side].router_count; i++)
                if (identity_equal(&check->ends[side].routers[i].identity, identity))
                    return (struct participant){check, side, &check->ends[side].routers[i]};
    }
    return (struct participant){0};
}

struct path_check_order path_check_order_for(const struct ks_state *state, const struct ks_member *member,
                                             uint64_t now_ms)
{
    const struct participant p =
        find_participant(state, member->record.group_id, &member->record.identity, now_ms);
    if (p.check == NULL)
        return (struct path_check_order){0};
    const struct check_end *peer = &p.check->ends[1 - p.side];
    if (!has_sent(p.check, 1 - p.side, now_ms))
        return (struct path_check_order){p.check->probe_id, .peer = peer->probe};
    const struct check_router *sender = path_check_sender(peer);
    const struct ks_member *router =
        ks_group_member(ks_state_group(state, p.check->group_id), &sender->identity);
    struct site_address source = peer->probe;
    if (peer->router_count > 1 && router != NULL && router->report != NULL) {
        const struct addr *own = &router->report->site.addresses[site_family_index(&source.addr)].addr;
        if (own->family != 0)
            source = (struct site_address){*own, (uint8_t)(8 * addr_len(own))};
    }
    return (struct path_check_order){p.check->probe_id, source, true, sender->result.spi};
}

void path_check_record_report(const struct ks_apply *a, const struct ks_member *member)
{
    const struct path_check_result *result = &member->report->paths.report.check;
    const struct participant p =
        find_participant(a->state, member->record.group_id, &member->record.identity, a->now_ms);
    if (p.check == NULL || result->id != p.check->probe_id ||
        !path_check_awaits(p.check, p.side, p.router, a->now_ms))
        return;
    p.router->result = *result;
    ks_write_path_check(a, p.check);
}

err_t path_check_load(const struct ks_apply *a, const struct path_check *check)
{
    if (a->state->path_check_count == PATH_CHECK_MAX)
        return E_FULL;
    struct path_check *copy = malloc(sizeof(*copy));
    if (copy == NULL)
        return E_NO_MEMORY;
    *copy = *check;
    a->state->path_checks[a->state->path_check_count++] = copy;
    return E_OK;
}

static const struct path_check *find_conflict(const struct ks_apply *a, const struct path_check *check)
{
    const struct path_check *other = NULL;
    for (const struct check_end *end = check->ends; end < check->ends + 2; end++)
        for (size_t i = 0; other == NULL && i < end->router_count; i++)
            other = find_participant(a->state, check->group_id, &end->routers[i].identity, a->now_ms).check;
    return other;
}

static bool is_same_end(const struct check_end *a, const struct check_end *b)
{
    return identity_equal(&a->branch, &b->branch) && prefix_equal(&a->hosts, &b->hosts);
}

/* An agent repeats its latest result indefinitely, and remembers the probes of recent checks. */
static bool is_probe_id_used(const struct ks_state *state, const struct ks_group *group,
                             const struct path_check *check)
{
    bool is_used = check->probe_id == 0;
    for (size_t i = 0; i < state->path_check_count; i++)
        is_used |= state->path_checks[i]->probe_id == check->probe_id;
    for (const struct check_end *end = check->ends; end < check->ends + 2; end++) {
        for (size_t i = 0; i < end->router_count; i++) {
            const struct ks_member *member = ks_group_member(group, &end->routers[i].identity);
            is_used |= member != NULL && member->report != NULL &&
                       member->report->paths.report.check.id == check->probe_id;
        }
    }
    return is_used;
}

err_t ks_apply_path_check(struct ks_apply *a, const struct cmd_path_check *c)
{
    struct ks_state *state = a->state;
    struct path_check check = c->check;
    const struct ks_group *group = ks_state_group(state, check.group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    const struct path_check *other = find_conflict(a, &check);
    if (other != NULL) {
        a->result->revision = other->id;
        return is_same_end(&other->ends[0], &check.ends[0]) && is_same_end(&other->ends[1], &check.ends[1])
                   ? E_OK
                   : E_EXISTS;
    }
    if (state->path_check_count == PATH_CHECK_MAX) {
        const uint64_t kept_until_ms = state->path_checks[0]->started_ms + PATH_CHECK_KEPT_MS;
        if (a->now_ms < kept_until_ms) {
            a->result->revision = kept_until_ms - a->now_ms;
            return E_LIMIT;
        }
        ks_write_delete(a, TABLE_PATH_CHECK, audit_row_key(state->path_checks[0]->id));
        free(state->path_checks[0]);
        KS_ARRAY_REMOVE(state->path_checks, state->path_check_count, 0);
    }
    /* IDs follow the time, because a counter would repeat its values after a restore. */
    const uint64_t last_id =
        state->path_check_count != 0 ? state->path_checks[state->path_check_count - 1]->id : 0;
    a->result->revision = check.id = MAX(last_id + 1, a->now_ms);
    check.started_ms = a->now_ms;
    check.probe_id = (uint16_t)check.id;
    while (is_probe_id_used(state, group, &check))
        check.probe_id++;
    ks_write_path_check(a, &check);
    return path_check_load(a, &check);
}

bool path_accept_matches(const struct cmd_path_accept *c, const struct prefix *from, const struct prefix *to)
{
    return (c->from.addr.family == 0 || prefix_equal(&c->from, from)) &&
           (c->to.addr.family == 0 || prefix_equal(&c->to, to));
}

err_t ks_apply_path_accept(struct ks_apply *a, const struct cmd_path_accept *c)
{
    struct ks_group *group = ks_state_mutable_group(a->state, c->group_id);
    struct ks_member *member;
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        struct member_status *status = member->report;
        bool changed = false;
        for (size_t i = 0; status != NULL && i < status->paths.report.count; i++) {
            struct path_history *history = &status->paths.history[i];
            const struct prefix *from = &status->paths.report.observations[i].lan;
            const struct prefix to =
                site_address_lan(&status->site.addresses[site_family_index(&from->addr)]);
            if (!member_paths_is_confirmed(&status->paths, i) || !path_accept_matches(c, from, &to))
                continue;
            changed |= !history->is_accepted;
            history->is_accepted = true;
            status->paths.is_cut_off[site_family_index(&from->addr)] = false;
        }
        if (changed)
            ks_write_report(a, group, member);
        a->result->changed |= changed;
    }
    return E_OK;
}

/* policy_effect.c - what follows an edit. Told before it is one: the rekey that brings each group its new policy, and the registered
 * members that cannot take it, by name. Behind it: when members have it. */
#include <string.h>

#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "cluster/access/access.h"
#include "cluster/keys/member_index.h"
#include "cluster/keys/schedule.h"
#include "cluster/policy/policy_preview.h"
#include "proto/group/policy_flat.h"
#include "proto/wire/vendor_id.h"
#include "server/policy/policy_request_parts.h"

enum {
    NAMED_MAX = 256,     /* members of one group; all are counted */
    FRAGMENT_LEN = 1480, /* of IPv4 over Ethernet, behind its header */
    UDP_HEADER_LEN = 8,
    GROUPS_PER_TURN = 8, /* The preview of a rekey costs a signature. */
    WHY_MAX = 200 + POLICY_UNTOLD_TEXT_MAX,
};

static bool has_ipv6(const struct group_config *config)
{
    for (size_t i = 0; i < config->selector_count; i++)
        if (config->selectors[i].src.addr.family == AF_INET6)
            return true;
    return false;
}

/* False: it takes all of it. */
static bool cannot(const struct ks_member *member, const struct group_config *config,
                   const struct policy_flat *flat, char why[WHY_MAX])
{
    char entries[POLICY_UNTOLD_TEXT_MAX];
    uint8_t level = member_index_level(member);
    const char *backend = member->report != NULL ? member->report->backend : "";
    enum denial denial = access_check_protocol(config, member->record.protocol);
    if (denial != DENIAL_NONE)
        snprintf(why, WHY_MAX, "it is evicted, because %s", denial_info(denial)->text);
    else if (!policy_fits(config->selectors, config->selector_count, level))
        snprintf(why, WHY_MAX, "it may be limited to %d permit entries and %d-byte messages", GDOI_SAT_FIRST,
                 ISAKMP_MESSAGE_FIRST);
    else if (strcmp(backend, "xfrm") == 0 && level <= PEER_ENTRIES && has_ipv6(config))
        snprintf(why, WHY_MAX, "its xfrm backend does not support IPv6");
    else if (level != PEER_FOREIGN && level < PEER_MODES && config->suite.auth == AUTH_HMAC_SHA1)
        snprintf(why, WHY_MAX, "its gm-agent version does not support HMAC-SHA-1");
    else if (!member->record.protocol.gikev2 && !gdoi_dialect_suits(&config->dialect, level))
        snprintf(why, WHY_MAX, "its gm-agent version does not support rekeys in this dialect");
    else if (level < PEER_MODES && config->mode != GROUP_MODE_ENCRYPT)
        snprintf(why, WHY_MAX, "it ignores the group's mode");
    else if (level < (config->profile == GROUP_PROFILE_ROUTERS ? PEER_MODES : PEER_ENTRIES) &&
             flat->untold_count != 0)
        snprintf(why, WHY_MAX, "it encrypts traffic that these entries deny: %s",
                 policy_untold_format(flat, entries));
    else
        return false;
    return true;
}

static json_t *unable(const struct ks_group *group, const struct group_config *config, size_t *count)
{
    struct policy_flat flat;
    const struct ks_member *member;
    char name[ID_TEXT_MAX], why[WHY_MAX];
    json_t *list = json_array();
    policy_flatten(&flat, config->selectors, config->selector_count);
    *count = 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        if (cannot(member, config, &flat, why) && (*count)++ < NAMED_MAX)
            json_array_append_new(list,
                                  json_pack("{s:s, s:s}", "member",
                                            identity_format(&member->record.identity, name), "why", why));
    return list;
}

static json_t *effect_on(struct core *core, const struct ks_group *group, const struct group_config *config)
{
    size_t count, octets = rekey_preview_len(core, group, config);
    json_t *members = unable(group, config, &count);
    size_t fragments = octets != 0 ? (octets + UDP_HEADER_LEN + FRAGMENT_LEN - 1) / FRAGMENT_LEN : 0;
    return json_pack("{s:s, s:I, s:I, s:I, s:o}", "group", config->name, "octets", (json_int_t)octets,
                     "fragments", (json_int_t)fragments, "members_unable", (json_int_t)count, "unable",
                     members);
}

static bool restricts_protocol(const struct group_config *from, const struct group_config *to)
{
    return (to->protocol != from->protocol && to->protocol != GROUP_PROTOCOL_BOTH) ||
           (to->require_ppk && !from->require_ppk);
}

bool policy_request_add_effects(struct policy_request *r)
{
    size_t count = r->want->has_groups ? r->want->group_count : 0;
    size_t end = json_array_size(r->effects) + GROUPS_PER_TURN;
    while (r->previewed_groups < count && json_array_size(r->effects) < end) {
        const struct group_config *config = &r->want->groups[r->previewed_groups++];
        const struct ks_group *group = ks_state_group_by_identity(r->maker.state, &config->identity);
        if (group != NULL && group->record.has_kek &&
            (!ks_group_same_for_members(&group->record.config, config) ||
             restricts_protocol(&group->record.config, config)))
            json_array_append_new(r->effects, effect_on(r->core, group, config));
    }
    return r->previewed_groups == count;
}

static void list_eviction(void *context, const struct policy_eviction *e)
{
    json_t *list = context;
    if (json_array_size(list) < NAMED_MAX)
        json_array_append_new(
            list, json_pack("{s:o, s:o, s:o, s:b, s:s}", "group", view_text(e->group->record.config.name),
                            "member", view_identity(e->identity), "address", view_addr(e->addr), "registered",
                            !e->is_former, "why", denial_info(e->denial)->text));
}

json_t *policy_request_evictions(const struct policy_request *r, struct eviction_counts *hits)
{
    json_t *list = json_array();
    *hits = policy_preview(r->maker.state, r->want, core_cluster_now(r->core), list_eviction, list);
    return list;
}

static const struct group_config *before(const struct policy_request *r, const struct group_config *config)
{
    for (size_t i = 0; i < r->now->group_count; i++)
        if (strcmp(r->now->groups[i].name, config->name) == 0)
            return &r->now->groups[i];
    return NULL;
}

/* The primary tells them, when what it told before has been repeated. */
static json_t *told_at(struct core *core, const struct ks_group *group)
{
    struct rekey_due due;
    uint64_t now_ms = core_cluster_now(core), at_ms = now_ms;
    if (group->record.distributed_version != group->record.policy_version)
        at_ms = schedule_group(core_state(core), group, now_ms, &due);
    return at_ms == UINT64_MAX ? json_null() : view_time(at_ms > now_ms ? at_ms : now_ms);
}

json_t *policy_request_arrivals(const struct policy_request *r)
{
    json_t *list = json_array();
    for (size_t i = 0; r->want->has_groups && i < r->want->group_count; i++) {
        const struct group_config *config = &r->want->groups[i], *old = before(r, config);
        const struct ks_group *group = ks_state_group_by_identity(r->maker.state, &config->identity);
        if (old == NULL || group == NULL || !group->record.has_kek || group->members.count == 0)
            continue;
        bool tells = !ks_group_same_for_members(old, config),
             other_life = old->tek_lifetime_s != config->tek_lifetime_s;
        const struct tek_record *newest = timeline_at(group, core_cluster_now(r->core)).newest;
        if (tells || other_life)
            json_array_append_new(
                list, json_pack("{s:s, s:I, s:o, s:o}", "group", config->name, "members",
                                (json_int_t)group->members.count, "told",
                                tells ? told_at(r->core, group) : json_null(), "lifetime_from",
                                other_life && newest != NULL ? view_time(tek_end_ms(newest)) : json_null()));
    }
    return list;
}

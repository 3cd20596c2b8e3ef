/* status_acl.c - "show crypto gdoi gm acl": the downloaded ACL, the local deny entries and the exemptions. */
#include "gm-agent/show/status_acl.h"

#include "gm-agent/datapath/packet/selector_text.h"
#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/show/renderers.h"

static const struct {
    const char *name, *reason;
} exemptions[POLICY_OF_LOCAL] = {
    [POLICY_OF_LINK] = {"link", "link-local traffic, which no router forwards"},
    [POLICY_OF_MEMBERSHIP] = {"membership", "multicast group membership (IGMP, MLD)"},
    [POLICY_OF_NEIGHBOUR] = {"neighbour", "this router's neighbour discovery"},
    [POLICY_OF_ESP] = {"esp", "this router's ESP, which is already encrypted"},
    [POLICY_OF_AGENT] = {"agent", "registration and rekeys of this router's agents"},
    [POLICY_OF_KEY_SERVER] = {"key_server", "registration and rekeys of a key server"},
    [POLICY_OF_RAFT] = {"raft", "replication and fencing between key servers"},
    [POLICY_OF_ENROLMENT] = {"enrolment", "enrolment and joins at a key server"},
    [POLICY_OF_REKEY] = {"rekey", "multicast rekeys"},
    [POLICY_OF_DHCP] = {"dhcp", "this router's DHCP client"},
    [POLICY_OF_IKE] = {"ike", "other IKE software on this router"},
    [POLICY_OF_SSH] = {"ssh", "management access to an uplink's address"},
    [POLICY_OF_DNS] = {"dns", "resolving key server names, while closed"},
    [POLICY_OF_NTP] = {"ntp", "setting the clock for certificates, while closed"},
    [POLICY_OF_ROUTING] = {"routing", "BGP, OSPF and BFD with the neighbours on an uplink"},
    [POLICY_OF_FAIL_CLOSE_ALLOW] = {"fail_close_allow", "datapath.fail_close_allow, while closed"},
};

const char *status_acl_reason(enum policy_origin origin)
{
    return origin < POLICY_OF_LOCAL ? exemptions[origin].reason : "";
}

void status_acl_rules(const struct status_view *view, struct datapath_state *state, struct policy_list *rules)
{
    agent_datapath_state(view->agent, state);
    state->backend = gm_env_backend(&view->agent->env).backend;
    state->topology = view->topology;
    state->rules = rules;
    policy_build(rules, state, &view->agent->config->datapath);
}

static const char *direction_of(const struct policy_entry *entry)
{
    if ((entry->paths & POLICY_INBOUND) == 0)
        return "out";
    return (entry->paths & POLICY_OUTBOUND) == 0 ? "in" : "both";
}

static bool is_router_only(const struct policy_entry *entry)
{
    return (entry->paths & POLICY_FORWARDED) == 0;
}

/* Each line starts with margin. The entries are grouped by reason. */
static void add_exemptions(FILE *f, const struct policy_list *rules, const char *margin)
{
    char text[SELECTOR_TEXT_MAX];
    fprintf(f, "%s Exemptions In Effect:\n", margin);
    for (enum policy_origin origin = 0; origin < POLICY_OF_LOCAL; origin++) {
        bool first = true;
        for (const struct policy_entry *e = rules->entries; e < rules->entries + rules->count; e++) {
            if (e->origin != origin)
                continue;
            if (first)
                fprintf(f, "%s  For %s:\n", margin, exemptions[origin].reason);
            first = false;
            fprintf(f, "%s   pass %s (%s", margin, selector_format(&e->match, text), direction_of(e));
            if (e->icmp_type != 0)
                fprintf(f, ", type %u", e->icmp_type);
            fprintf(f, "%s%s%s)\n", e->match.src.addr.family == AF_INET6 ? ", IPv6" : "",
                    is_router_only(e) ? ", not forwarded" : "", e->replies_only ? ", replies only" : "");
        }
    }
}

void status_acl_add(FILE *f, const struct agent *agent)
{
    char ks[ADDR_TEXT_MAX], entry[SELECTOR_TEXT_MAX];
    fprintf(f, " ACL Downloaded From KS %s:\n", status_addr(&agent->keys.registered_with.addr, ks));
    for (size_t i = 0; i < agent->keys.selector_count; i++)
        fprintf(f, "   access-list   %s %s\n", agent->keys.selectors[i].deny ? "deny" : "permit",
                selector_format(&agent->keys.selectors[i], entry));
}

static void add_local(FILE *f, const struct gm_datapath_config *config)
{
    char entry[SELECTOR_TEXT_MAX];
    fprintf(f, " ACL Configured Locally:\n");
    for (size_t i = 0; i < config->deny_count; i++)
        fprintf(f, "   access-list   deny %s\n", selector_format(&config->deny[i], entry));
}

void status_acl_download_text(FILE *f, const struct status_view *view)
{
    fprintf(f, "Group Name: %s\n", view->agent->config->group_name);
    status_acl_add(f, view->agent);
}

void status_acl_local_text(FILE *f, const struct status_view *view)
{
    fprintf(f, "Group Name: %s\n", view->agent->config->group_name);
    add_local(f, &view->agent->config->datapath);
}

void status_acl_text(FILE *f, const struct status_view *view)
{
    status_acl_download_text(f, view);
    add_local(f, &view->agent->config->datapath);
    struct datapath_state state;
    struct policy_list rules;
    status_acl_rules(view, &state, &rules);
    add_exemptions(f, &rules, "!"); /* IOS has no such section, so it is a comment. */
}

void status_acl_exempt_text(FILE *f, const struct status_view *view)
{
    struct datapath_state state;
    struct policy_list rules;
    char entry[SELECTOR_TEXT_MAX];
    status_acl_rules(view, &state, &rules);
    fprintf(f, "Group Name: %s\n", view->agent->config->group_name);
    add_exemptions(f, &rules, "");
    if (state.closed && state.selector_count != 0)
        fprintf(f, " Last Known ACL, Applied While Closed:\n");
    for (size_t i = 0; state.closed && i < state.selector_count; i++)
        fprintf(f, "   %s %s\n", state.selectors[i].deny ? "pass" : "drop",
                selector_format(&state.selectors[i], entry));
}

static json_t *entry_json(const struct selector *s, bool deny)
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX];
    return json_pack("{s:s, s:s, s:s, s:i, s:i, s:i}", "action", deny ? "deny" : "permit", "src",
                     prefix_format(&s->src, src), "dst", prefix_format(&s->dst, dst), "protocol", s->protocol,
                     "src_port", s->src_port, "dst_port", s->dst_port);
}

static json_t *entries_json(const struct selector *entries, size_t count)
{
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++)
        json_array_append_new(list, entry_json(&entries[i], entries[i].deny));
    return list;
}

static json_t *exemptions_json(const struct policy_list *rules)
{
    json_t *list = json_array();
    for (const struct policy_entry *e = rules->entries; e < rules->entries + rules->count; e++) {
        if (!policy_is_exemption(e))
            continue;
        json_t *entry = entry_json(&e->match, true);
        json_t *more =
            json_pack("{s:s, s:s, s:s, s:b, s:b, s:i}", "origin", exemptions[e->origin].name, "reason",
                      exemptions[e->origin].reason, "direction", direction_of(e), "forwarded",
                      !is_router_only(e), "replies_only", e->replies_only, "icmp_type", e->icmp_type);
        json_object_update(entry, more);
        json_decref(more);
        json_array_append_new(list, entry);
    }
    return list;
}

json_t *status_acl_json(const struct status_view *view)
{
    const struct agent *agent = view->agent;
    const struct gm_datapath_config *config = &agent->config->datapath;
    json_t *group = entries_json(agent->keys.selectors, agent->keys.selector_count), *local = json_array();
    struct datapath_state state;
    struct policy_list rules;
    status_acl_rules(view, &state, &rules);
    for (size_t i = 0; i < config->deny_count; i++)
        json_array_append_new(local, entry_json(&config->deny[i], true));
    return json_pack("{s:o, s:o, s:o, s:o}", "entries", group, "local", local, "exempt",
                     exemptions_json(&rules), "last_known",
                     entries_json(state.selectors, state.closed ? state.selector_count : 0));
}

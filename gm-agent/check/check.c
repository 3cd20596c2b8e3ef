#include "gm-agent/check/check.h"

#include "gm-agent/check/subjects.h"

/* In the order of their findings. A check's scope is the narrowest of its findings' scopes. */
static const struct {
    void (*run)(const struct check *check);
    enum check_scope scope;
} checks[] = {
    {check_interfaces, CHECK_COMMAND}, {check_next_boot, CHECK_COMMAND},    {check_firewall, CHECK_WORKER},
    {check_nat, CHECK_WORKER},         {check_forwarding, CHECK_FAST},      {check_offload, CHECK_FAST},
    {check_uplinks, CHECK_FAST},       {check_rules, CHECK_FAST},           {check_multicast, CHECK_FAST},
    {check_route_sources, CHECK_FAST}, {check_fail_close, CHECK_FAST},      {check_modem, CHECK_WORKER},
    {check_routing, CHECK_WORKER},     {check_firewall_read, CHECK_WORKER},
};

void check_facts(const struct router_check *router, const struct host_facts *facts, struct finding_list *out)
{
    const struct check check = {*router, facts, out};
    *out = (struct finding_list){};
    for (size_t i = 0; i < ARRAY_LEN(checks); i++)
        if (checks[i].scope <= facts->scope)
            checks[i].run(&check);
}

void check_run(const struct router_check *router, enum check_scope scope, struct finding_list *out)
{
    struct host_facts facts;
    if (router->config->backend == GM_BACKEND_NONE || router->backend == GM_BACKEND_NONE) {
        *out = (struct finding_list){};
        return;
    }
    facts_read(&facts, router, scope);
    check_facts(router, &facts, out);
    facts_close(&facts);
}

bool check_forwards_dual_stack(const struct gm_datapath_config *config)
{
    static struct topology topology;
    struct host_facts facts;
    const struct check check = {{config, .topology = &topology}, .facts = &facts};
    router_read_topology(&topology, config);
    facts_read(&facts, &check.router, CHECK_FAST);
    facts_close(&facts);
    return topology.vrf_index == 0 && check_routes_family(&check, false) && check_routes_family(&check, true);
}

/* status_host.c - the settings and interfaces in "show tech". */
#include "gm-agent/show/renderers.h"

#include "base/version.h"

static const char *yes_no(bool value)
{
    return value ? "true" : "false";
}

static void add_settings(FILE *f, const struct gm_config *config)
{
    const struct gm_datapath_config *datapath = &config->datapath;
    const char *key = config->enrolled ? "enrolled key" : "pre-shared key";
    fprintf(f, "Running agent: %s\nAuthentication: %s\n", QUORATE_VERSION,
            config->own != NULL ? "certificate" : key);
    fprintf(f, "Settings: learn_servers %s, report_interval_s %u, local.vrf \"%s\"\n",
            yes_no(config->learn_servers),
            config->report_interval_s != 0 ? config->report_interval_s : REPORT_INTERVAL_S, config->vrf);
    fprintf(f, "Data path: fail_close %s, enable_forwarding %s, exempt_routing %s, path_probes %s, mtu %u\n",
            yes_no(!datapath->fail_open), yes_no(datapath->enable_forwarding),
            yes_no(datapath->exempt_routing), yes_no(!datapath->path_probes_off), datapath->mtu);
}

static void add_interface(FILE *f, const struct topology *topology, size_t index)
{
    char text[ADDR_TEXT_MAX];
    const struct topology_link *link = &topology->links[index];
    const char *role = topology_is_uplink(link) ? "uplink" : "other";
    fprintf(f, "  %-15s %-6s %-4s mtu %-5u", link->name, link->role == LINK_LAN ? "LAN" : role,
            link->running ? "up" : "down", link->mtu);
    for (const struct topology_address *a = topology->addresses;
         a < topology->addresses + topology->address_count; a++)
        if (a->link == index)
            fprintf(f, " %s/%u", addr_format(&a->local, text), a->network.bits);
    fputs(topology_has_default(link) ? ", default route\n" : "\n", f);
}

void status_host(FILE *f, const struct status_view *view)
{
    add_settings(f, view->agent->config);
    if (view->topology == NULL)
        return;
    fputs("Interfaces:\n", f);
    for (size_t i = 0; i < view->topology->link_count; i++)
        add_interface(f, view->topology, i);
}

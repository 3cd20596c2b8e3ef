#include "gm-agent/cli/enrol_host.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/conf/conf_edit.h"
#include "base/text/confirm.h"
#include "base/text/text_append.h"
#include "gm-agent/config/instance.h"
#include "gm-agent/host/site_choice.h"
#include "gm-agent/site/router_site.h"

/* Automation that allocates a terminal never answers. */
constexpr int ANSWER_WAIT_MS = 60000;
constexpr size_t QUESTION_MAX = 3; /* for each interface */

static struct topology topology;
static struct lan_routes routes;

/* The devices of agent instances are named gdoiN. */
static bool is_unlisted(const struct topology_link *link)
{
    return link != nullptr && link->role != LINK_WAN && !topology_is_local(link) &&
           link->role != LINK_FOREIGN && strncmp(link->name, "gdoi", strlen("gdoi")) != 0;
}

/* A macvlan follows its parent. */
static bool needs_entry(const struct topology_link *link)
{
    return is_unlisted(link) && !is_unlisted(topology_find_index(&topology, link->parent));
}

/* Until an uplink is known, the member's device selects the VRF. */
static void read_topology(const struct enrol_site *site)
{
    struct gm_datapath_config config = {.tun = "gdoi0"};
    memcpy(config.wan, site->wan.count > 0 ? site->wan.names[0] : site->device, sizeof(config.wan));
    for (size_t i = 1; i < site->wan.count && i < GM_WAN_MAX; i++)
        memcpy(config.more_wan[config.more_wan_count++], site->wan.names[i], GM_DEVICE_MAX);
    memcpy(config.lan, site->lan.names, sizeof(config.lan));
    config.lan_count = site->lan.count;
    router_read_routes(&topology, &routes, &config);
}

/* Beside a WAN with only specific routes, a default route is the Internet line. A closed branch would block that line
 * if it were listed. */
static bool wan_uses_default_route(const struct enrol_site *site)
{
    for (size_t i = 0; i < site->wan.count; i++) {
        const struct topology_link *link = topology_find(&topology, site->wan.names[i]);
        if (link != nullptr && topology_has_default(link))
            return true;
    }
    return site->wan.count == 0;
}

/* Routes can show that an interface is an uplink, because that role grants nothing. An unnumbered one has routes but
 * no address, and leaves the member's address to a loopback interface. */
static bool is_uplink(const struct enrol_job *job, const struct topology_link *link, bool is_default_wanted,
                      bool is_unnumbered_wanted)
{
    char other[INSTANCE_PATH_MAX];
    return (is_default_wanted && topology_has_default(link)) ||
           (is_unnumbered_wanted && !link->has_address) ||
           instance_find_interface(job->config_path, link->name, GM_ROLE_WAN, other);
}

/* A router can also be enrolled under a LAN address. Its interface then leads nowhere, while another one does. */
static bool is_enrolled_on_uplink(const struct enrol_site *site)
{
    if (site->lan.count > 0)
        return !enrol_names_has(&site->lan, site->device);
    return topology_has_routes(&topology, LINK_WAN) || !topology_has_routes(&topology, LINK_TRANSIT);
}

static bool find_uplinks(struct enrol_job *job)
{
    struct enrol_site *site = &job->site;
    read_topology(site);
    const struct topology_link *own = topology_find(&topology, site->device);
    const bool is_unnumbered_wanted = site->wan.count == 0 && own != nullptr && own->loopback;
    bool fits = true;
    if (site->wan.count == 0 && !is_unnumbered_wanted && is_enrolled_on_uplink(site))
        fits = enrol_names_add(&site->wan, site->device);
    const bool is_default_wanted = wan_uses_default_route(site);
    for (const struct topology_link *link = topology.links; link < topology.links + topology.link_count;
         link++)
        if (fits && is_unlisted(link) && is_uplink(job, link, is_default_wanted, is_unnumbered_wanted))
            fits = enrol_names_add(&site->wan, link->name);
    read_topology(site);
    return fits;
}

/* Returns the list that the operator chooses, or NULL. Clears *is_interactive if nobody answers. */
static struct enrol_names *ask(struct enrol_site *site, const struct topology_link *link,
                               bool *is_interactive)
{
    char answer[CONF_TEXT_MAX], text[ADDR_TEXT_MAX];
    const struct addr *address = topology_ipv4_of(&topology, link);
    for (size_t i = 0; i < QUESTION_MAX && *is_interactive; i++) {
        printf(
            "Is %s (%s) a LAN, which carries protected traffic in cleartext, or an uplink? [lan/wan/skip] ",
            link->name, address != nullptr ? addr_format(address, text) : "no IPv4 address");
        fflush(stdout);
        *is_interactive = poll(&(struct pollfd){STDIN_FILENO, .events = POLLIN}, 1, ANSWER_WAIT_MS) == 1 &&
                          fgets(answer, sizeof(answer), stdin) != nullptr;
        if (!*is_interactive) {
            puts("no answer");
            break;
        }
        answer[strcspn(answer, "\r\n")] = '\0';
        if (strcasecmp(answer, "lan") == 0)
            return &site->lan;
        if (strcasecmp(answer, "wan") == 0)
            return &site->wan;
        if (answer[0] == '\0' || strcasecmp(answer, "skip") == 0)
            break;
    }
    return nullptr;
}

static bool require_both_lists(const struct enrol_site *site, const struct enrol_names *open)
{
    if (site->wan.count > 0 && site->lan.count > 0)
        return true;
    fputs(site->wan.count == 0
              ? "gm-agent: cannot determine the uplink; specify it with --wan, once for each uplink"
              : "gm-agent: cannot determine the LAN interface; specify it with --lan, once for each LAN",
          stderr);
    for (size_t i = 0; i < open->count; i++)
        fprintf(stderr, "%s%s", i == 0 ? ". Candidates: " : ", ", open->names[i]);
    fputs("\n", stderr);
    return false;
}

static bool has_room_for_hosts(const struct topology_link *link)
{
    for (const struct topology_address *a = topology.addresses;
         a < topology.addresses + topology.address_count; a++)
        if (&topology.links[a->link] == link && site_choice_has_hosts(a))
            return true;
    return false;
}

/* A new VLAN and a shared Ethernet WAN before BGP is up look the same. Without the operator's word, an interface
 * becomes a LAN only if nothing else can be one, and nothing suggests that it is an uplink. */
static bool is_certainly_the_lan(const struct enrol_site *site, const struct enrol_names *open)
{
    const struct topology_link *link = open->count == 1 ? topology_find(&topology, open->names[0]) : nullptr;
    return link != nullptr && link->role == LINK_STUB && strcmp(link->name, site->device) != 0 &&
           has_room_for_hosts(link) && !routes.may_have_other_lan;
}

bool enrol_host_list_interfaces(struct enrol_job *job)
{
    struct enrol_site *site = &job->site;
    struct enrol_names open = {};
    char other[INSTANCE_PATH_MAX];
    if (job->is_enrolled || site->keeps_datapath ||
        (strcmp(site->backend, "none") == 0 && site->lan.count == 0))
        return true;
    bool fits = find_uplinks(job), is_interactive = confirm_is_interactive();
    for (const struct topology_link *link = topology.links; link < topology.links + topology.link_count;
         link++) {
        if (!fits || !needs_entry(link) || topology_has_default(link) ||
            enrol_names_has(&site->wan, link->name))
            continue;
        if (site->lan.count == 0 ||
            !instance_find_interface(job->config_path, link->name, GM_ROLE_LAN, other))
            fits = enrol_names_add(&open, link->name);
    }
    if (site->wan.count > 0 && site->lan.count == 0 && is_certainly_the_lan(site, &open))
        return enrol_names_add(&site->lan, open.names[0]);
    for (size_t i = 0; i < open.count && fits; i++) {
        struct enrol_names *list = ask(site, topology_find(&topology, open.names[i]), &is_interactive);
        fits = list == nullptr || enrol_names_add(list, open.names[i]);
    }
    return fits && require_both_lists(site, &open);
}

void enrol_host_print_unlisted(const char *config_path, const struct gm_config *config)
{
    const char *command = config->datapath.command;
    char other[INSTANCE_PATH_MAX];
    if (config->datapath.backend == GM_BACKEND_NONE)
        return;
    if (config->datapath.more_wan_count != 0)
        puts("The ACL also applies to SSH on each listed uplink, so a management port may need datapath.deny "
             "entries.");
    router_read_topology(&topology, &config->datapath);
    for (const struct topology_link *link = topology.links; link < topology.links + topology.link_count;
         link++)
        if (needs_entry(link) && topology_has_default(link))
            printf("Not listed: %s is an uplink whose unprotected traffic also passes while the branch is "
                   "closed. "
                   "If it is a WAN of the group, run \"%s interface wan %s\".\n",
                   link->name, command, link->name);
        else if (needs_entry(link) && !instance_find_interface(config_path, link->name, GM_ROLE_LAN, other))
            printf("Not listed: %s is blocked for protected cleartext. If it is a LAN, run \"%s interface "
                   "lan %s\"; "
                   "otherwise, run \"%s interface wan %s\".\n",
                   link->name, command, link->name, command, link->name);
}

/* A router is often enrolled before its LAN is plugged in, which must not decide the choice. */
static void assume_lans_are_up()
{
    for (struct topology_address *a = topology.addresses; a < topology.addresses + topology.address_count;
         a++)
        if (topology.links[a->link].role == LINK_LAN && !topology.links[a->link].running)
            a->tentative = false;
    for (size_t i = 0; i < topology.link_count; i++)
        topology.links[i].running |= topology.links[i].role == LINK_LAN;
}

/* A last resort, such as a transit link, is not written, so that the agent reports it and can find a better one. */
static err_t add_site_address(char text[CONFIG_TEXT_MAX], const struct gm_config *config, void *context,
                              struct conf_error *)
{
    static struct local_networks networks;
    const struct enrol_job *job = context;
    const struct gm_datapath_config *datapath = &config->datapath;
    const struct router_check check = {datapath, &topology, job->acl, .acl_count = job->acl_count};
    char value[CONF_TEXT_MAX] = "", address[ADDR_TEXT_MAX];
    if (datapath->backend == GM_BACKEND_NONE || datapath->site_address[0].addr.family != 0 ||
        datapath->site_address[1].addr.family != 0)
        return E_OK;
    router_read_routes(&topology, &routes, datapath);
    assume_lans_are_up();
    router_networks_find(&check, &routes, &networks);
    for (size_t family = 0; family < SITE_FAMILIES; family++) {
        const struct topology_address *best =
            router_site_address(&check, &networks, family != 0 ? AF_INET6 : AF_INET);
        if (best != nullptr && site_choice_rank(&topology, best) <= SITE_RANK_LOOPBACK)
            text_append(value, sizeof(value), "%s\"%s\"", value[0] != '\0' ? ", " : "[ ",
                        addr_format(&best->local, address));
    }
    if (value[0] == '\0')
        return E_OK;
    text_append(value, sizeof(value), " ]");
    return conf_edit_set(text, CONFIG_TEXT_MAX, "datapath", "site_address", value);
}

void enrol_host_write_site_address(struct enrol_job *job)
{
    struct conf_error error;
    if (job->acl_count != 0 && config_edit(job->config_path, add_site_address, job, &error) != E_OK)
        fprintf(stderr,
                "gm-agent: warning: cannot write datapath.site_address, so the agent chooses it: %s\n",
                error.message);
}

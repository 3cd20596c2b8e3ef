#include "gm-agent/cli/interface_command.h"

#include <string.h>
#include <sys/stat.h>

#include "base/conf/conf_edit.h"
#include "gm-agent/cli/service_unit.h"
#include "gm-agent/config/config_edit.h"
#include "gm-agent/daemon/state_file.h"
#include "gm-agent/daemon/status_client.h"
#include "gm-agent/site/router.h"

static const char *const settings[] = {[GM_ROLE_LAN] = "lan", [GM_ROLE_WAN] = "wan"};
static const char *const nouns[] = {[GM_ROLE_LAN] = "LAN", [GM_ROLE_WAN] = "uplink"};

struct request {
    const char *path, *name;
    enum gm_role role;
    enum gm_role previous; /* This and the socket are read from the file. */
    char status_socket[GM_PATH_MAX];
};

#define refuse(error, ...) (snprintf((error)->message, sizeof((error)->message), __VA_ARGS__), E_CONFIG)

static struct topology topology;

/* The topology omits most unlisted interfaces, so the name replaces the LANs. */
static const struct topology_link *read_as_lan(const struct gm_datapath_config *datapath, const char *name)
{
    struct gm_datapath_config trial = *datapath;
    snprintf(trial.lan[0], sizeof(trial.lan[0]), "%s", name);
    trial.lan_count = 1;
    router_read_topology(&topology, &trial);
    return topology_find(&topology, name);
}

static bool is_in_other_vrf(const struct gm_datapath_config *datapath, const char *name)
{
    const struct topology_link *link = read_as_lan(datapath, name);
    return link != nullptr && topology.vrf_known && link->vrf_index != topology.vrf_index;
}

/* True if the instance does not list the interface, although its stored ACL protects a network there. */
static bool needs_as_lan(const struct gm_config *config, const void *name)
{
    static struct learned learned;
    struct gm_addresses addresses;
    gm_addresses_init(&addresses, config);
    if (gm_config_role(&config->datapath, name) == GM_ROLE_LAN ||
        state_file_load(&learned, &addresses) != nullptr)
        return false;
    const struct topology_link *link = read_as_lan(&config->datapath, name);
    const struct router_check router = {&config->datapath, &topology, learned.acl,
                                        .acl_count = learned.acl_count};
    for (const struct topology_address *a = topology.addresses;
         a < topology.addresses + topology.address_count; a++) {
        const struct selector sent = {.src = a->network, .dst.addr.family = a->local.family};
        if (&topology.links[a->link] == link && router_protects(&router, &sent, &(struct selector){}))
            return true;
    }
    return false;
}

static err_t check(const struct request *r, const struct gm_config *config, struct conf_error *error)
{
    const struct gm_datapath_config *datapath = &config->datapath;
    const enum gm_role opposite = r->role == GM_ROLE_LAN ? GM_ROLE_WAN : GM_ROLE_LAN;
    const size_t counts[] = {[GM_ROLE_LAN] = datapath->lan_count,
                             [GM_ROLE_WAN] = 1 + datapath->more_wan_count};
    const size_t limit = r->role == GM_ROLE_LAN ? GM_LAN_MAX : GM_WAN_MAX;
    /* A listed interface may be absent for the moment, as ppp0 is. */
    const char *fault = r->previous == GM_ROLE_NONE ? gm_config_check_interface(r->name) : nullptr;
    char other[INSTANCE_PATH_MAX];
    if (datapath->backend == GM_BACKEND_NONE)
        return refuse(error, "datapath.backend is \"none\", which uses no interfaces");
    if (fault != nullptr)
        return refuse(error, "%s", fault);
    if (strcmp(r->name, datapath->tun) == 0)
        return refuse(error, "it is the agent's own device");
    if (is_in_other_vrf(datapath, r->name))
        return refuse(error, "it is not in the VRF of the uplinks; select its instance with -i NAME");
    if (r->previous == opposite && counts[opposite] == 1)
        return refuse(error, "it is the only %s; list another one first, or edit the file", nouns[opposite]);
    if (counts[r->role] == limit)
        return refuse(error, "datapath.%s is full, with %zu interfaces", settings[r->role], limit);
    /* Instances may share an interface, but only in the same role. */
    if (instance_find_interface(r->path, r->name, opposite, other))
        return refuse(error, "it is another instance's %s; remove it from %s first", nouns[opposite], other);
    /* An instance ignores the traffic of another one's LAN, which would therefore leave in cleartext. */
    if (r->role == GM_ROLE_LAN && !needs_as_lan(config, r->name) &&
        instance_find(r->path, needs_as_lan, r->name, other))
        return refuse(
            error, "another instance's ACL protects its network; first run gm-agent -c %s interface lan %s",
            other, r->name);
    return E_OK;
}

static err_t edit(char text[CONFIG_TEXT_MAX], const struct gm_config *config, void *context,
                  struct conf_error *error)
{
    struct request *r = context;
    char item[GM_DEVICE_MAX + 2];
    r->previous = r->name[0] != '\0' ? gm_config_role(&config->datapath, r->name) : GM_ROLE_NONE;
    memcpy(r->status_socket, config->status_socket, sizeof(r->status_socket));
    if (r->previous == r->role)
        return E_OK;
    const err_t err = check(r, config, error);
    if (err != E_OK)
        return err;
    snprintf(item, sizeof(item), "\"%s\"", r->name);
    if (r->previous != GM_ROLE_NONE)
        conf_edit_remove(text, "datapath", settings[r->previous], item);
    return conf_edit_append(text, CONFIG_TEXT_MAX, "datapath", settings[r->role], item);
}

/* The agent creates its socket just after it has read the file. */
static bool has_read_file(const struct request *r)
{
    struct stat file, socket;
    if (stat(r->path, &file) != 0 || stat(r->status_socket, &socket) != 0)
        return false;
    if (socket.st_mtim.tv_sec != file.st_mtim.tv_sec)
        return socket.st_mtim.tv_sec > file.st_mtim.tv_sec;
    return socket.st_mtim.tv_nsec > file.st_mtim.tv_nsec;
}

/* The unit stops the agent with SIGUSR2, so the next one takes over its keys and rules. */
static bool apply(const struct request *r)
{
    char unit[UNIT_NAME_MAX];
    service_unit_name(r->path, unit);
    const enum service_manager manager = service_unit_manager(unit);
    const bool answers = status_answered(r->status_socket);
    if (answers && r->previous == r->role && has_read_file(r))
        return true;
    if (manager == SERVICE_MANAGER_SYSTEMD) {
        /* A unit that is still starting is not active, but may already have read the file. */
        const bool was_active = service_unit_control("is-active", unit);
        const bool is_accepted = service_unit_control("try-restart", unit);
        if (was_active && !is_accepted) {
            fprintf(stderr, "gm-agent: cannot restart the service; see journalctl -u %s\n", unit);
            return false;
        }
        if (is_accepted && service_unit_control("is-active", unit)) {
            printf("Restarted %s.\n", unit);
            return true;
        }
    }
    if (!answers)
        puts("The setting takes effect when the agent next starts.");
    else if (manager == SERVICE_MANAGER_OPENRC)
        puts("To apply the setting, restart the agent: rc-service gm-agent restart");
    else
        puts("To apply the setting, restart the agent: stop it with SIGUSR2 or SIGTERM, and start it again "
             "at once.");
    return true;
}

static int run(const struct invocation *in, enum gm_role role)
{
    struct request r = {command_config_path(in), in->call.words[in->call.word_count - 1], .role = role};
    struct conf_error error;
    if (in->socket_path != nullptr && in->config_path == nullptr) {
        fputs("gm-agent: this command edits a file; select it with -c FILE or -i NAME instead of -s\n",
              stderr);
        return EXIT_USAGE;
    }
    if (config_edit(r.path, edit, &r, &error) != E_OK) {
        fprintf(stderr, "gm-agent: cannot list %s in %s: ", r.name, r.path);
        if (error.line != 0)
            fprintf(stderr, "line %u: ", error.line);
        fprintf(stderr, "%s\n", error.message);
        return EXIT_FAILED;
    }
    printf("%s is %s listed in datapath.%s of %s.\n", r.name, r.previous == role ? "already" : "now",
           settings[role], r.path);
    if (role == GM_ROLE_WAN && r.previous != role)
        puts("The ACL now also applies to SSH on its addresses, so a management port may need datapath.deny "
             "entries.");
    return apply(&r) ? EXIT_DONE : EXIT_FAILED;
}

int interface_lan_command(struct invocation *in)
{
    return run(in, GM_ROLE_LAN);
}

int interface_wan_command(struct invocation *in)
{
    return run(in, GM_ROLE_WAN);
}

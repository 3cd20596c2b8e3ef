#include "gm-agent/config/enrol.h"

#include <errno.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/conf/saved_word.h"
#include "base/tcp_ask.h"
#include "base/text/hex.h"
#include "gm-agent/config/config_parts.h"
#include "gm-agent/config/instance.h"

enum {
    ROUND_MAX = 3,        /* the same request again: an answer may get lost */
    ASK_LIMIT_MS = 10000, /* of one question */
    DEVICE_COUNT_MAX = 1024,
};
enum { TIMEOUT_S_DEFAULT = 60, TIMEOUT_S_MAX = 3600 };

static bool complain(const char *what, const char *value)
{
    fprintf(stderr, "gm-agent: %s%s%s\n", what, value[0] != '\0' ? ": " : "", value);
    return false;
}

/* ---- options ---- */

/* Everybody can read the words of a command in the list of processes. "-": from standard input, where nothing shows it at any time. */
static bool read_token(struct enrol_job *a, char *shown)
{
    char line[ENROL_TOKEN_TEXT_MAX + 2];
    bool is_read = strcmp(shown, "-") == 0;
    err_t err = is_read ? saved_word_read(STDIN_FILENO, line, sizeof(line)) : E_OK;
    if (err != E_OK)
        return complain(err == E_RANGE ? SAVED_WORD_UNDECODABLE : "no token on standard input", "");
    err = enrol_token_parse(&a->token, bytes_of_text(is_read ? line : shown));
    secret_wipe(line, sizeof(line));
    secret_wipe(shown, strlen(shown));
    return err == E_OK || complain("--token: invalid token; copy the whole command from the key server", "");
}

static bool add_server(struct enrol_job *a, const char *text)
{
    if (a->server_count == ENROL_ASK_MAX)
        return complain("--server: too many key servers", "");
    if (host_port_parse(&a->servers[a->server_count], text, ENROL_PORT) != E_OK)
        return complain("--server: expected a DNS name or address, with an optional port", text);
    a->server_count++;
    return true;
}

static bool is_device(const char *name)
{
    const char *fault = gm_config_check_interface(name);
    return fault == nullptr || complain(name, fault);
}

bool enrol_names_has(const struct enrol_names *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->names[i], name) == 0)
            return true;
    return false;
}

bool enrol_names_add(struct enrol_names *list, const char *name)
{
    if (enrol_names_has(list, name))
        return true;
    if (list->count == ARRAY_LEN(list->names))
        return complain("too many interfaces", name);
    snprintf(list->names[list->count++], GM_DEVICE_MAX, "%s", name);
    return true;
}

static bool read_timeout(struct enrol_job *a, const char *text)
{
    char *end;
    const unsigned long seconds = strtoul(text, &end, 10);
    a->timeout_s = (unsigned)seconds;
    return (*end == '\0' && seconds >= 1 && seconds <= TIMEOUT_S_MAX) ||
           complain("--timeout: expected 1 to 3600 seconds", text);
}

static bool read_backend(struct enrol_job *a, const char *value)
{
    a->site.has_backend = true;
    a->site.backend = value;
    return strcmp(value, "auto") == 0 || strcmp(value, "user") == 0 || strcmp(value, "xfrm") == 0 ||
           strcmp(value, "none") == 0 || complain("--backend: expected auto, user, xfrm or none", value);
}

static bool read_protocol(struct enrol_job *a, const char *value)
{
    a->site.has_protocol = true;
    a->site.gikev2 = strcmp(value, "gikev2") == 0;
    return a->site.gikev2 || strcmp(value, "gdoi") == 0 ||
           complain("--protocol: expected gdoi or gikev2", value);
}

static bool read_option(struct enrol_job *a, const char *name, char *value)
{
    if (strcmp(name, "--server") == 0)
        return add_server(a, value);
    if (strcmp(name, "--token") == 0)
        return read_token(a, value);
    if (strcmp(name, "--wan") == 0)
        return is_device(value) && enrol_names_add(&a->site.wan, value);
    if (strcmp(name, "--lan") == 0)
        return is_device(value) && enrol_names_add(&a->site.lan, value);
    if (strcmp(name, "--vrf") == 0) {
        snprintf(a->site.vrf, sizeof(a->site.vrf), "%s", value);
        return is_device(value);
    }
    if (strcmp(name, "--backend") == 0)
        return read_backend(a, value);
    if (strcmp(name, "--protocol") == 0)
        return read_protocol(a, value);
    return strcmp(name, "--timeout") != 0 || read_timeout(a, value);
}

static bool read_options(struct enrol_job *a, const struct command_arguments *arguments)
{
    a->start = command_option_value(arguments, "--start") != NULL;
    a->force = command_option_value(arguments, "--force") != NULL;
    for (size_t i = 0; i < arguments->option_count; i++)
        if (!read_option(a, arguments->options[i].name, arguments->options[i].value))
            return false;
    return true;
}

/* ---- this machine ---- */

/* With --vrf, only its interfaces count: other VRFs may use the same addresses. */
static bool is_in_scope(const struct enrol_site *site, const char *device)
{
    char path[sizeof("/sys/class/net//upper_") + GM_DEVICE_MAX + GM_DEVICE_MAX];
    snprintf(path, sizeof(path), "/sys/class/net/%.15s/upper_%s", device, site->vrf);
    return site->vrf[0] == '\0' || access(path, F_OK) == 0;
}

static bool find_member_device(struct enrol_site *site, const struct ifaddrs *list)
{
    char text[ADDR_TEXT_MAX];
    size_t seen = 0;
    for (const struct ifaddrs *i = list; i != nullptr && seen < DEVICE_COUNT_MAX; i = i->ifa_next, seen++) {
        if (i->ifa_addr == nullptr)
            continue;
        char name[GM_DEVICE_MAX]; /* without the suffix of an alias, such as ":1" */
        snprintf(name, sizeof(name), "%.*s", (int)strcspn(i->ifa_name, ":"), i->ifa_name);
        const struct addr addr = endpoint_from_sockaddr(i->ifa_addr).addr;
        if (addr_equal(&addr, &site->member) && (is_in_scope(site, name) || strcmp(name, site->vrf) == 0))
            memcpy(site->device, name, sizeof(name));
    }
    if (site->device[0] != '\0')
        return true;
    return complain(site->vrf[0] != '\0'
                        ? "the token was issued for an address that is not configured in this VRF"
                        : "the token was issued for an address that is not configured on this host",
                    addr_format(&site->member, text));
}

/* Repeating the options of the first enrolment keeps the interfaces that were detected, or added since. */
static void keep_saved_list(struct enrol_names *given, const struct conf_node *datapath, const char *setting)
{
    struct enrol_names saved = {};
    struct conf_error ignored; /* The rehearsal reports an invalid list. */
    const struct conf_node *list = conf_is_list(datapath, setting) ? conf_at(datapath, setting) : nullptr;
    for (size_t i = 0; i < conf_count(list) && saved.count < ARRAY_LEN(saved.names); i++)
        saved.count +=
            conf_item_text(conf_item(list, i), saved.names[saved.count], GM_DEVICE_MAX, &ignored) == E_OK;
    for (size_t i = 0; i < given->count; i++)
        if (!enrol_names_has(&saved, given->names[i]))
            return;
    given->count = 0;
}

static err_t note_saved(struct enrol_job *a, const struct conf_node *root, struct conf_error *error)
{
    struct enrol_site *site = &a->site;
    const struct conf_node *local = NULL, *datapath = NULL;
    char backend[CONF_TEXT_MAX] = "";
    uint32_t port = GDOI_PORT;
    err_t err;
    if ((err = conf_group(root, "local", &local, error)) != E_OK ||
        (err = conf_group(root, "datapath", &datapath, error)) != E_OK ||
        (err = conf_u32(local, "port", false, 1, UINT16_MAX, &port, error)) != E_OK ||
        (err = conf_text(datapath, "backend", false, backend, sizeof(backend), error)) != E_OK)
        return err;
    if (site->vrf[0] == '\0')
        err = conf_text(local, "vrf", false, site->vrf, sizeof(site->vrf), error);
    a->agent_port = (uint16_t)port;
    site->saved_path = a->config_path;
    site->keeps_socket = conf_has(root, "status_socket");
    site->keeps_datapath =
        conf_has(datapath, "wan") || (!site->has_backend && strcasecmp(backend, "none") == 0);
    if (site->keeps_datapath) {
        keep_saved_list(&site->wan, datapath, "wan");
        keep_saved_list(&site->lan, datapath, "lan");
    }
    return err;
}

/* The file only has to parse, because a lost key file is a reason to enrol again. */
static bool read_saved(struct enrol_job *a)
{
    struct conf_file *file = NULL;
    struct conf_error error;
    if (access(a->config_path, F_OK) != 0)
        return true;
    if (!a->force)
        return complain("the file already exists (use --force to enrol again and keep its settings)",
                        a->config_path);
    err_t err = conf_open(&file, a->config_path, &error);
    if (err == E_OK)
        err = note_saved(a, conf_root(file), &error);
    conf_free(file);
    if (err != E_OK)
        fprintf(stderr,
                "gm-agent: cannot keep the settings of %s:%u: %s\n"
                "Correct the file, or rename it to start from the defaults. The token has not been used.\n",
                error.file, error.line, error.message);
    return err == E_OK;
}

static bool look_around(struct enrol_job *a)
{
    struct ifaddrs *list = NULL;
    a->site.member = a->token.member;
    if (!read_saved(a))
        return false;
    if (getifaddrs(&list) != 0)
        return complain("cannot list the network interfaces", strerror(errno));
    bool fine = find_member_device(&a->site, list);
    enrol_find_sibling(a, list);
    freeifaddrs(list);
    int len = snprintf(a->site.psk_path, sizeof(a->site.psk_path), "%s.psk", a->config_path);
    if (fine &&
        (len < 0 || (size_t)len >= sizeof(a->site.psk_path) || strpbrk(a->config_path, "\"\\") != NULL))
        return complain("the configuration path is too long or contains unsupported characters",
                        a->config_path);
    if (fine && a->site.instance != NULL && !instance_free_tun(a->config_path, a->site.tun))
        return complain("too many instances; delete an unused gm-agent-NAME.conf", "");
    return fine;
}

/* ---- the question ---- */

/* One server, with the one request of this run. */
static err_t ask_one(const struct enrol_job *a, const struct endpoint *from, const struct endpoint *at,
                     const struct dh_key *dh, struct bytes request, struct enrol_grant *grant)
{
    uint8_t answer[ENROL_ANSWER_MAX];
    size_t len = 0;
    err_t reason = E_OK;
    err_t err = tcp_ask(a->site.vrf, from, at, request, answer, sizeof(answer), &len, ASK_LIMIT_MS);
    if (err != E_OK)
        return err == E_AGAIN ? E_TIMEOUT : err;
    err = enrol_answer_open(grant, &a->token, dh, request, (struct bytes){answer, len}, &reason);
    return err == E_REFUSED && reason != E_OK ? reason : err;
}

static bool may_go_better(err_t err)
{
    return err == E_TIMEOUT || err == E_IO || err == E_NO_QUORUM || err == E_NOT_PRIMARY || err == E_LIMIT;
}

static const char *remedy_for(err_t err)
{
    if (err == E_AUTH || err == E_EXPIRED)
        return "; the token is expired, replaced or unknown, so create a new one on the key server";
    return err == E_REPLAY ? "; the token has been used, so create a new one on the key server" : "";
}

static err_t ask_all(const struct enrol_job *a, struct enrol_grant *grant, struct addr *answered)
{
    struct dh_key *dh = NULL;
    uint8_t request[ENROL_REQUEST_MAX];
    size_t len = 0;
    char text[HOST_PORT_TEXT_MAX];
    err_t err = enrol_request_make(&a->token, &rng_system, &dh, request, &len);
    if (err != E_OK)
        return err;
    for (size_t i = 0; i < ROUND_MAX * a->server_count; i++) {
        const struct host_port *at = &a->servers[i % a->server_count];
        /* A running agent exempts its own address and port, even towards a server that it does not know. The
         * second round uses an ordinary source, in case the network does not pass that one. */
        const struct endpoint agent = {a->site.member, a->agent_port};
        const bool is_second_round = i / a->server_count == 1;
        const struct endpoint *from = agent.port != 0 && !is_second_round ? &agent : NULL;
        struct host_addresses found;
        host_resolve(at->host, AF_UNSPEC, &found);
        err = E_IO;
        for (size_t j = 0; j < found.count && may_go_better(err); j++) {
            *answered = found.list[j];
            err = ask_one(a, from, &(struct endpoint){*answered, at->port}, dh, (struct bytes){request, len},
                          grant);
        }
        if (err == E_OK)
            break;
        fprintf(stderr, "gm-agent: %s: %s%s\n", host_port_format(at, text),
                found.count > 0 ? err_text(err) : found.error, remedy_for(err));
        if (!may_go_better(err))
            break;
    }
    dh_key_free(dh);
    return err;
}

/* The server that answered goes first, because it is known to be reachable. */
static void put_first(struct enrol_grant *grant, const struct addr *answered)
{
    size_t i = 0;
    while (i < grant->server_count && !addr_equal(&grant->servers[i], answered))
        i++;
    if (i == grant->server_count)
        return;
    struct host_port endpoint = grant->endpoints[i];
    memmove(&grant->servers[1], &grant->servers[0], i * sizeof(grant->servers[0]));
    memmove(&grant->endpoints[1], &grant->endpoints[0], i * sizeof(grant->endpoints[0]));
    grant->servers[0] = *answered;
    grant->endpoints[0] = endpoint;
}

/* A name may be private to the servers' network. Such a server is configured by address. */
static void replace_unusable_names(struct enrol_grant *grant)
{
    for (size_t i = 0; i < grant->server_count; i++) {
        char *host = grant->endpoints[i].host, address[ADDR_TEXT_MAX];
        struct host_addresses found = {.error = "too long or not fully qualified"};
        if (!host_is_name(host))
            continue;
        if (gm_config_accepts_name(host))
            host_resolve(host, grant->servers[i].family, &found);
        if (found.count > 0)
            continue;
        fprintf(stderr, "gm-agent: warning: cannot use the key server name %s (%s); using %s\n", host,
                found.error, addr_format(&grant->servers[i], address));
        snprintf(host, HOST_TEXT_MAX, "%s", address);
    }
}

static bool is_listed(const struct enrol_names *given, const struct gm_datapath_config *saved,
                      enum gm_role role)
{
    for (size_t i = 0; i < given->count; i++)
        if (gm_config_role(saved, given->names[i]) != role)
            return false;
    return true;
}

/* Returns the name of an option that was given and contradicts the saved configuration, or NULL. */
static const char *differing_option(const struct enrol_job *job, const struct gm_config *saved)
{
    const struct enrol_site *site = &job->site;
    const struct gm_datapath_config *datapath = &saved->datapath;
    const bool is_auto = datapath->backend == GM_BACKEND_AUTO || datapath->backend_reason != NULL;
    const char *backend = is_auto ? "auto" : backend_traits(datapath->backend)->name;
    if (site->has_backend && strcmp(site->backend, backend) != 0)
        return "backend";
    if (site->has_protocol && site->gikev2 != saved->gikev2)
        return "protocol";
    if (site->vrf[0] != '\0' && strcmp(site->vrf, saved->vrf) != 0)
        return "vrf";
    if (strcmp(site->backend, "none") == 0) /* It uses no interfaces. */
        return NULL;
    if (!is_listed(&site->wan, datapath, GM_ROLE_WAN))
        return "wan";
    return is_listed(&site->lan, datapath, GM_ROLE_LAN) ? NULL : "lan";
}

/* The token is used up, so the file cannot be written again. The caller reports a file that does not load. */
static bool keep_saved(const struct enrol_job *job)
{
    struct gm_config saved;
    struct conf_error error;
    const char *option = NULL;
    if (gm_config_load(&saved, job->config_path, &error) == E_OK) {
        option = differing_option(job, &saved);
        gm_config_close(&saved);
    }
    printf("Already enrolled with this token. To change a setting, edit %s.\n", job->config_path);
    fflush(stdout);
    if (option != NULL)
        fprintf(stderr,
                "gm-agent: --%s differs from the saved configuration; edit the file or omit the option\n",
                option);
    return option == NULL;
}

static void print_interfaces(const struct enrol_site *site)
{
    printf("WAN:");
    for (size_t i = 0; i < site->wan.count; i++)
        printf(" %s", site->wan.names[i]);
    printf("; LAN:");
    for (size_t i = 0; i < site->lan.count; i++)
        printf(" %s", site->lan.names[i]);
    puts("");
}

bool enrol_job_run(struct enrol_job *job)
{
    struct enrol_grant grant = {0};
    struct conf_error error = {0};
    struct addr answered = {0};
    if (job->is_enrolled)
        return keep_saved(job);
    const err_t asked = ask_all(job, &grant, &answered);
    if (asked != E_OK) {
        if (job->token.sibling.address.family != 0 && remedy_for(asked)[0] == '\0')
            complain("note: key servers of release 0.7.0 cannot enrol a further instance of a router", "");
        return false;
    }
    struct reader acl = reader_over((struct bytes){grant.acl, grant.acl_len});
    const size_t count = selector_list_read(&acl, job->acl, POLICY_SELECTOR_MAX);
    job->acl_count = reader_end(&acl) == E_OK ? count : 0;
    put_first(&grant, &answered);
    replace_unusable_names(&grant);
    err_t err = enrol_install(&job->site, &grant, job->config_path, &error);
    if (err == E_OK)
        printf("Enrolled in group %s; wrote %s and %s.\n", grant.group, job->config_path, job->site.psk_path);
    else
        fprintf(stderr, "gm-agent: %s: %s\nThe token has been used; create a new one on the key server.\n",
                error.file, error.message);
    if (err == E_OK && job->site.saved_path != NULL)
        puts("The group, servers, address and key were replaced. Other settings were kept, unless given as "
             "options.");
    if (err == E_OK && !job->site.keeps_datapath && job->site.lan.count > 0)
        print_interfaces(&job->site);
    enrol_grant_close(&grant);
    return err == E_OK;
}

static bool identify_token(struct enrol_job *job)
{
    struct secret key = {0};
    uint8_t id[ENROL_ID_LEN];
    const err_t err = enrol_token_key(&job->token, &key, id);
    secret_close(&key);
    if (err != E_OK)
        return complain("--token", err_text(err));
    hex_text(job->site.token_id, id, sizeof(id));
    return true;
}

bool enrol_job_init(struct enrol_job *job, const char *config_path, const char *instance,
                    const struct command_arguments *arguments)
{
    *job = (struct enrol_job){.config_path = config_path,
                              .timeout_s = TIMEOUT_S_DEFAULT,
                              .site.instance = instance,
                              .site.backend = "auto"};
    if (!read_options(job, arguments) || !identify_token(job))
        return false;
    job->is_enrolled = job->start && enrol_is_installed(&job->site, config_path);
    return job->is_enrolled || look_around(job);
}

void enrol_job_close(struct enrol_job *job)
{
    enrol_token_close(&job->token);
}

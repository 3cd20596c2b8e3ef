/* main.c - ksd: arguments, configuration, process-wide set-up. */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

#include "base/conf/saved_word.h"
#include "base/heap.h"
#include "base/ignore.h"
#include "base/resolver.h"
#include "base/secret.h"
#include "base/trail/log_send.h"
#include "base/trail/trail.h"
#include "base/version.h"
#include "cluster/certs/node_key.h"
#include "cluster/join/join.h"
#include "cluster/log/disk.h"
#include "cluster/raft/raft_node_version.h"
#include "cluster/recovery/data_swap.h"
#include "server/core/acl_log.h"
#include "server/daemon/event_numbers.h"
#include "server/daemon/server.h"
#include "server/daemon/signals.h"
#include "server/data_lock.h"
#include "server/group/certificate_check.h"
#include "server/key_files.h"
#include "server/offline.h"

enum { EXIT_GOOD = 0, EXIT_RUNTIME = 1, EXIT_CONFIG = 2 };

static const char usage[] =
    "usage: ksd [-c FILE] [-t] [--syslog] [--init | --join TOKEN]\n"
    "       ksd [-c FILE] --restore BACKUP\n"
    "       ksd [-c FILE] --recover [--yes]\n"
    "       ksd [-c FILE] --check BACKUP\n"
    "       ksd --make-node-key FILE\n"
    "\n"
    "Run a Quorate key server (GDOI, RFC 6407) in the foreground.\n"
    "\n"
    "Options:\n"
    "  -c, --config FILE         configuration file (default /etc/quorate/ksd.conf)\n"
    "  -t, --test                validate the configuration and key files, then exit\n"
    "      --syslog              log to syslog instead of standard error\n"
    "  -h, --help                show this help\n"
    "  -V, --version             show the version and source commit\n"
    "\n"
    "First start:\n"
    "      --init                create a new cluster, like 'ksctl cluster init'\n"
    "  -j, --join TOKEN          join the cluster at the cluster.join address;\n"
    "                            if TOKEN is -, read it from standard input\n"
    "      --make-node-key FILE  create the key that encrypts this server's data,\n"
    "                            unless FILE exists, then exit\n"
    "\n"
    "Backup and recovery:\n"
    "      --check BACKUP        verify a backup with its key, and summarize it\n"
    "      --restore BACKUP      restore a backup as a new single-server cluster;\n"
    "                            the data directory must be empty\n"
    "      --recover             create a new single-server cluster from the data\n"
    "                            directory after a permanent loss of quorum\n"
    "      --yes                 recover without asking for confirmation\n"
    "\n"
    "Example:\n"
    "  ksd -t -c /etc/quorate/ksd.conf\n"
    "\n"
    "Exit status: 0 success, 1 runtime error, 2 usage or configuration error.\n"
    "See ksd(8) and ksd.conf(5).\n";

struct arguments {
    const char *config;
    const char *join;                    /* token, or NULL */
    char token[JOIN_TOKEN_TEXT_MAX + 1]; /* a longer one is cut, and too long still */
    bool found;
    const char *node_key;
    const char *restore;
    const char *check;
    bool recover, yes;
    bool test;
    bool syslog;
    bool help;
    bool version;
};

/* Everybody can read the arguments in the list of processes. "-": from standard input, where nothing shows it at any time. NULL: nothing there. */
static const char *take_token(struct arguments *out, char *shown)
{
    if (strcmp(shown, "-") == 0) {
        signals_block(SIGNALS_RELOAD); /* The user must be able to interrupt the read. */
        err_t err = saved_word_read(STDIN_FILENO, out->token, sizeof(out->token));
        signals_block(SIGNALS_ALL);
        if (err != E_OK)
            fprintf(stderr, "ksd: --join -: %s\n",
                    err == E_RANGE ? SAVED_WORD_UNDECODABLE : "no token on standard input");
        return err == E_OK ? out->token : NULL;
    }
    snprintf(out->token, sizeof(out->token), "%s", shown);
    secret_wipe(shown, strlen(shown));
    return out->token;
}

/* ksd would otherwise carry out one of them and ignore the rest. -t may check the options of a first start. */
static bool has_one_mode(const struct arguments *a)
{
    const bool starts = a->found || a->join != NULL;
    const int modes =
        (starts || a->test) + (a->restore != NULL) + (a->check != NULL) + (a->node_key != NULL) + a->recover;
    if (modes <= 1)
        return true;
    fputs("ksd: --restore, --recover, --check and --make-node-key cannot be combined with each other, -t, --init "
          "or --join\n",
          stderr);
    return false;
}

static bool arguments_read(int argc, char **argv, struct arguments *out)
{
    static const struct option options[] = {{"config", required_argument, NULL, 'c'},
                                            {"test", no_argument, NULL, 't'},
                                            {"syslog", no_argument, NULL, 's'},
                                            {"join", required_argument, NULL, 'j'},
                                            {"init", no_argument, NULL, 'i'},
                                            {"make-node-key", required_argument, NULL, 'k'},
                                            {"restore", required_argument, NULL, 'r'},
                                            {"recover", no_argument, NULL, 'R'},
                                            {"yes", no_argument, NULL, 'y'},
                                            {"check", required_argument, NULL, 'b'},
                                            {"help", no_argument, NULL, 'h'},
                                            {"version", no_argument, NULL, 'V'},
                                            {NULL, 0, NULL, 0}};
    *out = (struct arguments){.config = CONFIG_PATH_DEFAULT};
    int c;
    while ((c = getopt_long(argc, argv, "c:tj:hV", options, NULL)) != -1) {
        /* "--make-node-key --help" must not create a file of that name. */
        if (optarg != NULL && optarg == argv[optind - 1] && strncmp(optarg, "--", 2) == 0) {
            fprintf(stderr, "ksd: %s: expected a value\n", argv[optind - 2]);
            return false;
        }
        switch (c) {
        case 'c':
            out->config = optarg;
            break;
        case 'j':
            out->join = take_token(out, optarg);
            if (out->join == NULL)
                return false;
            break;
        case 'i':
            out->found = true;
            break;
        case 'k':
            out->node_key = optarg;
            break;
        case 'r':
            out->restore = optarg;
            break;
        case 'R':
            out->recover = true;
            break;
        case 'y':
            out->yes = true;
            break;
        case 'b':
            out->check = optarg;
            break;
        case 't':
            out->test = true;
            break;
        case 's':
            out->syslog = true;
            break;
        case 'h':
            out->help = true;
            break;
        case 'V':
            out->version = true;
            break;
        default:
            return false;
        }
    }
    if (!has_one_mode(out) || (out->yes && !out->recover))
        return false;
    return optind == argc && !(out->found && out->join != NULL);
}

static err_t read_config(const char *path, bool at_start, struct ksd_config **out, struct conf_error *error)
{
    *error = (struct conf_error){0};
    snprintf(error->file, sizeof(error->file), "%s", path);
    err_t err = at_start ? config_read_at_start(out, path, error) : config_read(out, path, error);
    if (err != E_OK && error->message[0] == '\0')
        snprintf(error->message, sizeof(error->message), "%s", err_text(err));
    return err;
}

static err_t reload(void *context, struct ksd_config **out, struct conf_error *error)
{
    const struct arguments *arguments = context;
    err_t err = read_config(arguments->config, false, out, error);
    if (err == E_OK && !(key_files_good(*out, error) && server_web_check(&(*out)->api, error)))
        err = E_CONFIG;
    return err;
}

static err_t open_sinks(const struct arguments *arguments, uint32_t lines, struct event_ring **ring)
{
    err_t err = event_ring_open(ring, lines);
    if (err == E_OK)
        err = event_add_sink(event_ring_sink, *ring);
    if (arguments->syslog)
        openlog("ksd", LOG_PID, LOG_DAEMON);
    if (err == E_OK)
        err = event_add_sink(arguments->syslog ? event_sink_syslog : event_sink_stderr, NULL);
    return err;
}

/* And who gets the log besides. */
static void open_traces(const struct ksd_config *config)
{
    if (disk_make_dir(config->data_dir) == E_OK) /* else the cluster tells why */
        trail_open(config->trace_file, config->log.traces);
    if (event_add_sink(trail_event_sink, NULL) != E_OK)
        return;
    log_send_open(&config->log, "ksd");
}

/* A server blocks its stop signals, so they would not interrupt host_resolve. */
static void resolve_unless_stopped(const char *host, int family, struct host_addresses *out)
{
    resolver_wait(host, family, signals_stop_is_pending, out);
}

/* Only a warning: a server must be able to restart during a DNS outage. */
static void resolve_advertised_name(struct ksd_config *config, bool serves)
{
    const char *why = config_advertise_resolve(config, serves ? resolve_unless_stopped : host_resolve);
    if (why != NULL)
        conf_notes_add(&config->notes, NULL, "node.advertise: cannot resolve %s: %s",
                       config->member_endpoint.host, why);
}

static int serve(struct arguments *arguments, struct ksd_config *config, err_t locked)
{
    struct event_ring *ring = NULL;
    struct server *server = NULL;
    event_numbers_open(config->data_dir);
    err_t err = open_sinks(arguments, config->log.buffer, &ring);
    open_traces(config);
    if (locked != E_OK)
        event(MEMORY_NOT_LOCKED, err_text(locked));
    conf_notes_tell(&config->notes);
    for (size_t i = 0; i < config->anchor_count; i++)
        if (config->anchors[i].crl_error.message[0] != '\0')
            event(CRL_REJECTED, config->anchors[i].crl_error.message);
    struct server_options options = {.config = config,
                                     .ring = ring,
                                     .join_token = arguments->join,
                                     .init = arguments->found,
                                     .reload = reload,
                                     .context = arguments};
    if (err == E_OK)
        err = server_open(&server, &options);
    if (err == E_OK)
        err = server_run(server);
    server_free(server);
    server_end_threads();
    secret_wipe(arguments->token, sizeof(arguments->token));
    log_send_close();
    event_remove_sink(trail_event_sink, NULL);
    trail_close();
    event_remove_sink(event_ring_sink, ring);
    event_ring_free(ring);
    return err == E_OK ? EXIT_GOOD : EXIT_RUNTIME;
}

/* Nothing of the directory is touched before that is sure. */
static int serve_alone(struct arguments *arguments, struct ksd_config *config, err_t locked)
{
    int fd;
    if (data_lock(config->data_dir, &fd) != E_OK) {
        fprintf(stderr, "%sksd: %s: the data directory is in use by another ksd; stop that one first\n",
                event_priority(LOG_ERR), config->data_dir);
        config_free(config);
        return EXIT_RUNTIME;
    }
    int code = EXIT_RUNTIME;
    if (data_swap_is_pending(config->data_dir)) {
        fprintf(stderr, "%sksd: %s: a recovery was interrupted; run ksd --recover to complete it\n",
                event_priority(LOG_ERR), config->data_dir);
        config_free(config);
    } else {
        code = serve(arguments, config, locked);
    }
    if (fd >= 0)
        close(fd);
    return code;
}

/* For the unit that runs before ksd: what systemd hands over as a credential must be there. */
static int make_node_key(const char *file)
{
    struct secret key = {0};
    err_t err = node_key_open(file, &disk_real, &rng_system, true, &key);
    secret_close(&key);
    if (err == E_OK)
        return EXIT_GOOD;
    char why[KEY_FILE_WHY_MAX];
    fprintf(stderr, "ksd: %s: %s\n", file, key_file_why(file, err, why));
    return EXIT_RUNTIME;
}

static int restore(const struct arguments *arguments, const struct ksd_config *config, const struct service_user *user)
{
    struct event_ring *ring = NULL;
    bool done = open_sinks(arguments, EVENT_RING_DEFAULT, &ring) == E_OK &&
                (arguments->recover ? offline_recover(config, user, arguments->yes)
                                    : offline_restore(arguments->restore, config, user));
    event_remove_sink(event_ring_sink, ring);
    event_ring_free(ring);
    return done ? EXIT_GOOD : EXIT_RUNTIME;
}

static void test_name(const char *host)
{
    struct host_addresses found;
    if (host[0] == '\0')
        return;
    host_resolve(host, AF_UNSPEC, &found);
    if (found.count == 0)
        event(NAME_UNRESOLVED, host, found.error);
}

/* Warnings only: a container's name does not resolve until the container runs. */
static void test_names(const struct ksd_config *config)
{
    test_name(config->join.host);
    if (config->peers.count == 0)
        test_name(config->advertise_name);
    for (size_t i = 0; i < config->peers.count; i++)
        test_name(config->peers.peers[i].host);
}

/* certificate_check.h explains why most findings are only warnings. */
static bool test_certificate(const struct ksd_config *config)
{
    char why[X509_REASON_MAX];
    if (config->own != NULL && config->anchor_count > 0 &&
        certificate_check_path(config, clock_wall_ms(&clock_system) / 1000, why) != E_OK)
        event(OWN_CERT_INVALID, why);
    uint8_t stored, missing = certificate_check_missing(config, why);
    struct reader met = disk_read_small(config->data_dir, CERTIFICATE_MET_FILE, &stored, 1);
    bool has_regressed = (missing & read_u8(&met)) != 0;
    if (missing != 0)
        fprintf(stderr, "ksd: %sike.certificate: %s, so agents with default settings reject it\n",
                has_regressed ? "" : "warning: ", why);
    return !has_regressed;
}

static bool test_keys(const struct ksd_config *config, const struct service_user *user)
{
    bool good = service_user_enter(user) == E_OK && test_certificate(config) && key_files_good(config, NULL) &&
                server_web_check(&config->api, NULL);
    service_user_leave(user);
    return good;
}

/* With a configuration that was read. */
static int run(struct arguments *arguments, struct ksd_config *config, const struct service_user *user, err_t locked)
{
    bool serves = !arguments->test && arguments->restore == NULL && !arguments->recover;
    resolve_advertised_name(config, serves);
    if (serves) {
        IGNORE(server_web_check(&config->api, NULL)); /* Members are served even if HTTPS cannot start. */
        return serve_alone(arguments, config, locked);
    }
    int code = EXIT_GOOD;
    if (arguments->test && event_add_sink(event_sink_stderr, NULL) == E_OK) {
        conf_notes_tell(&config->notes);
        for (size_t i = 0; i < config->group_count; i++)
            acl_log_findings(&config->groups[i], false);
        test_names(config);
    }
    if (arguments->test && !test_keys(config, user))
        code = EXIT_CONFIG;
    else if (arguments->test)
        printf("%s: good, %zu groups, %zu pre-shared keys, %zu trust anchors\n", arguments->config,
               config->group_count, config->psk_count, config->anchor_count);
    else
        code = restore(arguments, config, user);
    config_free(config);
    return code;
}

/* As the service will, whoever asks. */
static err_t read_as(const struct service_user *user, const struct arguments *arguments,
                     struct ksd_config **out, struct conf_error *error)
{
    err_t err = service_user_enter(user);
    *error = (struct conf_error){.message = "cannot switch to the ksd service user"};
    if (err == E_OK)
        err = read_config(arguments->config, !arguments->test, out, error);
    if (err == E_OK)
        err = service_user_check_key(user, *out, error);
    service_user_leave(user);
    return err;
}

int main(int argc, char **argv)
{
    signals_block(SIGNALS_ALL);
    struct arguments arguments;
    struct service_user user = {0};
    struct ksd_config *config = NULL;
    struct conf_error error;
    err_t locked = secret_harden_process(); /* before the first secret is read */
    signal(SIGPIPE, SIG_IGN); /* a peer that closes while we write is an error of that write, no more */
    heap_init(locked == E_OK);
    if (!arguments_read(argc, argv, &arguments)) {
        fputs(usage, stderr);
        return EXIT_CONFIG;
    }
    if (arguments.help) {
        fputs(usage, stdout);
        return EXIT_GOOD;
    }
    if (arguments.version) {
        printf("ksd %s\n", version_text);
        return EXIT_GOOD;
    }
    char why[RAFT_VERSION_WHY_MAX];
    if (!raft_node_version_is_supported(why)) {
        fprintf(stderr, "%sksd: %s\n", event_priority(LOG_ERR), why);
        return EXIT_RUNTIME;
    }
    bool uses_service_user = arguments.test || arguments.restore != NULL || arguments.recover;
    if (uses_service_user || arguments.check != NULL || arguments.node_key != NULL)
        signals_block(SIGNALS_NONE); /* These modes run no event loop. */
    if (arguments.check != NULL)
        return offline_check(arguments.check, arguments.config) ? EXIT_GOOD : EXIT_RUNTIME;
    if (arguments.node_key != NULL)
        return make_node_key(arguments.node_key);
    if (uses_service_user)
        service_user_find(&user, arguments.config);
    if (read_as(&user, &arguments, &config, &error) != E_OK) {
        fprintf(stderr, "%s%s:%u: %s\n", event_priority(LOG_ERR), error.file, error.line, error.message);
        config_free(config);
        return EXIT_CONFIG;
    }
    return run(&arguments, config, &user, locked);
}

#include "server/config/config.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/conf_env.h"
#include "cluster/cluster.h"

static const char *const node_names[] = {"listen", "port", "data_dir", "node_key_file", "backup_key_file",
                                         "advertise", "name", "timer_dir", NULL};
static const char *const cluster_names[] = {
    "listen", "port", "advertise", "priority", "election_ms", "join", "token_file", "minority_serve_s",
    "peers", "bootstrap_secret", "bootstrap_secret_file", NULL};
static const char *const ike_names[] = {"proposals",     "lifetime_s",  "legacy",
                                        "half_open_max", "rate_per_s",  "rate_burst",
                                        "certificate",   "private_key", "ikev1", "nat_traversal", "ppk", NULL};

static err_t read_port(const struct conf_node *node, uint16_t *port, struct conf_error *error)
{
    uint32_t value = *port;
    err_t err = conf_u32(node, "port", false, 1, 65535, &value, error);
    *port = (uint16_t)value;
    return err;
}

/* ksd creates a missing node key file, so a pasted key would become the name of a file. */
static bool is_pasted_key(const char *value)
{
    size_t digits = strspn(value, "0123456789abcdefABCDEF");
    return digits == 2 * (size_t)KEYWRAP_KEY_LEN && value[digits] == '\0' && access(value, F_OK) != 0;
}

static err_t read_node(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    const struct conf_node *node = NULL;
    err_t err = conf_group(root, "node", &node, error);
    if (err == E_OK && node == NULL)
        return conf_fail(root, error, "the required section \"node\" is missing");
    if (err == E_OK)
        err = conf_only(node, node_names, error);
    if (err == E_OK)
        err = conf_addr(node, "listen", true, &config->listen.addr, error);
    if (err == E_OK)
        err = read_port(node, &config->listen.port, error);
    if (err == E_OK)
        err = config_advertise_read(node, config, error);
    if (err == E_OK)
        err = conf_text(node, "name", false, config->name, sizeof(config->name), error);
    if (err == E_OK && conf_has(node, "name"))
        err = config_name_check(conf_at(node, "name"), "node.name", config->name, error);
    if (err == E_OK)
        err = conf_text(node, "data_dir", false, config->data_dir, sizeof(config->data_dir), error);
    if (err == E_OK)
        err = conf_text(node, "timer_dir", false, config->timer_dir, sizeof(config->timer_dir), error);
    if (err == E_OK)
        err = conf_text(node, "node_key_file", false, config->node_key_file, sizeof(config->node_key_file),
                        error);
    if (err == E_OK && is_pasted_key(config->node_key_file))
        return conf_fail(conf_at(node, "node_key_file"), error,
                         "node.node_key_file: expected the name of a file, found a key");
    if (err == E_OK)
        err = conf_text(node, "backup_key_file", false, config->backup_key_file,
                        sizeof(config->backup_key_file), error);
    if (err == E_OK && addr_is_multicast(&config->listen.addr))
        return conf_fail(node, error,
                         "node.listen: expected an address of this machine, found a multicast address");
    return err;
}

static err_t read_cluster(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    const struct conf_node *node = NULL;
    uint32_t priority = CLUSTER_PRIORITY;
    err_t err = conf_group(root, "cluster", &node, error);
    if (err != E_OK || node == NULL)
        return err;
    err = conf_only(node, cluster_names, error);
    if (err == E_OK)
        err = conf_addr(node, "listen", true, &config->cluster.addr, error);
    if (err == E_OK)
        err = read_port(node, &config->cluster.port, error);
    if (err == E_OK)
        err = conf_u32(node, "priority", false, 1, 255, &priority, error);
    if (err == E_OK)
        err = conf_u32(node, "election_ms", false, ELECTION_MIN_MS, ELECTION_MAX_MS, &config->election_ms,
                       error);
    if (err == E_OK)
        err = conf_u32(node, "minority_serve_s", false, 0, MINORITY_SERVE_MAX_S, &config->minority_serve_s,
                       error);
    if (err == E_OK)
        err = conf_text(node, "token_file", false, config->token_file, sizeof(config->token_file), error);
    if (err == E_OK)
        err = config_peers_read(node, config, error);
    config->priority = (uint8_t)priority;
    if (err == E_OK && config->cluster.port == 65535)
        return conf_fail(
            node, error,
            "cluster.port: expected at most 65534, because the next port is used for join requests");
    return err;
}

static err_t read_proposal(const struct conf_node *item, struct ike_policy *policy, struct conf_error *error)
{
    char text[CONF_TEXT_MAX];
    err_t err = conf_item_text(item, text, sizeof(text), error);
    if (err != E_OK)
        return err;
    err = ike_policy_add(policy, text);
    if (err == E_NOT_AUTHORIZED)
        return conf_fail(item, error, "ike.proposals: \"%.40s\" is weak and requires legacy = true",
                         text);
    if (err == E_RANGE && ike_insecure_algorithm(text) != NULL)
        return conf_fail(item, error, "ike.proposals: %s in \"%.40s\" is insecure and not supported, even with legacy",
                         ike_insecure_algorithm(text), text);
    if (err == E_FULL)
        return conf_fail(item, error, "ike.proposals: expected at most %d proposals", IKE_SUITE_MAX);
    if (err != E_OK)
        return conf_fail(
            item, error,
            "ike.proposals: expected cipher-hash-group such as \"aes256-sha256-ecp256\", found \"%.40s\"",
            text);
    return E_OK;
}

static err_t read_proposals(const struct conf_node *node, struct ike_policy *policy, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(node, "proposals", &list, error);
    if (err != E_OK || list == NULL)
        return err;
    bool legacy = policy->legacy;
    uint32_t lifetime_s = policy->lifetime_s;
    *policy = (struct ike_policy){.legacy = legacy, .lifetime_s = lifetime_s};
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++)
        err = read_proposal(conf_item(list, i), policy, error);
    if (err == E_OK && policy->count == 0)
        return conf_fail(list, error, "ike.proposals: expected at least one proposal");
    return err;
}

static err_t read_ike(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    const struct conf_node *node = NULL;
    err_t err = conf_group(root, "ike", &node, error);
    if (err != E_OK || node == NULL)
        return err;
    err = conf_only(node, ike_names, error);
    if (err == E_OK)
        err = conf_bool(node, "legacy", false, &config->ike.legacy, error);
    if (err == E_OK)
        err = conf_u32(node, "lifetime_s", false, IKE_LIFETIME_MIN_S, LIFETIME_MAX_S, &config->ike.lifetime_s,
                       error);
    if (err == E_OK)
        err = read_proposals(node, &config->ike, error);
    if (err == E_OK)
        err = conf_u32(node, "half_open_max", false, 1, HALF_OPEN_LIMIT, &config->half_open_max, error);
    if (err == E_OK)
        err = conf_u32(node, "rate_per_s", false, 1, RATE_LIMIT, &config->rate_per_s, error);
    if (err == E_OK)
        err = conf_u32(node, "rate_burst", false, 1, RATE_LIMIT, &config->rate_burst, error);
    bool ikev1 = true;
    if (err == E_OK)
        err = conf_bool(node, "ikev1", false, &ikev1, error);
    config->ikev1_disabled = !ikev1;
    if (err == E_OK)
        err = conf_bool(node, "nat_traversal", false, &config->nat_traversal, error);
    if (err == E_OK)
        err = config_ppks_read(node, config, error);
    return err == E_OK ? config_own_read(node, config, error) : err;
}

static bool has_run_before(const struct ksd_config *config)
{
    char path[CONFIG_PATH_MAX + sizeof("/node.id")];
    snprintf(path, sizeof(path), "%s/node.id", config->data_dir);
    return access(path, F_OK) == 0;
}

/* A file must not disable the protocol that its own groups depend on. */
static err_t check_ikev1(const struct conf_node *root, const struct ksd_config *config, struct conf_error *error)
{
    for (size_t i = 0; config->ikev1_disabled && i < config->group_count; i++) {
        const char *name = config->groups[i].name;
        if (config->groups[i].protocol == GROUP_PROTOCOL_GDOI)
            return conf_fail(conf_at(root, "ike"), error, "ike.ikev1: group %s in this file allows only GDOI, which needs IKEv1; set its protocol first", name);
        if ((config->upstreams != NULL && config->upstreams[i].server_count != 0) || (config->coops != NULL && config->coops[i].peer_count != 0))
            return conf_fail(conf_at(root, "ike"), error, "ike.ikev1: group %s needs IKEv1 to reach its external key servers", name);
    }
    return E_OK;
}

static err_t read_root(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    err_t err = conf_only(root, config_root_names, error);
    if (err == E_OK)
        err = read_node(root, config, error);
    if (err == E_OK)
        err = config_api_read(root, &config->api, error);
    if (err == E_OK)
        err = read_cluster(root, config, error);
    if (err == E_OK)
        err = read_ike(root, config, error);
    if (err == E_OK)
        err = log_config_read(root, &config->log, error);
    config->tolerate_bad_crl = config->tolerate_bad_crl && has_run_before(config);
    if (err == E_OK)
        err = config_sections_read(root, config, error);
    return err == E_OK ? check_ikev1(root, config, error) : err;
}

/* DIR/name that systemd gave (LoadCredential=node.key:...); else other. */
static void set_credential(char out[CONFIG_PATH_MAX], const char *name, const char *other)
{
    const char *dir = getenv("CREDENTIALS_DIRECTORY");
    if (dir != NULL && snprintf(out, CONFIG_PATH_MAX, "%s/%s", dir, name) < CONFIG_PATH_MAX &&
        access(out, F_OK) == 0)
        return;
    snprintf(out, CONFIG_PATH_MAX, "%s", other);
}

static void set_default_backup_key(char out[CONFIG_PATH_MAX])
{
    static const char packaged[] = "/etc/quorate/backup.key"; /* The Debian package creates it. */
    set_credential(out, "backup.key", access(packaged, R_OK) == 0 ? packaged : "");
}

static void set_defaults(struct ksd_config *config, const char *path)
{
    snprintf(config->path, sizeof(config->path), "%s", path);
    snprintf(config->data_dir, sizeof(config->data_dir), "/var/lib/quorate");
    snprintf(config->timer_dir, sizeof(config->timer_dir), "/var/lib/quorate-timers");
    set_credential(config->node_key_file, "node.key", "/etc/quorate/node.key"); /* which ksd makes itself */
    set_default_backup_key(config->backup_key_file);
    set_credential(config->ike_key_file, "ike.key", "");
    config->listen.port = GDOI_PORT;
    config->api.listen = (struct endpoint){addr_v4(127, 0, 0, 1), API_PORT_DEFAULT};
    config->cluster.port = CLUSTER_PORT_DEFAULT;
    config->election_ms = CLUSTER_ELECTION_MS;
    config->priority = CLUSTER_PRIORITY;
    config->minority_serve_s = MINORITY_SERVE_DEFAULT;
    ike_policy_default(&config->ike);
    config->ike.lifetime_s = IKE_LIFETIME_CONFIG_S;
    config->half_open_max = HALF_OPEN_DEFAULT;
    config->rate_per_s = RATE_DEFAULT;
    config->rate_burst = RATE_BURST_DEFAULT;
    config->sign_alg = SIGN_RSA;
    config->sign_bits = SIGN_BITS_DEFAULT;
}

/* Where the service manager made a place for it, or else beside the data, which is ours alone. */
static void set_places(struct ksd_config *config)
{
    const char *run = getenv("RUNTIME_DIRECTORY"), *dir = run != NULL && run[0] == '/' ? run : config->data_dir;
    if (config->api.socket[0] == '\0' &&
        snprintf(config->api.socket, sizeof(config->api.socket), "%.*s/ksd.sock", CONFIG_PATH_MAX - 10, dir) < 0)
        config->api.socket[0] = '\0';
    snprintf(config->trace_file, sizeof(config->trace_file), "%.*s/event-traces", CONFIG_PATH_MAX - 14, dir);
}

/* Never beside the data, with which it would be copied. */
static void set_mark_dir(struct ksd_config *config)
{
    const char *run = getenv("RUNTIME_DIRECTORY");
    snprintf(config->mark_dir, sizeof(config->mark_dir), "%s", run != NULL && run[0] == '/' ? run : "/dev/shm");
}

err_t config_open(struct conf_file **out, const char *path, struct conf_error *error)
{
    static const char *const sections[] = {"node", "cluster", "api", "ike", "log", NULL};
    const struct conf_env env = {"KSD_", sections, environ};
    bool no_file = strcmp(path, CONFIG_PATH_DEFAULT) == 0 && conf_env_is_set(&env) &&
                   access(path, F_OK) != 0 && errno == ENOENT;
    err_t err = no_file ? conf_open_text(out, "environment", "", 0, error) : conf_open(out, path, error);
    if (err == E_OK)
        err = conf_env_apply(*out, &env, error);
    if (err != E_OK) {
        conf_free(*out);
        *out = NULL;
    }
    return err;
}

err_t config_read_backup_key_file(char out[CONFIG_PATH_MAX], const char *path, struct conf_error *error)
{
    struct conf_file *file = NULL;
    const struct conf_node *node = NULL;
    set_default_backup_key(out);
    err_t err = config_open(&file, path, error);
    if (err == E_OK)
        err = conf_group(conf_root(file), "node", &node, error);
    if (err == E_OK)
        err = conf_text(node, "backup_key_file", false, out, CONFIG_PATH_MAX, error);
    conf_free(file);
    return err;
}

static err_t read_path(struct ksd_config **out, const char *path, bool at_start, struct conf_error *error)
{
    *out = NULL;
    struct conf_file *file = NULL;
    err_t err = config_open(&file, path, error);
    if (err != E_OK)
        return err;
    struct ksd_config *config = calloc(1, sizeof(*config));
    if (config == NULL) {
        conf_free(file);
        return E_NO_MEMORY;
    }
    set_defaults(config, path);
    config->tolerate_bad_crl = at_start;
    err = read_root(conf_root(file), config, error);
    conf_free(file);
    set_places(config);
    set_mark_dir(config);
    if (err == E_OK)
        *out = config;
    else
        config_free(config);
    return err;
}

err_t config_read(struct ksd_config **out, const char *path, struct conf_error *error)
{
    return read_path(out, path, false, error);
}

err_t config_read_at_start(struct ksd_config **out, const char *path, struct conf_error *error)
{
    return read_path(out, path, true, error);
}

void config_free(struct ksd_config *config)
{
    if (config == NULL)
        return;
    if (config->psks != NULL)
        secret_wipe(config->psks, config->psk_count * sizeof(*config->psks));
    free(config->psks);
    secret_close(&config->bootstrap_secret);
    secret_wipe(config->ppks, sizeof(config->ppks));
    config_trust_close(config);
    free(config->groups);
    free(config->upstreams);
    free(config->coops);
    free(config);
}

/* config_peers.c - the settings of the section "cluster" that name key servers, and the bootstrap secret. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/saved_word.h"
#include "base/secret_path.h"
#include "server/config/config.h"

static err_t read_advertise(const struct conf_node *node, struct ksd_config *config, struct conf_error *error)
{
    char text[CONF_TEXT_MAX] = "";
    err_t err = conf_text(node, "advertise", false, text, sizeof(text), error);
    if (err != E_OK || !conf_has(node, "advertise"))
        return err;
    if (host_is_name(text))
        return host_parse(config->advertise_name, text);
    if (conf_addr(node, "advertise", false, &config->advertise, error) == E_OK)
        return E_OK;
    snprintf(error->message, sizeof(error->message),
             "cluster.advertise: expected a DNS name or an IP address without a port, found \"%.80s\"", text);
    return E_CONFIG;
}

static err_t read_join(const struct conf_node *node, struct ksd_config *config, struct conf_error *error)
{
    char text[CONF_TEXT_MAX] = "";
    err_t err = conf_text(node, "join", false, text, sizeof(text), error);
    if (err == E_OK && text[0] != '\0' &&
        host_port_parse(&config->join, text, CLUSTER_PORT_DEFAULT + 1) != E_OK)
        return conf_fail(node, error,
                         "cluster.join: expected \"host\" or \"host:port\" of a key server's join port");
    return err;
}

static int compare_peers(const void *a, const void *b)
{
    return host_port_compare(a, b);
}

/* Adds the entries of a string, which commas or spaces separate. */
static err_t add_peers(const struct conf_node *node, const char *text, struct ksd_config *config,
                       struct conf_error *error)
{
    static const char separators[] = ", \t\n";
    struct bootstrap_list *list = &config->peers;
    for (text += strspn(text, separators); *text != '\0'; text += strspn(text, separators)) {
        char entry[HOST_PORT_TEXT_MAX];
        struct host_port peer;
        size_t len = strcspn(text, separators);
        snprintf(entry, sizeof(entry), "%.*s", (int)len, text);
        text += len;
        if (len >= sizeof(entry) || host_port_parse(&peer, entry, config->cluster.port) != E_OK ||
            peer.port == UINT16_MAX)
            return conf_fail(node, error,
                             "cluster.peers: expected \"host\" or \"host:port\", found \"%.80s\"", entry);
        if (bsearch(&peer, list->peers, list->count, sizeof(peer), compare_peers) != NULL)
            return conf_fail(node, error, "cluster.peers: \"%s\" is listed twice", entry);
        if (list->count == BOOTSTRAP_PEER_MAX)
            return conf_fail(node, error, "cluster.peers: expected at most %d key servers",
                             BOOTSTRAP_PEER_MAX);
        list->peers[list->count++] = peer;
        qsort(list->peers, list->count, sizeof(peer), compare_peers);
    }
    return E_OK;
}

static err_t read_list(const struct conf_node *node, struct ksd_config *config, struct conf_error *error)
{
    if (!conf_is_list(node, "peers")) {
        const char *text = "";
        err_t err = conf_long_text(node, "peers", &text, error);
        return err == E_OK ? add_peers(node, text, config, error) : err;
    }
    const struct conf_node *list = NULL;
    err_t err = conf_list(node, "peers", &list, error);
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++) {
        char text[HOST_PORT_TEXT_MAX];
        err = conf_item_text(conf_item(list, i), text, sizeof(text), error);
        if (err == E_OK)
            err = add_peers(conf_item(list, i), text, config, error);
    }
    return err;
}

static err_t find_self(const struct conf_node *node, struct ksd_config *config, struct conf_error *error)
{
    char text[HOST_PORT_TEXT_MAX];
    struct bootstrap_list *list = &config->peers;
    struct host_port self = {.port = config->cluster.port};
    memcpy(self.host, config->advertise_name, sizeof(self.host));
    if (self.host[0] == '\0')
        addr_format(config->advertise.family != 0 ? &config->advertise : &config->cluster.addr, self.host);
    const struct host_port *found = bsearch(&self, list->peers, list->count, sizeof(self), compare_peers);
    if (found == NULL)
        return conf_fail(node, error,
                         "cluster.peers does not list this server (%s): set cluster.advertise to its entry",
                         host_port_format(&self, text));
    list->self = (size_t)(found - list->peers);
    return E_OK;
}

static err_t read_secret(const struct conf_node *node, struct ksd_config *config, struct conf_error *error)
{
    char path[CONFIG_PATH_MAX] = "", text[SECRET_LEN_MAX + 1] = "";
    bool is_inline = conf_has(node, "bootstrap_secret");
    err_t err = conf_text(node, "bootstrap_secret_file", false, path, sizeof(path), error);
    if (err != E_OK || (!is_inline && path[0] == '\0'))
        return err;
    if (is_inline && path[0] != '\0')
        return conf_fail(node, error,
                         "cluster: expected bootstrap_secret or bootstrap_secret_file, found both");
    if (is_inline) {
        err = conf_text(node, "bootstrap_secret", true, text, sizeof(text), error);
    } else {
        int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
        if (fd < 0 && errno == ENOENT)
            return E_OK; /* The file may be deleted once the cluster exists. */
        if (fd < 0)
            return conf_fail(node, error, "cluster.bootstrap_secret_file: cannot read %s: %s",
                             secret_path_text(path), strerror(errno));
        err = saved_word_read(fd, text, sizeof(text));
        close(fd);
        if (err == E_RANGE)
            return conf_fail(node, error, "cluster.bootstrap_secret_file: " SAVED_WORD_UNDECODABLE);
    }
    if (err == E_OK && strlen(text) >= BOOTSTRAP_SECRET_MIN)
        err = secret_set(&config->bootstrap_secret, bytes_of_text(text));
    else
        err = conf_fail(node, error,
                        "cluster.bootstrap_secret%s: expected %d to %d characters (generate them with: "
                        "openssl rand -hex 32)",
                        is_inline ? "" : "_file", BOOTSTRAP_SECRET_MIN, SECRET_LEN_MAX);
    secret_wipe(text, sizeof(text));
    return err;
}

err_t config_peers_read(const struct conf_node *node, struct ksd_config *config, struct conf_error *error)
{
    err_t err = read_advertise(node, config, error);
    if (err == E_OK)
        err = config_advertise_complete(node, config, error);
    if (err == E_OK)
        err = read_join(node, config, error);
    if (err == E_OK)
        err = read_secret(node, config, error);
    if (err != E_OK || !conf_has(node, "peers"))
        return err;
    if (config->join.host[0] != '\0')
        return conf_fail(node, error, "cluster: expected peers or join, found both");
    err = read_list(node, config, error);
    if (err == E_OK && config->peers.count < BOOTSTRAP_PEER_MIN)
        return conf_fail(node, error, "cluster.peers: expected at least %d key servers", BOOTSTRAP_PEER_MIN);
    return err == E_OK ? find_self(node, config, error) : err;
}

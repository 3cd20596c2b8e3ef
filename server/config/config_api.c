/* config_api.c - the section 'api': where the REST API listens, and what it shows there. */
#include <stdio.h>
#include <string.h>

#include "server/config/config.h"

static const char *const names[] = {"listen",
                                    "port",
                                    "socket",
                                    "names",
                                    "certificate_file",
                                    "key_file",
                                    "client_authority_file",
                                    "loopback_writes",
                                    "loopback_root_writes",
                                    "partition_grace_s",
                                    "trusted_proxies",
                                    NULL};

enum { PARTITION_GRACE_DEFAULT_S = 30, PARTITION_GRACE_MAX_S = 86400 };

/* "10.1.21.2" or "10.1.21.2:8443". port 0: none was given for all. */
static err_t add_address(const struct conf_node *node, const char *text, uint16_t port,
                         struct config_api *api, struct conf_error *error)
{
    struct endpoint at = {0};
    bool is_addr = addr_parse(&at.addr, text) == E_OK;
    if ((!is_addr && endpoint_parse(&at, text, 0) != E_OK) || addr_is_multicast(&at.addr))
        return conf_fail(node, error,
                         "api.listen: expected an address of this machine, or address:port, found \"%.60s\"",
                         text);
    bool local = addr_is_loopback(&at.addr);
    if (at.port == 0)
        at.port = port != 0 ? port : local ? API_PORT_DEFAULT : API_TLS_PORT_DEFAULT;
    if (local && api->listen.addr.family != 0)
        return conf_fail(node, error, "api.listen: expected at most one loopback address");
    if (!local && api->remote_count == API_REMOTE_MAX)
        return conf_fail(node, error, "api.listen: expected at most %d non-loopback addresses",
                         API_REMOTE_MAX);
    if (local)
        api->listen = at;
    else
        api->remote[api->remote_count++] = at;
    return E_OK;
}

static err_t read_listen(const struct conf_node *node, struct config_api *api, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    char text[CONF_TEXT_MAX] = "127.0.0.1";
    uint32_t port = 0;
    err_t err = conf_u32(node, "port", false, 1, 65535, &port, error);
    if (err != E_OK)
        return err;
    api->listen = (struct endpoint){0};
    if (!conf_is_list(node, "listen")) {
        err = conf_text(node, "listen", false, text, sizeof(text), error);
        return err == E_OK ? add_address(node, text, (uint16_t)port, api, error) : err;
    }
    err = conf_list(node, "listen", &list, error);
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++) {
        err = conf_item_text(conf_item(list, i), text, sizeof(text), error);
        if (err == E_OK)
            err = add_address(conf_item(list, i), text, (uint16_t)port, api, error);
    }
    return err;
}

/* As OpenSSL takes them. Letters, digits, '.' and '-' alone: nothing that could begin another entry. */
static err_t read_names(const struct conf_node *node, struct config_api *api, struct conf_error *error)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-";
    const struct conf_node *list = NULL;
    char text[CONF_TEXT_MAX];
    struct addr addr;
    size_t len = 0;
    err_t err = conf_list(node, "names", &list, error);
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++) {
        err = conf_item_text(conf_item(list, i), text, sizeof(text), error);
        bool is_addr = err == E_OK && addr_parse(&addr, text) == E_OK;
        if (err == E_OK && !is_addr && (text[0] == '\0' || strspn(text, letters) != strlen(text)))
            return conf_fail(conf_item(list, i), error,
                             "api.names: expected names and addresses of this machine, found \"%.60s\"",
                             text);
        if (err == E_OK && len + strlen(text) + 6 > sizeof(api->names))
            return conf_fail(list, error, "api.names: the list is too long");
        if (err == E_OK)
            len += (size_t)snprintf(api->names + len, sizeof(api->names) - len, "%s%s:%s", len > 0 ? "," : "",
                                    is_addr ? "IP" : "DNS", text);
    }
    return err;
}

static err_t read_proxies(const struct conf_node *node, struct config_api *api, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    char text[CONF_TEXT_MAX];
    err_t err = conf_list(node, "trusted_proxies", &list, error);
    if (conf_count(list) > API_PROXY_MAX)
        return conf_fail(list, error, "api.trusted_proxies: expected at most %d entries", API_PROXY_MAX);
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++) {
        err = conf_item_text(conf_item(list, i), text, sizeof(text), error);
        if (err == E_OK && prefix_parse(&api->proxies[i], text) != E_OK)
            return conf_fail(conf_item(list, i), error,
                             "api.trusted_proxies: expected an address or a prefix, found \"%.60s\"", text);
    }
    return err;
}

err_t config_api_read(const struct conf_node *root, struct config_api *api, struct conf_error *error)
{
    const struct conf_node *node = NULL;
    api->partition_grace_s = PARTITION_GRACE_DEFAULT_S;
    err_t err = conf_group(root, "api", &node, error);
    if (err != E_OK || node == NULL)
        return err;
    err = conf_only(node, names, error);
    if (err == E_OK)
        err = read_listen(node, api, error);
    if (err == E_OK)
        err = read_names(node, api, error);
    if (err == E_OK)
        err = read_proxies(node, api, error);
    if (err == E_OK)
        err = conf_text(node, "socket", false, api->socket, sizeof(api->socket), error);
    if (err == E_OK)
        err = conf_text(node, "certificate_file", false, api->certificate_file, sizeof(api->certificate_file),
                        error);
    if (err == E_OK)
        err = conf_text(node, "key_file", false, api->key_file, sizeof(api->key_file), error);
    if (err == E_OK)
        err = conf_text(node, "client_authority_file", false, api->client_authority_file,
                        sizeof(api->client_authority_file), error);
    if (err == E_OK)
        err = conf_bool(node, "loopback_writes", false, &api->loopback_writes, error);
    if (err == E_OK)
        err = conf_bool(node, "loopback_root_writes", false, &api->loopback_root_writes, error);
    if (err == E_OK)
        err = conf_u32(node, "partition_grace_s", false, 1, PARTITION_GRACE_MAX_S, &api->partition_grace_s,
                       error);
    if (err == E_OK && (api->certificate_file[0] == '\0') != (api->key_file[0] == '\0'))
        return conf_fail(node, error, "api: expected certificate_file and key_file together, or neither");
    return err;
}

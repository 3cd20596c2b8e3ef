/* web.c - the HTTPS listeners of the REST API and their certificate. Addresses may appear after startup. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

#include "base/text/hex.h"
#include "cluster/cluster_admin.h"
#include "cluster/log/disk.h"
#include "server/daemon/server_parts.h"

enum {
    LINE_MAX_LEN = 256,
    WEB_FILE_MAX = 65536, /* bytes of a PEM file */
    WHY_MAX = 200,        /* bytes with NUL */
    WEB_LOOK_MS = 600000, /* between two checks for a renewed certificate */
};

struct web_texts {
    char *certificate, *key;
};

static void texts_close(struct web_texts *texts)
{
    if (texts->key != NULL)
        secret_wipe(texts->key, strlen(texts->key));
    free(texts->certificate);
    free(texts->key);
    *texts = (struct web_texts){0};
}

static err_t read_text(const char *path, char **out)
{
    uint8_t *data = NULL;
    size_t len = 0;
    err_t err = disk_read(path, WEB_FILE_MAX, &data, &len);
    if (err != E_OK)
        return err;
    *out = malloc(len + 1);
    if (*out != NULL) {
        memcpy(*out, data, len);
        (*out)[len] = '\0';
    }
    secret_wipe(data, len);
    free(data);
    return *out != NULL ? E_OK : E_NO_MEMORY;
}

bool server_web_check(const struct config_api *api, struct conf_error *error)
{
    struct web_texts texts = {0};
    struct cert_prints prints;
    bool readable = api->certificate_file[0] != '\0' &&
                    read_text(api->certificate_file, &texts.certificate) == E_OK &&
                    read_text(api->key_file, &texts.key) == E_OK;
    err_t err = readable ? cert_pem_prints(texts.certificate, texts.key, &prints) : E_OK;
    texts_close(&texts);
    if (err != E_OK && error != NULL)
        snprintf(error->message, sizeof(error->message), "api.certificate_file with api.key_file: %s",
                 err_text(err));
    else if (err != E_OK)
        fprintf(stderr, "%sksd: api.certificate_file \"%s\" with api.key_file \"%s\": %s\n",
                event_priority(LOG_ERR), api->certificate_file, api->key_file, err_text(err));
    return err == E_OK;
}

static void add_name(char names[CERT_WEB_NAMES_MAX], const char *kind, const char *text)
{
    size_t len = strlen(names);
    if (len + strlen(text) + 6 < CERT_WEB_NAMES_MAX)
        snprintf(names + len, CERT_WEB_NAMES_MAX - len, "%s%s:%s", len > 0 ? "," : "", kind, text);
}

static bool has_name(const char *names, const char *text)
{
    size_t len = strlen(text);
    const char *at = strstr(names, text);
    while (at != NULL && (at[-1] != ':' || (at[len] != ',' && at[len] != '\0')))
        at = strstr(at + 1, text);
    return at != NULL;
}

static void add_host(char names[CERT_WEB_NAMES_MAX], const char *host)
{
    if (host[0] != '\0' && !has_name(names, host))
        add_name(names, host_is_name(host) ? "DNS" : "IP", host);
}

/* A local address appears as a line "|-- 10.1.11.2" followed by "/32 host LOCAL". */
static void add_ipv4(char names[CERT_WEB_NAMES_MAX])
{
    char line[LINE_MAX_LEN], text[LINE_MAX_LEN] = "", last[LINE_MAX_LEN] = "";
    FILE *file = fopen("/proc/self/net/fib_trie", "re");
    while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
        if (sscanf(line, " |-- %15[0-9.]", text) == 1 || strstr(line, "/32 host LOCAL") == NULL ||
            strcmp(text, last) == 0)
            continue;
        memcpy(last, text, sizeof(last)); /* The file lists it once for each table. */
        if (!has_name(names, text))
            add_name(names, "IP", text);
    }
    if (file != NULL)
        fclose(file);
}

static void add_ipv6(char names[CERT_WEB_NAMES_MAX])
{
    char line[LINE_MAX_LEN], text[ADDR_TEXT_MAX];
    FILE *file = fopen("/proc/self/net/if_inet6", "re");
    while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
        struct addr addr = {.family = AF_INET6};
        bool link_local = strncmp(line, "fe8", 3) == 0;
        if (!link_local && hex_read(addr.bytes, (const uint8_t *)line, sizeof(addr.bytes)))
            add_name(names, "IP", addr_format(&addr, text));
    }
    if (file != NULL)
        fclose(file);
}

/* Expands 0.0.0.0 or :: to the current addresses. It reads /proc, because the sandbox forbids netlink. */
static void add_all(char names[CERT_WEB_NAMES_MAX], int family)
{
    add_ipv4(names);
    if (family == AF_INET6)
        add_ipv6(names);
}

/* Lists the certificate's subject alternative names: every host that a client may use in a URL. */
static void names_of(const struct ksd_config *config, char names[CERT_WEB_NAMES_MAX])
{
    const struct config_api *api = &config->api;
    static const uint8_t none[16];
    char text[ADDR_TEXT_MAX], host[65] = "";
    snprintf(names, CERT_WEB_NAMES_MAX, "DNS:localhost");
    if (gethostname(host, sizeof(host) - 1) == 0 && host[0] != '\0' && strpbrk(host, ",:_ ") == NULL)
        add_name(names, "DNS", host);
    add_host(names, config->member_endpoint.host);
    add_host(names,
             config->advertise.family != 0 ? addr_format(&config->advertise, text) : config->advertise_name);
    for (size_t i = 0; i < api->remote_count; i++) {
        const struct addr *addr = &api->remote[i].addr;
        if (memcmp(addr->bytes, none, addr->family == AF_INET ? 4 : 16) == 0)
            add_all(names, addr->family);
        else
            add_host(names, addr_format(addr, text));
    }
    size_t len = strlen(names);
    if (api->names[0] != '\0' && len + strlen(api->names) + 2 < CERT_WEB_NAMES_MAX)
        snprintf(names + len, CERT_WEB_NAMES_MAX - len, ",%s", api->names);
}

static err_t make_texts(struct server *server, struct web_texts *out)
{
    char names[CERT_WEB_NAMES_MAX];
    struct web_certificate *made = calloc(1, sizeof(*made));
    if (made == NULL)
        return E_NO_MEMORY;
    names_of(server->config, names);
    err_t err = server->cluster != NULL ? cluster_web_certificate(server->cluster, names, made) : E_AGAIN;
    if (err == E_OK) {
        out->certificate = strdup(made->cert);
        out->key = strdup(made->key);
        err = out->certificate != NULL && out->key != NULL ? E_OK : E_NO_MEMORY;
    }
    secret_wipe(made, sizeof(*made));
    free(made);
    return err;
}

static err_t open_texts(struct server *server, struct web_texts *out)
{
    const struct config_api *api = &server->config->api;
    err_t err = E_OK;
    if (api->certificate_file[0] == '\0')
        err = make_texts(server, out);
    else if ((err = read_text(api->certificate_file, &out->certificate)) == E_OK)
        err = read_text(api->key_file, &out->key);
    return err;
}

/* An unusable file leaves no CA trusted: the previous one may have been replaced because it is compromised. */
void server_web_load_client_cas(struct server *server)
{
    const char *path = server->config->api.client_authority_file;
    char *pem = NULL, text[WHY_MAX];
    err_t err = path[0] != '\0' ? read_text(path, &pem) : E_OK;
    err_t parsed = http_server_trust_clients(server->http, pem);
    free(pem);
    if (err == E_OK && parsed == E_OK)
        return;
    snprintf(text, sizeof(text), "api.client_authority_file: %s; client certificates are rejected",
             err_text(err != E_OK ? err : parsed));
    event(CONFIG_ERROR, server->config->path, 0u, text);
}

static void tell(struct server *server, const char *at, const char *what, err_t err)
{
    if (err != E_AGAIN && err != server->web_told)
        event(API_CERT, at, what != NULL ? what : err_text(err));
    server->web_told = err;
}

static const char *why(err_t err, char out[WHY_MAX])
{
    snprintf(out, WHY_MAX, "cannot load the REST API certificate: %s; still using the previous one",
             err_text(err));
    return out;
}

/* Every ten minutes and after a reload, loads the client CAs and renews the certificate and its addresses. */
static void look_again(struct server *server)
{
    const struct config_api *api = &server->config->api;
    struct web_texts texts = {0};
    struct cert_prints prints;
    char at[ADDR_TEXT_MAX], text[WHY_MAX];
    uint64_t now_ms = clock_mono_ms(&clock_system);
    const struct ks_state *state = server->cluster != NULL ? cluster_state(server->cluster) : NULL;
    uint64_t basis = state != NULL ? state->cluster.calendar_offset_ms + state->rollover.step : 0;
    if (server->http == NULL || (now_ms < server->web_due_ms && basis == server->web_basis))
        return;
    server->web_basis = basis;
    server->web_due_ms = now_ms + WEB_LOOK_MS;
    server_web_load_client_cas(server);
    if (server->web_open == 0)
        return;
    endpoint_format(&api->remote[0], at);
    err_t err = open_texts(server, &texts);
    if (err == E_OK)
        err = cert_pem_prints(texts.certificate, texts.key, &prints);
    if (err == E_AGAIN) /* The previous certificate is still being saved. */
        server->web_due_ms = 0;
    else if (err != E_OK)
        event(CONFIG_ERROR, server->config->path, 0u, why(err, text));
    else if (strcmp(prints.cert, server->web_print) != 0 &&
             http_server_show(&(struct api_tls){texts.certificate, texts.key}) == E_OK) {
        memcpy(server->web_print, prints.cert, sizeof(server->web_print));
        event(API_TLS, at, prints.cert, prints.key);
    }
    texts_close(&texts);
}

void server_web_look(struct server *server)
{
    const struct config_api *api = &server->config->api;
    struct web_texts texts = {0};
    struct cert_prints prints;
    char at[ADDR_TEXT_MAX];
    look_again(server);
    if (server->http == NULL || server->web_open >= api->remote_count)
        return;
    const struct endpoint *next = &api->remote[server->web_open];
    endpoint_format(next, at);
    err_t err = open_texts(server, &texts);
    if (err == E_OK)
        err = cert_pem_prints(texts.certificate, texts.key, &prints);
    if (err == E_OK)
        memcpy(server->web_print, prints.cert, sizeof(server->web_print));
    struct api_tls tls = {texts.certificate, texts.key};
    if (err != E_OK)
        tell(server, at, NULL, err);
    for (; err == E_OK && server->web_open < api->remote_count; server->web_open++) {
        next = &api->remote[server->web_open];
        endpoint_format(next, at);
        err = http_server_add(server->http, next, &tls);
        if (err == E_OK)
            event(API_TLS, at, prints.cert, prints.key);
        else
            tell(server, at, "the address is not configured on this host, or the port is in use", err);
        if (err != E_OK)
            break;
    }
    texts_close(&texts);
}

/* command_router_config.c - "policy router-config": fetches a group and prints the configuration of an IOS member. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text/json_lines.h"
#include "tools/ios/router_config.h"
#include "tools/ksctl/command_ios.h"

static bool is_interface_name(const char *name)
{
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("/.:- ", *c) == NULL)
            return false;
    return isalpha((unsigned char)name[0]);
}

static bool reject(const struct ksctl *k, const char *option, const char *expected)
{
    fprintf(stderr, "ksctl: %s: expected %s, found \"%s\"\n", option, expected, option_of(k, option));
    return false;
}

static bool parse_arguments(struct ksctl *k, struct ios_router *out)
{
    struct ike_policy ike = {.legacy = true};
    const char *os = option_of(k, "--for"), *proposal = option_of(k, "--ike");
    out->interface = option_of(k, "--interface");
    out->fail_close = option_of(k, "--fail-close") != NULL;
    if (os != NULL && strcasecmp(os, "ios") != 0)
        return reject(k, "--for", "ios");
    if (addr_parse(&out->address, option_of(k, "--member")) != E_OK || out->address.family != AF_INET)
        return reject(k, "--member", "an IPv4 address");
    if (!is_interface_name(out->interface))
        return reject(k, "--interface", "an interface name");
    if (ike_policy_add(&ike, proposal != NULL ? proposal : ios_default_proposal) != E_OK)
        return reject(k, "--ike", "an IKE proposal, as in ksd.conf");
    out->ike = ike.suites[0];
    return true;
}

static void add_server(struct ios_router *router, const char *text)
{
    struct endpoint server;
    if (router->server_count < IOS_SERVER_MAX && endpoint_parse(&server, text, GDOI_PORT) == E_OK &&
        server.addr.family == AF_INET && server.addr.bytes[0] != 0)
        router->servers[router->server_count++] = server.addr;
}

static enum exit_code fetch_servers(struct ksctl *k, const char *group, struct ios_router *out)
{
    json_t *cluster = NULL, *keys = NULL, *server = NULL;
    enum exit_code code = client_get(k->client, PATH_policy, group, "", "", false, &keys);
    if (code == EXIT_DONE)
        code = client_get(k->client, PATH_cluster, "", "", "", false, &cluster);
    const json_t *nodes = value_at(cluster, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++)
        if (strcmp(text_at(json_array_get(nodes, i), "role"), "witness") != 0)
            add_server(out, text_at(json_array_get(nodes, i), "address"));
    if (out->server_count == 0)
        add_server(out, text_at(keys, "server_address"));
    if (code == EXIT_DONE && out->server_count == 0) {
        code = client_get(k->client, PATH_livez, "", "", "", false, &server);
        add_server(out, text_at(server, "listen"));
    }
    out->signs_with_ecdsa = strstr(text_at(keys, "signing.algorithm"), "ecdsa") != NULL;
    json_decref(cluster);
    json_decref(keys);
    json_decref(server);
    return code;
}

/* Returns the lines as one text on the heap, or NULL. */
static char *join_lines(const json_t *lines)
{
    char *text = NULL;
    size_t len;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL)
        return NULL;
    for (size_t i = 0; i < json_array_size(lines); i++)
        fprintf(out, "%s\n", json_string_value(json_array_get(lines, i)));
    fclose(out);
    return text;
}

static bool print_config(const struct ksctl *k, const char *policy, const struct ios_router *router,
                         char reason[IOS_REASON_MAX])
{
    struct json_lines lines;
    if (k->json && json_lines_begin(&lines) != E_OK)
        return false;
    const bool printed = ios_router_config(stdout, policy, router, reason);
    if (k->json)
        json_lines_end(&lines);
    return printed;
}

enum exit_code policy_router_config(struct ksctl *k, json_t **out)
{
    const char *group = last_argument(k);
    (void)out;
    struct ios_router router = {0};
    char reason[IOS_REASON_MAX] = "out of memory";
    json_t *answer = NULL;
    enum exit_code code = parse_arguments(k, &router) ? fetch_servers(k, group, &router) : EXIT_USAGE;
    if (code == EXIT_DONE)
        code = client_get(k->client, PATH_policy_group, group, "", "?as=file", false, &answer);
    char *policy = join_lines(value_at(answer, "lines"));
    if (code == EXIT_DONE && (policy == NULL || !print_config(k, policy, &router, reason))) {
        fprintf(stderr, "ksctl: group %s: %s\n", group, reason);
        code = EXIT_REFUSED;
    }
    free(policy);
    json_decref(answer);
    return code;
}

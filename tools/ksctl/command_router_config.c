/* command_router_config.c - "policy router-config": fetches a group and prints the configuration of an IOS member. */
#include <ctype.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "tools/ios/router_config.h"
#include "tools/ksctl/command_ios.h"

static bool is_interface_name(const char *name)
{
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("/.:- ", *c) == NULL)
            return false;
    return isalpha((unsigned char)name[0]);
}

/* Returns what the value should have been, or NULL if it is valid. */
static const char *apply_option(int option, const char *value, struct ios_router *out)
{
    struct ike_policy ike = {.legacy = true};
    switch (option) {
    case 'f':
        return strcasecmp(value, "ios") == 0 ? NULL : "ios";
    case 'm':
        return addr_parse(&out->address, value) == E_OK && out->address.family == AF_INET ? NULL
                                                                                          : "an IPv4 address";
    case 'i':
        out->interface = value;
        return is_interface_name(value) ? NULL : "an interface name";
    case 'k':
        if (ike_policy_add(&ike, value) != E_OK)
            return "an IKE proposal, as in ksd.conf";
        out->ike = ike.suites[0];
        return NULL;
    case 'c':
        out->fail_close = true;
        return NULL;
    default:
        return "an option";
    }
}

static bool parse_arguments(struct ksctl *k, struct ios_router *out)
{
    static const struct option options[] = {
        {"for", required_argument, NULL, 'f'},       {"member", required_argument, NULL, 'm'},
        {"interface", required_argument, NULL, 'i'}, {"ike", required_argument, NULL, 'k'},
        {"fail-close", no_argument, NULL, 'c'},      {0}};
    const char *expected = apply_option('k', ios_default_proposal, out);
    char **words = k->words + 2;
    optind = 0;
    for (int option; expected == NULL &&
                     (option = getopt_long((int)k->word_count - 2, words, "-:", options, NULL)) != -1;)
        expected = apply_option(option, optarg, out);
    if (expected != NULL)
        fprintf(stderr, "ksctl: expected %s, found \"%s\"\n", expected, words[optind - 1]);
    else if (out->address.family != 0 && out->interface != NULL)
        return true;
    fputs("usage: ksctl policy router-config GROUP [--for ios] --member IP --interface NAME [--ike PROPOSAL] "
          "[--fail-close]\n",
          stderr);
    return false;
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

enum exit_code policy_router_config(struct ksctl *k, const char *argument)
{
    struct ios_router router = {0};
    const char *group = k->words[2];
    char reason[IOS_REASON_MAX] = "out of memory";
    json_t *answer = NULL;
    (void)argument;
    enum exit_code code = parse_arguments(k, &router) ? fetch_servers(k, group, &router) : EXIT_USAGE;
    if (code == EXIT_DONE)
        code = client_get(k->client, PATH_policy_group, group, "", "?as=file", false, &answer);
    char *policy = join_lines(value_at(answer, "lines"));
    if (code == EXIT_DONE && (policy == NULL || !ios_router_config(k->out, policy, &router, reason))) {
        fprintf(stderr, "ksctl: group %s: %s\n", group, reason);
        code = EXIT_REFUSED;
    }
    free(policy);
    json_decref(answer);
    return code;
}

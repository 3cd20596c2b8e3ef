/* command_server.c - commands that show one key server's readiness, log, IKE SAs and counters. */
#include "base/ignore.h"
#include "base/text/ip_traffic.h"
#include "tools/ksctl/command.h"

static enum exit_code get_events(struct ksctl *k, json_t **out)
{
    json_int_t after = 0;
    if (argument_find(k, "SEQ") == NULL || number_parse(last_argument(k), &after))
        return fetch_events(k, after, out);
    fprintf(stderr, "ksctl: %s: expected the sequence number of an event\n", last_argument(k));
    return EXIT_USAGE;
}

/* A server that is not ready describes itself with an error status, which is not a refusal. */
static enum exit_code check_server(struct ksctl *k, json_t **out)
{
    const enum exit_code code = client_get(k->client, k->command->route, "", "", "", true, out);
    if (code == EXIT_REFUSED && !is_there(*out, "live"))
        client_explain(k->client, *out);
    return code;
}

static enum exit_code check_voting(struct ksctl *k, json_t **out)
{
    const enum exit_code code = check_server(k, out);
    return code == EXIT_DONE && !true_at(*out, "raft.voting") ? EXIT_REFUSED : code;
}

/* The text form also shows the server's own address. */
static enum exit_code get_sas(struct ksctl *k, json_t **out)
{
    json_t *server = NULL;
    const enum exit_code code = command_send(k, NULL, out);
    if (code == EXIT_DONE && !k->json) {
        IGNORE(client_get(k->client, PATH_readyz, "", "", "", true, &server));
        json_object_set_new(*out, "server", server);
    }
    return code;
}

static void render_ip_traffic(FILE *out, const json_t *response)
{
    struct ip_traffic traffic;
#define X(name, section, counter) traffic.name = (uint64_t)number_at(response, #name);
    IP_TRAFFIC(X)
#undef X
    ip_traffic_print(out, &traffic);
}

const struct command server_commands[] = {
    {"show crypto pki trustpoints", "Show the CAs trusted to authenticate members",
     .route = PATH_trust_anchors, .render = render_trustpoints},
    {"show crypto pki certificates", "Show CA certificates and this server's certificate",
     .route = PATH_trust_anchors, .render = render_pki_certificates},
    {"show crypto isakmp sa", "Show IKE phase 1 SAs", .route = PATH_isakmp_sas, .query = "?limit=1000",
     .run = get_sas, .render = render_isakmp},
    {"show crypto isakmp sa detail", "Show IKE SAs with algorithms and lifetimes", .route = PATH_isakmp_sas,
     .query = "?limit=1000", .run = get_sas, .render = render_isakmp_detail},
    {"show crypto ikev2 sa", "Show the IKE SAs of G-IKEv2 members", .route = PATH_ikev2_sas,
     .query = "?limit=1000", .render = render_ikev2},
    {"show logging", "Show the log buffer in IOS format", .run = get_events, .render = render_logging},
    {"show ip traffic", "Show kernel IP and UDP counters", .route = PATH_ip_traffic,
     .render = render_ip_traffic},
    {"show events", "Show the log buffer with sequence numbers", .run = get_events, .render = render_events},
    {"show events after SEQ", "Show log messages after a sequence number", "show events after 120",
     .run = get_events, .render = render_events},
    {"show readyz",
     "Check whether the server can serve members\n"
     "Exits with status 1 if the server is not ready.",
     .route = PATH_readyz, .run = check_server, .render = render_health, .flags = IS_CHECK},
    {"show voting",
     "Check whether the server is ready and counts towards a quorum\n"
     "Exits with status 1 if it does not. With three or more voters, wait for this\n"
     "check after restarting a server before you stop the next one.",
     .route = PATH_readyz, .run = check_voting, .render = render_voting, .flags = IS_CHECK},
    {"show metrics", "Show metrics in Prometheus format", .route = PATH_metrics, .render = render_lines},
    {"show livez",
     "Check whether the server is responsive\n"
     "Exits with status 1 if the server's event loop has stalled.",
     .route = PATH_livez, .run = check_server, .render = render_health, .flags = IS_CHECK},
    {0},
};

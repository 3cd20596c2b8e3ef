/* command.c - which words do what (base/text/command_words.h). */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tools/ksctl/group_option.h"
#include "tools/ksctl/ksctl.h"
#include "tools/ksctl/names.h"
#include "base/ignore.h"
#include "base/text/ip_traffic.h"

enum exit_code print_json(struct ksctl *k, const json_t *json)
{
    json_dumpf(json, k->out, JSON_INDENT(2));
    fputc('\n', k->out);
    return EXIT_DONE;
}

static enum exit_code show_events_by(struct ksctl *k, json_int_t after, void (*render)(FILE *out, const json_t *events))
{
    json_t *events;
    enum exit_code code = fetch_events(k, after, &events);
    if (code == EXIT_DONE && k->json)
        print_json(k, events);
    else if (code == EXIT_DONE)
        render(k->out, events);
    json_decref(events);
    return code;
}

static enum exit_code show_events(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_events_by(k, 0, render_events);
}

static enum exit_code show_logging(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_events_by(k, 0, render_logging);
}

static enum exit_code show_later_events(struct ksctl *k, const char *argument)
{
    char *end;
    errno = 0;
    long long after = strtoll(argument, &end, 10);
    if (*argument < '0' || *argument > '9' || *end != '\0' || errno != 0) {
        fprintf(stderr, "ksctl: %s: expected the sequence number of an event\n", argument);
        return EXIT_USAGE;
    }
    return show_events_by(k, after, render_events);
}

static enum exit_code show_health(struct ksctl *k, enum path path)
{
    json_t *health;
    enum exit_code code = client_get(k->client, path, "", "", "", true, &health);
    if (code == EXIT_DONE || code == EXIT_REFUSED) {
        if (k->json)
            print_json(k, health);
        else
            render_health(k->out, health);
    }
    json_decref(health);
    return code;
}

static enum exit_code show_readyz(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_health(k, PATH_readyz);
}

static enum exit_code show_voting(struct ksctl *k, const char *argument)
{
    json_t *health;
    (void)argument;
    enum exit_code code = client_get(k->client, PATH_readyz, "", "", "", true, &health);
    if (code == EXIT_DONE || code == EXIT_REFUSED) {
        if (k->json)
            print_json(k, health);
        else
            render_voting(k->out, health);
        code = true_at(health, "raft.voting") ? code : EXIT_REFUSED;
    }
    json_decref(health);
    return code;
}

static enum exit_code show_livez(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_health(k, PATH_livez);
}

static enum exit_code show_sas(struct ksctl *k, void (*render)(FILE *out, const json_t *sas, const json_t *server))
{
    json_t *sas, *server = NULL;
    enum exit_code code = client_get(k->client, PATH_isakmp_sas, "", "", "?limit=1000", false, &sas);
    if (k->json && sas != NULL) {
        print_json(k, sas);
    } else if (code == EXIT_DONE) {
        IGNORE(client_get(k->client, PATH_readyz, "", "", "", true, &server));
        render(k->out, sas, server);
    }
    json_decref(server);
    json_decref(sas);
    return code;
}

static enum exit_code show_isakmp(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_sas(k, render_isakmp);
}

static enum exit_code show_isakmp_detail(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_sas(k, render_isakmp_detail);
}

static enum exit_code show_ikev2(struct ksctl *k, const char *argument)
{
    json_t *sas;
    (void)argument;
    enum exit_code code = client_get(k->client, PATH_ikev2_sas, "", "", "?limit=1000", false, &sas);
    if (k->json && sas != NULL)
        print_json(k, sas);
    else if (code == EXIT_DONE)
        render_ikev2(k->out, sas);
    json_decref(sas);
    return code;
}

static enum exit_code show_ip_traffic(struct ksctl *k, const char *argument)
{
    json_t *answer;
    struct ip_traffic traffic;
    (void)argument;
    enum exit_code code = client_get(k->client, PATH_ip_traffic, "", "", "", false, &answer);
#define X(name, section, counter) traffic.name = (uint64_t)number_at(answer, #name);
    IP_TRAFFIC(X)
#undef X
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        ip_traffic_print(k->out, &traffic);
    json_decref(answer);
    return code;
}

static enum exit_code show_metrics(struct ksctl *k, const char *argument)
{
    json_t *metrics, *line;
    size_t i;
    (void)argument;
    enum exit_code code = client_get(k->client, PATH_metrics, "", "", "", false, &metrics);
    if (k->json && metrics != NULL)
        print_json(k, metrics);
    else if (code == EXIT_DONE)
        json_array_foreach(value_at(metrics, "lines"), i, line)
            fprintf(k->out, "%s\n", json_string_value(line));
    json_decref(metrics);
    return code;
}

static enum exit_code show_trust(struct ksctl *k, void (*render)(FILE *out, const json_t *trust))
{
    json_t *trust;
    enum exit_code code = client_get(k->client, PATH_trust_anchors, "", "", "", false, &trust);
    if (k->json && trust != NULL)
        print_json(k, trust);
    else if (code == EXIT_DONE)
        render(k->out, trust);
    json_decref(trust);
    return code;
}

static enum exit_code show_trustpoints(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_trust(k, render_trustpoints);
}

static enum exit_code show_pki_certificates(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show_trust(k, render_pki_certificates);
}

static const struct command commands[] = {
    {"show crypto pki trustpoints", show_trustpoints, "Show the CAs trusted to authenticate members", NULL},
    {"show crypto pki certificates", show_pki_certificates,
     "Show CA certificates and this server's certificate", NULL},
    {"show crypto isakmp sa", show_isakmp, "Show IKE phase 1 SAs", NULL},
    {"show crypto isakmp sa detail", show_isakmp_detail, "Show IKE SAs with algorithms and lifetimes", NULL},
    {"show crypto ikev2 sa", show_ikev2, "Show the IKE SAs of G-IKEv2 members", NULL},
    {"show logging", show_logging, "Show the log buffer in IOS format", NULL},
    {"show ip traffic", show_ip_traffic, "Show kernel IP and UDP counters", NULL},
    {"show events", show_events, "Show the log buffer with sequence numbers", NULL},
    {"show events after SEQ", show_later_events, "Show log messages after a sequence number",
     "show events after 120"},
    {"show readyz", show_readyz,
     "Check whether the server can serve members\n"
     "Exits with status 1 if the server is not ready.",
     NULL},
    {"show voting", show_voting,
     "Check whether the server is ready and counts towards a quorum\n"
     "Exits with status 1 if it does not. With three or more voters, wait for this\n"
     "check after restarting a server before you stop the next one.",
     NULL},
    {"show metrics", show_metrics, "Show metrics in Prometheus format", NULL},
    {"show livez", show_livez,
     "Check whether the server is responsive\n"
     "Exits with status 1 if the server's event loop has stalled.",
     NULL},
};

enum { OWN_COUNT = sizeof(commands) / sizeof(commands[0]) };

static const size_t own_count = OWN_COUNT;

static const struct {
    const struct command *commands;
    const size_t *count;
} tables[] = {
    {gdoi_commands, &gdoi_command_count},
    {status_commands, &status_command_count},
    {tech_commands, &tech_command_count},
    {commands, &own_count},
    {keys_commands, &keys_command_count},
    {branch_commands, &branch_command_count},
    {member_commands, &member_command_count},
    {cluster_commands, &cluster_command_count},
    {policy_commands, &policy_command_count},
    {access_commands, &access_command_count},
    {upstream_commands, &upstream_command_count},
    {trail_commands, &trail_command_count},
    {explain_commands, &explain_command_count},
    {follow_commands, &follow_command_count},
};

/* All of them: these and those of the other files. */
const struct command *command_at(size_t index)
{
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        if (index < *tables[i].count)
            return &tables[i].commands[index];
        index -= *tables[i].count;
    }
    return NULL;
}

const char *command_words(size_t index)
{
    const struct command *command = command_at(index);
    return command != NULL ? command->words : NULL;
}

static const char *summary_at(size_t index)
{
    return command_at(index)->summary;
}

static const struct command_list list = {command_words, summary_at};

static const char *example_at(size_t index)
{
    return command_at(index)->example;
}

static const char overview[] =
    "usage: ksctl COMMAND [OPTIONS]\n"
    "\n"
    "Monitor       status, show    Show health, groups, members, keys and logs\n"
    "Troubleshoot  explain, debug, undebug  Diagnose a router; set debug logging\n"
    "Policy        policy          Show, apply, compare or roll back the policy\n"
    "Routers       branch          List, show, add or remove (revoke) routers\n"
    "              enrol, members  Enrol a router with 'enrol command'; manage bars\n"
    "Keys          rekey, clear    Send new keys, or make all members re-register\n"
    "              signing-key     Rotate the key that signs rekeys\n"
    "Cluster       cluster, reload  Bootstrap, join or back up; reload ksd.conf\n"
    "              upstream        Use the keys of an external key server\n"
    "API access    token, audit    Manage API tokens and read the audit log\n"
    "Shell         repeat, terminal, completion\n"
    "\n"
    "  -s URL[,URL...] | SOCKET        key servers (default: the local server)\n"
    "  --ca FILE, --pin PIN            verify an HTTPS server by CA or public key\n"
    "  --token-file FILE, --cert FILE  authenticate by token or client certificate\n"
    "  -p NAME                         use a profile from ~/.config/ksctl.conf\n"
    "  -g GROUP                        limit per-group output to one group\n"
    "  --json, --version               print JSON; print the version\n"
    "\n"
    "'ksctl COMMAND --help' shows an example; 'ksctl help all' lists all commands.\n"
    "Keywords can be abbreviated (sh cry gd); a trailing ? lists what can follow.\n";

static const char options[] = "[-s URL] [-p,--profile NAME] [-g GROUP] [--ca FILE] [--pin PIN] [--cert FILE] "
                              "[--token-file FILE] " COMMAND_COMMON_OPTIONS;

const struct command_help ksctl_help = {"ksctl", overview, options, &list, example_at};

char *option_of(const struct ksctl *k, const char *name)
{
    return command_option_value(k->arguments, name);
}

static const char *last_argument(const struct ksctl *k, const struct command *command)
{
    char word[COMMAND_WORD_MAX];
    const size_t last = k->word_count - 1;
    return command_word_at(command->words, last, word) && command_is_argument(word) ? k->words[last] : "";
}

enum exit_code command_run(struct ksctl *k, const struct command *command)
{
    char *words[COMMAND_ARGUMENT_MAX]; /* Each round of "repeat" resolves the names that were typed. */
    k->words = memcpy(words, k->words, k->word_count * sizeof(*words));
    enum exit_code code = client_open(&k->client, &k->profile);
    if (code == EXIT_DONE)
        code = names_resolve(k, command);
    if (code == EXIT_DONE)
        group_option_warn(k, command);
    /* For "explain", an unreachable server is a finding. */
    if (code == EXIT_DONE || (code == EXIT_UNREACHABLE && k->client != NULL && command == explain_commands))
        code = command->run(k, last_argument(k, command));
    client_free(k->client);
    json_decref(k->named);
    k->named = NULL;
    k->words = NULL;
    return code;
}

#include "gm-agent/cli/command_table.h"

#include <string.h>
#include <strings.h>

#include "base/trail/trail_grammar.h"
#include "gm-agent/cli/capture_command.h"
#include "gm-agent/cli/close_command.h"
#include "gm-agent/cli/enrol_command.h"
#include "gm-agent/cli/interface_command.h"
#include "gm-agent/cli/query_command.h"
#include "gm-agent/show/renderers.h"

#define RENDER(text, json, flags) {QUERY_RENDER, {text, json}, flags}

static const char overview[] =
    "usage: gm-agent [-c FILE] [-t]                         run the group member\n"
    "       gm-agent COMMAND [OPTIONS]                      run a command\n"
    "\n"
    "Set up        enrol           Enrol this host with a one-time token\n"
    "              interface       List an interface as a LAN or an uplink\n"
    "Monitor       status          Show this member's health and what it protects\n"
    "              show            Show registration, keys, ACLs, counters and logs\n"
    "Troubleshoot  explain         Diagnose this member step by step\n"
    "              trace           Show how a packet would be handled\n"
    "              capture         Capture LAN and WAN packets to a file\n"
    "              debug, undebug  Enable or disable debug logging\n"
    "Control       clear           Delete the keys and re-register\n"
    "              close, open     Block a stopped member, or let cleartext pass\n"
    "Shell         repeat, terminal, completion, version\n"
    "\n"
    "  -c FILE        configuration (default /etc/quorate/gm-agent.conf)\n"
    "  -i NAME        instance: use /etc/quorate/gm-agent-NAME.conf\n"
    "  -t             check the configuration and this host, then exit\n"
    "  -s SOCKET      status socket of the agent to query\n"
    "  --json         print JSON; -V or --version prints the version\n"
    "\n"
    "'gm-agent COMMAND --help' shows an example; 'gm-agent help all' lists commands.\n"
    "Keywords can be abbreviated (sh cry gd); a trailing ? lists the next words.\n"
    "Exit status: 0 success, 1 failure or usage error, 2 invalid configuration.\n";

static const char options[] = "[-c FILE] [-i NAME] [-s SOCKET] [-t] " COMMAND_COMMON_OPTIONS;

static int help_command(struct invocation *in)
{
    (void)in;
    fputs(overview, stdout);
    return EXIT_DONE;
}

const struct command command_table[] = {
    {"show crypto gdoi", "Show registration, data path and key status",
     .query = RENDER(status_gdoi, status_gdoi_json, QUERY_CHECKS_ROUTER), .is_in_tech = true},
    {"show crypto gdoi detail", "Alias of \"show crypto gdoi\"",
     .query = RENDER(status_gdoi, status_gdoi_json, QUERY_CHECKS_ROUTER)},
    {"show crypto gdoi group GROUP", "Show the status of one group", .example = "show crypto gdoi group G1",
     .query = RENDER(status_group, status_group_json, QUERY_CHECKS_ROUTER)},
    {"show crypto gdoi feature", "Show key server and member versions",
     .query = RENDER(status_feature, status_gdoi_json, 0), .is_in_tech = true},
    {"show crypto gdoi feature NAME", "Show support for a feature",
     .example = "show crypto gdoi feature suite-b", .query = RENDER(status_feature, status_gdoi_json, 0)},
    {"show crypto gdoi rekey sa", "Show the rekey SA", .query = RENDER(status_rekey_sa, status_gdoi_json, 0)},
    {"show crypto gdoi rekey sa detail", "Show the rekey SA with algorithms and lifetimes",
     .query = RENDER(status_rekey_sa_detail, status_gdoi_json, 0), .is_in_tech = true},
    {"show crypto gdoi ipsec sa", "Show the group's IPsec SAs and selectors",
     .query = RENDER(status_gdoi_ipsec_sa, status_gdoi_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm", "Show this member's registration status",
     .query = RENDER(status_member, status_gdoi_json, QUERY_CHECKS_ROUTER)},
    {"show crypto gdoi gm rekey", "Show rekeys received and acknowledged",
     .query = RENDER(status_rekey, status_rekey_json, 0)},
    {"show crypto gdoi gm rekey detail", "Show rekey counters and the rekey SA",
     .query = RENDER(status_rekey_detail, status_rekey_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm identifier", "Show sender IDs for counter-mode ciphers",
     .query = RENDER(status_identifier, status_gdoi_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm identifier detail", "Show sender IDs and their length",
     .query = RENDER(status_identifier_detail, status_gdoi_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm pubkey", "Show the public key that verifies rekeys",
     .query = RENDER(status_pubkey, status_gdoi_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm replay", "Show time-based anti-replay status",
     .query = RENDER(status_replay_text, status_replay_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm acl", "Show the downloaded and local ACLs",
     .query = RENDER(status_acl_text, status_acl_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm acl download", "Show the ACL downloaded from the key server",
     .query = RENDER(status_acl_download_text, status_acl_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm acl local", "Show local deny entries",
     .query = RENDER(status_acl_local_text, status_acl_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm acl exempt", "Show traffic that passes without keys",
     .query = RENDER(status_acl_exempt_text, status_acl_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm path", "Show the results of path probes and echo requests",
     .query = RENDER(status_path_text, status_path_json, 0), .is_in_tech = true},
    {"show crypto gdoi gm dataplane counters", "Show packet and byte counters by DSCP",
     .query = RENDER(status_dataplane_text, status_dataplane_json, 0), .is_in_tech = true},
    {"show crypto ipsec sa", "Show IPsec SAs and packet counters",
     .query = RENDER(status_ipsec, status_ipsec_json, 0)},
    {"show crypto ipsec sa detail", "Show IPsec SAs with all error counters",
     .query = RENDER(status_ipsec_detail, status_ipsec_json, 0), .is_in_tech = true},
    {"show crypto isakmp sa", "Show IKE phase 1 SAs", .query = RENDER(status_isakmp, status_isakmp_json, 0)},
    {"show crypto isakmp sa detail", "Show IKE SAs with algorithms and lifetimes",
     .query = RENDER(status_isakmp_detail, status_isakmp_json, 0), .is_in_tech = true},
    {"show crypto ikev2 sa", "Show the IKE SA of a G-IKEv2 member",
     .query = RENDER(status_ikev2, status_ikev2_json, 0), .is_in_tech = true},
    {"show logging", "Show the log buffer in IOS format",
     .query = RENDER(status_logging, status_logging_json, 0), .is_in_tech = true},
    {"show ip traffic", "Show kernel IP and UDP counters",
     .query = RENDER(status_traffic, status_traffic_json, 0), .is_in_tech = true},
    {"show crypto eli", "Show the data path's crypto capabilities",
     .query = RENDER(status_eli_text, status_eli_json, QUERY_TESTS_CIPHERS)},
    {"show crypto eli detail", "List each algorithm the data path supports",
     .query = RENDER(status_eli_detail_text, status_eli_json, QUERY_TESTS_CIPHERS), .is_in_tech = true},
    {"status",
     "Show whether this member works and what it protects\n"
     "Exit status: 0 healthy or inactive, 1 degraded, 2 failed, 3 no agent answers.",
     .query.kind = QUERY_SUMMARY, .run = status_command},
    {"explain",
     "Diagnose this member step by step\n"
     "Observes traffic for three seconds, stops at the first failed check and\n"
     "suggests a fix.",
     .query = {QUERY_EXPLAIN, .flags = QUERY_CHECKS_ROUTER}},
    {"clear crypto gdoi [--yes]",
     "Delete the keys and re-register\n"
     "Traffic stops until the member has registered. Unless a key server responds,\n"
     "the command asks first at a terminal, and otherwise warns. --yes skips both.",
     .query = RENDER(status_cleared, status_cleared_json, QUERY_CLEARS_KEYS), .run = clear_command},
    {"trace ...",
     "Show how a packet would be handled\n"
     "Arguments: {lan | wan | esp SPI} PROTOCOL SRC [PORT] DST [PORT] [size BYTES]\n"
     "The first argument is where the packet arrives. Ports are required for tcp,\n"
     "udp and sctp. No packet is sent.",
     .example = "trace lan tcp 192.168.13.10 40000 192.168.14.10 443",
     .query = RENDER(status_trace_text, status_trace_json, 0), .parse = trace_command_parse},
    {"show monitor event-trace gdoi ...",
     "Show event traces\n"
     "Arguments: [KIND] [RANGE] [detail], or parameters for the buffer sizes.\n"
     "KIND: infra, registration, rekey, exit or merged.\n"
     "RANGE: all, latest, back MINUTES, clock HH:MM or from-boot SECONDS.",
     .example = "show monitor event-trace gdoi rekey back 10", .parse = event_trace_command_parse,
     .run = event_trace_command},
    {"show tech", "Collect diagnostics for support, without secrets", .run = tech_command},
    {"show debug", "Show enabled debugs", .query.kind = QUERY_DEBUG, .is_in_tech = true},
    {"show crypto gdoi debug-condition", "Show active debug filters", .query.kind = QUERY_DEBUG},
    {"debug crypto gdoi ...",
     "Enable GDOI debug logging, or set a filter\n"
     "Enable: gm [FEATURE] [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "FEATURE: infrastructure, registration, rekey, replay or all-features.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.\n"
     "Filter: condition {peer | group} {add | remove} VALUE.",
     .example = "debug crypto gdoi gm registration detail for 5", .query.kind = QUERY_DEBUG},
    {"debug crypto isakmp ...",
     "Enable IKE phase 1 debug logging\n"
     "Arguments: [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.",
     .example = "debug crypto isakmp detail", .query.kind = QUERY_DEBUG},
    {"undebug all", "Disable all debug logging", .query.kind = QUERY_DEBUG},
    {"undebug crypto ...",
     "Disable one debug\n"
     "Accepts the same arguments as \"debug crypto\".",
     .example = "undebug crypto isakmp", .query.kind = QUERY_DEBUG},
    {"capture FILE ...",
     "Capture LAN and WAN packets to a new pcapng file\n"
     "Filters: lan or wan, host ADDRESS, proto PROTOCOL, port PORT.\n"
     "Limits: count N (default 10000), seconds N (default 60), snap BYTES.",
     .example = "capture /tmp/wan.pcapng wan proto esp count 100", .run = capture_command},
    {"close [--restore]",
     "Block LAN-WAN traffic until the agent starts\n"
     "Run at boot by gm-agent-closed.service. If the configuration cannot be read,\n"
     "all IP forwarding is disabled until close succeeds or the agent starts.\n"
     "Use --restore after a firewall reload: it closes only the stopped instances\n"
     "that were closed before.",
     .run = close_command},
    {"open [--revert-forwarding]",
     "Unblock a stopped member; traffic is unencrypted\n"
     "Removes the rules, routes and keys that the agent left in the kernel.\n"
     "Refused while the agent is running. --revert-forwarding first undoes\n"
     "datapath.enable_forwarding.",
     .run = open_command},
    {"enrol --server HOST --token TOKEN [--start] [--timeout SECONDS] [--lan INTERFACE]... [--wan "
     "INTERFACE]... "
     "[--vrf NAME] [--backend BACKEND] [--protocol PROTOCOL] [--force]",
     "Enrol this host and write its configuration\n"
     "--server HOST[:PORT]     key server (required; up to 4; default port 8482)\n"
     "--token TOKEN            one-time token (required; - reads stdin)\n"
     "--start                  also start the service and wait for registration\n"
     "--timeout SECONDS        how long --start waits (default 60)\n"
     "--lan INTERFACE          protected interface (repeatable; default: detect)\n"
     "--wan INTERFACE          uplink interface (repeatable; default: detect)\n"
     "--vrf NAME               VRF of the interfaces and the key servers\n"
     "--backend BACKEND        auto (default), user, xfrm or none\n"
     "--protocol PROTOCOL      gdoi (default) or gikev2\n"
     "--force                  enrol again, and keep the other settings",
     .example = "enrol --server 10.1.11.2 --token - --start", .run = enrol_command},
    {"interface lan INTERFACE",
     "List an interface as a LAN\n"
     "Protected traffic crosses it in cleartext. Edits the configuration file and\n"
     "restarts a running service.",
     .example = "interface lan eth1.20", .run = interface_lan_command},
    {"interface wan INTERFACE",
     "List an interface as an uplink\n"
     "Protected traffic crosses it only encrypted. Edits the configuration file and\n"
     "restarts a running service.",
     .example = "interface wan eth2", .run = interface_wan_command},
    {"help", "Show an overview of the commands and options", .run = help_command},
    {0},
};

static const char *words_at(size_t index)
{
    return index < ARRAY_LEN(command_table) ? command_table[index].words : NULL;
}

static const char *summary_at(size_t index)
{
    return command_table[index].summary;
}

static const char *example_at(size_t index)
{
    return command_table[index].example;
}

static const struct command_list list = {words_at, summary_at, NULL};

static const struct command_pair grammars[] = {
    TRAIL_GRAMMARS("gm", ""),
    {"trace ...",
     "{lan | wan | esp SPI} {{tcp | udp | sctp} SRC PORT DST PORT | PROTOCOL SRC DST} [size BYTES]"},
    {"capture FILE ...",
     "[lan | wan | host ADDRESS | proto PROTOCOL | port PORT | count N | seconds N | snap BYTES]..."},
    {0},
};

static const char glossary[] = "gm  This group member\n"
                               "ipsec  IPsec SAs\n"
                               "lan  Packets on the LAN side\n"
                               "wan  Packets on the WAN side\n"
                               "esp  An encrypted packet from the WAN\n"
                               "tcp  TCP, with ports\n"
                               "udp  UDP, with ports\n"
                               "sctp  SCTP, with ports\n"
                               "size  Set the packet's size\n"
                               "host  Filter by address\n"
                               "proto  Filter by protocol\n"
                               "port  Filter by port\n"
                               "count  Stop after a number of packets\n"
                               "seconds  Stop after a time\n"
                               "snap  Limit the bytes saved per packet\n"
                               "SPI  Security parameter index\n"
                               "PROTOCOL  Protocol name or number\n"
                               "SRC  Source address\n"
                               "DST  Destination address\n"
                               "PORT  Port number\n"
                               "BYTES  Number of bytes\n"
                               "--restore  Close only the instances that were closed before\n"
                               "--revert-forwarding  First undo datapath.enable_forwarding\n" TRAIL_GLOSSARY;

const struct command_help command_table_help = {"gm-agent", overview, options,  &list,
                                                example_at, NULL,     grammars, glossary};

/* Keywords are not abbreviated on the socket. An open-ended command parses everything after its first word itself. */
static bool matches(const char *synopsis, const char *line)
{
    const size_t len = command_words_len(synopsis);
    const char *space = memrchr(synopsis, ' ', len), *last = space != NULL ? space + 1 : synopsis;
    const size_t fixed = (size_t)(last - synopsis);
    if (*last == '.')
        return strncasecmp(line, synopsis, strcspn(synopsis, " ") + 1) == 0;
    if (command_is_argument(last))
        return strncasecmp(line, synopsis, fixed) == 0 && strchr(line + fixed, ' ') == NULL;
    return strncasecmp(line, synopsis, len) == 0 && line[len] == '\0';
}

const struct query *command_table_find_query(const char *line)
{
    char words[STATUS_COMMAND_MAX];
    static const struct query contact = {.kind = QUERY_CONTACT}, host = RENDER(status_host, NULL, 0);
    if (strcmp(line, REQUEST_CONTACT) == 0)
        return &contact;
    if (strcmp(line, REQUEST_HOST) == 0)
        return &host;
    status_normalize(line, words);
    for (const struct command *command = command_table; command->words != NULL; command++)
        if (command->query.kind != QUERY_NONE && matches(command->words, words))
            return &command->query;
    return NULL;
}

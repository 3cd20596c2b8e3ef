#include "gm-agent/cli/command_line.h"

#include <string.h>

#include "base/clock.h"
#include "gm-agent/show/trace.h"

/* Behind those that a running agent answers. */
static const struct {
    const char *words, *summary, *example;
    enum command_line_kind kind;
} own[] = {
    {"trace ...",
     "Show how a packet would be handled\n"
     "Arguments: {lan | wan | esp SPI} PROTOCOL SRC [PORT] DST [PORT] [size BYTES]\n"
     "The first argument is where the packet arrives. Ports are required for tcp,\n"
     "udp and sctp. No packet is sent.",
     "trace lan tcp 192.168.13.10 40000 192.168.14.10 443", COMMAND_LINE_ASK},
    {"show monitor event-trace gdoi ...",
     "Show event traces\n"
     "Arguments: [KIND] [RANGE] [detail], or parameters for the buffer sizes.\n"
     "KIND: infra, registration, rekey, exit or merged.\n"
     "RANGE: all, latest, back MINUTES, clock HH:MM or from-boot SECONDS.",
     "show monitor event-trace gdoi rekey back 10", COMMAND_LINE_TRACES},
    {"show tech", "Collect diagnostics for support, without secrets", NULL, COMMAND_LINE_TECH},
    {"show debug", "Show enabled debugs", NULL, COMMAND_LINE_DEBUG},
    {"show crypto gdoi debug-condition", "Show active debug filters", NULL, COMMAND_LINE_DEBUG},
    {"debug crypto gdoi ...",
     "Enable GDOI debug logging, or set a filter\n"
     "Enable: gm [FEATURE] [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "FEATURE: infrastructure, registration, rekey, replay or all-features.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.\n"
     "Filter: condition {peer | group} {add | remove} VALUE.",
     "debug crypto gdoi gm registration detail for 5", COMMAND_LINE_DEBUG},
    {"debug crypto isakmp ...",
     "Enable IKE phase 1 debug logging\n"
     "Arguments: [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.",
     "debug crypto isakmp detail", COMMAND_LINE_DEBUG},
    {"undebug all", "Disable all debug logging", NULL, COMMAND_LINE_DEBUG},
    {"undebug crypto ...",
     "Disable one debug\n"
     "Accepts the same arguments as \"debug crypto\".",
     "undebug crypto isakmp", COMMAND_LINE_DEBUG},
    {"capture FILE ...",
     "Capture LAN and WAN packets to a new pcapng file\n"
     "Filters: lan or wan, host ADDRESS, proto PROTOCOL, port PORT.\n"
     "Limits: count N (default 10000), seconds N (default 60), snap BYTES.",
     "capture /tmp/wan.pcapng wan proto esp count 100", COMMAND_LINE_CAPTURE},
    {"close [--restore]",
     "Block LAN-WAN traffic until the agent starts\n"
     "Run at boot by gm-agent-closed.service. If the configuration cannot be read,\n"
     "all IP forwarding is disabled until close succeeds or the agent starts.\n"
     "Use --restore after a firewall reload: it closes only the stopped instances\n"
     "that were closed before.",
     NULL, COMMAND_LINE_CLOSE},
    {"open [--revert-forwarding]",
     "Unblock a stopped member; traffic is unencrypted\n"
     "Removes the rules, routes and keys that the agent left in the kernel.\n"
     "Refused while the agent is running. --revert-forwarding first undoes\n"
     "datapath.enable_forwarding.",
     NULL, COMMAND_LINE_OPEN},
    {"enrol --server HOST --token TOKEN [--start] [--timeout SECONDS] [--lan INTERFACE]... [--wan INTERFACE] "
     "[--vrf NAME] [--backend BACKEND] [--protocol PROTOCOL] [--force]",
     "Enrol this host and write its configuration\n"
     "--server HOST[:PORT]     key server (required; up to 4; default port 8482)\n"
     "--token TOKEN            one-time token (required; - reads stdin)\n"
     "--start                  also start the service and wait for registration\n"
     "--timeout SECONDS        how long --start waits (default 60)\n"
     "--lan INTERFACE          protected interface (repeatable; default: detect)\n"
     "--wan INTERFACE          uplink interface (default: detect)\n"
     "--vrf NAME               VRF of the interfaces and the key servers\n"
     "--backend BACKEND        auto (default), user, xfrm or none\n"
     "--protocol PROTOCOL      gdoi (default) or gikev2\n"
     "--force                  overwrite an existing configuration",
     "enrol --server 10.1.11.2 --token - --start", COMMAND_LINE_ENROL},
    {"help", "Show an overview of the commands and options", NULL, COMMAND_LINE_HELP},
};

static size_t status_count(void)
{
    size_t count = 0;
    while (status_command_words(count) != NULL)
        count++;
    return count;
}

static const char *words_at(size_t index)
{
    size_t count = status_count();
    if (index < count)
        return status_command_words(index);
    return index - count < ARRAY_LEN(own) ? own[index - count].words : NULL;
}

static const char *summary_at(size_t index)
{
    size_t count = status_count();
    return index < count ? status_command_summary(index) : own[index - count].summary;
}

static const struct command_list list = {words_at, summary_at, NULL};

static const char *example_at(size_t index)
{
    size_t count = status_count();
    return index < count ? status_command_example(index) : own[index - count].example;
}

static const char overview[] =
    "usage: gm-agent [-c FILE] [-t]                         run the group member\n"
    "       gm-agent COMMAND [OPTIONS]                      run a command\n"
    "\n"
    "Set up        enrol           Enrol this host with a one-time token\n"
    "Monitor       status          Show this member's health and what it protects\n"
    "              show            Show registration, keys, ACLs, counters and logs\n"
    "Troubleshoot  explain         Diagnose this member step by step\n"
    "              trace           Show how a packet would be handled\n"
    "              capture         Capture LAN and WAN packets to a file\n"
    "              debug, undebug  Enable or disable debug logging\n"
    "Control       clear           Delete the keys and re-register\n"
    "              close           Block LAN-WAN traffic until the agent starts\n"
    "              open            Unblock a stopped member; traffic is unencrypted\n"
    "Shell         repeat, terminal, completion\n"
    "\n"
    "  -c FILE        configuration (default /etc/quorate/gm-agent.conf)\n"
    "  -i NAME        instance: use /etc/quorate/gm-agent-NAME.conf\n"
    "  -t             check the configuration and this host, then exit\n"
    "  -s SOCKET      status socket of the agent to query\n"
    "  --json         print JSON; -V or --version prints the version\n"
    "\n"
    "'gm-agent COMMAND --help' shows an example; 'gm-agent help all' lists commands.\n"
    "Keywords can be abbreviated (sh cry gd); a trailing ? lists what can follow.\n"
    "Exit status: 0 success, 1 failure or usage error, 2 invalid configuration.\n";

static const char options[] = "[-c FILE] [-i NAME] [-s SOCKET] [-t] " COMMAND_COMMON_OPTIONS;

const struct command_help command_line_help = {"gm-agent", overview, options, &list, example_at};

static enum command_line_kind wrong(const char *what)
{
    fprintf(stderr, "gm-agent: %s\n", what);
    return COMMAND_LINE_WRONG;
}

static bool join(char command[STATUS_COMMAND_MAX], const char *word)
{
    size_t len = strlen(command);
    return (size_t)snprintf(command + len, STATUS_COMMAND_MAX - len, "%s%s", len > 0 ? " " : "", word) <
           STATUS_COMMAND_MAX - len;
}

/* Looked at here as well: the agent's answer would pass for a success. */
static enum command_line_kind read_trace(char **words, size_t count, bool json,
                                         char command[STATUS_COMMAND_MAX])
{
    struct trace_request request;
    char line[STATUS_COMMAND_MAX] = "", said[COMMAND_SAID_MAX];
    const char *why = "the command is too long";
    bool fits = true;
    for (size_t i = 1; i < count && fits; i++)
        fits = join(line, words[i]);
    if (!fits || trace_parse(line, &request, &why) != E_OK) {
        snprintf(said, sizeof(said), "trace: %s", why);
        return wrong(said);
    }
    command[0] = '\0';
    return join(command, "trace") && join(command, line) && (!json || join(command, "json"))
               ? COMMAND_LINE_ASK
               : wrong("trace: the command is too long");
}

/* Its own words in full, and what was typed for the rest of them. */
static enum command_line_kind read_own(size_t index, char **words, size_t count,
                                       char command[STATUS_COMMAND_MAX], struct trail_request *traces)
{
    char said[TRAIL_SAID_MAX];
    const char *text = words_at(index), *rest = strstr(text, " ...");
    size_t fixed = 1, len = rest != NULL ? (size_t)(rest - text) : strlen(text);
    for (size_t i = 0; i < len; i++)
        fixed += text[i] == ' ';
    if (own[index - status_count()].kind == COMMAND_LINE_TRACES)
        return trail_request_parse(traces, words + fixed, count - fixed, clock_wall_ms(&clock_system),
                                   said) == E_OK
                   ? COMMAND_LINE_TRACES
                   : wrong(said);
    if (own[index - status_count()].kind != COMMAND_LINE_DEBUG)
        return own[index - status_count()].kind;
    snprintf(command, STATUS_COMMAND_MAX, "%.*s", (int)len, text);
    for (size_t i = fixed; i < count; i++)
        if (!join(command, words[i]))
            return wrong("the command is too long");
    return COMMAND_LINE_DEBUG;
}

enum command_line_kind command_line_read(const struct command_call *call, char command[STATUS_COMMAND_MAX],
                                         struct trail_request *traces)
{
    char **words = call->words;
    const size_t index = call->index, count = call->word_count;
    const bool json = call->json;
    if (strcmp(words_at(index), "trace ...") == 0)
        return read_trace(words, count, json, command);
    if (index >= status_count())
        return read_own(index, words, count, command, traces);
    const char *full = words_at(index), *last = strrchr(full, ' ');
    bool takes_argument = last != NULL && last[1] >= 'A' && last[1] <= 'Z';
    snprintf(command, STATUS_COMMAND_MAX, "%.*s",
             (int)(takes_argument ? last - full : (ptrdiff_t)strlen(full)), full);
    return (!takes_argument || join(command, words[count - 1])) && (!json || join(command, "json"))
               ? COMMAND_LINE_ASK
               : wrong("the command is too long");
}

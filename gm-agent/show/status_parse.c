/* status_parse.c - which answer a line asks for. */
#include <string.h>
#include <strings.h>

#include "gm-agent/show/status.h"

/* Words with one blank between them; a last word "json" is taken off. False: too long. */
static bool normalize(const char *line, char words[STATUS_COMMAND_MAX], bool *json)
{
    size_t len = 0;
    for (const char *c = line; *c != '\0'; c++) {
        bool blank = *c == ' ' || *c == '\t' || *c == '\r' || *c == '\n';
        if (len + 1 == STATUS_COMMAND_MAX)
            return false;
        if (!blank)
            words[len++] = *c;
        else if (len != 0 && words[len - 1] != ' ')
            words[len++] = ' ';
    }
    while (len != 0 && words[len - 1] == ' ')
        len--;
    words[len] = '\0';
    *json = len > 5 && strcasecmp(words + len - 5, " json") == 0;
    if (*json)
        words[len - 5] = '\0';
    return true;
}

static const struct {
    const char *words, *summary, *example;
    enum status_command command;
} table[] = {
    {"show crypto gdoi", "Show registration, data path and key status", NULL, STATUS_SHOW_GDOI},
    {"show crypto gdoi detail", "Alias of \"show crypto gdoi\"", NULL, STATUS_SHOW_GDOI},
    {"show crypto gdoi group GROUP", "Show the status of one group", "show crypto gdoi group G1",
     STATUS_SHOW_GROUP},
    {"show crypto gdoi feature", "Show key server and member versions", NULL, STATUS_SHOW_FEATURE},
    {"show crypto gdoi feature NAME", "Show support for a feature", "show crypto gdoi feature suite-b",
     STATUS_SHOW_FEATURE},
    {"show crypto gdoi rekey sa", "Show the rekey SA", NULL, STATUS_SHOW_REKEY_SA},
    {"show crypto gdoi rekey sa detail", "Show the rekey SA with algorithms and lifetimes", NULL,
     STATUS_SHOW_REKEY_SA_DETAIL},
    {"show crypto gdoi ipsec sa", "Show the group's IPsec SAs and selectors", NULL, STATUS_SHOW_GDOI_SA},
    {"show crypto gdoi gm", "Show this member's registration status", NULL, STATUS_SHOW_GM},
    {"show crypto gdoi gm rekey", "Show rekeys received and acknowledged", NULL, STATUS_SHOW_REKEY},
    {"show crypto gdoi gm rekey detail", "Show rekey counters and the rekey SA", NULL,
     STATUS_SHOW_REKEY_DETAIL},
    {"show crypto gdoi gm identifier", "Show sender IDs for counter-mode ciphers", NULL,
     STATUS_SHOW_IDENTIFIER},
    {"show crypto gdoi gm identifier detail", "Show sender IDs and their length", NULL,
     STATUS_SHOW_IDENTIFIER_DETAIL},
    {"show crypto gdoi gm pubkey", "Show the public key that verifies rekeys", NULL, STATUS_SHOW_PUBKEY},
    {"show crypto gdoi gm replay", "Show time-based anti-replay status", NULL, STATUS_SHOW_REPLAY},
    {"show crypto gdoi gm acl", "Show the downloaded and local ACLs", NULL, STATUS_SHOW_ACL},
    {"show crypto gdoi gm acl download", "Show the ACL downloaded from the key server", NULL,
     STATUS_SHOW_ACL_DOWNLOAD},
    {"show crypto gdoi gm acl local", "Show local deny entries", NULL, STATUS_SHOW_ACL_LOCAL},
    {"show crypto gdoi gm acl exempt", "Show traffic that passes without keys", NULL, STATUS_SHOW_ACL_EXEMPT},
    {"show crypto gdoi gm path", "Show path MTU probe results", NULL, STATUS_SHOW_PATH},
    {"show crypto gdoi gm dataplane counters", "Show packet and byte counters by DSCP", NULL,
     STATUS_SHOW_DATAPLANE},
    {"show crypto ipsec sa", "Show IPsec SAs and packet counters", NULL, STATUS_SHOW_IPSEC},
    {"show crypto ipsec sa detail", "Show IPsec SAs with all error counters", NULL, STATUS_SHOW_IPSEC_DETAIL},
    {"show crypto isakmp sa", "Show IKE phase 1 SAs", NULL, STATUS_SHOW_ISAKMP},
    {"show crypto isakmp sa detail", "Show IKE SAs with algorithms and lifetimes", NULL,
     STATUS_SHOW_ISAKMP_DETAIL},
    {"show crypto ikev2 sa", "Show the IKE SA of a G-IKEv2 member", NULL, STATUS_SHOW_IKEV2},
    {"show logging", "Show the log buffer in IOS format", NULL, STATUS_SHOW_LOGGING},
    {"show ip traffic", "Show kernel IP and UDP counters", NULL, STATUS_SHOW_TRAFFIC},
    {"show crypto eli", "Show the data path's crypto capabilities", NULL, STATUS_SHOW_ELI},
    {"show crypto eli detail", "List each algorithm the data path supports", NULL, STATUS_SHOW_ELI_DETAIL},
    {"status",
     "Show whether this member works and what it protects\n"
     "Exit status: 0 healthy or inactive, 1 degraded, 2 failed, 3 no agent answers.",
     NULL, STATUS_SUMMARY},
    {"explain",
     "Diagnose this member step by step\n"
     "Observes traffic for three seconds, stops at the first failed check and\n"
     "suggests a fix.",
     NULL, STATUS_EXPLAIN},
    {"clear crypto gdoi", "Delete the keys and re-register", NULL, STATUS_CLEAR},
};

/* A last word in capitals stands for any one. */
static bool fits(const char *typed, const char *words)
{
    const char *last = strrchr(words, ' ');
    if (last == NULL || last[1] < 'A' || last[1] > 'Z')
        return strcasecmp(typed, words) == 0;
    size_t len = (size_t)(last - words) + 1;
    return strncasecmp(typed, words, len) == 0 && typed[len] != '\0' && strchr(typed + len, ' ') == NULL;
}

enum status_command status_parse(const char *line, bool *json)
{
    char words[STATUS_COMMAND_MAX];
    *json = false;
    if (!normalize(line, words, json))
        return STATUS_UNKNOWN;
    for (size_t i = 0; i < ARRAY_LEN(table); i++)
        if (fits(words, table[i].words))
            return table[i].command;
    if (strncasecmp(words, "debug ", 6) == 0 || strncasecmp(words, "undebug ", 8) == 0 ||
        strcasecmp(words, "show debug") == 0 || strcasecmp(words, "show crypto gdoi debug-condition") == 0)
        return STATUS_DEBUG;
    return strncasecmp(words, "trace ", 6) == 0 ? STATUS_TRACE : STATUS_UNKNOWN;
}

const char *status_command_words(size_t index)
{
    return index < ARRAY_LEN(table) ? table[index].words : NULL;
}

const char *status_command_summary(size_t index)
{
    return table[index].summary;
}

const char *status_command_example(size_t index)
{
    return table[index].example;
}

const char *status_words(const char *line, char out[STATUS_COMMAND_MAX])
{
    bool json;
    if (line == NULL || !normalize(line, out, &json))
        out[0] = '\0';
    char *blank = strchr(out, ' ');
    return blank != NULL ? blank + 1 : "";
}

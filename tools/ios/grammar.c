#include "tools/ios/grammar.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/addr.h"
#include "base/compiler.h"

enum {
    LIST = IOS_KEYS_LIST,
    /* The cheapest pattern wins. An abbreviation costs 1, so "sha" is not read as "sha256". */
    COST_REST = 100,
    NO_MATCH = INT_MAX,
    GLOBAL_ABBREVIATION_MIN = 2,
};

static const struct rule {
    enum ios_kind kind, block;
    size_t keys;
    const char *pattern;
} rules[] = {
#define STATEMENT(kind, block, keys, pattern) {IOS_##kind, IOS_##block, keys, pattern},
#define VARIANT STATEMENT
#include "tools/ios/grammar.def"
#undef STATEMENT
#undef VARIANT
};

static const char global_commands[] =
    "aaa|alias|app-hosting|archive|arp|bba-group|bfd|bfd-template|boot|bridge|bridge-domain|buffers|building|"
    "call|"
    "call-home|ccm-manager|cdp|class-map|clear|clock|configure|control-plane|controller|copy|crypto|cts|"
    "current|"
    "debug|diagnostic|dial-peer|dialer-list|dlsw|dot11|dot1x|enable|errdisable|ethernet|event|flow|frame-"
    "relay|"
    "gatekeeper|gateway|hostname|hw-module|iox|ip|ipv6|key|kron|l2vpn|license|line|lldp|logging|login|mac|"
    "map-class|memory|menu|mgcp|monitor|mpls|multilink|netconf-yang|nls|ntp|object-group|parameter-map|"
    "parser|"
    "password|ping|platform|pnp|policy-map|privilege|pseudowire-class|radius|radius-server|redundancy|"
    "restconf|rmon|"
    "route-map|router|scheduler|service|show|sip-ua|snmp|snmp-server|spanning-tree|tacacs|tacacs-server|"
    "telemetry|"
    "terminal|tftp-server|time-range|track|username|version|vlan|voice|voice-port|vpdn|vrf|vtp|write|wsma|"
    "zone|"
    "zone-pair";

/* Counts the keywords of "a|b|c" that word may stand for, and copies the last. An exact match is the only one. */
static size_t find_keywords(const char *keywords, const char *word, char out[IOS_KEYWORD_MAX])
{
    size_t found = 0, typed = strlen(word);
    for (;;) {
        size_t len = strcspn(keywords, "| ");
        if (typed <= len && strncasecmp(word, keywords, typed) == 0) {
            snprintf(out, IOS_KEYWORD_MAX, "%.*s", (int)len, keywords);
            found++;
            if (typed == len)
                return 1;
        }
        if (keywords[len] != '|')
            return found;
        keywords += len + 1;
    }
}

static int element_cost(const char *element, const char *word, struct ios_statement *out)
{
    uint32_t number;
    struct addr addr;
    char keyword[IOS_KEYWORD_MAX] = "";
    if (element[0] == '$')
        return 0;
    if (element[0] == '#')
        return ios_number(word, &number) ? 0 : NO_MATCH;
    if (element[0] == '@')
        return addr_parse(&addr, word) == E_OK && addr.family == AF_INET ? 0 : NO_MATCH;
    if (find_keywords(element, word, keyword) != 1)
        return NO_MATCH;
    if (element[strcspn(element, "| ")] == '|')
        memcpy(out->choice, keyword, sizeof(keyword));
    return strlen(word) < strlen(keyword);
}

static const char *next_element(const char *element)
{
    element += strcspn(element, " ");
    return element + strspn(element, " ");
}

/* Sets *at to the number of words that the pattern accepted. */
static int rule_cost(const struct rule *rule, struct ios_line line, bool partial, struct ios_statement *out,
                     size_t *at)
{
    int total = 0;
    size_t args = 0;
    *out = (struct ios_statement){.kind = rule->kind, .arg = {"", "", ""}};
    *at = 0;
    for (const char *element = rule->pattern; *element != '\0'; element = next_element(element)) {
        if (element[0] == '.') {
            out->rest = (struct ios_line){line.number, line.words + *at, line.count - *at};
            return total + COST_REST;
        }
        bool optional = element[0] == '?';
        element += optional;
        bool is_arg = strchr("$#@", element[0]) != NULL;
        int cost = *at < line.count ? element_cost(element, line.words[*at], out) : NO_MATCH;
        if (cost == NO_MATCH && !optional)
            return partial && *at == line.count && (rule->keys == LIST || args >= rule->keys) ? total
                                                                                              : NO_MATCH;
        if (cost != NO_MATCH) {
            if (is_arg)
                out->arg[args] = line.words[*at];
            total += cost;
            ++*at;
        }
        args += is_arg;
    }
    return *at == line.count ? total : NO_MATCH;
}

bool ios_grammar_match(enum ios_kind block, struct ios_line line, bool partial, struct ios_match *out)
{
    int best = NO_MATCH;
    bool unique = false;
    for (const struct rule *rule = rules; rule < rules + ARRAY_LEN(rules); rule++) {
        struct ios_statement statement;
        size_t accepted;
        if (rule->block != (block == IOS_ACL6 ? IOS_ACL : block))
            continue;
        int cost = rule_cost(rule, line, partial, &statement, &accepted);
        if (accepted > out->understood)
            out->understood = accepted;
        if (cost < best) {
            best = cost;
            unique = true;
            out->statement = statement;
            out->keys = rule->keys;
        } else if (cost == best && rule->kind != out->statement.kind) {
            unique = false;
        }
    }
    return unique;
}

bool ios_grammar_is_block(enum ios_kind kind)
{
    for (size_t i = 0; i < ARRAY_LEN(rules); i++)
        if (rules[i].block == kind)
            return true;
    return kind == IOS_ACL6 || kind == IOS_CA_CERTIFICATE;
}

bool ios_grammar_is_global(const char *word)
{
    char keyword[IOS_KEYWORD_MAX];
    return strlen(word) >= GLOBAL_ABBREVIATION_MIN && find_keywords(global_commands, word, keyword) > 0;
}

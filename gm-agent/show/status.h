/* status.h - what "gm-agent show ..." prints: text with the labels, order and spacing of IOS, so that
 * people's parsers read it, or JSON. Pure. Never a key. */
#ifndef GM_AGENT_SHOW_STATUS_H
#define GM_AGENT_SHOW_STATUS_H

#include "gm-agent/host/route_lookup.h"
#include "gm-agent/member/agent.h"
#include "gm-agent/member/echo_probe.h"

enum {
    STATUS_ANSWER_MAX = 256 << 10, /* bytes with NUL of an answer */
    STATUS_COMMAND_MAX = 128,      /* bytes with NUL of a command */
};

enum status_command {
    STATUS_UNKNOWN,
    STATUS_SHOW_GDOI,
    STATUS_SHOW_GM,
    STATUS_SHOW_REKEY,
    STATUS_SHOW_IPSEC,
    STATUS_SHOW_REPLAY,
    STATUS_SHOW_PATH,
    STATUS_SHOW_DATAPLANE,
    STATUS_SHOW_ACL,
    STATUS_SHOW_ACL_EXEMPT,
    STATUS_SHOW_ACL_DOWNLOAD, /* this and what follows: status_guide.h */
    STATUS_SHOW_ACL_LOCAL,
    STATUS_SHOW_GROUP,
    STATUS_SHOW_REKEY_DETAIL,
    STATUS_SHOW_REKEY_SA,
    STATUS_SHOW_REKEY_SA_DETAIL,
    STATUS_SHOW_GDOI_SA,
    STATUS_SHOW_PUBKEY,
    STATUS_SHOW_IDENTIFIER,
    STATUS_SHOW_IDENTIFIER_DETAIL,
    STATUS_SHOW_FEATURE,
    STATUS_SHOW_IPSEC_DETAIL,
    STATUS_SHOW_ISAKMP,
    STATUS_SHOW_ISAKMP_DETAIL,
    STATUS_SHOW_IKEV2,
    STATUS_SHOW_LOGGING,
    STATUS_SHOW_TRAFFIC,
    STATUS_CLEAR,
    STATUS_SHOW_ELI,        /* abilities only */
    STATUS_SHOW_ELI_DETAIL, /* likewise */
    STATUS_TRACE,           /* line */
    STATUS_EXPLAIN,         /* the shell answers (gm-agent/explain) */
    STATUS_SUMMARY,         /* likewise */
    STATUS_DEBUG,           /* line; likewise (base/trail/debug.h); the shell answers */
};

enum { STATUS_ROUTER_MAX = 24 };

struct status_view {
    const struct agent *agent;
    const struct datapath_counter *counters; /* DP_COUNTER_COUNT */
    const char *backend;
    uint64_t wall_ms;                         /* Unix time at now_ms */
    bool inherited;                           /* See struct datapath. */
    const struct topology *topology;          /* NULL: not known */
    uint32_t (*route_lookup)(const struct route_query *query); /* NULL: routes are not known */
    uint64_t now_ms;                          /* monotonic */
    const struct datapath_ability *abilities; /* for "show crypto eli" */
    size_t ability_count;
    struct datapath_engine engine;
    bool has_replay; /* the back end can tell */
    struct datapath_replay replay;
    bool has_dscp; /* likewise */
    struct dscp_table dscp;
    struct datapath_lane lanes[GM_THREAD_MAX];
    size_t lane_count;              /* 0: no threads of its own */
    const struct echo_probe *probe; /* NULL: no host is named */
    uint32_t wan_mtu;                 /* of the first uplink; 0: not known */
    uint32_t plaintext_mtu[2];        /* of IPv4 and IPv6; 0: nothing is encrypted */
    const struct ip_traffic *traffic; /* for "show ip traffic"; NULL: it cannot be read */
    struct event_ring *log;         /* the last lines; NULL: none are kept */
    const char *line;               /* as it was asked; NULL: not known */
    const char *waits;              /* for what; NULL: for nothing of this machine */
    const char *router[STATUS_ROUTER_MAX]; /* what is in the way on it */
    size_t router_count;
};

/* Which of the commands below, or "trace ..." (trace.h); words are divided by blanks; a last word "json" asks for JSON. */
enum status_command status_parse(const char *line, bool *json);
/* The commands in turn but for "trace", NULL behind the last; what each is for. */
const char *status_command_words(size_t index);
const char *status_command_summary(size_t index);
const char *status_command_example(size_t index);
/* What stands behind the first word of a command, without "json". */
const char *status_words(const char *line, char out[STATUS_COMMAND_MAX]);
/* False if the command names a group other than the member's. */
bool status_is_own_group(const struct status_view *view);
/* Whether an answer, in either format, rejects the command. */
bool status_is_error(const char *answer);
/* NUL-ended, cut at cap. Returns the length. CLEAR and UNKNOWN have answers too: what was done is up to the
 * caller. */
size_t status_text(const struct status_view *view, enum status_command command, char *out, size_t cap);
size_t status_json(const struct status_view *view, enum status_command command, char *out, size_t cap);

/* Shared by both forms. */
const char *status_transform(const struct esp_suite *suite, char out[64]);
uint64_t status_left_s(uint64_t at_ms, uint64_t now_ms); /* 0 when it is over or never */

#endif

/* status.h - the view of the agent that the "show" commands render, and what their renderers (renderers.h) share.
 * Text has the labels, order and spacing of IOS, so that existing parsers can read it. Pure. No output has a secret. */
#ifndef GM_AGENT_SHOW_STATUS_H
#define GM_AGENT_SHOW_STATUS_H

#include <jansson.h>
#include <stdio.h>

#include "gm-agent/host/route_lookup.h"
#include "gm-agent/member/agent.h"
#include "gm-agent/member/echo_probe.h"

enum {
    STATUS_ANSWER_MAX = 256 << 10, /* bytes, including the NUL */
    STATUS_COMMAND_MAX = 128,      /* bytes, including the NUL */
};

enum { STATUS_ROUTER_MAX = 24 };

struct status_view {
    const struct agent *agent;
    const struct datapath_counter *counters; /* DP_COUNTER_COUNT entries */
    const char *backend;
    uint64_t wall_ms;                                          /* Unix time at now_ms */
    bool inherited;                                            /* See struct datapath. */
    const struct topology *topology;                           /* NULL if unknown */
    uint32_t (*route_lookup)(const struct route_query *query); /* NULL if routes are unavailable */
    uint64_t now_ms;                                           /* monotonic */
    const struct datapath_ability *abilities;                  /* for "show crypto eli" */
    size_t ability_count;
    struct datapath_engine engine;
    bool has_replay; /* The back end reports anti-replay state. */
    struct datapath_replay replay;
    bool has_dscp; /* The back end counts packets by DSCP. */
    struct dscp_table dscp;
    struct datapath_lane lanes[GM_THREAD_MAX];
    size_t lane_count;                     /* 0 if the back end has no worker threads */
    const struct echo_probe *probe;        /* NULL if datapath.probe lists no host */
    uint32_t wan_mtu;                      /* of the first uplink; 0 if unknown */
    uint32_t plaintext_mtu[2];             /* for IPv4 and IPv6; 0 if nothing is encrypted */
    const struct ip_traffic *traffic;      /* for "show ip traffic"; NULL if unreadable */
    struct event_ring *log;                /* recent log messages; may be NULL */
    const char *line;                      /* the command as received; may be NULL */
    const char *waits;                     /* what the agent is waiting for, or NULL */
    const char *router[STATUS_ROUTER_MAX]; /* problems found in the router's configuration */
    size_t router_count;
};

struct status_renderer {
    void (*text)(FILE *f, const struct status_view *view);
    json_t *(*json)(const struct status_view *view);
};

extern const struct status_renderer status_unknown; /* for an unknown command */

/* Both terminate the answer with NUL, and return its length. Text is truncated at cap. */
size_t status_text(const struct status_view *view, const struct status_renderer *renderer, char *out,
                   size_t cap);
size_t status_json(const struct status_view *view, const struct status_renderer *renderer, char *out,
                   size_t cap);
/* Whether an answer, in either format, rejects the command. */
bool status_is_error(const char *answer);

/* Separates the words of a command by single spaces, and removes a final "json". Returns true if there was one. If
 * the line is too long, out is empty. */
bool status_normalize(const char *line, char out[STATUS_COMMAND_MAX]);
/* Returns the normalized words after the first one. */
const char *status_words(const char *line, char out[STATUS_COMMAND_MAX]);
/* False if the command names a group other than the member's. */
bool status_is_own_group(const struct status_view *view);

const char *status_transform(const struct esp_suite *suite, char out[64]);
/* As IOS names it, which omits a key size of 128 bits. */
const char *status_transform_ios(const struct esp_suite *suite, char out[64]);
/* Formats a missing address as "0.0.0.0", as IOS does. */
const char *status_addr(const struct addr *addr, char out[ADDR_TEXT_MAX]);
/* The window of counter-based anti-replay, or 0 if that is off. */
uint32_t status_window(const struct status_view *view);
uint64_t status_left_s(uint64_t at_ms, uint64_t now_ms); /* 0 for a past time and for TIME_NEVER */

#endif

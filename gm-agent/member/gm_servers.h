/* gm_servers.h - which key server a round tries next. Servers are identified by their position in
 * addresses->servers, and sets have one bit for each.
 *
 * A server without quorum may offer keys that the majority has deleted. A member that uses it therefore
 * searches for another server, and accepts an outdated offer only if the round finds no newer offer. */
#ifndef GM_AGENT_MEMBER_GM_SERVERS_H
#define GM_AGENT_MEMBER_GM_SERVERS_H

#include "gm-agent/member/gm_schedule.h"

enum {
    GM_NO_SERVER = GM_SERVER_MAX,
    GM_SERVER_RECENT_MS = 60000,    /* how long a timeout, liveness hint or rekey affects the order */
    GM_SEARCH_RETRY_MS = 30000,     /* after a search for a server with quorum that reached no server */
    GM_NO_QUORUM_RETRY_MS = 120000, /* after a search in which every server lacked a quorum */
};

struct gm_servers {
    const struct gm_env *env;
    const struct gm_schedule *schedule;
    size_t current;          /* the server of the latest attempt; server_count after a failed round */
    struct endpoint address; /* its address when that attempt started; DNS may change the list */
    uint64_t started_ms;
    uint32_t tried;      /* in this round */
    uint32_t retried;    /* given another attempt in this round */
    uint32_t replaced;   /* refused at their latest attempt, as part of a replaced cluster */
    uint32_t distrusted; /* whose certificate the member rejected at their latest failed attempt */
    bool sa_replaced;    /* The server of the current IKE SA was refused since that began. */
    uint32_t preferred;  /* the server whose answer made a registration necessary */
    uint64_t silent_ms[GM_SERVER_MAX];     /* when each last failed to respond; 0 if it has responded since */
    enum agent_stuck stuck[GM_SERVER_MAX]; /* Why the latest failed attempt with each server failed. */
    struct endpoint hint_from;             /* the unauthenticated source of the latest liveness hint */
    uint64_t hint_ms;
    uint32_t without_quorum; /* the servers that have reported no quorum during the current search */
    uint64_t next_search_ms; /* No search starts earlier. */
    /* The fallback is the least outdated server of this round. */
    enum { FALLBACK_NONE, FALLBACK_KNOWN, FALLBACK_IN_USE } fallback;
    size_t fallback_server;
    uint32_t fallback_seq;
};

/* Formats a server for messages: its address, and its port unless that is the standard one. Returns out. */
const char *gm_server_format(const struct endpoint *server, char out[ADDR_TEXT_MAX]);

/* These return a position, or GM_NO_SERVER. gm_servers_find_host ignores the port. */
size_t gm_servers_find(const struct gm_servers *servers, const struct endpoint *server);
size_t gm_servers_find_host(const struct gm_servers *servers, const struct addr *host);
size_t gm_servers_best(const struct gm_servers *servers, uint32_t excluded);
/* True if the latest failed attempt with any server ended in that way. */
bool gm_servers_any_stuck(const struct gm_servers *servers, enum agent_stuck stuck);

/* Selects the first server of a round. There must be one that is not excluded. */
void gm_servers_start_round(struct gm_servers *servers, uint32_t excluded);
void gm_servers_allow_retry(struct gm_servers *servers, size_t server); /* in this round */
/* Selects the next server after a failed attempt. Returns false if the round is over. */
bool gm_servers_advance(struct gm_servers *servers, enum gm_phase phase);
/* Records an outdated offer. Returns true if it should be accepted, as the round can find no newer one. */
bool gm_servers_note_outdated(struct gm_servers *servers, uint32_t seq);
/* Records that the server has no quorum. Returns true if another server should be tried now. */
bool gm_servers_note_no_quorum(struct gm_servers *servers, const struct endpoint *server);
void gm_servers_end_search(struct gm_servers *servers, uint64_t next_search_ms);
void gm_servers_note_silent(struct gm_servers *servers, const struct endpoint *server);
void gm_servers_note_hint(struct gm_servers *servers, size_t server);
/* Makes the next round start with that server. NULL ends the preference. */
void gm_servers_prefer(struct gm_servers *servers, const struct endpoint *server);

#endif

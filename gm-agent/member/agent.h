/* agent.h - the group member's protocol logic. Start reading gm-agent/member here.
 *
 * A member registers with a key server to obtain the group's policy and keys, and rekeys then keep them
 * current. Its status reports reveal lost rekeys and dead servers. It registers again only for the reasons in
 * gm_schedule.h, and keeps using its keys until they expire, even if every registration fails.
 *
 * An attempt is the exchange with one key server, and an offer is the policy and keys that it fetches. A
 * round makes attempts with one server after another until one succeeds. An in-band rekey arrives over the
 * member's G-IKEv2 SA instead of under the KEK. If the primary gets no acknowledgement for one, it sends a
 * liveness hint, an unauthenticated datagram that prompts the member to check its server. A successor is a
 * cluster that has replaced another by a restore or recovery, and its lineage lists its predecessors.
 * Pseudotime is the group's clock for time-based anti-replay. trail() writes to the event trace.
 *
 * agent_step turns an event into effects. Apart from logging, the module performs no I/O and reads no clock.
 * A component's struct starts with pointers to the earlier components that it uses. Only the procedures,
 * handover and agent.c modify the agent as a whole. Each file calls only those listed before it:
 *
 *   helpers      key_times, time_mark, gm_addresses, learned, exemptions, echo_probe, probe_burst,
 *                agent_condition, gm_env
 *   components   gm_phase, gm_reports, gm_keys, gm_time, time_notices, gm_ike*, gm_schedule, gm_servers,
 *                gm_succession, gm_path_check, gm_paths
 *   queries      agent_status, agent_health
 *   restarts     handover
 *   procedures   gm_round: registrations; gm_reporter: reports and their answers; gm_rekey: rekeys
 *   dispatch     agent */
#ifndef GM_AGENT_MEMBER_AGENT_H
#define GM_AGENT_MEMBER_AGENT_H

#include "gm-agent/member/exemptions.h"
#include "gm-agent/member/gm_paths.h"
#include "gm-agent/member/gm_rekey.h"
#include "gm-agent/member/gm_servers.h"
#include "gm-agent/member/gm_succession.h"
#include "gm-agent/member/gm_time.h"

enum {
    AGENT_APPLY_RETRY_MS = 5000,  /* after the data path has rejected an update */
    AGENT_NETWORK_WAIT_MS = 500,  /* after a network change, because a link comes up before its routes */
    AGENT_LOSS_SHOWN_MS = 180000, /* how long one lost rekey or acknowledgement is shown */
    AGENT_SETTLE_MS = 10000,      /* A condition that ends sooner, as in a group reset, causes no report. */
    AGENT_SERVERS_TEXT_MAX = 160,
};

/* Why deleting the keys may interrupt traffic for longer than one registration. */
enum clear_risk {
    CLEAR_SAFE,
    CLEAR_NO_ANSWER, /* It may yet arrive. */
    CLEAR_NO_QUORUM,
    CLEAR_CANNOT_REGISTER,
    CLEAR_UNVERIFIABLE, /* The key server accepts no reports. */
};

/* The result of applying the keys and policy to the data path. */
struct agent_datapath {
    bool failed;
    bool sids_exhausted; /* The update failed because all sender IDs were used. */
    char why[AGENT_WHY_MAX];
    uint64_t retry_ms;
    const char *obstacle;   /* why the router does not forward although it has the keys, or NULL */
    uint32_t registrations; /* stats.registrations at the latest success */
};

/* AGENT_CONDITION_COUNT stands for no condition. */
struct agent_health {
    struct held_condition host;     /* the worst that the event loop has found */
    struct covered_session covered; /* likewise */
    enum agent_condition reported;  /* in the latest report */
    uint64_t report_ms;             /* when a change is reported if it lasts, or TIME_NEVER */
};

struct agent {
    const struct gm_config *config;
    struct gm_addresses addresses;
    struct gm_env env;
    enum gm_phase phase;
    struct gm_reports reports;
    struct gm_keys keys;
    struct gm_time time;
    struct time_notices notices;
    struct gm_ike ike;
    struct gm_schedule schedule;
    struct gm_servers servers;
    struct gm_succession succession;
    struct gm_paths paths;
    struct gm_rekey rekey;
    struct agent_datapath datapath;
    struct agent_health health;
    struct learned learned;
    struct exemptions exemptions; /* as of the latest effects.apply */
    struct agent_stats stats;
};

/* config and rng must outlive the agent, which must not be moved. */
void agent_init(struct agent *agent, const struct gm_config *config, const struct rng *rng,
                gm_policy_check *check);
void agent_close(struct agent *agent);
/* Overwrites *out. The caller owns any job in it. */
void agent_step(struct agent *agent, const struct agent_event *event, uint64_t now_ms,
                struct agent_effects *out);

/* True if the member must register again and a key server has refused it. It may still hold keys. */
bool agent_is_rejected(const struct agent *agent);
/* True if the latest round failed, and a key server refused the member or most rejected its credentials. */
bool agent_is_denied(const struct agent *agent);
/* True if the round in progress has rejected an outdated offer, which its server counts as a registration. */
bool agent_has_rejected_offer(const struct agent *agent);
/* True if the member cannot send, because the outbound TEK's AES-GCM counter ended with an earlier agent. */
bool agent_lost_counter(const struct agent *agent);
/* Returns the monotonic time at which the member's keys run out if it reaches no key server, or 0 if it cannot
 * send now. */
uint64_t agent_traffic_stops_ms(const struct agent *agent, uint64_t now_ms);
/* True if the member is not registered and no key server responds. */
bool agent_waits_for_server(const struct agent *agent);
/* Only an IKE SA and an answer since since_ms count, so first send AGENT_EVENT_CONTACT_CHECK. */
enum clear_risk agent_clear_risk(const struct agent *agent, uint64_t since_ms);
/* True if rekeys arrive over the IKE SA. */
bool agent_is_in_band(const struct agent *agent);
/* True if the member has missed several rekeys in a row, or one recently. */
bool agent_misses_rekeys(const struct agent *agent, uint64_t now_ms);
/* Returns the sequence number of the latest installed rekey, or 0 if rekeys cannot be received. */
uint32_t agent_last_seq(const struct agent *agent);
/* Returns the multicast group to join for rekeys. Its family is 0 if there is none. */
struct endpoint agent_rekey_group(const struct agent *agent);
/* Returns the time until the next registration, or 0 if none is scheduled for a future time. */
uint64_t agent_reregisters_in_ms(const struct agent *agent, uint64_t now_ms);
/* Describes the desired state of the data path. *out borrows from the agent. */
void agent_datapath_state(const struct agent *agent, struct datapath_state *out);
/* Returns the condition of the data path. *why is borrowed, and is empty if the data path works. */
enum report_datapath agent_datapath_report(const struct agent *agent, const char **why);

/* True if the member has valid keys and no key server has refused to renew them. */
bool agent_has_access(const struct agent *agent, uint64_t now_ms);
const char *agent_servers_text(const struct agent *agent, char out[AGENT_SERVERS_TEXT_MAX]);
/* Adds the conditions that follow from the protocol state. */
void agent_conditions(const struct agent *agent, uint64_t now_ms, struct condition_list *out);
/* Returns the worst condition, including the host's, that the current key server should know. */
struct held_condition agent_reportable_condition(const struct agent *agent);

#endif

/* agent_parts.h - between the files of the agent's core. */
#ifndef GM_AGENT_MEMBER_AGENT_PARTS_H
#define GM_AGENT_MEMBER_AGENT_PARTS_H

#include "base/trail/trail.h"
#include "gm-agent/member/agent.h"
#include "gm-agent/member/agent_protocol.h"

/* A number below bound (> 0), for jitter; the middle if there is no randomness. */
uint64_t agent_random(const struct agent *agent, uint64_t bound);
uint32_t agent_random_id(const struct agent *agent); /* never 0 */
void agent_send(struct agent_effects *out, const struct endpoint *to, struct bytes datagram);

/* agent_register.c: rounds over the server list. */
void agent_round_start(struct agent *agent, uint64_t now_ms, struct agent_effects *out);
void agent_round_at(struct agent *agent, uint64_t at_ms, uint64_t now_ms); /* no sooner than the gap allows */
void agent_go_away(struct agent *agent, uint64_t now_ms);
void agent_come_home(struct agent *agent, bool moved, uint64_t now_ms);
/* A round for an SA alone. False: a registration is under way. */
bool agent_greet(struct agent *agent, uint64_t now_ms, struct agent_effects *out);
/* The server of the IKE SA has answered a report. If it has no quorum, this starts a search for one that has. */
void agent_note_quorum(struct agent *agent, bool has_quorum, uint64_t now_ms, struct agent_effects *out);
/* Makes the server of the IKE SA the first to try in the next round. */
void agent_note_request(struct agent *agent);
/* Ends the exchange in progress, if any, without counting it as a failure of the key server. */
void agent_abort_exchange(struct agent *agent, uint64_t now_ms);
/* It did not answer: for a while others are asked first. */
void agent_note_quiet(struct agent *agent, const struct endpoint *server, uint64_t now_ms);
/* How an attempt to register with one server ended. Its description is in agent->reg.why. */
struct attempt_failure {
    err_t reason;
    bool dead; /* The server never answered. */
    bool in_main_mode;
    enum agent_stuck stuck;
};
void agent_attempt_failed(struct agent *agent, const struct attempt_failure *failure, uint64_t now_ms,
                          struct agent_effects *out);
void agent_attempt_done(struct agent *agent, const struct group_policy *policy, uint32_t seq, uint64_t now_ms,
                        struct agent_effects *out);
/* Fails the attempt and returns true if the policy is from a cluster that the member knows to be replaced. */
bool agent_refuse_replaced(struct agent *agent, const struct group_policy *policy, uint64_t now_ms,
                           struct agent_effects *out);
void agent_attempt_close(struct agent *agent);
/* Keeps the IKE SA of the successful attempt. */
void agent_take_sa(struct agent *agent, uint32_t seq, uint64_t now_ms, struct agent_effects *out);
void agent_plan_reregistration(struct agent *agent, uint64_t now_ms);
/* Returns the position in the configured server list, or server_count. */
size_t agent_server_index(const struct agent *agent, const struct addr *addr);

/* agent_behind.c. Something is missing that the next rekey will not bring: a registration is owed, at a
 * random moment of spread_ms, and says why in the log. cured_by: the push with that number makes it needless;
 * 0: none does. */
void agent_owe(struct agent *agent, uint32_t cured_by, uint64_t spread_ms, uint64_t now_ms,
               const char *format, ...) PRINTF_LIKE(5, 6);
bool agent_owes(struct agent *agent);
/* What is owed waits no longer than that any more. */
void agent_owe_soon(struct agent *agent, uint64_t spread_ms, uint64_t now_ms);
/* Plans a registration for new sender IDs, unless one is planned already. */
void agent_owe_sids(struct agent *agent, uint64_t now_ms);
/* A registration is done that began at started_ms; 0: a rekey overtook its answer, of which nothing was taken. If it is older than the debt,
 * another follows. */
void agent_owed_paid(struct agent *agent, uint64_t started_ms, uint64_t now_ms);

/* agent_ask.c. The next report is due then at the latest, if the key server takes any. */
void agent_ask_at(struct agent *agent, uint64_t at_ms);
/* Reports a change of status soon, even if an earlier report still awaits its answer. */
void agent_report_change(struct agent *agent, uint64_t now_ms);
void agent_ask_timer(struct agent *agent, uint64_t now_ms, struct agent_effects *out);
void agent_ask_greeted(struct agent *agent, uint64_t now_ms); /* there is a new phase-1 SA */
void agent_ask_unheard(struct agent *agent, uint64_t now_ms); /* nobody made one with us */
void agent_ask_answer(struct agent *agent, struct bytes data, uint64_t now_ms, struct agent_effects *out);
/* Anybody can have made it: what says that this member is behind. */
void agent_hint(struct agent *agent, uint32_t lacks_spi, uint64_t now_ms, const char *what);
/* The primary misses our acknowledgement, so the server of our IKE SA may be dead or cut off. */
void agent_ask_prompted(struct agent *agent, uint64_t now_ms);
/* Makes the sender of a liveness hint the next server to try, and ends a back-off. */
void agent_note_prompt(struct agent *agent, const struct addr *from, uint64_t now_ms);
enum { AGENT_PROMPTED_SPI = 1 }; /* ask.lacks_spi from then until a server answers */
void agent_network(struct agent *agent, uint64_t now_ms);
/* For show and for the next report. */
void agent_note_failure(struct agent *agent, const char *format, ...) PRINTF_LIKE(2, 3);

/* agent_succession.c. Records the cluster with which the member has registered. */
void agent_take_lineage(struct agent *agent, const struct group_policy *policy, uint64_t now_ms);
/* True for the rekey of a restored cluster that is not among the key servers. Its signature is valid. */
bool agent_is_rehearsal_rekey(const struct agent *agent, const struct addr *from, uint32_t seq);
/* Others use keys that this member lacks, so it queries its key servers soon. */
void agent_suspect_successor(struct agent *agent, uint64_t now_ms);
void agent_query_timer(struct agent *agent, uint64_t now_ms, struct agent_effects *out);
/* Returns false if the datagram is of another exchange type. */
bool agent_on_query_reply(struct agent *agent, const struct endpoint *from, struct bytes datagram,
                          uint64_t now_ms);

/* agent_keys.c. True if the registration in progress is known to be with the same cluster as the last one. */
bool agent_is_same_cluster(const struct agent *agent, const struct group_policy *policy);
/* Installs the TEKs of a registration, and retires those that it shows to be deleted. */
void agent_keys_registered(struct agent *agent, const struct group_policy *policy, uint32_t seq,
                           bool same_cluster, uint64_t now_ms);
/* Adds delays and a request for a report to a rekey from a Quorate server whose group omits the GAP payload. */
void agent_supply_delays(const struct agent *agent, struct push_received *message, uint64_t now_ms);
/* Call it after the TEKs of a rekey have been added. */
void agent_keys_pushed(struct agent *agent, const struct push_received *message, uint64_t now_ms);
uint64_t agent_deleted_keep_ms(const struct agent *agent);
/* A random delay for a report that the whole group may send at once. */
uint64_t agent_report_jitter_ms(const struct agent *agent);
/* installed: the data path has the keys. Otherwise the status has no proof, and confirms nothing. */
struct key_status agent_key_status(const struct agent *agent, bool installed, uint64_t now_ms);
void agent_follow_directive(struct agent *agent, const struct key_directive *directive, uint64_t now_ms,
                            struct agent_effects *out);

/* agent_time.c. Call it before the policy's TEKs are installed. pushed: it came in a rekey, which may be old. */
void agent_take_time(struct agent *agent, const struct group_policy *policy, bool pushed, uint64_t now_ms);
/* A held key is released without an answer from the key server once this member or another one sends with it. */
void agent_time_need_key(struct agent *agent, uint32_t spi, struct agent_effects *out);
/* These run at the start, to restore the time from the state file, and after each event, to keep that current. */
void agent_time_start(struct agent *agent);
void agent_time_settle(struct agent *agent, uint64_t now_ms, struct agent_effects *out);
struct report_time agent_time_report(const struct agent *agent, uint64_t now_ms);
void agent_time_answer(struct agent *agent, const struct report_answer *answer, uint64_t now_ms,
                       struct agent_effects *out);
void agent_time_hint(struct agent *agent, uint64_t now_ms);

/* agent_rekey.c: pushes. */
/* datagram: that of the event, without a marker. */
void agent_on_push(struct agent *agent, const struct agent_event *event, struct bytes datagram,
                   uint64_t now_ms, struct agent_effects *out);
/* Installs an in-band rekey, unless it already has a reason to be refused. Returns that reason, or NULL. */
const char *agent_on_in_band(struct agent *agent, struct push_received *message, const char *why,
                             uint64_t now_ms, struct agent_effects *out);
/* How long a registration may be delayed when the key server asks many members at once. */
uint64_t agent_spread_ms(const struct agent *agent, bool by_group, uint64_t now_ms);
void agent_ack_flush(struct agent *agent, uint64_t now_ms, struct agent_effects *out);
/* The policy's selectors and delays become ours. False, with why: it cannot be used. */
bool agent_policy_usable(const struct agent *agent, const struct group_policy *policy, const char **why);
/* It was not usable. What it protects of IPv6 must not go out in clear under the keys that stay. */
void agent_note_refused(struct agent *agent, const struct group_policy *policy, struct agent_effects *out);
void agent_take_policy(struct agent *agent, const struct group_policy *policy, bool pushed, uint64_t now_ms);
/* Sends and receives by keys that count, and has no sender id for them. */
bool agent_lacks_sid(const struct agent *agent);
/* Tells the key server why its policy cannot be used. */
void agent_tell_refusal(struct agent *agent, enum agent_notice notice, const char *why, uint64_t now_ms,
                        struct agent_effects *out);

#endif

/* health.h - the one place that decides what is healthy. ksctl, REST, metrics, alerts and the web UI show its
 * results. Every verdict has a state, a reason and the time of its evidence; without evidence the state is unknown.
 *
 * A struct health belongs to one request on an HTTP thread. All times are cluster time. */
#ifndef API_HEALTH_HEALTH_H
#define API_HEALTH_HEALTH_H

#include <jansson.h>
#include <stdio.h>

#include "api/http/http_server.h"
#include "api/view/warning.h"
#include "cluster/keys/timeline.h"
#include "storage/record_absence.h"
#include "storage/record_upstream.h"

/* From best to worst. */
enum health_state : uint8_t {
    HEALTH_HEALTHY,
    HEALTH_INACTIVE, /* A router is not protected, as the operator intends. It raises no alarm. */
    HEALTH_UNKNOWN,
    HEALTH_DEGRADED,
    HEALTH_FAILED,
    HEALTH_STATE_COUNT
};

enum health_cause : uint8_t {
#define CAUSE(id, ...) CAUSE_##id,
#include "api/health/cause.def"
#undef CAUSE
    CAUSE_NONE
};

/* What is known beyond the cause, and changes the remedy. */
enum health_detail {
    DETAIL_NONE,
    DETAIL_ENROLLED,
    DETAIL_THIRD_PARTY,
    DETAIL_HALF_OPEN,
    DETAIL_CERTIFICATE,
    DETAIL_REVOKED,
    DETAIL_NO_PPK,
    DETAIL_REPORTING, /* Its agent is in contact. */
    DETAIL_FAILS_OPEN,
    DETAIL_NO_QUORUM,
    DETAIL_UNLISTED, /* It is not in the branch list. */
};

enum { HEALTH_REASON_MAX = 200 };

struct health_verdict {
    enum health_state state;
    enum health_cause cause; /* CAUSE_NONE if healthy, or unknown because the member never reports. */
    enum health_detail detail;
    uint64_t since_ms; /* 0: not known. */
    uint64_t evidence_ms;
    uint64_t contact_ms;  /* a member's latest registration, report or acknowledgement */
    uint64_t keys_ms;     /* If it lacks a rekey despite contact_ms, when it last got keys; else 0. */
    bool lacks_mode;      /* It has an agent, which is not known to run in the group's mode. */
    bool drops_cleartext; /* Its running agent last reported encrypt mode. */
    struct covered_session covered; /* from the last report of its running agent */
    const struct path_site *site;   /* if the probes of that site have revealed the problem */
    char reason[HEALTH_REASON_MAX];
};

/* Whom a verdict is about. */
struct health_subject {
    const struct identity *identity; /* NULL: known only by its address. */
    struct addr address;
    struct bytes site;
    const char *server;                /* the name of a key server, or NULL */
    bool is_self;                      /* It is this key server. */
    const struct path_site *from, *to; /* the ends of a path, or NULL */
};

/* What a group requires of its members now. */
struct health_terms {
    enum group_mode mode;
    uint32_t seq;      /* A member that registered before this rekey has no key that the others send with. */
    uint64_t since_ms; /* since when; 0: not known */
    uint64_t stop_ms;  /* when its traffic stops without a further rekey; 0: it has no key, or not known */
    bool follows;      /* External key servers decide when its TEKs are renewed. */
    uint64_t rekey_ms; /* when its latest rekey began; 0: not known */
    bool omits_acks;   /* GDOI members are not asked to acknowledge rekeys. */
    bool has_anti_replay;
    struct timeline timeline; /* borrows from the group's record */
};

/* The rows that describe a group's keys. All but the first may be NULL. */
struct health_keys {
    const struct group_record *group;
    const struct keys_record *keys;
    const struct rekey_record *latest_rekey;
    const struct upstream_record *upstream;
};

struct health_evidence {
    const struct member_record *member;
    const struct member_status *report; /* NULL: none. Its heard_ms is from health_last_report_ms. */
    uint64_t acked_ms;                  /* the last rekey that it acknowledged; 0: none, or not known */
    uint64_t missed_ms, missed_done_ms; /* the start and end of the first rekey of missed_in_row; likewise */
    uint64_t lacked_ms, held_ms; /* the start of the rekey of member_lacked_seq, and of the one before */
};

/* Why an expected router is neither a member nor absent. */
enum unconnected {
    UNCONNECTED_NOT_ENROLLED,
    UNCONNECTED_NOT_REGISTERED,
    UNCONNECTED_ENROLLED,
    UNCONNECTED_BARRED
};

struct health_counts {
    uint32_t states[HEALTH_STATE_COUNT];
    uint32_t attention, never_connected;
};

struct health;
struct problem_log;

/* Judges the key servers and reads recent registration attempts. only: limits members and attempts to one
 * address; may be NULL. Returns NULL if there is no memory. */
struct health *health_open(const struct api_options *server, const struct addr *only);
/* The same, and passes every verdict to the log. */
struct health *health_open_logged(const struct api_options *server, const struct addr *only,
                                  struct problem_log *log);
void health_free(struct health *health);
uint64_t health_now_ms(const struct health *health);
bool health_has_quorum(const struct health *health);
const struct path_map *health_path_map(const struct health *health); /* may be NULL */

/* Call before any router is judged. The transaction must stay open until the results are rendered. */
void health_use_store(struct health *health, struct store_txn *txn);
/* Returns when, on the report clock, a member last sent this stored status to any server. */
uint64_t health_last_report_ms(struct health *health, const struct member_status *status);
struct health_terms health_terms_of(const struct health *health, const struct health_keys *rows);

/* A router is a member of a group, absent from it, or has not connected to any. */
void health_judge_member(struct health *health, const struct health_terms *terms,
                         const struct health_evidence *evidence, struct health_verdict *out);
void health_judge_absent(struct health *health, const struct absence_record *absence, bool is_provisioned,
                         struct health_verdict *out);
/* Changes the verdict of a member entry that no router uses any more. */
void health_judge_superseded(struct health_verdict *verdict);
void health_name_successor(struct health_verdict *verdict,
                           const struct identity *successor); /* in its reason */
/* address has family 0 if the router is known only by its name. modified_ms is when its branch or its
 * enrolment token was last changed. */
void health_judge_unconnected(struct health *health, const struct addr *address, enum unconnected why,
                              uint64_t modified_ms, struct health_verdict *out);

/* To build a report, add the groups and the routers, and then the peers that failed to become members. The
 * functions without a group parameter refer to the group that was added last. Groups are numbered from 0. */
void health_add_group(struct health *health, const struct group_record *group,
                      const struct health_terms *terms);
void health_add_postponed_reset(struct health *health, enum obstacle obstacle); /* ignores OBSTACLE_NONE */
void health_add_member(struct health *health, size_t group, const struct health_subject *subject,
                       const struct health_verdict *verdict); /* present or absent */
void health_add_unconnected(struct health *health, const struct health_subject *subject,
                            const struct health_verdict *verdict);
/* Adds a branch that is recorded for the group but has never joined it. It delays a rollout. */
void health_add_expected(struct health *health, size_t group, const struct identity *identity,
                         bool must_enrol);
/* Counts the checks that are switched off for a present member. status is NULL if it has no report. */
void health_count_silenced(struct health *health, size_t group, const struct member_record *member,
                           const struct member_status *status);
/* Adds what the probes and interfaces of a present member mean for the start of encryption. status is NULL if it has no report. */
void health_add_readiness(struct health *health, size_t group, const struct member_record *member,
                          const struct member_status *status);
/* Call after all of the group's routers have been added. Until then, its record must remain valid. */
void health_finish_group(struct health *health, size_t group);
/* Counts a router once, with the worst of its verdicts. */
void health_count_branch(struct health *health, const struct addr *address, enum health_state state,
                         enum health_cause cause);
/* Counts the site of the router at this address. Returns false if the report leaves that router out. */
bool health_count_site(struct health *health, const struct addr *address, bool is_verified);
/* Adds a holder of the group's keys whose certificate is on a CRL of that trust anchor. */
void health_add_listed(struct health *health, const struct health_subject *subject, const char *anchor);
/* Adds a problem with a router's credential, which leaves the router's own verdict unchanged. */
constexpr size_t HEALTH_NO_GROUP = SIZE_MAX;
void health_add_credential(struct health *health, size_t group, const struct health_subject *subject,
                           enum health_cause cause, const char *reason);
/* Whether the next such problem needs a reason. Most of a large fleet is only counted. */
bool health_wants_reason(const struct health *health, size_t group, enum health_cause cause);
void health_add_attempts(struct health *health);
/* Returns the address from which a provisioned branch authenticates but fails to register; family 0 if there is none. */
struct addr health_attempt_address(const struct health *health, const struct identity *branch);
/* Adds notes about the server lists of the members that were judged since the last call. */
void health_add_server_list_warnings(struct health *health, const char *group);
/* The same for the members that lack a site address. */
void health_add_site_address_warnings(struct health *health, const char *group);
/* Adds the notes about backups and API credentials. Call it after all routers have been counted. */
void health_add_upkeep_notes(struct health *health);
/* Adds a note that does not affect the state. group is empty if it concerns the cluster. Takes the reference to text. */
void health_add_warning(struct health *health, const char *group, enum warning code, json_t *text);

/* Counts the broken and limited paths to and from a member's site. They need not affect its verdict. */
unsigned health_faulty_paths(const struct health *health, uint32_t group_id, const struct site *reported);

/* These return NULL if there is no memory. */
json_t *health_report_json(const struct health *health);
json_t *health_rollouts_json(const struct health *health);               /* by the name of the group */
json_t *health_troubles_json(const struct health *health, size_t group); /* the problems of its routers */
json_t *health_verdict_json(const struct health *health, const struct health_verdict *verdict,
                            const struct addr *address);
bool health_put_metrics(const struct health *health, FILE *out); /* false: the report is incomplete. */

void health_counts_add(struct health_counts *counts, enum health_state state, enum health_cause cause);
json_t *health_counts_json(const struct health_counts *counts);

/* True if the verdict affects the overall state. A member that never reports is unknown without a cause. */
bool health_needs_attention(enum health_state state, enum health_cause cause);
bool health_is_quiet(const struct health_verdict *verdict);             /* The member has fallen silent. */
unsigned health_rank(enum health_state state, enum health_cause cause); /* higher is worse */
const char *health_state_name(enum health_state state);
const char *health_cause_name(enum health_cause cause);
enum health_cause health_cause_find(const char *name); /* CAUSE_NONE if there is none. */

#endif

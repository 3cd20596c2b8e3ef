/* health.h - the one place that decides what is healthy. ksctl, REST, metrics, alerts and the web UI show its
 * results. Every verdict has a state, a reason and the time of its evidence; without evidence the state is unknown.
 *
 * A struct health belongs to one request on an HTTP thread. All times are cluster time. */
#ifndef API_HEALTH_HEALTH_H
#define API_HEALTH_HEALTH_H

#include <jansson.h>
#include <stdio.h>

#include "api/http/http_server.h"

enum health_state { HEALTH_HEALTHY, HEALTH_UNKNOWN, HEALTH_DEGRADED, HEALTH_FAILED, HEALTH_STATE_COUNT };

enum health_cause {
#define CAUSE(id, ...) CAUSE_##id,
#include "api/health/cause.def"
#undef CAUSE
    CAUSE_NONE
};

enum { HEALTH_REASON_MAX = 200 };

struct health_verdict {
    enum health_state state;
    enum health_cause cause; /* CAUSE_NONE if healthy, or unknown because the member never reports. */
    uint64_t since_ms;       /* 0: not known. */
    uint32_t since_seq;      /* If not 0, the caller may set since_ms to the time of this rekey. */
    uint64_t evidence_ms;
    char reason[HEALTH_REASON_MAX];
};

/* Whom a verdict is about. */
struct health_subject {
    const struct identity *identity; /* NULL: known only by its address. */
    struct addr address;
    struct bytes site;
    const char *server; /* the name of a key server, or NULL */
};

struct health;

/* Judges the key servers and reads recent registration attempts. only: limits members and attempts to one
 * address; may be NULL. Returns NULL if there is no memory. */
struct health *health_open(const struct api_options *server, const struct addr *only);
void health_free(struct health *health);

/* Returns the calendar time at which a member last sent this stored status, to any server. */
uint64_t health_last_report_ms(const struct health *health, struct store_txn *txn,
                               const struct member_status *status);
/* told is the member's last report, or NULL. */
void health_judge_member(struct health *health, const struct member_record *member,
                         const struct member_status *told, struct health_verdict *out);
/* Judges a branch that was a member until left_ms. */
void health_judge_absent(struct health *health, const struct addr *address, uint64_t left_ms,
                         struct health_verdict *out);

/* To build a report, add each group followed by its members, and then the peers that failed to become members. */
void health_add_group(struct health *health, const struct group_record *group);
void health_add_postponed_reset(struct health *health, enum obstacle obstacle); /* ignores OBSTACLE_NONE */
void health_add_member(struct health *health, const struct health_subject *subject,
                       const struct health_verdict *verdict);
/* Adds a holder of the group's keys whose certificate is on a CRL of that trust anchor. */
void health_add_listed(struct health *health, const struct health_subject *subject, const char *anchor);
void health_add_attempts(struct health *health);
/* Adds notes about the server lists of the members that were judged since the last call. */
void health_add_server_list_warnings(struct health *health, const char *group);
/* Adds a note that does not affect the state. Takes the reference to text. */
void health_add_warning(struct health *health, const char *group, const char *code, json_t *text);

/* These return NULL if there is no memory. */
json_t *health_report_json(const struct health *health);
json_t *
health_troubles_json(const struct health *health); /* The member problems of the group that was added last. */
json_t *health_verdict_json(const struct health *health, const struct health_verdict *verdict);
bool health_put_metrics(const struct health *health, FILE *out); /* false: the report is incomplete. */

const char *health_cause_name(enum health_cause cause);
enum health_cause health_cause_find(const char *name); /* CAUSE_NONE if there is none. */

#endif

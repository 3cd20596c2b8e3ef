/* health_internal.h - the evidence and the tallies of one health report. */
#ifndef API_HEALTH_HEALTH_INTERNAL_H
#define API_HEALTH_HEALTH_INTERNAL_H

#include "api/health/health.h"
#include "cluster/cluster_status.h"
#include "cluster/paths/path_map.h"
#include "cluster/state/known_servers.h"
#include "cluster/state/ks_report_time.h"

enum { HEALTH_EXAMPLE_MAX = 3 };

enum health_scope {
    SCOPE_SERVER,
    SCOPE_GROUP,
    SCOPE_CREDENTIAL,
    SCOPE_PATH,
    SCOPE_REGISTRATION,
    SCOPE_MEMBER
};

/* The steps of "explain" that concern a router, in their order. */
enum health_step {
    STEP_NONE,
    STEP_REACHABLE,
    STEP_KEYS,
    STEP_PHASE1,
    STEP_REGISTERED,
    STEP_POLICY,
    STEP_DATAPATH,
    STEP_REKEYED,
    STEP_ACKNOWLEDGED,
    STEP_CLOCK,
    STEP_TRAFFIC,
    STEP_COUNT
};

struct cause_info {
    const char *name;
    enum health_scope scope;
    enum health_state state;
    enum health_step step;
    const char *summary, *remedy;
};
extern const struct cause_info health_causes[CAUSE_NONE + 1];

/* Everyone in one group with the same cause. */
struct health_problem {
    uint32_t count;
    uint64_t since_ms, evidence_ms; /* The earliest onset, and the latest evidence. */
    struct prefix network; /* The smallest one that contains them all. Its address is that of the first. */
    unsigned details;      /* one bit for each enum health_detail */
    json_t *examples;
};

/* The branches that delay a change of the group's mode, towards encryption and away from it. */
struct rollout {
    enum group_mode mode;
    bool sends_cleartext; /* The group, or one of its members, has yet to start encrypting. */
    uint32_t members;     /* with a data path, present or absent */
    struct rollout_waiting {
        uint32_t count;
        char first[80 + HEALTH_REASON_MAX]; /* its name and the reason */
    } forward, back, covered;               /* The last have a routing session that the ACL covers. */
    /* In receive-only mode, the branches whose probes are lost, have no result yet, or are not exchanged at all. */
    struct rollout_waiting lost, pending, unprobed, alone;
};

struct health_group {
    char name[GROUP_NAME_MAX];
    uint64_t tek_remaining_s, kek_remaining_s;
    uint64_t stop_ms; /* as in health_terms */
    uint32_t id, reserve_s, replay_window_ms;
    uint32_t cut_off; /* the members whose keys determine stop_ms because they reach no server, or 0 */
    const struct group_record *record; /* borrowed until health_finish_group */
    const struct timeline *timeline;   /* likewise */
    /* The members that the servers no longer hear, by how many of the record's TEKs existed at the last contact. */
    struct unheard {
        uint32_t count;
        uint32_t long_gone;  /* those that have departed, and whose keys have expired */
        uint64_t contact_ms; /* the latest */
    } unheard[GROUP_TEK_MAX + 1];
    uint32_t members[HEALTH_STATE_COUNT];
    struct health_problem problems[CAUSE_NONE];
    struct rollout rollout;
    struct silenced { /* Accepted paths, and the members for which each check is switched off. */
        uint32_t paths, group_probes, branch_probes, acks;
        char first_branch[ID_TEXT_MAX]; /* of branch_probes */
    } silenced;
};

/* An address that keeps failing to register. */
struct health_attempt {
    struct addr address;
    uint64_t branch_tag;
    bool attributed;  /* A member's verdict covers it. */
    bool is_outdated; /* A member has registered from its address since. */
    bool is_removed;  /* An operator or a CA has ended its access. */
    struct health_verdict verdict;
};

struct health_server {
    char name[SERVER_LABEL_MAX];
    struct addr address;
    const uint8_t *id; /* points into the same struct health */
    bool self;
    int64_t clock_ahead_ms;
    struct health_verdict worst;
    bool has_cause[CAUSE_NONE];
};

struct health {
    const struct api_options *options;
    struct problem_log *log; /* may be NULL */
    struct store_txn *txn;   /* NULL on a server without a cluster */
    uint64_t now_ms;
    struct addr only;
    struct api_health server;
    struct api_cluster cluster;
    struct path_map *paths; /* may be NULL */
    struct health_server servers[KS_NODE_MAX + 1];
    size_t server_count;
    unsigned failures_tolerated; /* of key servers, beyond those that have failed already */
    bool host_failure_tolerated; /* Any one host can fail, with all the key servers that run on it. */
    size_t attempt_count;
    const struct health_attempt *tagged[API_OBSERVATION_MAX]; /* the latest for each tag, sorted by tag */
    size_t tagged_count;
    bool awaits_named_branch;                  /* A branch has yet to connect, from an unknown address. */
    bool has_removals;                         /* attempts_find_removals has run. */
    uint32_t unlisted_count;                   /* the attempts that are problems of their own */
    struct health_group groups[1 + GROUP_MAX]; /* The first holds problems that belong to no group. */
    size_t group_count;
    struct current_servers current;                        /* empty without a quorum */
    struct known_servers_tally known[KNOWN_SERVERS_COUNT]; /* since health_add_server_list_warnings */
    struct unaddressed { /* Members without a site address, since health_add_site_address_warnings. */
        uint32_t count;
        char first[ID_TEXT_MAX];
    } unaddressed[SITE_FAMILIES];
    struct report_time_rows report_times;
    struct health_counts branches;
    uint32_t sites, verified_sites;
    json_t *warnings;
    bool out_of_memory;
    /* These lists are large and mostly empty, so each entry is initialized when it is added. */
    struct api_observations observations;
    struct health_attempt attempts[API_OBSERVATION_MAX]; /* sorted by address */
};

/* cause.c */
void verdict_set(struct health_verdict *verdict, enum health_cause cause, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* tally.c */
void health_tally(struct health *health, struct health_group *group, const struct health_subject *subject,
                  const struct health_verdict *verdict);

/* remedy.c: these return out. The remedy of a problem may contain ADDRESS; that of CAUSE_NONE is empty. */
enum { REMEDY_MAX = 320 };
const char *remedy_for_router(const struct health *health, const struct health_verdict *verdict,
                              const struct addr *address, char out[REMEDY_MAX]);
const char *remedy_for_problem(const struct health *health, enum health_cause cause,
                               const struct health_problem *problem, char out[REMEDY_MAX]);

/* render.c: lists the problems with states from worst down to best. */
json_t *health_problems_json(const struct health *health, enum health_state worst, enum health_state best);

/* paths.c */
void paths_judge_member(const struct health *health, enum group_mode mode,
                        const struct health_evidence *evidence,
                        struct health_verdict *out); /* Replaces the verdict if its site has a worse one. */
void paths_add_problems(struct health *health, struct health_group *group); /* those that no site covers */
void paths_check_address(struct health *health, const struct member_record *member,
                         const struct member_status *status);
/* Adds a member's paths in both directions to counts, by their state. */
void paths_count(const struct health *health, uint32_t group_id, const struct site *reported,
                 unsigned counts[PATH_BROKEN + 1]);

/* rollout_waiting.c */
void rollout_add_member(struct rollout *rollout, const struct identity *identity,
                        const struct health_verdict *verdict);

/* rollout.c */
void rollout_add_notes(struct health *health, const struct health_group *group);
json_t *rollout_json(const struct health_group *group);

/* silenced.c */
void silenced_add_notes(struct health *health, const struct health_group *group);

/* servers.c */
void servers_judge(struct health *health);

/* attempts.c */
void observation_judge(const struct health *health, const struct observation *observation,
                       struct health_verdict *out);
void attempts_read(struct health *health);
/* Returns the failure of an address that keeps failing to register, or NULL. It is reported on its own unless the
 * caller attributes it to a member. */
struct health_attempt *attempts_find(struct health *health, const struct addr *address);
/* Whether it describes registrations that succeed, and so ends with the membership. */
bool attempt_concerns_member(const struct health_attempt *attempt);
/* Whether a bar in one group explains the failure. Any other shows that the router is meant to work elsewhere. */
bool attempt_fits_bar(const struct health_attempt *attempt);
void attempts_find_removals(struct health *health); /* Sets is_removed from the store, once. */
/* Judges a peer that is not in the branch list. Call it after health_add_attempts. */
void attempts_judge_unlisted(struct health *health, const struct addr *address, bool is_barred,
                             struct health_verdict *out);

/* A report can be limited to one address. */
static inline bool is_reported(const struct health *health, const struct addr *address)
{
    return health->only.family == 0 || addr_equal(&health->only, address);
}

static inline uint64_t time_before(const struct health *health, uint64_t age_ms)
{
    return age_ms < health->now_ms ? health->now_ms - age_ms : 0;
}

static inline uint64_t seconds_between(uint64_t from_ms, uint64_t to_ms)
{
    return to_ms > from_ms ? (to_ms - from_ms) / 1000 : 0;
}

/* weakened.c */
void weakened_add_problems(struct health *health, struct health_group *group);

#endif

/* survey.h - reads the store once and judges every router. Every route that shows health is a view of a
 * survey, so they cannot disagree. */
#ifndef API_INVENTORY_SURVEY_H
#define API_INVENTORY_SURVEY_H

#include "api/inventory/member_judge.h"
#include "api/inventory/router_set.h"

struct survey_group {
    struct group_record record;
    struct member_judge judge;
};

struct survey {
    struct store_txn *txn;
    struct health *health;
    struct survey_group *groups[GROUP_MAX]; /* in the order of their IDs */
    size_t group_count;
    uint64_t restored_ms; /* as in ledger_record */
    struct router_set routers;
    struct member_rows *quiet; /* members that have gone quiet, in key order; judged after all others */
    size_t quiet_count, quiet_capacity;
    struct site_lan *lans; /* see verified_sites.h */
    size_t lan_count, lan_capacity;
    struct known_cas *cas; /* NULL until a member has a certificate */
};

/* Fills the set of routers, and adds the groups, routers and failed registrations to health. If only is not NULL, the
 * set has at most the router with that identity, and the report is incomplete. Call survey_close even after
 * an error. E_NO_MEMORY, E_CORRUPT, and the errors of store.h. */
err_t survey_init(struct survey *survey, struct store_txn *txn, struct health *health,
                  const struct identity *only);
/* The same, but reads only the groups and leaves the set of routers empty. */
err_t survey_init_groups(struct survey *survey, struct store_txn *txn, struct health *health);
void survey_close(struct survey *survey);
/* Returns each group's "rollout" object of /v1/health by the group's name, or NULL after an error. Any thread may call it. */
json_t *survey_rollouts(const struct api_options *server);

enum router_origin { ORIGIN_PROVISIONED, ORIGIN_ENROLLED, ORIGIN_POLICY };

/* A router's settings. Unless it is provisioned, they are derived from its key or its registrations. */
struct router_settings {
    enum router_origin origin;
    struct branch_record branch;
    bool has_key;
    uint32_t enrolled_in; /* the group of its latest enrolment token, or 0 */
    bool is_barred;       /* from one of its groups */
};
void survey_read_settings(const struct survey *survey, const struct router *router,
                          struct router_settings *out);
/* Whether those settings include the group. Every router is in group 0. */
bool survey_is_in_group(const struct survey *survey, const struct router *router, uint32_t group_id);

/* The registration on which a router's verdict rests. */
struct router_registration {
    struct identity identity; /* len 0: it has none */
    enum member_proof proof;
    uint64_t first_ms;
    struct x509_path path; /* zeroed without a certificate */
};
void survey_read_registration(const struct router *router, struct router_registration *out);
/* The identity of a current registration, if the router has one. An absence from another group may have an earlier
 * name, such as that of a replaced certificate. Otherwise as in survey_read_registration. */
struct identity survey_member_identity(const struct survey *survey, const struct router *router);

/* The whole verdict, of which struct router keeps only the state and the cause. */
void survey_judge(struct survey *survey, const struct router *router, struct health_verdict *out);
/* Reads the rows of a router from an earlier survey of the same groups again. Its row_key must still be valid.
 * Returns false if a row is gone or the verdict has changed. */
bool survey_refresh(struct survey *survey, struct router *router);
/* The verdict of one entry in a group's member table, which may be superseded. Requires a survey of all
 * routers. The member's last report is left in *report; returns false if there is none. */
bool survey_judge_member(struct survey *survey, const struct member_record *member,
                         struct status_record *report, struct health_verdict *out);

#endif

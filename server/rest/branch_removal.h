/* branch_removal.h - what the API checks and reports when a router is removed or readmitted. */
#ifndef SERVER_REST_BRANCH_REMOVAL_H
#define SERVER_REST_BRANCH_REMOVAL_H

#include "api/inventory/router_history.h"
#include "server/rest/rest.h"
#include "storage/record_branch.h"

enum { LOOKALIKE_MAX = 8 };

/* Starts zeroed. */
struct branch_removal {
    struct router_history router;
    struct identity survivor; /* a member at its address that the removal does not affect; may be empty */
    struct {
        uint32_t group_id, asked;
    } before[GROUP_MAX]; /* each group's latest key request before the removal */
    size_t before_count;
    /* Members of other groups that report the same host name. Reports are unverified, so these are only named. */
    struct identity lookalikes[LOOKALIKE_MAX];
    size_t lookalike_count;
};

/* HTTP thread. Resolves the identity in the path, or puts a problem in op->reply. */
void branch_removal_parse(struct branch_removal *removal, struct op *op, struct call *call);
/* Whether the router is removed from all groups. */
bool branch_removal_is_complete(const struct ks_state *state, const struct identity *identity);
/* For a router without a branch row: puts a problem in op->reply if it cannot be removed. */
void branch_removal_check(const struct branch_removal *removal, struct op *op, bool is_enrolled);
/* Notes the state before the removal, and adds the credentials that will remain valid to findings. branch is NULL
 * if the router is neither provisioned nor enrolled. */
void branch_removal_prepare(struct branch_removal *removal, const struct ks_state *state,
                            const struct branch_record *branch, json_t *findings);
/* Adds evictions and access_ends to op->reply. */
void branch_removal_report(const struct branch_removal *removal, struct op *op);
/* Adds the holders that the committed removal has evicted to op->reply, and warnings to its findings. */
void branch_removal_report_evicted(const struct branch_removal *removal, struct op *op,
                                   const struct apply_result *result);

/* After branch_removal_prepare: whether the router may hold the keys of that group. */
bool branch_removal_resets(const struct branch_removal *removal, const struct ks_group *group);

/* Refuses a request that would readmit this removed identity without saying so. */
void branch_readmission_refuse(struct reply *reply, const struct identity *identity);
/* Branches have no history, so an outdated file could give back a group, secret or credential unnoticed. Refuses
 * the edit of an existing branch, and returns true, if it may do that. */
bool branch_readmission_refuse_import(struct reply *reply, const struct branch_record *old,
                                      const struct branch_edit *edit);
/* Adds a notice of the readmission to findings, and the credentials with which the removed router can return. */
void branch_readmission_findings(const struct ks_state *state, const struct identity *identity,
                                 bool by_certificate, bool by_policy_key, json_t *findings);

#endif

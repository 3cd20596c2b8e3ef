/* host_health.h - judges the router and its traffic, which the member's protocol logic cannot see.
 *
 * The event loop takes samples and carries out the effects. An inspection interprets the firewall and the router's
 * settings, and its findings suggest faults. The guard's meter then shows whether traffic passes nevertheless.
 * Pure: no clock, no I/O, no allocation.
 *
 * "unprotected" is disproved by a decrypted packet that is forwarded into the site, or by a protected
 * tunnel packet. "router-blocks" is disproved by protected traffic that is forwarded both ways. Evidence
 * is needed again after a restart, and after a change of the firewall's rules, the ACL or the findings. */
#ifndef GM_AGENT_HEALTH_HOST_HEALTH_H
#define GM_AGENT_HEALTH_HOST_HEALTH_H

#include "gm-agent/health/host_conditions.h"
#include "gm-agent/health/suspicion.h"

/* Starts zeroed. */
struct host_health {
    struct host_evidence evidence;
    struct suspicion unprotected, blocked;

    struct traffic_sample previous; /* of the latest step */
    bool had_access;
    uint64_t received_ms; /* when ESP was last accepted, or 0 */

    struct traffic_sample period_start;
    bool worked; /* The data path had keys at the start of the period. */

    bool inspection_wanted, inspecting;
    bool was_refreshed;     /* since the latest inspection started */
    uint64_t inspected_acl; /* a digest */
    unsigned periods_since_inspection;
    uint64_t rest_until_ms; /* No periodic inspection starts earlier. */
};

struct host_health_effects {
    bool inspect;                /* Start an inspection, and pass its result to host_health_on_inspected. */
    bool meter;                  /* The meter must run. */
    bool report;                 /* The member must be given the next two, because one has changed. */
    struct held_condition worst; /* Its ID is AGENT_CONDITION_COUNT if there is nothing to report. */
    struct covered_session covered;
    uint64_t wake_at_ms; /* The next step is due then. Earlier steps are allowed. */
};

/* passages has a PASSAGE_BIT for each path that the meter has seen since the previous step. It is NULL if the
 * meter does not run. Overwrites *out. */
void host_health_step(struct host_health *health, const struct host_sample *sample, const unsigned *passages,
                      struct host_health_effects *out);
/* These two take effect at the next step. A requested inspection follows any that is in progress. */
void host_health_request_inspection(struct host_health *health);
void host_health_on_inspected(struct host_health *health, const struct finding_list *findings,
                              uint64_t cpu_ms, uint64_t now_ms);
/* Accepts the result of the fast checks. Returns true if it has changed the findings. */
bool host_health_on_refreshed(struct host_health *health, const struct finding_list *findings);
/* Returns each finding once, for the log: when it has become a fault or, with_notes, as soon as a fast check finds
 * it. Returns false if none is left. */
bool host_health_take_unlogged(struct host_health *health, bool with_notes, struct host_finding *out);

/* Lists all conditions of the member, including those of its protocol state. The first is the verdict. */
void host_health_conditions(const struct host_health *health, const struct host_sample *sample,
                            struct condition_list *out);
/* Lists what has been observed since an earlier sample. That may be too brief to affect the verdict. */
void host_health_symptoms(const struct host_health *health, const struct traffic_sample *before,
                          const struct host_sample *sample, struct condition_list *out);

#endif

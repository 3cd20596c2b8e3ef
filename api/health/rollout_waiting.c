/* rollout_waiting.c - counts the branches that delay a change of their group's mode. */
#include <stdio.h>

#include "api/health/health_internal.h"

static void add_waiting(struct rollout_waiting *waiting, const struct identity *identity, const char *reason)
{
    char name[ID_TEXT_MAX];
    if (waiting->count++ == 0)
        snprintf(waiting->first, sizeof(waiting->first), "%.64s (%s)", identity_format(identity, name),
                 reason);
}

void health_add_expected(struct health *health, size_t group, const struct identity *identity,
                         bool must_enrol)
{
    add_waiting(&health->groups[1 + group].rollout.forward, identity,
                must_enrol ? "it has not enrolled; if it never will, use ksctl branch remove"
                           : "it has not registered");
}

void rollout_add_member(struct rollout *rollout, const struct identity *identity,
                        const struct health_verdict *verdict)
{
    const enum health_cause cause = verdict->cause;
    if (cause == CAUSE_NO_DATAPATH)
        return;
    rollout->members++;
    char session[COVERED_SESSION_TEXT_MAX], covered[HEALTH_REASON_MAX];
    if (verdict->covered.protocol != ROUTING_NONE) {
        snprintf(covered, sizeof(covered), "the ACL covers %s",
                 covered_session_format(&verdict->covered, session));
        add_waiting(&rollout->covered, identity, covered);
    }
    if (rollout->mode == GROUP_MODE_ENCRYPT)
        return;
    const bool is_behind = cause == CAUSE_ROLLOUT && verdict->lacks_mode;
    rollout->sends_cleartext |= is_behind || cause == CAUSE_CLEARTEXT;
    if (is_behind || verdict->state == HEALTH_FAILED || cause == CAUSE_NO_REPORT || cause == CAUSE_DEPARTED ||
        cause == CAUSE_OUTDATED_KEYS || cause == CAUSE_NO_REPLIES || cause == CAUSE_CLEARTEXT)
        add_waiting(&rollout->forward, identity, verdict->reason);
    else if (verdict->lacks_mode)
        add_waiting(&rollout->forward, identity, "it has not confirmed the current mode");
    /* Going back is the remedy for a failed rollout, so faults do not delay it. */
    if (verdict->drops_cleartext)
        add_waiting(&rollout->back, identity, "it is still in encrypt mode");
}

/* tally.c - groups verdicts by cause, because an operator repairs a cause rather than a list of members. */
#include <sys/param.h>

#include "api/health/health_internal.h"
#include "api/health/problem_log.h"
#include "api/view/view.h"

static json_t *example_json(const struct health_subject *subject, const struct health_verdict *verdict)
{
    return json_pack("{s:o, s:o, s:s%, s:o, s:s*}", "identity",
                     subject->identity != NULL ? view_identity(subject->identity) : json_null(), "address",
                     subject->address.family != 0 ? view_addr(&subject->address) : json_null(), "site",
                     subject->site.len > 0 ? (const char *)subject->site.data : "", subject->site.len,
                     "detail", view_text(verdict->reason), "server", subject->server);
}

void health_tally(struct health *health, struct health_group *group, const struct health_subject *subject,
                  const struct health_verdict *verdict)
{
    struct health_problem *problem = &group->problems[verdict->cause];
    const struct addr *address = &subject->address;
    if (health->log != NULL)
        problem_log_add(health->log, health, group->name, subject, verdict);
    if (problem->count++ == 0) {
        problem->network = (struct prefix){*address, (uint8_t)(8 * addr_len(address))};
        problem->examples = json_array();
    }
    problem->details |= 1U << verdict->detail;
    while (problem->network.bits > 0 && !prefix_has(&problem->network, address))
        problem->network.bits--;
    if (verdict->since_ms != 0 && (problem->since_ms == 0 || verdict->since_ms < problem->since_ms))
        problem->since_ms = verdict->since_ms;
    if (verdict->evidence_ms > problem->evidence_ms)
        problem->evidence_ms = verdict->evidence_ms;
    if (problem->count <= HEALTH_EXAMPLE_MAX)
        health->out_of_memory |=
            json_array_append_new(problem->examples, example_json(subject, verdict)) != 0;
}

static void note_unheard(struct health_group *group, const struct health_verdict *verdict, uint64_t now_ms)
{
    const enum health_cause cause = verdict->cause;
    if (cause != CAUSE_SILENT && cause != CAUSE_MISSED_RESET && cause != CAUSE_NO_REPORT &&
        cause != CAUSE_UNREACHABLE && cause != CAUSE_ABSENT && cause != CAUSE_DEPARTED)
        return;
    const struct group_record *record = group->record;
    const uint64_t contact_ms = verdict->keys_ms != 0 ? verdict->keys_ms : verdict->contact_ms;
    struct unheard *unheard = group->unheard;
    for (size_t i = 0; i < record->tek_count; i++)
        unheard += record->teks[i].created_ms <= contact_ms;
    unheard->count++;
    unheard->long_gone += cause == CAUSE_DEPARTED &&
                          seconds_between(verdict->contact_ms, now_ms) > record->config.tek_lifetime_s;
    unheard->contact_ms = MAX(unheard->contact_ms, contact_ms);
}

void health_add_member(struct health *health, size_t group, const struct health_subject *subject,
                       const struct health_verdict *verdict)
{
    rollout_add_member(&health->groups[1 + group].rollout, subject->identity, verdict);
    if (!is_reported(health, &subject->address))
        return;
    health->groups[1 + group].members[verdict->state]++;
    note_unheard(&health->groups[1 + group], verdict, health->now_ms);
    if (verdict->cause != CAUSE_NONE)
        health_tally(health, &health->groups[1 + group], subject, verdict);
    else if (health->log != NULL)
        problem_log_add(health->log, health, health->groups[1 + group].name, subject, verdict);
}

void health_add_unconnected(struct health *health, const struct health_subject *subject,
                            const struct health_verdict *verdict)
{
    if (is_reported(health, &subject->address))
        health_tally(health, &health->groups[0], subject, verdict);
}

void health_counts_add(struct health_counts *counts, enum health_state state, enum health_cause cause)
{
    counts->states[state]++;
    counts->attention += health_needs_attention(state, cause);
    counts->never_connected += cause == CAUSE_NEVER_CONNECTED;
}

void health_count_branch(struct health *health, const struct addr *address, enum health_state state,
                         enum health_cause cause)
{
    if (is_reported(health, address))
        health_counts_add(&health->branches, state, cause);
}

bool health_count_site(struct health *health, const struct addr *address, bool is_verified)
{
    if (!is_reported(health, address))
        return false;
    health->sites++;
    health->verified_sites += is_verified;
    return true;
}

void health_add_listed(struct health *health, const struct health_subject *subject, const char *anchor)
{
    char name[ID_TEXT_MAX];
    struct health_verdict verdict = {.evidence_ms = health->now_ms};
    if (!is_reported(health, &subject->address))
        return;
    verdict_set(&verdict, CAUSE_LISTED_CERTIFICATE,
                "a CRL of trust anchor %s lists %s, but another CA key signed it", anchor,
                identity_format(subject->identity, name));
    health_tally(health, &health->groups[health->group_count], subject, &verdict);
}

void health_add_credential(struct health *health, size_t group, const struct health_subject *subject,
                           enum health_cause cause, const char *reason)
{
    struct health_verdict verdict = {.cause = cause, .evidence_ms = health->now_ms};
    if (reason[0] != '\0')
        verdict_set(&verdict, cause, "%s", reason);
    if (is_reported(health, &subject->address))
        health_tally(health, &health->groups[group == HEALTH_NO_GROUP ? 0 : 1 + group], subject, &verdict);
}

bool health_wants_reason(const struct health *health, size_t group, enum health_cause cause)
{
    return health->log != NULL ||
           health->groups[group == HEALTH_NO_GROUP ? 0 : 1 + group].problems[cause].count <
               HEALTH_EXAMPLE_MAX;
}

void health_add_warning(struct health *health, const char *group, enum warning code, json_t *text)
{
    health->out_of_memory |= json_array_append_new(health->warnings, warning_json(group, code, text)) != 0;
}

/* attempts.c - the failed registrations that this server and its peers have observed. */
#include <stdlib.h>

#include "api/health/health_internal.h"

static const enum health_cause causes[OBSERVATION_KIND_COUNT] = {
    [OBSERVED_WRONG_KEY] = CAUSE_WRONG_KEY,
    [OBSERVED_PHASE1] = CAUSE_PHASE1,
    [OBSERVED_SERVER_REJECTED] = CAUSE_SERVER_REJECTED,
    [OBSERVED_REPLY_LOST] = CAUSE_REPLY_LOST,
    [OBSERVED_UNKNOWN_GROUP] = CAUSE_UNKNOWN_GROUP,
    [OBSERVED_UNAUTHORIZED] = CAUSE_UNAUTHORIZED,
    [OBSERVED_PROTOCOL] = CAUSE_PROTOCOL,
    [OBSERVED_NO_CAPACITY] = CAUSE_NO_CAPACITY,
    [OBSERVED_TOO_OLD] = CAUSE_AGENT_TOO_OLD,
    [OBSERVED_UNKNOWN_PEER] = CAUSE_UNKNOWN_PEER,
    [OBSERVED_BARRED] = CAUSE_BARRED,
    [OBSERVED_UPSTREAM] = CAUSE_UPSTREAM,
    [OBSERVED_PEER_CLUSTER] = CAUSE_PEER_CLUSTER,
    [OBSERVED_REPLACED] = CAUSE_REPLACED,
};

static uint64_t observed_at(const struct health *health, uint64_t age_ms)
{
    return time_before(health, age_ms + health->observations.age_ms);
}

void observation_judge(const struct health *health, const struct observation *observation,
                       struct health_verdict *out)
{
    *out = (struct health_verdict){.evidence_ms = observed_at(health, observation->age_ms)};
    verdict_set(out, causes[observation->kind], "%s", observation->text);
    if (health_causes[out->cause].scope == SCOPE_REGISTRATION)
        out->since_ms = observed_at(health, 1000 * (uint64_t)observation->first_s);
}

static int by_address(const void *a, const void *b)
{
    return addr_compare(&((const struct health_attempt *)a)->address,
                        &((const struct health_attempt *)b)->address);
}

/* Several servers may have seen one address fail. The latest failure counts, with the earliest onset. */
static void merge(struct health_verdict *kept, const struct health_verdict *other)
{
    uint64_t since_ms = other->since_ms < kept->since_ms ? other->since_ms : kept->since_ms;
    if (other->evidence_ms > kept->evidence_ms)
        *kept = *other;
    kept->since_ms = since_ms;
}

void attempts_read(struct health *health)
{
    struct health_attempt *attempts = health->attempts;
    size_t count = 0, kept = 0;
    for (size_t i = 0; i < health->observations.count; i++) {
        const struct observation *o = &health->observations.list[i];
        if (health_causes[causes[o->kind]].scope != SCOPE_REGISTRATION ||
            (health->only.family != 0 && !addr_equal(&health->only, &o->address)))
            continue;
        attempts[count].address = o->address;
        observation_judge(health, o, &attempts[count++].verdict);
    }
    qsort(attempts, count, sizeof(*attempts), by_address);
    for (size_t i = 0; i < count; i++) {
        if (kept > 0 && by_address(&attempts[kept - 1], &attempts[i]) == 0)
            merge(&attempts[kept - 1].verdict, &attempts[i].verdict);
        else
            attempts[kept++] = attempts[i];
    }
    health->attempt_count = kept;
}

static int compare_with_address(const void *address, const void *attempt)
{
    return addr_compare(address, &((const struct health_attempt *)attempt)->address);
}

struct health_attempt *attempts_find(struct health *health, const struct addr *address)
{
    return bsearch(address, health->attempts, health->attempt_count, sizeof(*health->attempts),
                   compare_with_address);
}

void health_add_attempts(struct health *health)
{
    for (size_t i = 0; i < health->attempt_count; i++) {
        const struct health_attempt *attempt = &health->attempts[i];
        if (!attempt->attributed)
            health_tally(health, &health->groups[0], &(struct health_subject){.address = attempt->address},
                         &attempt->verdict);
    }
}

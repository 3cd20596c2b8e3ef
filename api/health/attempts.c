/* attempts.c - the failed registrations that this server and its peers have observed. */
#include <stdlib.h>
#include <sys/param.h>

#include "api/health/health_internal.h"
#include "cluster/state/ks_rows.h"
#include "storage/record_branch.h"

static const struct {
    enum health_cause cause;
    enum health_detail detail;
} kinds[OBSERVATION_KIND_COUNT] = {
#define OBSERVATION(number, id, cause, detail) {CAUSE_##cause, DETAIL_##detail},
#include "cluster/status/observation.def"
#undef OBSERVATION
};

static uint64_t observed_at(const struct health *health, uint64_t age_ms)
{
    return time_before(health, age_ms + health->observations.age_ms);
}

void observation_judge(const struct health *health, const struct observation *observation,
                       struct health_verdict *out)
{
    const uint64_t delay_ms = observation->kind == OBSERVED_HALF_OPEN ? OBSERVATION_HALF_OPEN_MS : 0;
    *out = (struct health_verdict){.detail = kinds[observation->kind].detail,
                                   .evidence_ms = observed_at(health, delay_ms + observation->age_ms)};
    verdict_set(out, kinds[observation->kind].cause, "%s", observation->text);
    if (health_causes[out->cause].scope == SCOPE_REGISTRATION)
        out->since_ms = observed_at(health, delay_ms + (1000 * (uint64_t)observation->first_s));
}

static int by_address(const void *a, const void *b)
{
    return addr_compare(&((const struct health_attempt *)a)->address,
                        &((const struct health_attempt *)b)->address);
}

/* Every server sees a member repeat its registration, but only the one that serves it sees why. */
static bool hides_lost_reply(const struct health_attempt *repeats, const struct health_attempt *other)
{
    return attempt_concerns_member(repeats) && other->verdict.cause == CAUSE_REPLY_LOST;
}

/* Several servers may have seen one address fail. The latest failure counts, with the earliest onset. */
static void merge(struct health_attempt *kept, const struct health_attempt *other)
{
    const uint64_t since_ms = MIN(kept->verdict.since_ms, other->verdict.since_ms);
    if (hides_lost_reply(kept, other) ||
        (other->verdict.evidence_ms > kept->verdict.evidence_ms && !hides_lost_reply(other, kept)))
        *kept = *other;
    kept->verdict.since_ms = since_ms;
}

static int compare_with_tag(const void *tag, const void *entry)
{
    const uint64_t wanted = *(const uint64_t *)tag,
                   own = (*(const struct health_attempt *const *)entry)->branch_tag;
    return (wanted > own) - (wanted < own);
}

static int by_tag(const void *a, const void *b)
{
    return compare_with_tag(&(*(const struct health_attempt *const *)a)->branch_tag, b);
}

static void index_tags(struct health *health)
{
    const struct health_attempt **tagged = health->tagged;
    size_t count = 0, kept = 0;
    for (size_t i = 0; i < health->attempt_count; i++)
        if (health->attempts[i].branch_tag != 0)
            tagged[count++] = &health->attempts[i];
    qsort((void *)tagged, count, sizeof(struct health_attempt *), by_tag);
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || tagged[kept - 1]->branch_tag != tagged[i]->branch_tag)
            tagged[kept++] = tagged[i];
        else if (tagged[i]->verdict.evidence_ms > tagged[kept - 1]->verdict.evidence_ms)
            tagged[kept - 1] = tagged[i];
    }
    health->tagged_count = kept;
}

void attempts_read(struct health *health)
{
    struct health_attempt *attempts = health->attempts;
    size_t count = 0, kept = 0;
    for (size_t i = 0; i < health->observations.count; i++) {
        const struct observation *o = &health->observations.list[i];
        if (health_causes[kinds[o->kind].cause].scope != SCOPE_REGISTRATION ||
            !is_reported(health, &o->address))
            continue;
        attempts[count] = (struct health_attempt){.address = o->address, .branch_tag = o->branch_tag};
        observation_judge(health, o, &attempts[count++].verdict);
    }
    qsort(attempts, count, sizeof(*attempts), by_address);
    for (size_t i = 0; i < count; i++) {
        if (kept > 0 && by_address(&attempts[kept - 1], &attempts[i]) == 0)
            merge(&attempts[kept - 1], &attempts[i]);
        else
            attempts[kept++] = attempts[i];
    }
    health->attempt_count = kept;
    index_tags(health);
}

struct addr health_attempt_address(const struct health *health, const struct identity *branch)
{
    if (health->tagged_count == 0)
        return (struct addr){0};
    const uint64_t tag = branch_tag(branch);
    const struct health_attempt *const *found = (const struct health_attempt *const *)bsearch(
        &tag, (const void *)health->tagged, health->tagged_count, sizeof(struct health_attempt *),
        compare_with_tag);
    return found != NULL && !(*found)->is_outdated ? (*found)->address : (struct addr){0};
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

bool attempt_concerns_member(const struct health_attempt *attempt)
{
    return attempt->verdict.cause == CAUSE_REKEYS_UNUSED || attempt->verdict.cause == CAUSE_REGISTRATION_LOOP;
}

bool attempt_fits_bar(const struct health_attempt *attempt)
{
    const struct health_verdict *v = &attempt->verdict;
    return v->cause == CAUSE_BARRED || v->cause == CAUSE_UNKNOWN_PEER || v->detail == DETAIL_REVOKED ||
           v->detail == DETAIL_HALF_OPEN;
}

/* A removal deletes the router's own key, so its attempts can fail in any way. After a read error, attempts
 * remain problems. */
void attempts_find_removals(struct health *health)
{
    struct health_attempt *attempt;
    struct barred_record bar;
    err_t err = E_OK;
    if (health->txn == NULL || health->has_removals)
        return;
    health->has_removals = true;
    struct ks_rows rows = ks_rows_all(health->txn, TABLE_BARRED, &err);
    while (ks_rows_next_barred_record(&rows, &bar))
        if (bar.admitted_count == 0 &&
            (bar.addr.family != 0 || identity_addr(&bar.identity, &bar.addr) == E_OK) &&
            (attempt = attempts_find(health, &bar.addr)) != NULL)
            attempt->is_removed |= bar.group_id == BAR_ALL_GROUPS || attempt_fits_bar(attempt);
}

static void add_removal_note(struct health *health, const struct health_attempt *first, size_t count)
{
    char address[ADDR_TEXT_MAX];
    addr_format(&first->address, address);
    health_add_warning(
        health, "", WARNING_REMOVED_ROUTER,
        count == 1 ? json_sprintf(
                         "A removed router at %s keeps trying to register; switch it off, or stop its agent",
                         address)
                   : json_sprintf("Removed routers at %s and %zu more keep trying to register; switch them "
                                  "off, or stop their agents",
                                  address, count - 1));
}

void health_add_attempts(struct health *health)
{
    const struct health_attempt *first_removed = NULL;
    size_t removed_count = 0;
    for (struct health_attempt *a = health->attempts; a < health->attempts + health->attempt_count; a++) {
        if (a->attributed || attempt_concerns_member(a))
            continue;
        a->is_removed |= a->verdict.cause == CAUSE_BARRED || a->verdict.detail == DETAIL_REVOKED;
        if (!a->is_removed)
            attempts_find_removals(health);
        if (a->verdict.detail == DETAIL_CERTIFICATE && health->awaits_named_branch)
            a->is_removed = false; /* It may be the removed router's replacement. */
        if (!a->is_removed) {
            health->unlisted_count++;
            health_tally(health, &health->groups[0], &(struct health_subject){.address = a->address},
                         &a->verdict);
        } else if (removed_count++ == 0) {
            first_removed = a;
        }
    }
    if (first_removed != NULL)
        add_removal_note(health, first_removed, removed_count);
}

void attempts_judge_unlisted(struct health *health, const struct addr *address, bool is_barred,
                             struct health_verdict *out)
{
    const struct health_attempt *attempt = attempts_find(health, address);
    *out = (struct health_verdict){.detail = DETAIL_UNLISTED, .evidence_ms = health->now_ms};
    if (attempt != NULL && attempt->is_removed)
        verdict_set(out, CAUSE_ACCESS_WITHDRAWN, "its access was withdrawn: %s", attempt->verdict.reason);
    else if (attempt != NULL && !attempt_concerns_member(attempt))
        *out = attempt->verdict;
    else if (is_barred)
        verdict_set(out, CAUSE_ACCESS_WITHDRAWN, "an operator has removed it");
    else
        verdict_set(out, CAUSE_NEVER_CONNECTED,
                    "it is in no group, and no key server has seen it fail repeatedly");
    out->contact_ms = attempt != NULL ? attempt->verdict.evidence_ms : 0;
}

#include "server/core/attempts.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/event.h"
#include "base/map.h"
#include "proto/ike/informational.h"

enum {
    WINDOW_MS = 10 * 60 * 1000, /* Long enough for several retries with the longest default backoff. */
    FAILURES_MIN = 2,           /* A single failure may be a lost packet or a restart. */
    POLICY_ANSWER_MS = 15000,   /* Routers retransmit after 10 s. */
};

enum observation_kind attempts_kind_of(err_t err)
{
    if (err_is_certificate(err))
        return err == E_CERT_REVOKED ? OBSERVED_REVOKED : OBSERVED_CERTIFICATE;
    return err == E_AUTH ? OBSERVED_WRONG_KEY : OBSERVED_PHASE1;
}

static bool is_due(const struct mismatch *mismatch, uint64_t now_ms)
{
    return mismatch->from_ms <= now_ms && now_ms < mismatch->until_ms;
}

static unsigned recent_failures(const struct attempt *attempt, uint64_t now_ms)
{
    return now_ms < attempt->failed_ms + WINDOW_MS ? attempt->failures : 0;
}

/* Its last exchange ended with keys, and it did not go on asking for them. */
static bool has_succeeded(const struct attempt *attempt)
{
    return attempt->registered && attempt->retransmissions < FAILURES_MIN;
}

static bool keeps_failing(const struct attempt *attempt, uint64_t now_ms)
{
    return recent_failures(attempt, now_ms) >= FAILURES_MIN && !has_succeeded(attempt);
}

/* Entries without failures are reused first. Anyone can appear as an unknown peer, so those come next. */
static unsigned worth(const struct attempt *attempt, uint64_t now_ms)
{
    if (now_ms < attempt->policy.until_ms)
        return 3 + is_due(&attempt->policy, now_ms);
    if (recent_failures(attempt, now_ms) == 0 || has_succeeded(attempt))
        return now_ms < attempt->rekeys.until_ms;
    return (attempt->kind == OBSERVED_UNKNOWN_PEER ? 1 : 3) + keeps_failing(attempt, now_ms);
}

/* Returns the peer's entry. A new one replaces an entry whose worth is below 'priority'; otherwise NULL. */
static struct attempt *entry_for(struct attempts *attempts, const struct addr *peer, unsigned priority,
                                 uint64_t now_ms)
{
    size_t set = map_hash(attempts->seed, addr_bytes(peer)) % ATTEMPT_SETS;
    struct attempt *first = &attempts->list[set * ATTEMPT_WAYS], *victim = first;
    for (struct attempt *a = first; a < first + ATTEMPT_WAYS; a++) {
        if (addr_equal(&a->address, peer)) {
            a->failures = recent_failures(a, now_ms);
            a->seen_ms = now_ms;
            return a;
        }
        unsigned own = worth(a, now_ms), least = worth(victim, now_ms);
        if (own < least || (own == least && a->seen_ms < victim->seen_ms))
            victim = a;
    }
    if (worth(victim, now_ms) >= priority)
        return NULL;
    *victim = (struct attempt){.address = *peer, .seen_ms = now_ms};
    return victim;
}

static void count_failure(struct attempts *attempts, struct attempt *attempt, enum observation_kind kind,
                          uint64_t now_ms)
{
    if (attempt->failures == 0)
        attempt->first_ms = now_ms;
    attempt->failures += attempt->failures < FAILURES_MIN;
    if (!attempt->authenticated)
        attempt->branch_tag = 0;
    attempt->kind = kind;
    attempt->failed_ms = now_ms;
    attempt->authenticated = attempt->registered = false;
    attempts->until_ms = MAX(attempts->until_ms, now_ms + WINDOW_MS);
}

void attempts_fail(struct attempts *attempts, const struct addr *peer, enum observation_kind kind,
                   uint64_t now_ms, const char *format, ...)
{
    va_list arguments;
    struct attempt *attempt = entry_for(attempts, peer, kind == OBSERVED_UNKNOWN_PEER ? 2 : 4, now_ms);
    if (attempt == NULL)
        return;
    /* A failure since the half-open exchange began says more than its timeout. */
    if (kind == OBSERVED_HALF_OPEN && attempt->failures > 0 && attempt->kind != kind &&
        now_ms < attempt->failed_ms + OBSERVATION_HALF_OPEN_MS)
        return;
    if (kind != OBSERVED_HALF_OPEN)
        attempt->policy.until_ms = 0;
    if (has_succeeded(attempt))
        attempt->failures = 0;
    count_failure(attempts, attempt, kind, now_ms);
    /* These are deliberate, and the next attempt may go to another server or follow a registration. */
    if (kind == OBSERVED_REPLACED || kind == OBSERVED_NO_CAPACITY || kind == OBSERVED_TOO_OLD ||
        kind == OBSERVED_ANTI_REPLAY)
        attempt->failures = FAILURES_MIN;
    va_start(arguments, format);
    vsnprintf(attempt->text, sizeof(attempt->text), format, arguments);
    va_end(arguments);
    event_make_printable(attempt->text);
}

/* A peer that authenticates again has finished or abandoned its previous exchange. */
static void authenticate(struct attempts *attempts, struct attempt *attempt, uint64_t now_ms)
{
    if (has_succeeded(attempt)) {
        attempt->failures = 0;
    } else if (attempt->authenticated && attempt->retransmissions >= FAILURES_MIN) {
        count_failure(attempts, attempt, OBSERVED_REPLY_LOST, now_ms);
        snprintf(attempt->text, sizeof(attempt->text),
                 "%s, or it rejects them without saying so: it keeps repeating its request",
                 attempt->has_large_reply ? "large replies or their IP fragments are dropped"
                                          : "replies are dropped");
    }
    attempt->authenticated = true;
    attempt->registered = attempt->has_large_reply = false;
    attempt->retransmissions = 0;
}

void attempts_step(struct attempts *attempts, const struct addr *peer, enum attempt_step step,
                   uint64_t now_ms)
{
    struct attempt *attempt = entry_for(attempts, peer, step == ATTEMPT_AUTHENTICATED ? 3 : 0, now_ms);
    if (attempt == NULL)
        return;
    switch (step) {
    case ATTEMPT_AUTHENTICATED:
        authenticate(attempts, attempt, now_ms);
        break;
    case ATTEMPT_RETRANSMITTED:
        attempt->retransmissions += attempt->retransmissions < FAILURES_MIN;
        break;
    case ATTEMPT_LARGE_REPLY:
        attempt->has_large_reply = true;
        break;
    case ATTEMPT_CONFIRMED:
        attempt->policy.until_ms = 0;
        break;
    case ATTEMPT_DEFERRED: /* A rekey can overtake a registration after its commit. */
        attempt->authenticated = attempt->registered = false;
        break;
    case ATTEMPT_REGISTERED:
        attempt->authenticated = attempt->registered = true;
        attempt->retransmissions = 0;
        break;
    }
}

void attempts_identify(struct attempts *attempts, const struct addr *peer, uint64_t branch_tag,
                       uint64_t now_ms)
{
    struct attempt *attempt = entry_for(attempts, peer, 0, now_ms);
    if (attempt != NULL)
        attempt->branch_tag = branch_tag;
}

/* Returns true if the same mismatch was already suspected. */
static bool suspect(struct attempts *attempts, struct mismatch *mismatch, const struct group_config *group,
                    const char *advice, uint64_t now_ms, uint64_t duration_ms)
{
    const bool is_repeated = now_ms < mismatch->until_ms && mismatch->advice == advice &&
                             strcmp(mismatch->group, group->name) == 0;
    if (!is_repeated) {
        *mismatch = (struct mismatch){.advice = advice, .first_ms = now_ms, .from_ms = UINT64_MAX};
        memcpy(mismatch->group, group->name, sizeof(mismatch->group));
    }
    mismatch->last_ms = now_ms;
    mismatch->until_ms = now_ms + duration_ms;
    attempts->until_ms = MAX(attempts->until_ms, mismatch->until_ms);
    return is_repeated;
}

void attempts_offer(struct attempts *attempts, const struct addr *peer, const struct group_config *group,
                    const char *advice, uint64_t now_ms)
{
    struct attempt *attempt = entry_for(attempts, peer, 3, now_ms);
    if (attempt == NULL)
        return;
    const uint64_t from_ms =
        now_ms < attempt->policy.until_ms ? attempt->policy.from_ms : now_ms + POLICY_ANSWER_MS;
    suspect(attempts, &attempt->policy, group, advice, now_ms, WINDOW_MS);
    attempt->policy.from_ms = from_ms;
}

void attempts_refetch(struct attempts *attempts, const struct addr *peer, const struct group_config *group,
                      uint32_t seq, const char *advice, uint64_t now_ms)
{
    struct attempt *attempt = entry_for(attempts, peer, advice != NULL, now_ms);
    if (attempt == NULL)
        return;
    /* A router that stays away for longer than its key lasts has taken a rekey. */
    const uint64_t duration_ms =
        advice != NULL ? (1000 * (uint64_t)group->tek_lifetime_s) + POLICY_ANSWER_MS : 0;
    if (suspect(attempts, &attempt->rekeys, group, advice, now_ms, duration_ms) &&
        seq != attempt->refetched_seq)
        attempt->rekeys.from_ms = now_ms;
    attempt->refetched_seq = seq;
}

static void observe(struct observation *out, enum observation_kind kind, uint64_t first_ms, uint64_t last_ms,
                    uint64_t now_ms)
{
    *out = (struct observation){.kind = kind,
                                .first_s = (uint32_t)((now_ms - first_ms) / 1000),
                                .age_ms = (uint32_t)(now_ms - last_ms)};
}

static bool describe(const struct attempt *attempt, uint64_t now_ms, struct observation *out)
{
    const struct mismatch *policy = &attempt->policy, *rekeys = &attempt->rekeys;
    if (is_due(policy, now_ms) && attempt->has_large_reply) {
        observe(out, OBSERVED_REPLY_LOST, policy->first_ms, policy->last_ms, now_ms);
        snprintf(out->text, sizeof(out->text),
                 "IP fragments of the policy may be dropped; if not, try %s in group %s", policy->advice,
                 policy->group);
    } else if (is_due(policy, now_ms)) {
        observe(out, OBSERVED_POLICY_UNANSWERED, policy->first_ms, policy->last_ms, now_ms);
        snprintf(out->text, sizeof(out->text),
                 "it does not answer the policy (message 2); try %s in group %s", policy->advice,
                 policy->group);
    } else if (keeps_failing(attempt, now_ms)) {
        observe(out, attempt->kind, attempt->first_ms, attempt->failed_ms, now_ms);
        memcpy(out->text, attempt->text, sizeof(out->text));
    } else if (is_due(rekeys, now_ms)) {
        observe(out, OBSERVED_REKEYS_UNUSED, rekeys->first_ms, rekeys->last_ms, now_ms);
        snprintf(out->text, sizeof(out->text), "it probably cannot verify rekeys; try %s in group %s",
                 rekeys->advice, rekeys->group);
    } else {
        return false;
    }
    out->address = attempt->address;
    out->branch_tag = attempt->branch_tag;
    return true;
}

bool attempts_next(const struct attempts *attempts, size_t *at, uint64_t now_ms, struct observation *out)
{
    while (now_ms < attempts->until_ms && *at < ATTEMPT_MAX)
        if (describe(&attempts->list[(*at)++], now_ms, out))
            return true;
    return false;
}

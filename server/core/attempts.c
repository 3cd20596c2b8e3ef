#include "server/core/attempts.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "base/map.h"

enum {
    WINDOW_MS = 10 * 60 * 1000, /* Long enough for several retries with the longest default backoff. */
    FAILURES_MIN = 2,           /* A single failure may be a lost packet or a restart. */
};

static const struct {
    const char *trace;
    enum observation_kind kind;
} kinds[] = {
    {"MM_WRONG_KEY", OBSERVED_WRONG_KEY},       {"MM_NO_KEY", OBSERVED_UNKNOWN_PEER},
    {"REG_PROTOCOL", OBSERVED_PROTOCOL},        {"REG_ANTI_REPLAY", OBSERVED_TOO_OLD},
    {"MM_REJECTED", OBSERVED_SERVER_REJECTED},  {"REG_UNKNOWN_GROUP", OBSERVED_UNKNOWN_GROUP},
    {"REG_NOT_ALLOWED", OBSERVED_UNAUTHORIZED}, {"REG_BARRED", OBSERVED_BARRED},
    {"REG_NO_ROOM", OBSERVED_NO_CAPACITY},      {"REG_REPLACED", OBSERVED_REPLACED},
};

static enum observation_kind kind_of(const char *trace)
{
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
        if (strcmp(kinds[i].trace, trace) == 0)
            return kinds[i].kind;
    return OBSERVED_PHASE1;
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
    if (recent_failures(attempt, now_ms) == 0 || has_succeeded(attempt))
        return 0;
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
    attempt->kind = kind;
    attempt->failed_ms = now_ms;
    attempt->authenticated = attempt->registered = false;
    attempts->until_ms = now_ms + WINDOW_MS;
}

void attempts_fail(struct attempts *attempts, const struct addr *peer, const char *trace, uint64_t now_ms,
                   const char *format, ...)
{
    va_list arguments;
    enum observation_kind kind = kind_of(trace);
    struct attempt *attempt = entry_for(attempts, peer, kind == OBSERVED_UNKNOWN_PEER ? 2 : 4, now_ms);
    if (attempt == NULL)
        return;
    if (has_succeeded(attempt))
        attempt->failures = 0;
    count_failure(attempts, attempt, kind, now_ms);
    /* These are deliberate, and the next attempt may go to another server or follow a registration. */
    if (kind == OBSERVED_REPLACED || kind == OBSERVED_NO_CAPACITY || kind == OBSERVED_TOO_OLD)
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
                 "it keeps repeating its request: IP fragments are dropped, or it rejects the reply without "
                 "saying so");
    }
    attempt->authenticated = true;
    attempt->registered = false;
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
    case ATTEMPT_DEFERRED: /* A rekey can overtake a registration after its commit. */
        attempt->authenticated = attempt->registered = false;
        break;
    case ATTEMPT_REGISTERED:
        attempt->authenticated = attempt->registered = true;
        attempt->retransmissions = 0;
        break;
    }
}

bool attempts_next(const struct attempts *attempts, size_t *at, uint64_t now_ms, struct observation *out)
{
    while (now_ms < attempts->until_ms && *at < ATTEMPT_MAX) {
        const struct attempt *attempt = &attempts->list[(*at)++];
        if (!keeps_failing(attempt, now_ms))
            continue;
        *out = (struct observation){.kind = attempt->kind,
                                    .address = attempt->address,
                                    .first_s = (uint32_t)((now_ms - attempt->first_ms) / 1000),
                                    .age_ms = (uint32_t)(now_ms - attempt->failed_ms)};
        memcpy(out->text, attempt->text, sizeof(out->text));
        return true;
    }
    return false;
}

#include "server/core/attempts.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/event.h"
#include "base/map.h"
#include "base/text/duration_text.h"
#include "proto/ike/informational.h"

enum {
    WINDOW_MS = 10 * 60 * 1000, /* Long enough for several retries with the longest default backoff. */
    FAILURES_MIN = 2,           /* A single failure may be a lost packet or a restart. */
    POLICY_ANSWER_MS = 15000,   /* Routers retransmit after 10 s. */
    PROMPT_MS = 30000,          /* A registration this soon after a rekey is a reaction to it. */
    LOOP_HOLD_MS = 60000, /* A loop ends after this time and LOOP_HOLD_PERIODS without a registration. */
    LOOP_HOLD_PERIODS = 3,
    APPLY_DELAY_MS_MAX = 15000, /* An older registration is being replayed from the log. */
};

/* A router that reboots twice registers three times. An agent reports its own failures, and its operator may restart
 * it often, so only a fast and long series counts, and only while it lasts. */
static const struct loop_rule {
    uint32_t count_min;
    uint64_t gap_ms_max;
    bool is_held; /* for LOOP_HOLD_MS and LOOP_HOLD_PERIODS */
} third_party_loop = {4, 300000, true}, agent_loop = {10, 12000, false};

enum observation_kind attempts_kind_of(err_t err)
{
    if (err_is_certificate(err))
        return err == E_CERT_REVOKED ? OBSERVED_REVOKED : OBSERVED_CERTIFICATE;
    return err == E_AUTH ? OBSERVED_WRONG_KEY : OBSERVED_PHASE1;
}

static bool is_due(const struct symptom *symptom, uint64_t now_ms)
{
    return symptom->from_ms <= now_ms && now_ms < symptom->until_ms;
}

/* Returns the first symptom that is due, or else the one that is suspected for longest. */
static const struct symptom *foremost(const struct symptom list[SYMPTOM_GROUPS], uint64_t now_ms)
{
    const struct symptom *found = list;
    for (size_t i = 1; i < SYMPTOM_GROUPS && !is_due(found, now_ms); i++)
        if (is_due(&list[i], now_ms) || list[i].until_ms > found->until_ms)
            found = &list[i];
    return found;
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
        return now_ms <
               MAX(foremost(attempt->loops, now_ms)->until_ms, foremost(attempt->rekeys, now_ms)->until_ms);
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
    case ATTEMPT_ANSWERED:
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

static void renew(struct attempts *attempts, struct symptom *symptom, uint64_t now_ms, uint64_t duration_ms)
{
    symptom->last_ms = now_ms;
    symptom->until_ms = now_ms + duration_ms;
    attempts->until_ms = MAX(attempts->until_ms, symptom->until_ms);
}

void attempts_offer(struct attempts *attempts, const struct addr *peer, const char *group, uint64_t now_ms)
{
    struct attempt *attempt = entry_for(attempts, peer, 3, now_ms);
    if (attempt == NULL)
        return;
    if (now_ms >= attempt->policy.until_ms)
        attempt->policy = (struct symptom){.first_ms = now_ms, .from_ms = now_ms + POLICY_ANSWER_MS};
    snprintf(attempt->policy.group, sizeof(attempt->policy.group), "%s", group);
    renew(attempts, &attempt->policy, now_ms, WINDOW_MS);
}

struct repeat {
    const struct ks_group *group;
    const struct member_record *member;
    uint32_t previous_seq;
    uint64_t gap_ms; /* since its previous registration */
    uint64_t now_ms;
};

/* Returns the member's symptom in the list. If it has none, starts one if may_start is true and there is room. */
static struct symptom *claim(struct symptom list[SYMPTOM_GROUPS], const struct repeat *r, bool may_start)
{
    const char *group = r->group->record.config.name;
    struct symptom *unused = NULL;
    for (struct symptom *symptom = list; symptom < list + SYMPTOM_GROUPS; symptom++) {
        if (r->now_ms >= symptom->until_ms)
            unused = symptom;
        else if (symptom->member_ms == r->member->first_ms && strcmp(symptom->group, group) == 0)
            return symptom;
    }
    if (unused == NULL || !may_start)
        return NULL;
    *unused = (struct symptom){
        .first_ms = r->now_ms, .from_ms = UINT64_MAX, .member_ms = r->member->first_ms, .is_prompt = true};
    memcpy(unused->group, group, sizeof(unused->group));
    return unused;
}

/* Returns true if the member is in a loop. */
static bool watch_loop(struct attempts *attempts, struct attempt *attempt, const struct repeat *r)
{
    const struct loop_rule *rule = member_record_is_third_party(r->member) ? &third_party_loop : &agent_loop;
    const bool follows_rekey = r->previous_seq < r->member->seq_base;
    struct symptom *loop = claim(attempt->loops, r, r->gap_ms <= rule->gap_ms_max && !follows_rekey);
    if (loop == NULL)
        return false;
    if (loop->count == 0) { /* It began with the previous registration. */
        loop->first_ms -= MIN(r->gap_ms, r->now_ms);
        loop->count = 1;
    }
    const uint64_t period_ms = MAX(r->gap_ms, (r->now_ms - loop->first_ms) / loop->count);
    loop->count++;
    loop->explained += follows_rekey;
    if (loop->count - loop->explained >= rule->count_min)
        loop->from_ms = r->now_ms;
    renew(attempts, loop, r->now_ms,
          is_due(loop, r->now_ms) && rule->is_held ? LOOP_HOLD_MS + (LOOP_HOLD_PERIODS * period_ms)
                                                   : rule->gap_ms_max);
    return is_due(loop, r->now_ms);
}

/* A router that cannot use rekeys says nothing, but registers again: after each rekey, or when its TEKs are about to
 * expire. One that stays away for longer than they last has used a rekey. */
static bool shows_unused_rekey(const struct repeat *r, uint64_t lifetime_ms)
{
    const struct group_record *group = &r->group->record;
    const struct member_record *member = r->member;
    if (r->previous_seq >= member->seq_base || r->previous_seq < r->group->keys.reset_seq ||
        r->previous_seq < member->acked_seq[0] || r->gap_ms > lifetime_ms)
        return false;
    const uint64_t soon_ms = member->last_ms + (lifetime_ms / 10) + POLICY_ANSWER_MS;
    bool had_lasting_tek = false;
    for (const struct tek_record *tek = group->teks; tek < group->teks + group->tek_count; tek++)
        had_lasting_tek |= tek->created_ms + r->gap_ms <= member->last_ms && tek_end_ms(tek) > soon_ms;
    return r->previous_seq + 1 == member->seq_base || !had_lasting_tek;
}

static void watch_rekeys(struct attempts *attempts, struct attempt *attempt, const struct repeat *r)
{
    const struct group_record *group = &r->group->record;
    const uint64_t at_ms = r->member->last_ms;
    const uint64_t lifetime_ms = (1000 * (uint64_t)ks_group_longest_tek_s(group)) + POLICY_ANSWER_MS;
    const bool is_unused = shows_unused_rekey(r, lifetime_ms);
    struct symptom *rekeys = claim(attempt->rekeys, r, is_unused);
    if (rekeys == NULL)
        return;
    if (is_unused) {
        rekeys->is_prompt &= at_ms <= r->group->rekey.created_ms + PROMPT_MS;
        if (++rekeys->count >= FAILURES_MIN)
            rekeys->from_ms = r->now_ms;
    }
    const uint64_t keys_ms = MAX(ks_group_teks_end_ms(group), at_ms) - at_ms;
    renew(attempts, rekeys, r->now_ms, is_due(rekeys, r->now_ms) ? keys_ms + POLICY_ANSWER_MS : lifetime_ms);
}

void attempts_repeat(struct attempts *attempts, const struct ks_group *group,
                     const struct member_record *member, struct previous_registration previous,
                     uint64_t cluster_ms, uint64_t now_ms)
{
    if (previous.at_ms == 0 || cluster_ms > member->last_ms + APPLY_DELAY_MS_MAX)
        return;
    const uint64_t gap_ms = member->last_ms - MIN(previous.at_ms, member->last_ms);
    const struct repeat r = {group, member, previous.seq, gap_ms, now_ms};
    struct attempt *attempt = entry_for(attempts, &member->endpoint.addr, 1, now_ms);
    if (attempt != NULL && !watch_loop(attempts, attempt, &r) && member_record_is_third_party(member))
        watch_rekeys(attempts, attempt, &r);
}

void attempts_rekeyed(struct attempts *attempts, const char *group, uint64_t now_ms)
{
    for (size_t i = 0; i < (size_t)ATTEMPT_MAX * SYMPTOM_GROUPS && now_ms < attempts->until_ms; i++) {
        struct symptom *rekeys = &attempts->list[i / SYMPTOM_GROUPS].rekeys[i % SYMPTOM_GROUPS];
        if (rekeys->is_prompt && strcmp(rekeys->group, group) == 0)
            rekeys->until_ms = MIN(rekeys->until_ms, now_ms + (2 * (uint64_t)PROMPT_MS));
    }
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
    const struct symptom *policy = &attempt->policy, *loop = foremost(attempt->loops, now_ms),
                         *rekeys = foremost(attempt->rekeys, now_ms);
    char duration[DURATION_TEXT_MAX];
    if (is_due(policy, now_ms) && attempt->has_large_reply) {
        observe(out, OBSERVED_REPLY_LOST, policy->first_ms, policy->last_ms, now_ms);
        snprintf(
            out->text, sizeof(out->text),
            "IP fragments of the policy of group %s are dropped, or it rejects that policy without saying so",
            policy->group);
    } else if (is_due(policy, now_ms)) {
        observe(out, OBSERVED_POLICY_UNANSWERED, policy->first_ms, policy->last_ms, now_ms);
        snprintf(out->text, sizeof(out->text), "it does not answer the policy (message 2) of group %s",
                 policy->group);
    } else if (keeps_failing(attempt, now_ms)) {
        observe(out, attempt->kind, attempt->first_ms, attempt->failed_ms, now_ms);
        memcpy(out->text, attempt->text, sizeof(out->text));
    } else if (is_due(loop, now_ms)) {
        observe(out, OBSERVED_REGISTRATION_LOOP, loop->first_ms, loop->last_ms, now_ms);
        snprintf(out->text, sizeof(out->text), "it has registered %u times in %s, in group %s", loop->count,
                 duration_text((loop->last_ms - loop->first_ms + 999) / 1000, duration), loop->group);
    } else if (is_due(rekeys, now_ms)) {
        observe(out, OBSERVED_REKEYS_UNUSED, rekeys->first_ms, rekeys->last_ms, now_ms);
        snprintf(
            out->text, sizeof(out->text),
            "it registers again after each rekey of group %s, so it probably does not receive or accept them",
            rekeys->group);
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

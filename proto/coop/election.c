/* election.c - elects the peer that generates a group's keys.
 *
 * An unreachable primary is followed through a peer, or one failed link among three sites would produce
 * two primaries. A primary times out from its last claim to the role, because timing from any message
 * would permit a ring of secondaries that follow each other. */
#include "proto/coop/election.h"

#include <string.h>

/* ---- who is who ---- */

bool election_is_better(uint64_t priority, const uint8_t address[16], const struct election_word *than)
{
    return priority != than->priority ? priority > than->priority : memcmp(address, than->address, 16) > 0;
}

static bool beats_us(const struct election *e, const struct election_word *word)
{
    return !election_is_better(e->terms.priority, e->terms.address, word);
}

enum coop_role election_role(const struct election *e)
{
    return e->state == ELECTION_PRIMARY     ? COOP_PRIMARY
           : e->state == ELECTION_SECONDARY ? COOP_SECONDARY
                                            : COOP_UNKNOWN;
}

enum coop_status election_status(const struct election_peer *peer)
{
    return peer->alive ? COOP_ALIVE : peer->heard ? COOP_DEAD : COOP_UNHEARD;
}

/* ---- what is done ---- */

static void say(struct election *e, struct election_effects *out, enum coop_why why, bool ask, bool whole)
{
    for (size_t i = 0; i < e->terms.peer_count; i++)
        out->to[i] = (struct election_send){.send = true, .why = why, .ask = ask, .whole = whole};
}

/* To one peer, which has not been told more in this step. */
static void say_to(struct election_effects *out, size_t peer, enum coop_why why, bool ask, bool whole)
{
    struct election_send *send = &out->to[peer];
    if (!send->send)
        *send = (struct election_send){.send = true, .why = why};
    send->ask |= ask;
    send->whole |= whole;
}

static void answer(struct election *e, size_t peer, uint64_t now_ms, struct election_effects *out)
{
    struct election_peer *p = &e->peers[peer];
    if (p->answered_ms != 0 && now_ms - p->answered_ms < ELECTION_ANSWER_MS)
        return;
    p->answered_ms = now_ms;
    say_to(out, peer, COOP_ANSWER, false, e->state != ELECTION_SEARCH);
}

/* The replicated state follows what was found out, and is asked again until it does. */
static void settle(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    if (e->wanted == e->committed || (e->proposed_ms != 0 && now_ms - e->proposed_ms < ELECTION_PROPOSE_MS))
        return;
    e->proposed_ms = now_ms;
    out->propose = true;
}

static void search(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    e->searched_ms = now_ms;
    say(e, out, e->rests_ms > now_ms ? COOP_GIVES_AWAY : COOP_SEARCH, true,
        false); /* the first one may have been lost */
}

static void begin_search(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    out->searches = e->state != ELECTION_SEARCH;
    e->state = ELECTION_SEARCH;
    e->primary = ELECTION_NOBODY;
    e->begun_ms = now_ms;
    e->tries = 0;
    for (size_t i = 0; i < e->terms.peer_count; i++)
        e->peers[i].answered = false;
    search(e, now_ms, out);
}

/* Not before it is committed: until then we are still looking. */
static void become_primary(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    if (e->state == ELECTION_PRIMARY || e->primary != ELECTION_OWN || e->committed != ELECTION_OWN)
        return;
    e->state = ELECTION_PRIMARY;
    e->term++;
    e->refreshed_ms = now_ms;
    out->leads = true;
    say(e, out, COOP_TAKES_OVER, false, true);
}

static void lead(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    e->primary = e->wanted = ELECTION_OWN;
    settle(e, now_ms, out);
    become_primary(e, now_ms, out);
}

static void follow(struct election *e, size_t peer, bool through, uint64_t now_ms,
                   struct election_effects *out)
{
    out->yields = e->state == ELECTION_PRIMARY;
    if (e->state != ELECTION_SECONDARY)
        e->refreshed_ms = now_ms;
    e->state = ELECTION_SECONDARY;
    e->primary = e->wanted = (int)peer;
    e->through = through;
    e->primary_ms = now_ms;
    settle(e, now_ms, out);
}

/* ---- a search's end ---- */

/* Everybody has given the role away: then nobody has. */
static bool have_all_rest(const struct election *e, uint64_t now_ms)
{
    bool all = e->rests_ms > now_ms;
    for (size_t i = 0; i < e->terms.peer_count; i++)
        all = all && (!e->peers[i].answered || e->peers[i].rests_ms > now_ms);
    return all;
}

/* A primary that we do not hear, but a peer does: two would part the group. */
static int heard_through(const struct election *e)
{
    int best = ELECTION_NOBODY;
    for (size_t i = 0; i < e->terms.peer_count; i++) {
        const struct election_peer *p = &e->peers[i];
        if (p->answered && p->word.hears_primary &&
            (best < 0 || election_is_better(p->word.priority, p->word.address, &e->peers[best].word)))
            best = (int)i;
    }
    return best;
}

static bool is_best(const struct election *e, uint64_t now_ms)
{
    bool all_rest = have_all_rest(e, now_ms);
    if (e->rests_ms > now_ms && !all_rest)
        return false;
    for (size_t i = 0; i < e->terms.peer_count; i++) {
        const struct election_peer *p = &e->peers[i];
        if (p->answered && (all_rest || p->rests_ms <= now_ms) && beats_us(e, &p->word))
            return false;
    }
    return true;
}

/* Somebody takes us for the primary, and our members get our keys: we were away for a moment. */
static bool is_missed(const struct election *e, uint64_t now_ms)
{
    bool missed = false;
    for (size_t i = 0; i < e->terms.peer_count; i++)
        missed |= e->peers[i].answered && e->peers[i].word.names_us;
    return missed && e->committed == ELECTION_OWN && e->rests_ms <= now_ms;
}

static bool have_all_answered(const struct election *e)
{
    for (size_t i = 0; i < e->terms.peer_count; i++)
        if (!e->peers[i].answered)
            return false;
    return true;
}

/* over: no more time for those that are silent. */
static void decide(struct election *e, bool over, uint64_t now_ms, struct election_effects *out)
{
    if (e->primary == ELECTION_OWN)
        return; /* it is being committed */
    int through = heard_through(e);
    if (is_missed(e, now_ms)) {
        lead(e, now_ms, out);
    } else if (!over && !have_all_answered(e)) {
        return;
    } else if (through >= 0) {
        follow(e, (size_t)through, true, now_ms, out);
    } else if (is_best(e, now_ms)) {
        lead(e, now_ms, out);
    } else if (over) {
        begin_search(e, now_ms, out); /* the better one leads meanwhile */
    }
}

/* ---- events ---- */

void election_init(struct election *e, const struct election_terms *terms)
{
    *e = (struct election){
        .terms = *terms, .primary = ELECTION_NOBODY, .committed = ELECTION_OWN, .wanted = ELECTION_OWN};
}

void election_start(struct election *e, int committed, uint64_t now_ms, struct election_effects *out)
{
    *out = (struct election_effects){0};
    e->committed = e->wanted = committed;
    begin_search(e, now_ms, out);
}

void election_stop(struct election *e)
{
    e->state = ELECTION_SILENT;
    e->primary = ELECTION_NOBODY;
}

void election_new_sender(struct election *e, size_t peer)
{
    e->peers[peer].word.sequence = 0;
    e->peers[peer].word.state = e->peers[peer].taken = 0;
}

static void hear_primary(struct election *e, size_t peer, uint64_t now_ms, struct election_effects *out)
{
    const struct election_word *word = &e->peers[peer].word;
    bool is_ours = e->state == ELECTION_SECONDARY && e->primary == (int)peer;
    if (e->state == ELECTION_SEARCH || is_ours) {
        follow(e, peer, false, now_ms, out);
    } else if (e->state == ELECTION_SECONDARY) {
        const struct election_word *now = &e->peers[e->primary].word;
        if (e->through || election_is_better(word->priority, word->address, now))
            follow(e, peer, false, now_ms, out);
    } else if (beats_us(e, word)) {
        follow(e, peer, false, now_ms, out);
    } else {
        answer(e, peer, now_ms, out); /* so that it hears who is better */
    }
}

static void hear_other(struct election *e, size_t peer, uint64_t now_ms, struct election_effects *out)
{
    const struct election_word *word = &e->peers[peer].word;
    if (e->state == ELECTION_SEARCH) {
        decide(e, false, now_ms, out);
    } else if (e->state == ELECTION_SECONDARY && e->primary == (int)peer) {
        /* Who looks for the primary was one until it was started anew, and learns that from us. */
        bool gone =
            e->through ? !word->hears_primary : word->role == COOP_SECONDARY || word->why == COOP_GIVES_AWAY;
        if (gone)
            begin_search(e, now_ms, out);
        else if (e->through)
            e->primary_ms = now_ms;
    }
}

/* Members get keys of that peer, and there are newer ones than were taken. */
static bool lacks_keys(const struct election *e, size_t peer)
{
    return e->state == ELECTION_SECONDARY && e->primary == (int)peer && e->committed == (int)peer &&
           e->peers[peer].word.state > e->peers[peer].taken;
}

static void ask(struct election *e, size_t peer, uint64_t now_ms, struct election_effects *out)
{
    struct election_peer *p = &e->peers[peer];
    if (p->asked_ms != 0 && now_ms - p->asked_ms < ELECTION_ANSWER_MS)
        return;
    p->asked_ms = now_ms;
    say_to(out, peer, COOP_REFRESH, true, false);
}

void election_heard(struct election *e, size_t peer, const struct election_word *word, uint64_t now_ms,
                    struct election_effects *out)
{
    *out = (struct election_effects){0};
    struct election_peer *p = &e->peers[peer];
    if (e->state == ELECTION_SILENT)
        return;
    if (word->sequence > p->word.sequence) {
        out->reached = p->alive ? 0 : 1u << peer;
        p->heard = p->alive = p->answered = true;
        p->heard_ms = now_ms;
        p->word = *word;
        if (word->why == COOP_GIVES_AWAY)
            p->rests_ms = now_ms + ELECTION_REST_MS;
        if (word->term > e->term)
            e->term = word->term;
        if (word->role == COOP_PRIMARY)
            hear_primary(e, peer, now_ms, out);
        else
            hear_other(e, peer, now_ms, out);
        if (word->asks)
            answer(e, peer, now_ms, out);
    }
    if (!lacks_keys(e, peer))
        return;
    if (word->brings && word->state >= p->word.state)
        out->take = true;
    else
        ask(e, peer, now_ms, out);
}

void election_took(struct election *e, size_t peer, uint64_t state)
{
    if (state > e->peers[peer].taken)
        e->peers[peer].taken = state;
}

void election_committed(struct election *e, int who, uint64_t now_ms, struct election_effects *out)
{
    *out = (struct election_effects){0};
    if (who >= 0 && who != e->committed)
        e->peers[who].taken = 0; /* The local keys may have changed, even if that peer's have not. */
    e->committed = who;
    e->proposed_ms = 0;
    if (e->state == ELECTION_SILENT)
        return;
    if (e->state == ELECTION_PRIMARY && who != ELECTION_OWN)
        e->state = ELECTION_SEARCH; /* somebody committed otherwise: not before it is ours again */
    settle(e, now_ms, out);
    become_primary(e, now_ms, out);
    if (who >= 0 && lacks_keys(e, (size_t)who))
        ask(e, (size_t)who, now_ms, out);
}

void election_changed(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    *out = (struct election_effects){0};
    if (e->state != ELECTION_PRIMARY && e->state != ELECTION_SECONDARY)
        return;
    e->refreshed_ms = now_ms;
    say(e, out, COOP_CHANGE, false,
        e->state == ELECTION_PRIMARY); /* who follows through a secondary asks for the rest */
}

void election_step_down(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    *out = (struct election_effects){0};
    if (e->state != ELECTION_PRIMARY && e->state != ELECTION_SEARCH)
        return;
    e->rests_ms = now_ms + ELECTION_REST_MS;
    out->yields = e->state == ELECTION_PRIMARY;
    begin_search(e, now_ms, out);
    if (out->yields)
        say(e, out, COOP_GIVES_AWAY, true, true);
}

static void look_who_is_silent(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    for (size_t i = 0; i < e->terms.peer_count; i++) {
        struct election_peer *p = &e->peers[i];
        if (!p->alive || now_ms - p->heard_ms < 2 * e->terms.patience_ms)
            continue;
        p->alive = false;
        out->lost |= 1u << i;
    }
}

static void tick_search(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    if (e->primary == ELECTION_OWN || now_ms - e->searched_ms < e->terms.patience_ms)
        return;
    if (e->tries < e->terms.retries) {
        e->tries++;
        search(e, now_ms, out);
    } else {
        decide(e, true, now_ms, out);
    }
}

void election_tick(struct election *e, uint64_t now_ms, struct election_effects *out)
{
    *out = (struct election_effects){0};
    if (e->state == ELECTION_SILENT)
        return;
    look_who_is_silent(e, now_ms, out);
    if (e->state == ELECTION_SECONDARY && now_ms - e->primary_ms >= e->terms.patience_ms)
        begin_search(e, now_ms, out);
    else if (e->state == ELECTION_SEARCH)
        tick_search(e, now_ms, out);
    else if (now_ms - e->refreshed_ms >= e->terms.refresh_ms) {
        e->refreshed_ms = now_ms;
        say(e, out, COOP_REFRESH, false, false);
    }
    settle(e, now_ms, out);
}

static uint64_t sooner(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

uint64_t election_wake_ms(const struct election *e)
{
    if (e->state == ELECTION_SILENT)
        return UINT64_MAX;
    uint64_t next_ms = e->refreshed_ms + e->terms.refresh_ms;
    if (e->state == ELECTION_SEARCH) /* or it is over, and being committed */
        next_ms = e->primary == ELECTION_OWN ? UINT64_MAX : e->searched_ms + e->terms.patience_ms;
    if (e->state == ELECTION_SECONDARY)
        next_ms = sooner(next_ms, e->primary_ms + e->terms.patience_ms);
    if (e->wanted != e->committed)
        next_ms = sooner(next_ms, e->proposed_ms + ELECTION_PROPOSE_MS);
    for (size_t i = 0; i < e->terms.peer_count; i++)
        if (e->peers[i].alive)
            next_ms = sooner(next_ms, e->peers[i].heard_ms + 2 * e->terms.patience_ms);
    return next_ms;
}

/* follow.c - follows external key servers by GDOI registration, because Cisco's COOP is undocumented.
 *
 * Periodic checks are full registrations, since a lost rekey leaves no trace. Following does not resume
 * automatically once the cluster generates keys, or a link repair would change keys without an operator's
 * decision. AES-GCM cannot be followed, because only upstream can allocate unique sender IDs (RFC 6054 4). */
#include "server/upstream/follow.h"

#include <stdio.h>
#include <string.h>

enum {
    ASK_PERCENT = 8,
    ASK_MS = 75000,  /* their own members that missed a rekey come behind us */
    ASK_SHARE = 3,   /* of a short life */
    LEAD_MS = 60000, /* so long before the end of the last key ours takes over */
    LEAD_MARGIN_MS = 30000,
    LEAD_SHARE = 5,
    KEK_ASK_MS = 195000, /* a rekey key without a successor */
    LOOK_SHARE = 4,
    WAIT_SHARE = 8,
    BEHIND_DOUBLED_MAX = 6, /* the next wait would be FOLLOW_WAIT_MS_MAX */
    SERVED_MS = 1000,
};

static uint64_t less(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t more(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

uint64_t follow_ask_before_ms(const struct follow_keys *keys)
{
    return less(more(keys->life_ms * ASK_PERCENT / 100, ASK_MS), keys->life_ms / ASK_SHARE);
}

uint64_t follow_lead_before_ms(const struct follow_keys *keys)
{
    return less(more(LEAD_MS, keys->repeats_ms + LEAD_MARGIN_MS), keys->life_ms / LEAD_SHARE);
}

/* The nearer the end of the last key, the sooner the next try. */
static uint64_t wait_ms(const struct follow_keys *keys)
{
    uint64_t wait = keys->life_ms == 0 ? FOLLOW_WAIT_MS_MAX / 8 : keys->left_ms / WAIT_SHARE;
    return less(more(wait, FOLLOW_WAIT_MS_MIN), FOLLOW_WAIT_MS_MAX);
}

/* Behind a try without an answer. Members there are about to send on keys that we lack: then soon, and each time twice as long. */
static uint64_t again_ms(const struct follow *follow, const struct follow_keys *keys)
{
    if (!follow->behind || follow->silent > BEHIND_DOUBLED_MAX)
        return wait_ms(keys);
    return less(wait_ms(keys), (uint64_t)FOLLOW_WAIT_MS_MIN << follow->silent);
}

void follow_open(struct follow *follow, const struct upstream_source *source, bool watches, uint64_t now_ms)
{
    memset(follow, 0, sizeof(*follow));
    follow->state = watches ? FOLLOW_WATCHING : FOLLOW_JOINING;
    follow->source = *source;
    follow->ask_ms = watches ? now_ms + FOLLOW_LOOK_MS : now_ms;
}

void follow_close(struct follow *follow)
{
    registration_close(&follow->reg);
    rekey_listen_close(&follow->listen);
    push_received_close(&follow->push);
    secret_wipe(follow, sizeof(*follow));
}

struct endpoint follow_server(const struct follow *follow)
{
    return (struct endpoint){follow->source.servers[follow->at], GDOI_PORT};
}

/* When keys are wanted: the next one for traffic, or for rekeys. */
static uint64_t want_ms(const struct follow *follow, const struct follow_keys *keys, uint64_t now_ms)
{
    uint64_t before_ms = follow_ask_before_ms(keys);
    uint64_t want = keys->left_ms > before_ms ? now_ms + keys->left_ms - before_ms : now_ms;
    const struct rekey_listen *listen = &follow->listen;
    if (!listen->active || follow->behind)
        return now_ms;
    uint64_t kek_life_ms = listen->expires_ms - listen->installed_ms;
    return less(want, listen->expires_ms - less(KEK_ASK_MS, kek_life_ms / LOOK_SHARE));
}

bool follow_is_in_sync(const struct follow *follow)
{
    return follow->state == FOLLOW_FOLLOWING && !follow->behind;
}

bool follow_is_polling(const struct follow *follow)
{
    return follow->rekey_group.family != 0 && !follow->gets_rekeys;
}

/* A lost rekey leaves no trace, so only a registration shows whether the keys still match. */
static uint64_t compare_ms(const struct follow *follow, const struct follow_keys *keys)
{
    uint64_t period_ms = follow->doubts              ? FOLLOW_DOUBT_MS
                         : follow_is_polling(follow) ? FOLLOW_POLL_MS
                                                     : FOLLOW_LOOK_MS;
    if (keys->life_ms != 0)
        period_ms = less(period_ms, more(keys->life_ms / LOOK_SHARE, FOLLOW_DOUBT_MS));
    return follow->checked_ms + period_ms;
}

static uint64_t next_ms(const struct follow *follow, const struct follow_keys *keys, uint64_t now_ms)
{
    if (follow->state != FOLLOW_FOLLOWING || follow->silent != 0)
        return follow->ask_ms;
    return less(more(follow->ask_ms, want_ms(follow, keys, now_ms)), compare_ms(follow, keys));
}

bool follow_due(const struct follow *follow, const struct follow_keys *keys, uint64_t now_ms)
{
    return !follow->taking && !registration_active(&follow->reg) && next_ms(follow, keys, now_ms) <= now_ms;
}

void follow_ask(struct follow *follow, const struct member_terms *terms, const struct rng *rng,
                struct registration_effects *reg, const struct follow_keys *keys, uint64_t now_ms,
                struct follow_effects *out)
{
    const struct endpoint server = follow_server(follow);
    follow->checked_ms = now_ms;
    follow->doubts = false;
    if (follow->state == FOLLOW_WATCHING)
        registration_connect(&follow->reg, terms, rng, &server, now_ms, reg);
    else
        registration_start(&follow->reg, terms, rng, &server, now_ms, reg);
    follow->reg.terms.psk = (struct bytes){0}; /* main mode has a copy */
    follow_registered(follow, reg, keys, now_ms, out);
}

/* One of them is there. */
static void hear(struct follow *follow, uint64_t now_ms, struct follow_effects *out)
{
    out->reached =
        follow->state != FOLLOW_FOLLOWING && (follow->state != FOLLOW_WATCHING || follow->silent != 0);
    if (follow->state != FOLLOW_WATCHING)
        follow->state = FOLLOW_FOLLOWING;
    follow->silent = 0;
    follow->heard_ms = now_ms;
    follow->why[0] = '\0';
}

void follow_failed(struct follow *follow, const char *why, const struct follow_keys *keys, uint64_t now_ms,
                   struct follow_effects *out)
{
    bool watches = follow->state == FOLLOW_WATCHING;
    snprintf(follow->why, sizeof(follow->why), "%s", why);
    follow->silent++;
    follow->behind = true;
    follow->at = (follow->at + 1) % follow->source.server_count;
    follow->ask_ms = now_ms + (watches                                        ? FOLLOW_LOOK_MS
                               : follow->silent < follow->source.server_count ? FOLLOW_WAIT_MS_MIN
                                                                              : again_ms(follow, keys));
    if (watches || follow->state == FOLLOW_ALONE || follow->silent < follow->source.server_count)
        return;
    follow->state = FOLLOW_ALONE;
    out->lost = true;
}

/* Made before a rekey that was taken since: it must not undo that. */
static bool is_overtaken(const struct follow *follow)
{
    const struct pull_member *pull = &follow->reg.pull;
    return pull->policy.has_kek &&
           rekey_listen_overtook(&follow->listen, pull->policy.kek.spi, pull->seq, follow->reg.started_ms);
}

static void note_transport(struct follow *follow, const struct group_policy *policy)
{
    if (!policy->has_kek)
        return;
    bool multicast = addr_is_multicast(&policy->rekey_dst.addr);
    const struct addr group = multicast ? policy->rekey_dst.addr : (struct addr){0};
    follow->gets_rekeys &= addr_equal(&group, &follow->rekey_group);
    follow->rekey_group = group;
    follow->rekey_source = policy->rekey_src.addr;
}

void follow_registered(struct follow *follow, struct registration_effects *reg,
                       const struct follow_keys *keys, uint64_t now_ms, struct follow_effects *out)
{
    *out = (struct follow_effects){.reg = reg};
    if (reg->failed) {
        follow_failed(follow, reg->dead ? "no answer" : follow->reg.why, keys, now_ms, out);
        out->refused =
            reg->reason == E_UNSUPPORTED; /* what it told cannot be read: its HASH proves the words */
        follow->refused += out->refused;
        return;
    }
    if (!reg->done)
        return;
    hear(follow, now_ms, out);
    follow->ask_ms = now_ms + (follow->state == FOLLOW_WATCHING ? FOLLOW_LOOK_MS : wait_ms(keys));
    if (follow->state == FOLLOW_WATCHING)
        return;
    if (follow->taking || is_overtaken(follow)) {
        follow->doubts = true;
        follow->ask_ms = now_ms;
        return;
    }
    const struct group_policy *policy = &follow->reg.pull.policy;
    if (policy->has_kek && rekey_listen_open(&follow->listen, &policy->kek, follow->reg.pull.seq,
                                             follow->source.legacy, now_ms) != E_OK)
        rekey_listen_drop(&follow->listen); /* then each key is asked for */
    note_transport(follow, policy);
    follow->taking = follow->pulled = true;
    out->learned = policy;
}

static void refuse(struct follow *follow, const char *why, struct follow_effects *out)
{
    snprintf(follow->why, sizeof(follow->why), "%s", why);
    follow->refused++;
    out->refused = true;
}

void follow_unknown_push(struct follow *follow, const struct addr *from)
{
    follow->doubts |= addr_equal(from, &follow->rekey_source);
    for (size_t i = 0; i < follow->source.server_count; i++)
        follow->doubts |= addr_equal(from, &follow->source.servers[i]);
}

bool follow_push(struct follow *follow, const struct endpoint *from, struct bytes datagram, uint64_t now_ms,
                 struct follow_effects *out)
{
    err_t why;
    char cause[POLICY_REFUSAL_MAX];
    *out = (struct follow_effects){0};
    if (follow->taking) {
        bool ours = follow->listen.active && datagram.len >= KEK_SPI_LEN &&
                    memcmp(datagram.data, follow->listen.member.kek.spi, KEK_SPI_LEN) == 0;
        follow->doubts |= ours; /* This may have been the last copy. */
        return ours;
    }
    push_received_close(&follow->push);
    switch (rekey_listen_look(&follow->listen, datagram, &follow->push, &why)) {
    case REKEY_UNKNOWN:
        return false;
    case REKEY_REPEATED:
        follow->pushed_from = *from;
        out->ack = (struct bytes){follow->listen.last_ack, follow->listen.last_ack_len};
        return true;
    case REKEY_REPLAYED:
        return true;
    case REKEY_SAME:
        follow->ask_ms = now_ms; /* another rekey under that number: one that we lack */
        rekey_listen_drop(&follow->listen);
        return true;
    case REKEY_BAD:
        follow->doubts = true;
        gdoi_notes_describe(&follow->push.notes, why, "upstream.legacy", cause);
        refuse(follow, cause, out);
        return true;
    case REKEY_NEW:
        break;
    }
    hear(follow, now_ms, out);
    uint32_t life_s = 0;
    for (size_t i = 0; i < follow->push.policy.tek_count; i++)
        life_s =
            follow->push.policy.teks[i].lifetime_s > life_s ? follow->push.policy.teks[i].lifetime_s : life_s;
    follow->life_s = life_s != 0 ? life_s : follow->life_s;
    follow->pushed_ms = now_ms;
    follow->gets_rekeys = true;
    if (follow->push.has_policy)
        note_transport(follow, &follow->push.policy);
    follow->pushed_from = *from;
    memcpy(follow->datagram, datagram.data, datagram.len); /* no longer than what was opened */
    follow->datagram_len = datagram.len;
    follow->taking = true;
    follow->pulled = false;
    out->learned = follow->push.has_policy ? &follow->push.policy : NULL;
    out->push = &follow->push;
    return true;
}

static void accept_push(struct follow *follow, const struct addr *self, uint64_t now_ms,
                        struct follow_effects *out)
{
    const struct push_received *push = &follow->push;
    const struct bytes datagram = {follow->datagram, follow->datagram_len};
    bool missed = push_member_missed(&follow->listen.member, push->seq);
    bool deletes = push->delete_count != 0, no_kek = push_deletes_kek(push, follow->listen.member.kek.spi);
    if (rekey_listen_accept(&follow->listen, datagram, push, self, now_ms) != E_OK) {
        rekey_listen_drop(&follow->listen); /* its new rekey key is of no use: registration brings one */
        return;
    }
    out->ack = (struct bytes){follow->listen.last_ack, follow->listen.last_ack_len};
    if (no_kek && !(push->has_policy && push->policy.has_kek))
        rekey_listen_delete(&follow->listen);
    if (missed || deletes)
        follow->ask_ms = follow->heard_ms = now_ms; /* there is more to know than this one said */
    follow->behind |= missed || deletes;
}

void follow_taken(struct follow *follow, err_t err, const char *why, const struct addr *self, uint64_t now_ms,
                  struct follow_effects *out)
{
    *out = (struct follow_effects){0};
    follow->taking = false;
    if (err == E_OK && follow->pulled)
        follow->behind = false;
    else if (err == E_OK)
        accept_push(follow, self, now_ms, out);
    else if (why != NULL)
        refuse(follow, why, out);
    follow->behind = follow->behind || err != E_OK;
    follow->doubts |= err != E_OK && !follow->pulled;
    if (err != E_OK && why == NULL) /* nobody knows what became of it */
        follow->ask_ms = now_ms + SERVED_MS;
    if (follow->pulled)
        registration_close(&follow->reg);
    push_received_close(&follow->push);
}

static bool must_lead(const struct follow *follow, const struct follow_keys *keys)
{
    return follow->state != FOLLOW_WATCHING && !follow->source.holds && !follow->taking &&
           keys->life_ms != 0 && keys->left_ms <= follow_lead_before_ms(keys);
}

void follow_look(const struct follow *follow, const struct follow_keys *keys, struct follow_effects *out)
{
    *out = (struct follow_effects){.leads = must_lead(follow, keys)};
}

uint64_t follow_wake_ms(const struct follow *follow, const struct follow_keys *keys, uint64_t now_ms)
{
    uint64_t lead_ms = follow_lead_before_ms(keys), wake_ms = UINT64_MAX;
    if (follow->state != FOLLOW_WATCHING && !follow->source.holds && keys->left_ms > lead_ms)
        wake_ms = now_ms + keys->left_ms - lead_ms;
    if (registration_active(&follow->reg))
        return less(wake_ms, registration_wake_ms(&follow->reg));
    return follow->taking ? wake_ms : less(wake_ms, next_ms(follow, keys, now_ms));
}

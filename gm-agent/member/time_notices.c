#include "gm-agent/member/time_notices.h"

#include <string.h>

#include "proto/crypto/prf.h"

enum { US_PER_S = 1000000, FIELDS_LEN = 8 };

/* Returns NULL unless the member has the key, and notices apply to it. */
static const struct tek_entry *find_key(const struct time_notices *notices, uint32_t spi)
{
    const struct tek_table *teks = &notices->keys->teks;
    for (const struct tek_entry *entry = teks->entries; entry < teks->entries + teks->count; entry++)
        if (entry->tek.spi == spi && entry->tek.replay.format == REPLAY_IN_SEQUENCE &&
            notices->time->clock.set)
            return entry;
    return NULL;
}

static bool encode(const struct tek *tek, uint32_t time_s, uint8_t out[TIME_NOTICE_LEN])
{
    uint8_t mac[HASH_LEN_MAX];
    struct writer w = writer_over(out, TIME_NOTICE_LEN);
    write_u32(&w, tek->spi);
    write_u32(&w, time_s);
    const struct bytes parts[] = {bytes_of_text("Quorate time notice"), {out, FIELDS_LEN}};
    if (prf_parts(HASH_SHA256, secret_view(&tek->key), parts, ARRAY_LEN(parts), mac) != E_OK)
        return false;
    write_bytes(&w, (struct bytes){mac, TIME_NOTICE_LEN - FIELDS_LEN});
    return true;
}

/* Returns its key, or NULL if the notice is not valid. */
static const struct tek_entry *adopt(struct time_notices *notices, struct bytes notice)
{
    uint8_t expected[TIME_NOTICE_LEN];
    struct reader r = reader_over(notice);
    const struct tek_entry *key = find_key(notices, read_u32(&r));
    const uint32_t time_s = read_u32(&r);
    if (key == NULL || notice.len != TIME_NOTICE_LEN || !encode(&key->tek, time_s, expected) ||
        !secret_equal(BYTES_OF(expected), notice))
        return NULL;
    const uint64_t step_us = gm_time_raise(notices->time, key->tek.spi, (uint64_t)US_PER_S * time_s);
    if (step_us != 0)
        event(GM_TIME_NOTICE, notices->env->config->group_name, (unsigned long long)(step_us / US_PER_S));
    return key;
}

void time_notices_on_site_notice(struct time_notices *notices, struct bytes frame)
{
    adopt(notices, frame);
}

/* The kernel reports a late packet before authenticating it, so its addresses may be anybody's. */
static bool is_between_sites(const struct gm_keys *keys, const struct time_peer *peer)
{
    for (const struct selector *s = keys->selectors; s < keys->selectors + keys->selector_count; s++)
        if (!s->deny && ((prefix_has(&s->src, &peer->src) && prefix_has(&s->dst, &peer->dst)) ||
                         (prefix_has(&s->dst, &peer->src) && prefix_has(&s->src, &peer->dst))))
            return !addr_is_multicast(&peer->src);
    return false;
}

void time_notices_on_sample(struct time_notices *notices, const struct time_check *check)
{
    const uint64_t since = check->heard >= notices->heard ? notices->heard : 0; /* The backend may be new. */
    notices->heard = check->heard;
    struct agent_effects *out = notices->env->out;
    for (const struct heard_notice *n = check->notices; n < check->notices + TIME_NOTICE_MAX; n++) {
        const struct tek_entry *key = n->heard > since ? adopt(notices, BYTES_OF(n->notice)) : NULL;
        if (key == NULL || (out->has_site_notice && key->tek.spi != notices->keys->teks.out_spi))
            continue;
        memcpy(out->site_notice, n->notice, TIME_NOTICE_LEN);
        out->has_site_notice = true;
    }
    notices->late_count = 0;
    for (size_t i = 0; i < check->peer_count && notices->late_count < TIME_NOTICES_PER_SAMPLE; i++) {
        notices->cursor = (notices->cursor + 1) % check->peer_count;
        const struct time_peer *peer = &check->peers[notices->cursor];
        if (peer->late_at > since && is_between_sites(notices->keys, peer))
            notices->late[notices->late_count++] = (struct late_sender){peer->src, peer->dst, peer->spi};
    }
}

static void request_notice(const struct time_notices *notices, const struct late_sender *late, uint32_t spi,
                           struct probe_round *round)
{
    const struct tek_entry *key = find_key(notices, spi);
    const uint32_t time_s = (uint32_t)(gm_time_under_key_us(notices->time, spi) / US_PER_S);
    struct probe probe = {.peer = late->src, .len = PROBE_NOTICE_LEN, .is_notice = true};
    if (!addr_is_multicast(&late->dst))
        probe.fallback_source = late->dst;
    if (key != NULL && encode(&key->tek, time_s, probe.notice))
        round->requests[round->request_count++] = probe;
}

void time_notices_request(struct time_notices *notices, struct probe_round *round)
{
    const struct tek_table *teks = &notices->keys->teks;
    size_t spare = TIME_NOTICES_PER_SAMPLE - notices->late_count;
    for (const struct late_sender *late = notices->late; late < notices->late + notices->late_count; late++) {
        const struct tek_entry *key = find_key(notices, late->spi);
        if (key == NULL)
            continue;
        request_notice(notices, late, late->spi, round);
        /* The sender would otherwise be late again when it switches to a key that it already has. */
        for (key++; key < teks->entries + teks->count && spare > 0; key++, spare--)
            request_notice(notices, late, key->tek.spi, round);
    }
    notices->late_count = 0;
}

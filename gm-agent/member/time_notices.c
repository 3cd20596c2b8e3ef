#include "gm-agent/member/time_notices.h"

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

static uint32_t own_time_s(const struct time_notices *notices, uint32_t spi)
{
    return (uint32_t)(gm_time_under_key_us(notices->time, spi) / US_PER_S);
}

static err_t encode_site_notice(const struct tek *tek, uint32_t time_s, uint8_t out[SITE_NOTICE_LEN])
{
    uint8_t mac[HASH_LEN_MAX];
    struct writer w = writer_over(out, SITE_NOTICE_LEN);
    write_u32(&w, tek->spi);
    write_u32(&w, time_s);
    const struct bytes parts[] = {bytes_of_text("Quorate site notice"), {out, FIELDS_LEN}};
    const err_t err = prf_parts(HASH_SHA256, secret_view(&tek->key), parts, ARRAY_LEN(parts), mac);
    if (err == E_OK)
        write_bytes(&w, (struct bytes){mac, SITE_NOTICE_LEN - FIELDS_LEN});
    return err;
}

static void adopt(struct time_notices *notices, const struct tek_entry *key, uint32_t time_s)
{
    const struct tek_table *teks = &notices->keys->teks;
    const uint64_t to_us = (uint64_t)US_PER_S * time_s;
    uint64_t step_us = 0;
    for (const struct tek_entry *entry = teks->entries; entry <= key; entry++) {
        const uint64_t from_us = gm_time_under_key_us(notices->time, entry->tek.spi);
        if (find_key(notices, entry->tek.spi) != NULL && gm_time_raise(notices->time, entry->tek.spi, to_us))
            step_us = to_us - from_us;
    }
    if (step_us != 0)
        event(GM_TIME_NOTICE, notices->env->config->group_name, (unsigned long long)(step_us / US_PER_S));
}

static void on_notice(struct time_notices *notices, const struct time_notice *notice)
{
    struct agent_effects *out = notices->env->out;
    const struct tek_entry *key = find_key(notices, notice->spi);
    if (key == NULL)
        return;
    adopt(notices, key, notice->time_s);
    out->has_site_notice =
        encode_site_notice(&key->tek, own_time_s(notices, notice->spi), out->site_notice) == E_OK;
}

void time_notices_on_site_notice(struct time_notices *notices, struct bytes frame)
{
    uint8_t expected[SITE_NOTICE_LEN];
    struct reader r = reader_over(frame);
    const struct tek_entry *key = find_key(notices, read_u32(&r));
    const uint32_t time_s = read_u32(&r);
    if (key != NULL && frame.len >= SITE_NOTICE_LEN &&
        encode_site_notice(&key->tek, time_s, expected) == E_OK &&
        secret_equal(BYTES_OF(expected), (struct bytes){frame.data, SITE_NOTICE_LEN}))
        adopt(notices, key, time_s);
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
    for (size_t i = 0; i < TIME_NOTICE_MAX; i++)
        if (check->notices[i].heard > since)
            on_notice(notices, &check->notices[i]);
    notices->late_count = 0;
    for (size_t i = 0; i < check->peer_count && notices->late_count < TIME_NOTICES_PER_SAMPLE; i++) {
        notices->cursor = (notices->cursor + 1) % check->peer_count;
        const struct time_peer *peer = &check->peers[notices->cursor];
        if (peer->late_at > since && is_between_sites(notices->keys, peer))
            notices->late[notices->late_count++] = (struct late_sender){peer->src, peer->dst};
    }
}

void time_notices_request(struct time_notices *notices, struct probe_round *round)
{
    const uint32_t spi = notices->keys->teks.out_spi;
    const uint32_t time_s = find_key(notices, spi) != NULL ? own_time_s(notices, spi) : 0;
    for (size_t i = 0; i < notices->late_count && time_s != 0; i++) {
        const struct late_sender *late = &notices->late[i];
        round->requests[round->request_count++] =
            (struct probe){.peer = late->src,
                           .len = PROBE_LEN_MIN,
                           .time_s = time_s,
                           .fallback_source = addr_is_multicast(&late->dst) ? (struct addr){} : late->dst};
    }
    notices->late_count = 0;
}

/* handover.c - the format is:
 *
 *   version (4) | digest of the owner (32) | time (8) | registration | policy | TEKs | Rekey SA | lineage
 *   | path plan | time mark, if there is a pseudotime | SHA-256 of the above
 *
 * Times are monotonic. A release that changes the format must still read this one, or upgrades lose the keys. */
#include "gm-agent/member/handover.h"

#include <stdlib.h>
#include <string.h>

#include "proto/crypto/prf.h"

enum { VERSION = 0x51484f31 }; /* "QHO1" */

struct handover {
    uint64_t saved_ms;
    struct gm_keys keys;
    struct lineage lineage;
    struct path_plan plan;
    struct time_mark time;
};

/* A certificate is represented by its identity, so that renewing it keeps the keys. */
static err_t digest_owner(const struct agent *agent, uint8_t out[HASH_LEN_MAX])
{
    const struct gm_config *c = agent->config;
    const struct identity configured = c->follows ? c->name : gm_config_identity(c);
    struct identity name = configured;
    if (c->own != NULL && x509_own_identity(c->own, &configured, &name) != E_OK)
        name = configured;
    const uint8_t kinds[] = {c->gikev2, c->group.type, c->group.len, name.type, name.len, c->own != NULL};
    const struct bytes parts[] = {BYTES_OF(agent->learned.time.boot),
                                  BYTES_OF(kinds),
                                  {c->group.data, c->group.len},
                                  {name.data, name.len},
                                  secret_view(&c->psk),
                                  secret_view(&c->ppk.secret)};
    return hash_parts(HASH_SHA256, parts, ARRAY_LEN(parts), out);
}

/* Returns 0 after an error, so that the result is always safe as a count or an enumerator. */
static uint8_t read_at_most(struct reader *r, uint8_t max)
{
    const uint8_t value = read_u8(r);
    reader_require(r, value <= max);
    return r->err == E_OK ? value : 0;
}

static void write_counted(struct writer *w, struct bytes data)
{
    write_u8(w, (uint8_t)data.len);
    write_bytes(w, data);
}

static void read_secret(struct reader *r, struct secret *out)
{
    reader_require(r, secret_set(out, read_bytes(r, read_u8(r))) == E_OK);
}

static void read_address(struct reader *r, struct addr *out)
{
    const struct bytes address = read_bytes(r, read_u8(r));
    reader_require(r, address.len == 0 || addr_from_bytes(out, address) == E_OK);
}

constexpr uint16_t SERVER_IS_QUORATE = 0x0101;

static void write_registration(struct writer *w, const struct gm_keys *keys)
{
    write_counted(w, addr_bytes(&keys->registered_with.addr));
    write_u16(w, keys->registered_with.port);
    write_u16(w, keys->server_is_quorate ? SERVER_IS_QUORATE : 0);
    write_u32(w, keys->seq);
    write_u8(w, (uint8_t)keys->sid_bits);
    write_u8(w, (uint8_t)keys->sid_count);
    for (size_t i = 0; i < keys->sid_count; i++)
        write_u32(w, keys->sids[i]);
}

static void read_registration(struct reader *r, struct gm_keys *out)
{
    read_address(r, &out->registered_with.addr);
    out->registered_with.port = read_u16(r);
    out->server_is_quorate = read_u16(r) == SERVER_IS_QUORATE;
    out->seq = read_u32(r);
    out->sid_bits = read_at_most(r, 8 * sizeof(out->sids[0]));
    out->sid_count = read_at_most(r, POLICY_SID_MAX);
    for (size_t i = 0; i < out->sid_count; i++)
        out->sids[i] = read_u32(r);
}

static void write_policy(struct writer *w, const struct gm_keys *keys)
{
    selector_list_write(w, keys->selectors, keys->selector_count);
    write_u8(w, (uint8_t)keys->group_mode);
    write_u8(w, keys->ipv6_refused);
    write_u16(w, keys->ignored_attribute);
    write_u32(w, (uint32_t)keys->deleted_keep_ms);
    write_u8(w, (uint8_t)keys->transport);
    write_counted(w, addr_bytes(&keys->rekey_source));
    write_counted(w, addr_bytes(&keys->rekey_group.addr));
    write_u16(w, keys->rekey_group.port);
}

static void read_policy(struct reader *r, struct gm_keys *out)
{
    out->selector_count = selector_list_read(r, out->selectors, POLICY_SELECTOR_MAX);
    out->group_mode = read_at_most(r, GROUP_MODE_RECEIVE_ONLY);
    out->ipv6_refused = read_u8(r) != 0;
    out->ignored_attribute = read_u16(r);
    out->deleted_keep_ms = read_u32(r);
    out->transport = read_at_most(r, REKEY_TRANSPORT_MULTICAST);
    read_address(r, &out->rekey_source);
    read_address(r, &out->rekey_group.addr);
    out->rekey_group.port = read_u16(r);
}

static void write_tek(struct writer *w, const struct tek_entry *entry)
{
    const struct tek *tek = &entry->tek;
    write_u32(w, tek->spi);
    write_u8(w, tek->suite.transform);
    write_u16(w, tek->suite.key_bits);
    write_u16(w, tek->suite.auth);
    write_u32(w, tek->lifetime_s);
    write_counted(w, secret_view(&tek->key));
    write_counted(w, secret_view(&tek->integrity));
    tek_replay_write(w, &tek->replay);
    write_u64(w, entry->installed_ms);
    write_u64(w, entry->send_from_ms);
    write_u64(w, entry->expires_ms);
    write_u64(w, entry->keep_until_ms);
    write_u32(w, entry->listed_seq);
    write_u8(w, entry->receive_only);
    write_u8(w, entry->deleted);
    write_u8(w, entry->counter != TEK_COUNTER_UNUSED);
}

static void read_tek(struct reader *r, struct tek_entry *out)
{
    struct tek *tek = &out->tek;
    tek->spi = read_u32(r);
    tek->suite.transform = read_u8(r);
    tek->suite.key_bits = read_u16(r);
    tek->suite.auth = read_u16(r);
    tek->lifetime_s = read_u32(r);
    read_secret(r, &tek->key);
    read_secret(r, &tek->integrity);
    tek_replay_read(r, &tek->replay);
    out->installed_ms = read_u64(r);
    out->send_from_ms = read_u64(r);
    out->expires_ms = read_u64(r);
    out->keep_until_ms = read_u64(r);
    out->listed_seq = read_u32(r);
    out->receive_only = read_u8(r) != 0;
    out->deleted = read_u8(r) != 0;
    out->counter = read_u8(r) != 0 ? TEK_COUNTER_INHERITED : TEK_COUNTER_UNUSED;
    reader_require(r, tek->key.len == esp_key_len(&tek->suite) &&
                          tek->integrity.len == esp_integrity_len(&tek->suite));
}

static void write_kek(struct writer *w, const struct kek *kek)
{
    write_bytes(w, BYTES_OF(kek->spi));
    write_u8(w, (uint8_t)kek->cipher);
    write_u32(w, kek->lifetime_s);
    write_u8(w, (uint8_t)kek->sig_hash);
    write_u8(w, (uint8_t)kek->sig_alg);
    write_u8(w, kek->is_signer_dedicated);
    write_u8(w, (uint8_t)kek->ack);
    write_counted(w, secret_view(&kek->iv_key));
    write_u8(w, kek->gsa.key_len);
    write_u8(w, kek->gsa.integrity);
    write_u8(w, kek->gsa.wrap_len);
    write_u32(w, kek->gsa.next_message_id);
    write_u16(w, kek->public_len);
    write_bytes(w, (struct bytes){kek->public_key, kek->public_len});
}

static void read_kek(struct reader *r, struct kek *out)
{
    read_into(r, out->spi, sizeof(out->spi));
    out->cipher = read_u8(r);
    out->lifetime_s = read_u32(r);
    out->sig_hash = read_u8(r);
    out->sig_alg = read_u8(r);
    out->is_signer_dedicated = read_u8(r) != 0;
    out->ack = read_u8(r);
    read_secret(r, &out->iv_key);
    out->gsa.key_len = read_u8(r);
    out->gsa.integrity = read_u8(r);
    out->gsa.wrap_len = read_u8(r);
    out->gsa.next_message_id = read_u32(r);
    out->public_len = read_u16(r);
    reader_require(r, out->public_len <= SIGN_PUBLIC_MAX);
    read_into(r, out->public_key, r->err == E_OK ? out->public_len : 0);
}

static void write_rekey_sa(struct writer *w, const struct rekey_listen *listen)
{
    for (size_t i = 0; i < REKEY_OVER_MAX; i++) /* The oldest comes first. */
        write_bytes(w, BYTES_OF(listen->over[(listen->over_at + i) % REKEY_OVER_MAX]));
    write_u8(w, listen->active);
    write_u8(w, listen->deleted);
    if (!listen->active && !listen->deleted)
        return;
    write_kek(w, &listen->member.kek);
    write_u32(w, listen->member.last_seq);
    write_u8(w, listen->member.kek_is_new);
    write_u64(w, listen->installed_ms);
    write_u64(w, listen->expires_ms);
}

static void read_rekey_sa(struct reader *r, bool any_dialect, struct rekey_listen *out)
{
    struct kek kek = {0};
    for (size_t i = 0; i < REKEY_OVER_MAX; i++)
        read_into(r, out->over[i], KEK_SPI_LEN);
    out->active = read_u8(r) != 0;
    out->deleted = read_u8(r) != 0;
    if (!out->active && !out->deleted)
        return;
    read_kek(r, &kek);
    const uint32_t seq = read_u32(r);
    reader_require(r, r->err == E_OK && push_member_open(&out->member, &kek, seq, any_dialect) == E_OK);
    out->member.kek_is_new = read_u8(r) != 0;
    out->installed_ms = read_u64(r);
    out->expires_ms = read_u64(r);
    secret_wipe(&kek, sizeof(kek));
}

void handover_encode(struct writer *w, const struct agent *agent, uint64_t now_ms)
{
    const struct gm_keys *keys = &agent->keys;
    const struct time_mark time = {
        .clock = agent->time.clock, .taken_ms = now_ms, .keys = agent->time.key_times};
    uint8_t digest[HASH_LEN_MAX] = {0};
    if (keys->teks.count == 0 || agent_is_denied(agent))
        return;
    const err_t err = digest_owner(agent, digest);
    write_u32(w, VERSION);
    write_bytes(w, (struct bytes){digest, HANDOVER_DIGEST_LEN});
    write_u64(w,
              keys->handover == GM_HANDOVER_ON_HOLD ? 0 : now_ms); /* Another restart must not end a hold. */
    write_registration(w, keys);
    write_policy(w, keys);
    write_u8(w, (uint8_t)keys->teks.count);
    for (size_t i = 0; i < keys->teks.count; i++)
        write_tek(w, &keys->teks.entries[i]);
    write_rekey_sa(w, &keys->listen);
    lineage_write(w, &agent->succession.current);
    const struct path_plan plan = gm_paths_routine_plan(&agent->paths);
    path_plan_write(w, &plan);
    if (time.clock.set)
        time_mark_write(w, &time);
    const struct bytes body = writer_bytes(w);
    if (err != E_OK || hash_parts(HASH_SHA256, &body, 1, digest) != E_OK)
        writer_fail(w, E_NO_MEMORY);
    write_bytes(w, (struct bytes){digest, HANDOVER_DIGEST_LEN});
}

static err_t decode(const struct agent *agent, struct bytes data, struct handover *out)
{
    uint8_t digest[HASH_LEN_MAX];
    if (data.len < HANDOVER_DIGEST_LEN)
        return E_CORRUPT;
    const struct bytes body = {data.data, data.len - HANDOVER_DIGEST_LEN};
    if (hash_parts(HASH_SHA256, &body, 1, digest) != E_OK ||
        memcmp(digest, data.data + body.len, HANDOVER_DIGEST_LEN) != 0)
        return E_CORRUPT;
    struct reader r = reader_over(body);
    if (read_u32(&r) != VERSION)
        return E_BAD_VERSION;
    if (digest_owner(agent, digest) != E_OK ||
        !bytes_equal(read_bytes(&r, HANDOVER_DIGEST_LEN), (struct bytes){digest, HANDOVER_DIGEST_LEN}))
        return E_STALE;
    out->saved_ms = read_u64(&r);
    read_registration(&r, &out->keys);
    read_policy(&r, &out->keys);
    out->keys.teks.count = read_at_most(&r, TEK_TABLE_MAX);
    for (size_t i = 0; i < out->keys.teks.count; i++)
        read_tek(&r, &out->keys.teks.entries[i]);
    read_rekey_sa(&r, agent->config->accept_dialect, &out->keys.listen);
    lineage_read(&r, &out->lineage);
    path_plan_read(&r, &out->plan);
    if (reader_left(&r) != 0)
        time_mark_read(&r, &out->time);
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}

static err_t check(const struct agent *agent, const struct handover *h, uint64_t now_ms)
{
    /* The state file supplies an ACL only if it lists one of the configured servers. */
    const bool same_servers = agent->learned.acl_count != 0 ||
                              gm_servers_find(&agent->servers, &h->keys.registered_with) != GM_NO_SERVER;
    if (!same_servers || h->saved_ms > now_ms || tek_table_longest(&h->keys.teks, now_ms) == NULL)
        return E_STALE;
    return gm_keys_are_supported(&h->keys) ? E_OK : E_UNSUPPORTED;
}

static void install(struct agent *agent, const struct handover *h, uint64_t now_ms)
{
    const bool is_fresh = h->saved_ms != 0 && now_ms - h->saved_ms <= HANDOVER_FRESH_MS;
    agent->keys = h->keys;
    agent->keys.handover = is_fresh ? GM_HANDOVER_IN_USE : GM_HANDOVER_ON_HOLD;
    agent->keys.review_ms = now_ms + HANDOVER_HOLD_MS;
    agent->succession.current = h->lineage;
    /* The state file is written asynchronously, so it may be older. */
    memcpy(agent->learned.acl, h->keys.selectors, sizeof(agent->learned.acl));
    agent->learned.acl_count = h->keys.selector_count;
    time_mark_update(&agent->learned.time, &h->time.clock, &h->time.keys, true, now_ms);
    agent->time.clock = h->time.clock;
    agent->time.key_times = h->time.keys;
    /* Without its plan, a site that cannot reach the key servers would appear dead to its neighbours. */
    gm_paths_on_answer(&agent->paths, &(struct report_answer){.has_plan = true, .plan = h->plan});
}

err_t handover_restore(struct agent *agent, struct bytes data, uint64_t now_ms)
{
    struct handover *h = calloc(1, sizeof(*h));
    if (h == NULL)
        return E_NO_MEMORY;
    h->keys = agent->keys;
    err_t err = decode(agent, data, h);
    if (err == E_OK)
        err = check(agent, h, now_ms);
    if (err == E_OK)
        install(agent, h, now_ms);
    else
        rekey_listen_close(&h->keys.listen);
    secret_wipe(h, sizeof(*h));
    free(h);
    return err;
}

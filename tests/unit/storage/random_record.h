/* random_record.h - records with every field drawn from a seed, all of them valid. */
#ifndef TESTS_UNIT_STORAGE_RANDOM_RECORD_H
#define TESTS_UNIT_STORAGE_RANDOM_RECORD_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "storage/record_access.h"
#include "storage/record_departure.h"
#include "storage/record_operation.h"
#include "storage/record_upstream.h"

struct draw {
    struct rng_seeded seeded;
    struct rng rng;
};

static inline void draw_init(struct draw *d, uint64_t seed)
{
    d->rng = rng_seeded_init(&d->seeded, seed);
}

static inline void draw_bytes(struct draw *d, void *out, size_t len)
{
    if (rng_fill(&d->rng, out, len) != E_OK)
        abort();
}

static inline uint32_t draw_u32(struct draw *d)
{
    uint32_t v;
    draw_bytes(d, &v, sizeof(v));
    return v;
}

static inline uint64_t draw_u64(struct draw *d)
{
    uint64_t v;
    draw_bytes(d, &v, sizeof(v));
    return v;
}

static inline uint32_t draw_below(struct draw *d, uint32_t bound)
{
    return draw_u32(d) % bound;
}

static inline struct addr draw_addr(struct draw *d)
{
    uint8_t raw[16];
    struct addr addr = {0};
    draw_bytes(d, raw, sizeof(raw));
    uint32_t kind = draw_below(d, 3);
    if (kind > 0 && addr_from_bytes(&addr, (struct bytes){raw, kind == 1 ? 4 : 16}) != E_OK)
        abort();
    return addr;
}

static inline struct prefix draw_prefix(struct draw *d)
{
    struct prefix prefix = {.addr = draw_addr(d)};
    size_t len = addr_len(&prefix.addr);
    if (len == 0)
        return prefix;
    prefix.bits = (uint8_t)draw_below(d, (uint32_t)len * 8 + 1);
    for (size_t bit = prefix.bits; bit < len * 8; bit++)
        prefix.addr.bytes[bit / 8] &= (uint8_t) ~(0x80u >> (bit % 8));
    return prefix;
}

static inline struct identity draw_identity(struct draw *d)
{
    struct identity identity = {.type = (uint8_t)(1 + draw_below(d, 13)),
                                .len = (uint8_t)(1 + draw_below(d, 255))};
    draw_bytes(d, identity.data, identity.len);
    return identity;
}

static inline struct wrapped draw_wrapped(struct draw *d)
{
    struct wrapped wrapped = {.len = (uint16_t)draw_below(d, WRAPPED_MAX + 1)};
    draw_bytes(d, wrapped.data, wrapped.len);
    return wrapped;
}

static inline struct esp_suite draw_suite(struct draw *d)
{
    return (struct esp_suite){(uint8_t)draw_u32(d), (uint16_t)draw_u32(d), (uint16_t)draw_u32(d)};
}

/* None, or one of multicast. */
static inline struct endpoint draw_rekey_group(struct draw *d)
{
    if (draw_below(d, 2) == 0)
        return (struct endpoint){0};
    uint32_t raw = draw_u32(d);
    return (struct endpoint){addr_v4((uint8_t)(224 + raw % 16), (uint8_t)(raw >> 8), (uint8_t)(raw >> 16), 1),
                             (uint16_t)(1 + draw_below(d, 65535))};
}

static inline void draw_path(struct draw *d, struct x509_path *path)
{
    draw_bytes(d, path, offsetof(struct x509_path, own_expiry));
    draw_bytes(d, &path->subject, sizeof(uint64_t) * draw_below(d, X509_SUBJECT_MAX + 1));
    path->host_in_subject = draw_below(d, 2) == 1;
    path->router_only = draw_below(d, 2) == 1;
}

static inline struct group_config draw_config(struct draw *d)
{
    struct group_config c = {
        .identity = draw_identity(d),
        .server_addr = draw_addr(d),
        .kek_lifetime_s = draw_u32(d),
        .tek_lifetime_s = draw_u32(d),
        .retransmit_s = draw_u32(d),
        .retransmit_count = draw_u32(d),
        .kek_cipher = draw_below(d, CIPHER_AES_CBC_256 + 1),
        .sig_hash = draw_below(d, HASH_SHA512 + 1),
        .ack = draw_below(d, LKH_ACK_SHA512 + 1),
        .rekey_group = draw_rekey_group(d),
        .suite = draw_suite(d),
        .activation_s = (uint16_t)draw_u32(d),
        .deactivation_s = (uint16_t)draw_u32(d),
        .sid_bits = (uint16_t)draw_below(d, 17),
        .runway = (uint8_t)draw_below(d, RUNWAY_MAX + 1),
        .short_lifetimes = draw_below(d, 2) == 1,
        .dialect = {draw_below(d, 2) == 1, draw_below(d, 2) == 1, draw_below(d, 2) == 1,
                    draw_below(d, 2) == 1, draw_below(d, 2) == 1},
        .selector_count = draw_below(d, POLICY_SELECTOR_FIRST + 1),
        .rule_count = draw_below(d, GROUP_RULE_FIRST + 1),
    };
    if (draw_below(d, 2) == 1) {
        c.replay_window_ms = 1 + draw_below(d, 100000);
        c.replay_attribute = (uint16_t)(SAT_ATTR_PRIVATE_MIN + draw_below(d, 767));
    }
    snprintf(c.name, sizeof(c.name), "group-%u", draw_u32(d));
    for (size_t i = 0; i < c.selector_count; i++)
        c.selectors[i] = (struct selector){.src = draw_prefix(d),
                                           .dst = draw_prefix(d),
                                           .protocol = (uint8_t)draw_u32(d),
                                           .src_port = (uint16_t)draw_u32(d),
                                           .dst_port = (uint16_t)draw_u32(d)};
    for (size_t i = 0; i < c.rule_count; i++) {
        c.rules[i].is_prefix = draw_below(d, 2) == 1;
        if (c.rules[i].is_prefix)
            c.rules[i].prefix = draw_prefix(d);
        else
            c.rules[i].identity = draw_identity(d);
    }
    return c;
}

/* As only a cluster of level 2 has it. */
static inline void draw_entries(struct draw *d, struct group_config *c)
{
    size_t first = c->selector_count;
    c->selector_count = first + draw_below(d, (uint32_t)(POLICY_SELECTOR_MAX - first + 1));
    for (size_t i = 0; i < c->selector_count; i++) {
        if (i >= first)
            c->selectors[i] = (struct selector){.src = draw_prefix(d), .dst = draw_prefix(d)};
        c->selectors[i].deny = draw_below(d, 4) == 0;
    }
    for (uint32_t more = draw_below(d, GROUP_RULE_MAX + 1); more > c->rule_count && group_rules_len(c) + 19 <= GROUP_RULES_LEN_MAX;)
        c->rules[c->rule_count++] = (struct member_rule){.is_prefix = true, .prefix = draw_prefix(d)};
}

enum { RANDOM_DER_MAX = 2000 };

/* Its certificate and list lie in room, of 2 * RANDOM_DER_MAX octets. */
static inline struct anchor_record draw_anchor_in(struct draw *d, uint8_t *room)
{
    struct anchor_record r = {.changed_ms = draw_u64(d)};
    snprintf(r.name, sizeof(r.name), "anchor-%u", draw_u32(d));
    draw_bytes(d, r.set_by, sizeof(r.set_by));
    draw_bytes(d, r.fingerprint, sizeof(r.fingerprint));
    draw_bytes(d, r.crl_digest, sizeof(r.crl_digest));
    draw_bytes(d, room, 2 * (size_t)RANDOM_DER_MAX);
    r.cert = (struct bytes){room, 1 + draw_below(d, RANDOM_DER_MAX)};
    r.crl = (struct bytes){room + RANDOM_DER_MAX, draw_below(d, RANDOM_DER_MAX)};
    return r;
}

static inline struct anchor_facts draw_anchor_facts(struct draw *d)
{
    static const uint8_t marks[16] = {1, [8] = 2};
    struct anchor_facts facts = {.ca_id = draw_u64(d) | 1};
    draw_bytes(d, facts.crl_issuers, sizeof(uint64_t) * draw_below(d, ANCHOR_CRLS_MAX + 1));
    facts.der_marks = (struct bytes){marks, 8 * (size_t)draw_below(d, 3)};
    return facts;
}

static inline struct kek_record draw_kek(struct draw *d)
{
    struct kek_record k = {
        .generation = draw_u32(d),
        .cipher = draw_below(d, CIPHER_AES_CBC_256 + 1),
        .sig_hash = draw_below(d, HASH_SHA512 + 1),
        .ack = draw_below(d, LKH_ACK_SHA512 + 1),
        .group = draw_rekey_group(d),
        .signing_version = draw_u32(d),
        .created_ms = draw_u64(d),
        .lifetime_s = draw_u32(d),
        .iv_key = draw_wrapped(d),
    };
    draw_bytes(d, k.spi, sizeof(k.spi));
    return k;
}

static inline struct tek_record draw_tek(struct draw *d)
{
    return (struct tek_record){
        .generation = draw_u32(d),
        .spi = draw_u32(d),
        .suite = draw_suite(d),
        .sid_epoch = draw_u32(d),
        .sid_bits = (uint16_t)draw_u32(d),
        .created_ms = draw_u64(d),
        .lifetime_s = draw_u32(d),
        .key = draw_wrapped(d),
        .integrity = draw_wrapped(d),
    };
}

static inline struct group_record draw_group(struct draw *d)
{
    struct group_record g = {
        .id = draw_u32(d),
        .policy_version = draw_u32(d),
        .distributed_version = draw_u32(d),
        .config = draw_config(d),
        .generation = draw_u32(d),
        .seq = draw_u32(d),
        .has_kek = draw_below(d, 2) == 1,
        .has_previous_kek = draw_below(d, 2) == 1,
        .tek_count = draw_below(d, GROUP_TEK_MAX + 1),
        .next_sid = draw_u32(d),
        .sid_epoch = draw_u32(d),
        .rekeys_sent = draw_u64(d),
        .runway_count = draw_below(d, RUNWAY_MAX + 1),
        .pseudotime_base_ms = draw_u64(d),
    };
    for (size_t i = 0; i < g.runway_count; i++)
        g.runway[i] = draw_tek(d);
    if (g.has_kek)
        g.kek = draw_kek(d);
    if (g.has_previous_kek)
        g.previous_kek = draw_kek(d);
    for (size_t i = 0; i < g.tek_count; i++)
        g.teks[i] = draw_tek(d);
    return g;
}

static inline struct member_status draw_told(struct draw *d)
{
    struct member_status t = {.since_ms = draw_u64(d),
                            .datapath = (enum report_datapath)draw_below(d, REPORT_DATAPATH_NONE + 1)};
    t.mode_known = draw_below(d, 2) == 1;
    t.mode = t.mode_known ? draw_below(d, GROUP_MODE_RECEIVE_ONLY + 1) : GROUP_MODE_ENCRYPT;
    t.build.level = (uint8_t)draw_u32(d);
    draw_bytes(d, t.build.version, sizeof(t.build.version));
    memset(t.backend, 'k', draw_below(d, REPORT_BACKEND_MAX));
    memset(t.why, 'w', draw_below(d, REPORT_TEXT_MAX));
    memset(t.failure, 'f', draw_below(d, REPORT_TEXT_MAX));
    t.clock_known = draw_below(d, 2) == 1;
    t.clock_ahead_s = (int32_t)draw_u32(d);
    return t;
}

static inline struct member_record draw_member(struct draw *d)
{
    struct member_record m = {
        .group_id = draw_u32(d),
        .identity = draw_identity(d),
        .endpoint = {draw_addr(d), (uint16_t)draw_u32(d)},
        .first_ms = draw_u64(d),
        .last_ms = draw_u64(d),
        .registrations = draw_u32(d),
        .seq_base = draw_u32(d),
        .rekeys_sent = draw_u32(d),
        .acks = draw_u32(d),
        .missed = draw_u32(d),
        .missed_in_row = (uint8_t)draw_u32(d),
        .sid_count = (uint16_t)draw_below(d, MEMBER_SID_MAX + 1),
        .first_sid = draw_u32(d),
    };
    m.proof = 1 + draw_below(d, PROOF_CERT);
    m.proof_mark = draw_u64(d);
    if (draw_below(d, 2) == 1) {
        static struct x509_path path; /* valid until the next draw */
        path = (struct x509_path){0};
        draw_path(d, &path);
        m.path = &path;
        m.cert_until_s = path.until_s;
    }
    m.peer_level = (uint8_t)draw_below(d, 256);
    if (draw_below(d, 2) == 1) {
        m.quarantined_ms = 1 + draw_below(d, 1000000);
        m.quarantine = &"a reason of some length"[draw_below(d, 20)];
    }
    draw_bytes(d, m.key_server, sizeof(m.key_server));
    draw_bytes(d, m.sent_seq, sizeof(m.sent_seq));
    draw_bytes(d, m.acked_seq, sizeof(m.acked_seq));
    return m;
}

static inline struct rekey_record draw_rekey(struct draw *d)
{
    struct rekey_record r = {
        .group_id = draw_u32(d),
        .seq = draw_u32(d),
        .kind = draw_below(d, REKEY_RESET + 1),
        .created_ms = draw_u64(d),
        .done_ms = draw_u64(d),
        .members = draw_u32(d),
        .acked = draw_u32(d),
        .silent = draw_u32(d),
        .retransmits = draw_u32(d),
        .push_len = draw_u32(d),
    };
    draw_bytes(d, r.kek_spi, sizeof(r.kek_spi));
    return r;
}

static inline struct signing_record draw_signing(struct draw *d)
{
    struct signing_record s = {
        .version = draw_u32(d),
        .alg = draw_below(d, SIGN_ECDSA_384 + 1),
        .bits = (uint16_t)draw_u32(d),
        .public_len = (uint16_t)draw_below(d, SIGN_PUBLIC_MAX + 1),
        .private_len = (uint16_t)draw_below(d, SIGN_PRIVATE_MAX + KEYWRAP_OVERHEAD + 1),
    };
    draw_bytes(d, s.public_key, s.public_len);
    draw_bytes(d, s.private_key, s.private_len);
    return s;
}

static inline struct cluster_record draw_cluster(struct draw *d)
{
    struct cluster_record c = {
        .coop_epoch = draw_u32(d), .time_ms = draw_u64(d), .next_group_id = draw_u32(d)};
    draw_bytes(d, c.cluster_id, sizeof(c.cluster_id));
    draw_bytes(d, c.primary_id, sizeof(c.primary_id));
    return c;
}

static inline struct kek_notice draw_kek_notice(struct draw *d)
{
    struct kek_notice f = {.seq = draw_u32(d), .deadline_ms = draw_u64(d), .until_ms = draw_u64(d)};
    f.group = (struct endpoint){draw_addr(d), (uint16_t)draw_u32(d)};
    draw_bytes(d, f.kek_spi, KEK_SPI_LEN);
    f.message_len = (uint16_t)draw_below(d, KEK_NOTICE_LEN_MAX + 1);
    f.final_message_len = (uint16_t)draw_below(d, KEK_NOTICE_LEN_MAX + 1);
    draw_bytes(d, f.message, f.message_len);
    draw_bytes(d, f.final_message, f.final_message_len);
    return f;
}

static inline struct keys_record draw_keys(struct draw *d)
{
    struct keys_record r = {.group_id = draw_u32(d),
                            .schedule_count = draw_below(d, GROUP_TEK_MAX + 1),
                            .asked = draw_u32(d),
                            .made = draw_u32(d),
                            .requests = {draw_u32(d), draw_u32(d), draw_u32(d), draw_u32(d)},
                            .reset_seq = draw_u32(d),
                            .reset_generation = draw_u32(d),
                            .reset_activate_ms = draw_u64(d),
                            .sids = {.bits = (uint16_t)draw_below(d, 17), .first = draw_u32(d)},
                            .notice_count = draw_below(d, KEK_NOTICE_MAX + 1)};
    r.sids.at_reset = r.sids.first + draw_u32(d);
    r.sids.next = r.sids.at_reset + draw_u32(d);
    for (size_t i = 0; i < r.schedule_count; i++)
        r.schedules[i] = (struct tek_schedule){draw_u32(d),           draw_u64(d),           draw_u64(d),
                                               draw_below(d, 2) == 1, draw_below(d, 2) == 1, 0};
    for (size_t i = 0; i < r.notice_count; i++)
        r.notices[i] = draw_kek_notice(d);
    return r;
}

static inline struct upstream_source draw_source(struct draw *d)
{
    struct upstream_source source = {.server_count = 1 + draw_below(d, UPSTREAM_SERVER_MAX),
                                     .identity = draw_identity(d),
                                     .holds = draw_below(d, 2) == 1,
                                     .checked = draw_below(d, 2) == 1,
                                     .adopts = draw_below(d, 2) == 1,
                                     .legacy = draw_below(d, 2) == 1};
    for (size_t i = 0; i < source.server_count; i++)
        source.servers[i] = draw_addr(d);
    return source;
}

static inline struct coop_config draw_coop(struct draw *d)
{
    struct coop_config coop = {.priority = (uint8_t)draw_u32(d),
                               .refresh_s = draw_u32(d),
                               .patience_s = draw_u32(d),
                               .retries = draw_u32(d),
                               .peer_count = draw_below(d, COOP_PEERS_MAX + 1)};
    for (size_t i = 0; i < coop.peer_count; i++) {
        coop.peers[i].count = draw_below(d, COOP_ADDRESSES_MAX + 1);
        for (size_t k = 0; k < coop.peers[i].count; k++)
            coop.peers[i].addresses[k] = draw_addr(d);
    }
    return coop;
}

static inline struct upstream_record draw_upstream(struct draw *d)
{
    struct upstream_record r = {.group_id = draw_u32(d),
                                .term = draw_u32(d),
                                .leader = draw_below(d, LEADER_ANNOUNCED + 1),
                                .why = draw_below(d, LEADER_GIVEN + 1),
                                .since_ms = draw_u64(d),
                                .source = draw_source(d),
                                .coop = draw_coop(d),
                                .taken_count = draw_below(d, TAKEN_MAX + 1)};
    for (size_t i = 0; i < r.taken_count; i++) {
        r.taken[i] = draw_tek(d);
        r.taken_use_ms[i] = draw_u64(d);
    }
    return r;
}

static inline struct access_token draw_access(struct draw *d)
{
    struct access_token t = {
        .role = 1 + draw_below(d, ROLE_CRYPTO_OFFICER), .created_ms = draw_u64(d), .expires_ms = draw_u64(d)};
    memset(t.name, 'a', 1 + draw_below(d, ACCESS_NAME_MAX - 1));
    memset(t.by, 'b', draw_below(d, ACCESS_NAME_MAX));
    draw_bytes(d, t.hash, sizeof(t.hash));
    return t;
}

static inline struct operation_mark draw_mark(struct draw *d)
{
    struct operation_mark mark;
    draw_bytes(d, mark.key, sizeof(mark.key));
    draw_bytes(d, mark.request, sizeof(mark.request));
    return mark;
}

static inline struct operation draw_operation(struct draw *d)
{
    struct operation o = {.number = 1 + draw_below(d, UINT32_MAX),
                          .asked_ms = draw_u64(d),
                          .mark = draw_mark(d),
                          .group_id = draw_u32(d),
                          .kind = draw_below(d, REQUEST_KIND_COUNT),
                          .request_number = draw_u32(d),
                          .seq = draw_u32(d),
                          .generation = draw_u32(d),
                          .made_ms = draw_u64(d),
                          .in_use_ms = draw_u64(d),
                          .delivered_ms = draw_u64(d),
                          .members = draw_u32(d),
                          .acked = draw_u32(d),
                          .silent = draw_u32(d),
                          .answer_len = draw_below(d, OPERATION_ANSWER_MAX + 1)};
    draw_bytes(d, o.answer, o.answer_len);
    return o;
}

static inline struct departure_record draw_left(struct draw *d)
{
    struct departure_record r = {.group_id = draw_u32(d),
                            .identity = draw_identity(d),
                            .addr = draw_addr(d),
                            .first_ms = draw_u64(d),
                            .last_ms = draw_u64(d),
                            .left_ms = draw_u64(d),
                            .keys_end_ms = draw_u64(d)};
    memset(r.group, 'g', 1 + draw_below(d, GROUP_NAME_MAX - 1));
    return r;
}

static inline struct audit_record draw_audit(struct draw *d)
{
    struct audit_record a = {.number = draw_u64(d),
                             .time_ms = draw_u64(d),
                             .kind = 1 + draw_below(d, AUDIT_REFUSED),
                             .about = draw_u64(d),
                             .role = draw_below(d, ROLE_CRYPTO_OFFICER + 1),
                             .revision = draw_u64(d)};
    if (draw_below(d, 2) == 1)
        a.from = draw_addr(d);
    draw_bytes(d, a.previous, sizeof(a.previous));
    draw_bytes(d, a.node_id, sizeof(a.node_id));
    memset(a.who, 'w', draw_below(d, ACCESS_NAME_MAX));
    memset(a.what, 'x', draw_below(d, AUDIT_WHAT_MAX));
    memset(a.text, 'y', draw_below(d, AUDIT_TEXT_MAX));
    return a;
}

#endif

/* Group policy <-> SA payload (RFC 6407 5.2-5.5). One SAT stands for one selector under one TEK. */
#include <string.h>

#include "proto/gdoi/entry_list.h"
#include "proto/group/policy_flat.h"
#include "proto/wire/unsupported.h"

enum {
    ID_V4_LEN = 4,
    ID_V6_LEN = 16,
    PROTOCOL_TCP = 6,
    PROTOCOL_UDP = 17,
    PROTOCOL_SCTP = 132,
};

/* --- encode --- */

/* The ID data of one selector, which the SATs of all TEKs borrow. */
struct selector_ids {
    uint8_t src[2 * ID_V6_LEN];
    uint8_t dst[2 * ID_V6_LEN];
};

static struct gdoi_id id_of_addr(const struct addr *addr, uint16_t port)
{
    uint8_t type = addr->family == AF_INET6 ? ID_IPV6_ADDR : ID_IPV4_ADDR;
    return (struct gdoi_id){type, port, addr_bytes(addr)};
}

/* A host as address, all else as address and mask (RFC 2407 4.6.2), which lie in room. */
static struct gdoi_id id_of_prefix(const struct prefix *prefix, uint16_t port, uint8_t room[2 * ID_V6_LEN])
{
    size_t len = addr_len(&prefix->addr);
    if (prefix->bits == 8 * len)
        return id_of_addr(&prefix->addr, port);
    uint8_t mask[ID_V6_LEN];
    prefix_mask(prefix, mask);
    memcpy(room, prefix->addr.bytes, len);
    memcpy(room + len, mask, len);
    uint8_t type = len == ID_V6_LEN ? ID_IPV6_ADDR_SUBNET : ID_IPV4_ADDR_SUBNET;
    return (struct gdoi_id){type, port, {room, 2 * len}};
}

static uint16_t kek_algorithm(enum cipher_alg cipher)
{
    return cipher == CIPHER_3DES_CBC ? KEK_ALG_3DES : KEK_ALG_AES;
}

static uint16_t sig_hash_number(enum hash_alg alg)
{
    static const uint16_t numbers[] = {[HASH_SHA1] = SIG_HASH_SHA1,
                                       [HASH_SHA256] = SIG_HASH_SHA256,
                                       [HASH_SHA384] = SIG_HASH_SHA384,
                                       [HASH_SHA512] = SIG_HASH_SHA512};
    return (size_t)alg < ARRAY_LEN(numbers) ? numbers[alg] : 0;
}

static uint16_t sig_algorithm_number(enum sign_alg alg)
{
    static const uint16_t numbers[] = {
        [SIGN_RSA] = SIG_ALG_RSA, [SIGN_ECDSA_256] = SIG_ALG_ECDSA_256, [SIGN_ECDSA_384] = SIG_ALG_ECDSA_384};
    return (size_t)alg < ARRAY_LEN(numbers) ? numbers[alg] : 0;
}

static err_t sak_fill(struct gdoi_sak *out, const struct group_policy *policy,
                      const struct gdoi_dialect *dialect)
{
    const struct kek *kek = &policy->kek;
    bool fixed_key = kek->cipher == CIPHER_3DES_CBC;
    *out = (struct gdoi_sak){
        .protocol = PROTOCOL_UDP,
        .src = id_of_addr(&policy->rekey_src.addr, policy->rekey_src.port),
        .dst = id_of_addr(&policy->rekey_dst.addr, policy->rekey_dst.port),
        .algorithm = kek_algorithm(kek->cipher),
        .key_bits = fixed_key ? 0 : (uint16_t)(8 * cipher_key_len(kek->cipher)),
        .lifetime_s = kek->lifetime_s,
        .lifetime_basic = dialect->lifetime_basic,
        .long_ids = dialect->long_sak_id_length,
        .long_reserved = dialect->long_sak_reserved,
        .zero_key_length = dialect->zero_kek_key_length,
        .sig_hash = sig_hash_number(kek->sig_hash),
        .sig_algorithm = sig_algorithm_number(kek->sig_alg),
        .sig_key_bits = dialect->der_sig_key_length ? (uint16_t)(8 * kek->public_len) : kek->sig_key_bits,
        .ack = (uint16_t)kek->ack, /* each time that the SAK is sent, RFC 8263 5 */
    };
    memcpy(out->spi, kek->spi, KEK_SPI_LEN);
    if (kek->cipher == CIPHER_NONE || out->sig_hash == 0 || out->sig_algorithm == 0)
        return E_UNSUPPORTED;
    return kek->lifetime_s == 0 || !kek_spi_usable(kek->spi) ? E_RANGE : E_OK;
}

static struct gdoi_sat sat_of(const struct tek *tek, const struct selector *selector,
                              struct selector_ids *ids)
{
    return (struct gdoi_sat){
        .protocol = SAT_ESP,
        .ip_protocol = selector->protocol,
        .src = id_of_prefix(&selector->src, selector->src_port, ids->src),
        .dst = id_of_prefix(&selector->dst, selector->dst_port, ids->dst),
        .transform = tek->suite.transform,
        .spi = tek->spi,
        .lifetime_s = tek->lifetime_s,
        .encapsulation = ENCAP_TUNNEL,
        .auth = tek->suite.auth,
        .key_bits = tek->suite.key_bits,
    };
}

/* What the SATs say: the policy's entries as they are, if all of them permit and everybody is to understand them. */
static bool says_it_all(const struct group_policy *policy)
{
    bool all = policy->form != POLICY_FORM_LIST;
    for (size_t i = 0; i < policy->selector_count; i++)
        all = all && !policy->selectors[i].deny;
    return all;
}

/* Beside the list of entries: what others are to go by, or one permit for the form's sake. */
static void permits_beside(struct policy_flat *out, const struct group_policy *policy)
{
    policy_flatten(out, policy->selectors, policy->selector_count);
    if (policy->form == POLICY_FORM_LIST && out->count > 1)
        out->count = 1;
}

static err_t sats_fill(struct gdoi_sa *out, const struct group_policy *policy, const struct selector *permits,
                       size_t permit_count, struct selector_ids *ids)
{
    for (size_t t = 0; t < policy->tek_count; t++) {
        const struct tek *tek = &policy->teks[t];
        size_t before = out->sat_count;
        if (tek->spi < TEK_SPI_MIN || tek->lifetime_s == 0)
            return E_RANGE;
        for (size_t s = 0; s < permit_count; s++) {
            if (!tek_covers(tek, s))
                continue;
            if (out->sat_count == GDOI_SAT_MAX)
                return E_LIMIT;
            out->sats[out->sat_count++] = sat_of(tek, &permits[s], &ids[s]);
        }
        if (out->sat_count != before)
            out->sats[before].replay = (struct gdoi_replay){policy->time.attribute, policy->time.window_ms,
                                                            policy->time.pseudotime_us};
        if (out->sat_count == before)
            return E_MISSING; /* a key without a SAT could not be downloaded */
    }
    return E_OK;
}

enum { SAT_REPLAY_LEN = 8 + TEK_REPLAY_LEN };

/* The first SAT of each TEK carries its anti-replay terms, which are written to bodies. */
static void add_tek_replay(struct gdoi_sa *sa, const struct group_policy *policy, uint8_t bodies[][SAT_REPLAY_LEN])
{
    size_t at = 0;
    for (size_t t = 0; t < policy->tek_count; t++) {
        struct writer w = writer_over(bodies[t], SAT_REPLAY_LEN);
        while (at < sa->sat_count && sa->sats[at].spi != policy->teks[t].spi)
            at++;
        if (at == sa->sat_count || policy->teks[t].replay.format == REPLAY_UNSPECIFIED)
            continue;
        write_u64(&w, policy->time.pseudotime_us);
        tek_replay_write(&w, &policy->teks[t].replay);
        sa->sats[at].tek_replay = writer_bytes(&w);
    }
}

err_t group_policy_encode_sa(const struct group_policy *policy, const struct gdoi_dialect *dialect,
                             struct writer *w)
{
    struct selector_ids ids[POLICY_SELECTOR_MAX];
    struct policy_flat flat;
    uint8_t list[ENTRY_LIST_LEN_MAX], replay[POLICY_TEK_MAX][SAT_REPLAY_LEN];
    struct gdoi_sa sa;
    static const struct gdoi_dialect rfc;
    dialect = dialect != NULL ? dialect : &rfc;
    sa.doi = DOI_GDOI;
    sa.situation = SITUATION_GDOI;
    sa.has_sak = policy->has_kek;
    sa.has_gap = policy->has_delays && !dialect->omit_gap;
    sa.gap = (struct gdoi_gap){.has_activation = true,
                               .has_deactivation = true,
                               .activation_s = policy->activation_s,
                               .deactivation_s = policy->deactivation_s};
    sa.sat_count = 0;
    if (policy->tek_count > POLICY_TEK_MAX || policy->selector_count > POLICY_SELECTOR_MAX)
        return E_LIMIT;
    err_t err = sa.has_sak ? sak_fill(&sa.sak, policy, dialect) : E_OK;
    bool all = says_it_all(policy);
    if (!all)
        permits_beside(&flat, policy);
    if (err == E_OK)
        err = all ? sats_fill(&sa, policy, policy->selectors, policy->selector_count, ids)
                  : sats_fill(&sa, policy, flat.permits, flat.count, ids);
    add_tek_replay(&sa, policy, replay);
    if (err != E_OK)
        return err;
    struct writer entries = writer_over(list, sizeof(list));
    bool standard = policy->form == POLICY_FORM_STANDARD;
    for (struct gdoi_sat *sat = sa.sats; sat < sa.sats + sa.sat_count; sat++) {
        sat->preservation = standard ? 0 : PRESERVE_BOTH;
        sat->long_ids = dialect->long_sat_id_length;
        sat->zero_key_length = dialect->zero_tek_key_length;
    }
    if (policy->has_delays && dialect->omit_gap && policy->form == POLICY_FORM_LIST)
        sa.sats[0].delays = sa.gap;
    sa.sats[0].mode = standard ? 0 : (uint16_t)policy->mode;
    if (!all && !standard && sa.sat_count != 0) {
        entry_list_encode(&entries, policy->selectors, policy->selector_count);
        sa.sats[0].entries = (struct gdoi_entries){
            policy->time.attribute == SAT_ATTR_ENTRIES ? SAT_ATTR_ENTRIES + 1 : SAT_ATTR_ENTRIES,
            writer_bytes(&entries)};
    }
    gdoi_sa_encode(w, &sa);
    return writer_end(w);
}

/* --- decode --- */

static err_t require_any_dialect(struct gdoi_notes *notes, const char *deviation)
{
    gdoi_notes_require_any_dialect(notes, deviation);
    return E_RANGE;
}

static void addr_of_id(const struct gdoi_id *id, struct endpoint *out)
{
    *out = (struct endpoint){.port = id->port};
    if (id->type == ID_IPV4_ADDR || id->type == ID_IPV6_ADDR)
        if (addr_from_bytes(&out->addr, id->data) != E_OK)
            out->addr =
                (struct addr){0}; /* shown only, and compared with nothing */
}

/* The 4 or 8 octets of an IPv4 ID; host_order: as a little-endian machine has them in memory. */
static struct bytes v4_octets(const struct gdoi_id *id, bool host_order, uint8_t room[2 * ID_V4_LEN])
{
    if (!host_order || id->data.len % ID_V4_LEN != 0 || id->data.len > 2 * ID_V4_LEN)
        return id->data;
    for (size_t i = 0; i < id->data.len; i++)
        room[i] = id->data.data[i / ID_V4_LEN * ID_V4_LEN + (ID_V4_LEN - 1 - i % ID_V4_LEN)];
    return (struct bytes){room, id->data.len};
}

static err_t prefix_of_id(const struct gdoi_id *id, bool host_order, struct prefix *out)
{
    bool range = id->type == ID_IPV4_ADDR_RANGE || id->type == ID_IPV6_ADDR_RANGE;
    bool subnet = id->type == ID_IPV4_ADDR_SUBNET || id->type == ID_IPV6_ADDR_SUBNET;
    bool v6 = id->type == ID_IPV6_ADDR || id->type == ID_IPV6_ADDR_SUBNET || id->type == ID_IPV6_ADDR_RANGE;
    size_t len = v6 ? ID_V6_LEN : ID_V4_LEN;
    uint8_t room[2 * ID_V4_LEN];
    struct bytes data = v6 ? id->data : v4_octets(id, host_order, room);
    *out = (struct prefix){.addr.family = v6 ? AF_INET6 : AF_INET};
    if (!v6 && !subnet && !range && id->type != ID_IPV4_ADDR)
        return E_UNSUPPORTED;
    if (data.len == 0)
        return E_OK; /* many senders (RFC 6407 5.5.1): any address */
    if (data.len != (subnet || range ? 2 * len : len))
        return E_BAD_LENGTH;
    if (subnet)
        return prefix_from_mask(out, bytes_slice(data, 0, len), bytes_slice(data, len, len));
    if (range)
        return prefix_from_range(out, bytes_slice(data, 0, len), bytes_slice(data, len, len));
    out->bits = (uint8_t)(8 * len);
    return addr_from_bytes(&out->addr, data);
}

static err_t prefixes_of_sat(const struct gdoi_sat *sat, bool host_order, struct selector *out, struct wire_place *place)
{
    wire_place_set(place, PAYLOAD_SAT, "SRC ID", sat->src_at);
    err_t err = prefix_of_id(&sat->src, host_order, &out->src);
    if (err != E_OK)
        return err;
    wire_place_set(place, PAYLOAD_SAT, "DST ID", sat->dst_at);
    return prefix_of_id(&sat->dst, host_order, &out->dst);
}

/* The reference implementation writes the addresses of a SAT in host order; on a little-endian machine its
 * mask is then none (seen in its capture). */
static err_t selector_of_sat(const struct gdoi_sat *sat, bool any_dialect, struct selector *out,
                             struct gdoi_notes *notes)
{
    *out =
        (struct selector){.protocol = sat->ip_protocol, .src_port = sat->src.port, .dst_port = sat->dst.port};
    err_t err = prefixes_of_sat(sat, false, out, &notes->place);
    if (err == E_RANGE && prefixes_of_sat(sat, true, out, &(struct wire_place){0}) == E_OK) {
        notes->observed.host_order = true;
        err = any_dialect ? E_OK : require_any_dialect(notes, "SAT addresses are in host byte order");
    }
    if (err != E_OK)
        return err;
    wire_place_set(&notes->place, PAYLOAD_SAT, "SRC and DST ID", sat->src_at);
    bool ported =
        out->protocol == PROTOCOL_TCP || out->protocol == PROTOCOL_UDP || out->protocol == PROTOCOL_SCTP;
    if (!ported && (out->src_port != 0 || out->dst_port != 0))
        return E_RANGE;
    return out->src.addr.family == out->dst.addr.family ? E_OK : E_RANGE;
}

static bool is_key_length_open(const struct gdoi_sat *sat)
{
    return sat->key_bits == 0 && sat->transform != ESP_3DES;
}

/* Returns NULL if the algorithms are supported. */
static const char *algorithm_refusal(const struct gdoi_sat *sat, bool any_dialect)
{
    const struct esp_suite suite = {sat->transform, is_key_length_open(sat) ? 128 : sat->key_bits, sat->auth};
    if (sat->protocol != SAT_ESP)
        return "AH is not supported";
    if (sat->transform == ESP_DES)
        return "DES traffic keys are never accepted";
    if (sat->auth == AUTH_HMAC_MD5)
        return "HMAC-MD5 is never accepted";
    if (tek_key_len(&suite) == 0 || (sat->auth != AUTH_NONE && tek_integrity_len(&suite) == 0))
        return "this ESP transform is not supported";
    if (sat->transform == ESP_3DES && !any_dialect)
        return "3DES traffic keys are never accepted";
    return NULL;
}

static err_t check_sat_attributes(const struct gdoi_sat *sat, bool any_dialect, struct gdoi_notes *notes)
{
    const struct {
        bool is_refused;
        const char *reason;
    } checks[] = {
        {sat->esn, "extended sequence numbers are not supported"},
        {sat->encapsulation != ENCAP_TUNNEL && !(any_dialect && sat->encapsulation == ENCAP_TRANSPORT),
         "Encapsulation Mode must be tunnel"},
        {sat->preservation != 0 && sat->preservation != PRESERVE_BOTH, "Address Preservation must cover both addresses"},
        {sat->direction != 0 && sat->direction != DIRECTION_SYMMETRIC, "SA Direction must be symmetric"},
        {sat->mode > GROUP_MODE_RECEIVE_ONLY, "unknown group mode"},
    };
    err_t err = E_OK;
    wire_place_set(&notes->place, PAYLOAD_SAT, "SA Attributes", sat->transform_at + 1 + TEK_SPI_LEN);
    for (size_t i = 0; i < ARRAY_LEN(checks) && err == E_OK; i++) {
        if (!checks[i].is_refused)
            continue;
        gdoi_notes_explain(notes, "%s", checks[i].reason);
        err = gdoi_notes_skip(notes, E_UNSUPPORTED, NULL);
    }
    return err;
}

/* What this SAT says about its key; the parts of it that we cannot honour are refused, not ignored. An inspected
 * TEK with unsupported algorithms gets an empty suite. */
static err_t tek_of_sat(const struct gdoi_sat *sat, bool any_dialect, struct tek *out, struct gdoi_notes *notes)
{
    *out = (struct tek){.spi = sat->spi, .lifetime_s = sat->lifetime_s};
    const char *why = algorithm_refusal(sat, any_dialect);
    err_t err = E_OK;
    if (why == NULL) {
        out->suite = (struct esp_suite){.transform = sat->transform, .key_bits = sat->key_bits, .auth = sat->auth};
    } else {
        wire_place_set(&notes->place, PAYLOAD_SAT, "Transform ID", sat->transform_at);
        const struct algorithm_name name = sat->protocol == SAT_AH
                                               ? algorithm_name_ah(sat->transform)
                                               : algorithm_name_esp(sat->transform, sat->key_bits, sat->auth);
        unsupported_add_tek(notes->place.unsupported, sat->spi, name);
        gdoi_notes_explain(notes, "%s: %s", name.text, why);
        err = gdoi_notes_skip(notes, E_UNSUPPORTED, NULL);
    }
    if (err == E_OK)
        err = check_sat_attributes(sat, any_dialect, notes);
    if (err == E_OK && sat->spi < TEK_SPI_MIN) {
        wire_place_set(&notes->place, PAYLOAD_SAT, "SPI", sat->transform_at + 1);
        err = gdoi_notes_skip(notes, E_RANGE, "SPIs below 256 are reserved");
    }
    if (err == E_OK && sat->lifetime_s == 0) {
        wire_place_set(&notes->place, PAYLOAD_SAT, "SA Life Duration", sat->transform_at + 1 + TEK_SPI_LEN);
        err = gdoi_notes_skip(notes, E_RANGE, "the TEK has no lifetime in seconds");
    }
    return err;
}

static void take_delays(struct group_policy *policy, const struct gdoi_gap *gap)
{
    policy->has_delays = true;
    policy->activation_s = gap->activation_s;
    policy->deactivation_s = gap->deactivation_s;
}

static err_t take_tek_replay(struct group_policy *policy, const struct gdoi_sat *sat, struct gdoi_notes *notes)
{
    struct reader r = reader_over(sat->tek_replay);
    policy->time.pseudotime_us = read_u64(&r);
    group_policy_read_replay(policy, sat->spi, &r);
    err_t err = reader_end(&r);
    if (err != E_OK) {
        wire_place_set(&notes->place, PAYLOAD_SAT, "anti-replay attribute", sat->tek_replay.data);
        gdoi_notes_explain(notes, "the anti-replay terms of the TEK are not supported");
    }
    return gdoi_notes_skip(notes, err, NULL);
}

/* An inspected TEK is shown even if none of its selectors can be. */
static void add_tek_alone(struct group_policy *policy, const struct tek *tek)
{
    for (size_t i = 0; i < policy->tek_count; i++)
        if (policy->teks[i].spi == tek->spi)
            return;
    if (policy->tek_count < POLICY_TEK_MAX)
        policy->teks[policy->tek_count++] = *tek;
}

static err_t add_entry(struct group_policy *policy, const struct gdoi_sat *sat, const struct tek *tek,
                       bool any_dialect, struct gdoi_notes *notes)
{
    struct selector selector;
    err_t err = selector_of_sat(sat, any_dialect, &selector, notes);
    if (err == E_OK)
        return gdoi_notes_skip(notes, group_policy_add(policy, tek, &selector),
                               "this SAT repeats or contradicts another, or there are too many TEKs");
    err = gdoi_notes_skip(notes, err, "an ACL entry cannot be expressed as prefixes and ports, and is not shown");
    if (err == E_OK)
        add_tek_alone(policy, tek);
    return err;
}

static err_t take_sat(struct group_policy *policy, const struct gdoi_sat *sat, bool any_dialect,
                      struct gdoi_notes *notes)
{
    struct tek said;
    GDOI_OBSERVE(&notes->observed, long_sat_id_length, sat->long_ids);
    err_t err = tek_of_sat(sat, any_dialect, &said, notes);
    if (err != E_OK)
        return err;
    if (said.suite.transform != 0 && said.suite.transform != ESP_3DES)
        GDOI_OBSERVE(&notes->observed, zero_tek_key_length, sat->key_bits == 0);
    err = add_entry(policy, sat, &said, any_dialect, notes);
    if (err == E_OK && sat->tek_replay.len != 0)
        err = take_tek_replay(policy, sat, notes);
    if (err != E_OK)
        return err;
    if (sat->delays.has_activation)
        take_delays(policy, &sat->delays);
    if (policy->time.attribute == 0 && sat->replay.attribute != 0)
        policy->time =
            (struct policy_time){sat->replay.attribute, sat->replay.window_ms, sat->replay.pseudotime_us};
    if (sat->mode != 0 && sat->mode <= GROUP_MODE_RECEIVE_ONLY)
        policy->mode = (enum group_mode)sat->mode;
    policy->standard_form = sat->preservation == 0;
    policy->transport |= sat->encapsulation == ENCAP_TRANSPORT;
    policy->unknown_attributes += sat->unknown_attributes;
    return E_OK;
}

/* The list of entries counts instead of the selectors of all SATs, and every key serves it. */
static err_t take_entries(struct group_policy *policy, const struct gdoi_sa *sa, struct gdoi_notes *notes)
{
    for (size_t i = 0; i < sa->sat_count; i++) {
        if (sa->sats[i].entries.attribute == 0)
            continue;
        wire_place_set(&notes->place, PAYLOAD_SAT, "ACL attribute", sa->sats[i].entries.list.data);
        memset(policy->selectors, 0, sizeof(policy->selectors));
        for (size_t t = 0; t < policy->tek_count; t++)
            memset(policy->teks[t].covers, 0, sizeof(policy->teks[t].covers));
        err_t err = entry_list_decode(policy->selectors, &policy->selector_count, sa->sats[i].entries.list);
        if (err != E_OK)
            policy->selector_count = 0;
        return gdoi_notes_skip(notes, err, NULL);
    }
    group_policy_settle(policy);
    return E_OK;
}

static bool is_cipher_open(const struct gdoi_sak *sak)
{
    return sak->algorithm == KEK_ALG_AES && sak->key_bits == 0;
}

/* "An implementation MUST abort if it encounters an attribute or capability that it does not understand" (RFC
 * 6407 5.3.2); an acknowledgement that we cannot give is no such thing (RFC 8263 4). */
static err_t check_kek_algorithms(const struct kek *kek, const struct gdoi_sak *sak, struct gdoi_notes *notes)
{
    err_t err = E_OK;
    const bool implies_sha512 = sak->sig_hash == 0 && sak->sig_algorithm == SIG_ALG_ECDSA_521;
    const struct algorithm_name cipher = algorithm_name_kek(sak->algorithm, sak->key_bits),
                                signature = algorithm_name_signature(sak->sig_algorithm),
                                hash = algorithm_name_signature_hash(implies_sha512 ? SIG_HASH_SHA512 : sak->sig_hash);
    struct unsupported_list *list = notes->place.unsupported;
    if (list != NULL && list->kek_cipher.text[0] == '\0') {
        list->kek_cipher = cipher;
        list->signature = signature;
        list->signature_hash = hash;
    }
    if (kek->cipher == CIPHER_NONE && !is_cipher_open(sak)) {
        notes->observed.unknown_kek_cipher = true;
        gdoi_notes_explain(notes, "the KEK cipher %s is not supported", cipher.text);
        err = gdoi_notes_skip(notes, E_UNSUPPORTED, NULL);
    }
    if (err == E_OK && (kek->sig_alg == SIGN_NONE || kek->sig_hash == HASH_NONE)) {
        gdoi_notes_explain(notes, "rekeys signed by %s with %s are not supported", signature.text, hash.text);
        err = gdoi_notes_skip(notes, E_UNSUPPORTED, NULL);
    }
    if (err == E_OK && sak->management != 0) {
        gdoi_notes_explain(notes, "KEK_MANAGEMENT_ALGORITHM (LKH) is not supported");
        err = gdoi_notes_skip(notes, E_UNSUPPORTED, NULL);
    }
    return err;
}

static void observe_sak(const struct gdoi_sak *sak, struct gdoi_observed *observed)
{
    GDOI_OBSERVE(observed, long_sak_id_length, sak->long_ids);
    GDOI_OBSERVE(observed, long_sak_reserved, sak->long_reserved);
    if (sak->algorithm == KEK_ALG_AES)
        GDOI_OBSERVE(observed, zero_kek_key_length, sak->key_bits == 0);
    if (sak->lifetime_s == 0)
        observed->no_kek_lifetime = true;
    else if (sak->lifetime_s <= UINT16_MAX) /* A larger value has only one form. */
        GDOI_OBSERVE(observed, lifetime_basic, sak->lifetime_basic);
}

static err_t take_sak(struct group_policy *out, const struct gdoi_sak *sak, bool any_dialect, struct gdoi_notes *notes)
{
    struct kek *kek = &out->kek;
    observe_sak(sak, &notes->observed);
    out->has_kek = true;
    addr_of_id(&sak->src, &out->rekey_src);
    addr_of_id(&sak->dst, &out->rekey_dst);
    memcpy(kek->spi, sak->spi, KEK_SPI_LEN);
    kek->cipher = kek_cipher(sak->algorithm, sak->key_bits);
    kek->lifetime_s = sak->lifetime_s != 0 ? sak->lifetime_s : KEK_LIFETIME_DEFAULT_S;
    kek->sig_hash = sig_hash_alg(sak->sig_hash);
    kek->sig_alg = sig_sign_alg(sak->sig_algorithm);
    kek->sig_key_bits = sak->sig_key_bits;
    kek->ack = sak->ack <= LKH_ACK_SHA512 ? (enum kek_ack)sak->ack : KEK_ACK_NONE;
    if (sak->sig_hash == 0 && kek->sig_alg == SIGN_ECDSA_256)
        kek->sig_hash = HASH_SHA256; /* not required there: the curve says it (RFC 6407 5.3.6, RFC 4754) */
    if (sak->sig_hash == 0 && kek->sig_alg == SIGN_ECDSA_384)
        kek->sig_hash = HASH_SHA384;
    wire_place_set(&notes->place, PAYLOAD_SAK, "KEK Attributes",
                   sak->spi_at + KEK_SPI_LEN + (sak->long_reserved ? 6 : 4));
    err_t err = check_kek_algorithms(kek, sak, notes);
    if (err != E_OK)
        return err;
    if (sak->lifetime_s == 0 && !any_dialect)
        return require_any_dialect(notes, "KEK_KEY_LIFETIME is missing");
    wire_place_set(&notes->place, PAYLOAD_SAK, "SPI", sak->spi_at);
    return kek_spi_usable(kek->spi) ? E_OK : gdoi_notes_skip(notes, E_RANGE, NULL);
}

static err_t take_sa(struct group_policy *out, const struct gdoi_sa *sa, bool any_dialect, struct gdoi_notes *notes)
{
    err_t err = sa->has_sak ? take_sak(out, &sa->sak, any_dialect, notes) : E_OK;
    if (sa->has_gap)
        take_delays(out, &sa->gap);
    if (sa->sat_count != 0) /* The delays concern TEKs. */
        GDOI_OBSERVE(&notes->observed, omit_gap, !sa->has_gap);
    for (size_t i = 0; err == E_OK && i < sa->sat_count; i++)
        err = take_sat(out, &sa->sats[i], any_dialect, notes);
    return err == E_OK ? take_entries(out, sa, notes) : err;
}

err_t group_policy_from_sa(struct group_policy *out, struct bytes sa_body, bool any_dialect, struct gdoi_notes *notes)
{
    struct gdoi_sa sa;
    err_t err = gdoi_sa_inspect(&sa, sa_body, notes->place.unsupported);
    notes->place = sa.place;
    if (err == E_UNKNOWN_CRITICAL && sa.place.is_attribute)
        gdoi_notes_explain(notes, "%s attribute %u is not supported",
                           sa.place.payload == PAYLOAD_SAK ? "SA KEK" : "GAP", sa.place.attribute);
    if (err == E_OK)
        err = take_sa(out, &sa, any_dialect, notes);
    if (err != E_OK)
        group_policy_close(out);
    return err;
}

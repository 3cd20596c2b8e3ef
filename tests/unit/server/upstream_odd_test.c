/* upstream_odd_test.c - a key server outside the cluster that tells what cannot be used. Nothing of such a message is taken, it is counted and named,
 * and members keep their keys; where the operator allows it, it is taken. The other one is a script: main mode and GROUPKEY-PULL of proto/. */
#include "cluster/keys/tek_follow.h"
#include "tests/lib/gdoi_forge.h"
#include "tests/unit/server/rig_keys.h"

#define THERE addr_v4(10, 2, 0, 9)
#define HERE addr_v4(10, 1, 14, 7)

enum { STEP_MS = 250, SPI = 0x5000 };

struct odd {
    struct rig *here;
    struct upstream_source source;
    struct ike_policy ike;
    struct main_mode mm;
    struct isakmp_sa sa;
    struct pull_server pull;
    struct group_policy policy;
    struct sign_key *key;
    uint32_t seq;
    uint8_t adds_to;    /* an attribute that nobody knows stands in the first payload of this type */
    unsigned delivered; /* registrations that ended well, as it sees them */
    err_t err;          /* of the operator's command */
    char why[256];
};

/* ---- the other key server ---- */

static void reply(struct odd *o, struct bytes datagram)
{
    const struct endpoint there = {THERE, GDOI_PORT};
    if (datagram.len != 0)
        rig_in(o->here, &there, datagram);
}

static void main_mode(struct odd *o, const struct isakmp_header *header, struct bytes datagram)
{
    static uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    struct mm_effects effects;
    struct mm_event event = {.kind = MM_EVENT_DATAGRAM, .datagram = datagram};
    const struct addr there = THERE;
    const struct mm_params params = {.policy = &o->ike,
                                     .psk = bytes_of_text(RIG_PSK),
                                     .local_id = identity_from_addr(&there),
                                     .rng = &o->here->rng};
    if (cookie_is_zero(header->cookie_r)) {
        main_mode_close(&o->mm);
        assert_ok(main_mode_responder_init(&o->mm, &params));
    }
    if (main_mode_step(&o->mm, &event, &w, &effects) != E_OK)
        return; /* a repeat */
    if (effects.compute) {
        struct mm_job job = effects.job;
        mm_job_run(&job);
        const struct mm_event done = {.kind = MM_EVENT_JOB_DONE, .job = &job};
        assert_ok(main_mode_step(&o->mm, &done, &w, &effects));
    }
    if (effects.established) {
        isakmp_sa_close(&o->sa);
        main_mode_take_sa(&o->mm, &o->sa);
    }
    reply(o, writer_bytes(&w));
}

/* The SA payload's body with one attribute more. */
static struct bytes sa_with(struct bytes sa, uint8_t type, uint8_t out[ISAKMP_MESSAGE_MAX])
{
    enum { FIRST_AT = 8, CHAIN_AT = 12 }; /* behind DOI and situation: the type of the first inner payload */
    static const uint8_t attribute[] = {0xff, 0xf0, 0, 1}; /* private, of two octets */
    uint8_t next = sa.data[FIRST_AT + 1];
    size_t at = CHAIN_AT;
    while (next != type) {
        assert_in_range(at, CHAIN_AT, sa.len - PAYLOAD_HEADER_LEN);
        next = sa.data[at];
        at += (size_t)sa.data[at + 2] << 8 | sa.data[at + 3];
    }
    size_t len = (size_t)sa.data[at + 2] << 8 | sa.data[at + 3], end = at + len;
    memcpy(out, sa.data, end);
    memcpy(out + end, attribute, sizeof(attribute));
    memcpy(out + end + sizeof(attribute), sa.data + end, sa.len - end);
    out[at + 2] = (uint8_t)((len + sizeof(attribute)) >> 8);
    out[at + 3] = (uint8_t)(len + sizeof(attribute));
    return (struct bytes){out, sa.len + sizeof(attribute)};
}

/* Message 2, with that attribute. */
static struct bytes offer_with(struct odd *o, const uint8_t iv[CIPHER_BLOCK_MAX], struct bytes good)
{
    static uint8_t clear[ISAKMP_MESSAGE_MAX], sa[ISAKMP_MESSAGE_MAX], payloads[ISAKMP_MESSAGE_MAX],
        out[ISAKMP_MESSAGE_MAX];
    struct isakmp_header header;
    struct payload_list parts;
    struct bytes body, plain;
    uint8_t iv_good[CIPHER_BLOCK_MAX];
    struct forge forge = {.w = writer_over(payloads, sizeof(payloads))};
    const struct pull_nonces nonces = {.ni_b = {o->pull.ni, o->pull.ni_len}};
    memcpy(iv_good, iv, sizeof(iv_good));
    assert_ok(isakmp_header_decode(&header, &body, good));
    assert_ok(isakmp_sa_open(&o->sa, iv_good, body, clear, &plain));
    assert_ok(payload_list_decode(&parts, header.next_payload, plain));
    for (size_t i = 1; i < parts.count; i++) /* behind HASH */
        forge_add(&forge, parts.items[i].type,
                  parts.items[i].type == PAYLOAD_SA ? sa_with(parts.items[i].body, o->adds_to, sa)
                                                    : parts.items[i].body);
    struct bytes forged = forge_pull(out, sizeof(out), &o->sa, header.message_id, &nonces, iv, forge.first,
                                     writer_bytes(&forge.w));
    size_t block = cipher_block_len(o->sa.suite.cipher);
    memcpy(o->pull.iv, forged.data + forged.len - block, block);
    return forged;
}

static void pull(struct odd *o, const struct isakmp_header *header, struct bytes datagram)
{
    static uint8_t buf[ISAKMP_MESSAGE_MAX], plain[ISAKMP_MESSAGE_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    uint8_t iv[CIPHER_BLOCK_MAX];
    if (o->pull.state == PULL_S_OFFERED && header->message_id == o->pull.message_id) {
        if (pull_server_confirm(&o->pull, &o->sa, datagram, plain) != E_OK)
            return;
        assert_ok(pull_server_deliver(&o->pull, &o->sa, &o->policy, o->seq, &w));
        o->delivered++;
        reply(o, writer_bytes(&w));
        return;
    }
    pull_server_close(&o->pull);
    if (pull_server_request(&o->pull, &o->sa, datagram, plain) != E_OK)
        return;
    memcpy(iv, o->pull.iv, sizeof(iv));
    assert_ok(pull_server_offer(&o->pull, &o->sa, &o->here->rng, &o->policy, NULL, &w));
    reply(o, o->adds_to != 0 ? offer_with(o, iv, writer_bytes(&w)) : writer_bytes(&w));
}

static void pass(struct odd *o, uint64_t ms)
{
    static uint8_t in[ISAKMP_MESSAGE_MAX];
    const struct endpoint there = {THERE, GDOI_PORT};
    struct isakmp_header header;
    struct bytes datagram, body;
    for (uint64_t gone = 0; gone < ms; gone += STEP_MS) {
        rig_pass(o->here, STEP_MS);
        while (rig_out(o->here, &there, in, &datagram)) {
            assert_ok(isakmp_header_decode(&header, &body, datagram));
            if (header.exchange == EXCHANGE_MAIN)
                main_mode(o, &header, datagram);
            else if (header.exchange == EXCHANGE_PULL)
                pull(o, &header, datagram);
            rig_settle(o->here);
        }
        rig_wire_clear(o->here); /* to nobody */
    }
}

/* Under the key of the latest registration. */
static void push(struct odd *o, const struct group_policy *policy, const struct kek *kek)
{
    static uint8_t buf[ISAKMP_MESSAGE_MAX];
    static struct group_policy told;
    struct writer w = writer_over(buf, sizeof(buf));
    told = *policy;
    told.has_kek = false;
    const struct push_content content = {.seq = ++o->seq, .policy = &told};
    assert_ok(push_build(kek, o->key, &(struct gdoi_dialect){0}, &content, &w));
    reply(o, writer_bytes(&w));
    pass(o, 1000);
}

/* ---- here ---- */

static void on_answer(void *context, err_t err, const char *why)
{
    struct odd *o = context;
    o->err = err;
    snprintf(o->why, sizeof(o->why), "%s", why);
}

static void add_tek(struct odd *o, struct esp_suite suite)
{
    uint8_t n = (uint8_t)o->policy.tek_count;
    struct tek *tek = &o->policy.teks[o->policy.tek_count++];
    fixture_tek(tek, n, suite);
    tek->spi = SPI + n;
    tek->lifetime_s = 7000 + 100 * n;
}

static void odd_open(struct odd *o)
{
    *o = (struct odd){
        .source = {.servers = {THERE}, .server_count = 1, .identity = identity_from_number(3333)}};
    o->here = rig_new();
    o->here->config.listen.addr = HERE;
    o->here->config.upstreams = &o->source;
    o->here->groups[1] = rig_group("G2", 4444);
    o->here->config.group_count = 2;
    o->source.server_count = 0; /* the groups begin with keys of their own */
    core_ready(o->here->core, true);
    rig_pass(o->here, 2000);
    o->source.server_count = 1;
    ike_policy_default(&o->ike);
    o->key = fixture_sign_key(SIGN_RSA);
    fixture_policy(&o->policy);
    o->policy.selectors[0] = o->here->groups[0].selectors[0];
    o->policy.selector_count = 1;
    o->policy.tek_count = 0;
    add_tek(o, fixture_cbc);
    events_mark();
}

static void odd_close(struct odd *o)
{
    rig_free(o->here);
    main_mode_close(&o->mm);
    isakmp_sa_close(&o->sa);
    pull_server_close(&o->pull);
    group_policy_close(&o->policy);
    sign_key_free(o->key);
}

static void ask(struct odd *o)
{
    assert_ok(core_follow(o->here->core, "G1", on_answer, o));
    pass(o, 2000);
}

/* The keys of theirs are those of members here. */
static void follow(struct odd *o)
{
    ask(o);
    if (o->err != E_OK)
        fail_msg("%s", o->why);
    pass(o, 60000);
    assert_int_equal(sent_on(o->here), o->policy.teks[o->policy.tek_count - 1].spi);
}

static const char *why_now(const struct odd *o)
{
    static struct core_upstream now;
    assert_true(core_upstream_look(o->here->core, rig_g1(o->here), &now));
    return now.why;
}

/* ---- what it tells ---- */

static void other_key_for_some(struct odd *o)
{
    o->policy.selectors[1] = o->policy.selectors[0];
    o->policy.selectors[1].src.bits = 17;
    o->policy.selector_count = 2;
    add_tek(o, fixture_cbc);
    o->policy.teks[0].covers[0] = 1;
    o->policy.teks[1].covers[0] = 2;
}

static void weak_cipher(struct odd *o)
{
    add_tek(o, (struct esp_suite){.transform = ESP_3DES, .auth = AUTH_HMAC_SHA1});
}

static void counter_mode(struct odd *o)
{
    add_tek(o, fixture_gcm);
    o->policy.sid_bits = 12;
    o->policy.sids[o->policy.sid_count++] = 7;
}

static void other_entries(struct odd *o)
{
    o->policy.selectors[0].src.bits = 17;
    add_tek(o, fixture_cbc);
}

static void unknown_delay(struct odd *o)
{
    add_tek(o, fixture_cbc);
    o->adds_to = PAYLOAD_GAP;
}

static void unknown_in_an_entry(struct odd *o)
{
    add_tek(o, fixture_cbc);
    o->adds_to = PAYLOAD_SAT;
}

static void spi_of_another_group(struct odd *o)
{
    add_tek(o, fixture_cbc);
    o->policy.teks[1].spi = ks_state_group_by_name(&o->here->state, "G2")->record.teks[0].spi;
}

static void another_key_under_its_spi(struct odd *o)
{
    o->policy.teks[0].key.data[3] ^= 1;
    add_tek(o, fixture_cbc);
}

static const struct odd_case {
    void (*spoil)(struct odd *o);
    const char *words;
} cases[] = {
    {other_key_for_some, "different ACL entries"},
    {weak_cipher, "3DES"},
    {counter_mode, "sender IDs"},
    {other_entries, "ACL differs"},
    {unknown_delay, "GAP attribute 32752 is not supported"},
    {unknown_in_an_entry, "not defined in RFC 6407"},
    {spi_of_another_group, "SPI"},
};

static void an_operator_is_told_before_anything_happens(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct odd o;
        odd_open(&o);
        uint32_t spi = sent_on(o.here);
        cases[i].spoil(&o);
        ask(&o);
        assert_err(o.err, E_REFUSED);
        if (strstr(o.why, cases[i].words) == NULL)
            fail_msg("%s: %s", cases[i].words, o.why);
        assert_int_equal(rig_g1(o.here)->upstream.term, 0);
        assert_int_equal(sent_on(o.here), spi);
        odd_close(&o);
    }
}

/* All of a registration that tells something odd is refused, also the good key in it. */
static void members_keep_their_keys_while_it_tells_what_cannot_be_used(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(cases) + 1; i++) {
        struct odd o;
        bool last = i == ARRAY_LEN(cases);
        const char *words = last ? "a different key for an SPI" : cases[i].words;
        odd_open(&o);
        follow(&o);
        uint32_t spi = sent_on(o.here);
        (last ? another_key_under_its_spi : cases[i].spoil)(&o);
        events_mark();
        rig_kill_core(o.here); /* the next primary registers */
        rig_open_core(o.here);
        core_ready(o.here->core, true);
        pass(&o, 2000);
        if (strstr(why_now(&o), words) == NULL)
            fail_msg("%s: %s", words, why_now(&o));
        assert_true(rig_metric(o.here, METRIC_UPSTREAM_REFUSED) > 0);
        assert_true(events_since(KS_UPSTREAM_REFUSED) > 0);
        assert_int_equal(rig_g1(o.here)->upstream.taken_count, 1);
        assert_int_equal(sent_on(o.here), spi);
        odd_close(&o);
    }
}

static void a_rekey_is_taken_whole_or_not_at_all(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct odd o;
        if (cases[i].spoil == unknown_delay || cases[i].spoil == unknown_in_an_entry ||
            cases[i].spoil == counter_mode)
            continue; /* as above: the same reader; sender ids are in no rekey */
        odd_open(&o);
        follow(&o);
        static struct group_policy good;
        good = o.policy;
        cases[i].spoil(&o);
        events_mark();
        push(&o, &o.policy, &o.policy.kek);
        assert_true(events_since(KS_UPSTREAM_REFUSED) > 0);
        assert_int_equal(rig_g1(o.here)->upstream.taken_count, 1);
        o.policy = good;
        add_tek(&o, fixture_cbc);
        push(&o, &o.policy, &o.policy.kek); /* a good one behind it counts */
        assert_int_equal(rig_g1(o.here)->upstream.taken_count, 2);
        odd_close(&o);
    }
}

static void a_rekey_with_a_wrong_signature_is_refused(void **state)
{
    (void)state;
    struct odd o;
    odd_open(&o);
    follow(&o);
    struct kek other = o.policy.kek;
    other.sig_hash = HASH_SHA512; /* over another digest than members were told */
    add_tek(&o, fixture_cbc);
    events_mark();
    push(&o, &o.policy, &other);
    assert_int_equal(events_since(KS_UPSTREAM_REFUSED), 1);
    assert_non_null(strstr(why_now(&o), "signature"));
    assert_int_equal(rig_g1(o.here)->upstream.taken_count, 1);
    push(&o, &o.policy, &o.policy.kek);
    assert_int_equal(rig_g1(o.here)->upstream.taken_count, 2);
    odd_close(&o);
}

/* The other group's key is replaced for it, and theirs is taken then. */
static void a_key_here_makes_way_for_one_of_theirs(void **state)
{
    (void)state;
    struct odd o;
    odd_open(&o);
    follow(&o);
    spi_of_another_group(&o);
    uint32_t spi = o.policy.teks[1].spi;
    push(&o, &o.policy, &o.policy.kek);
    assert_null(tek_follow_find(rig_g1(o.here), spi));
    pass(&o, 400000);
    assert_non_null(tek_follow_find(rig_g1(o.here), spi));
    assert_true(ks_state_group_by_name(&o.here->state, "G2")->record.teks[0].spi != spi);
    odd_close(&o);
}

static void what_the_operator_allows_is_taken(void **state)
{
    (void)state;
    struct odd o;
    odd_open(&o);
    o.source.legacy = true;
    weak_cipher(&o);
    follow(&o);
    assert_int_equal(rig_g1(o.here)->record.teks[1].suite.transform, ESP_3DES);
    assert_int_equal(events_since(KS_UPSTREAM_WARNING), 1);
    odd_close(&o);

    odd_open(&o);
    o.source.checked = true;
    unknown_in_an_entry(&o);
    follow(&o);
    assert_int_equal(events_since(KS_UPSTREAM_WARNING), 0);
    odd_close(&o);
}

static void its_entries_are_adopted(void **state)
{
    (void)state;
    struct odd o;
    odd_open(&o);
    o.source.adopts = true;
    other_entries(&o);
    follow(&o);
    assert_true(selector_equal(&rig_g1(o.here)->record.config.selectors[0], &o.policy.selectors[0]));
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    size_t losses = events_since(POLICY_PROTECTION_LOST);
    o.policy.selectors[0].src.bits = 18; /* it changes them again */
    add_tek(&o, fixture_cbc);
    push(&o, &o.policy, &o.policy.kek);
    assert_true(selector_equal(&rig_g1(o.here)->record.config.selectors[0], &o.policy.selectors[0]));
    assert_int_equal(rig_g1(o.here)->upstream.taken_count, 3);
    assert_int_equal(events_since(KS_UPSTREAM_REFUSED), 0);
    assert_int_equal(events_since(POLICY_PROTECTION_LOST), losses + 1);
    odd_close(&o);
}

static void short_lives_are_a_warning(void **state)
{
    (void)state;
    struct odd o;
    odd_open(&o);
    follow(&o);
    add_tek(&o, fixture_cbc);
    o.policy.teks[0].lifetime_s = o.policy.teks[1].lifetime_s = 3000;
    push(&o, &o.policy, &o.policy.kek);
    assert_int_equal(events_since(KS_UPSTREAM_WARNING), 1);
    odd_close(&o);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_operator_is_told_before_anything_happens),
        cmocka_unit_test(members_keep_their_keys_while_it_tells_what_cannot_be_used),
        cmocka_unit_test(a_rekey_is_taken_whole_or_not_at_all),
        cmocka_unit_test(a_rekey_with_a_wrong_signature_is_refused),
        cmocka_unit_test(a_key_here_makes_way_for_one_of_theirs),
        cmocka_unit_test(what_the_operator_allows_is_taken),
        cmocka_unit_test(its_entries_are_adopted),
        cmocka_unit_test(short_lives_are_a_warning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

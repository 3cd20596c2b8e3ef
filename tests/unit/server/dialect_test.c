/* dialect_test.c - one cluster sends a dialect, and another probes and follows it. By default the combinations of
 * settings are a seeded sample; with QUORATE_LONG they are all of them. */
#include "server/rest/probe_view.h"
#include "storage/group_setting.h"
#include "tests/unit/server/member.h"
#include "tests/unit/server/rig_keys.h"

enum { STEP_MS = 500, TEK_S = 60, KEK_S = 70, SAMPLE_COUNT = 16, SEED = 41, DIALECT_MAX = 16 };

struct pair {
    struct rig *here, *there;
    struct upstream_source source;
};

static const struct group_setting *settings[DIALECT_MAX];
static size_t setting_count;

static int find_settings(void **state)
{
    (void)state;
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++)
        if (strncmp(s->name, "dialect.", strlen("dialect.")) == 0 && (s->flags & SETTING_DEPRECATED) == 0)
            settings[setting_count++] = s;
    return 0;
}

static struct rig *open_at(struct addr at, uint64_t seed, enum sign_alg signing)
{
    struct rig *rig = rig_new();
    rig->rng = rng_seeded_init(&rig->seeded, seed);
    rig->groups[0].short_lifetimes = true;
    rig->groups[0].tek_lifetime_s = TEK_S;
    rig->groups[0].kek_lifetime_s = KEK_S;
    rig->groups[0].retransmit_s = 1;
    rig_opt_out_of_replay(&rig->groups[0]);
    /* With this entry a TEK rekey has padding in every dialect. Without any, both signed lengths are the same. */
    rig->groups[0].selectors[0].src.bits = rig->groups[0].selectors[0].dst.bits = 32;
    rig->config.listen.addr = at;
    rig->config.sign_alg = signing;
    rig->config.sign_bits = signing == SIGN_RSA ? 2048 : 0;
    rig->config.ike = (struct ike_policy){.lifetime_s = 1200};
    assert_ok(ike_policy_add(&rig->config.ike, "aes256-sha256-ecp256"));
    rig_reload(rig);
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    return rig;
}

static bool carry(struct rig *from, struct rig *to)
{
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    if (!rig_out(from, &to->config.listen, buffer, &datagram))
        return false;
    rig_in(to, &from->config.listen, datagram);
    rig_settle(to);
    return true;
}

static void step(struct pair *p)
{
    rig_pass(p->here, STEP_MS);
    rig_pass(p->there, STEP_MS);
    while (carry(p->here, p->there) || carry(p->there, p->here))
        continue;
}

static void on_following(void *context, err_t err, const char *why)
{
    (void)context;
    if (err != E_OK)
        fail_msg("%s", why);
}

static void on_probed(void *context, const struct registration *reg)
{
    (void)context;
    if (reg->state != REGISTRATION_DONE)
        fail_msg("%s", reg->why);
}

static void pair_open(struct pair *p)
{
    *p = (struct pair){.here = open_at(addr_v4(10, 1, 14, 7), 99, SIGN_ECDSA_256),
                       .there = open_at(addr_v4(10, 2, 0, 9), 7, SIGN_RSA)};
    p->source = (struct upstream_source){
        .servers = {p->there->config.listen.addr}, .server_count = 1, .identity = identity_from_number(3333)};
    p->here->config.upstreams = &p->source;
}

static void pair_close(struct pair *p)
{
    rig_free(p->here);
    rig_free(p->there);
}

static void set_dialect(struct pair *p, unsigned mask)
{
    for (size_t i = 0; i < setting_count; i++)
        setting_set(settings[i], &p->there->groups[0], mask >> i & 1);
    rig_reload(p->there);
    for (int i = 0; i < 2 * TEK_S; i++) {
        const struct ks_group *group = rig_g1(p->there);
        if (!group->pushing && group->record.distributed_version == group->record.policy_version)
            break;
        step(p);
    }
    assert_true(group_config_equal(&rig_g1(p->there)->record.config, &p->there->groups[0]));
}

static const struct probe_result *start_probe(struct pair *p, enum probe_wait wait, uint32_t wait_s)
{
    const struct probe_request request = {.group_id = rig_g1(p->here)->record.id,
                                          .server = p->there->config.listen,
                                          .identity = p->source.identity,
                                          .wait = wait,
                                          .wait_s = wait_s};
    assert_ok(core_probe(p->here->core, &request, on_probed, NULL));
    step(p);
    return core_probe_result(p->here->core);
}

static void await_probe(struct pair *p, const struct probe_result *result)
{
    for (int i = 0; result->state == PROBE_WAITING; i++) {
        assert_in_range(i, 0, 4 * KEK_S * 1000 / STEP_MS);
        step(p);
    }
    assert_int_equal(result->state, PROBE_DONE);
}

static void check_settings(const struct pair *p, const struct probe_result *result, unsigned mask)
{
    json_t *view = probe_view(result, &p->here->groups[0]);
    const json_t *printed = json_object_get(json_object_get(view, "settings"), "dialect");
    for (size_t i = 0; i < setting_count; i++) {
        const char *key = settings[i]->name + strlen("dialect.");
        const json_t *seen = json_object_get(json_object_get(view, "dialect"), key);
        bool is_set = (mask >> i & 1) != 0, is_recommended = strncmp(key, "zero_", 5) != 0;
        if (!json_is_boolean(seen) || json_is_true(seen) != is_set ||
            json_is_true(json_object_get(printed, key)) != (is_set && is_recommended))
            fail_msg("combination %#x, %s: %s", mask, key, json_dumps(view, 0));
    }
    assert_int_equal(json_array_size(json_object_get(view, "findings")), 0);
    assert_int_equal(json_integer_value(json_object_get(json_object_get(view, "kek"), "signature_bits")),
                     2048);
    json_decref(view);
}

/* The follower must accept every rekey, through a TEK change and a KEK change. */
static void check_combination(struct pair *p, unsigned mask)
{
    set_dialect(p, mask);
    const struct probe_result *result = start_probe(p, PROBE_WAIT_KEK, 2 * KEK_S);
    uint32_t first_spi = sent_on(p->there);
    for (int i = 0; result->state == PROBE_WAITING || sent_on(p->there) == first_spi; i++) {
        assert_in_range(i, 0, 2 * KEK_S * 1000 / STEP_MS);
        step(p);
        if (!knows(p->here, sent_on(p->there)) || !knows(p->there, sent_on(p->here)))
            fail_msg("combination %#x: a TEK in use is unknown to the other cluster", mask);
    }
    assert_int_not_equal(result->kek_changes, 0);
    assert_string_equal(result->why, "");
    check_settings(p, result, mask);
    struct core_upstream status;
    assert_true(core_upstream_look(p->here->core, rig_g1(p->here), &status));
    assert_int_equal(status.refused, 0);
    assert_true(status.in_sync && status.pushed && status.pushed_s <= TEK_S);
    assert_int_equal(status.seq, rig_g1(p->there)->record.seq);
}

static void every_dialect_is_probed_and_followed(void **state)
{
    (void)state;
    struct pair p;
    struct rng_seeded seeded;
    const struct rng rng = rng_seeded_init(&seeded, SEED);
    const char *is_long = getenv("QUORATE_LONG");
    unsigned all = (1U << setting_count) - 1,
             count = is_long != NULL && *is_long != '\0' ? all + 1 : SAMPLE_COUNT;
    pair_open(&p);
    assert_ok(core_follow(p.here->core, "G1", on_following, NULL));
    for (int i = 0; i < TEK_S * 1000 / STEP_MS; i++)
        step(&p);
    for (unsigned i = 0, mask = 0; i < count; i++) {
        if (count > SAMPLE_COUNT)
            mask = i;
        else if (i % 2 == 1)
            mask = ~mask; /* so that each setting is on as often as off */
        else if (i != 0)
            assert_ok(rng_fill(&rng, (uint8_t *)&mask, sizeof(mask)));
        check_combination(&p, mask & all);
    }
    pair_close(&p);
}

static void choices_that_need_a_rekey_are_unknown_without_one(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    set_dialect(&p, ~0U);
    const struct probe_result *result = start_probe(&p, PROBE_WAIT_REKEY, 1);
    await_probe(&p, result);
    assert_string_equal(result->why, "no rekey arrived in time");
    json_t *view = probe_view(result, &p.here->groups[0]);
    const json_t *dialect = json_object_get(view, "dialect");
    assert_true(json_is_true(json_object_get(dialect, "long_sat_id_length")));
    assert_true(json_is_null(json_object_get(dialect, "bare_signature")));
    assert_true(json_is_null(json_object_get(dialect, "sign_padded_length")));
    assert_true(json_is_null(json_object_get(dialect, "kek_under_old_spi")));
    json_decref(view);

    result = start_probe(&p, PROBE_WAIT_REKEY, TEK_S);
    await_probe(&p, result);
    assert_int_equal(result->copies, PROBE_COPIES_SAME_SEQ);
    start_probe(&p, PROBE_WAIT_KEK, KEK_S); /* The server stops while this one waits. */
    pair_close(&p);
}

static void a_stranger_cannot_end_the_wait(void **state)
{
    (void)state;
    struct pair p;
    uint8_t forged[ISAKMP_HEADER_LEN + 32] = {
        [16] = PAYLOAD_SEQ, ISAKMP_VERSION, EXCHANGE_PUSH, ISAKMP_FLAG_ENCRYPTED, [27] = sizeof(forged)};
    pair_open(&p);
    const struct probe_result *result = start_probe(&p, PROBE_WAIT_REKEY, TEK_S);
    memcpy(forged, rig_g1(p.there)->record.kek.spi, KEK_SPI_LEN);
    rig_in(p.here, &(struct endpoint){addr_v4(10, 2, 0, 66), GDOI_PORT}, BYTES_OF(forged));
    assert_int_equal(result->state, PROBE_WAITING);
    rig_in(p.here, &p.there->config.listen, BYTES_OF(forged));
    assert_int_equal(result->state, PROBE_FAILED);
    assert_non_null(strstr(result->why, "SEQ payload, Payload Length, offset 30"));
    pair_close(&p);
}

static void a_waiting_probe_is_replaced_only_by_one_of_its_group(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    const struct probe_result *result = start_probe(&p, PROBE_WAIT_KEK, KEK_S);
    struct probe_request other = result->request;
    other.group_id++;
    assert_int_equal(core_probe(p.here->core, &other, on_probed, NULL), E_EXISTS);
    assert_int_equal(core_probe_result(p.here->core)->state, PROBE_WAITING);
    assert_int_equal(start_probe(&p, PROBE_WAIT_NONE, 0)->state, PROBE_DONE);
    pair_close(&p);
}

static void a_waiting_probe_leaves_acknowledgements_alone(void **state)
{
    (void)state;
    struct pair p;
    uint8_t ack[ISAKMP_HEADER_LEN + 32] = {
        [16] = PAYLOAD_HASH, ISAKMP_VERSION, EXCHANGE_PUSH_ACK, [27] = sizeof(ack)};
    pair_open(&p);
    const struct probe_result *result = start_probe(&p, PROBE_WAIT_KEK, KEK_S);
    memcpy(ack, rig_g1(p.there)->record.kek.spi, KEK_SPI_LEN);
    rig_in(p.here, &p.there->config.listen, BYTES_OF(ack));
    assert_int_equal(result->state, PROBE_WAITING);
    pair_close(&p);
}

static void a_choice_that_changes_is_not_printed_as_a_setting(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    const struct probe_result *result = start_probe(&p, PROBE_WAIT_KEK, 2 * KEK_S);
    set_dialect(&p, ~0U);
    await_probe(&p, result);
    json_t *view = probe_view(result, &p.here->groups[0]);
    const json_t *printed = json_object_get(json_object_get(view, "settings"), "dialect");
    assert_true(json_is_null(json_object_get(json_object_get(view, "dialect"), "omit_gap")));
    assert_null(json_object_get(printed, "omit_gap"));
    assert_null(json_object_get(printed, "long_sat_id_length"));
    json_decref(view);
    pair_close(&p);
}

/* Without a GAP payload, only the deletion shows that a new TEK is not a scheduled one. */
static void a_follower_deletes_a_tek_with_its_upstream_server(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 2; round++) {
        struct pair p;
        pair_open(&p);
        p.there->groups[0].tek_lifetime_s = 3600;
        p.there->groups[0].kek_lifetime_s = 14400;
        set_dialect(&p, round == 0 ? 0 : ~0U);
        assert_ok(core_follow(p.here->core, "G1", on_following, NULL));
        for (int i = 0; i < 2 * TEK_S * 1000 / STEP_MS; i++)
            step(&p);
        uint32_t old_spi = sent_on(p.there);
        assert_int_equal(sent_on(p.here), old_spi);
        const struct command replace = {
            .type = CMD_KEYS_ASKED,
            .time_ms = rig_wall(p.there),
            .u.keys_asked = {.group_id = rig_g1(p.there)->record.id, .kind = REQUEST_REPLACE}};
        rig_apply(p.there, &replace, NULL, NULL);
        for (int i = 0; timeline_record(&rig_g1(p.there)->record, old_spi) != NULL; i++) {
            assert_in_range(i, 0, 60000 / STEP_MS);
            step(&p);
        }
        for (int i = 0; i < 5000 / STEP_MS; i++)
            step(&p);
        assert_null(timeline_record(&rig_g1(p.here)->record, old_spi));
        assert_int_equal(sent_on(p.here), sent_on(p.there));
        pair_close(&p);
    }
}

static void the_longest_accepted_acl_can_be_rekeyed(void **state)
{
    (void)state;
    struct pair p;
    char why[SETTING_ERROR_MAX];
    pair_open(&p);
    struct group_config *config = &p.there->groups[0];
    config->dialect.long_sat_id_length = true;
    for (size_t i = 0; i < POLICY_SELECTOR_MAX; i++) {
        const struct prefix prefix = {{AF_INET6, {0x20, 1, (uint8_t)i}}, 127};
        config->selectors[i] = (struct selector){prefix, prefix, 6, 1, 1, .deny = i == 0};
    }
    for (config->selector_count = POLICY_SELECTOR_MAX; !group_check(config, SIGN_RSA, why);
         config->selector_count--)
        assert_non_null(strstr(why, "would exceed"));
    assert_in_range(config->selector_count, 200, POLICY_SELECTOR_MAX - 1);
    config->kek_cipher = CIPHER_AES_CBC_128; /* The same rekey then has a KEK too. */
    set_dialect(&p, ~0U);
    assert_int_equal(rig_g1(p.there)->record.kek.cipher, CIPHER_AES_CBC_128);
    assert_true(rig_g1(p.there)->rekey.push_len > 30000);
    pair_close(&p);
}

/* Whatever follows the SPI, under the current KEK and under the one that a rekey or a group reset has replaced. */
static void unreadable_acknowledgements_are_only_counted(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member member;
    uint8_t datagram[ISAKMP_HEADER_LEN + 16] = {[16] = PAYLOAD_HASH, ISAKMP_VERSION, [27] = sizeof(datagram)};
    uint64_t sent = 0;
    member_register(rig, &member, 14, 10);
    memcpy(datagram, rig_g1(rig)->record.kek.spi, KEK_SPI_LEN);
    for (int round = 0; round < 2; round++) {
        rig_wire_clear(rig);
        events_mark();
        for (unsigned exchange = 0; exchange <= UINT8_MAX; exchange++) {
            datagram[18] = (uint8_t)exchange;
            if (exchange == EXCHANGE_PUSH_ACK)
                continue;
            rig_in(rig, &member.at, BYTES_OF(datagram));
            rig_in(rig, &member.at, (struct bytes){datagram, KEK_SPI_LEN + exchange % 24});
            sent += 2;
        }
        assert_int_equal(rig_metric(rig, METRIC_ACKS_UNREADABLE), sent);
        assert_int_equal(rig->wire_count, 0);
        for (enum event_id id = 0; id < EVENT_COUNT; id++)
            assert_int_equal(event_count(id), rig_events[id]);
        const struct command reset = {
            .type = CMD_KEYS_ASKED,
            .time_ms = rig_wall(rig),
            .u.keys_asked = {.group_id = rig_g1(rig)->record.id, .kind = REQUEST_RESET}};
        rig_apply(rig, &reset, NULL, NULL);
        rig_pass(rig, 1000);
        assert_memory_not_equal(datagram, rig_g1(rig)->record.kek.spi, KEK_SPI_LEN);
    }
    member_close(&member);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_dialect_is_probed_and_followed),
        cmocka_unit_test(choices_that_need_a_rekey_are_unknown_without_one),
        cmocka_unit_test(a_stranger_cannot_end_the_wait),
        cmocka_unit_test(a_waiting_probe_is_replaced_only_by_one_of_its_group),
        cmocka_unit_test(a_waiting_probe_leaves_acknowledgements_alone),
        cmocka_unit_test(a_choice_that_changes_is_not_printed_as_a_setting),
        cmocka_unit_test(a_follower_deletes_a_tek_with_its_upstream_server),
        cmocka_unit_test(the_longest_accepted_acl_can_be_rekeyed),
        cmocka_unit_test(unreadable_acknowledgements_are_only_counted),
    };
    return cmocka_run_group_tests(tests, find_settings, NULL);
}

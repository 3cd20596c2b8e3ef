/* Once all members have confirmed that they send with a replacement TEK, they are told to reject the old one. The
 * rekey that deletes it comes later, and no registration in between may deliver it. */
#include "cluster/keys/inband.h"
#include "cluster/keys/key_download.h"
#include "cluster/keys/outage.h"
#include "cluster/keys/replacement.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/state/ks_claim.h"
#include "proto/wire/vendor_id.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

enum { CONFIRMATION_LEN_MAX = 512 };

static const struct ks_group *group(struct ks *ks)
{
    return group_of(ks, 1);
}

static void admit_agent(struct ks *ks)
{
    const struct group_record *r = &group(ks)->record;
    const struct addr addr = addr_v4(10, 2, 2, 1);
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    c.u.member_admitted =
        (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                    .identity = member_id(1),
                                                    .endpoint = {addr, 848},
                                                    .offered_generation = r->generation,
                                                    .offered_seq = r->seq},
                                     .proof = PROOF_PSK,
                                     .proof_tag = ks_claim_tag(&ks->state, PROOF_PSK, &addr),
                                     .peer_level = PEER_LEVEL};
    assert_ok(apply(ks, &c));
}

static void confirm(struct ks *ks, enum replacement_step step)
{
    uint8_t buffer[CONFIRMATION_LEN_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    struct key_confirmation confirmation = {
        .group_id = 1, .seq = group(ks)->keys.replacement.seq, .step = step, .identity = member_id(1)};
    confirmation.registrations = ks_group_member(group(ks), &confirmation.identity)->record.registrations;
    key_confirmation_encode(&w, &confirmation);
    assert_ok(apply(
        ks, &(struct command){.type = CMD_KEYS_CONFIRMED, .u.keys_confirmed.entries = writer_bytes(&w)}));
    assert_int_equal(group(ks)->keys.replacement.step, step + 1);
}

/* Returns the SPI of the old TEK. */
static uint32_t start_replacement(struct ks *ks)
{
    uint32_t old_spi = group(ks)->record.teks[0].spi;
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = CLUSTER_LEVEL}));
    admit_agent(ks);
    ks->now_ms += 60000;
    assert_ok(request_keys(ks, REQUEST_REPLACE));
    commit_due_rekey(ks);
    confirm(ks, REPLACEMENT_DISTRIBUTING);
    return old_spi;
}

static bool is_delivered(struct ks *ks, uint8_t peer_level, uint32_t spi)
{
    struct group_policy policy;
    bool found = false;
    assert_ok(key_download_build(&ks->state, group(ks), &ks->wrap, NULL, peer_level, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    for (size_t i = 0; i < policy.tek_count; i++)
        found |= policy.teks[i].spi == spi;
    group_policy_close(&policy);
    return found;
}

static void a_registration_omits_a_rejected_tek(void **state)
{
    struct ks *ks = *state;
    uint32_t old_spi = start_replacement(ks), new_spi = group(ks)->keys.replacement.spi;
    assert_true(is_delivered(ks, PEER_FOREIGN, old_spi)); /* The agent may still send with it. */
    confirm(ks, REPLACEMENT_SWITCHING);
    for (int done = 0; done < 2; done++) {
        if (done)
            confirm(ks, REPLACEMENT_DELETING);
        for (unsigned level = PEER_FOREIGN; level <= PEER_LEVEL; level++) {
            assert_false(is_delivered(ks, (uint8_t)level, old_spi));
            assert_true(is_delivered(ks, (uint8_t)level, new_spi));
        }
    }
}

/* The reset comes before the deletion, and starts a replacement of its own. */
static void a_group_reset_does_not_bring_it_back(void **state)
{
    struct ks *ks = *state;
    uint32_t old_spi = start_replacement(ks), new_spi = group(ks)->keys.replacement.spi;
    confirm(ks, REPLACEMENT_SWITCHING);
    finish_acked_push(ks);
    assert_ok(request_keys(ks, REQUEST_RESET));
    assert_true(commit_due_rekey(ks).is_reset);
    assert_false(is_delivered(ks, PEER_FOREIGN, old_spi));
    assert_true(is_delivered(ks, PEER_FOREIGN, new_spi));
}

/* A second copy of the new TEK would restart the router's counters. */
static void a_router_with_room_for_one_tek_gets_the_new_one_once(void **state)
{
    struct ks *ks = *state;
    start_replacement(ks);
    ks->state.groups[0]->limited_teks = 1;
    assert_true(tek_limit_defers_to_push(group(ks), PEER_FOREIGN, ks->now_ms));
    confirm(ks, REPLACEMENT_SWITCHING);
    assert_int_equal(group(ks)->limited_teks, 1);
    assert_false(tek_limit_defers_to_push(group(ks), PEER_FOREIGN, ks->now_ms));
}

/* It may hold the old TEK from its previous registration. */
static void an_in_band_member_still_receives_the_deletion(void **state)
{
    static struct inband_update update;
    struct ks *ks = *state;
    struct inband_held held;
    struct group_policy policy;
    uint32_t old_spi = start_replacement(ks);
    confirm(ks, REPLACEMENT_SWITCHING);
    assert_ok(key_download_build(&ks->state, group(ks), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    inband_init(&held, group(ks), &policy, group(ks)->record.seq, ks->now_ms);
    group_policy_close(&policy);
    finish_acked_push(ks);
    commit_due_rekey(ks);
    assert_ok(inband_next(&ks->state, group(ks), &ks->wrap, CONTACT_WHOLE, ks->now_ms, &held, &update));
    assert_int_equal(update.content.delete_count, 1);
    assert_int_equal(update.content.deletes[0].tek_spi, old_spi);
    group_policy_close(&update.policy);
}

/* A requested TEK overtakes the scheduled one, whose SPI is returned. */
static uint32_t delete_pending_tek(struct ks *ks)
{
    ks->now_ms = tek_end_ms(&group(ks)->record.teks[0]) - 200000;
    commit_due_rekey(ks);
    finish_acked_push(ks);
    uint32_t spi = timeline_at(group(ks), ks->now_ms).newest->spi;
    assert_ok(request_keys(ks, REQUEST_REKEY));
    commit_due_rekey(ks);
    assert_null(timeline_record(&group(ks)->record, spi));
    return spi;
}

/* An agent accepts a deleted TEK for up to a minute after it learns of the deletion. Mistaking that TEK for
 * another cluster's would reset the group. */
static void a_deleted_tek_is_not_inherited_after_another_registration(void **state)
{
    struct ks *ks = *state;
    const struct identity id = member_id(1);
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = CLUSTER_LEVEL}));
    admit_agent(ks);
    ks->state.groups[0]->record.config.deactivation_s = 30; /* the default */
    const struct key_status status = {.in = {delete_pending_tek(ks)}, .in_count = 1};
    for (uint64_t offline_ms = 1000; offline_ms < 600000; offline_ms *= 2) {
        ks->now_ms += offline_ms;
        admit_agent(ks);
        const struct member_record *member = &ks_group_member(group(ks), &id)->record;
        assert_false(replacement_finds_inherited_tek(group(ks), member, &status, ks->now_ms + 60000));

        /* A TEK that is still there at the requested report is inherited. */
        uint32_t report_ms = replacement_directive(group(ks), member, &status, true, 0, ks->now_ms).report_ms;
        assert_in_range(report_ms, 60000, 90000);
        assert_true(replacement_finds_inherited_tek(group(ks), member, &status, ks->now_ms + report_ms));

        struct member_record newcomer = {
            .first_ms = ks->now_ms, .last_ms = ks->now_ms, .seq_base = member->seq_base};
        assert_true(replacement_finds_inherited_tek(group(ks), &newcomer, &status, ks->now_ms));
        newcomer.has_returned = true; /* It had been dropped for its silence. */
        assert_false(replacement_finds_inherited_tek(group(ks), &newcomer, &status, ks->now_ms + 60000));
    }
}

/* Without a deactivation delay, the group forgets a TEK with the first rekey after its expiry. An agent accepts
 * it for 90 s more, and its copy expires 20 s late if it came with the last retransmission. */
static void an_expired_tek_is_not_inherited_while_agents_accept_it(void **state)
{
    struct ks *ks = *state;
    const struct identity id = member_id(1);
    const struct key_status status = {.in = {group(ks)->record.teks[0].spi}, .in_count = 1};
    struct group_config config = group(ks)->record.config;
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = CLUSTER_LEVEL}));
    admit_agent(ks);
    config.activation_s = config.deactivation_s = 0;
    assert_ok(set_group(ks, &config));
    ks->now_ms = tek_end_ms(&group(ks)->record.teks[0]);
    commit_due_rekey(ks);
    const struct member_record *member = &ks_group_member(group(ks), &id)->record;
    assert_false(replacement_finds_inherited_tek(group(ks), member, &status, ks->now_ms + 110000));
    assert_true(replacement_finds_inherited_tek(group(ks), member, &status, ks->now_ms + 115000));
}

/* A router sends with an exposed TEK until its deletion, which must not wait for a distant replacement. */
static void a_long_activation_delay_does_not_postpone_a_deletion(void **state)
{
    struct ks *ks = *state;
    const uint32_t exposed_spi = group(ks)->record.teks[0].spi;
    ks->state.groups[0]->record.config.activation_s = ks->state.groups[0]->record.config.deactivation_s = 60;
    ks->now_ms += 60000;
    assert_ok(request_keys(ks, REQUEST_RESET));
    ks->now_ms = commit_due_rekey(ks).activate_ms + KEYS_SETTLE_MS;
    assert_ok(request_keys(ks, REQUEST_REKEY));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    assert_non_null(timeline_record(&group(ks)->record, exposed_spi));
    assert_ok(request_keys(ks, REQUEST_REPLACE));
    struct rekey_due due;
    const uint64_t request_ms = ks->now_ms;
    ks->now_ms = request_ms + 55000; /* An imminent replacement carries the deletion instead. */
    assert_false(is_rekey_due(ks, &due));
    ks->now_ms = request_ms + 21000;
    assert_int_equal(commit_due_rekey(ks).rekey.kind, REKEY_DELETE);
    assert_null(timeline_record(&group(ks)->record, exposed_spi));
}

/* Only a quorum assigns sender IDs, and no AES-GCM key may be delivered without them. */
static void a_retired_gcm_key_needs_a_quorum_only_while_routers_send_with_it(void **state)
{
    static struct group_policy policy;
    struct ks *ks = *state;
    struct group_config config = group(ks)->record.config;
    const uint64_t expire_ms = tek_end_ms(&group(ks)->record.teks[0]);
    config.suite = (struct esp_suite){ESP_AES_CBC, 256, AUTH_HMAC_SHA256};
    config.sid_bits = 0;
    config.runway = 1;
    ks->now_ms += 60000;
    assert_ok(set_group(ks, &config));
    const uint64_t activate_ms = commit_due_rekey(ks).activate_ms;
    finish_acked_push(ks);
    for (unsigned routers = 0; routers <= 1; routers++) {
        ks->state.groups[0]->limited_members = routers;
        for (uint64_t at_ms = ks->now_ms; at_ms <= expire_ms; at_ms += 1000) {
            const bool is_used = at_ms < (routers != 0 ? expire_ms - 55000 : activate_ms);
            assert_err(key_download_build(&ks->state, group(ks), NULL, NULL, PEER_LEVEL, CONTACT_MINORITY,
                                          at_ms, &policy),
                       is_used ? E_NO_QUORUM : E_OK);
            assert_false(group_policy_has_counter_mode(&policy));
            group_policy_close(&policy);
        }
    }

    /* Members still send with the AES-GCM key, but no longer will when they fetch the runway. */
    struct command runway;
    assert_ok(tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &runway));
    ks->state.groups[0]->limited_members = 0;
    assert_ok(apply(ks, &runway));
    const struct timeline timeline = timeline_at(group(ks), ks->now_ms);
    assert_true(key_download_needs_quorum(&config, &timeline));
    const struct outage_facts facts = {&group(ks)->record, &group(ks)->keys, .serve_until_ms = NEVER};
    assert_int_equal(outage_traffic_stop_ms(&facts, ks->now_ms), tek_runway_end_ms(facts.record, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_retired_gcm_key_needs_a_quorum_only_while_routers_send_with_it,
                                        keys_setup_gcm, ks_teardown),
        cmocka_unit_test_setup_teardown(a_registration_omits_a_rejected_tek, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_group_reset_does_not_bring_it_back, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_router_with_room_for_one_tek_gets_the_new_one_once, keys_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(an_in_band_member_still_receives_the_deletion, keys_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_deleted_tek_is_not_inherited_after_another_registration, keys_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(an_expired_tek_is_not_inherited_while_agents_accept_it, keys_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_long_activation_delay_does_not_postpone_a_deletion, keys_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

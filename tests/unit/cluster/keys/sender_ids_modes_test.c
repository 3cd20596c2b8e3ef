/* sender_ids_modes_test.c - counter modes are turned on and off, and sender IDs change their length or run
 * out. Registrations always succeed, no TEK in use is deleted, and a member loses its KEK together with
 * its IDs (RFC 6407 3.5). */
#include "cluster/keys/key_download.h"
#include "cluster/keys/sender_ids.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

static const struct esp_suite cbc = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256},
                              gcm = {ESP_AES_GCM_16, 256, AUTH_NONE};

static bool deletes_kek(const struct push_content *content, const struct kek_record *kek)
{
    for (size_t i = 0; i < content->delete_count; i++)
        if (content->deletes[i].protocol == 0 &&
            memcmp(content->deletes[i].kek_spi, kek->spi, KEK_SPI_LEN) == 0)
            return true;
    return false;
}

static bool deletes_all(const struct push_content *content)
{
    for (size_t i = 0; i < content->delete_count; i++)
        if (content->deletes[i].protocol == SAT_ESP && content->deletes[i].all)
            return true;
    return false;
}

/* Returns the content of the next rekey message. */
static struct push_content content_now(struct ks *ks, struct rekey_due *due,
                                       struct push_content *final_message)
{
    struct rekey_draft *draft;
    assert_true(is_rekey_due(ks, due));
    assert_ok(build_rekey(&ks->state, due, &ks->wrap, &ks->rng, ks->now_ms, &draft));
    struct push_content content = draft->content;
    *final_message = draft->final_content;
    rekey_draft_free(draft);
    return content;
}

static void use_ids(struct ks *ks, uint32_t count)
{
    uint32_t first;
    for (uint32_t i = 0; i < count; i++)
        assert_ok(sender_ids_allocate(ks_state_mutable_group(&ks->state, 1), 1, &first));
}

static void when_ids_run_out_the_kek_is_deleted_but_no_tek(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    struct push_content message, final_message;
    use_ids(ks, 239);
    assert_false(is_rekey_due(ks, &due));
    use_ids(ks, 1);
    message = content_now(ks, &due, &final_message);
    assert_int_equal(due.kind, REKEY_RESET);
    assert_true(deletes_kek(&message, &group_of(ks, 1)->record.kek));
    assert_int_equal(message.delete_count, 1);
    assert_true(deletes_kek(&final_message,
                            &group_of(ks, 1)->record.kek)); /* for members that do not register in time */
    assert_true(deletes_all(&final_message));
}

/* Too few IDs are free for every member to register again. */
static void a_crowded_group_changes_to_aes_cbc_first(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    struct push_content message, final_message;
    const struct group_record *r = &group_of(ks, 1)->record;
    for (uint8_t i = 1; i <= 121; i++)
        assert_ok(register_with_offer(ks, 1, i, r->generation, r->seq, 1));
    ks->now_ms += KEYS_SETTLE_MS;
    use_ids(ks, 118);
    assert_false(is_rekey_due(ks, &due));
    use_ids(ks, 1);
    message = content_now(ks, &due, &final_message);
    assert_true(due.bridge && due.old_teks == OLD_TEKS_DELETE_LATER);
    assert_int_equal(message.delete_count, 0);
}

/* A member that registers now receives the active TEK. */
static void check_registration(struct ks *ks, uint8_t n)
{
    struct group_policy p;
    const struct group_record *r = &group_of(ks, 1)->record;
    const struct tek_record *sent = timeline_at(group_of(ks, 1), ks->now_ms).sending;
    bool delivered = false;
    assert_ok(register_with_offer(ks, 1, n, r->generation, r->seq, 1));
    struct identity id = member_id(n);
    const struct ks_member *member = ks_group_member(group_of(ks, 1), &id);
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, member, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &p));
    for (size_t i = 0; i < p.tek_count; i++) {
        delivered = delivered || p.teks[i].spi == sent->spi;
        assert_true(!tek_is_counter_mode(&p.teks[i]) || p.sid_count > 0);
    }
    assert_true(delivered);
    group_policy_close(&p);
}

static void change_to(struct ks *ks, struct esp_suite suite, uint16_t sid_bits)
{
    struct group_config config = group_of(ks, 1)->record.config;
    config.suite = suite;
    config.sid_bits = sid_bits;
    assert_ok(set_group(ks, &config));
    for (unsigned i = 0; i < 360; i++, ks->now_ms += 5000) { /* half of the old TEK's lifetime */
        struct rekey_due due;
        while (is_rekey_due(ks, &due)) {
            assert_int_not_equal(due.old_teks, OLD_TEKS_DELETE_NOW);
            commit_due_rekey(ks);
            if (group_of(ks, 1)->pushing)
                finish_acked_push(ks);
        }
        check_registration(ks, (uint8_t)(1 + i % 8));
    }
    const struct tek_record *sent = timeline_at(group_of(ks, 1), ks->now_ms).sending;
    assert_int_equal(sent->sid_bits, sid_bits);
    assert_int_equal(sent->suite.transform, suite.transform);
}

static void registrations_succeed_throughout_a_change_between_cbc_and_gcm(void **state)
{
    struct ks *ks = *state;
    ks->skip_reload_check = true;
    change_to(ks, gcm, 12);
    change_to(ks, cbc, 0);
    change_to(ks, gcm, 12);
}

static void registrations_succeed_throughout_a_change_of_id_length(void **state)
{
    struct ks *ks = *state;
    ks->skip_reload_check = true;
    change_to(ks, gcm, 12);
    change_to(ks, gcm, 16);
    change_to(ks, gcm, 12);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(when_ids_run_out_the_kek_is_deleted_but_no_tek, keys_setup_gcm,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_crowded_group_changes_to_aes_cbc_first, keys_setup_gcm,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(registrations_succeed_throughout_a_change_between_cbc_and_gcm,
                                        keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(registrations_succeed_throughout_a_change_of_id_length,
                                        keys_setup_gcm, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

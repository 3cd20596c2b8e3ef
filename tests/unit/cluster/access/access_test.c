/* The access decision at levels 2 and 3. It is repeated at the log index of each registration, so that a
 * withdrawal that was committed first takes effect. revoke_test.c covers level 4. */
#include "cluster/access/bar_table.h"
#include "cluster/conversion/level3_evict.h"
#include "cluster/keys/timeline.h"
#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_psk.h"
#include "proto/crypto/prf.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static err_t set_psk(struct ks *ks, const char *range, const char *secret)
{
    struct command c = {.type = CMD_PSK_SET};
    struct prefix peer;
    assert_ok(prefix_parse(&peer, range));
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text(secret), &c.u.psk_set.psk));
    return apply(ks, &c);
}

static err_t delete_psk(struct ks *ks, const char *range)
{
    struct command c = {.type = CMD_PSK_DELETE};
    assert_ok(prefix_parse(&c.u.psk_delete.peer, range));
    return apply(ks, &c);
}

/* Creates group 1 at level 2, with one pre-shared key for all members. */
static int setup(void **state)
{
    if (ks_setup_group(state) != 0)
        return -1;
    struct ks *ks = *state;
    return ks_raise_level(ks, ADMIT_LEVEL) == E_OK && set_psk(ks, "10.2.2.0/24", "one for all") == E_OK ? 0
                                                                                                        : -1;
}

/* Registers member n. tag is a digest of the pre-shared key with which it authenticated (ks_claim_tag). */
static err_t admit_as(struct ks *ks, uint8_t n, const struct identity *identity, uint64_t tag)
{
    const struct group_record *r = &group_of(ks, 1)->record;
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    c.u.member_admitted = (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                                      .identity = *identity,
                                                                      .endpoint = {addr_v4(10, 2, 2, n), 848},
                                                                      .offered_generation = r->generation,
                                                                      .offered_seq = r->seq},
                                                       .proof = PROOF_PSK,
                                                       .proof_tag = tag};
    return apply(ks, &c);
}

static uint64_t current_tag(const struct ks *ks, uint8_t n)
{
    struct addr addr = addr_v4(10, 2, 2, n);
    return ks_claim_tag(&ks->state, PROOF_PSK, &addr);
}

static err_t admit(struct ks *ks, uint8_t n)
{
    struct identity identity = member_id(n);
    return admit_as(ks, n, &identity, current_tag(ks, n));
}

static err_t bar(struct ks *ks, uint8_t n)
{
    struct command c = {.type = CMD_MEMBER_BARRED, .u.member_barred = {1, member_id(n), "anna@noc"}};
    return apply(ks, &c);
}

static err_t readmit(struct ks *ks, uint8_t n)
{
    struct command c = {.type = CMD_MEMBER_READMITTED, .u.member_readmitted = {1, member_id(n)}};
    return apply(ks, &c);
}

static void a_registration_records_the_credential_type(void **state)
{
    struct ks *ks = *state;
    assert_ok(admit(ks, 1));
    assert_int_equal(member_of(ks, 1, 1)->proof, PROOF_PSK);
}

/* Another server authenticated the member before it had applied the withdrawal. */
static void a_key_deleted_before_the_commit_is_rejected(void **state)
{
    struct ks *ks = *state;
    struct identity identity = member_id(1);
    uint64_t tag = current_tag(ks, 1);
    assert_ok(delete_psk(ks, "10.2.2.0/24"));
    assert_err(admit_as(ks, 1, &identity, tag), E_AUTH);
    assert_null(member_of(ks, 1, 1));
}

static void a_key_replaced_before_the_commit_is_rejected(void **state)
{
    struct ks *ks = *state;
    struct identity identity = member_id(1);
    uint64_t tag = current_tag(ks, 1);
    assert_ok(set_psk(ks, "10.2.2.0/24", "another"));
    assert_err(admit_as(ks, 1, &identity, tag), E_AUTH);
    assert_ok(admit(ks, 1));
    tag = current_tag(ks, 1);
    assert_ok(set_psk(ks, "10.2.2.1/32", "its own")); /* The more specific key now applies to member 1. */
    assert_err(admit_as(ks, 1, &identity, tag), E_AUTH);
    identity = member_id(2);
    assert_ok(admit_as(ks, 2, &identity, tag));
}

/* The text stands for a CRL. It is never parsed, but a new text changes the tag of all certificates. */
static err_t set_crl(struct ks *ks, const char *list)
{
    struct command c = {.type = CMD_ANCHOR_SET};
    struct anchor_record *anchor = &c.u.anchor_set.anchor;
    struct bytes crl = bytes_of_text(list);
    snprintf(anchor->name, sizeof(anchor->name), "company");
    anchor->cert = bytes_of_text("certificate");
    anchor->crl = crl;
    assert_ok(hash_parts(HASH_SHA256, &crl, 1, anchor->crl_digest));
    return apply(ks, &c);
}

/* mark identifies the certificate. */
static err_t admit_by_certificate(struct ks *ks, uint8_t n, uint64_t tag, uint64_t mark)
{
    const struct group_record *r = &group_of(ks, 1)->record;
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    c.u.member_admitted = (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                                      .identity = member_id(n),
                                                                      .endpoint = {addr_v4(10, 2, 2, n), 848},
                                                                      .offered_generation = r->generation,
                                                                      .offered_seq = r->seq},
                                                       .proof = PROOF_CERT,
                                                       .proof_tag = tag,
                                                       .proof_mark = mark};
    return apply(ks, &c);
}

/* The CRL was committed while a server that did not have it yet was verifying the certificate. */
static void a_certificate_revoked_before_the_commit_is_rejected(void **state)
{
    struct ks *ks = *state;
    struct addr addr = addr_v4(10, 2, 2, 1);
    assert_ok(set_crl(ks, "nobody"));
    uint64_t tag = ks_claim_tag(&ks->state, PROOF_CERT, &addr);
    assert_ok(admit_by_certificate(ks, 2, tag, 22));
    assert_ok(set_crl(ks, "member 1"));
    assert_err(admit_by_certificate(ks, 1, tag, 11), E_AUTH);
    assert_null(member_of(ks, 1, 1));
    tag = ks_claim_tag(&ks->state, PROOF_CERT, &addr);
    assert_ok(admit_by_certificate(ks, 1, tag, 12)); /* It returns with a new certificate. */
}

static void revoking_a_member_removes_it_and_requests_a_reset(void **state)
{
    struct ks *ks = *state;
    struct addr addr = addr_v4(10, 2, 2, 1);
    struct command c = {.type = CMD_MEMBER_REVOKED, .u.member_revoked = {1, member_id(1), 11}};
    assert_ok(set_crl(ks, "nobody"));
    uint64_t tag = ks_claim_tag(&ks->state, PROOF_CERT, &addr);
    assert_ok(admit_by_certificate(ks, 1, tag, 12));
    assert_err(apply(ks, &c), E_STALE); /* It has registered with another certificate since. */
    assert_ok(admit_by_certificate(ks, 1, tag, 11));
    assert_ok(admit_by_certificate(ks, 2, tag, 22));
    assert_false(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
    assert_ok(apply(ks, &c));
    assert_null(member_of(ks, 1, 1));
    assert_non_null(member_of(ks, 1, 2));
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
}

/* Certificate 11 has two names and has registered under both. Barring one name must exclude the other. */
static void a_bar_covers_all_names_of_a_certificate(void **state)
{
    struct ks *ks = *state;
    struct addr addr = addr_v4(10, 2, 2, 1);
    assert_ok(set_crl(ks, "nobody"));
    uint64_t tag = ks_claim_tag(&ks->state, PROOF_CERT, &addr);
    assert_ok(admit_by_certificate(ks, 1, tag, 11));
    assert_ok(admit_by_certificate(ks, 2, tag, 11));
    assert_ok(admit_by_certificate(ks, 3, tag, 33));
    assert_ok(bar(ks, 1));
    assert_null(member_of(ks, 1, 1));
    assert_null(member_of(ks, 1, 2));
    assert_non_null(member_of(ks, 1, 3));
    assert_err(admit_by_certificate(ks, 2, tag, 11), E_BARRED);
    assert_err(admit_by_certificate(ks, 4, tag, 11), E_BARRED);
    assert_err(admit_by_certificate(ks, 1, tag, 12), E_BARRED); /* The name is barred with any certificate. */
    assert_ok(admit_by_certificate(ks, 2, tag, 22));
    assert_ok(readmit(ks, 1));
    assert_ok(admit_by_certificate(ks, 4, tag, 11));
}

static void the_current_member_list_applies(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    config.rule_count = 1;
    config.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, 1), 32}};
    assert_ok(set_group(ks, &config));
    assert_ok(admit(ks, 1));
    assert_err(admit(ks, 2), E_NOT_AUTHORIZED);
}

static void a_bar_lasts_until_the_member_is_readmitted(void **state)
{
    struct ks *ks = *state;
    struct identity other_name = {.type = ID_FQDN, .len = 5, .data = "other"};
    assert_ok(admit(ks, 1));
    assert_ok(admit(ks, 2));
    assert_ok(bar(ks, 1));
    assert_int_equal(ks->removed, 1);
    assert_null(member_of(ks, 1, 1));
    assert_non_null(member_of(ks, 1, 2));
    assert_err(admit(ks, 1), E_BARRED);
    assert_err(admit_as(ks, 1, &other_name, current_tag(ks, 1)), E_BARRED); /* Its address is barred too. */
    assert_ok(set_psk(ks, "10.2.2.0/24", "another"));
    assert_err(admit(ks, 1), E_BARRED);
    assert_ok(admit(ks, 2));
    struct identity identity = member_id(1);
    struct barred_record record;
    assert_true(bar_table_get(&ks->state, 1, &identity, &record));
    assert_string_equal(record.by, "anna@noc");
    assert_ok(bar(ks, 1)); /* Repeating the command adds no row. */
    assert_false(ks->result.changed);
    assert_ok(readmit(ks, 1));
    assert_err(readmit(ks, 1), E_NOT_FOUND);
    assert_ok(admit(ks, 1));
}

/* The server had no quorum, so it could not know of the bar. */
static void minority_service_does_not_readmit_a_barred_member(void **state)
{
    struct ks *ks = *state;
    assert_ok(bar(ks, 1));
    struct command c = {.type = CMD_MEMBER_SERVED,
                        .u.member_served = {.group_id = 1,
                                            .identity = member_id(1),
                                            .endpoint = {addr_v4(10, 2, 2, 1), 848},
                                            .served_ms = ks->now_ms + 5}};
    assert_err(apply(ks, &c), E_BARRED);
}

/* A server without quorum did not know of the withdrawal, and released the current keys. */
static void minority_service_with_a_deleted_key_requests_a_reset(void **state)
{
    struct ks *ks = *state;
    assert_ok(admit(ks, 1));
    assert_ok(delete_psk(ks, "10.2.2.0/24"));
    assert_false(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
    struct command c = {.type = CMD_MEMBER_SERVED,
                        .u.member_served = {.group_id = 1,
                                            .identity = member_id(2),
                                            .endpoint = {addr_v4(10, 2, 2, 2), 848},
                                            .served_ms = ks->now_ms + 5,
                                            .has_details = true,
                                            .seq = group_of(ks, 1)->record.seq,
                                            .proof = PROOF_PSK}};
    assert_err(apply(ks, &c), E_AUTH);
    assert_null(member_of(ks, 1, 2));
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
}

/* The certificate is recorded, so that a later CRL can match it. */
static void minority_service_records_the_certificate(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_crl(ks, "nobody"));
    struct command c = {.type = CMD_MEMBER_SERVED,
                        .u.member_served = {.group_id = 1,
                                            .identity = member_id(2),
                                            .endpoint = {addr_v4(10, 2, 2, 2), 848},
                                            .served_ms = ks->now_ms + 5,
                                            .has_details = true,
                                            .seq = group_of(ks, 1)->record.seq,
                                            .proof = PROOF_CERT,
                                            .proof_mark = 22}};
    assert_ok(apply(ks, &c));
    assert_int_equal(member_of(ks, 1, 2)->proof_mark, 22);
}

static void the_number_of_bars_is_bounded(void **state)
{
    struct ks *ks = *state;
    static const uint64_t seed[2] = {1, 2};
    map_close(&ks->state.barred);
    map_init(&ks->state.barred, 2, seed);
    assert_ok(bar(ks, 1));
    assert_ok(bar(ks, 2));
    assert_err(bar(ks, 3), E_FULL);
    assert_ok(readmit(ks, 1));
    assert_ok(bar(ks, 3));
}

static size_t evict_denied(struct ks *ks)
{
    struct store_txn *txn;
    struct apply_result result = {0};
    assert_ok(store_begin_write(ks->store, &txn));
    struct ks_apply a = {&ks->state, txn, ks->now_ms, &result, on_removed_member, ks, NULL, E_OK};
    size_t evicted = level3_evict_all_denied(&a, ks_state_mutable_group(&ks->state, 1));
    assert_ok(store_commit(txn));
    compare_with_rows(ks);
    return evicted;
}

static void only_members_without_a_key_are_evicted(void **state)
{
    struct ks *ks = *state;
    for (uint8_t n = 1; n <= 5; n++)
        assert_ok(admit(ks, n));
    assert_int_equal(evict_denied(ks), 0);
    assert_ok(set_psk(ks, "10.2.2.5/32", "of its own"));
    assert_int_equal(evict_denied(ks), 0); /* Member 5 needs its new key only when it registers again. */
    assert_ok(delete_psk(ks, "10.2.2.0/24"));
    assert_int_equal(evict_denied(ks), 4);
    assert_non_null(member_of(ks, 1, 5));
    assert_int_equal(ks->removed, 4);
}

static void members_that_share_a_key_are_counted(void **state)
{
    struct ks *ks = *state;
    struct prefix range, all;
    struct addr peer = addr_v4(10, 2, 2, 1);
    assert_ok(prefix_parse(&all, "10.2.2.0/24"));
    for (uint8_t n = 1; n <= 4; n++)
        assert_ok(admit(ks, n));
    assert_int_equal(ks_psk_count_sharers(&ks->state, group_of(ks, 1), &peer, &range), 3);
    assert_true(prefix_equal(&range, &all));
    assert_ok(set_psk(ks, "10.2.2.1/32", "of its own"));
    assert_int_equal(ks_psk_count_sharers(&ks->state, group_of(ks, 1), &peer, &range), 0);
}

/* Issues a token for member 1, which enrols if use_token is set. Members 1 and 2 then register. The key for
 * 10.2.2.0/24 covers both addresses. */
static void enrol_member_1(struct ks *ks, uint32_t level, bool use_token)
{
    struct prefix peer = {addr_v4(10, 2, 2, 1), 32};
    struct psk_record key;
    if (level > ks->state.level)
        assert_ok(ks_raise_level(ks, level));
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("enrolled"), &key));
    struct command set = {
        .type = CMD_ENROL_SET,
        .u.enrol_set = {peer, {.group_id = 1, .key = key.psk, .expires_ms = UINT64_MAX}, false}};
    struct command used = {.type = CMD_ENROL_USED, .u.enrol_used = {.peer = peer, .psk = key.psk}};
    assert_ok(apply(ks, &set));
    if (use_token)
        assert_ok(apply(ks, &used));
    assert_ok(admit(ks, 1));
    assert_ok(admit(ks, 2));
}

static void revoking_an_enrolled_key_evicts_its_holder(void **state)
{
    struct ks *ks = *state;
    enrol_member_1(ks, REVOCATION_LEVEL, true);
    struct command served = {.type = CMD_MEMBER_SERVED,
                             .u.member_served = {.group_id = 1,
                                                 .identity = member_id(1),
                                                 .endpoint = {addr_v4(10, 2, 2, 1), 848},
                                                 .has_details = true,
                                                 .proof = PROOF_PSK,
                                                 .proof_tag = current_tag(ks, 1)}};
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_null(member_of(ks, 1, 1));
    assert_non_null(member_of(ks, 1, 2));
    assert_int_not_equal(group_of(ks, 1)->keys.requests[REQUEST_RESET], 0);
    assert_err(apply(ks, &served), E_AUTH); /* A partitioned server cannot readmit it. */
}

static void revoking_the_key_of_an_absent_member_replaces_the_group_keys(void **state)
{
    struct ks *ks = *state;
    enrol_member_1(ks, REVOCATION_LEVEL, true);
    assert_ok(
        apply(ks, &(struct command){.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(1)}}));
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_int_not_equal(group_of(ks, 1)->keys.requests[REQUEST_RESET], 0);
}

static void revoking_an_unused_token_evicts_nobody(void **state)
{
    struct ks *ks = *state;
    enrol_member_1(ks, REVOCATION_LEVEL, false);
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_non_null(member_of(ks, 1, 1));
    assert_int_equal(group_of(ks, 1)->keys.requests[REQUEST_RESET], 0);
}

static void a_level_2_log_replays_without_the_eviction(void **state)
{
    struct ks *ks = *state;
    enrol_member_1(ks, ADMIT_LEVEL, true);
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_non_null(member_of(ks, 1, 1));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_registration_records_the_credential_type),
        TEST(a_key_deleted_before_the_commit_is_rejected),
        TEST(a_key_replaced_before_the_commit_is_rejected),
        TEST(a_certificate_revoked_before_the_commit_is_rejected),
        TEST(revoking_a_member_removes_it_and_requests_a_reset),
        TEST(a_bar_covers_all_names_of_a_certificate),
        TEST(the_current_member_list_applies),
        TEST(a_bar_lasts_until_the_member_is_readmitted),
        TEST(minority_service_does_not_readmit_a_barred_member),
        TEST(minority_service_with_a_deleted_key_requests_a_reset),
        TEST(minority_service_records_the_certificate),
        TEST(the_number_of_bars_is_bounded),
        TEST(only_members_without_a_key_are_evicted),
        TEST(members_that_share_a_key_are_counted),
        TEST(revoking_an_enrolled_key_evicts_its_holder),
        TEST(revoking_the_key_of_an_absent_member_replaces_the_group_keys),
        TEST(revoking_an_unused_token_evicts_nobody),
        TEST(a_level_2_log_replays_without_the_eviction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Who may have a group's keys, asked at the very index of the log at which a registration is applied. */
#include "cluster/access/bar_table.h"
#include "cluster/access/compat/level3_evict.h"
#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_psk.h"

#include "cluster/keys/timeline.h"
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

/* Group 1 with the members' keys, at level 2. */
static int setup(void **state)
{
    if (ks_setup_group(state) != 0)
        return -1;
    struct ks *ks = *state;
    struct command raise = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = ADMIT_LEVEL};
    return apply(ks, &raise) == E_OK && set_psk(ks, "10.2.2.0/24", "one for all") == E_OK ? 0 : -1;
}

/* What a server proposes that looked at member n when its key had that tag. */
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

static uint64_t tag_now(const struct ks *ks, uint8_t n)
{
    struct addr addr = addr_v4(10, 2, 2, n);
    return ks_claim_tag(&ks->state, PROOF_PSK, &addr);
}

static err_t admit(struct ks *ks, uint8_t n)
{
    struct identity identity = member_id(n);
    return admit_as(ks, n, &identity, tag_now(ks, n));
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

static void a_member_is_registered_with_what_proved_it(void **state)
{
    struct ks *ks = *state;
    assert_ok(admit(ks, 1));
    assert_int_equal(member_of(ks, 1, 1)->proof, PROOF_PSK);
}

/* Another server looked at it before it had applied the withdrawal. */
static void a_key_that_was_withdrawn_meanwhile_registers_nobody(void **state)
{
    struct ks *ks = *state;
    struct identity identity = member_id(1);
    uint64_t tag = tag_now(ks, 1);
    assert_ok(delete_psk(ks, "10.2.2.0/24"));
    assert_err(admit_as(ks, 1, &identity, tag), E_AUTH);
    assert_null(member_of(ks, 1, 1));
}

static void nor_does_one_that_was_replaced(void **state)
{
    struct ks *ks = *state;
    struct identity identity = member_id(1);
    uint64_t tag = tag_now(ks, 1);
    assert_ok(set_psk(ks, "10.2.2.0/24", "another"));
    assert_err(admit_as(ks, 1, &identity, tag), E_AUTH);
    assert_ok(admit(ks, 1));
    tag = tag_now(ks, 1);
    assert_ok(set_psk(ks, "10.2.2.1/32", "its own")); /* the more specific one counts from now on */
    assert_err(admit_as(ks, 1, &identity, tag), E_AUTH);
    identity = member_id(2);
    assert_ok(admit_as(ks, 2, &identity, tag));
}

static err_t set_revocations(struct ks *ks, const char *list)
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

/* The list that revokes its certificate was committed while a server that did not have it yet looked at it. */
static void a_certificate_that_was_revoked_meanwhile_registers_nobody(void **state)
{
    struct ks *ks = *state;
    struct addr addr = addr_v4(10, 2, 2, 1);
    assert_ok(set_revocations(ks, "nobody"));
    uint64_t tag = ks_claim_tag(&ks->state, PROOF_CERT, &addr);
    assert_ok(admit_by_certificate(ks, 2, tag, 22));
    assert_ok(set_revocations(ks, "member 1"));
    assert_err(admit_by_certificate(ks, 1, tag, 11), E_AUTH);
    assert_null(member_of(ks, 1, 1));
    assert_ok(
        admit_by_certificate(ks, 1, ks_claim_tag(&ks->state, PROOF_CERT, &addr), 12)); /* with a new one */
}

static void who_is_revoked_is_out_and_the_others_begin_anew(void **state)
{
    struct ks *ks = *state;
    struct addr addr = addr_v4(10, 2, 2, 1);
    struct command c = {.type = CMD_MEMBER_REVOKED, .u.member_revoked = {1, member_id(1), 11}};
    assert_ok(set_revocations(ks, "nobody"));
    uint64_t tag = ks_claim_tag(&ks->state, PROOF_CERT, &addr);
    assert_ok(admit_by_certificate(ks, 1, tag, 12));
    assert_err(apply(ks, &c), E_STALE); /* it has registered with another certificate since */
    assert_ok(admit_by_certificate(ks, 1, tag, 11));
    assert_ok(admit_by_certificate(ks, 2, tag, 22));
    assert_false(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
    assert_ok(apply(ks, &c));
    assert_null(member_of(ks, 1, 1));
    assert_non_null(member_of(ks, 1, 2));
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
}

/* Certificate 11 has two names, and is a member by both; nobody can make it leave one of them at home. */
static void a_certificate_is_put_out_with_all_its_names(void **state)
{
    struct ks *ks = *state;
    struct addr addr = addr_v4(10, 2, 2, 1);
    assert_ok(set_revocations(ks, "nobody"));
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
    assert_err(admit_by_certificate(ks, 1, tag, 12), E_BARRED); /* its name is out with any certificate */
    assert_ok(admit_by_certificate(ks, 2, tag, 22));
    assert_ok(readmit(ks, 1));
    assert_ok(admit_by_certificate(ks, 4, tag, 11));
}

static void a_list_that_was_changed_meanwhile_counts(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    config.rule_count = 1;
    config.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, 1), 32}};
    assert_ok(set_group(ks, &config));
    assert_ok(admit(ks, 1));
    assert_err(admit(ks, 2), E_NOT_AUTHORIZED);
}

static void who_is_put_out_stays_out_until_it_is_admitted(void **state)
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
    assert_err(admit_as(ks, 1, &other_name, tag_now(ks, 1)), E_BARRED); /* its key may claim any name */
    assert_ok(set_psk(ks, "10.2.2.0/24", "another"));
    assert_err(admit(ks, 1), E_BARRED);
    assert_ok(admit(ks, 2));
    struct identity identity = member_id(1);
    struct barred_record record;
    assert_true(bar_table_get(&ks->state, 1, &identity, &record));
    assert_string_equal(record.by, "anna@noc");
    assert_ok(bar(ks, 1)); /* again: no second row */
    assert_false(ks->result.changed);
    assert_ok(readmit(ks, 1));
    assert_err(readmit(ks, 1), E_NOT_FOUND);
    assert_ok(admit(ks, 1));
}

/* By a server without a quorum, which could not know. */
static void nor_does_a_minority_bring_it_back(void **state)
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

/* A server without a quorum gave the keys of now to one whose own were withdrawn: it knows of no withdrawal. */
static void who_was_out_when_a_minority_served_it_loses_what_it_got(void **state)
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

/* Which certificate it was is known, so that a list can name it. */
static void whom_a_minority_served_by_certificate_can_be_revoked(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_revocations(ks, "nobody"));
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

static void who_can_be_put_out_is_bounded(void **state)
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

static size_t sweep(struct ks *ks)
{
    struct store_txn *txn;
    struct apply_result result = {0};
    assert_ok(store_begin_write(ks->store, &txn));
    struct ks_apply a = {&ks->state, txn, ks->now_ms, &result, on_removed_member, ks, NULL, E_OK};
    size_t lost = level3_evict_all_denied(&a, ks_state_edit_group(&ks->state, 1));
    assert_ok(store_commit(txn));
    compare_with_rows(ks);
    return lost;
}

static void who_lost_its_right_is_swept_out(void **state)
{
    struct ks *ks = *state;
    for (uint8_t n = 1; n <= 5; n++)
        assert_ok(admit(ks, n));
    assert_int_equal(sweep(ks), 0);
    assert_ok(set_psk(ks, "10.2.2.5/32", "of its own"));
    assert_int_equal(sweep(ks), 0); /* another key: it needs that when it comes again, and stays till then */
    assert_ok(delete_psk(ks, "10.2.2.0/24"));
    assert_int_equal(sweep(ks), 4);
    assert_non_null(member_of(ks, 1, 5));
    assert_int_equal(ks->removed, 4);
}

static void others_with_the_same_key_are_counted(void **state)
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

/* Member 1 enrols and registers. The key for 10.2.2.0/24 covers its address too. */
static void enrol_first(struct ks *ks, uint32_t level, bool use_token)
{
    struct command raise = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = level};
    struct prefix peer = {addr_v4(10, 2, 2, 1), 32};
    struct psk_record key;
    if (level > ks->state.level)
        assert_ok(apply(ks, &raise));
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("enrolled"), &key));
    struct command set = {.type = CMD_ENROL_SET,
                          .u.enrol_set = {peer, {.group_id = 1, .key = key.psk, .expires_ms = UINT64_MAX}}};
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
    enrol_first(ks, REVOCATION_LEVEL, true);
    struct command served = {.type = CMD_MEMBER_SERVED,
                             .u.member_served = {.group_id = 1,
                                                 .identity = member_id(1),
                                                 .endpoint = {addr_v4(10, 2, 2, 1), 848},
                                                 .has_details = true,
                                                 .proof = PROOF_PSK,
                                                 .proof_tag = tag_now(ks, 1)}};
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_null(member_of(ks, 1, 1));
    assert_non_null(member_of(ks, 1, 2));
    assert_int_not_equal(group_of(ks, 1)->keys.requests[REQUEST_RESET], 0);
    assert_err(apply(ks, &served), E_AUTH); /* A partitioned server does not bring it back. */
}

static void revoking_the_key_of_an_absent_member_replaces_the_group_keys(void **state)
{
    struct ks *ks = *state;
    enrol_first(ks, REVOCATION_LEVEL, true);
    assert_ok(
        apply(ks, &(struct command){.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(1)}}));
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_int_not_equal(group_of(ks, 1)->keys.requests[REQUEST_RESET], 0);
}

static void revoking_an_unused_token_evicts_nobody(void **state)
{
    struct ks *ks = *state;
    enrol_first(ks, REVOCATION_LEVEL, false);
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_non_null(member_of(ks, 1, 1));
    assert_int_equal(group_of(ks, 1)->keys.requests[REQUEST_RESET], 0);
}

static void a_level_2_log_replays_without_the_eviction(void **state)
{
    struct ks *ks = *state;
    enrol_first(ks, ADMIT_LEVEL, true);
    assert_ok(delete_psk(ks, "10.2.2.1/32"));
    assert_non_null(member_of(ks, 1, 1));
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        WITH(a_member_is_registered_with_what_proved_it),
        WITH(a_key_that_was_withdrawn_meanwhile_registers_nobody),
        WITH(nor_does_one_that_was_replaced),
        WITH(a_certificate_that_was_revoked_meanwhile_registers_nobody),
        WITH(who_is_revoked_is_out_and_the_others_begin_anew),
        WITH(a_certificate_is_put_out_with_all_its_names),
        WITH(a_list_that_was_changed_meanwhile_counts),
        WITH(who_is_put_out_stays_out_until_it_is_admitted),
        WITH(nor_does_a_minority_bring_it_back),
        WITH(who_was_out_when_a_minority_served_it_loses_what_it_got),
        WITH(whom_a_minority_served_by_certificate_can_be_revoked),
        WITH(who_can_be_put_out_is_bounded),
        WITH(who_lost_its_right_is_swept_out),
        WITH(others_with_the_same_key_are_counted),
        WITH(revoking_an_enrolled_key_evicts_its_holder),
        WITH(revoking_the_key_of_an_absent_member_replaces_the_group_keys),
        WITH(revoking_an_unused_token_evicts_nobody),
        WITH(a_level_2_log_replays_without_the_eviction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

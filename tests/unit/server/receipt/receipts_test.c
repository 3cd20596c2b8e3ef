/* A restored cluster learns from receipts what happened after its backup.
 *
 * Each test has two clusters with the same past. One plays the lost cluster, which changes further and issues the
 * receipts. The other is the backup. Site n has the address 10.1.14.n, and the key of that /24. */
#include "cluster/access/bars.h"
#include "cluster/apply/ks_restore.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_psk.h"
#include "proto/crypto/crl_index.h"
#include "proto/group/coverage.h"
#include "server/receipt/receipt_body.h"
#include "server/receipt/receipts.h"
#include "server/succession/handover.h"
#include "tests/lib/pki.h"
#include "tests/lib/seeded.h"
#include "tests/unit/server/member.h"

enum : uint8_t { SITE_COUNT = 5, PATIENCE_S = 20 };

struct scene {
    struct rig *lost, *backup;
};

static const struct receipt no_receipt;

static struct rig *new_cluster(uint32_t level)
{
    struct rig *rig = rig_new_at(level);
    rig->groups[0].mode = GROUP_MODE_RECEIVE_ONLY;
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    for (uint8_t n = 1; n <= SITE_COUNT; n++) {
        struct rig_member *m = malloc(sizeof(*m));
        member_register(rig, m, 14, n);
        member_close(m);
        free(m);
    }
    rig_pass(rig, 1000);
    return rig;
}

static int setup_at(void **state, uint32_t level)
{
    struct scene *s = malloc(sizeof(*s));
    *s = (struct scene){new_cluster(level), new_cluster(level)};
    rig_pass(s->lost, 1000);
    *state = s;
    return 0;
}

static int setup(void **state)
{
    return setup_at(state, CLUSTER_LEVEL);
}

static int setup_previous_release(void **state)
{
    return setup_at(state, RECEIPTS_LEVEL - 1);
}

static int teardown(void **state)
{
    struct scene *s = *state;
    rig_free(s->lost);
    rig_free(s->backup);
    free(s);
    return 0;
}

static struct group_peer site(const struct rig *rig, uint8_t n)
{
    const struct addr addr = addr_v4(10, 1, 14, n);
    return (struct group_peer){.claimed = identity_from_addr(&addr),
                               .identity = identity_from_addr(&addr),
                               .endpoint = {addr, GDOI_PORT},
                               .proof = PROOF_PSK,
                               .proof_tag = ks_claim_tag(&rig->state, PROOF_PSK, &addr),
                               .level = PEER_LEVEL};
}

static bool issue(struct receipt *out, struct rig *rig, uint8_t n)
{
    const struct group_peer peer = site(rig, n);
    return receipts_issue(out, rig->core, &peer, &rig_g1(rig)->record.config.identity, 0);
}

static struct receipt receipt_of(struct rig *rig, uint8_t n)
{
    struct receipt receipt;
    assert_true(issue(&receipt, rig, n));
    return receipt;
}

static void apply(struct rig *rig, struct command command)
{
    command.time_ms = rig_wall(rig);
    rig_apply(rig, &command, NULL, NULL);
    rig_pass(rig, 10);
}

static void bar(struct rig *rig, uint8_t n)
{
    apply(rig, (struct command){.type = CMD_MEMBER_BARRED,
                                .u.member_barred = {rig_g1(rig)->record.id, site(rig, n).identity, "test"}});
}

/* Changes the policy without a revision, which is possible only while there is none. */
static void apply_directly(struct rig *rig, struct command command)
{
    const size_t revisions = rig->state.policy.revision_count;
    command.time_ms = rig_wall(rig);
    rig->state.policy.revision_count = 0;
    rig_apply(rig, &command, NULL, NULL);
    rig->state.policy.revision_count = revisions;
    rig_pass(rig, 10);
}

static void configure(struct rig *rig, enum group_mode mode, const char *network)
{
    struct group_config config = rig_g1(rig)->record.config;
    config.mode = mode;
    assert_ok(prefix_parse(&config.selectors[0].src, network));
    config.selectors[0].dst = config.selectors[0].src;
    config.selector_count = 1;
    apply_directly(rig, (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &config});
}

static struct rig *restore(struct scene *s)
{
    struct rig *rig = s->backup;
    struct wrap_key key = {.version = 1, .key.len = KEYWRAP_KEY_LEN, .key.data = {9}};
    rig_kill_core(rig);
    assert_ok(ks_restore(&rig->state, &rig->wrap, &key, &rig->rng));
    rig->wrap = key;
    rig->mono_ms = s->lost->mono_ms + 1000;
    rig->config.has_groups = rig->config.has_psks = false; /* The policy comes from the backup alone. */
    struct command elect = {.type = CMD_ELECT, .time_ms = rig_wall(rig)};
    elect.u.elect.epoch = rig->state.cluster.coop_epoch + 1;
    memcpy(elect.u.elect.primary_id, rig->node_id, NODE_ID_LEN);
    rig_apply(rig, &elect, NULL, NULL);
    if (rig->state.level < CLUSTER_LEVEL)
        rig_upgrade(rig, CLUSTER_LEVEL);
    rig_open_core(rig);
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    return rig;
}

/* Repeats the request once a second until it no longer has to wait, and returns whether it is granted. */
static bool is_peer_served(struct rig *rig, struct group_peer peer, const struct receipt *receipt)
{
    const struct identity wanted = rig_g1(rig)->record.config.identity;
    struct admit_offer offer;
    struct group_policy policy = {};
    for (int waited_s = 0; receipts_check(rig->core, &peer, &wanted,
                                          (struct bytes){receipt->data, receipt->len}) == RECEIPT_WAIT;
         waited_s++) {
        assert_in_range(waited_s, 0, PATIENCE_S);
        rig_pass(rig, 1000);
    }
    const enum admit_result result = admit_begin(rig->core, &peer, &wanted, &offer, &policy);
    group_policy_close(&policy);
    return result == ADMIT_GRANTED;
}

static bool is_served(struct rig *rig, uint8_t n, const struct receipt *receipt)
{
    return is_peer_served(rig, site(rig, n), receipt);
}

static bool protects(const struct rig *rig, const char *network)
{
    const struct group_config *config = &rig_g1(rig)->record.config;
    struct selector wanted = {};
    assert_ok(prefix_parse(&wanted.src, network));
    wanted.dst = wanted.src;
    return coverage_includes((struct coverage_acl){config->selectors, config->selector_count},
                             (struct coverage_acl){&wanted, 1});
}

static struct ledger_group ledger_of(const struct rig *rig)
{
    return ledger_group_of(&rig->state.ledger, rig_g1(rig)->record.id);
}

static void one_receipt_brings_back_the_mode_the_acl_and_the_bars(void **state)
{
    struct scene *s = *state;
    configure(s->lost, GROUP_MODE_ENCRYPT, "172.16.0.0/12");
    bar(s->lost, 3);
    bar(s->lost, 9); /* It has never registered. */
    const struct receipt receipt = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    const uint32_t generation = rig_g1(rig)->record.generation;
    assert_true(ledger_of(rig).is_unconfirmed);
    assert_true(is_served(rig, 1, &receipt));
    assert_false(ledger_of(rig).is_unconfirmed);
    assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_ENCRYPT);
    assert_true(protects(rig, "172.16.0.0/12"));
    assert_true(
        protects(rig, "192.168.0.0/16")); /* The lost cluster had dropped it, but an ACL never shrinks. */
    assert_true(rig_g1(rig)->record.generation > generation);
    assert_false(is_served(rig, 3, &no_receipt));
    assert_false(is_served(rig, 9, &no_receipt));
    assert_true(is_served(rig, 4, &no_receipt));
}

static void the_bars_from_before_the_upgrade_are_in_the_receipts(void **state)
{
    struct scene *s = *state;
    bar(s->lost, 3);
    assert_false(issue(&(struct receipt){}, s->lost, 1));
    rig_upgrade(s->lost, CLUSTER_LEVEL);
    const struct receipt receipt = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 1, &receipt));
    assert_false(ledger_of(rig).is_unconfirmed);
    assert_false(is_served(rig, 3, &no_receipt));
    assert_true(is_served(rig, 4, &no_receipt));
}

static void a_replaced_key_of_the_policy_is_deleted(void **state)
{
    struct scene *s = *state;
    assert_ok(secret_set(&s->lost->psks[0].secret, bytes_of_text("another long random secret")));
    rig_reload(s->lost);
    const struct receipt receipt = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_non_null(ks_psk_find(&rig->state, &rig->psks[0].peer));
    assert_true(is_served(rig, 1, &receipt));
    assert_null(ks_psk_find(&rig->state, &rig->psks[0].peer));
    assert_non_null(ks_psk_find(&rig->state, &rig->psks[1].peer));
}

static void a_barred_router_gets_no_receipt(void **state)
{
    struct scene *s = *state;
    bar(s->lost, 3);
    assert_false(issue(&(struct receipt){}, s->lost, 3));
}

static void an_old_receipt_does_not_undo_a_later_decision(void **state)
{
    struct scene *s = *state;
    configure(s->lost, GROUP_MODE_ENCRYPT, "192.168.0.0/16");
    const struct receipt old = receipt_of(s->lost, 4);
    configure(s->lost, GROUP_MODE_PASSIVE, "192.168.0.0/16");
    assert_int_not_equal(ledger_of(s->lost).left_encrypt_ms, 0);
    const struct receipt current = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 1, &current));
    assert_true(is_served(rig, 4, &old));
    assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_PASSIVE);
}

static void shrinking_the_acl_of_the_backup_drops_no_later_entry(void **state)
{
    struct scene *s = *state;
    configure(s->lost, GROUP_MODE_ENCRYPT, "172.16.0.0/12");
    const struct receipt receipt = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    configure(rig, GROUP_MODE_RECEIVE_ONLY, "192.168.0.0/17");
    assert_true(is_served(rig, 1, &receipt));
    assert_true(protects(rig, "172.16.0.0/12"));
}

static void a_group_that_is_created_again_gets_its_mode_and_bars(void **state)
{
    struct scene *s = *state;
    configure(s->lost, GROUP_MODE_ENCRYPT, "192.168.0.0/16");
    bar(s->lost, 3);
    const struct receipt receipt = receipt_of(s->lost, 1);
    struct group_peer peer = site(s->lost, 1);
    const struct group_config config = rig_g1(s->backup)->record.config;
    apply_directly(s->backup, (struct command){.type = CMD_GROUP_DELETE, .u.group_delete.name = "G1"});
    struct rig *rig = restore(s);
    assert_int_equal(
        receipts_check(rig->core, &peer, &config.identity, (struct bytes){receipt.data, receipt.len}),
        RECEIPT_WAIT);
    rig_pass(rig, 1000);
    apply_directly(rig, (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &config});
    rig_pass(rig, 2000);
    assert_true(is_served(rig, 1, &receipt));
    assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_ENCRYPT);
    assert_false(is_served(rig, 3, &no_receipt));
}

static void set_long_acl(struct rig *rig, uint8_t first_byte)
{
    struct group_config config = rig_g1(rig)->record.config;
    config.selector_count = POLICY_SELECTOR_MAX / 2 + 1;
    for (size_t i = 0; i < config.selector_count; i++) {
        const struct prefix network = {addr_v4(first_byte, (uint8_t)i, 0, 0), 16};
        config.selectors[i] = (struct selector){.src = network, .dst = network};
    }
    apply_directly(rig, (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &config});
}

static void the_bars_are_merged_even_if_the_acls_cannot_be(void **state)
{
    struct scene *s = *state;
    set_long_acl(s->backup, 20);
    rig_pass(s->lost, 1000);
    set_long_acl(s->lost, 30);
    const struct receipt old = receipt_of(s->lost, 3);
    bar(s->lost, 3);
    const struct receipt receipt = receipt_of(s->lost, 1);
    struct group_peer peer = site(s->lost, 1);
    struct rig *rig = restore(s);
    for (int i = 0; i < PATIENCE_S; i++) {
        assert_int_equal(receipts_check(rig->core, &peer, &rig_g1(rig)->record.config.identity,
                                        (struct bytes){receipt.data, receipt.len}),
                         RECEIPT_WAIT);
        rig_pass(rig, 1000);
    }
    assert_int_equal(rig->applied[CMD_RECEIPT_MERGED], 1);
    assert_false(is_served(rig, 3, &old));
    assert_true(ledger_of(rig).is_unconfirmed);
}

static void a_receipt_never_lowers_the_mode(void **state)
{
    struct scene *s = *state;
    configure(s->backup, GROUP_MODE_ENCRYPT, "192.168.0.0/16");
    bar(s->lost, 3);
    const struct receipt receipt = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 1, &receipt));
    assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_ENCRYPT);
}

static void a_receipt_with_any_bit_changed_counts_as_none(void **state)
{
    struct scene *s = *state;
    configure(s->lost, GROUP_MODE_ENCRYPT, "172.16.0.0/12");
    struct receipt receipt = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    for (size_t bit = 0; bit < 8 * receipt.len; bit++) {
        receipt.data[bit / 8] ^= 1U << bit % 8;
        assert_true(is_served(rig, 1, &receipt));
        receipt.data[bit / 8] ^= 1U << bit % 8;
    }
    assert_true(ledger_of(rig).is_unconfirmed);
    assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_RECEIVE_ONLY);
}

static void the_handover_starts_again_when_the_first_current_agent_arrives(void **state)
{
    struct scene *s = *state;
    const struct receipt old = receipt_of(s->lost, 3);
    bar(s->lost, 3);
    const struct receipt current = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 3, &old));
    rig_pass(rig, 60000);
    assert_int_equal(handover_left_ms(rig->core, rig_g1(rig)), 0);
    assert_true(is_served(rig, 1, &current));
    assert_true(handover_left_ms(rig->core, rig_g1(rig)) > 15000);
    assert_false(is_served(rig, 3, &old));
}

static void after_forgotten_withdrawals_only_a_recent_receipt_admits(void **state)
{
    struct scene *s = *state;
    const struct receipt removed = receipt_of(s->lost, 3), offline = receipt_of(s->lost, 4);
    bar(s->lost, 3);
    const struct receipt second = receipt_of(s->lost, 2);
    for (int n = 0; n < LEDGER_WITHDRAWAL_MAX; n++)
        bar(s->lost, (uint8_t)(100 + n));
    const struct receipt first = receipt_of(s->lost, 1), fifth = receipt_of(s->lost, 5);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 1, &first));
    assert_true(is_served(rig, 2, &second));
    bar(rig, 5); /* An operator's bar replaces that of the gap. */
    assert_false(is_served(rig, 5, &fifth));
    assert_false(is_served(rig, 3, &removed));
    assert_false(is_served(rig, 3, &first)); /* A receipt speaks only for its owner. */
    assert_false(is_served(rig, 4, &offline));
    assert_true(ledger_of(rig).is_unconfirmed);

    struct command accept = {.type = CMD_GROUP_ACCEPTED, .u.group_accepted = {rig_g1(rig)->record.id, false}};
    apply(rig, accept);
    assert_false(ledger_of(rig).is_unconfirmed);
    assert_false(is_served(rig, 4, &offline));
    accept.u.group_accepted.readmit = true;
    apply(rig, accept);
    assert_true(is_served(rig, 4, &offline));
    assert_false(is_served(rig, 100, &no_receipt));
}

static void a_receipt_of_an_uninformed_restore_hides_no_gap(void **state)
{
    struct scene *s = *state;
    struct scene first = {s->lost, new_cluster(CLUSTER_LEVEL)};
    bar(s->lost, 3);
    for (int n = 0; n < LEDGER_WITHDRAWAL_MAX; n++)
        bar(s->lost, (uint8_t)(100 + n));
    const struct receipt current = receipt_of(s->lost, 1);
    restore(&first);
    first.backup->state.cluster.cluster_id[0] ^= 2;
    bar(first.backup, 99);
    struct receipt uninformed;
    const struct identity removed = site(first.backup, 3).identity;
    assert_ok(receipt_body_seal(&uninformed, first.backup->core, rig_g1(first.backup), &removed));
    rig_free(first.backup);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 3, &uninformed));
    assert_false(is_served(rig, 99, &no_receipt));
    assert_true(is_served(rig, 1, &current));
    assert_false(is_served(rig, 3, &uninformed));
}

static void a_new_key_at_its_address_does_not_readmit_a_router_with_a_shared_key(void **state)
{
    struct scene *s = *state;
    struct rig *lost = s->lost;
    const struct group_peer peer = site(lost, 3);
    bar(lost, 3);
    apply(lost, (struct command){
                    .type = CMD_PEER_BARRED,
                    .u.peer_barred = {{rig_g1(lost)->record.id, peer.identity, "test"}, .lifts = true}});
    lost->psks[0].peer = (struct prefix){peer.endpoint.addr, 32};
    rig_reload(lost);
    struct rig_member *m = malloc(sizeof(*m));
    member_register(lost, m, 14, 3);
    member_close(m);
    free(m);
    const struct receipt current = receipt_of(lost, 3);
    struct rig *rig = restore(s);
    assert_false(is_served(rig, 3, &current));
}

static void an_address_whose_key_was_replaced_does_not_fall_back_to_a_shared_key(void **state)
{
    struct scene *s = *state;
    for (int i = 0; i < 2; i++) {
        struct rig *rig = i == 0 ? s->backup : s->lost;
        rig->psks[0].peer = (struct prefix){site(rig, 3).endpoint.addr, 32};
        rig_reload(rig);
    }
    rig_pass(s->lost, 1000);
    assert_ok(secret_set(&s->lost->psks[0].secret, bytes_of_text("another long random secret")));
    rig_reload(s->lost);
    const struct receipt current = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 1, &current));
    assert_false(is_served(rig, 3, &no_receipt));
}

static void put_branch(struct rig *rig, uint8_t n, uint32_t group_id)
{
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    const struct identity identity = site(rig, n).identity;
    struct branch_edit edit = {};
    if (!ks_branch_find(&rig->state, &identity, &edit.branch))
        edit.branch =
            (struct branch_record){.identity = identity, .credential = BRANCH_PSK, .group_count = 1};
    edit.branch.groups[0] = group_id;
    branch_edit_encode(&w, &edit);
    apply(rig, (struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)});
}

static void a_branch_that_holds_no_keys_stays_out_of_a_group_that_it_lost(void **state)
{
    struct scene *s = *state;
    struct group_config other = rig_g1(s->lost)->record.config;
    strcpy(other.name, "G2");
    other.identity = identity_from_number(4444);
    put_branch(s->backup, 9, rig_g1(s->backup)->record.id);
    put_branch(s->lost, 9, rig_g1(s->lost)->record.id);
    apply_directly(s->lost, (struct command){.type = CMD_GROUP_SET, .u.group_set.config = &other});
    put_branch(s->lost, 9, ks_state_group_by_name(&s->lost->state, "G2")->record.id);
    const struct receipt current = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 9, &no_receipt));
    assert_true(is_served(rig, 1, &current));
    assert_false(is_served(rig, 9, &no_receipt));
}

/* ---- Certificates that have never registered. That of site n has the mark n. ---- */

static struct pki_cert company, partner;

/* The CRL revokes the marks from 100 on. */
static void trust(struct rig *rig, const struct pki_cert *ca, uint8_t revoked_count)
{
    uint8_t marks[UINT8_MAX * CRL_MARK_LEN];
    struct writer w = writer_over(marks, sizeof(marks));
    struct crl_index index = {};
    for (unsigned i = 0; i < revoked_count; i++)
        write_u64(&w, 100 + i);
    assert_ok(crl_index_put(&index, &(struct crl_summary){.marks = writer_bytes(&w)}, 0));
    struct command set = {.type = CMD_ANCHOR_SET};
    set.u.anchor_set.anchor = (struct anchor_record){
        .cert = {ca->der, ca->len}, .crl = {index.data, index.len}, .crl_digest = {revoked_count}};
    set.u.anchor_set.anchor.facts.ca_id = x509_ca_id_of((struct bytes){ca->der, ca->len});
    snprintf(set.u.anchor_set.anchor.name, ANCHOR_NAME_MAX, "%s", ca == &company ? "company" : "partner");
    apply_directly(rig, set);
    crl_index_close(&index);
    rig_pass(rig, 2000);
}

static int setup_with_anchors(void **state)
{
    setup(state);
    struct scene *s = *state;
    pki_make_ca(&company, NULL, "company");
    pki_make_ca(&partner, NULL, "partner");
    for (int i = 0; i < 2; i++) {
        trust(i == 0 ? s->backup : s->lost, &company, 1);
        trust(i == 0 ? s->backup : s->lost, &partner, 0);
    }
    return 0;
}

static int teardown_with_anchors(void **state)
{
    pki_close(&company);
    pki_close(&partner);
    return teardown(state);
}

static bool is_certificate_served(struct rig *rig, uint8_t n, const struct receipt *receipt)
{
    struct group_peer peer = site(rig, n);
    peer.proof = PROOF_CERT;
    peer.proof_tag = ks_claim_tag(&rig->state, PROOF_CERT, &peer.endpoint.addr);
    peer.certificate.mark = n;
    return is_peer_served(rig, peer, receipt);
}

static void with_an_outdated_crl_only_a_recent_receipt_admits_a_certificate(void **state)
{
    struct scene *s = *state;
    const struct receipt old = receipt_of(s->lost, 2);
    trust(s->lost, &company, 2);
    trust(s->lost, &company, 3);
    const struct receipt current = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_certificate_served(rig, 102, &no_receipt));
    const uint32_t generation = rig_g1(rig)->record.generation;
    assert_true(is_certificate_served(rig, 1, &current));
    assert_true(rig_g1(rig)->record.generation > generation);
    assert_false(is_certificate_served(rig, 102, &no_receipt));
    assert_false(is_certificate_served(rig, 2, &old));
    assert_true(is_served(rig, 4, &no_receipt));
    trust(rig, &company, 2);
    assert_false(is_certificate_served(rig, 102, &no_receipt));
    trust(rig, &company, 3);
    assert_true(is_certificate_served(rig, 2, &old));
}

static void a_crl_that_is_loaded_before_the_first_receipt_costs_nothing(void **state)
{
    struct scene *s = *state;
    trust(s->lost, &company, 2);
    const struct receipt current = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    trust(rig, &company, 2);
    rig_pass(rig, 600000);
    const uint32_t generation = rig_g1(rig)->record.generation;
    assert_true(is_certificate_served(rig, 1, &current));
    assert_true(is_certificate_served(rig, 9, &no_receipt));
    assert_int_equal(rig_g1(rig)->record.generation, generation);
}

static void only_readmit_accepts_an_outdated_crl(void **state)
{
    struct scene *s = *state;
    trust(s->lost, &company, 2);
    const struct receipt current = receipt_of(s->lost, 1), second = receipt_of(s->lost, 2);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 1, &current));
    for (int readmit = 0; readmit < 2; readmit++) {
        apply(rig, (struct command){.type = CMD_GROUP_ACCEPTED,
                                    .u.group_accepted = {rig_g1(rig)->record.id, readmit}});
        assert_true(is_served(rig, 2, &second));
        assert_int_equal(is_certificate_served(rig, 9, &no_receipt), readmit);
    }
}

static void a_deleted_anchor_is_deleted_again_unless_it_came_back(void **state)
{
    struct scene *s = *state;
    apply_directly(s->lost, (struct command){.type = CMD_ANCHOR_DELETE, .u.anchor_delete.name = "company"});
    apply_directly(s->lost, (struct command){.type = CMD_ANCHOR_DELETE, .u.anchor_delete.name = "partner"});
    trust(s->lost, &partner, 0);
    const struct receipt current = receipt_of(s->lost, 1);
    struct rig *rig = restore(s);
    assert_true(is_served(rig, 1, &current));
    assert_int_equal(rig->state.anchor_count, 1);
    assert_string_equal(rig->state.anchors[0]->record.name, "partner");
}

/* ---- The union of two ACLs, compared with a first match for every packet of a small space ---- */

static struct selector draw_entry(void)
{
    struct selector entry = {.protocol = (uint8_t)seeded_below(3), .deny = seeded_below(3) == 0};
    for (int side = 0; side < 2; side++) {
        const struct addr addr = addr_v4((uint8_t)(seeded_below(4) << 6), 0, 0, 0);
        *(side == 0 ? &entry.src : &entry.dst) = ks_psk_prefix(&addr, (unsigned)seeded_below(3));
    }
    return entry;
}

static bool encrypts(const struct selector *acl, size_t count, unsigned src, unsigned dst, unsigned protocol)
{
    for (const struct selector *e = acl; e < acl + count; e++)
        if ((src ^ e->src.addr.bytes[0]) >> (8 - e->src.bits) == 0 &&
            (dst ^ e->dst.addr.bytes[0]) >> (8 - e->dst.bits) == 0 &&
            (e->protocol == 0 || e->protocol == protocol))
            return !e->deny;
    return false;
}

static void the_union_encrypts_exactly_what_either_acl_does(void **)
{
    enum { ENTRY_MAX = 6, PACKET_COUNT = 4 * 4 * 3 };
    for (int round = 0; round < 3000; round++) {
        struct selector a[ENTRY_MAX], b[ENTRY_MAX], both[POLICY_SELECTOR_MAX];
        const size_t a_count = 1 + seeded_below(ENTRY_MAX), b_count = 1 + seeded_below(ENTRY_MAX);
        for (size_t i = 0; i < ENTRY_MAX; i++) {
            a[i] = draw_entry();
            b[i] = draw_entry();
        }
        const size_t count =
            coverage_union(both, (struct coverage_acl){a, a_count}, (struct coverage_acl){b, b_count});
        for (unsigned packet = 0; packet < PACKET_COUNT; packet++) {
            const unsigned src = packet % 4 << 6, dst = packet / 4 % 4 << 6, protocol = 1 + packet / 16;
            const bool expected =
                encrypts(a, a_count, src, dst, protocol) || encrypts(b, b_count, src, dst, protocol);
            seeded_check(encrypts(both, count, src, dst, protocol) == expected, "round %d", round);
        }
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define ANCHOR_TEST(name) cmocka_unit_test_setup_teardown(name, setup_with_anchors, teardown_with_anchors)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_receipt_brings_back_the_mode_the_acl_and_the_bars),
        cmocka_unit_test_setup_teardown(the_bars_from_before_the_upgrade_are_in_the_receipts,
                                        setup_previous_release, teardown),
        TEST(a_replaced_key_of_the_policy_is_deleted),
        TEST(a_barred_router_gets_no_receipt),
        TEST(an_old_receipt_does_not_undo_a_later_decision),
        TEST(shrinking_the_acl_of_the_backup_drops_no_later_entry),
        TEST(a_group_that_is_created_again_gets_its_mode_and_bars),
        TEST(the_bars_are_merged_even_if_the_acls_cannot_be),
        TEST(a_receipt_never_lowers_the_mode),
        TEST(a_receipt_with_any_bit_changed_counts_as_none),
        TEST(the_handover_starts_again_when_the_first_current_agent_arrives),
        TEST(after_forgotten_withdrawals_only_a_recent_receipt_admits),
        TEST(a_receipt_of_an_uninformed_restore_hides_no_gap),
        TEST(a_new_key_at_its_address_does_not_readmit_a_router_with_a_shared_key),
        TEST(an_address_whose_key_was_replaced_does_not_fall_back_to_a_shared_key),
        TEST(a_branch_that_holds_no_keys_stays_out_of_a_group_that_it_lost),
        ANCHOR_TEST(with_an_outdated_crl_only_a_recent_receipt_admits_a_certificate),
        ANCHOR_TEST(a_crl_that_is_loaded_before_the_first_receipt_costs_nothing),
        ANCHOR_TEST(only_readmit_accepts_an_outdated_crl),
        ANCHOR_TEST(a_deleted_anchor_is_deleted_again_unless_it_came_back),
        cmocka_unit_test_setup(the_union_encrypts_exactly_what_either_acl_does, seeded_setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

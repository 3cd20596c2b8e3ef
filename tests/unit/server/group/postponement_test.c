/* postponement_test.c - a precautionary reset waits while members cannot register, and a revocation does not.
 * The agents authenticate with certificates, and must not lose traffic. */
#include "cluster/cluster_status.h"
#include "server/group/group_internal.h"
#include "tests/lib/pki.h"
#include "tests/unit/server/group/network.h"

enum { KEK_LIFETIME_S = 600, TEK_LIFETIME_S = 300, KEK_LIFETIME_MS = 1000 * KEK_LIFETIME_S };
enum fault { EXPIRED, NOT_YET_VALID, MISSING, REVOKED, NO_IKEV1, FAULT_COUNT };
enum precaution { LOST_REGISTRATIONS, REBOOT_WITH_GCM, CHANGE_TO_GCM, LONGER_SENDER_IDS, PRECAUTION_COUNT };

static struct pki_cert ca, server_cert;

static void install_certificate(struct rig *rig, long from_s, long until_s)
{
    pki_close(&server_cert);
    pki_make(&server_cert, &ca,
             &(struct pki_plan){.subject = "server",
                                .key = "P-256",
                                .names = "IP:10.1.11.2",
                                .from_s = from_s,
                                .until_s = until_s});
    x509_own_free(rig->config.own);
    rig->config.own = pki_own(&server_cert, NULL);
}

static void publish_crl(struct rig *rig, struct pki_crl_plan plan)
{
    static struct config_anchor configured;
    static uint8_t *der;
    OPENSSL_free(der);
    struct anchor_record anchor =
        (struct anchor_record){.name = "ca", .cert = pki_der(&ca), .crl = pki_issue_crl(&ca, plan, &der)};
    assert_ok(hash_parts(HASH_SHA256, &anchor.cert, 1, anchor.fingerprint));
    assert_ok(hash_parts(HASH_SHA256, &anchor.crl, 1, anchor.crl_digest));
    configured.record = anchor;
    rig->config.anchors = &configured;
    rig->config.anchor_count = 1;
    rig_reload(rig);
    assert_memory_equal(rig->state.anchors[0]->record.crl_digest, anchor.crl_digest, ANCHOR_DIGEST_LEN);
}

static void use_gcm(struct rig *rig, uint16_t sid_bits)
{
    rig->groups[0].suite = (struct esp_suite){.transform = ESP_AES_GCM_16, .key_bits = 256};
    rig->groups[0].sid_bits = sid_bits;
    rig_reload(rig);
}

static void ask(struct rig *rig, enum key_request kind)
{
    struct command command = {
        .type = CMD_KEYS_ASKED, .time_ms = rig_wall(rig), .u.keys_asked = {.group_id = 1, .kind = kind}};
    rig_apply(rig, &command, NULL, NULL);
}

static struct network *open_certified(bool gcm)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    pki_make_ca(&ca, NULL, "ca");
    install_certificate(n->rig, 0, 0);
    n->rig->groups[0].kek_lifetime_s = KEK_LIFETIME_S;
    n->rig->groups[0].tek_lifetime_s = TEK_LIFETIME_S;
    publish_crl(n->rig, (struct pki_crl_plan){.number = 1});
    if (gcm)
        use_gcm(n->rig, 8);
    ask(n->rig, REQUEST_RESET_NOW); /* The new keys have the short lifetimes. */
    rig_pass(n->rig, DEADLINE_MS);
    for (struct test_site *site = n->sites; site < n->sites + AGENTS; site++) {
        struct pki_cert cert;
        char address[ADDR_TEXT_MAX], name[ADDR_TEXT_MAX + 3];
        snprintf(name, sizeof(name), "IP:%s", addr_format(&site->config.local.addr, address));
        pki_make_end(&cert, &ca, "P-256", name);
        secret_close(&site->config.psk);
        site->config.own = pki_own(&cert, NULL);
        site->config.trust = pki_trust(&ca);
        pki_close(&cert);
    }
    events_mark();
    return network_start(n);
}

static void close_certified(struct network *n)
{
    for (size_t i = 0; i < AGENTS; i++) {
        x509_own_free(n->sites[i].config.own);
        x509_trust_free(n->sites[i].config.trust);
    }
    x509_own_free(n->rig->config.own);
    network_close(n);
    pki_close(&ca);
}

static void break_registration(struct rig *rig, enum fault fault)
{
    if (fault == EXPIRED)
        install_certificate(rig, -2L * PKI_DAY_S, -PKI_DAY_S);
    if (fault == NOT_YET_VALID)
        install_certificate(rig, PKI_DAY_S, 2L * PKI_DAY_S);
    if (fault == REVOKED)
        publish_crl(rig, (struct pki_crl_plan){.number = 2, .revoked = &server_cert});
    if (fault == MISSING) {
        x509_own_free(rig->config.own);
        rig->config.own = NULL;
    }
    rig->config.ikev1_disabled = fault == NO_IKEV1;
    rig_reload(rig);
}

static void reboot(struct rig *rig)
{
    struct command command = {
        .type = CMD_ROLLBACK_SUSPECTED, .time_ms = rig_wall(rig), .u.rollback_suspected.unknown_s = 60};
    rig_kill_core(rig);
    rig_open_core(rig);
    rig_apply(rig, &command, NULL, NULL);
    core_ready(rig->core, true);
}

static void lose_registrations(struct rig *rig)
{
    struct command command = {.type = CMD_HOLDERS_UNKNOWN, .time_ms = rig_wall(rig)};
    command.u.holders_unknown.since_ms = command.time_ms + 1; /* No withdrawal was missed. */
    rig_apply(rig, &command, NULL, NULL);
}

static void a_precaution_waits_for_the_repair_while_rekeys_continue(void **state)
{
    (void)state;
    for (unsigned i = 0; i < NO_IKEV1 * PRECAUTION_COUNT; i++) {
        enum precaution precaution = i % PRECAUTION_COUNT;
        struct network *n = open_certified(precaution == REBOOT_WITH_GCM || precaution == LONGER_SENDER_IDS);
        struct rig *rig = n->rig;
        break_registration(rig, i / PRECAUTION_COUNT);
        if (precaution == LOST_REGISTRATIONS)
            lose_registrations(rig);
        else if (precaution == REBOOT_WITH_GCM)
            reboot(rig);
        else
            use_gcm(rig, 12);
        run(n, KEK_LIFETIME_MS);
        reboot(rig);
        ask(rig, REQUEST_REPLACE);
        run(n, DEADLINE_MS);
        assert_false(timeline_has_request(rig_g1(rig), REQUEST_REPLACE));
        uint32_t seq = rig_g1(rig)->record.seq;
        run(n, KEK_LIFETIME_MS);
        assert_in_range(rig_g1(rig)->record.seq - seq, 2, 8); /* only renewals */
        assert_int_equal(events_since(KS_GROUP_RESET), 0);
        assert_int_equal(rig_g1(rig)->keys.reset_obstacle, OBSTACLE_CERTIFICATE);
        assert_int_equal(events_since(KS_RESET_POSTPONED), 1);
        install_certificate(rig, 0, 0);
        rig_reload(rig);
        run(n, DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 1);
        assert_int_equal(rig_g1(rig)->keys.reset_obstacle, OBSTACLE_NONE);
        assert_int_equal(tek_table_out(&n->sites[0].agent.keys.teks)->tek.suite.transform,
                         rig->groups[0].suite.transform);
        close_certified(n);
    }
}

static void a_revocation_is_never_postponed(void **state)
{
    (void)state;
    for (enum fault fault = 0; fault < FAULT_COUNT; fault++) {
        struct network *n = open_certified(false);
        break_registration(n->rig, fault);
        use_gcm(n->rig, 8);
        run(n, FAST_MS);
        assert_int_equal(events_since(KS_RESET_POSTPONED), 1);
        remove_site(n, 0);
        for (int i = 0; i < DEADLINE_MS / TICK_MS; i++)
            tick(n);
        assert_false(shares_a_key(n, &n->sites[0]));
        close_certified(n);
    }
}

static void only_a_withdrawal_resets_a_group_with_unknown_holders(void **state)
{
    (void)state;
    struct network *n = open_certified(false);
    struct rig *rig = n->rig;
    publish_crl(rig, (struct pki_crl_plan){.number = 2, .others = 3});
    reboot(rig);
    publish_crl(rig, (struct pki_crl_plan){.number = 3, .others = 3});
    publish_crl(rig, (struct pki_crl_plan){.number = 4, .others = 2});
    rig->groups[0].protocol = GROUP_PROTOCOL_BOTH;
    rig->groups[0].router_certificates = true;
    rig_reload(rig);
    run(n, DEADLINE_MS);
    assert_int_equal(events_since(KS_GROUP_RESET), 0);
    publish_crl(rig, (struct pki_crl_plan){.number = 5, .others = 3});
    run(n, FAST_MS);
    assert_int_equal(events_since(KS_GROUP_RESET), 1);
    close_certified(n);
}

/* The server reboots, and stays cut off from the agents for this long. */
static struct network *reboot_without_wan(uint64_t ms)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    use_gcm(n->rig, 8);
    ask(n->rig, REQUEST_RESET_NOW);
    rig_pass(n->rig, DEADLINE_MS);
    network_start(n);
    for (size_t i = 0; i < AGENTS; i++)
        n->sites[i].offline = true;
    events_mark();
    reboot(n->rig);
    run(n, ms);
    assert_null(core_engine_fault(n->rig->core));
    return n;
}

static void no_traffic_is_lost_if_the_wan_returns_after_the_server(void **state)
{
    (void)state;
    for (uint64_t ms = 25000; ms < 600000; ms += 93000) {
        struct network *n = reboot_without_wan(ms);
        for (size_t i = 0; i < AGENTS; i++)
            n->sites[i].offline = false;
        run(n, DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 1);
        for (size_t i = 0; i < AGENTS; i++)
            assert_non_null(timeline_record(&rig_g1(n->rig)->record, n->sites[i].agent.keys.teks.out_spi));
        network_close(n);
    }
}

static void a_registration_a_removal_or_time_ends_the_wait_for_the_wan(void **state)
{
    (void)state;
    enum { REGISTRATION, REMOVAL, TIME, CAUSE_COUNT };
    for (int cause = 0; cause < CAUSE_COUNT; cause++) {
        struct network *n = reboot_without_wan(cause == TIME ? 590000 : DEADLINE_MS);
        struct test_site *site = &n->sites[0];
        assert_int_equal(events_since(KS_GROUP_RESET), 0);
        if (cause == REGISTRATION) {
            agent_close(&site->agent);
            agent_init(&site->agent, &site->config, &n->rig->rng, accept_policy);
            site->offline = false;
            step(n->rig, site, (struct agent_event){.kind = AGENT_EVENT_START});
        } else if (cause == REMOVAL) {
            remove_site(n, 0);
        }
        for (int i = 0; i < 60000 / TICK_MS; i++)
            tick(n);
        assert_int_equal(events_since(KS_GROUP_RESET), 1);
        network_close(n);
    }
}

static void only_the_reset_for_unknown_holders_waits_for_a_partition(void **state)
{
    (void)state;
    for (unsigned is_stale = 0; is_stale <= 1; is_stale++) {
        struct network *n = open_certified(false);
        struct ks_member *member = map_next(&rig_g1(n->rig)->members, &(size_t){0});
        member->record.key.replaced = is_stale;
        lose_registrations(n->rig);
        n->rig->contact = CONTACT_SPLIT;
        run(n, KEK_LIFETIME_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), is_stale);
        assert_int_equal(events_since(KS_RESET_POSTPONED), !is_stale);
        n->rig->contact = CONTACT_WHOLE;
        run(n, DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 1);
        close_certified(n);
    }
}

static struct peer_verdict peer = {.id = {0x55}, .source = VERDICT_RECEIVED};

static const struct peer_verdict *find_peer(void *context, const uint8_t id[NODE_ID_LEN])
{
    (void)context;
    return id[0] == peer.id[0] ? &peer : NULL;
}

static void the_server_that_registered_a_member_decides_while_it_serves(void **state)
{
    (void)state;
    enum { LOCAL_FAULT = 1, PEER_FAULT = 2, PEER_SILENT = 4, WITNESS = 8, AT_PEER = 16, CASES = 32 };
    struct network *n = open_certified(false);
    struct rig *rig = n->rig;
    struct ks_member *member;
    rig->core->ports.peer_verdict = find_peer;
    memcpy(rig->state.nodes[rig->state.node_count++].id, peer.id, NODE_ID_LEN);
    for (unsigned i = 0; i < CASES; i++) {
        rig->config.ikev1_disabled = i & LOCAL_FAULT;
        peer.verdict.obstacles =
            (i & PEER_FAULT ? OBSTACLE_BIT(CERTIFICATE) : 0) | (i & WITNESS ? OBSTACLE_BIT(NOT_SERVING) : 0);
        peer.made_ms = rig->core->now_ms - (i & PEER_SILENT ? VERDICT_FRESH_MS : 0);
        for (size_t at = 0; (member = map_next(&rig_g1(rig)->members, &at)) != NULL;)
            memcpy(member->record.key_server, i & AT_PEER ? peer.id : rig->node_id, NODE_ID_LEN);
        bool peer_decides = (i & (AT_PEER | PEER_SILENT | WITNESS)) == AT_PEER;
        assert_int_equal(postponement_find_obstacle(rig->core, rig_g1(rig)) != OBSTACLE_NONE,
                         (i & (peer_decides ? PEER_FAULT : LOCAL_FAULT)) != 0);
    }
    close_certified(n);
}

static void an_absent_server_keeps_its_obstacle_for_a_limited_time(void **state)
{
    (void)state;
    enum { TIMEOUT, REPAIR, REMOVAL, ENDINGS };
    for (unsigned ending = 0; ending < ENDINGS; ending++) {
        struct network *n = open_certified(false);
        struct rig *rig = n->rig;
        struct ks_member *member;
        rig->core->ports.peer_verdict = find_peer;
        memcpy(rig->state.nodes[rig->state.node_count++].id, peer.id, NODE_ID_LEN);
        for (size_t at = 0; (member = map_next(&rig_g1(rig)->members, &at)) != NULL;)
            memcpy(member->record.key_server, peer.id, NODE_ID_LEN);
        peer.verdict.obstacles = OBSTACLE_BIT(CERTIFICATE);
        peer.made_ms = rig->core->now_ms;
        use_gcm(rig, 8);
        run(n, POSTPONEMENT_ABSENCE_MS / 4);
        peer.verdict.obstacles = OBSTACLE_BIT(NOT_SERVING); /* It is starting. */
        peer.made_ms = rig->core->now_ms;
        run(n, FAST_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 0);
        if (ending == REPAIR) {
            peer.verdict.obstacles = 0;
            peer.made_ms = rig->core->now_ms;
        }
        rig->state.node_count -= ending == REMOVAL;
        run(n, ending == TIMEOUT ? POSTPONEMENT_ABSENCE_MS : DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 1);
        close_certified(n);
    }
}

static void a_new_ca_is_a_withdrawal_only_if_its_crl_may_apply_to_another_anchor(void **state)
{
    (void)state;
    enum { SECOND_CA = 1, REVOKES = 2, CASES = 4 };
    for (unsigned i = 0; i < CASES; i++) {
        struct network *n = network_start(network_new(CLUSTER_LEVEL));
        struct config_anchor anchors[2] = {{.record.name = "a"}, {.record.name = "b"}};
        struct pki_cert cas[2];
        uint8_t *crls[2];
        for (size_t k = 0; k < 2; k++) {
            struct anchor_record *r = &anchors[k].record;
            pki_make_ca(&cas[k], NULL, r->name);
            r->cert = pki_der(&cas[k]);
            r->crl =
                pki_issue_crl(&cas[k], (struct pki_crl_plan){.number = 1, .others = i & REVOKES}, &crls[k]);
            assert_ok(hash_parts(HASH_SHA256, &r->cert, 1, r->fingerprint));
            assert_ok(hash_parts(HASH_SHA256, &r->crl, 1, r->crl_digest));
        }
        reboot(n->rig);
        events_mark();
        n->rig->config.anchors = anchors;
        n->rig->config.anchor_count = i & SECOND_CA ? 2 : 1;
        rig_reload(n->rig);
        run(n, DEADLINE_MS);
        assert_int_equal(n->rig->state.anchor_count, n->rig->config.anchor_count);
        assert_int_equal(events_since(KS_GROUP_RESET), i == (SECOND_CA | REVOKES));
        network_close(n);
        for (size_t k = 0; k < 2; k++) {
            pki_close(&cas[k]);
            OPENSSL_free(crls[k]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_precaution_waits_for_the_repair_while_rekeys_continue),
        cmocka_unit_test(a_revocation_is_never_postponed),
        cmocka_unit_test(only_a_withdrawal_resets_a_group_with_unknown_holders),
        cmocka_unit_test(no_traffic_is_lost_if_the_wan_returns_after_the_server),
        cmocka_unit_test(a_registration_a_removal_or_time_ends_the_wait_for_the_wan),
        cmocka_unit_test(the_server_that_registered_a_member_decides_while_it_serves),
        cmocka_unit_test(only_the_reset_for_unknown_holders_waits_for_a_partition),
        cmocka_unit_test(an_absent_server_keeps_its_obstacle_for_a_limited_time),
        cmocka_unit_test(a_new_ca_is_a_withdrawal_only_if_its_crl_may_apply_to_another_anchor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

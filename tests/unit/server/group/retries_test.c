/* A member's counts of retries, acknowledgements and misses agree with what crossed the wire. */
#include "tests/unit/server/group/network.h"

enum { REKEY_MS_MAX = 100000 };

/* Runs one rekey. Site i loses the first losses[i] datagrams, and copies[i] counts those of the first one's length,
 * which excludes liveness hints. */
static void rekey(struct network *n, const unsigned losses[AGENTS], unsigned copies[AGENTS])
{
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct agent_event event = {.kind = AGENT_EVENT_DATAGRAM, .from = n->rig->config.listen};
    const struct ks_group *group = rig_g1(n->rig);
    uint32_t seq = group->record.seq;
    size_t rekey_len[AGENTS] = {0};
    assert_ok(rig_rekey(n->rig));
    for (uint64_t passed_ms = 0; group->record.seq == seq || group->pushing; passed_ms += TICK_MS) {
        assert_true(passed_ms < REKEY_MS_MAX);
        rig_pass(n->rig, TICK_MS);
        for (size_t i = 0; i < AGENTS; i++)
            while (rig_out(n->rig, &n->sites[i].config.local, buffer, &event.datagram)) {
                if (rekey_len[i] == 0)
                    rekey_len[i] = event.datagram.len;
                copies[i] += event.datagram.len == rekey_len[i];
                if (copies[i] > losses[i])
                    step(n->rig, &n->sites[i], event);
            }
    }
}

static void check_retries(bool gikev2)
{
    static const unsigned losses[AGENTS] = {0, 1, 2, UINT8_MAX};
    unsigned copies[AGENTS] = {0};
    struct network *n = network_new(CLUSTER_LEVEL);
    n->rig->groups[0].protocol = gikev2 ? GROUP_PROTOCOL_GIKEV2 : GROUP_PROTOCOL_GDOI;
    rig_reload(n->rig);
    rig_pass(n->rig, DEADLINE_MS);
    for (size_t i = 0; i < AGENTS; i++)
        n->sites[i].config.gikev2 = gikev2;
    rekey(network_start(n), losses, copies);
    for (size_t i = 0; i < AGENTS; i++) {
        struct identity identity = identity_from_addr(&n->sites[i].config.local.addr);
        const struct ks_member *member = ks_group_member(rig_g1(n->rig), &identity);
        bool is_silent = i == AGENTS - 1;
        assert_non_null(member);
        assert_true(is_silent ? copies[i] > 2 : copies[i] == losses[i] + 1);
        assert_int_equal(member->record.retries, copies[i] - 1);
        assert_int_equal(member->record.rekeys_sent, 1);
        assert_int_equal(member->record.acks, !is_silent);
        assert_int_equal(member->record.missed, is_silent);
    }
    network_close(n);
}

static void unicast_retransmissions_are_counted_for_each_member(void **state)
{
    (void)state;
    check_retries(false);
}

static void in_band_retransmissions_are_counted_for_each_member(void **state)
{
    (void)state;
    check_retries(true);
}

static void set_ack(struct network *n, enum kek_ack ack)
{
    n->rig->groups[0].ack = ack;
    rig_reload(n->rig);
    run(n, REKEY_MS_MAX);
}

/* RFC 8263 7.2. The last site has missed the previous rekey, and is offline throughout. */
static void a_rekey_that_changes_the_acknowledgement_is_judged_by_the_new_kek(void **state)
{
    (void)state;
    static const enum kek_ack methods[] = {KEK_ACK_NONE, KEK_ACK_SHA256, KEK_ACK_SHA512};
    static const unsigned losses[AGENTS] = {[AGENTS - 1] = UINT8_MAX};
    for (size_t pair = 0; pair < ARRAY_LEN(methods) * ARRAY_LEN(methods); pair++) {
        const enum kek_ack from = methods[pair / ARRAY_LEN(methods)], to = methods[pair % ARRAY_LEN(methods)];
        if (from == to)
            continue;
        struct network *n = network_open(CLUSTER_LEVEL);
        set_ack(n, from);
        n->sites[AGENTS - 1].offline = true;
        rekey(n, losses, (unsigned[AGENTS]){0});
        set_ack(n, to);
        for (size_t i = 0; i < AGENTS; i++) {
            const struct identity identity = identity_from_addr(&n->sites[i].config.local.addr);
            const struct member_record *member = &ks_group_member(rig_g1(n->rig), &identity)->record;
            const bool is_asked = to != KEK_ACK_NONE, is_offline = n->sites[i].offline;
            assert_int_equal(member->acked_seq[0] == rig_g1(n->rig)->record.seq, is_asked && !is_offline);
            assert_int_equal(member->missed_in_row > 0, is_asked && is_offline);
            assert_true(member->missed == 0 || is_offline);
        }
        network_close(n);
    }
}

static void a_third_party_router_inherits_nothing_from_the_agent_that_it_replaces(void **state)
{
    (void)state;
    static struct rig_member router;
    struct network *n = network_new(CLUSTER_LEVEL);
    n->sites[0].config.local.addr = addr_v4(10, 1, 14, 50);
    rekey(network_start(n), (unsigned[AGENTS]){0}, (unsigned[AGENTS]){0});
    const struct identity identity = identity_from_addr(&n->sites[0].config.local.addr);
    const struct ks_member *member = ks_group_member(rig_g1(n->rig), &identity);
    assert_true(member->report != NULL && member->record.acks == 1);
    register_router(n->rig, &router);
    assert_true(member->report == NULL && member->record.acks == 0);
    assert_int_equal(rig_g1(n->rig)->third_party_members, 1);
    network_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unicast_retransmissions_are_counted_for_each_member),
        cmocka_unit_test(in_band_retransmissions_are_counted_for_each_member),
        cmocka_unit_test(a_rekey_that_changes_the_acknowledgement_is_judged_by_the_new_kek),
        cmocka_unit_test(a_third_party_router_inherits_nothing_from_the_agent_that_it_replaces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

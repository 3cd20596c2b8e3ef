/* schedule_test.c - whatever an operator requests, it takes effect soon, and a new member can always
 * exchange traffic with a veteran that has received every rekey. The veteran is a gm-agent, which sends
 * with the last TEK whose delay has ended, or a router, which sends with the TEK that expires first until
 * shortly before it does. */
#include "cluster/keys/key_download.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_operation.h"
#include "cluster/state/ks_psk.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

enum { ROUTER_CHANGE_MS = 30000, SOON_MS = 60000 };

struct held {
    uint32_t spi;
    uint64_t activate_ms, end_ms;
};

/* The TEKs that it has received and that have not been deleted, in order of receipt. */
struct veteran {
    struct held keys[GROUP_TEK_MAX];
    size_t count;
};

static void forget(struct veteran *v, uint32_t spi)
{
    size_t kept = 0;
    for (size_t i = 0; i < v->count; i++)
        if (v->keys[i].spi != spi)
            v->keys[kept++] = v->keys[i];
    v->count = kept;
}

static void forget_expired(struct veteran *v, uint64_t now_ms)
{
    for (size_t i = v->count; i-- > 0;)
        if (v->keys[i].end_ms <= now_ms)
            forget(v, v->keys[i].spi);
}

static void receive_rekey(struct veteran *v, const struct ks *ks, const struct cmd_keys_made *made)
{
    const struct tek_record *tek = &made->rekey.tek;
    assert_false(made->is_reset); /* None of these sequences causes a group reset. */
    for (size_t i = 0; i < made->delete_count; i++)
        forget(v, made->deletes[i]);
    forget_expired(v, ks->now_ms);
    if (!made->rekey.has_tek)
        return;
    assert_true(v->count < GROUP_TEK_MAX);
    v->keys[v->count++] = (struct held){tek->spi, made->activate_ms, tek_end_ms(tek)};
}

static uint32_t agent_sends_on(const struct veteran *v, uint64_t now_ms)
{
    for (size_t i = v->count; i-- > 1;)
        if (v->keys[i].activate_ms <= now_ms)
            return v->keys[i].spi;
    return v->keys[0].spi;
}

static uint32_t router_sends_on(const struct veteran *v, uint64_t now_ms)
{
    const struct held *first = &v->keys[0];
    for (size_t i = 1; i < v->count; i++) {
        const struct held *key = &v->keys[i];
        bool first_ends = first->end_ms <= now_ms + ROUTER_CHANGE_MS;
        bool ends = key->end_ms <= now_ms + ROUTER_CHANGE_MS;
        if ((first_ends && !ends) || (first_ends == ends && key->end_ms < first->end_ms))
            first = key;
    }
    return first->spi;
}

static bool has_tek(const struct group_policy *p, uint32_t spi)
{
    for (size_t i = 0; i < p->tek_count; i++)
        if (p->teks[i].spi == spi)
            return true;
    return false;
}

/* A new member sends with its last TEK once the activation delay has ended, and until then with the
 * previous one. */
static void check_mutual_reachability(struct ks *ks, const struct veteran *v)
{
    struct group_policy p;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_ENTRIES, CONTACT_WHOLE,
                                 ks->now_ms, &p));
    if (!has_tek(&p, agent_sends_on(v, ks->now_ms)) || !has_tek(&p, router_sends_on(v, ks->now_ms)))
        fail_msg("%llu s: a registration omits a TEK that is in use",
                 (unsigned long long)(ks->now_ms - start_ms) / 1000);
    for (size_t i = p.tek_count > 1 ? p.tek_count - 2 : 0; i < p.tek_count; i++) {
        bool known = false;
        for (size_t k = 0; k < v->count; k++)
            known = known || v->keys[k].spi == p.teks[i].spi;
        assert_true(known);
    }
    group_policy_close(&p);
}

/* Advances the time in steps of a second. Every rekey is received at once. */
static void advance(struct ks *ks, struct veteran *v, uint64_t ms)
{
    for (uint64_t end_ms = ks->now_ms + ms; ks->now_ms < end_ms; ks->now_ms += 1000) {
        struct rekey_due due;
        while (is_rekey_due(ks, &due)) {
            struct cmd_keys_made made = commit_due_rekey(ks);
            receive_rekey(v, ks, &made);
            if (group_of(ks, 1)->pushing)
                finish_acked_push(ks);
        }
        forget_expired(v, ks->now_ms);
        check_mutual_reachability(ks, v);
    }
}

static struct veteran registered(struct ks *ks)
{
    const struct tek_record *tek = &group_of(ks, 1)->record.teks[0];
    ks->skip_reload_check = true;
    return (struct veteran){{{tek->spi, ks->now_ms, tek_end_ms(tek)}}, 1};
}

static void rekeys_in_a_row_drop_no_key_in_use(void **state)
{
    struct ks *ks = *state;
    struct veteran v = registered(ks);
    for (unsigned i = 0; i < 9; i++) {
        assert_ok(request_keys(ks, REQUEST_REKEY));
        advance(ks, &v, 1000 + 4000 * i);
    }
    advance(ks, &v, 2 * UINT64_C(3600000));
}

/* Of five consecutive requests, each one that produces a TEK has it active within the delay, not hours
 * later. */
static void rekeys_in_a_row_are_in_use_soon(void **state)
{
    struct ks *ks = *state;
    struct veteran v = registered(ks);
    uint32_t generation = group_of(ks, 1)->record.generation;
    for (unsigned i = 0; i < 5; i++) {
        uint32_t before = timeline_at(group_of(ks, 1), ks->now_ms).sending->spi;
        assert_ok(request_keys(ks, REQUEST_REKEY));
        advance(ks, &v, 1000);
        for (size_t k = 0; k < v.count; k++)
            assert_true(v.keys[k].activate_ms <=
                        ks->now_ms + 1000 * (uint64_t)timing_activation_s(group_of(ks, 1)));
        if (i == 4) {
            advance(ks, &v, SOON_MS);
            assert_int_not_equal(agent_sends_on(&v, ks->now_ms), before);
        }
    }
    assert_in_range(group_of(ks, 1)->record.generation, generation + 1,
                    generation + 3); /* Waiting requests are coalesced. */
}

static void set_entries(struct ks *ks, size_t count, uint8_t net)
{
    struct group_config config = group_of(ks, 1)->record.config;
    config.selector_count = count;
    for (size_t i = 0; i < count; i++)
        config.selectors[i] =
            (struct selector){.src = {addr_v4(10, net, (uint8_t)i, 0), 24}, .dst = {addr_v4(10, 0, 0, 0), 8}};
    assert_ok(set_group(ks, &config));
}

/* A message to a limited member holds 100 SATs, one for each entry and TEK. Current agents accept 256
 * entries. */
static void a_long_acl_drops_no_key_in_use(void **state)
{
    static const size_t counts[] = {51, 100, 1, 51, 128};
    struct ks *ks = *state;
    struct veteran v = registered(ks);
    for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
        set_entries(ks, counts[i], (uint8_t)i);
        advance(ks, &v, 20000);
    }
    advance(ks, &v, 2 * UINT64_C(3600000));
}

static void another_cipher_is_in_use_soon(void **state)
{
    struct ks *ks = *state;
    struct veteran v = registered(ks);
    struct group_config config = group_of(ks, 1)->record.config;
    config.suite.key_bits = 128;
    assert_ok(set_group(ks, &config));
    advance(ks, &v, SOON_MS);
    assert_int_equal(timeline_at(group_of(ks, 1), ks->now_ms).sending->suite.key_bits, 128);
    assert_int_equal(agent_sends_on(&v, ks->now_ms), timeline_at(group_of(ks, 1), ks->now_ms).sending->spi);
}

static void a_new_signing_key_is_soon_followed_by_new_keys(void **state)
{
    struct ks *ks = *state;
    struct veteran v = registered(ks);
    uint32_t before = agent_sends_on(&v, ks->now_ms);
    assert_ok(set_signing_key(ks, 2));
    advance(ks, &v, SOON_MS);
    assert_int_not_equal(agent_sends_on(&v, ks->now_ms), before);
    assert_int_equal(group_of(ks, 1)->record.kek.signing_version, 2);
}

/* With lab lifetimes, renewals leave no gap for a policy change. Each push takes two seconds. */
static void short_lifetimes_do_not_starve_a_policy_change(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config;
    config.tek_lifetime_s = 12;
    config.kek_lifetime_s = 600;
    config.retransmit_s = 1;
    config.activation_s = 2;
    config.deactivation_s = 4;
    assert_ok(set_group(ks, &config));
    ks->skip_reload_check = true;
    uint64_t pushed_ms = 0, edit_ms = ks->now_ms + 3700000; /* after the first TEK */
    unsigned edits = 0;
    while (edits < 12) { /* at every offset between two renewals */
        struct rekey_due due;
        if (group_of(ks, 1)->pushing && ks->now_ms >= pushed_ms)
            finish_acked_push(ks);
        if (is_rekey_due(ks, &due)) {
            commit_due_rekey(ks);
            pushed_ms = ks->now_ms + 2000;
        }
        if (ks->now_ms == edit_ms) {
            config.ack = config.ack == KEK_ACK_NONE ? KEK_ACK_SHA256 : KEK_ACK_NONE;
            assert_ok(set_group(ks, &config));
        }
        if (ks->now_ms == edit_ms + 12000) {
            assert_int_equal(group_of(ks, 1)->record.kek.ack, config.ack);
            edit_ms += 30500;
            edits++;
        }
        ks->now_ms += 500;
    }
}

/* Lifetimes are sent in whole seconds and are never 0, which overstates that of a TEK in its last second.
 * A member that registers then receives with that TEK, but sends with another. */
static void a_new_member_never_sends_with_an_expired_tek(void **state)
{
    static const uint32_t lifetimes_s[] = {12, 60, 300};
    struct ks *ks = *state;
    ks->skip_reload_check = true;
    struct group_config config = group_of(ks, 1)->record.config;
    config.retransmit_s = 1;
    config.activation_s = 2;
    uint64_t last_seconds = 0;
    for (size_t i = 0; i < ARRAY_LEN(lifetimes_s); i++) {
        config.tek_lifetime_s = lifetimes_s[i];
        assert_ok(set_group(ks, &config));
        for (uint64_t end_ms = ks->now_ms + 3700000; ks->now_ms < end_ms; ks->now_ms += 100) {
            const struct group_record *r = &group_of(ks, 1)->record;
            struct rekey_due due;
            struct group_policy p;
            if (group_of(ks, 1)->pushing)
                finish_acked_push(ks);
            if (is_rekey_due(ks, &due))
                commit_due_rekey(ks);
            assert_ok(key_download_build(&ks->state, group_of(ks, 1), NULL, NULL, PEER_ENTRIES, CONTACT_WHOLE,
                                         ks->now_ms, &p));
            size_t sent = p.activation_s != 0 && p.tek_count > 1 ? p.tek_count - 2 : p.tek_count - 1;
            for (size_t k = 0; k < r->tek_count; k++) {
                uint64_t left_ms = tek_end_ms(&r->teks[k]) - ks->now_ms;
                if (r->teks[k].spi == p.teks[sent].spi && left_ms < 1000)
                    fail_msg("lifetime %u: the active TEK has %llu ms left", lifetimes_s[i],
                             (unsigned long long)left_ms);
                last_seconds += has_tek(&p, r->teks[k].spi) && left_ms < 1000;
            }
            group_policy_close(&p);
        }
    }
    assert_true(last_seconds > 0);
}

/* A partitioned server gave the member the previous KEK, so it must register again. */
static void a_member_served_an_old_kek_gets_the_deletion_notice(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_PSK_SET};
    struct prefix peers;
    assert_ok(prefix_parse(&peers, "10.2.2.0/24"));
    assert_ok(
        ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peers, bytes_of_text("secret"), &c.u.psk_set.psk));
    assert_ok(apply(ks, &c));
    c.type = CMD_MEMBER_SERVED;
    c.u.member_served = (struct cmd_member_served){.group_id = 1,
                                                   .identity = member_id(7),
                                                   .endpoint = {addr_v4(10, 2, 2, 7), 848},
                                                   .has_details = true,
                                                   .seq = group_of(ks, 1)->record.seq};
    assert_ok(request_keys(ks, REQUEST_RESET));
    assert_true(commit_due_rekey(ks).is_reset);
    c.u.member_served.served_ms = ++ks->now_ms;
    assert_ok(apply(ks, &c));
    assert_false(timeline_holds_kek(group_of(ks, 1), member_of(ks, 1, 7)));
    c.u.member_served.seq = group_of(ks, 1)->record.seq;
    c.u.member_served.served_ms = ++ks->now_ms;
    assert_ok(apply(ks, &c));
    assert_true(timeline_holds_kek(group_of(ks, 1), member_of(ks, 1, 7)));
}

/* ---- Tracking requests ---- */

static err_t request_as(struct ks *ks, uint64_t operation, uint32_t seen_seq)
{
    struct command c = {.type = CMD_KEYS_ASKED,
                        .u.keys_asked = {1, REQUEST_REKEY, operation, seen_seq, false}};
    return apply(ks, &c);
}

static void a_request_is_tracked_until_all_members_acknowledge(void **state)
{
    struct ks *ks = *state;
    ks->now_ms += KEYS_SETTLE_MS;
    assert_ok(request_as(ks, 77, 0));
    const struct operation *o = ks_operation_find(&ks->state, 77);
    assert_int_equal(o->group_id, 1);
    assert_int_equal(o->seq, 0);
    assert_ok(request_as(ks, 77, 0)); /* The proposer lost its leader and repeats it. */
    assert_int_equal(group_of(ks, 1)->keys.asked, 1);
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_int_equal(o->seq, made.rekey.seq);
    assert_int_equal(o->in_use_ms, made.activate_ms);
    assert_int_equal(o->delivered_ms, 0);
    finish_acked_push(ks);
    assert_int_equal(o->delivered_ms, ks->now_ms);
}

static void a_request_can_depend_on_the_last_sequence_number(void **state)
{
    struct ks *ks = *state;
    ks->now_ms += KEYS_SETTLE_MS;
    assert_ok(request_keys(ks, REQUEST_REKEY));
    commit_due_rekey(ks);
    uint32_t seq = group_of(ks, 1)->record.seq;
    assert_err(request_as(ks, 5, seq + 1), E_STALE);
    assert_null(ks_operation_find(&ks->state, 5));
    assert_ok(request_as(ks, 5, seq));
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, keys_setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        WITH(rekeys_in_a_row_drop_no_key_in_use),
        WITH(rekeys_in_a_row_are_in_use_soon),
        WITH(a_long_acl_drops_no_key_in_use),
        WITH(another_cipher_is_in_use_soon),
        WITH(a_new_signing_key_is_soon_followed_by_new_keys),
        WITH(short_lifetimes_do_not_starve_a_policy_change),
        WITH(a_new_member_never_sends_with_an_expired_tek),
        WITH(a_member_served_an_old_kek_gets_the_deletion_notice),
        WITH(a_request_is_tracked_until_all_members_acknowledge),
        WITH(a_request_can_depend_on_the_last_sequence_number),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

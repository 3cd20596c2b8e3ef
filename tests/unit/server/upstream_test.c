/* upstream_test.c - a cluster that uses the keys of another key server: both in one process, on one clock. */
#include "cluster/keys/tek_follow.h"
#include "tests/unit/server/member.h"
#include "tests/unit/server/rig_keys.h"

#define THERE addr_v4(10, 2, 0, 9) /* both have a pre-shared key for the other's address */
#define HERE addr_v4(10, 1, 14, 7)

enum { LIFE_S = 60, STEP_MS = 50 };

struct pair {
    struct rig *here, *there;
    struct upstream_source source;
    bool cut;    /* nothing passes between the two */
    bool spoils; /* rekeys arrive with another octet */
    bool fails;  /* the next registration begins, and then they are cut off */
    size_t answers;
    err_t err;
    char why[256];
};

static struct rig *open_with(struct addr at, uint64_t seed, uint32_t life_s, uint32_t repeat_s,
                             struct upstream_source *source)
{
    struct rig *rig = rig_new();
    rig->rng = rng_seeded_init(&rig->seeded, seed);
    rig->groups[0].short_lifetimes = true;
    rig->groups[0].tek_lifetime_s = life_s;
    rig->groups[0].retransmit_s = repeat_s;
    rig->groups[0].runway = 2;
    const struct addr there = THERE;
    if (addr_equal(&at, &there))
        rig_opt_out_of_replay(&rig->groups[0]);
    rig->config.listen.addr = at;
    rig->config.upstreams = source;
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    rig_wire_clear(rig);
    return rig;
}

static struct rig *open_at(struct addr at, uint64_t seed, struct upstream_source *source)
{
    return open_with(at, seed, LIFE_S, 1, source);
}

static void carry(struct pair *p, struct rig *from, struct rig *to, struct addr sender, struct addr receiver)
{
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    struct endpoint source = {sender, GDOI_PORT}, target = {receiver, GDOI_PORT};
    while (rig_out(from, &target, buf, &datagram)) {
        p->cut |= p->fails && from == p->here && datagram.len > 18 && buf[18] == EXCHANGE_MAIN;
        if (p->cut)
            continue;
        if (p->spoils && datagram.len > 60 && buf[18] == EXCHANGE_PUSH)
            buf[datagram.len - 40] ^= 1;
        rig_in(to, &source, datagram);
        rig_settle(to);
    }
}

static void pass(struct pair *p, uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += STEP_MS) {
        for (int i = 0; i < 20 && p->here->wire_count + p->there->wire_count != 0; i++) {
            carry(p, p->here, p->there, HERE, THERE);
            carry(p, p->there, p->here, THERE, HERE);
            if (p->here->wire_count > 200)
                rig_wire_clear(p->here); /* to nobody */
        }
        rig_pass(p->here, STEP_MS);
        rig_pass(p->there, STEP_MS);
    }
}

static void on_answer(void *context, err_t err, const char *why)
{
    struct pair *p = context;
    p->answers++;
    p->err = err;
    snprintf(p->why, sizeof(p->why), "%s", why);
}

static void pair_open(struct pair *p)
{
    *p = (struct pair){
        .source = {.servers = {THERE}, .server_count = 1, .identity = identity_from_number(3333)}};
    p->here = open_at(HERE, 99, NULL);
    p->there = open_at(THERE, 7, NULL);
    p->here->config.upstreams = &p->source;
    events_mark();
}

static void pair_close(struct pair *p)
{
    rig_free(p->here);
    rig_free(p->there);
}

static void follow(struct pair *p)
{
    assert_ok(core_follow(p->here->core, "G1", on_answer, p));
    pass(p, 1500);
    if (p->err != E_OK)
        fail_msg("%s", p->why);
    assert_int_equal(p->answers, 1);
    p->answers = 0;
}

static bool ours(uint32_t spi, const struct pair *p)
{
    return tek_follow_find(rig_g1(p->here), spi) == NULL;
}

/* What members there send on is known here, and the other way round, for so long. */
static void both_sides_read_each_other(struct pair *p, uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += 500) {
        pass(p, 500);
        if (!knows(p->here, sent_on(p->there)) || !knows(p->there, sent_on(p->here)))
            fail_msg("%llu ms: a key in use is not known on the other side", (unsigned long long)gone);
    }
}

static void its_keys_are_those_of_the_others(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    follow(&p);
    pass(&p, 15000);
    assert_int_equal(sent_on(p.here), sent_on(p.there));
    both_sides_read_each_other(&p, 5 * 1000 * LIFE_S);
    assert_int_equal(events_since(KS_UPSTREAM_REFUSED), 0);
    assert_int_equal(events_since(KS_UPSTREAM_UNREACH), 0);
    assert_true(rig_metric(p.there, METRIC_ACKS) >= 4); /* each rekey was acknowledged */
    struct core_upstream now;
    assert_true(core_upstream_look(p.here->core, rig_g1(p.here), &now));
    assert_int_equal(now.state, FOLLOW_FOLLOWING);
    assert_true(now.pushed);
    pair_close(&p);
}

static void a_new_group_begins_with_theirs(void **state)
{
    (void)state;
    struct pair p = {
        .source = {.servers = {THERE}, .server_count = 1, .identity = identity_from_number(3333)}};
    p.there = open_at(THERE, 7, NULL);
    p.here = open_at(HERE, 99, &p.source);
    assert_false(rig_g1(p.here)->record.has_kek);
    pass(&p, 8000);
    assert_true(knows(p.here, sent_on(p.there)));
    assert_int_equal(rig_g1(p.here)->record.generation, rig_g1(p.here)->upstream.taken_count);
    both_sides_read_each_other(&p, 1000 * LIFE_S);
    pair_close(&p);
}

static void new_groups_start_following_together(void **state)
{
    (void)state;
    struct upstream_source sources[] = {
        {.servers = {THERE}, .server_count = 1, .identity = identity_from_number(3333)},
        {.servers = {THERE}, .server_count = 1, .identity = identity_from_number(4444)}};
    struct rig *rig = rig_new();
    rig->groups[1] = rig_group("G2", 4444);
    rig->config.group_count = 2;
    rig->config.upstreams = sources;
    core_ready(rig->core, true);
    rig_pass(rig, 500);
    assert_int_equal(core_state(rig->core)->group_count, 2);
    for (size_t i = 0; i < 2; i++)
        assert_true(tek_follow_is_on(core_state(rig->core)->groups[i]));
    rig_free(rig);
}

static void another_primary_goes_on_with_the_same_keys(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    follow(&p);
    pass(&p, 15000);
    for (int i = 0; i < 3; i++) { /* in the middle of whatever is under way */
        pass(&p, 20000 + 3350 * (uint64_t)i);
        uint32_t spi = sent_on(p.here);
        rig_kill_core(p.here);
        rig_open_core(p.here);
        core_ready(p.here->core, true);
        assert_int_equal(sent_on(p.here), spi);
        both_sides_read_each_other(&p, 500ull * LIFE_S);
    }
    pair_close(&p);
}

static void what_is_forged_is_refused_and_the_next_key_is_asked_for(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    follow(&p);
    pass(&p, 15000);
    p.spoils = true;
    both_sides_read_each_other(&p, 2000ull * LIFE_S);
    assert_true(rig_metric(p.here, METRIC_UPSTREAM_REFUSED) > 0);
    assert_true(events_since(KS_UPSTREAM_REFUSED) > 0);
    pair_close(&p);
}

static void when_they_are_gone_ours_takes_over(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    follow(&p);
    pass(&p, 15000);
    p.cut = true;
    uint64_t left_ms = tek_follow_expire_ms(rig_g1(p.here)) - rig_wall(p.here);
    pass(&p, left_ms - 15000);
    assert_int_equal(events_since(KS_UPSTREAM_UNREACH), 1);
    assert_true(tek_follow_is_on(rig_g1(p.here)));
    assert_false(ours(sent_on(p.here), &p));
    pass(&p, 14000);
    assert_int_equal(events_since(KS_UPSTREAM_LOST), 1);
    assert_false(tek_follow_is_on(rig_g1(p.here)));
    assert_true(knows(p.here, sent_on(p.here)));
    pass(&p, 5000);
    assert_true(sent_on(p.here) != 0);
    pass(&p, 70000);
    events_mark();
    p.cut = false; /* nothing by itself, but a word */
    pass(&p, 130000);
    assert_int_equal(events_since(KS_UPSTREAM_REACH), 1);
    assert_false(tek_follow_is_on(rig_g1(p.here)));
    follow(&p);
    pass(&p, 20000);
    both_sides_read_each_other(&p, 1000 * LIFE_S);
    pair_close(&p);
}

static void or_members_have_none(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    p.source.holds = true;
    follow(&p);
    pass(&p, 15000);
    p.cut = true;
    pass(&p, 2000ull * LIFE_S);
    assert_true(tek_follow_is_on(rig_g1(p.here)));
    assert_int_equal(sent_on(p.here), 0);
    p.cut = false;
    pass(&p, 42000);
    assert_true(knows(p.here, sent_on(p.there)));
    both_sides_read_each_other(&p, 1000 * LIFE_S);
    pair_close(&p);
}

static void the_cluster_leads_again_and_follows_again(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    for (int i = 0; i < 3; i++) {
        p.here->config.upstreams =
            i == 2 ? NULL : p.here->config.upstreams; /* a server whose file names nobody */
        follow(&p);
        pass(&p, 16000 + 7000 * (uint64_t)i);
        both_sides_read_each_other(&p, 10000);
        uint32_t spi = sent_on(p.here);
        assert_ok(core_lead(p.here->core, "G1", on_answer, &p));
        pass(&p, 1000);
        assert_ok(p.err);
        p.answers = 0;
        assert_int_equal(sent_on(p.here), spi); /* it lives on */
        pass(&p, 1000ull * LIFE_S / (i + 1));
        assert_true(sent_on(p.here) != 0);
    }
    assert_ok(core_lead(p.here->core, "G1", on_answer, &p));
    pass(&p, 500);
    assert_err(p.err, E_STATE);
    assert_int_equal(events_since(IKMP_MODE_FAILURE), 0); /* of rekeys that still come from there */
    pair_close(&p);
}

static void lead_replaces_the_key_that_an_evicted_member_holds(void **state)
{
    (void)state;
    for (uint64_t wait_ms = 5000; wait_ms < 100000; wait_ms += 90000) { /* during and after the reset */
        struct pair p;
        pair_open(&p);
        rig_free(p.there);
        p.there = open_with(THERE, 7, 3600, 1, NULL);
        follow(&p);
        pass(&p, 30000);
        uint32_t exposed = sent_on(p.there);
        const struct addr member = addr_v4(10, 9, 0, 1);
        const struct command evict = {
            .type = CMD_MEMBER_BARRED,
            .time_ms = rig_wall(p.here),
            .u.member_barred = {rig_g1(p.here)->record.id, identity_from_addr(&member), ""}};
        rig_apply(p.here, &evict, NULL, NULL);
        pass(&p, wait_ms);
        assert_int_equal(sent_on(p.here), exposed);
        assert_ok(core_lead(p.here->core, "G1", on_answer, &p));
        pass(&p, 90000);
        assert_int_equal(knows(p.here, exposed), p.here->state.level < PEER_SYNC_LEVEL);
        assert_true(sent_on(p.here) != 0);
        pair_close(&p);
    }
}

/* "What counts is what was there at the latest follow", and who edits the file is told so. */
static void an_edited_file_counts_from_the_next_follow_on(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    follow(&p);
    pass(&p, 5000);
    struct ksd_config edited = p.here->config;
    struct upstream_source other = p.source;
    const struct ks_group *group = rig_g1(p.here);
    assert_null(core_upstream_file(p.here->core, group));
    other.holds = true;
    edited.upstreams = &other;
    events_mark();
    core_configure(p.here->core, &edited);
    assert_true(events_since(KS_UPSTREAM_WARNING) == 1 && !group->upstream.source.holds);
    assert_non_null(core_upstream_file(p.here->core, group));
    follow(&p);
    assert_true(group->upstream.source.holds);
    assert_null(core_upstream_file(p.here->core, group));
    edited.upstreams = NULL; /* as if that ended it */
    p.here->config.upstreams = &other;
    events_mark();
    core_configure(p.here->core, &p.here->config);
    assert_int_equal(events_since(KS_UPSTREAM_WARNING), 0);
    core_configure(p.here->core, &edited);
    assert_int_equal(events_since(KS_UPSTREAM_WARNING), 1);
    pair_close(&p);
}

static void a_policy_that_cannot_be_handed_on_is_refused_first(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    p.source.identity = identity_from_number(4444);
    assert_ok(core_follow(p.here->core, "G1", on_answer, &p));
    pass(&p, 6000);
    assert_err(p.err, E_REFUSED);
    assert_non_null(strstr(p.why, "refused"));
    p.source.identity = identity_from_number(3333);
    assert_ok(prefix_parse(&p.there->groups[0].selectors[0].src, "172.16.0.0/12"));
    core_configure(p.there->core, &p.there->config);
    file_policy_set_consent(p.there->core, (struct policy_consent){.confirm = true});
    pass(&p, 3000);
    assert_ok(core_follow(p.here->core, "G1", on_answer, &p));
    pass(&p, 6000);
    assert_err(p.err, E_REFUSED);
    assert_non_null(strstr(p.why, "ACL"));
    assert_int_equal(rig_g1(p.here)->upstream.term, 0);
    p.cut = true;
    assert_ok(core_follow(p.here->core, "G1", on_answer, &p));
    pass(&p, 6000);
    assert_non_null(strstr(p.why, "no answer"));
    p.here->config.upstreams = NULL;
    assert_err(core_follow(p.here->core, "G1", on_answer, &p), E_MISSING);
    pair_close(&p);
}

/* It answers, and then no more. */
static void a_registration_that_stops_in_the_middle_changes_nothing(void **state)
{
    (void)state;
    for (size_t messages = 1; messages <= 4; messages++) {
        struct pair p;
        pair_open(&p);
        follow(&p);
        pass(&p, 15000);
        uint32_t spi = sent_on(p.here);
        size_t known = rig_g1(p.here)->upstream.taken_count;
        rig_kill_core(p.here); /* the next primary registers */
        rig_open_core(p.here);
        core_ready(p.here->core, true);
        rig_settle(p.here);
        for (size_t i = 0; i < messages; i++) {
            carry(&p, p.here, p.there, HERE, THERE);
            carry(&p, p.there, p.here, THERE, HERE);
        }
        p.cut = true;
        pass(&p, 5000);
        assert_int_equal(sent_on(p.here), spi);
        assert_int_equal(rig_g1(p.here)->upstream.taken_count, known);
        p.cut = false;
        both_sides_read_each_other(&p, 1000 * LIFE_S);
        pair_close(&p);
    }
}

/* Entries that change there while the group follows: members keep what they have. */
static void another_policy_there_is_not_taken(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    follow(&p);
    pass(&p, 15000);
    size_t known = rig_g1(p.here)->upstream.taken_count;
    assert_ok(prefix_parse(&p.there->groups[0].selectors[0].src, "172.16.0.0/12"));
    core_configure(p.there->core, &p.there->config);
    file_policy_set_consent(p.there->core, (struct policy_consent){.confirm = true});
    pass(&p, 4000);
    assert_true(events_since(KS_UPSTREAM_REFUSED) > 0);
    assert_int_equal(rig_g1(p.here)->upstream.taken_count, known);
    assert_ok(prefix_parse(&p.there->groups[0].selectors[0].src, "192.168.0.0/16"));
    core_configure(p.there->core, &p.there->config);
    file_policy_set_consent(p.there->core, (struct policy_consent){.confirm = true});
    pass(&p, 12000);
    both_sides_read_each_other(&p, 1000 * LIFE_S);
    pair_close(&p);
}

/* A new beginning there deletes the rekey key, and we lack what comes with it: a try without an answer is soon followed by another one. */
static void who_is_behind_asks_again_soon(void **state)
{
    (void)state;
    struct pair p;
    pair_open(&p);
    follow(&p);
    pass(&p, 15000);
    assert_ok(
        core_ask_keys(p.there->core, "G1", &(struct core_key_request){.what = REQUEST_RESET}, NULL, NULL));
    p.fails = true;
    for (int i = 0; i < 200 && !p.cut; i++)
        pass(&p, STEP_MS);
    assert_true(p.cut);
    pass(&p, 4100);
    const struct group_record *r = &rig_g1(p.there)->record;
    assert_false(knows(p.here, r->teks[r->tek_count - 1].spi));
    p.cut = p.fails = false;
    pass(&p, 2000);
    assert_true(knows(p.here, r->teks[r->tek_count - 1].spi));
    pair_close(&p);
}

/* A branch is switched off, and a rekey is repeated for it: the next key there does not wait for that. */
static void silence_holds_up_nothing(enum rekey_kind repeated, enum key_request kind)
{
    struct rig_member silent;
    struct pair p = {
        .source = {.servers = {THERE}, .server_count = 1, .identity = identity_from_number(3333)}};
    p.here = open_with(HERE, 99, 10 * LIFE_S, 10, NULL);
    p.there = open_with(THERE, 7, 10 * LIFE_S, 10, NULL);
    p.here->config.upstreams = &p.source;
    follow(&p);
    member_register(p.here, &silent, 14, 20);
    const struct ks_group *here = rig_g1(p.here), *there = rig_g1(p.there);
    for (uint64_t gone = 0; !here->pushing || here->rekey.kind != repeated; gone += STEP_MS) {
        assert_true(gone < 10000 * LIFE_S);
        pass(&p, STEP_MS);
    }
    uint32_t before = there->record.generation;
    assert_ok(core_ask_keys(p.there->core, "G1", &(struct core_key_request){.what = kind}, NULL, NULL));
    for (uint64_t gone = 0; there->record.teks[there->record.tek_count - 1].generation <= before;
         gone += STEP_MS) {
        assert_true(gone < 8000);
        pass(&p, STEP_MS);
    }
    pass(&p, 2500);
    assert_true(knows(p.here, there->record.teks[there->record.tek_count - 1].spi));
    member_close(&silent);
    pair_close(&p);
}

static void a_silent_member_holds_up_no_key_of_theirs(void **state)
{
    (void)state;
    silence_holds_up_nothing(REKEY_DELETE, REQUEST_REKEY);
}

/* The planned key of theirs, which has just been told, is replaced there. */
static void nor_while_it_is_told_the_one_before(void **state)
{
    (void)state;
    silence_holds_up_nothing(REKEY_TEK, REQUEST_REPLACE);
}

/* The keys live for an hour, so that their expiry cannot repair the fault. */
static void recovers_within(uint64_t limit_ms, enum key_request kind, uint64_t outage_ms, bool corrupt)
{
    struct pair p = {
        .source = {.servers = {THERE}, .server_count = 1, .identity = identity_from_number(3333)}};
    struct core_upstream status;
    p.here = open_with(HERE, 99, 3600, 1, NULL);
    p.there = open_with(THERE, 7, 3600, 1, NULL);
    p.here->config.upstreams = &p.source;
    follow(&p);
    pass(&p, 30000);
    uint32_t before = sent_on(p.there);
    p.cut = true;
    p.spoils = corrupt;
    assert_ok(core_ask_keys(p.there->core, "G1", &(struct core_key_request){.what = kind}, NULL, NULL));
    pass(&p, outage_ms);
    assert_true(core_upstream_look(p.here->core, rig_g1(p.here), &status));
    assert_true(outage_ms < FOLLOW_LOOK_MS || !status.in_sync);
    p.cut = false;
    pass(&p, limit_ms);
    assert_int_not_equal(sent_on(p.there), before);
    both_sides_read_each_other(&p, 5000);
    assert_true(core_upstream_look(p.here->core, rig_g1(p.here), &status) && status.in_sync);
    pair_close(&p);
}

static void a_missed_rekey_is_fetched(void **state)
{
    (void)state;
    recovers_within(FOLLOW_LOOK_MS, REQUEST_REKEY, 14000, false);
    recovers_within(FOLLOW_LOOK_MS, REQUEST_RESET, 100000, false);
    recovers_within(10000, REQUEST_REKEY, 0, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(its_keys_are_those_of_the_others),
        cmocka_unit_test(a_new_group_begins_with_theirs),
        cmocka_unit_test(new_groups_start_following_together),
        cmocka_unit_test(another_primary_goes_on_with_the_same_keys),
        cmocka_unit_test(what_is_forged_is_refused_and_the_next_key_is_asked_for),
        cmocka_unit_test(when_they_are_gone_ours_takes_over),
        cmocka_unit_test(a_missed_rekey_is_fetched),
        cmocka_unit_test(or_members_have_none),
        cmocka_unit_test(the_cluster_leads_again_and_follows_again),
        cmocka_unit_test(lead_replaces_the_key_that_an_evicted_member_holds),
        cmocka_unit_test(an_edited_file_counts_from_the_next_follow_on),
        cmocka_unit_test(a_policy_that_cannot_be_handed_on_is_refused_first),
        cmocka_unit_test(another_policy_there_is_not_taken),
        cmocka_unit_test(who_is_behind_asks_again_soon),
        cmocka_unit_test(a_silent_member_holds_up_no_key_of_theirs),
        cmocka_unit_test(nor_while_it_is_told_the_one_before),
        cmocka_unit_test(a_registration_that_stops_in_the_middle_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

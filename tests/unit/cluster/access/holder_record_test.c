/* Every credential that has received the keys stays on record, and a change finds the holders that it affects.
 *
 * Member n is named by the letter 'a' + n. Its credential is a set of the bits below. */
#include "cluster/access/affected.h"
#include "cluster/access/bar_edit.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/old_credentials.h"
#include "tests/lib/seeded.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

enum { MEMBERS = 3, ROUNDS = 40, STEPS = 24 };
enum {
    OTHER_ADDRESS = 1 << 0,
    GIKEV2 = 1 << 1,
    PPK = 1 << 2, /* only with GIKEV2 */
    CERTIFICATE = 1 << 3,
    OTHER_SERIAL = 1 << 4, /* This and the following apply only to a certificate. */
    OTHER_CA = 1 << 5,
    EXPIRES_EARLY = 1 << 6,
    CREDENTIAL_BITS = 7,
    CREDENTIALS = 1 << CREDENTIAL_BITS,
};
static const uint64_t early_s = 1900000000;

static struct ks *ks;
static struct model {
    bool holds[MEMBERS][CREDENTIALS], expires_early;
    unsigned latest[MEMBERS];
} model;

static struct identity name_of(unsigned n)
{
    return (struct identity){.type = ID_FQDN, .len = 5, .data = {(uint8_t)('a' + n), '.', 'n', 'e', 't'}};
}

static struct addr address_of(unsigned n, unsigned credential)
{
    return addr_v4(10, 2, (uint8_t)n, credential & OTHER_ADDRESS);
}

static uint64_t mark_of(unsigned n, unsigned credential)
{
    return credential & CERTIFICATE ? 1 + n + (credential & OTHER_SERIAL) : 0;
}

/* Each certificate also lists the name of member n + MEMBERS, which never registers. */
static void register_with(unsigned n, unsigned credential, bool has_path)
{
    const struct group_record *group = &group_of(ks, 1)->record;
    struct cmd_member_admitted c = {.registered = {1,
                                                   name_of(n),
                                                   {address_of(n, credential), 848},
                                                   .offered_generation = group->generation,
                                                   .offered_seq = group->seq},
                                    .proof = credential & CERTIFICATE ? PROOF_CERT : PROOF_PSK,
                                    .proof_mark = mark_of(n, credential),
                                    .protocol = {.gikev2 = credential & GIKEV2, .has_ppk = credential & PPK}};
    if (has_path) {
        const struct identity second = name_of(n + MEMBERS);
        c.path.until_s = early_s + !(credential & EXPIRES_EARLY);
        c.path.cas[0].id = 1 + (credential & OTHER_CA);
        x509_names_add(&c.path.names, &second);
    }
    c.proof_tag = ks_claim_tag(&ks->state, c.proof, &c.registered.endpoint.addr);
    ks->now_ms++;
    assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c}));
    model.holds[n][credential] = true;
    model.latest[n] = credential;
    model.expires_early |= (credential & EXPIRES_EARLY) != 0;
}

static void drop(unsigned n)
{
    assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, name_of(n)}}));
}

static void note_visit(void *context, const struct holder *holder)
{
    const struct ks_claim *claim = &holder->claim;
    unsigned credential =
        claim->peer->bytes[3] | GIKEV2 * claim->protocol.gikev2 | PPK * claim->protocol.has_ppk;
    if (claim->proof == PROOF_CERT)
        credential |= CERTIFICATE | (claim->mark & OTHER_SERIAL);
    if (claim->cert != NULL)
        credential |=
            (claim->cert->cas[0].id & OTHER_CA) | (claim->cert->until_s == early_s ? EXPIRES_EARLY : 0);
    bool *visited = &((struct model *)context)->holds[claim->identity->data[0] - 'a'][credential];
    assert_false(*visited);
    *visited = true;
}

static struct model visit(struct affected *affected)
{
    struct model visited = {0};
    affected_visit(affected, group_of(ks, 1), false, note_visit, &visited);
    affected_close(affected);
    return visited;
}

/* Adds a random address, range, name or certificate, and marks the credentials that it affects. */
static unsigned add_change(struct affected *affected, struct model *needed)
{
    enum { HOST, RANGE, NAME, SECOND_NAME, SERIAL, KINDS };
    unsigned n = seeded_below(MEMBERS), like = seeded_below(CREDENTIALS) | CERTIFICATE,
             kind = seeded_below(KINDS);
    const struct identity name = name_of(kind == NAME ? n : n + MEMBERS);
    if (kind <= RANGE)
        affected_add_range(affected,
                           &(struct prefix){address_of(n, kind == HOST ? like : 0), kind == HOST ? 32 : 24});
    else if (kind == SERIAL)
        affected_add_certificate(affected, mark_of(n, like));
    else
        affected_add_identity(affected, &name);
    for (unsigned c = 0; c < CREDENTIALS; c++) {
        const bool matches[KINDS] = {[HOST] = !(c & CERTIFICATE) && !((c ^ like) & OTHER_ADDRESS),
                                     [RANGE] = !(c & CERTIFICATE),
                                     [NAME] = true,
                                     [SECOND_NAME] = c & CERTIFICATE,
                                     [SERIAL] = mark_of(n, c) == mark_of(n, like)};
        needed->holds[n][c] |= model.holds[n][c] && matches[kind];
    }
    return n;
}

/* Several changes at once may visit too many holders, but a single one stays with its member. */
static void check_changes(unsigned count)
{
    struct affected affected = {0};
    struct model needed = {0};
    unsigned changed = 0;
    for (unsigned i = 0; i < count; i++)
        changed = add_change(&affected, &needed);
    struct model visited = visit(&affected);
    for (unsigned n = 0; n < MEMBERS; n++)
        for (unsigned c = 0; c < CREDENTIALS; c++)
            seeded_check(visited.holds[n][c] ? count > 1 || n == changed : !needed.holds[n][c],
                         "member %u, credential %#x", n, c);
}

static void check_bar_takes_latest_credential(unsigned n)
{
    struct barred_record bar = {.group_id = 1, .identity = name_of(n)};
    const struct addr address = address_of(n, model.latest[n]);
    assert_true(bar_edit_add_registration(&ks->state, &bar, group_of(ks, 1), &bar.identity));
    assert_int_equal(bar.proof_mark, mark_of(n, model.latest[n]));
    assert_true(bar.proof_mark != 0 || addr_equal(&bar.addr, &address));
}

static void open_group(void **state, uint32_t level)
{
    const struct policy_psk_spec key = {
        {addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), "a.net b.net c.net"};
    if (keys_setup(state) != 0)
        abort();
    ks = *state;
    ks->skip_reload_check = true;
    model = (struct model){0};
    struct group_config config = group_of(ks, 1)->record.config;
    config.protocol = GROUP_PROTOCOL_BOTH;
    assert_ok(ks_raise_level(ks, level));
    assert_ok(change_policy(ks, &(struct policy_spec){.has_groups = true,
                                                      .groups = &config,
                                                      .group_count = 1,
                                                      .has_psks = true,
                                                      .psks = &key,
                                                      .psk_count = 1})
                  .err);
}

/* Each registration differs from the member's previous one in at most one respect. */
static void each_credential_is_recorded_once_and_found(void **state)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        open_group(state, round % 2 ? HOLDERS_LEVEL : CLUSTER_LEVEL);
        for (unsigned step = 0; step < STEPS; step++) {
            unsigned n = seeded_below(MEMBERS),
                     credential = model.latest[n] ^ 1U << seeded_below(CREDENTIAL_BITS + 1);
            credential %= credential & CERTIFICATE ? CREDENTIALS : CERTIFICATE;
            register_with(n, credential & GIKEV2 ? credential : credential & ~PPK, credential & CERTIFICATE);
            if (seeded_below(4) == 0)
                drop(n);
            struct model recorded = visit(&(struct affected){.everyone = true});
            seeded_check(memcmp(recorded.holds, model.holds, sizeof(model.holds)) == 0, "round %u, step %u",
                         round, step);
            assert_false(old_credentials_hold_kek(&ks->state, group_of(ks, 1), 1000 * early_s - 1));
            assert_int_equal(old_credentials_hold_kek(&ks->state, group_of(ks, 1), 1000 * early_s),
                             model.expires_early);
            check_bar_takes_latest_credential(n);
            for (unsigned count = 1; count <= 4; count++)
                check_changes(count);
        }
        compare_with_rows(ks);
        ks_teardown(state);
    }
}

static void repeating_a_registration_adds_nothing_to_the_history(void **state)
{
    open_group(state, CLUSTER_LEVEL);
    for (unsigned i = 0; i < 2; i++) {
        register_with(0, GIKEV2 | PPK, false);
        register_with(1, CERTIFICATE, true);
    }
    assert_int_equal(ks->state.departures.last, 0);
    ks_teardown(state);
}

/* Older releases did not record the path. */
static void a_certificate_without_a_path_is_found_by_its_identity_only(void **state)
{
    open_group(state, CLUSTER_LEVEL);
    register_with(0, CERTIFICATE, false);
    drop(0);
    for (unsigned n = 0; n < MEMBERS; n++) {
        struct affected affected = {0};
        const struct identity name = name_of(n);
        affected_add_identity(&affected, &name);
        assert_int_equal(visit(&affected).holds[0][CERTIFICATE], n == 0);
    }
    ks_teardown(state);
}

static void a_change_beyond_the_bounds_affects_everyone(UNUSED void **state)
{
    for (uint8_t bits = 24; bits <= 32; bits += 8) {
        struct affected affected = {0};
        unsigned max = bits == 32 ? AFFECTED_HOST_MAX : AFFECTED_RANGE_MAX;
        for (unsigned i = 0; i <= max; i++) {
            affected_add_range(&affected,
                               &(struct prefix){addr_v4(10, (uint8_t)(i >> 8), (uint8_t)i, 0), bits});
            assert_int_equal(affected.everyone, i == max);
        }
        affected_close(&affected);
    }
}

static void unrecorded_service_resets_the_group_unless_it_began_after_the_last_withdrawal(void **state)
{
    for (uint32_t level = HOLDERS_LEVEL; level <= CLUSTER_LEVEL; level++) {
        for (unsigned later_ms = 0; later_ms <= 1; later_ms++) {
            open_group(state, level);
            assert_ok(apply(
                ks, &(struct command){.type = CMD_MEMBER_BARRED, .u.member_barred = {1, name_of(0), ""}}));
            struct command report = {.type = CMD_HOLDERS_UNKNOWN,
                                     .u.holders_unknown.since_ms = ks->now_ms + later_ms};
            ks->now_ms += 1000;
            for (uint32_t group_id = 2; group_id >= 1; group_id--) {
                report.u.holders_unknown.group_id = group_id;
                assert_ok(apply(ks, &report));
                assert_int_equal(timeline_has_request(group_of(ks, 1), REQUEST_RESET),
                                 group_id == 1 && later_ms == 0);
            }
            ks_teardown(state);
        }
    }
}

static void a_reset_with_unknown_holders_is_an_eviction_only_if_a_known_one_lost_access(void **state)
{
    for (unsigned n = 0; n <= 1; n++) {
        open_group(state, CLUSTER_LEVEL);
        register_with(0, 0, false);
        assert_ok(apply(
            ks, &(struct command){.type = CMD_HOLDERS_UNKNOWN, .u.holders_unknown.since_ms = ks->now_ms}));
        assert_ok(
            apply(ks, &(struct command){.type = CMD_MEMBER_BARRED, .u.member_barred = {1, name_of(n), ""}}));
        assert_int_equal(group_of(ks, 1)->keys.reset_causes,
                         1U << (n == 0 ? RESET_EVICTION : RESET_WITHDRAWAL));
        ks_teardown(state);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, seeded_setup)
    const struct CMUnitTest tests[] = {
        TEST(each_credential_is_recorded_once_and_found),
        TEST(repeating_a_registration_adds_nothing_to_the_history),
        TEST(a_certificate_without_a_path_is_found_by_its_identity_only),
        TEST(a_change_beyond_the_bounds_affects_everyone),
        TEST(unrecorded_service_resets_the_group_unless_it_began_after_the_last_withdrawal),
        TEST(a_reset_with_unknown_holders_is_an_eviction_only_if_a_known_one_lost_access),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Documents compare secrets without revealing them, and building or using one survives a lack of memory. */
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_merge.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

static void equal_secrets_give_equal_macs_and_digests(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct policy_psk_spec keys[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("same"), NULL},
                                     {{addr_v4(10, 3, 0, 0), 16}, bytes_of_text("same"), NULL}};
    struct policy_spec spec = {.has_psks = true, .psks = keys, .psk_count = 2};
    struct policy *a, *b;
    uint8_t digest_a[POLICY_MAC_LEN], digest_b[POLICY_MAC_LEN];
    assert_ok(policy_make(&maker, &spec, &a));
    assert_ok(policy_make(&maker, &spec, &b));
    assert_memory_equal(a->psks[0].mac, b->psks[0].mac, POLICY_MAC_LEN);
    assert_memory_not_equal(a->psks[0].mac, a->psks[1].mac, POLICY_MAC_LEN); /* Their prefixes differ. */
    assert_ok(policy_make_digest(&maker, a, digest_a));
    assert_ok(policy_make_digest(&maker, b, digest_b));
    assert_memory_equal(digest_a, digest_b, sizeof(digest_a));
    b->has_groups = true;
    assert_ok(policy_make_digest(&maker, b, digest_b));
    assert_memory_not_equal(digest_a, digest_b, sizeof(digest_a));
    policy_free(a);
    policy_free(b);
    keys[1].peer = keys[0].peer;
    assert_err(policy_make(&maker, &spec, &a), E_DUPLICATE);
}

/* A step without a secret asks to keep the committed one, as keep = true does in a file. */
static void a_kept_key_is_the_latest_committed_one(void **state)
{
    struct ks *ks = *state;
    struct policy_psk_spec psk = {{addr_v4(10, 2, 2, 5), 32}, {0}, NULL};
    struct policy_spec spec = {.has_psks = true, .psks = &psk, .psk_count = 1};
    static const struct {
        const char *secret, *names;
        bool changes;
    } steps[] = {{"one", NULL, true},       {NULL, NULL, false},         {"two", NULL, true},
                 {NULL, "a.example", true}, {"two", "a.example", false}, {NULL, NULL, true},
                 {"one", NULL, true}};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        psk.secret = steps[i].secret != NULL ? bytes_of_text(steps[i].secret) : (struct bytes){0};
        psk.names = steps[i].names;
        struct policy_result result = change_policy(ks, &spec);
        assert_ok(result.err);
        assert_int_equal(result.changed, steps[i].changes);
    }
}

static err_t reject_proposal(void *context, const struct command *command, cluster_done_fn done,
                             void *done_context)
{
    (void)context;
    (void)command;
    (void)done;
    (void)done_context;
    return E_FULL;
}

/* Runs each step of a change up to the proposal, which fails with E_FULL. */
static err_t prepare_change(struct ks *ks, const struct policy_spec *spec)
{
    struct policy_maker maker = maker_of(ks);
    struct policy_port port = port_of(ks);
    struct policy *local = NULL, *current = NULL, *past = NULL, *merged = NULL;
    struct policy_text *conflicts = NULL;
    struct policy_result result = {.err = E_OK};
    uint8_t *fingerprint = NULL;
    size_t len = 0;
    struct store_txn *txn;
    port.propose = reject_proposal;
    err_t err = policy_make(&maker, spec, &local);
    if (err == E_OK)
        err = policy_make_current(&maker, &current);
    if (err == E_OK)
        err = policy_fingerprint(current, &fingerprint, &len);
    if (err == E_OK)
        err = policy_merge((struct bytes){fingerprint, len}, local, current, &merged, &conflicts);
    if (err == E_OK)
        err = store_begin_read(ks->store, &txn);
    if (err == E_OK) {
        err = policy_history_read(&maker, txn, 1, &past);
        store_abort(txn);
    }
    struct policy_submission submission = {.author = "ada", .policy = local};
    if (err == E_OK)
        err = policy_submit(&port, &submission, save_policy_result, &result);
    if (err == E_OK)
        err = result.err;
    free(fingerprint);
    free(conflicts);
    policy_free(local);
    policy_free(current);
    policy_free(past);
    policy_free(merged);
    return err;
}

static void every_failed_allocation_is_reported(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1), red = test_config("red", 2);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), NULL};
    struct policy_spec spec = {.has_groups = true,
                               .groups = &blue,
                               .group_count = 1,
                               .has_psks = true,
                               .psks = &psk,
                               .psk_count = 1};
    assert_ok(change_policy(ks, &spec).err);
    spec.groups = &red;
    bool has_failed = true;
    long allocations = 0;
    for (; has_failed && allocations < 500; allocations++) {
        heap_fault_after(allocations);
        err_t err = prepare_change(ks, &spec);
        has_failed = heap_fault_hit();
        heap_fault_after(-1);
        assert_int_equal(err, has_failed ? E_NO_MEMORY : E_FULL);
    }
    assert_false(has_failed);
    /* This loose lower bound shows that the loop did inject failures. */
    assert_true(allocations > 30);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(equal_secrets_give_equal_macs_and_digests),
        POLICY_TEST(a_kept_key_is_the_latest_committed_one),
        POLICY_TEST(every_failed_allocation_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

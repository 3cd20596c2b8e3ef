#include "cluster/state/ks_anchor.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static err_t set_anchor(struct ks *ks, const char *name, const char *cert, const char *crl)
{
    struct command c = {.type = CMD_ANCHOR_SET};
    struct anchor_record *anchor = &c.u.anchor_set.anchor;
    snprintf(anchor->name, sizeof(anchor->name), "%s", name);
    anchor->cert = bytes_of_text(cert);
    anchor->crl = bytes_of_text(crl);
    return apply(ks, &c);
}

static err_t delete_anchor(struct ks *ks, const char *name)
{
    struct command c = {.type = CMD_ANCHOR_DELETE};
    snprintf(c.u.anchor_delete.name, sizeof(c.u.anchor_delete.name), "%s", name);
    return apply(ks, &c);
}

static void assert_anchor(const struct ks *ks, const char *name, const char *cert, const char *crl)
{
    const struct anchor_record *anchor = ks_anchor_find(&ks->state, name);
    assert_non_null(anchor);
    assert_true(bytes_equal(anchor->cert, bytes_of_text(cert)));
    assert_true(bytes_equal(anchor->crl, bytes_of_text(crl)));
}

static void anchors_come_change_and_go_by_name(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_anchor(ks, "old", "certificate 1", ""));
    assert_true(ks->result.created);
    assert_ok(set_anchor(ks, "new", "certificate 2", "list"));
    assert_anchor(ks, "old", "certificate 1", "");
    assert_anchor(ks, "new", "certificate 2", "list");
    ks->now_ms += 1000;
    assert_ok(set_anchor(ks, "new", "certificate 2", "longer list"));
    assert_true(ks->result.changed);
    assert_false(ks->result.created);
    assert_anchor(ks, "new", "certificate 2", "longer list");
    assert_int_equal(ks_anchor_find(&ks->state, "new")->changed_ms, ks->now_ms);
    assert_ok(delete_anchor(ks, "old"));
    assert_null(ks_anchor_find(&ks->state, "old"));
    assert_anchor(ks, "new", "certificate 2", "longer list");
    assert_err(delete_anchor(ks, "old"), E_NOT_FOUND);
}

static void the_same_anchor_again_changes_nothing(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_anchor(ks, "company", "certificate", "list"));
    uint64_t since_ms = ks->now_ms;
    ks->now_ms += 1000;
    assert_ok(set_anchor(ks, "company", "certificate", "list"));
    assert_false(ks->result.changed);
    assert_int_equal(ks_anchor_find(&ks->state, "company")->changed_ms, since_ms);
}

static void anchors_are_bounded(void **state)
{
    struct ks *ks = *state;
    char name[ANCHOR_NAME_MAX];
    for (int i = ANCHOR_MAX; i > 0; i--) { /* the rows compare in the order of names whatever came first */
        snprintf(name, sizeof(name), "anchor-%d", i);
        assert_ok(set_anchor(ks, name, name, ""));
    }
    assert_err(set_anchor(ks, "one more", "certificate", ""), E_FULL);
    assert_ok(set_anchor(ks, "anchor-3", "another certificate", ""));
    assert_ok(delete_anchor(ks, "anchor-1"));
    assert_ok(set_anchor(ks, "one more", "certificate", ""));
}

/* The hash is what the servers of a cluster compare once a minute. */
static void a_single_octet_of_a_list_makes_another_state(void **state)
{
    struct ks *ks = *state;
    uint8_t without[32], one[32], other[32];
    assert_ok(ks_state_hash(&ks->state, without));
    assert_ok(set_anchor(ks, "company", "certificate", "list 1"));
    assert_ok(ks_state_hash(&ks->state, one));
    assert_ok(set_anchor(ks, "company", "certificate", "list 2"));
    assert_ok(ks_state_hash(&ks->state, other));
    assert_memory_not_equal(one, other, sizeof(one));
    assert_ok(delete_anchor(ks, "company"));
    assert_ok(ks_state_hash(&ks->state, other));
    assert_memory_equal(without, other, sizeof(without));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(anchors_come_change_and_go_by_name, ks_setup_ready, ks_teardown),
        cmocka_unit_test_setup_teardown(the_same_anchor_again_changes_nothing, ks_setup_ready, ks_teardown),
        cmocka_unit_test_setup_teardown(anchors_are_bounded, ks_setup_ready, ks_teardown),
        cmocka_unit_test_setup_teardown(a_single_octet_of_a_list_makes_another_state, ks_setup_ready,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The table of trust anchors. Command handlers parse neither certificates nor CRLs, so any text serves as
 * one. */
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

static void anchors_are_added_replaced_and_deleted_by_name(void **state)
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

static void setting_an_identical_anchor_changes_nothing(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_anchor(ks, "company", "certificate", "list"));
    uint64_t since_ms = ks->now_ms;
    ks->now_ms += 1000;
    assert_ok(set_anchor(ks, "company", "certificate", "list"));
    assert_false(ks->result.changed);
    assert_int_equal(ks_anchor_find(&ks->state, "company")->changed_ms, since_ms);
}

static void the_number_of_anchors_is_bounded(void **state)
{
    struct ks *ks = *state;
    char name[ANCHOR_NAME_MAX];
    for (int i = ANCHOR_MAX; i > 0; i--) { /* They are added out of order, but must be hashed by name. */
        snprintf(name, sizeof(name), "anchor-%d", i);
        assert_ok(set_anchor(ks, name, name, ""));
    }
    assert_err(set_anchor(ks, "one more", "certificate", ""), E_FULL);
    assert_ok(set_anchor(ks, "anchor-3", "another certificate", ""));
    assert_ok(delete_anchor(ks, "anchor-1"));
    assert_ok(set_anchor(ks, "one more", "certificate", ""));
}

/* The servers of a cluster compare this hash once a minute. */
static void one_byte_of_a_crl_changes_the_state_hash(void **state)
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
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_ready, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(anchors_are_added_replaced_and_deleted_by_name),
        TEST(setting_an_identical_anchor_changes_nothing),
        TEST(the_number_of_anchors_is_bounded),
        TEST(one_byte_of_a_crl_changes_the_state_hash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

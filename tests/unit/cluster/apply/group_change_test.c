/* Creating, changing and deleting groups before the policy has revisions.
 *
 * register_member(ks, g, n) registers member n, at 10.2.2.n, in the group with ID g (apply/ks_fixture.h). */
#include <malloc.h>
#include <sys/mman.h>

#include "storage/record_copy.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static void a_group_keeps_its_id_and_its_policy_version_grows(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    assert_ok(set_group(ks, &config));
    assert_true(ks->result.created && ks->result.changed);
    assert_int_equal(ks->result.group_id, 1);
    assert_ok(set_group(ks, &config));
    assert_false(ks->result.created || ks->result.changed);
    assert_int_equal(group_of(ks, 1)->record.policy_version, 1);
    config.tek_lifetime_s++;
    assert_ok(set_group(ks, &config));
    assert_true(ks->result.changed && !ks->result.created);
    assert_int_equal(group_of(ks, 1)->record.policy_version, 2);
}

static void the_id_of_a_deleted_group_is_not_reused(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1), red = test_config("red", 2);
    assert_ok(set_group(ks, &blue));
    struct command c = {.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->result.group_id, 1);
    assert_err(apply(ks, &c), E_UNKNOWN_GROUP);
    assert_ok(set_group(ks, &red));
    assert_int_equal(ks->result.group_id, 2);
}

static size_t resident_bytes(const void *data, size_t len)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), count = 0;
    uintptr_t first = ((uintptr_t)data + page - 1) / page * page, end = ((uintptr_t)data + len) / page * page;
    for (uintptr_t at = first; at < end; at += page) {
        unsigned char in = 0;
        assert_int_equal(mincore((void *)at, page, &in), 0);
        count += in & 1;
    }
    return count * page;
}

/* A group has room for 1,024 entries in its member list, but unused entries must not become resident. */
static void unused_capacity_of_a_group_takes_no_memory(void **state)
{
    struct ks *ks = *state;
    struct group_config *config = calloc(1, sizeof(*config));
    *config = test_config("G2", 2);
    assert_ok(set_group(ks, config));
    const struct ks_group *group = ks_state_group_by_name(&ks->state, "G2");
    /* The structure exceeds 256 KiB, of which less than 48 KiB may be resident. */
    assert_true(sizeof(*group) > 256 << 10);
    assert_true(resident_bytes(group, sizeof(*group)) < 48 << 10);
    config->tek_lifetime_s++;
    assert_ok(set_group(ks, config));
    assert_true(resident_bytes(group, sizeof(*group)) < 48 << 10);
    config->rule_count = GROUP_RULE_MAX;
    for (size_t i = 0; i < GROUP_RULE_MAX; i++)
        config->rules[i] = (struct member_rule){
            .is_prefix = true, .prefix = {addr_v4(10, 1, (uint8_t)(i >> 8), (uint8_t)i), 32}};
    struct group_config *copy = calloc(1, sizeof(*copy));
    group_config_copy(copy, config);
    assert_true(group_config_equal(copy, config));
    free(copy);
    free(config);
}

static void two_groups_cannot_have_one_identity(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1), red = test_config("red", 1);
    assert_ok(set_group(ks, &blue));
    assert_err(set_group(ks, &red), E_EXISTS);
    red.identity = identity_from_number(2);
    assert_ok(set_group(ks, &red));
    red.identity = identity_from_number(1);
    assert_err(set_group(ks, &red), E_EXISTS);
    assert_string_equal(ks_state_group_by_identity(&ks->state, &red.identity)->record.config.name, "blue");
}

static void the_number_of_groups_is_bounded(void **state)
{
    struct ks *ks = *state;
    char name[16];
    for (uint32_t i = 0; i < GROUP_MAX; i++) {
        snprintf(name, sizeof(name), "g%u", i);
        struct group_config config = test_config(name, i);
        assert_ok(set_group(ks, &config));
    }
    struct group_config more = test_config("more", GROUP_MAX);
    assert_err(set_group(ks, &more), E_FULL);
}

static void deleting_a_group_deletes_its_members_and_rekeys(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 1));
    assert_ok(rekey(ks, 1, REKEY_TEK));
    struct command c = {.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_ok(apply(ks, &c));
    struct store_txn *txn;
    struct bytes value;
    struct row_key row = rekey_row_key(1, 1);
    struct bytes key = {row.data, row.len};
    assert_ok(store_begin_read(ks->store, &txn));
    assert_err(store_get(txn, TABLE_REKEY, key, &value), E_NOT_FOUND);
    assert_err(store_get(txn, TABLE_PUSH, key, &value), E_NOT_FOUND);
    store_abort(txn);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_ready, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_group_keeps_its_id_and_its_policy_version_grows),
        TEST(the_id_of_a_deleted_group_is_not_reused),
        TEST(unused_capacity_of_a_group_takes_no_memory),
        TEST(two_groups_cannot_have_one_identity),
        TEST(the_number_of_groups_is_bounded),
        cmocka_unit_test_setup_teardown(deleting_a_group_deletes_its_members_and_rekeys, ks_setup_group,
                                        ks_teardown),
    };
    mallopt(M_MMAP_THRESHOLD, 128 << 10); /* resident_bytes() must not see the pages of an earlier test. */
    return cmocka_run_group_tests(tests, NULL, NULL);
}

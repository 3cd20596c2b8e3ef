/* command_test.c - the framing of commands, and their released encodings. format_test.c has the round trips. */
#include "cluster/command/command.h"

#include "storage/crc32c.h"
#include "tests/lib/test.h"
#include "tests/unit/cluster/command/random_command.h"

static uint8_t first[BATCH_LEN_MAX];

/* Existing logs must stay readable. Each checksum covers twenty commands of each type. */
static void no_command_changes_its_encoding(void **state)
{
    (void)state;
    static const struct {
        enum command_type type;
        uint32_t sum;
    } known[] = {
        {CMD_CLUSTER_INIT, 0x2fdb108d},      {CMD_ELECT, 0x45cd2cd4},
        {CMD_GROUP_SET, 0xa1d970a2},         {CMD_GROUP_DELETE, 0x0e3cd498},
        {CMD_PSK_SET, 0xdd39b840},           {CMD_PSK_DELETE, 0x7377f59c},
        {CMD_SIGNING_KEY, 0xe55d8e05},       {CMD_MEMBER_REGISTERED, 0x3f3fa31b},
        {CMD_MEMBER_REMOVED, 0xdea404f3},    {CMD_REKEY, 0xe6f3bad2},
        {CMD_PUSH_DONE, 0xa16f1e15},         {CMD_NODE_SET, 0x0dbb54d0},
        {CMD_NODE_REMOVE, 0xdfd19134},       {CMD_CA_SET, 0x5480f928},
        {CMD_JOIN_TOKEN_SET, 0x748fed5b},    {CMD_JOIN_TOKEN_USED, 0x0d42b338},
        {CMD_RUNWAY_SET, 0x484a013d},        {CMD_MEMBER_SERVED, 0xc5626c09},
        {CMD_NODE_PRIORITY, 0x0afa2dd2},     {CMD_NODE_CERT, 0x5f04ac51},
        {CMD_STATE_MARK, 0x2126b88d},        {CMD_ENROL_SET, 0xe01a65ec},
        {CMD_ENROL_USED, 0x8f08994c},        {CMD_MEMBER_QUARANTINED, 0xd02d5e12},
        {CMD_CLUSTER_LEVEL_SET, 0xbc024de6}, {CMD_ANCHOR_SET, 0x42d085fb},
        {CMD_ANCHOR_DELETE, 0x6900d213},     {CMD_SIGNING_KIND, 0xee1abcfa},
        {CMD_POLICY_FILE, 0x427bc550},       {CMD_POLICY_COMMIT, 0x9048e136},
        {CMD_POLICY_PART, 0x9ba9eb88},
    };
    for (size_t i = 0; i < ARRAY_LEN(known); i++) {
        static struct command command;
        struct draw d;
        uint32_t sum = 0;
        draw_init(&d, known[i].type);
        for (int round = 0; round < 20; round++) {
            draw_command_of(&d, known[i].type, &command);
            struct writer w = writer_over(first, sizeof(first));
            assert_ok(command_encode(&w, &command, CLUSTER_LEVEL));
            sum = crc32c(sum, writer_bytes(&w));
            random_command_close(&command);
        }
        if (sum != known[i].sum)
            fail_msg("%s: %08x", command_name(known[i].type), sum);
    }
}

static void a_truncated_command_is_refused(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 12);
    for (int round = 0; round < 60; round++) {
        static struct command in, out;
        draw_command(&d, &in);
        struct writer w = writer_over(first, sizeof(first));
        assert_ok(command_encode(&w, &in, CLUSTER_LEVEL));
        random_command_close(&in);
        for (size_t len = 0; len < w.len; len += 1 + w.len / 500) {
            uint8_t *cut = malloc(len + 1);
            memcpy(cut, first, len);
            struct reader r = reader_over((struct bytes){cut, len});
            assert_err(command_decode(&r, &out), E_CORRUPT);
            free(cut);
        }
    }
}

static void bytes_after_the_last_field_are_refused(void **state)
{
    (void)state;
    struct command in = {.type = CMD_ELECT, .u.elect.epoch = 1}, out;
    struct writer w = writer_over(first, sizeof(first));
    assert_ok(command_encode(&w, &in, CLUSTER_LEVEL));
    writer_patch_u32(&w, 9, 4 + NODE_ID_LEN + 1);
    write_u8(&w, 0);
    struct reader r = reader_over(writer_bytes(&w));
    assert_err(command_decode(&r, &out), E_CORRUPT);
}

/* The oldest logs lack the last byte. */
static void an_older_group_set_is_read_without_a_runway(void **state)
{
    (void)state;
    struct command in = {.type = CMD_GROUP_SET}, out;
    struct draw d;
    draw_init(&d, 3);
    struct group_config config = draw_config(&d);
    config.runway = 2;
    in.u.group_set.config = &config;
    struct writer w = writer_over(first, sizeof(first));
    assert_ok(command_encode(&w, &in, CLUSTER_LEVEL));
    writer_patch_u32(&w, 9, (uint32_t)w.len - 14);
    struct reader r = reader_over((struct bytes){first, w.len - 1});
    assert_ok(command_decode(&r, &out));
    assert_int_equal(out.u.group_set.config->runway, 0);
    config.runway = 0;
    assert_true(group_config_equal(out.u.group_set.config, &config));
    command_close(&out);
}

/* It is not corruption: a newer build may have written it, and all servers refuse it in the same way. */
static void an_unknown_type_is_skipped(void **state)
{
    (void)state;
    struct command in = {.type = CMD_ELECT, .time_ms = 7}, out;
    struct writer w = writer_over(first, sizeof(first));
    assert_ok(command_encode(&w, &in, CLUSTER_LEVEL));
    for (unsigned type = 0; type < 256; type++) {
        if (strcmp(command_name(type), "?") != 0)
            continue;
        first[0] = (uint8_t)type;
        struct reader r = reader_over(writer_bytes(&w));
        assert_err(command_decode(&r, &out), E_UNSUPPORTED);
        assert_int_equal(out.type, type);
        assert_int_equal(out.time_ms, 7);
        assert_ok(reader_end(&r));
        for (size_t len = 0; len < w.len; len++) {
            struct reader cut = reader_over((struct bytes){first, len});
            assert_err(command_decode(&cut, &out), E_CORRUPT);
        }
    }
    assert_string_equal(command_name(CMD_REKEY), "REKEY");
}

static void a_count_of_silent_members_beyond_the_bytes_allocates_nothing(void **state)
{
    (void)state;
    struct command in = {.type = CMD_PUSH_DONE}, out;
    struct writer w = writer_over(first, sizeof(first));
    assert_ok(command_encode(&w, &in, CLUSTER_LEVEL));
    writer_patch_u32(&w, w.len - 4, SILENT_MAX);
    heap_fault_after(0);
    struct reader r = reader_over(writer_bytes(&w));
    assert_err(command_decode(&r, &out), E_CORRUPT);
    assert_false(heap_fault_hit());
    heap_fault_after(-1);
}

static void a_failed_allocation_is_not_reported_as_corruption(void **state)
{
    (void)state;
    struct identity silent = identity_from_number(7);
    struct command in = {.type = CMD_PUSH_DONE, .u.push_done = {1, 2, 3, &silent, 1, 9000}}, out;
    struct writer w = writer_over(first, sizeof(first));
    assert_ok(command_encode(&w, &in, CLUSTER_LEVEL));
    heap_fault_after(0);
    struct reader r = reader_over(writer_bytes(&w));
    err_t err = command_decode(&r, &out);
    assert_true(heap_fault_hit());
    heap_fault_after(-1);
    assert_err(err, E_NO_MEMORY);
    r = reader_over(writer_bytes(&w));
    assert_ok(command_decode(&r, &out));
    assert_int_equal(out.u.push_done.silent_count, 1);
    assert_int_equal(out.u.push_done.measured_kbps, 9000);
    assert_true(identity_equal(&out.u.push_done.silent[0], &silent));
    command_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_command_changes_its_encoding),
        cmocka_unit_test(a_truncated_command_is_refused),
        cmocka_unit_test(bytes_after_the_last_field_are_refused),
        cmocka_unit_test(an_older_group_set_is_read_without_a_runway),
        cmocka_unit_test(an_unknown_type_is_skipped),
        cmocka_unit_test(a_count_of_silent_members_beyond_the_bytes_allocates_nothing),
        cmocka_unit_test(a_failed_allocation_is_not_reported_as_corruption),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

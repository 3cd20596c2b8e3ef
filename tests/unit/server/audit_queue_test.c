/* Audit records that wait for a quorum. */
#include "server/audit_queue.h"

#include <stdlib.h>

#include "cluster/log/disk.h"
#include "tests/lib/test.h"

static const struct audit_record denial = {.kind = AUDIT_REFUSED};
static const struct audit_record change = {.kind = AUDIT_DONE, .is_change = true, .time_ms = 7};

static void a_change_survives_a_flood_of_denials_and_a_restart(void **state)
{
    char dir[] = "/tmp/quorate-audit.XXXXXX";
    struct audit_queue *queue = NULL;
    struct audit_record record;
    (void)state;
    assert_non_null(mkdtemp(dir));
    assert_ok(audit_queue_open(&queue));
    for (unsigned i = 0; i < AUDIT_QUEUE_MAX; i++)
        assert_ok(audit_queue_push(queue, &denial));
    assert_err(audit_queue_push(queue, &denial), E_FULL);
    assert_ok(audit_queue_push(queue, &change));
    assert_ok(audit_queue_save(queue, dir));
    assert_false(audit_queue_pop(queue, &record));

    assert_ok(audit_queue_load(queue, dir));
    assert_true(audit_queue_pop(queue, &record));
    assert_true(record.is_change);
    assert_false(record.sealed);
    assert_int_equal(record.time_ms, 7);
    for (unsigned i = 0; i < AUDIT_QUEUE_MAX; i++)
        assert_true(audit_queue_pop(queue, &record));
    assert_ok(audit_queue_load(queue, dir));
    assert_false(audit_queue_pop(queue, &record));

    assert_ok(disk_replace(&disk_real, dir, "audit-pending", bytes_of_text("damaged")));
    assert_err(audit_queue_load(queue, dir), E_TRUNCATED);
    audit_queue_free(queue);
    test_remove_tree(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_change_survives_a_flood_of_denials_and_a_restart)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

#include "gm-agent/datapath/xfrm/xfrm_paths.h"

#include <sys/resource.h>

#include "tests/lib/test.h"

/* Otherwise the agent would report that it listened and heard no other site. */
static void a_set_that_cannot_be_read_leaves_the_record_incomplete(void **state)
{
    (void)state;
    static const struct xfrm_host host; /* Without its socket, each query opens one. */
    static const struct xfrm_rules rules = {.host = &host};
    static struct probe_record record;
    struct rlimit files;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, files.rlim_max}), 0);
    xfrm_paths_collect(&rules, 0, &record);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
    assert_true(record.incomplete);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_set_that_cannot_be_read_leaves_the_record_incomplete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

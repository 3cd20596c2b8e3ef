#include "base/array.h"

#include <stdlib.h>

#include "tests/lib/test.h"

static void an_array_keeps_its_elements_when_it_grows_or_fails_to(void **)
{
    size_t *items = nullptr, capacity = 0;
    for (size_t i = 0; i < 100; i++) {
        assert_ok(ARRAY_RESERVE(&items, &capacity, i + 1));
        items[i] = i;
    }
    assert_int_equal(capacity, 128);
    assert_ok(ARRAY_RESERVE(&items, &capacity, 1000));
    heap_fault_after(0);
    assert_ok(ARRAY_RESERVE(&items, &capacity, 1000));
    assert_err(ARRAY_RESERVE(&items, &capacity, 1001), E_NO_MEMORY);
    assert_int_equal(capacity, 1000);
    for (size_t i = 0; i < 100; i++)
        assert_int_equal(items[i], i);
    free(items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_array_keeps_its_elements_when_it_grows_or_fails_to)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}

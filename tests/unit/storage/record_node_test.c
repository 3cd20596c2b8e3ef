/* record_node_test.c - the optional parts of a key server's row. */
#include <string.h>

#include "storage/record.h"
#include "tests/lib/test.h"

static void round_trip(const struct node_record *node, uint8_t version)
{
    uint8_t row[sizeof(*node) + 64];
    struct node_record got;
    struct writer w = writer_over(row, sizeof(row));
    node_record_encode(&w, node);
    assert_ok(writer_end(&w));
    assert_int_equal(row[0], version);
    assert_ok(node_record_decode(&got, writer_bytes(&w)));
    assert_string_equal(got.host, node->host);
    assert_int_equal(host_port_compare(&got.advertised, &node->advertised), 0);
    for (size_t len = 0; len < w.len; len++)
        assert_int_not_equal(node_record_decode(&got, (struct bytes){row, len}), E_OK);
}

static void a_row_uses_the_oldest_format_that_holds_it(void **state)
{
    (void)state;
    struct node_record node = {.role = NODE_VOTER, .priority = 1, .address = addr_v4(10, 1, 11, 2)};
    round_trip(&node, 2);
    node.advertised = (struct host_port){"10.1.11.2", 849};
    round_trip(&node, 5);
    memcpy(node.host, "ks1", 4);
    round_trip(&node, 5);
    node.advertised = (struct host_port){0};
    round_trip(&node, 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_row_uses_the_oldest_format_that_holds_it)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

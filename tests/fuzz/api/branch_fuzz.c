/* The three forms of a branch: a CSV table, JSON and an encoded edit. Whatever is accepted must fit in a row. */
#include <stdlib.h>

#include "server/rest/branch_input.h"
#include "tools/ksctl/branch_csv.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round_trip(const struct branch_record *branch)
{
    uint8_t row[BRANCH_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    struct branch_record again;
    branch_record_encode(&w, branch);
    if (branch_record_decode(&again, writer_bytes(&w)) != E_OK || !branch_same_access(branch, &again) ||
        branch_order(&branch->identity, &again.identity) != 0 || !bytes_equal(branch->labels, again.labels))
        abort();
}

static void check_json(json_t *json)
{
    struct branch_input input = {0};
    if (branch_input_read(&input, json) == NULL)
        check_round_trip(&(struct branch_record){.identity = input.identity,
                                                 .credential = input.credential,
                                                 .group_count = GROUP_MAX,
                                                 .site = input.site,
                                                 .labels = bytes_of_text(input.labels)});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct branch_table table;
    if (branch_csv_read(&table, (struct bytes){data, size}))
        for (size_t i = 0; i < json_array_size(table.rows); i++)
            check_json(json_array_get(table.branches, i));
    json_decref(table.branches);
    json_decref(table.rows);

    json_t *json = json_loadb((const char *)data, size, 0, NULL);
    check_json(json);
    json_decref(json);

    struct reader r = reader_over((struct bytes){data, size});
    struct branch_edit edit;
    branch_edit_decode(&r, &edit);
    if (r.err == E_OK)
        check_round_trip(&edit.branch);
    return 0;
}

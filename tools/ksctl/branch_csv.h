/* branch_csv.h - reads a table of branches as spreadsheets save it. */
#ifndef API_CLI_BRANCH_CSV_H
#define API_CLI_BRANCH_CSV_H

#include <jansson.h>
#include <stdbool.h>

#include "base/wire.h"

struct branch_table {
    json_t *branches;         /* as the API takes them, without the fields whose cells are empty */
    json_t *rows;             /* the row number of each, as a spreadsheet shows it */
    uint64_t unknown_columns; /* one bit for each column that was skipped */
    char error[256];
};

/* False: error says why. The caller releases both lists in either case. */
bool branch_csv_read(struct branch_table *out, struct bytes file);
/* Adds the group names in text, which are separated by spaces, commas or semicolons. */
bool branch_add_groups(json_t *branch, const char *text);
bool branch_add_label(json_t *branch, const char *key, const char *value);

#endif

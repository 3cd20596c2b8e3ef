#include "tools/ksctl/branch_csv.h"

#include <csv.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf/saved_text.h"
#include "base/secret.h"

enum { COLUMN_MAX = 64, COLUMN_NAME_MAX = 64, CELL_MAX = 4096 };

struct parser {
    struct branch_table *out;
    char columns[COLUMN_MAX][COLUMN_NAME_MAX]; /* until the header is found, the cells of the current row */
    size_t column_count;                       /* 0: no header yet */
    size_t row, column;
    int last_terminator;
    json_t *branch;
};

static void fail(struct parser *p, const char *reason)
{
    if (p->out->error[0] == '\0')
        snprintf(p->out->error, sizeof(p->out->error), "row %zu, column %zu: %s", p->row, p->column + 1,
                 reason);
}

bool branch_add_groups(json_t *branch, const char *text)
{
    static const char separators[] = " ,;\t\r\n";
    if (json_object_get(branch, "groups") == NULL)
        json_object_set_new(branch, "groups", json_array());
    while (*(text += strspn(text, separators)) != '\0') {
        size_t len = strcspn(text, separators);
        if (json_array_append_new(json_object_get(branch, "groups"), json_stringn(text, len)) != 0)
            return false;
        text += len;
    }
    return true;
}

bool branch_add_label(json_t *branch, const char *key, const char *value)
{
    if (json_object_get(branch, "labels") == NULL)
        json_object_set_new(branch, "labels", json_object());
    return json_object_set_new(json_object_get(branch, "labels"), key, json_string(value)) == 0;
}

static char *to_lower(char *text)
{
    for (char *c = text; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return text;
}

static const char *label_key(const char *column)
{
    return strncmp(column, "label:", 6) == 0 ? column + 6 + strspn(column + 6, " ") : NULL;
}

static void store_cell(struct parser *p, char *text)
{
    const char *column = p->column < p->column_count ? p->columns[p->column] : "";
    bool stored = true;
    if (p->branch == NULL)
        p->branch = json_object();
    if (*column == '\0')
        fail(p, "the column has no heading; quote a cell that contains the separator");
    else if (label_key(column) != NULL)
        stored = branch_add_label(p->branch, label_key(column), text);
    else if (strcmp(column, "groups") == 0)
        stored = branch_add_groups(p->branch, text);
    else if (*column != '#')
        stored =
            json_object_set_new(p->branch, column,
                                json_string(strcmp(column, "credential") == 0 ? to_lower(text) : text)) == 0;
    if (!stored)
        fail(p, "the text is not UTF-8; save the file as \"CSV UTF-8\"");
}

static void on_cell(void *data, size_t len, void *context)
{
    struct parser *p = context;
    char text[CELL_MAX];
    struct bytes cell = len > 0 ? saved_word((struct bytes){data, len}) : (struct bytes){0};
    snprintf(text, sizeof(text), "%.*s", (int)cell.len, cell.len > 0 ? (const char *)cell.data : "");
    if (p->column_count == 0) {
        if (p->column < COLUMN_MAX)
            snprintf(p->columns[p->column], COLUMN_NAME_MAX, "%.*s", COLUMN_NAME_MAX - 1,
                     strcmp(to_lower(text), "group") == 0 ? "groups" : text);
    } else if (strlen(text) != cell.len) {
        fail(p, "the cell is too long or is not text");
    } else if (cell.len > 0 && cell.len != len && p->column < COLUMN_MAX &&
               strcmp(p->columns[p->column], "secret") == 0) {
        fail(p, "the secret begins or ends with a space");
    } else if (cell.len > 0) {
        store_cell(p, text);
    }
    secret_wipe(text, strlen(text));
    p->column++;
}

/* The header is the first row with an identity column. */
static void check_header(struct parser *p)
{
    static const char *const names[] = {"identity", "credential", "groups", "site", "secret"};
    size_t count = p->column < COLUMN_MAX ? p->column : COLUMN_MAX;
    for (size_t i = 0; i < count; i++)
        if (strcmp(p->columns[i], "identity") == 0)
            p->column_count = count;
    for (p->column = 0; p->column < p->column_count; p->column++) {
        const char *column = p->columns[p->column];
        if (*column == '\0' || *column == '#')
            continue;
        bool known = label_key(column) != NULL;
        for (size_t i = 0; i < ARRAY_LEN(names); i++)
            known |= strcmp(column, names[i]) == 0;
        if (!known) {
            p->out->unknown_columns |= UINT64_C(1) << p->column;
            p->columns[p->column][0] = '#';
            continue;
        }
        for (size_t i = 0; i < p->column; i++)
            if (strcmp(column, p->columns[i]) == 0)
                fail(p, "duplicate heading");
    }
}

static void on_row(int terminator, void *context)
{
    struct parser *p = context;
    bool completes_crlf = terminator == '\n' && p->last_terminator == '\r' && p->column == 0;
    p->last_terminator = terminator;
    if (completes_crlf)
        return;
    if (p->column_count == 0)
        check_header(p);
    else if (json_object_size(p->branch) > 0 &&
             (json_array_append(p->out->branches, p->branch) != 0 ||
              json_array_append_new(p->out->rows, json_integer((json_int_t)p->row)) != 0))
        fail(p, "out of memory");
    json_decref(p->branch);
    p->branch = NULL;
    p->row++;
    p->column = 0;
}

/* Returns whether the text has a header with this separator. */
static bool parse(struct branch_table *out, struct bytes text, char separator)
{
    struct parser p = {.out = out, .row = 1};
    struct csv_parser csv;
    csv_init(&csv, CSV_REPALL_NL);
    csv_set_delim(&csv, (unsigned char)separator);
    bool complete = csv_parse(&csv, text.data, text.len, on_cell, on_row, &p) == text.len;
    /* A quote inside a cell is literal, but one that is never closed would swallow the remaining rows. */
    csv_set_opts(&csv, CSV_REPALL_NL | CSV_STRICT | CSV_STRICT_FINI);
    if ((!complete || csv_fini(&csv, on_cell, on_row, &p) != 0) && p.column_count > 0)
        fail(&p, complete ? "a quotation mark is not closed" : "out of memory");
    csv_free(&csv);
    json_decref(p.branch);
    return p.column_count > 0;
}

bool branch_csv_read(struct branch_table *out, struct bytes file)
{
    *out = (struct branch_table){.branches = json_array(), .rows = json_array()};
    if (saved_kind(file) != NULL) {
        snprintf(out->error, sizeof(out->error), "the file is %s; save it as \"CSV UTF-8\"",
                 saved_kind(file));
        return false;
    }
    uint8_t *buffer = malloc(saved_text_room(file.len) + 1);
    if (buffer == NULL) {
        snprintf(out->error, sizeof(out->error), "out of memory");
        return false;
    }
    struct bytes text = {buffer, saved_text(file, buffer)};
    if (!parse(out, text, ',') && !parse(out, text, ';') && !parse(out, text, '\t') && !parse(out, text, '|'))
        snprintf(out->error, sizeof(out->error),
                 "no header row found; expected one such as identity,groups,site");
    else if (out->error[0] == '\0' && json_array_size(out->branches) == 0)
        snprintf(out->error, sizeof(out->error), "no branches found below the header row");
    secret_wipe(buffer, text.len);
    free(buffer);
    return out->error[0] == '\0';
}

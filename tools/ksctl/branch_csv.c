#include "tools/ksctl/branch_csv.h"

#include <csv.h>
#include <ctype.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>

#include "base/addr.h"
#include "base/conf/saved_text.h"
#include "base/secret.h"

enum { COLUMN_MAX = 64, COLUMN_NAME_MAX = 64, CELL_MAX = 4096 };

/* Each pattern matches the aliases of a heading, in lowercase and without spaces and punctuation.
 * Aliases apply only to a file without an "identity" heading. api/web/branch_csv.js has the same table. */
static const struct {
    const char *name, *pattern;
} fields[] = {
    {"identity", "^(wan|(wan|public|external)?(ip(v[46])?|(ip(v[46])?)?addr(ess)?))$"},
    {"groups", "^(gdoi|getvpn|vpn)?groups?(names?)?$"},
    {"site", "^site(name)?$"},
};

struct parser {
    struct branch_table *out;
    const regex_t *aliases;                    /* one for each field */
    bool needs_exact_identity;                 /* No aliases apply. */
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
    else if (!p->needs_exact_identity && strcmp(column, "identity") == 0 &&
             addr_parse(&(struct addr){0}, text) != E_OK)
        fail(p, "expected an IP address; name the column with the WAN addresses or certificate names "
                "\"identity\"");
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

static bool is_alias(const struct parser *p, const char *heading, size_t field)
{
    char name[COLUMN_NAME_MAX] = "";
    for (size_t len = 0; *heading != '\0'; heading++)
        if (isalnum((unsigned char)*heading) || *heading == '#' || *heading == ':')
            name[len++] = *heading;
    return regexec(&p->aliases[field], name, 0, NULL, 0) == 0;
}

/* Renames the alias of a field. If a column has the field's exact name, its aliases remain unknown columns. */
static void resolve_alias(struct parser *p, size_t field)
{
    char reason[128];
    const char *name = fields[field].name;
    size_t found = 0;
    for (size_t i = 0; i < p->column_count; i++)
        if (strcmp(p->columns[i], name) == 0)
            return;
    for (p->column = 0; p->column < p->column_count; p->column++) {
        if (!is_alias(p, p->columns[p->column], field))
            continue;
        snprintf(reason, sizeof(reason),
                 "this heading and that of column %zu both mean \"%s\"; give the right column that name",
                 found, name);
        if (found != 0)
            fail(p, reason);
        found = p->column + 1;
        snprintf(p->columns[p->column], COLUMN_NAME_MAX, "%s", name);
    }
}

/* The header is the first row with an identity column. */
static void check_header(struct parser *p)
{
    static const char *const names[] = {"identity", "credential", "groups", "site", "secret"};
    size_t count = p->column < COLUMN_MAX ? p->column : COLUMN_MAX;
    for (size_t i = 0; i < count; i++)
        if (p->needs_exact_identity ? strcmp(p->columns[i], "identity") == 0 : is_alias(p, p->columns[i], 0))
            p->column_count = count;
    for (size_t i = 0; i < ARRAY_LEN(fields) && !p->needs_exact_identity; i++)
        resolve_alias(p, i);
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
static bool parse(struct parser p, struct bytes text, char separator)
{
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

/* An exact "identity" heading is sought first, because a title above it may read "IP address". Aliases
 * are sought with the comma last, because another heading may list "address" between commas. */
static bool parse_any_form(struct branch_table *out, struct bytes text)
{
    regex_t aliases[ARRAY_LEN(fields)];
    size_t count = 0;
    bool found = false;
    while (count < ARRAY_LEN(fields) &&
           regcomp(&aliases[count], fields[count].pattern, REG_EXTENDED | REG_NOSUB) == 0)
        count++;
    for (int pass = 0; pass < 2 && count == ARRAY_LEN(fields); pass++)
        for (const char *separator = pass == 0 ? ",;\t|" : "|\t;,"; *separator != '\0' && !found; separator++)
            found = parse((struct parser){out, aliases, .needs_exact_identity = pass == 0, .row = 1}, text,
                          *separator);
    while (count > 0)
        regfree(&aliases[--count]);
    return found;
}

bool branch_csv_read(struct branch_table *out, struct bytes file)
{
    *out = (struct branch_table){.branches = json_array(), .rows = json_array()};
    uint8_t *buffer = malloc(saved_text_room(file.len) + 1);
    if (buffer == NULL) {
        snprintf(out->error, sizeof(out->error), "out of memory");
        return false;
    }
    struct bytes text = {buffer, 0};
    const char *kind = saved_kind(file);
    if (kind == NULL)
        kind = saved_text(file, buffer, &text.len);
    if (kind != NULL)
        snprintf(out->error, sizeof(out->error), "the file is %s; save it as \"CSV UTF-8\"", kind);
    else if (!parse_any_form(out, text))
        snprintf(out->error, sizeof(out->error),
                 "no header row found; expected one such as identity,groups,site");
    else if (out->error[0] == '\0' && json_array_size(out->branches) == 0)
        snprintf(out->error, sizeof(out->error), "no branches found below the header row");
    secret_wipe(buffer, text.len);
    free(buffer);
    return out->error[0] == '\0';
}

/* conf_scan_fuzz.c - the scanner keeps its output bound and every line, whatever the file holds. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf/conf_scan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t count_lines(const char *text, size_t len)
{
    size_t count = 0;
    for (size_t i = 0; i < len; i++)
        count += text[i] == '\n';
    return count;
}

/* libconfig requires a newline after a line comment, so the scanner adds one if the file ends in such a comment. */
static bool ends_in_line_comment(const char *text, size_t len)
{
    enum { CODE, STRING, LINE_COMMENT, BLOCK_COMMENT } in = CODE;
    for (size_t i = 0; i < len; i++) {
        const int c = (uint8_t)text[i], next = i + 1 < len ? (uint8_t)text[i + 1] : 0;
        if (in == CODE && c == '"') {
            in = STRING;
        } else if (in == CODE && (c == '#' || (c == '/' && next == '/'))) {
            in = LINE_COMMENT;
        } else if ((in == CODE && c == '/' && next == '*') ||
                   (in == BLOCK_COMMENT && c == '*' && next == '/')) {
            in = in == CODE ? BLOCK_COMMENT : CODE;
            i++;
        } else if (in == STRING && c == '\\') {
            i++;
        } else if ((in == STRING && c == '"') || (in == LINE_COMMENT && c == '\n')) {
            in = CODE;
        }
    }
    return in == LINE_COMMENT;
}

static void check_scan(const char *text, size_t size, bool is_sent)
{
    char *out = malloc(2 * size + 1);
    if (out == NULL)
        return;
    struct conf_scan scan = {.text = text, .len = size, .is_sent = is_sent, .out = out};
    if (conf_scan(&scan) == E_OK) {
        const size_t lines = count_lines(text, size);
        if (scan.out_len > 2 * size || strlen(out) != scan.out_len)
            abort();
        if (count_lines(out, scan.out_len) != lines + ends_in_line_comment(text, size) ||
            scan.line != lines + 1)
            abort();
    } else if (scan.what == NULL) {
        abort();
    }
    free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_scan((const char *)data, size, false);
    check_scan((const char *)data, size, true);
    return 0;
}

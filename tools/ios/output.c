#include "tools/ios/output.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/text_append.h"

bool ios_text_open(struct ios_report *report, struct ios_text *text)
{
    *text = (struct ios_text){0};
    text->out = open_memstream(&text->data, &text->len);
    report->out_of_memory |= text->out == NULL;
    return text->out != NULL;
}

bool ios_text_finish(struct ios_report *report, struct ios_text *text)
{
    bool failed = ferror(text->out) != 0;
    failed |= fclose(text->out) != 0 || text->data == NULL;
    report->out_of_memory |= failed;
    return !failed;
}

void ios_text_save(struct ios_report *report, struct ios_text *text, const char *name)
{
    if (ios_text_finish(report, text) && text->len > 0)
        ios_add_file(report, name, bytes_of_text(text->data));
    free(text->data);
}

/* '#' is escaped too, so that it always begins a comment in generated text. */
static void put_escaped(FILE *out, const char *text)
{
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++)
        fprintf(out, isprint(*c) && strchr("\"\\#", *c) == NULL ? "%c" : "\\x%02x", *c);
}

void ios_put_string(FILE *out, const char *text)
{
    fputc('"', out);
    put_escaped(out, text);
    fputc('"', out);
}

void ios_put_path(FILE *out, const struct ios_report *report, const char *name)
{
    fputc('"', out);
    put_escaped(out, report->request->directory);
    fprintf(out, "/%s\"", name);
}

void ios_put_source(FILE *out, const struct ios_statement *source)
{
    if (source != NULL)
        fprintf(out, " # line %u", source->line.number);
    fputc('\n', out);
}

static size_t setting_len(const char *line)
{
    size_t len = strcspn(line, "#\n");
    return len - (len > 0 && line[len] == '#');
}

static const char *next_line(const char *line)
{
    line += strcspn(line, "\n");
    return line + (*line != '\0');
}

const char *ios_text_difference(const char *a, const char *b)
{
    for (; *a != '\0' || *b != '\0'; a = next_line(a), b = next_line(b))
        if (setting_len(a) != setting_len(b) || memcmp(a, b, setting_len(a)) != 0)
            return b + strspn(b, " ");
    return NULL;
}

const char *ios_safe_name(struct ios_report *report, const struct ios_statement *block,
                          char out[IOS_SAFE_NAME_MAX])
{
    snprintf(out, IOS_SAFE_NAME_MAX, "%s", block->arg[0]);
    for (char *c = out; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && *c != '-' && (*c != '.' || c == out))
            *c = '_';
    if (strcmp(out, block->arg[0]) != 0)
        ios_note(report, block, IOS_CHANGED, "renamed to %s", out);
    return out;
}

void ios_put_group_identity(FILE *out, struct ios_report *report, const struct ios_statement *group)
{
    const struct ios_statement *identity = ios_require(report, group, IOS_GROUP_IDENTITY, "identity number");
    char name[IOS_SAFE_NAME_MAX];
    uint32_t number = 0;
    fprintf(out, "name = \"%s\"; identity = ", ios_safe_name(report, group, name));
    if (identity == NULL || ios_number(identity->arg[0], &number))
        fprintf(out, "%u;", number);
    else
        fprintf(out, "\"%s\";", identity->arg[0]);
    if (number > INT32_MAX)
        ios_note(report, identity, IOS_ERROR, "expected a number up to %d", INT32_MAX);
    ios_put_source(out, identity);
}

const char *ios_join(struct ios_line line, char *out, size_t size)
{
    out[0] = '\0';
    for (size_t i = 0; i < line.count; i++)
        text_append(out, size, "%s%s", i > 0 ? " " : "", line.words[i]);
    return out;
}

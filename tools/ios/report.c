#include "tools/ios/report.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"
#include "tools/ios/output.h"

enum { FINDING_TEXT_MAX = 512 };

const char *const ios_verdict_names[IOS_VERDICT_COUNT] = {"kept",     "changed",  "assumed", "warning",
                                                          "accepted", "decision", "error"};
const char *const ios_decision_codes[IOS_DECISION_COUNT] = {
    "ike", "transform", "sid", "local-acl", "replay", "sgt", "several-sa", "secret", "pki", "restriction"};

void *ios_append(struct ios_report *report, void *array, size_t *count, size_t size)
{
    char *elements;
    memcpy(&elements, array, sizeof(elements));
    if ((*count & (*count - 1)) == 0) { /* The capacity doubles at each power of two. */
        elements = realloc(elements, (*count > 0 ? 2 * *count : 1) * size);
        if (elements == NULL) {
            report->out_of_memory = true;
            return NULL;
        }
        memcpy(array, &elements, sizeof(elements));
    }
    return memset(elements + (*count)++ * size, 0, size);
}

PRINTF_LIKE(5, 0)
static void add(struct ios_report *report, const struct ios_statement *at, enum ios_verdict verdict,
                const char *code, const char *format, va_list arguments)
{
    struct ios_result *result = report->result;
    char text[FINDING_TEXT_MAX];
    if (at == NULL)
        return;
    vsnprintf(text, sizeof(text), format, arguments);
    for (char *c = text; *c != '\0'; c++)
        if (!isprint((unsigned char)*c))
            *c = '?';
    struct ios_finding *finding =
        ios_append(report, &result->findings, &result->finding_count, sizeof(*finding));
    if (finding == NULL)
        return;
    *finding = (struct ios_finding){(size_t)(at->config - report->configs),
                                    at->line.number,
                                    result->finding_count,
                                    verdict,
                                    code,
                                    strdup(text)};
    report->out_of_memory |= finding->text == NULL;
    result->totals[verdict]++;
}

void ios_note(struct ios_report *report, const struct ios_statement *at, enum ios_verdict verdict,
              const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    add(report, at, verdict, NULL, format, arguments);
    va_end(arguments);
}

void ios_decide(struct ios_report *report, const struct ios_statement *at, enum ios_decision decision,
                const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    add(report, at, report->request->accepted[decision] ? IOS_ACCEPTED : IOS_DECISION,
        ios_decision_codes[decision], format, arguments);
    va_end(arguments);
}

void ios_use(struct ios_report *report, const struct ios_statement *statement)
{
    char text[FINDING_TEXT_MAX];
    if (statement == NULL || statement->kind == IOS_REMARK)
        return;
    if (statement->overridden_by != 0) {
        ios_note(report, statement, IOS_CHANGED, "overridden by line %u", statement->overridden_by);
        return;
    }
    if (statement->kind == IOS_UNKNOWN && statement->arg[0][0] != '\0')
        ios_note(report, statement, IOS_ERROR, "unknown word \"%.40s\" in the block that begins on line %u",
                 statement->arg[0], statement->parent->line.number);
    else if (statement->kind == IOS_UNKNOWN)
        ios_note(report, statement, IOS_ERROR, "incomplete or ambiguous statement");
    else if (statement->kind == IOS_MALFORMED && ios_is_negated(statement))
        ios_note(report, statement, IOS_ERROR,
                 "no earlier line matches; delete this line and the one that it removes");
    else if (statement->kind == IOS_MALFORMED)
        ios_note(report, statement, IOS_ERROR, "expected one group name");
    else if (statement->kind == IOS_UNUSED)
        ios_note(report, statement, IOS_CHANGED, "omitted: \"%s\" has no equivalent",
                 ios_join(statement->line, text, sizeof(text)));
    else
        ios_note(report, statement, IOS_KEPT, "%s", ios_join(statement->line, text, sizeof(text)));
    for (const struct ios_statement *child = statement->first; child != NULL; child = child->next)
        ios_use(report, child);
}

const struct ios_statement *ios_child_or(struct ios_report *report, const struct ios_statement *block,
                                         enum ios_kind kind, const char *default_text)
{
    const struct ios_statement *child = ios_child(block, kind);
    if (child == NULL)
        ios_note(report, block, IOS_ASSUMED, "%s (IOS default)", default_text);
    return child;
}

const struct ios_statement *ios_require(struct ios_report *report, const struct ios_statement *block,
                                        enum ios_kind kind, const char *syntax)
{
    const struct ios_statement *child = ios_child(block, kind);
    if (child == NULL)
        ios_note(report, block, IOS_ERROR, "\"%s\" is missing from this block", syntax);
    return child;
}

const struct ios_statement *ios_resolve(struct ios_report *report, const struct ios_statement *reference,
                                        enum ios_kind kind, const char *what)
{
    if (reference == NULL)
        return NULL;
    const struct ios_statement *block = ios_named(&reference->config->root, kind, reference->arg[0]);
    if (block == NULL)
        ios_note(report, reference, IOS_ERROR, "%s %s is not defined", what, reference->arg[0]);
    ios_use(report, block);
    return block;
}

void ios_add_file(struct ios_report *report, const char *name, struct bytes content)
{
    struct ios_file *file =
        ios_append(report, &report->result->files, &report->result->file_count, sizeof(*file));
    if (file == NULL || (file->text = calloc(1, content.len + 1)) == NULL) {
        report->out_of_memory = true;
        return;
    }
    snprintf(file->name, sizeof(file->name), "%s", name);
    memcpy(file->text, content.data, content.len);
    file->len = content.len;
}

/* Within a line, the most serious finding comes first. */
static int compare_findings(const void *left, const void *right)
{
    const struct ios_finding *a = left, *b = right;
    if (a->input != b->input)
        return a->input < b->input ? -1 : 1;
    if (a->line != b->line)
        return a->line < b->line ? -1 : 1;
    if (a->verdict != b->verdict)
        return a->verdict > b->verdict ? -1 : 1;
    return a->order < b->order ? -1 : a->order > b->order;
}

static bool is_redundant(const struct ios_finding *finding, const struct ios_finding *earlier, size_t count)
{
    while (count-- > 0 && earlier[count].input == finding->input && earlier[count].line == finding->line) {
        bool is_remark = earlier[count].verdict == IOS_ASSUMED || earlier[count].verdict == IOS_WARNING;
        if ((finding->verdict == IOS_KEPT && !is_remark) || strcmp(earlier[count].text, finding->text) == 0)
            return true;
    }
    return false;
}

static void drop_files(struct ios_result *result)
{
    for (size_t i = 0; i < result->file_count; i++) {
        if (result->files[i].text != NULL)
            secret_wipe(result->files[i].text, result->files[i].len);
        free(result->files[i].text);
    }
    result->file_count = 0;
}

void ios_report_finish(struct ios_report *report)
{
    struct ios_result *result = report->result;
    size_t count = 0;
    if (report->out_of_memory || result->finding_count == 0)
        return;
    qsort(result->findings, result->finding_count, sizeof(*result->findings), compare_findings);
    for (size_t i = 0; i < result->finding_count; i++) {
        if (is_redundant(&result->findings[i], result->findings, count)) {
            result->totals[result->findings[i].verdict]--;
            free(result->findings[i].text);
        } else {
            result->findings[count++] = result->findings[i];
        }
    }
    result->finding_count = count;
    if (result->totals[IOS_ERROR] + result->totals[IOS_DECISION] > 0)
        drop_files(result);
}

void ios_result_print(const struct ios_result *result, const struct ios_request *request, FILE *out)
{
    for (size_t i = 0; i < result->finding_count; i++) {
        const struct ios_finding *finding = &result->findings[i];
        fputs(request->inputs[finding->input].name, out);
        if (finding->line != 0)
            fprintf(out, ":%u", finding->line);
        fprintf(out, ": %s", ios_verdict_names[finding->verdict]);
        if (finding->code != NULL)
            fprintf(out, " (%s)", finding->code);
        fprintf(out, ": %s\n", finding->text);
    }
}

void ios_result_close(struct ios_result *result)
{
    for (size_t i = 0; i < result->finding_count; i++)
        free(result->findings[i].text);
    drop_files(result);
    free(result->findings);
    free(result->files);
    *result = (struct ios_result){0};
}

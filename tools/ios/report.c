#include "tools/ios/report.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"
#include "tools/ios/output.h"

enum { FINDING_TEXT_MAX = 512 };
enum { MARK_REPORTED = 1, MARK_OMITTED = 2 };

const char *const ios_verdict_names[IOS_VERDICT_COUNT] = {"kept",     "changed",  "assumed", "warning",
                                                          "accepted", "decision", "error"};
const char *const ios_decision_codes[IOS_DECISION_COUNT] = {
    "ike",        "transform", "sid", "local-acl",   "replay", "sgt",
    "several-sa", "secret",    "pki", "restriction", "unknown"};

void *ios_append(struct ios_report *report, void *array, size_t *count, size_t size)
{
    char *elements;
    memcpy(&elements, array, sizeof(elements));
    if ((*count & (*count - 1)) == 0) { /* The capacity doubles at each power of two. */
        char *grown = realloc(elements, (*count > 0 ? 2 * *count : 1) * size);
        if (grown == NULL) {
            report->out_of_memory = true;
            return NULL;
        }
        elements = grown;
        memcpy(array, &elements, sizeof(elements));
    }
    return memset(elements + (*count)++ * size, 0, size);
}

static uint8_t *marks_of(const struct ios_report *report, const struct ios_statement *statement)
{
    return &report->marks[statement->config - report->configs][statement - statement->config->statements];
}

bool ios_is_reported(const struct ios_report *report, const struct ios_statement *statement)
{
    return (*marks_of(report, statement) & MARK_REPORTED) != 0;
}

bool ios_is_omitted(const struct ios_report *report, const struct ios_statement *statement)
{
    return (*marks_of(report, statement) & MARK_OMITTED) != 0;
}

static bool is_remark(enum ios_verdict verdict)
{
    return verdict == IOS_ASSUMED || verdict == IOS_WARNING;
}

PRINTF_LIKE(5, 0)
static void add(struct ios_report *report, const struct ios_statement *at, enum ios_verdict verdict,
                const char *code, const char *format, va_list arguments)
{
    struct ios_result *result = report->result;
    char text[FINDING_TEXT_MAX];
    if (at == NULL)
        return;
    if (at->kind != IOS_ROOT && !is_remark(verdict))
        *marks_of(report, at) |= MARK_REPORTED;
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

void ios_omit(struct ios_report *report, const struct ios_statement *at, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    add(report, at, IOS_CHANGED, NULL, format, arguments);
    va_end(arguments);
    if (at != NULL)
        *marks_of(report, at) |= MARK_OMITTED;
}

const struct ios_statement *ios_keep(struct ios_report *report, const struct ios_statement *statement)
{
    char text[FINDING_TEXT_MAX];
    if (statement != NULL && !ios_is_reported(report, statement))
        ios_note(report, statement, IOS_KEPT, "%s", ios_join(statement->line, text, sizeof(text)));
    return statement;
}

const struct ios_statement *ios_take(struct ios_report *report, const struct ios_statement *block,
                                     enum ios_kind kind)
{
    return ios_keep(report, ios_child(block, kind));
}

const struct ios_statement *ios_take_or(struct ios_report *report, const struct ios_statement *block,
                                        enum ios_kind kind, const char *default_text)
{
    const struct ios_statement *child = ios_take(report, block, kind);
    if (child == NULL)
        ios_note(report, block, IOS_ASSUMED, "%s (IOS default)", default_text);
    return child;
}

const struct ios_statement *ios_require(struct ios_report *report, const struct ios_statement *block,
                                        enum ios_kind kind, const char *syntax)
{
    const struct ios_statement *child = ios_take(report, block, kind);
    if (child == NULL)
        ios_note(report, block, IOS_ERROR, "\"%s\" is missing from this block", syntax);
    return child;
}

const struct ios_statement *ios_resolve(struct ios_report *report, const struct ios_statement *reference,
                                        enum ios_kind kind, const char *what)
{
    if (ios_keep(report, reference) == NULL)
        return NULL;
    const struct ios_statement *block = ios_named(reference->config, kind, reference->arg[0]);
    if (block == NULL)
        ios_note(report, reference, IOS_ERROR, "%s %s is not defined", what, reference->arg[0]);
    return ios_keep(report, block);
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

static int compare_lines(const struct ios_finding *a, const struct ios_finding *b)
{
    if (a->input != b->input)
        return a->input < b->input ? -1 : 1;
    return (a->line > b->line) - (a->line < b->line);
}

/* Within a line, the most serious finding comes first. */
static int sort_for_reading(const void *left, const void *right)
{
    const struct ios_finding *a = left, *b = right;
    int order = compare_lines(a, b);
    if (order == 0)
        order = (int)b->verdict - (int)a->verdict;
    return order != 0 ? order : (a->order > b->order) - (a->order < b->order);
}

static int sort_by_text(const void *left, const void *right)
{
    const struct ios_finding *a = left, *b = right;
    int order = compare_lines(a, b);
    if (order == 0)
        order = strcmp(a->text, b->text);
    return order != 0 ? order : sort_for_reading(a, b);
}

static void discard(struct ios_result *result, const struct ios_finding *finding)
{
    result->totals[finding->verdict]--;
    free(finding->text);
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

/* Removes repetitions within a line, and "kept" from a line that has another verdict. */
static void remove_redundant(struct ios_result *result)
{
    struct ios_finding *findings = result->findings;
    size_t count = 1;
    qsort(findings, result->finding_count, sizeof(*findings), sort_by_text);
    for (size_t i = 1; i < result->finding_count; i++) {
        if (compare_lines(&findings[i], &findings[count - 1]) == 0 &&
            strcmp(findings[i].text, findings[count - 1].text) == 0)
            discard(result, &findings[i]);
        else
            findings[count++] = findings[i];
    }
    qsort(findings, count, sizeof(*findings), sort_for_reading);
    result->finding_count = 0;
    bool has_verdict = false;
    for (size_t i = 0; i < count; i++) {
        struct ios_finding finding = findings[i];
        has_verdict = has_verdict && compare_lines(&finding, &findings[result->finding_count - 1]) == 0;
        if (has_verdict && finding.verdict == IOS_KEPT)
            discard(result, &finding);
        else
            findings[result->finding_count++] = finding;
        has_verdict |= !is_remark(finding.verdict);
    }
}

void ios_report_finish(struct ios_report *report)
{
    struct ios_result *result = report->result;
    if (report->out_of_memory || result->finding_count == 0)
        return;
    remove_redundant(result);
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

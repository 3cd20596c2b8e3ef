/* report.h - collects the findings and files of one import. A failed allocation is remembered and reported once,
 * at the end. */
#ifndef IOS_REPORT_H
#define IOS_REPORT_H

#include "base/compiler.h"
#include "tools/ios/import.h"
#include "tools/ios/parser.h"

struct ios_report {
    const struct ios_request *request;
    struct ios_result *result;
    struct ios_config configs[IOS_INPUT_MAX];
    FILE *routers; /* What routers need before they move. */
    bool out_of_memory;
};

/* These do nothing if at is NULL, so that a caller need not test whether a statement is present. */
void ios_note(struct ios_report *report, const struct ios_statement *at, enum ios_verdict verdict,
              const char *format, ...) PRINTF_LIKE(4, 5);
void ios_decide(struct ios_report *report, const struct ios_statement *at, enum ios_decision decision,
                const char *format, ...) PRINTF_LIKE(4, 5);
/* Declares a statement and all within it relevant. Unknown lines become errors, and lines that get no other
 * verdict are reported as kept. */
void ios_use(struct ios_report *report, const struct ios_statement *statement);
/* Like ios_child, but an absent statement is reported with the IOS default that applies. */
const struct ios_statement *ios_child_or(struct ios_report *report, const struct ios_statement *block,
                                         enum ios_kind kind, const char *default_text);
/* Like ios_child, but an absent statement is an error. */
const struct ios_statement *ios_require(struct ios_report *report, const struct ios_statement *block,
                                        enum ios_kind kind, const char *syntax);
/* Finds and uses the global block that reference->arg[0] names. An undefined name is an error. */
const struct ios_statement *ios_resolve(struct ios_report *report, const struct ios_statement *reference,
                                        enum ios_kind kind, const char *what);

/* Appends a zeroed element to a heap array and returns it, or NULL. array points to the array's pointer. */
void *ios_append(struct ios_report *report, void *array, size_t *count, size_t size);
void ios_add_file(struct ios_report *report, const char *name, struct bytes content);
/* Sorts the findings and removes repetitions. Discards the files if an error or a decision is open. */
void ios_report_finish(struct ios_report *report);

#endif

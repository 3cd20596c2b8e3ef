/* output.h - writes generated configuration files, quoting all text that comes from the input. */
#ifndef IOS_OUTPUT_H
#define IOS_OUTPUT_H

#include "tools/ios/report.h"

enum { IOS_SAFE_NAME_MAX = 64 };

/* A file in memory. data and len are valid after ios_text_finish, and the caller frees data. */
struct ios_text {
    FILE *out;
    char *data;
    size_t len;
};

bool ios_text_open(struct ios_report *report, struct ios_text *text);
bool ios_text_finish(struct ios_report *report, struct ios_text *text);
/* Finishes the text, adds it to the result unless it is empty, and frees it. */
void ios_text_save(struct ios_report *report, struct ios_text *text, const char *name);

void ios_put_string(FILE *out, const char *text);
/* Writes the quoted path of a generated file. */
void ios_put_path(FILE *out, const struct ios_report *report, const char *name);
/* Ends a line, with a comment that names the source line if there is one. */
void ios_put_source(FILE *out, const struct ios_statement *source);
/* Compares two generated texts, disregarding those comments. Returns the first line of b that differs, or NULL. */
const char *ios_text_difference(const char *a, const char *b);

/* Writes the name and identity settings of a group, which key servers and members share. */
void ios_put_group_identity(FILE *out, struct ios_report *report, const struct ios_statement *group);
/* Converts block->arg[0] into a name that is valid for a group, a trust anchor and a file. */
const char *ios_safe_name(struct ios_report *report, const struct ios_statement *block,
                          char out[IOS_SAFE_NAME_MAX]);
const char *ios_join(struct ios_line line, char *out, size_t size);

#endif

/* branch_enrol.h - obtains enrolment commands, for one branch or for all branches of an import. */
#ifndef TOOLS_KSCTL_BRANCH_ENROL_H
#define TOOLS_KSCTL_BRANCH_ENROL_H

#include "tools/ksctl/ksctl.h"

/* Creates a token, and explains a refusal. The caller releases *out, whose "command" is set on success. */
enum exit_code branch_enrol_request(struct ksctl *k, const char *group, const char *address, bool readmit,
                                    json_t **out);

/* A CSV file of mode 0600 with one enrolment command per branch. The functions print their errors. */
struct command_file {
    const char *path;
    int fd;
    bool is_new;
    json_t *listed; /* The identities in the file are the keys of this object. */
    size_t written;
};

/* Refuses an existing file unless append is set. Call command_file_close in either case. */
bool command_file_open(struct command_file *file, const char *path, bool append);
/* Adds a row for each of these branches that awaits enrolment and is not listed yet. Each row is on disk before
 * the next token is created, so the rows are complete and valid after any failure. */
enum exit_code command_file_fill(struct command_file *file, struct ksctl *k, const json_t *branches);
/* Deletes a new file that has received no row. */
void command_file_close(struct command_file *file);

#endif

/* branch_wait.h - follows the key replacements that lock out a removed branch. */
#ifndef TOOLS_KSCTL_BRANCH_WAIT_H
#define TOOLS_KSCTL_BRANCH_WAIT_H

#include "tools/ksctl/ksctl.h"

/* Prints one entry of a removal's evictions. */
void branch_print_eviction(FILE *out, const json_t *eviction);
/* Polls the groups, updates the entries of evictions, and prints each change to out. Returns EXIT_DONE only if
 * every group has deleted the keys that the branch holds. Other outcomes are explained on stderr. */
enum exit_code branch_wait(struct ksctl *k, json_t *evictions, FILE *out);

#endif

/* policy_text.h - describes edits and grants for replies, logs and the history. No decision depends on these
 * sentences. */
#ifndef CLUSTER_POLICY_POLICY_TEXT_H
#define CLUSTER_POLICY_POLICY_TEXT_H

#include "cluster/policy/policy_grants.h"

enum { POLICY_CHANGE_MAX = 1024 }; /* more lines than a log message or a summary can show */

/* Lines such as "group blue: tek.lifetime_s 3600, was 7200". Release it with free(). */
struct policy_text {
    size_t count;            /* including the lines that did not fit */
    size_t listed, capacity; /* the used and the allocated entries of 'lines' */
    char lines[][POLICY_TEXT_MAX];
};

struct policy_text *policy_text_new(size_t capacity); /* NULL if memory is short */
void PRINTF_LIKE(2, 3) policy_text_add(struct policy_text *text, const char *format, ...);
bool policy_text_has(const struct policy_text *text, const char *line); /* to avoid listing it twice */
/* Describes the first max_lines changes, and counts all of them. E_NO_MEMORY. */
err_t policy_text_changes(const struct policy_diff *diff, size_t max_lines, struct policy_text **out);
/* The same for a caller that only displays the difference between two documents. */
err_t policy_text_compare(const struct policy *from, const struct policy *to, size_t max_lines,
                          struct policy_text **out);
/* Describes every grant as access that is restored, as in "deleted group blue". E_NO_MEMORY. */
err_t policy_text_grants(const struct policy_diff *diff, struct policy_text **out);
void policy_text_grant(const struct policy_grant *grant, char out[POLICY_TEXT_MAX]);
/* Returns "rsa 2048" or the like. Stored fingerprints depend on this spelling. */
const char *policy_text_signing(const struct signing_kind *kind, char out[ID_TEXT_MAX]);
/* Joins as many lines as fit into one: "first; second; and 3 more". */
const char *policy_text_join(const struct policy_text *text, char *out, size_t size);
/* The same with newlines, as a revision stores it. Returns the length. */
size_t policy_text_summary(const struct policy_text *text, char out[POLICY_SUMMARY_MAX]);

#endif

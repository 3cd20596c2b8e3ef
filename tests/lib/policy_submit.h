/* policy_submit.h - proposes a document without the key server's pipeline, for tests of the cluster. */
#ifndef TESTS_LIB_POLICY_SUBMIT_H
#define TESTS_LIB_POLICY_SUBMIT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_propose.h"
#include "cluster/policy/policy_text.h"
#include "cluster/state/ks_revision.h"

struct policy_submission {
    uint8_t id[POLICY_CHANGE_ID_LEN]; /* If it is all zeros, a random ID is used. */
    uint64_t revision;                /* the base revision, or 0 for the current one */
    enum revision_origin origin;
    const char *author; /* or NULL */
    const struct policy *policy;
};

/* Compares the document with the current policy, and passes the difference to policy_propose. */
static inline err_t policy_submit(const struct policy_port *port, const struct policy_submission *submission,
                                  policy_done_fn done, void *context)
{
    const struct policy_maker maker = policy_port_maker(port);
    struct policy *current = NULL;
    struct policy_diff diff = {0};
    struct policy_text *text = NULL;
    char summary[POLICY_SUMMARY_MAX];
    struct cmd_policy_commit commit = {.origin = submission->origin};
    commit.revision = submission->revision != 0 ? submission->revision : ks_revision_now(maker.state);
    memcpy(commit.change_id, submission->id, sizeof(commit.change_id));
    snprintf(commit.author, sizeof(commit.author), "%s",
             submission->author != NULL ? submission->author : "?");
    err_t err = policy_make_current(&maker, &current);
    if (err == E_OK)
        err = policy_diff_init(&diff, current, submission->policy);
    if (err == E_OK)
        err = policy_text_changes(&diff, POLICY_CHANGE_MAX, &text);
    if (err == E_OK) {
        commit.summary = (struct bytes){(const uint8_t *)summary, policy_text_summary(text, summary)};
        err = policy_propose(port, &diff, (struct policy_audit){0}, &commit, done, context);
    }
    free(text);
    policy_diff_close(&diff);
    policy_free(current);
    return err;
}

#endif

/* policy_draft.h - a policy change that has not been committed yet. Work on a draft is divided into steps, so
 * that a large one does not stall the event loop. */
#ifndef SERVER_POLICY_POLICY_DRAFT_H
#define SERVER_POLICY_POLICY_DRAFT_H

#include "cluster/policy/policy_readmit.h"
#include "cluster/policy/policy_text.h"
#include "cluster/state/ks_revision.h"
#include "server/core/context.h"

/* The policy from which a document was written. It defaults to the current revision. */
struct policy_base {
    uint64_t revision;
    bool needs_merge; /* Otherwise the document replaces that revision, which must still be current. */
    /* The recorded ksd.conf to merge against, borrowed until the merge. NULL uses the history instead. */
    const struct policy_file *file;
    uint64_t seen; /* the newest revision that the author is known to have seen */
    bool
        is_reused; /* The author has applied a file since that revision, perhaps an earlier version of this one. */
};

/* What the author allows a change to do (policy_gate.h). */
struct policy_consent {
    bool confirm; /* It may lose protection, or start encryption despite an obstacle. */
    bool readmit; /* It may restore withdrawn access. */
};

struct policy_author {
    enum revision_origin origin;
    char name[POLICY_AUTHOR_MAX];
    const struct audit_record *request; /* of an API request, for its user and address; or NULL */
    bool groups_only;                   /* The author's role may change nothing but groups. */
    struct policy_consent consent;
    uint8_t change_id[POLICY_CHANGE_ID_LEN]; /* Optional; a change with this ID commits only once. */
    char summary[POLICY_TEXT_MAX]; /* Optional; it replaces the list of changes in log and history. */
};

enum draft_outcome {
    DRAFT_PENDING,
    DRAFT_ACCEPTED,    /* The draft was committed, changes nothing, or passed a dry run. */
    DRAFT_UNKNOWN,     /* Quorum was lost, but the change may still commit. */
    DRAFT_OUTDATED,    /* Another change was committed first. */
    DRAFT_INTERRUPTED, /* The policy changed between two steps. */
    DRAFT_CONFLICT,    /* The merge failed. E_NOT_FOUND means that the base has left the history. */
    DRAFT_OLD_BASE,    /* Its base is too old to tell whether it restores or keeps withdrawn access. */
    DRAFT_READMITS,    /* It would restore withdrawn access without consent. */
    DRAFT_UNCONFIRMED, /* It would lose protection without consent. */
    DRAFT_PREMATURE,   /* It would start encryption despite an obstacle, without consent. */
    DRAFT_FORBIDDEN,   /* result.why names a section that the author may not change. */
    DRAFT_INVALID,     /* result.why says why the cluster cannot adopt it. */
    DRAFT_FAILED,      /* The server could not evaluate it; see result.err. */
};

struct policy_draft;
typedef void (*policy_step_fn)(struct policy_draft *draft);

/* The draft owns its documents, lists and JSON values. */
struct policy_draft {
    struct core *core;
    struct policy_maker maker;
    struct store *store; /* for the history; NULL if the core has none */
    uint64_t revision;   /* the current revision when the draft was opened */
    struct policy *current;
    char *omitted_names; /* for an excerpt: the names that the other keys authorize, space-separated */
    struct policy_history history; /* set by policy_draft_open_history */
    struct maker_copy *maker_copy; /* owns history.maker */
    const struct api_options *api; /* for the branches' health; NULL if the core has none */

    /* The source of the edit (policy_pipeline.h) sets these. */
    struct policy *document;
    struct policy_base base;
    struct policy_author author;
    bool dry_run;
    policy_step_fn done; /* It receives the outcome, and is responsible for freeing the draft. */
    void *context;
    uint64_t context_id; /* used instead of context by a source that can be freed while the draft runs */

    /* The pipeline sets these. Each is zero until its stage has run. */
    struct policy *proposed;      /* the document itself, or the result of the merge */
    struct policy_diff diff;      /* from current to proposed */
    struct policy_text *changes;  /* the same in words */
    struct policy_text *restores; /* the withdrawn access that it restores */
    bool readmits;                /* Some of that admits a peer that is excluded now. */
    json_t *coverage;             /* the effect on traffic (api/view/view_coverage.h) */
    json_t *losses;               /* the losses of protection that need consent, in words */
    json_t *obstacles;            /* what must be done before a group starts to encrypt, in words; or NULL */
    json_t *findings;             /* warnings for the author; the source may add its own first */
    json_t *description;          /* for a request: the body of the reply */
    struct policy_audit audit;    /* the records to commit with the revision */
    enum draft_outcome outcome;
    struct policy_result result;
    const struct group_config *starting[GROUP_MAX]; /* the proposed groups that leave receive-only mode */
    size_t starting_count;

    bool is_large;             /* The draft's steps run in separate turns of the event loop. */
    policy_step_fn work, next; /* of the running step */
};

/* Takes a snapshot of the current policy. Unless peers is NULL, it is an excerpt with only the pre-shared
 * keys for these peers. The caller frees *out, also after E_NO_MEMORY or E_CRYPTO. */
err_t policy_draft_open(struct policy_draft **out, struct core *core, const struct prefix *peers,
                        size_t peer_count);
void policy_draft_free(struct policy_draft *draft); /* Accepts NULL. */
/* Makes this server the author, with a name such as "reload at 10.1.11.2". */
void policy_draft_set_server_author(struct policy_draft *draft, enum revision_origin origin,
                                    const char *action);
/* Prepares draft->history for use on the worker thread, and marks the draft as large, because the size of
 * earlier revisions is unknown. If memory is exhausted, the draft fails. */
void policy_draft_open_history(struct policy_draft *draft);

/* Marks the draft as large if this policy, or this many bytes of text, would stall the loop. */
void policy_draft_mark_if_large(struct policy_draft *draft, const struct policy *policy, size_t text_len);
/* Calls work, which may be NULL, and then next. If the draft has failed by then, or the policy has changed,
 * done is called instead. For a large draft, work runs on another thread, where it must not use core or
 * maker, and next runs in a later turn of the loop, possibly after a reload or during shutdown. */
void policy_draft_step(struct policy_draft *draft, policy_step_fn work, policy_step_fn next);
/* Returns true for E_OK. An error sets the outcome to 'otherwise', and fills result.why if it is empty. */
bool policy_draft_require(struct policy_draft *draft, err_t err, enum draft_outcome otherwise);
/* Returns the revision that an earlier attempt with this change ID created. NULL for none or a dry run. */
const struct ks_revision *policy_draft_find_earlier(const struct policy_draft *draft);

#endif

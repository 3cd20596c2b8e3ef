/* import.h - converts IOS configurations into Quorate's configuration files. It performs no I/O.
 *
 * Every relevant line gets a finding. A line that is not understood is a decision, and so is a conversion that
 * would protect less traffic, admit other members or require a change on the routers. A decision stays open until
 * the caller accepts its code. */
#ifndef IOS_IMPORT_H
#define IOS_IMPORT_H

#include <stdio.h>

#include "base/addr.h"

enum {
    IOS_INPUT_MAX = 8,
    IOS_NAME_MAX = 160,
};

enum ios_verdict {
    IOS_KEPT,
    IOS_CHANGED,
    IOS_ASSUMED, /* An IOS default stands in for an absent statement. */
    IOS_WARNING,
    IOS_ACCEPTED,
    IOS_DECISION,
    IOS_ERROR,
    IOS_VERDICT_COUNT,
};

enum ios_decision {
    IOS_DECIDE_IKE,
    IOS_DECIDE_TRANSFORM,
    IOS_DECIDE_SID,
    IOS_DECIDE_LOCAL_ACL,
    IOS_DECIDE_REPLAY,
    IOS_DECIDE_SGT,
    IOS_DECIDE_SEVERAL_SA,
    IOS_DECIDE_SECRET,
    IOS_DECIDE_PKI,
    IOS_DECIDE_RESTRICTION,
    IOS_DECIDE_UNKNOWN,
    IOS_DECISION_COUNT,
};

extern const char *const ios_verdict_names[IOS_VERDICT_COUNT];
extern const char *const ios_decision_codes[IOS_DECISION_COUNT];

struct ios_request {
    struct {
        const char *name;
        struct bytes text;
    } inputs[IOS_INPUT_MAX];
    size_t input_count;
    const char *directory; /* Where the caller will save the files, which refer to each other. */
    const char *group;     /* NULL imports every group. */
    struct addr address;   /* A Quorate key server, for server_address; optional. */
    bool accepted[IOS_DECISION_COUNT];
};

struct ios_finding {
    size_t input;
    unsigned line; /* 0 refers to the whole file. */
    size_t order;
    enum ios_verdict verdict;
    const char *code; /* Of a decision; otherwise NULL. */
    char *text;       /* It never contains a secret. */
};

struct ios_file {
    char name[IOS_NAME_MAX]; /* Relative to the directory, with at most one subdirectory. */
    char *text;
    size_t len;
};

struct ios_result {
    struct ios_finding *findings; /* In the order of the input. */
    size_t finding_count;
    size_t totals[IOS_VERDICT_COUNT];
    struct ios_file *files; /* While an error or a decision is open, only routers.txt. */
    size_t file_count;
};

/* Fails only with E_NO_MEMORY; problems in the input are findings. The caller closes *out in every case. */
err_t ios_import(const struct ios_request *request, struct ios_result *out);
void ios_result_print(const struct ios_result *result, const struct ios_request *request, FILE *out);
void ios_result_close(struct ios_result *result);

#endif

/* command_access.h - commands about API tokens and the audit log. */
#ifndef CLUSTER_COMMAND_COMMAND_ACCESS_H
#define CLUSTER_COMMAND_COMMAND_ACCESS_H

#include "storage/record_access.h"
#include "storage/record_operation.h"

struct cmd_access_token_set {
    struct access_token token; /* E_EXISTS: an unexpired token has that name; E_FULL */
};
struct cmd_access_token_drop {
    char name[ACCESS_NAME_MAX]; /* E_NOT_FOUND */
};
struct cmd_audit {
    /* Apply sets number, time and previous. The result's revision is the number. */
    struct audit_record record;
    /* In an AUDIT_ASKED record. E_DUPLICATE: a repetition, which is not recorded. E_UNEXPECTED: another request
     * had that key. The result's revision is then the number of the first request. */
    struct operation_mark mark;
    struct bytes answer; /* in an AUDIT_DONE record: the encrypted response; empty: not kept */
};
struct cmd_audit_classified {
    struct cmd_audit audit;
    bool is_change;
};
struct cmd_audit_retention {
    uint16_t days, max_mib; /* E_RANGE: zero */
};

#endif

/* command_access.h - who may use the REST API, and what was done by it. */
#ifndef CLUSTER_COMMAND_COMMAND_ACCESS_H
#define CLUSTER_COMMAND_COMMAND_ACCESS_H

#include "storage/record_access.h"
#include "storage/record_operation.h"

struct cmd_access_token_set {
    struct access_token token; /* E_EXISTS: there is one of that name that has not expired; E_FULL */
};
struct cmd_access_token_drop {
    char name[ACCESS_NAME_MAX]; /* E_NOT_FOUND */
};
struct cmd_audit {
    struct audit_record
        record; /* without number, time and previous; the result's revision is the number that it got */
    /* Of one that asks: how it is known if it comes again. E_DUPLICATE: it did, and nothing is recorded; E_UNEXPECTED: another request had
     * that key. The result's revision is the number of the first one. */
    struct operation_mark mark;
    struct bytes answer; /* DONE: what was answered, sealed; borrowed, empty: not kept */
};
struct cmd_audit_classified {
    struct cmd_audit audit;
    bool is_change;
};
struct cmd_audit_retention {
    uint16_t days, max_mib; /* E_RANGE: zero */
};

#endif

/* op.h - REST operations that run on the event loop. Each OPERATION row of routes.def has one descriptor.
 *
 * The router authorizes the request and calls parse. The dispatcher then waits for a quorum, commits the audit
 * record, answers repeated requests, and calls run. op_finish calls render or explain and records the outcome. */
#ifndef API_OP_H
#define API_OP_H

#include "api/http/reply.h"
#include "storage/record_operation.h"

enum { OP_CAUSE_MAX = 176 };

enum op_flag {
    OP_QUORUM = 1 << 0,       /* needs a quorum, and runs only after its audit record is committed */
    OP_AUDIT_AFTER = 1 << 1,  /* needs no quorum, and is audited when it has finished */
    OP_RETRYABLE = 1 << 2,    /* safe to run again after a change of leader */
    OP_DEDUPLICATES = 1 << 3, /* run recognizes a repeated Idempotency-Key itself */
    OP_NO_CHANGE = 1 << 4,    /* audited, but not retained as a change */
    OP_SECRET_BODY = 1 << 5,  /* the body must not appear in the audit log */
    OP_SLOW = 1 << 6,         /* gets a longer timeout */
    OP_NO_CLUSTER = 1 << 7,   /* also runs before this server has a cluster */
    OP_SERIAL = 1 << 8, /* runs after the previous such operation has finished, because they would conflict */
    OP_BACKGROUND = 1 << 9, /* waits while the worker thread is busy, unless it is OP_SERIAL */
};

struct call;
struct op;

/* Only subject and run are required. */
struct op_def {
    const char *subject; /* prefix of error messages */
    unsigned flags;
    size_t size;              /* of op.data */
    const char *const *query; /* the accepted parameters, NULL-terminated */
    const char *fields;       /* the accepted body fields, space-separated; "*" leaves the body to parse */
    /* HTTP thread. Fills op->data, or puts a problem in op->reply. */
    void (*parse)(struct op *op, struct call *call);
    /* Adds to op->audit.text before the record is committed. */
    void (*annotate)(struct op *op);
    /* Returns an error, or returns E_OK and calls op_finish once, now or later. */
    err_t (*run)(struct op *op);
    /* Returns the body for a success, unless run has filled op->reply. The default has only applied_index. */
    json_t *(*render)(struct op *op);
    /* Describes an error that has no cause yet, with op_cause or with a problem in op->reply. */
    void (*explain)(struct op *op, err_t err);
    enum problem not_found; /* for E_NOT_FOUND with a cause */
    /* Fills in the result of a repeated request from the progress that the cluster has recorded. */
    void (*recall)(struct op *op, const struct operation *earlier);
    /* Any thread. Frees what op->data points to. */
    void (*close)(struct op *op);
};

/* One request. It has one owner at a time: the HTTP thread, the mailbox, then the event loop. */
struct op {
    const struct op_def *def;
    unsigned flags; /* def->flags, unless parse has changed them */
    void *data;     /* the operation's own request and result type; starts zeroed and is wiped */
    /* Optional: the field of data that holds a large parsed body. The dispatcher wipes it on the worker thread and
     * sets it to NULL before it replies. */
    json_t **large_body;
    json_t *resolved; /* from struct call; added to the reply and the audit record */
    struct reply reply;
    char cause[OP_CAUSE_MAX];
    struct audit_record audit;  /* number is 0 until the record is committed */
    struct operation_mark mark; /* identifies the Idempotency-Key and the request */
    uint64_t id;                /* in the mailbox */
    /* Set by the dispatcher: */
    struct server *server;
    struct cluster *cluster;
    struct core *core;
    uint64_t arrived_ms;
    unsigned restarts;
    bool audit_uncertain; /* the leader changed while the audit record was being committed */
};

struct op *op_new(const struct op_def *def); /* NULL: out of memory */
void op_free(struct op *op);
/* Sets the detail of the problem that is about to be returned. */
void op_cause(struct op *op, const char *format, ...) PRINTF_LIKE(2, 3);
/* Completes op->reply for this outcome. */
void op_render(struct op *op, err_t err, uint64_t applied_index);

#endif

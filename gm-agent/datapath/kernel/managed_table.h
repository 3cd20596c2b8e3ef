/* managed_table.h - builds, commits and repairs one nftables table, and preserves its counters.
 *
 * The owner supplies the rules. A commit updates the table in place if it is intact and keeps its layout.
 * Otherwise, or if the kernel rejects the update, it deletes and recreates the table in one transaction. That
 * resets the kernel's counters and can lose a packet in flight. The owner holds the struct, which needs no cleanup. */
#ifndef GM_AGENT_DATAPATH_KERNEL_MANAGED_TABLE_H
#define GM_AGENT_DATAPATH_KERNEL_MANAGED_TABLE_H

#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/host/nft_table.h"

enum { MANAGED_TABLE_COUNTER_MAX = 8 };

struct managed_batch {
    struct bytes bytes; /* Borrowed. */
    uint32_t last_seq;
    uint64_t layout; /* Identifies everything that an update in place cannot change. */
};

struct managed_table_type {
    /* Writes an update, or with recreate the table's deletion and creation, to b, and returns managed_batch_finish.
     * An owner that has its batches ready sets *out instead. */
    err_t (*build)(struct nft_batch *b, bool recreate, void *context, struct managed_batch *out);
    size_t batch_max;                 /* The capacity of b in bytes, or 0 if build does not use it. */
    bool is_exclusive;                /* Created with nft_table_own, so no other program can change it. */
    const char *component, *repaired; /* The log message after a repair. An exclusive table needs none. */
    const char *(*counter_name)(unsigned index);
    unsigned counter_count;
    /* Also read the counters after another program has changed the table, although a reload may restore old values. */
    bool counts_while_changed;
};

struct managed_table {
    const struct managed_table_type *type;
    struct netlink_socket *nft; /* Borrowed. */
    struct nft_table kernel;    /* The name, and the content to expect. */
    uint64_t layout;            /* Of the table in the kernel. The owner may set it for an inherited table. */
    bool was_recreated;         /* By the last successful commit. */
    unsigned repairs;           /* How often it was restored after another program had changed it. */
    uint64_t packets[MANAGED_TABLE_COUNTER_MAX]; /* The total of each counter, as last read. */
    uint64_t carried[MANAGED_TABLE_COUNTER_MAX]; /* The part of it that replaced tables counted. */
};

/* Changes nothing in the kernel. */
void managed_table_init(struct managed_table *table, const struct managed_table_type *type,
                        struct netlink_socket *nft, const char *name);
/* False if the table was never committed or adopted, or if another program has changed it since. */
bool managed_table_is_intact(struct managed_table *table);
/* Passes context to type->build, once or twice. */
err_t managed_table_commit(struct managed_table *table, void *context);
/* Updates table->packets with the sum of all address families. Returns false, and keeps the totals, if the kernel
 * does not answer or the counters cannot be trusted. The totals never decrease. */
bool managed_table_read_counters(struct managed_table *table);
/* Call after deleting the table. Keeps the totals, and makes the next commit create it. */
void managed_table_forget(struct managed_table *table);
err_t managed_batch_finish(struct nft_batch *b, uint64_t layout, struct managed_batch *out);

#endif

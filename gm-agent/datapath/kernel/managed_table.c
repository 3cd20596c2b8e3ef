#include "gm-agent/datapath/kernel/managed_table.h"

#include <assert.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/event.h"

void managed_table_init(struct managed_table *table, const struct managed_table_type *type,
                        struct netlink_socket *nft, const char *name)
{
    assert(type->counter_count <= MANAGED_TABLE_COUNTER_MAX);
    *table = (struct managed_table){.type = type, .nft = nft};
    snprintf(table->kernel.name, sizeof(table->kernel.name), "%s", name);
}

static enum nft_table_state check(struct managed_table *table)
{
    if (table->type->is_exclusive)
        return table->kernel.known ? NFT_TABLE_INTACT : NFT_TABLE_UNKNOWN;
    return nft_table_check(&table->kernel, table->nft);
}

bool managed_table_is_intact(struct managed_table *table)
{
    return check(table) == NFT_TABLE_INTACT;
}

struct counter_reader {
    const struct managed_table *table;
    uint64_t packets[MANAGED_TABLE_COUNTER_MAX];
};

static void restart_reader(void *context)
{
    struct counter_reader *reader = context;
    memcpy(reader->packets, reader->table->carried, sizeof(reader->packets));
}

static bool on_counter(const struct nlmsghdr *message, void *context)
{
    struct counter_reader *reader = context;
    const struct managed_table *table = reader->table;
    struct nft_counter counter;
    if (nft_parse_counter(&counter, message) != E_OK || strcmp(counter.table, table->kernel.name) != 0)
        return true;
    for (unsigned i = 0; i < table->type->counter_count; i++)
        if (strcmp(counter.name, table->type->counter_name(i)) == 0)
            reader->packets[i] += counter.packets;
    return true;
}

bool managed_table_read_counters(struct managed_table *table)
{
    const struct nft_query query = {NFT_MSG_GETOBJ, .family = NFPROTO_UNSPEC};
    struct counter_reader reader = {.table = table};
    restart_reader(&reader);
    if (nft_dump(table->nft, query, on_counter, restart_reader, &reader) != E_OK ||
        (!table->type->counts_while_changed && check(table) == NFT_TABLE_CHANGED))
        return false;
    for (unsigned i = 0; i < table->type->counter_count; i++) {
        if (reader.packets[i] >= table->packets[i])
            table->packets[i] = reader.packets[i];
        else /* The counter was reset or deleted. */
            table->carried[i] += table->packets[i] - reader.packets[i];
    }
    return true;
}

void managed_table_forget(struct managed_table *table)
{
    memcpy(table->carried, table->packets, sizeof(table->carried));
    table->kernel.known = false;
}

err_t managed_batch_finish(struct nft_batch *b, uint64_t layout, struct managed_batch *out)
{
    out->layout = layout;
    return nft_batch_finish(b, &out->bytes, &out->last_seq);
}

static err_t send_batch(struct managed_table *table, const struct managed_batch *batch, bool recreate)
{
    if (!table->type->is_exclusive)
        return nft_table_commit(&table->kernel, table->nft, batch->bytes, batch->last_seq, recreate);
    err_t err = netlink_socket_batch(table->nft, batch->bytes, batch->last_seq);
    if (err == E_LIMIT)
        err = nft_table_commit_in_pieces(table->nft, table->kernel.name, batch->bytes);
    table->kernel.known = err == E_OK;
    return err;
}

static err_t try_commit(struct managed_table *table, void *context, uint8_t *buffer, bool recreate)
{
    struct nft_batch b;
    struct managed_batch batch;
    nft_batch_begin(&b, buffer, table->type->batch_max, netlink_socket_next_seq(table->nft));
    nft_table_use(&b, NFPROTO_IPV4, table->kernel.name);
    err_t err = table->type->build(&b, recreate, context, &batch);
    if (err != E_OK)
        return err;
    if (!recreate && batch.layout != table->layout)
        return E_STALE;
    if (recreate && table->type->counter_count != 0)
        managed_table_read_counters(table);
    err = send_batch(table, &batch, recreate);
    if (err != E_OK)
        return err;
    if (recreate)
        memcpy(table->carried, table->packets, sizeof(table->carried));
    table->layout = batch.layout;
    table->was_recreated = recreate;
    return E_OK;
}

err_t managed_table_commit(struct managed_table *table, void *context)
{
    const struct managed_table_type *type = table->type;
    uint8_t *buffer = type->batch_max != 0 ? malloc(type->batch_max) : NULL;
    if (type->batch_max != 0 && buffer == NULL)
        return E_NO_MEMORY;
    const enum nft_table_state state = check(table);
    err_t err = state == NFT_TABLE_INTACT ? try_commit(table, context, buffer, false) : E_STALE;
    if (err != E_OK)
        err = try_commit(table, context, buffer, true);
    free(buffer);
    if (err == E_OK && state == NFT_TABLE_CHANGED) {
        table->repairs++;
        event(DATAPATH_STATE, type->component, type->repaired);
    }
    return err;
}

/* raft_node_conf.c - which configuration counts, by the log alone. libraft notes the index of a change in its own way and errs (a change behind a
 * command in one message; two changes before the first is known to be committed; one that it found at its start): a follower could then keep a
 * server list that was never committed, or refuse every later change. */
#include <string.h>

#include "cluster/raft/raft_node_internal.h"

static uint64_t read_u64_le(struct reader *r)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < 64; i += 8)
        value |= (uint64_t)read_u8(r) << i;
    return value;
}

/* Returns the ID of a voter, or 0 for another role. */
static uint64_t check_server(struct reader *r)
{
    uint64_t id = read_u64_le(r);
    size_t len = 0;
    while (r->err == E_OK && len < RAFT_ADDRESS_MAX && read_u8(r) != 0)
        len++;
    uint8_t role = read_u8(r);
    reader_require(r, id != 0 && len > 0 && len < RAFT_ADDRESS_MAX && role <= RAFT_SPARE);
    return role == RAFT_VOTER ? id : 0;
}

/* Is it what raft_configuration_encode makes? libraft's decoder trusts counts and looks for the end of
 * strings beyond the buffer. */
static err_t check_conf(struct bytes conf)
{
    struct reader r = reader_over(conf);
    reader_require(&r, read_u8(&r) == 1 && conf.len % 8 == 0);
    uint64_t count = read_u64_le(&r);
    reader_require(&r, count > 0 && count <= RAFT_SERVER_MAX);
    for (uint64_t i = 0; i < count && r.err == E_OK; i++)
        check_server(&r);
    reader_require(&r, reader_left(&r) < 8);
    return r.err == E_OK ? E_OK : E_CORRUPT;
}

/* Allocates nothing, so it cannot fail. */
static bool has_voter(struct bytes conf, uint64_t id)
{
    struct reader r = reader_over(conf);
    read_skip(&r, 1);
    for (uint64_t left = read_u64_le(&r); left > 0 && r.err == E_OK; left--)
        if (check_server(&r) == id && r.err == E_OK)
            return true;
    return false;
}

err_t raft_conf_decode(struct bytes conf, struct raft_configuration *out)
{
    raft_configuration_init(out);
    if (check_conf(conf) != E_OK)
        return E_CORRUPT;
    struct raft_buffer buf = {(void *)(uintptr_t)conf.data, conf.len}; /* only read */
    int rc = raft_configuration_decode(&buf, out);
    if (rc == 0)
        return E_OK;
    raft_configuration_init(out); /* it has freed what it made, and left it in there */
    return rc == RAFT_NOMEM ? E_NO_MEMORY : E_CORRUPT;
}

struct conf_place {
    uint64_t index; /* 0: none */
    struct bytes data;
};

static struct conf_place conf_at(const struct raft_node *node, uint64_t index)
{
    const struct entry_log *log = &node->log;
    for (uint64_t at = index; at >= log->first && at > 0; at--) {
        const struct raft_node_entry *entry = entry_log_at(log, at);
        if (entry != NULL && entry->kind == ENTRY_CHANGE)
            return (struct conf_place){at, entry->data};
    }
    return (struct conf_place){node->snapshot.conf_index, {node->snapshot.conf, node->snapshot.conf_len}};
}

static err_t put(struct raft_configuration *conf, struct bytes data)
{
    struct raft_configuration copy;
    err_t err = raft_conf_decode(data, &copy);
    if (err != E_OK)
        return err;
    raft_configuration_close(conf);
    *conf = copy;
    return E_OK;
}

/* There is one change at a time: all but the last are committed. A leader made its own list and counts by its place in it, so that stays. */
err_t raft_node_settle(struct raft_node *node, bool changed)
{
    struct raft *raft = &node->raft;
    uint64_t noted = raft->configuration_uncommitted_index;
    if (raft->snapshot.installing || (!changed && noted == 0))
        return E_OK;
    struct conf_place last = conf_at(node, entry_log_last(&node->log));
    if (last.index == 0)
        return E_OK;
    bool committed = last.index <= raft_commit_index(raft);
    struct conf_place sure = committed ? last : conf_at(node, last.index - 1);
    err_t err = changed && raft->state != RAFT_LEADER ? put(&raft->configuration, last.data) : E_OK;
    if (err == E_OK && sure.index != 0 && (changed || sure.index != raft->configuration_committed_index))
        err = put(&raft->configuration_committed, sure.data);
    if (err == E_OK && sure.index != 0)
        raft->configuration_committed_index = sure.index;
    if (err == E_OK)
        raft->configuration_uncommitted_index = committed ? 0 : last.index;
    return err;
}

unsigned raft_node_loaded_voters(const struct raft_node *node)
{
    struct raft_configuration conf;
    struct conf_place last = conf_at(node, entry_log_last(&node->log));
    unsigned voters = 0;
    if (last.index == 0 || raft_conf_decode(last.data, &conf) != E_OK)
        return 0;
    for (unsigned i = 0; i < conf.n; i++)
        voters += conf.servers[i].role == RAFT_VOTER;
    raft_configuration_close(&conf);
    return voters;
}

bool raft_node_was_voter(const struct raft_node *node, uint64_t index, uint64_t id)
{
    return has_voter(conf_at(node, index).data, id);
}

err_t raft_node_snapshot_meta(const struct raft_node *node, uint64_t applied, struct snapshot_meta *out)
{
    const struct raft *raft = &node->raft;
    const struct raft_node_entry *entry = entry_log_at(&node->log, applied);
    if (raft->snapshot.installing || entry == NULL || applied <= node->snapshot.index ||
        applied > raft->last_stored || applied > raft->commit_index)
        return E_STATE;
    struct conf_place conf = conf_at(node, applied);
    *out = (struct snapshot_meta){.index = applied, .term = entry->term, .conf_index = conf.index};
    if (conf.data.len > SNAPSHOT_CONF_MAX)
        return E_LIMIT;
    memcpy(out->conf, conf.data.data, conf.data.len);
    out->conf_len = (uint16_t)conf.data.len;
    return E_OK;
}

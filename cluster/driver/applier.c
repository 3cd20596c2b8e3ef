#include "cluster/driver/applier.h"

#include "cluster/apply/ks_apply.h"
#include "cluster/driver/driver.h"
#include "cluster/driver/side_effects.h"
#include "cluster/replication/batch.h"
#include "cluster/replication/forwarding.h"
#include "cluster/state/ks_node.h"

enum { TRANSACTION_ENTRIES_MAX = 512 };

/* Identifies who is waiting for the result of a command. */
struct origin {
    bool is_own_proposal;     /* This server submitted it as the leader, and it is the oldest proposal. */
    const uint8_t *forwarder; /* the node ID of the server that forwarded it, or NULL */
    uint64_t request;         /* that server's number for it */
};

/* Index and term identify an entry, and its commands are in the same order as the proposals. */
static bool is_own_entry(struct cluster *c, uint64_t index, uint64_t term)
{
    const struct proposal *oldest = pending_proposal(c, 0);
    return c->pending.proposals.submitted > 0 && oldest->index == index && oldest->term == term;
}

static struct origin read_origin(struct reader *r, uint8_t version)
{
    struct origin origin = {0};
    uint8_t kind = version >= 2 ? read_u8(r) : BATCH_ORIGIN_LEADER;
    reader_require(r, kind <= BATCH_ORIGIN_FORWARDED);
    if (kind == BATCH_ORIGIN_FORWARDED) {
        origin.forwarder = read_bytes(r, NODE_ID_LEN).data;
        origin.request = read_u64(r);
    }
    return origin;
}

/* Runs the proposer's callback if it is on this server, and then options.on_applied. */
static void report_result(struct cluster *c, const struct command *command, const struct origin *origin,
                          const struct apply_result *result)
{
    if (origin->is_own_proposal)
        pending_finish_proposal(c, result);
    if (origin->forwarder != NULL && node_is_self(c, origin->forwarder))
        forwarding_on_applied(c, origin->request, result);
    if (result->err == E_UNSUPPORTED && !level_knows(c->build, command->type))
        return; /* This build could not decode the command. */
    if (c->options.on_applied != NULL)
        c->options.on_applied(c->options.context, command, result);
    ks_apply_report_effects(&c->state, c->options.on_applied, c->options.context);
}

/* A server may leave the node table only after it has lost its vote (services/membership.h). Raft's
 * configuration at an index is the same on every server, so the result of a command may depend on it. */
static bool removes_voter(const struct cluster *c, const struct command *command)
{
    return command->type == CMD_NODE_REMOVE && c->state.level >= MEMBERSHIP_LEVEL &&
           raft_node_was_voter(c->raft, c->applied_index + 1, node_raft_id(command->u.node_remove.id));
}

/* A returned error is fatal. If the command is merely rejected, that goes to its proposer as the result. */
static err_t apply_command(struct cluster *c, const struct command *command, const struct origin *origin,
                           struct store_txn *txn)
{
    struct apply_result result = {.err = E_REPLAY};
    struct cluster_record before = c->state.cluster;
    if (origin->forwarder != NULL &&
        !ks_node_accept_request(&c->state, txn, origin->forwarder, origin->request)) {
        /* The command is a duplicate, has been overtaken, or comes from a removed server. */
        if (origin->is_own_proposal)
            pending_finish_proposal(c, &result);
        return store_error(txn);
    }
    err_t err = E_OK;
    if (removes_voter(c, command))
        result.err = E_STATE;
    else
        err = ks_apply_command(&c->state, command, txn, &result, c->options.on_member_removed,
                               c->options.context);
    if (err == E_OK)
        err = store_error(txn);
    if (err != E_OK || c->phase == NODE_OPENED) /* An offline replay has no side effects. */
        return err;
    side_effects_run(c, command, &result, &before);
    report_result(c, command, origin, &result);
    return E_OK;
}

static err_t apply_batch(struct cluster *c, uint64_t index, const struct raft_node_entry *entry,
                         struct store_txn *txn)
{
    struct reader r = reader_over(entry->data);
    uint8_t version = read_u8(&r);
    reader_require(&r, read_u8(&r) == 0);
    uint16_t count = read_u16(&r);
    struct reader body = reader_over(read_bytes(&r, read_u32(&r)));
    if (r.err != E_OK || version < 1 || version > BATCH_VERSION || count > BATCH_MAX)
        return E_CORRUPT;
    for (uint16_t i = 0; i < count; i++) {
        struct command command;
        struct origin origin = read_origin(&body, version);
        origin.is_own_proposal = is_own_entry(c, index, entry->term);
        err_t err = body.err != E_OK ? E_CORRUPT : command_decode(&body, &command);
        if (err != E_OK && err != E_UNSUPPORTED) /* A command of an unknown type is rejected when applied. */
            return err;
        err = apply_command(c, &command, &origin, txn);
        command_close(&command);
        if (err != E_OK)
            return err;
    }
    return reader_end(&body) == E_OK ? E_OK : E_CORRUPT;
}

/* Stops early after a change of Raft's configuration, and sets *reconfigured. Raft cannot be informed from
 * here, because any Raft event invalidates the pointers that raft_node_entry has returned. */
static err_t apply_entries(struct cluster *c, uint64_t target, struct store_txn *txn, bool *reconfigured)
{
    uint64_t last = MIN(target, c->applied_index + TRANSACTION_ENTRIES_MAX);
    *reconfigured = false;
    for (uint64_t index = c->applied_index + 1; index <= last && !*reconfigured; index++) {
        const struct raft_node_entry *entry = raft_node_entry(c->raft, index);
        if (entry == NULL)
            return E_INTERNAL;
        *reconfigured = entry->kind == ENTRY_CHANGE;
        err_t err = entry->kind == ENTRY_COMMAND ? apply_batch(c, index, entry, txn) : E_OK;
        if (err != E_OK)
            return err;
        state_check_on_entry_done(c);
        c->applied_index = index;
        history_on_applied(c, entry->term);
        store_set_applied(txn, index, entry->term);
    }
    return store_error(txn);
}

/* Callbacks run before the transaction commits. That is safe, because the log can rebuild the store. */
static err_t apply_transaction(struct cluster *c, uint64_t target)
{
    bool reconfigured;
    struct store_txn *txn;
    err_t err = store_begin_write(c->store, &txn);
    if (err != E_OK)
        return err;
    err = apply_entries(c, target, txn, &reconfigured);
    if (err != E_OK) {
        store_abort(txn);
        return err;
    }
    err = store_commit(txn);
    if (err != E_OK || !reconfigured)
        return err;
    struct raft_node_update update;
    err = raft_node_applied(c->raft, node_mono_ms(c), c->applied_index, &update);
    if (err == E_OK)
        raft_update_process(c, &update);
    return err;
}

void applier_run(struct cluster *c)
{
    uint64_t target;
    while (!node_has_failed(c) && history_check_applied(c) &&
           (target = raft_node_applicable(c->raft)) > c->applied_index) {
        err_t err = apply_transaction(c, target);
        if (err != E_OK) {
            fatal_stop(c, err, "cannot apply a log entry");
            return;
        }
    }
    cluster_clock_floor(&c->time.clock, c->state.cluster.time_ms, node_mono_ms(c));
}

err_t applier_replay_log(struct cluster *c, struct store_txn *txn)
{
    const struct snapshot_meta *snapshot = &c->replication->loaded_snapshot;
    const struct raft_node_entry *base = raft_node_entry(c->raft, snapshot->index);
    if (base != NULL && base->term != snapshot->term)
        return E_OK; /* The snapshot replaced this log. */
    bool reconfigured;
    err_t err = E_OK;
    while (err == E_OK && c->applied_index < raft_node_last(c->raft))
        err = apply_entries(c, raft_node_last(c->raft), txn, &reconfigured);
    return err;
}

#include "cluster/replication/term_gate.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/replication/replication.h"

/* A snapshot that the transport is sending. */
struct outgoing_snapshot {
    uint8_t *file;
    struct bytes dump; /* within the file */
};

static err_t read_snapshot(void *context, uint64_t offset, uint8_t *out, size_t len)
{
    const struct outgoing_snapshot *snapshot = context;
    if (offset > snapshot->dump.len || len > snapshot->dump.len - offset)
        return E_RANGE;
    memcpy(out, snapshot->dump.data + offset, len);
    return E_OK;
}

static void free_snapshot(void *context)
{
    struct outgoing_snapshot *snapshot = context;
    free(snapshot->file);
    free(snapshot);
}

static void send_snapshot(struct cluster *c, const struct peer *peer, const struct raft_node_message *message)
{
    struct snapshot_meta meta;
    char path[DISK_PATH_MAX];
    struct outgoing_snapshot *snapshot = calloc(1, sizeof(*snapshot));
    if (snapshot == NULL)
        return;
    err_t err = snapshot_load(c->wal_dir, &meta, &snapshot->file, &snapshot->dump, path);
    if (err == E_OK && meta.index != message->snapshot_index)
        err = E_NOT_FOUND; /* A newer snapshot has replaced it, and Raft will request that one. */
    struct snapshot_source source = {snapshot, snapshot->dump.len, read_snapshot, free_snapshot};
    raft_node_snapshot_in_transit(c->raft, peer->raft_id, message->snapshot_index, true);
    if (err == E_OK)
        err = raft_transport_send_snapshot(c->transport, peer->id, meta.index, message->body, &source);
    if (err != E_OK && err != E_EXISTS) /* E_EXISTS: it is already being sent. */
        raft_node_snapshot_in_transit(c->raft, peer->raft_id, message->snapshot_index, false);
    if (err != E_OK)
        free_snapshot(snapshot);
}

/* Raft retransmits whatever cannot be sent. */
static void send_message(struct cluster *c, const struct raft_node_message *message)
{
    const struct peer *peer = peers_find_by_raft_id(c, message->to);
    if (c->transport == NULL || peer == NULL || !peer->connected)
        return;
    if (message->with_snapshot)
        send_snapshot(c, peer, message);
    else
        peers_send(c, peer->id, MSG_RAFT, message->body);
}

static void withhold(struct term_gate *gate, const struct raft_node_message *message)
{
    uint8_t *body = gate->count < WITHHELD_MAX ? malloc(message->body.len) : NULL;
    if (body == NULL)
        return;
    memcpy(body, message->body.data, message->body.len);
    gate->withheld[gate->count] = (struct withheld_message){gate->changes, *message, body};
    gate->withheld[gate->count++].message.body.data = body;
}

bool term_gate_is_open(const struct cluster *c)
{
    return c->replication->term.saved == c->replication->term.changes;
}

void term_gate_on_update(struct cluster *c, const struct raft_node_update *update)
{
    struct wal_meta *meta = &c->replication->meta;
    if (update->term_changed && (update->term != meta->term || update->vote != meta->vote)) {
        meta->term = update->term;
        meta->vote = update->vote;
        c->replication->term.changes++;
        raft_node_saving_term(c->raft, node_mono_ms(c), true);
    }
    for (size_t i = 0; i < update->message_count; i++) {
        if (term_gate_is_open(c))
            send_message(c, &update->messages[i]);
        else
            withhold(&c->replication->term, &update->messages[i]);
    }
}

void term_gate_on_saved(struct cluster *c, uint64_t change)
{
    struct term_gate *gate = &c->replication->term;
    size_t sent = 0;
    gate->saved = change;
    raft_node_saving_term(c->raft, node_mono_ms(c), !term_gate_is_open(c));
    for (; sent < gate->count && gate->withheld[sent].change <= change; sent++) {
        if (!node_is_shutting_down(c) && (c->conditions & RAFT_SUSPENDED) == 0)
            send_message(c, &gate->withheld[sent].message);
        free(gate->withheld[sent].body);
    }
    gate->count -= sent;
    memmove(gate->withheld, gate->withheld + sent, gate->count * sizeof(gate->withheld[0]));
}

void term_gate_discard(struct cluster *c)
{
    struct term_gate *gate = &c->replication->term;
    while (gate->count > 0)
        free(gate->withheld[--gate->count].body);
}

#include "cluster/raft/raft_node.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "cluster/raft/raft_node_internal.h"

enum {
    ELECTION_MS = 1000,
    HEARTBEAT_MS = 100,
};

err_t raft_node_err(int rc)
{
    switch (rc) {
    case 0:
        return E_OK;
    case RAFT_NOMEM:
        return E_NO_MEMORY;
    case RAFT_NOTLEADER:
    case RAFT_LEADERSHIPLOST:
        return E_NOT_PRIMARY;
    case RAFT_MALFORMED:
        return E_CORRUPT;
    case RAFT_CANTCHANGE:
        return E_STATE;
    default:
        return E_INTERNAL;
    }
}

const char *raft_node_address(uint64_t id, char out[RAFT_ADDRESS_MAX])
{
    snprintf(out, RAFT_ADDRESS_MAX, "%016llx", (unsigned long long)id);
    return out;
}

err_t raft_conf_encode(const struct raft_configuration *conf, struct snapshot_meta *out)
{
    struct raft_buffer buf;
    int rc = raft_configuration_encode(conf, &buf);
    if (rc != 0)
        return raft_node_err(rc);
    err_t err = buf.len <= SNAPSHOT_CONF_MAX ? E_OK : E_LIMIT;
    if (err == E_OK) {
        memcpy(out->conf, buf.base, buf.len);
        out->conf_len = (uint16_t)buf.len;
    }
    raft_free(buf.base);
    return err;
}

err_t raft_node_bootstrap(const uint64_t *voters, size_t count, uint8_t **out, size_t *out_len)
{
    struct raft_configuration conf;
    struct snapshot_meta meta = {0};
    raft_configuration_init(&conf);
    int rc = 0;
    for (size_t i = 0; i < count && rc == 0; i++) {
        char address[RAFT_ADDRESS_MAX];
        rc = raft_configuration_add(&conf, voters[i], raft_node_address(voters[i], address), RAFT_VOTER);
    }
    err_t err = rc == 0 ? raft_conf_encode(&conf, &meta) : raft_node_err(rc);
    raft_configuration_close(&conf);
    if (err != E_OK)
        return err;
    *out_len = ((size_t)meta.conf_len + 7) / 8 * 8;
    *out = calloc(1, *out_len);
    if (*out == NULL)
        return E_NO_MEMORY;
    memcpy(*out, meta.conf, meta.conf_len);
    return E_OK;
}

static void quiet(struct raft_tracer *tracer, int type, const void *info)
{
    (void)tracer;
    (void)type;
    (void)info;
}

err_t raft_node_open(struct raft_node **out, const struct raft_node_options *options)
{
    *out = NULL;
    struct raft_node *node = calloc(1, sizeof(*node));
    if (node == NULL)
        return E_NO_MEMORY;
    node->id = options->id;
    entry_log_init(&node->log);
    node->pending = calloc(RAFT_PENDING_MAX, sizeof(*node->pending));
    char address[RAFT_ADDRESS_MAX];
    int rc = node->pending == NULL
                 ? RAFT_NOMEM
                 : raft_init(&node->raft, NULL, NULL, options->id, raft_node_address(options->id, address));
    if (rc != 0) {
        free(node->pending);
        free(node);
        return raft_node_err(rc);
    }
    node->tracer = (struct raft_tracer){.version = 2, .emit = quiet};
    node->raft.tracer = &node->tracer;
    raft_seed(&node->raft, options->seed);
    raft_set_pre_vote(&node->raft, true);
    raft_set_election_timeout(&node->raft, options->election_ms != 0 ? options->election_ms : ELECTION_MS);
    raft_set_heartbeat_timeout(&node->raft,
                               options->heartbeat_ms != 0 ? options->heartbeat_ms : HEARTBEAT_MS);
    raft_set_max_inflight_entries(&node->raft, RAFT_APPEND_MAX);
    node->drawn_for_ms = node->raft.election_timeout;
    node->timing = (struct raft_node_timing){.election_ms = node->drawn_for_ms, .window_ms = RAFT_WINDOW_MS};
    *out = node;
    return E_OK;
}

void raft_node_drop_messages(struct raft_node *node)
{
    for (size_t i = 0; i < node->message_count; i++)
        free((void *)(uintptr_t)node->messages[i].body.data);
    node->message_count = 0;
}

void raft_node_free(struct raft_node *node)
{
    if (node == NULL)
        return;
    raft_node_drop_messages(node);
    free(node->messages);
    raft_free(node->install.base);
    raft_close(&node->raft, NULL);
    entry_log_close(&node->log);
    free(node->pending);
    free(node);
}

/* The new write may replace entries that are still on their way to disk: those then count for nothing when
 * they arrive. */
static err_t note_write(struct raft_node *node, uint64_t first, uint64_t last)
{
    for (size_t i = 0; i < node->pending_count; i++) {
        struct pending_write *write = &node->pending[(node->pending_head + i) % RAFT_PENDING_MAX];
        if (write->last >= first)
            write->last = first - 1;
    }
    if (node->pending_count == RAFT_PENDING_MAX)
        return E_LIMIT;
    node->pending[(node->pending_head + node->pending_count++) % RAFT_PENDING_MAX] =
        (struct pending_write){first, last};
    return E_OK;
}

static err_t take_entries(struct raft_node *node, const struct raft_update *from,
                          struct raft_node_update *update)
{
    err_t err = E_OK;
    for (unsigned i = 0; i < from->entries.n && err == E_OK; i++) {
        const struct raft_entry *entry = &from->entries.batch[i];
        struct raft_node_entry copy = {
            entry->term, (enum raft_entry_kind)entry->type, {entry->buf.base, entry->buf.len}};
        err = entry_log_put(&node->log, from->entries.index + i, &copy);
    }
    raft_free(from->entries.batch[0].batch);
    if (err == E_OK)
        err = note_write(node, from->entries.index, from->entries.index + from->entries.n - 1);
    update->first_index = from->entries.index;
    update->entry_count = from->entries.n;
    return err;
}

static err_t take_install(struct raft_node *node, struct raft_update *from, struct raft_node_update *update)
{
    struct raft_snapshot_metadata *meta = &from->snapshot.metadata;
    update->install = true;
    update->install_meta = (struct snapshot_meta){
        .index = meta->index, .term = meta->term, .conf_index = meta->configuration_index};
    err_t err = raft_conf_encode(&meta->configuration, &update->install_meta);
    raft_configuration_close(&meta->configuration);
    node->install = from->snapshot.chunk;
    update->install_stream = (struct bytes){node->install.base, node->install.len};
    node->snapshot = update->install_meta;
    entry_log_reset(&node->log, meta->index + 1);
    for (size_t i = 0; i < node->pending_count;
         i++) /* what is still being written is of the log that was given up */
        node->pending[(node->pending_head + i) % RAFT_PENDING_MAX].last = 0;
    return err;
}

static void note_ack(struct raft_node *node, const struct raft_message *message)
{
    const struct raft_append_entries_result *m = &message->append_entries_result;
    if (message->type != RAFT_APPEND_ENTRIES_RESULT || node->refused != 0 || m->rejected != 0)
        return;
    if (m->term == node->acked_term && m->last_log_index <= node->acked)
        return;
    node->acked_term = m->term;
    node->acked = m->last_log_index;
}

err_t raft_node_emit(struct raft_node *node, const struct raft_message *message)
{
    if (ARRAY_RESERVE(&node->messages, &node->message_cap, node->message_count + 1) != E_OK)
        return E_NO_MEMORY;
    err_t err = raft_message_encode(node, message, &node->messages[node->message_count]);
    if (err == E_OK)
        node->message_count++;
    return err == E_NOT_FOUND ? E_OK : err;
}

static err_t take_messages(struct raft_node *node, const struct raft_update *from)
{
    err_t err = E_OK;
    for (unsigned i = 0; i < from->messages.n && err == E_OK; i++) {
        const struct raft_message *message = &from->messages.batch[i];
        note_ack(node, message);
        if (message->type == RAFT_APPEND_ENTRIES_RESULT)
            node->replied_ms = node->raft.now;
        if (!raft_flow_intercept(node, message))
            err = raft_node_emit(node, message);
    }
    return err;
}

/* Do these entries bring a configuration, or take one away? */
static bool changes_configuration(const struct raft_node *node, const struct raft_update *from)
{
    if (from->entries.index <= entry_log_last(&node->log))
        return true;
    for (unsigned i = 0; i < from->entries.n; i++)
        if (from->entries.batch[i].type == RAFT_CHANGE)
            return true;
    return false;
}

void raft_node_skip_terms(struct raft_node *node, uint32_t count)
{
    node->skipped_terms = count;
}

/* A candidate may choose any higher term. The one that libraft has just chosen is not yet stored or sent. */
static void raise_candidate_term(struct raft_node *node, struct raft_update *from)
{
    struct raft *raft = &node->raft;
    if ((from->flags & (RAFT_UPDATE_CURRENT_TERM)) == 0 || (from->flags & (RAFT_UPDATE_MESSAGES)) == 0 ||
        raft->state != RAFT_CANDIDATE || raft->candidate_state.in_pre_vote)
        return;
    raft->current_term += node->skipped_terms;
    for (unsigned i = 0; i < from->messages.n; i++)
        if (from->messages.batch[i].type == RAFT_REQUEST_VOTE)
            from->messages.batch[i].request_vote.term = raft->current_term;
}

err_t raft_node_step(struct raft_node *node, uint64_t now_ms, struct raft_event *event,
                     struct raft_node_update *update)
{
    struct raft_update from = {0};
    *update = (struct raft_node_update){0};
    raft_node_drop_messages(node);
    event->time = now_ms;
    int rc = raft_step(&node->raft, event, &from);
    if (rc != 0)
        return raft_node_err(rc);
    raise_candidate_term(node, &from);
    update->term_changed =
        (from.flags & (RAFT_UPDATE_CURRENT_TERM)) != 0 || (from.flags & (RAFT_UPDATE_VOTED_FOR)) != 0;
    update->term = raft_current_term(&node->raft);
    update->vote = raft_voted_for(&node->raft);
    update->role_changed = (from.flags & (RAFT_UPDATE_STATE)) != 0;
    err_t err = E_OK;
    bool entries = (from.flags & (RAFT_UPDATE_ENTRIES)) != 0;
    bool changed = entries && changes_configuration(node, &from);
    if ((from.flags & (RAFT_UPDATE_SNAPSHOT)) != 0)
        err = take_install(node, &from, update);
    if (err == E_OK && entries)
        err = take_entries(node, &from, update);
    if (err == E_OK)
        err = raft_node_settle(node, changed);
    raft_flow_track(node, entry_log_last(&node->log) - update->entry_count);
    if (err == E_OK && (from.flags & (RAFT_UPDATE_MESSAGES)) != 0)
        err = take_messages(node, &from);
    if (err == E_OK)
        err = raft_flow_send(node);
    if (err == E_OK)
        err = raft_node_keep_alive(node, now_ms);
    if (event->type == RAFT_TIMEOUT || raft_node_term_has_leader(node))
        node->awaits_election = false;
    if (node->silent)
        raft_node_drop_messages(node);
    update->messages = node->messages;
    update->message_count = node->message_count;
    return err;
}

err_t raft_node_submit(struct raft_node *node, uint64_t now_ms, enum raft_entry_kind kind, struct bytes data,
                       struct raft_node_update *update)
{
    *update = (struct raft_node_update){0};
    if (!raft_node_is_leader(node))
        return E_NOT_PRIMARY;
    if (raft_node_transferee(node) != 0)
        return E_AGAIN;
    if (data.len == 0 || data.len % 8 != 0 || node->pending_count == RAFT_PENDING_MAX)
        return E_LIMIT;
    void *copy = raft_malloc(data.len);
    if (copy == NULL)
        return E_NO_MEMORY;
    memcpy(copy, data.data, data.len);
    struct raft_entry entry = {.term = raft_current_term(&node->raft),
                               .type = (enum raft_entry_type)kind,
                               .buf = {copy, data.len},
                               .batch = copy};
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {&entry, 1}};
    err_t err = raft_node_step(node, now_ms, &event, update);
    if (err != E_OK && update->first_index == 0)
        raft_free(copy);
    return err;
}

err_t raft_node_persisted(struct raft_node *node, uint64_t now_ms, struct raft_node_update *update)
{
    *update = (struct raft_node_update){0};
    if (node->pending_count == 0)
        return E_STATE;
    struct pending_write write = node->pending[node->pending_head];
    node->pending_head = (node->pending_head + 1) % RAFT_PENDING_MAX;
    node->pending_count--;
    if (write.last < write.first || node->raft.snapshot.installing) {
        raft_node_drop_messages(node);
        return E_OK;
    }
    struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES, .persisted_entries.index = write.last};
    return raft_node_step(node, now_ms, &event, update);
}

err_t raft_node_timeout(struct raft_node *node, uint64_t now_ms, struct raft_node_update *update)
{
    struct raft_event event = {.type = RAFT_TIMEOUT};
    if (node->silent) {
        *update = (struct raft_node_update){0};
        raft_node_drop_messages(node);
        return E_OK;
    }
    if (node->held.len > 0 && !node->abstains) {
        struct held_request held = node->held;
        node->held.len = 0;
        return raft_node_receive(node, now_ms, held.from, (struct bytes){held.body, held.len},
                                 (struct bytes){0}, update);
    }
    struct raft *raft = &node->raft;
    if (node->abstains &&
        raft->state == RAFT_FOLLOWER) /* it waits on for a leader, and stands soon once it may */
        raft->election_timer_start = now_ms - raft->follower_state.randomized_election_timeout * 3 / 4;
    /* libraft counts every reply since its last check of the quorum, however long this process was suspended. */
    const uint64_t reply_age_max_ms = 2 * (uint64_t)raft->election_timeout;
    if (raft->state == RAFT_LEADER && now_ms > raft->election_timer_start + reply_age_max_ms)
        raft->election_timer_start = now_ms - reply_age_max_ms;
    return raft_node_step(node, now_ms, &event, update);
}

err_t raft_node_applied(struct raft_node *node, uint64_t now_ms, uint64_t index,
                        struct raft_node_update *update)
{
    *update = (struct raft_node_update){0};
    const struct raft_node_entry *entry = entry_log_at(&node->log, index);
    if (entry == NULL || entry->kind != ENTRY_CHANGE)
        return E_OK;
    struct raft_event event = {.type = RAFT_CONFIGURATION, .configuration.index = index};
    err_t err = raft_conf_decode(entry->data, &event.configuration.conf);
    return err == E_OK ? raft_node_step(node, now_ms, &event, update) : err;
}

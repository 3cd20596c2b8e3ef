#include "cluster/driver/side_effects.h"

#include "base/event.h"
#include "cluster/driver/driver.h"

static const char *server_text(const struct cluster *c, const uint8_t id[NODE_ID_LEN],
                               char out[KS_NODE_TEXT_MAX])
{
    const struct node_record *row = ks_state_node(&c->state, id);
    return row != NULL ? ks_state_node_text(&c->state, id, &row->address, out) : "Unknown";
}

/* The IOS-style cooperative key server (COOP) messages name a group, so each is logged once per group. */
static void log_election(const struct cluster *c, const uint8_t previous_id[NODE_ID_LEN])
{
    char primary_buf[KS_NODE_TEXT_MAX], previous_buf[KS_NODE_TEXT_MAX];
    const char *primary = server_text(c, c->state.cluster.primary_id, primary_buf);
    const char *previous = server_text(c, previous_id, previous_buf);
    for (size_t i = 0; i < c->state.group_count; i++) {
        const char *group = c->state.groups[i]->record.config.name;
        event(COOP_KS_ELECTION, group, previous);
        event(COOP_KS_TRANS_TO_PRI, primary, group, previous);
    }
}

static void log_added(const struct cluster *c, const struct node_record *row)
{
    char server[KS_NODE_TEXT_MAX];
    ks_state_node_text(&c->state, row->id, &row->address, server);
    for (size_t i = 0; i < c->state.group_count; i++)
        event(COOP_KS_ADD, server, c->state.groups[i]->record.config.name);
}

/* The server's row is gone, but the peer table has not been refreshed yet. */
static void log_removed(struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    char server[KS_NODE_TEXT_MAX];
    const struct peer *peer = peers_find(c, id);
    if (peer == NULL)
        return;
    ks_state_node_text(&c->state, id, &peer->endpoint.addr, server);
    for (size_t i = 0; i < c->state.group_count; i++)
        event(COOP_KS_REMOVE, server, c->state.groups[i]->record.config.name);
}

void side_effects_run(struct cluster *c, const struct command *command, const struct apply_result *result,
                      const struct cluster_record *before)
{
    enum command_type type = command->type;
    unrecorded_on_applied(c, c->state.cluster.time_ms);
    if (result->err != E_OK)
        return;
    if (type == CMD_STATE_MARK)
        state_check_on_applied(c);
    if (type == CMD_NODE_SET || type == CMD_NODE_REMOVE || type == CMD_JOIN_TOKEN_USED)
        peers_mark_stale(c);
    if (type == CMD_NODE_REMOVE && node_is_self(c, command->u.node_remove.id))
        removed_record(c, "the Raft log");

    if (!cluster_ready(c))
        return; /* Replayed commands are not logged again. */
    if (type == CMD_CALENDAR_SET)
        clock_check_log_correction(c, before->calendar_offset_ms);
    else if ((type == CMD_CA_REPLACE || type == CMD_CA_CONFIRM) && result->changed)
        ca_rotation_log(c, command);
    else if (type == CMD_CLUSTER_LEVEL_SET)
        event(CLUSTER_LEVEL, c->state.level);
    else if (type == CMD_ELECT && node_has_peer_port(c))
        log_election(c, before->primary_id);
    else if (type == CMD_JOIN_TOKEN_USED)
        log_added(c, &command->u.join_token_used.node);
    else if (type == CMD_NODE_REMOVE)
        log_removed(c, command->u.node_remove.id);
}

/* maintenance.c - the commands that the cluster proposes for itself, and their log messages. Every server
 * keeps its own node record current. The leader also initializes the cluster, creates the CA, elects the
 * primary and changes the membership and the cluster level, one command at a time. */
#include <string.h>

#include "base/event.h"
#include "cluster/node/node.h"

bool cluster_is_self(const struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    return memcmp(id, c->node_id, NODE_ID_LEN) == 0;
}

bool cluster_has_primary(const struct cluster *c)
{
    static const uint8_t nobody[NODE_ID_LEN];
    return memcmp(c->state.cluster.primary_id, nobody, NODE_ID_LEN) != 0;
}

/* Returns true if an election is due, and the new primary in out. */
static bool next_primary(struct cluster *c, uint8_t out[NODE_ID_LEN])
{
    const struct cluster_record *cluster = &c->state.cluster;
    memcpy(out, c->node_id, NODE_ID_LEN);
    if (!cluster_has_peers(c))
        return !cluster_is_self(c, cluster->primary_id) && raft_node_voters(c->node) == 1;
    if (!cluster_has_primary(c))
        return true; /* The first leader has no other candidates. */
    struct coop_sign signs[KS_NODE_MAX + 1];
    uint64_t now_ms = cluster_mono_ms(c);
    size_t count = cluster_signs(c, now_ms, signs);
    return coop_elect(&c->state, signs, count, c->lead.since_ms, now_ms, cluster_dead_ms(c), out);
}

/* An address on the standard port needs no endpoint, and so fits the row format of every level. */
static void set_member_address(const struct cluster *c, struct node_record *row)
{
    struct host_port at = c->options.member_endpoint;
    bool named = host_is_name(at.host);
    bool unresolved = named && strcmp(at.host, c->options.name) != 0;
    if (c->options.member_address.family != 0)
        row->address = c->options.member_address;
    else if (!unresolved || row->address.family == 0) /* Otherwise the last known address stays. */
        row->address = cluster_own_address(c);
    if (!named)
        addr_format(&row->address, at.host);
    bool needed = named || (at.port != 0 && at.port != GDOI_PORT);
    row->advertised = needed ? at : (struct host_port){0};
}

/* Builds this server's node record from its configuration. Returns true if the committed one differs. */
static bool own_record_differs(const struct cluster *c, struct node_record *out)
{
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    *out = row != NULL ? *row : (struct node_record){.role = NODE_VOTER};
    memcpy(out->id, c->node_id, NODE_ID_LEN);
    if (row == NULL || !row->priority_set)
        out->priority = c->options.priority != 0 ? c->options.priority : CLUSTER_PRIORITY;
    out->cluster = (struct endpoint){cluster_own_address(c), c->options.listen.port};
    set_member_address(c, out);
    memcpy(out->host, c->options.name, sizeof(out->host));
    if (node_record_restrict(out, c->state.level) != E_OK)
        return false;
    if (row != NULL && strcmp(row->host, out->host) != 0)
        return true;
    return row == NULL || row->priority != out->priority || !endpoint_equal(&row->cluster, &out->cluster) ||
           !addr_equal(&row->address, &out->address) ||
           host_port_compare(&row->advertised, &out->advertised) != 0;
}

static void open_transport(struct cluster *c)
{
    if (cluster_file_is_pending(c, "cluster.crt"))
        return;
    err_t err = cluster_has_certificate(c) ? cluster_transport_open(c) : cluster_make_own_certificate(c);
    if (err != E_OK)
        cluster_fatal(c, err, "cannot open the cluster port");
}

static void on_own_record(void *context, const struct apply_result *result)
{
    struct cluster *c = context;
    (void)result; /* The next turn compares the record again. */
    c->self_proposed = false;
}

/* Only the first node may add its own record, so a removed server cannot add itself again. */
static void update_own_record(struct cluster *c)
{
    bool first_node = !c->joined && c->state.node_count == 0;
    struct node_record row;
    if (!cluster_has_peers(c) || !cluster_ready(c) || c->self_proposed || c->state.ca.cert_len == 0 ||
        (ks_state_node(&c->state, c->node_id) == NULL && !first_node) || !own_record_differs(c, &row))
        return;
    if (first_node && !cluster_bootstrap_reserve(c))
        return;
    struct command command = {.type = CMD_NODE_SET, .time_ms = cluster_now_ms(c), .u.node_set.node = row};
    c->self_proposed = cluster_propose(c, &command, on_own_record, c) == E_OK;
}

/* This runs in every turn and a command occupies 22 kB, so none is built before it is due. */
static void maintain_as_leader(struct cluster *c)
{
    uint8_t primary[NODE_ID_LEN];
    bool has_ca = (!cluster_has_peers(c) && !c->options.authority) || c->state.ca.cert_len != 0;
    if (c->state.initialised && has_ca && !next_primary(c, primary)) {
        membership_step(c);
        if (!cluster_leads(c) || (!cluster_level_raise(c) && !history_propose(c)))
            return;
        c->maintenance_pending = true;
        cluster_flush(c);
        return;
    }
    struct command command = {.time_ms = cluster_now_ms(c)};
    err_t err = E_OK;
    if (!c->state.initialised) {
        command.type = CMD_CLUSTER_INIT;
        err = rng_fill(c->options.rng, command.u.cluster_init.cluster_id, CLUSTER_ID_LEN);
    } else if (!has_ca) {
        err = cluster_make_authority(c, &command);
    } else {
        command.type = CMD_ELECT;
        command.u.elect.epoch = c->state.cluster.coop_epoch + 1;
        memcpy(command.u.elect.primary_id, primary, NODE_ID_LEN);
    }
    if (err == E_OK)
        err = cluster_queue(c, &command, NULL, NULL);
    if (err == E_FULL)
        return; /* the next turn tries again */
    if (err != E_OK) {
        cluster_fatal(c, err, "cannot initialize the cluster ID");
        return;
    }
    c->maintenance_pending = true;
    cluster_flush(c);
}

/* A leader that is unsure of the time waits for a heartbeat from each connected peer, which may know it. */
static bool knows_time(const struct cluster *c)
{
    for (size_t i = 0; i < c->peers.count && c->time.clock.trust != CLOCK_SET; i++)
        if (c->peers.list[i].up && c->peers.list[i].heard_ms == 0)
            return false;
    return true;
}

void cluster_maintain(struct cluster *c)
{
    if (c->peers.stale)
        cluster_peers_refresh(c);
    if (cluster_leads(c) && c->applied_index >= c->ready_index && knows_time(c))
        cluster_clock_lead(&c->time.clock, cluster_mono_ms(c));
    cluster_time_mark(c);
    update_own_record(c);
    removal_requests_step(c);
    cluster_cert_keep(c);
    cluster_calendar_keep(c);
    cluster_ca_keep(c);
    if (cluster_has_peers(c) && c->transport == NULL && c->state.ca.cert_len != 0 && !c->dead)
        open_transport(c);
    if (!c->maintenance_pending && !c->dead && cluster_leads(c) && c->applied_index >= c->ready_index &&
        c->time.clock.trust == CLOCK_SET)
        maintain_as_leader(c);
}

/* ---- Applied commands ---- */

static const char *address_of(const struct cluster *c, const uint8_t id[NODE_ID_LEN],
                              char out[KS_NODE_TEXT_MAX])
{
    const struct node_record *node = ks_state_node(&c->state, id);
    return node != NULL ? ks_state_node_text(&c->state, id, &node->address, out) : "Unknown";
}

static void log_election(struct cluster *c, const struct cluster_record *before)
{
    char now[KS_NODE_TEXT_MAX], old[KS_NODE_TEXT_MAX];
    const char *now_text = address_of(c, c->state.cluster.primary_id, now);
    const char *old_text = address_of(c, before->primary_id, old);
    for (size_t i = 0; i < c->state.group_count; i++) {
        const char *group = c->state.groups[i]->record.config.name;
        event(COOP_KS_ELECTION, group, old_text);
        event(COOP_KS_TRANS_TO_PRI, now_text, group, old_text);
    }
}

void cluster_note_applied(struct cluster *c, const struct command *command, const struct apply_result *result,
                          const struct cluster_record *before)
{
    char text[KS_NODE_TEXT_MAX];
    bool live = cluster_ready(c); /* Replayed commands are not logged again. */
    unrecorded_applied(c, c->state.cluster.time_ms);
    if (result->err != E_OK)
        return;
    switch (command->type) {
    case CMD_STATE_MARK:
        cluster_mark_applied(c);
        break;
    case CMD_CALENDAR_SET:
        if (live)
            cluster_calendar_log(c, before->calendar_offset_ms);
        break;
    case CMD_CA_REPLACE:
    case CMD_CA_CONFIRM:
        if (live && result->changed)
            cluster_ca_log(c, command);
        break;
    case CMD_ROLLBACK_SUSPECTED:
        history_on_applied(c);
        break;
    case CMD_CLUSTER_LEVEL_SET:
        if (live)
            event(CLUSTER_LEVEL, c->state.level);
        break;
    case CMD_ELECT:
        if (live && cluster_has_peers(c))
            log_election(c, before);
        break;
    case CMD_NODE_SET:
        cluster_peers_changed(c);
        break;
    case CMD_NODE_REMOVE:
        cluster_peers_changed(c);
        if (cluster_is_self(c, command->u.node_remove.id))
            cluster_removed_note(c, "the Raft log");
        for (size_t i = 0; i < c->peers.count; i++) {
            if (memcmp(c->peers.list[i].id, command->u.node_remove.id, NODE_ID_LEN) != 0)
                continue;
            ks_state_node_text(&c->state, c->peers.list[i].id, &c->peers.list[i].at.addr, text);
            for (size_t j = 0; j < c->state.group_count && live; j++)
                event(COOP_KS_REMOVE, text, c->state.groups[j]->record.config.name);
        }
        break;
    case CMD_JOIN_TOKEN_USED:
        cluster_peers_changed(c);
        ks_state_node_text(&c->state, command->u.join_token_used.node.id,
                           &command->u.join_token_used.node.address, text);
        for (size_t i = 0; i < c->state.group_count && live; i++)
            event(COOP_KS_ADD, text, c->state.groups[i]->record.config.name);
        break;
    default:
        break;
    }
}

/* cluster.c - cluster membership, leadership and backups. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "api/view/view.h"
#include "base/text/hex.h"
#include "base/text/text_append.h"
#include "cluster/cluster_admin.h"
#include "cluster/state/known_servers.h"
#include "server/rest/rest.h"

struct invitation {
    enum join_role role;
    char token[JOIN_TOKEN_TEXT_MAX];
};

static void parse_token(struct op *op, struct call *call)
{
    static const char *const roles[] = {
        [NODE_VOTER] = "voter", [NODE_WITNESS] = "witness", [NODE_STANDBY] = "standby"};
    struct invitation *invitation = op->data;
    const json_t *role = json_object_get(call->json, "role");
    const char *name = role != NULL ? json_string_value(role) : roles[NODE_VOTER];
    for (size_t i = NODE_VOTER; i < ARRAY_LEN(roles) && name != NULL; i++)
        if (strcmp(name, roles[i]) == 0)
            invitation->role = (enum join_role)i;
    if (invitation->role == 0)
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST,
                      "role: expected \"voter\", \"witness\" or \"standby\"");
}

static err_t run_token(struct op *op)
{
    struct invitation *invitation = op->data;
    return cluster_token_make(op->cluster, invitation->role, invitation->token, op_committed, op);
}

static json_t *render_token(struct op *op)
{
    return json_pack("{s:s}", "token", ((struct invitation *)op->data)->token);
}

static void explain_token(struct op *op, err_t err)
{
    if (err == E_FULL && cluster_state(op->cluster)->token_count == JOIN_TOKEN_MAX)
        op_cause(op, "at most %d join tokens can be outstanding; each expires within an hour",
                 JOIN_TOKEN_MAX);
}

const struct op_def op_cluster_token = {
    .subject = "Cluster",
    .flags = OP_QUORUM,
    .size = sizeof(struct invitation),
    .fields = "role",
    .parse = parse_token,
    .run = run_token,
    .render = render_token,
    .explain = explain_token,
};

struct node_request {
    uint8_t id[NODE_ID_LEN];
    char hex[2 * NODE_ID_LEN + 1]; /* empty: the request names no node */
    uint8_t priority;
};

static void read_node(struct op *op, const char *text)
{
    struct node_request *node = op->data;
    bool fits = text != NULL && strlen(text) == sizeof(node->hex) - 1;
    for (size_t i = 0; fits && text[i] != '\0'; i++)
        node->hex[i] = (char)tolower((unsigned char)text[i]);
    if (!fits || !hex_read(node->id, (const uint8_t *)node->hex, NODE_ID_LEN))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "node: expected a node ID of 32 hex digits");
}

static void parse_node(struct op *op, struct call *call)
{
    read_node(op, call->params[0]);
}

static void explain_node(struct op *op, err_t err)
{
    if (err == E_NOT_FOUND)
        op_cause(op, "no key server in this cluster has that ID; see 'ksctl cluster status'");
}

static err_t run_remove(struct op *op)
{
    return cluster_node_remove(op->cluster, ((struct node_request *)op->data)->id, op_committed, op);
}

/* Returns NULL if no member has this verdict. Otherwise it also adds a warning to findings. */
static json_t *render_members(const struct known_servers_tally *tallies, enum known_servers verdict,
                              json_t *findings)
{
    const struct known_servers_tally *tally = &tallies[verdict];
    char text[KNOWN_SERVERS_TEXT_MAX];
    if (tally->count == 0)
        return NULL;
    json_t *names = json_array();
    for (size_t i = 0; i < tally->named; i++)
        json_array_append_new(names, view_text(tally->names[i]));
    json_array_append_new(findings, view_text(known_servers_warning(verdict, tally, text)));
    return json_pack("{s:I, s:o}", "count", (json_int_t)tally->count, "members", names);
}

static json_t *render_remove(struct op *op)
{
    const struct node_request *node = op->data;
    const struct ks_state *state = cluster_state(op->cluster);
    struct known_servers_tally tallies[KNOWN_SERVERS_COUNT] = {0};
    struct current_servers remaining = {0};
    const struct ks_member *m;
    /* A server that removes itself may never apply the removal. */
    for (size_t i = 0; i < state->node_count; i++)
        if (memcmp(state->nodes[i].id, node->id, NODE_ID_LEN) != 0)
            known_servers_add_node(&remaining, &state->nodes[i]);
    for (size_t i = 0; i < state->group_count; i++)
        for (size_t at = 0; (m = map_next(&state->groups[i]->members, &at)) != NULL;)
            known_servers_count(&tallies[known_servers_judge(&remaining, &m->record, m->report)], &m->record);
    json_t *findings = json_array();
    json_t *stranded = render_members(tallies, KNOWN_SERVERS_NONE, findings);
    json_t *unverified = render_members(tallies, KNOWN_SERVERS_UNVERIFIED, findings);
    return json_pack("{s:s, s:o*, s:o*, s:o}", "removed", node->hex, "stranded", stranded, "unverified",
                     unverified, "findings", findings);
}

static void explain_remove(struct op *op, err_t err)
{
    explain_node(op, err);
    if (err == E_STATE)
        op_cause(op, "cannot remove the primary or the leader; run 'ksctl cluster step-down' and 'ksctl "
                     "cluster transfer' first");
    else if (err == E_NO_QUORUM)
        op_cause(op, "not removed, because no majority of the remaining voters answers; start or remove the "
                     "unreachable servers first (see 'ksctl cluster status')");
    else if (err == E_MISSING)
        reply_problem(&op->reply, PROBLEM_CONFLICT,
                      "Cannot remove the last reachable key server that can become primary");
    else if (err == E_TIMEOUT)
        op_cause(op, "the leader has not confirmed the removal; check 'ksctl cluster status' and retry");
}

const struct op_def op_cluster_remove = {
    .subject = "Cluster",
    .flags = OP_QUORUM,
    .size = sizeof(struct node_request),
    .parse = parse_node,
    .run = run_remove,
    .render = render_remove,
    .explain = explain_remove,
    .not_found = PROBLEM_NO_SUCH_NODE,
};

static void parse_transfer(struct op *op, struct call *call)
{
    const json_t *node = json_object_get(call->json, "node");
    if (node != NULL)
        read_node(op, json_string_value(node));
}

static err_t run_transfer(struct op *op)
{
    const struct node_request *node = op->data;
    return cluster_transfer(op->cluster, node->hex[0] != '\0' ? node->id : NULL, op_committed, op);
}

static json_t *render_transfer(struct op *op)
{
    struct cluster_status status = {0};
    cluster_status(op->cluster, &status);
    return json_pack("{s:o}", "leader", json_sprintf("%016llx", (unsigned long long)status.leader));
}

static void explain_transfer(struct op *op, err_t err)
{
    explain_node(op, err);
    if (err == E_STATE)
        op_cause(op, "no other key server is eligible to be leader, or a transfer is in progress");
}

const struct op_def op_cluster_transfer = {
    .subject = "Cluster",
    .flags = OP_QUORUM,
    .size = sizeof(struct node_request),
    .fields = "node",
    .parse = parse_transfer,
    .run = run_transfer,
    .render = render_transfer,
    .explain = explain_transfer,
    .not_found = PROBLEM_NO_SUCH_NODE,
};

static void parse_priority(struct op *op, struct call *call)
{
    ((struct node_request *)op->data)->priority =
        (uint8_t)handler_number(call, &op->reply, "priority", 0, 255);
    if (!op->reply.is_problem)
        parse_node(op, call);
}

static void annotate_priority(struct op *op)
{
    const struct node_request *request = op->data;
    const struct node_record *node = ks_state_node(cluster_state(op->cluster), request->id);
    if (node != NULL)
        text_append(op->audit.text, sizeof(op->audit.text), "; before: %u", node->priority);
}

static err_t run_priority(struct op *op)
{
    const struct node_request *node = op->data;
    return cluster_priority(op->cluster, node->id, node->priority, op_committed, op);
}

static json_t *render_priority(struct op *op)
{
    const struct node_request *node = op->data;
    return json_pack("{s:s, s:i}", "node", node->hex, "priority", node->priority);
}

const struct op_def op_cluster_priority = {
    .subject = "Cluster",
    .flags = OP_QUORUM,
    .size = sizeof(struct node_request),
    .fields = "priority",
    .parse = parse_priority,
    .annotate = annotate_priority,
    .run = run_priority,
    .render = render_priority,
    .explain = explain_node,
    .not_found = PROBLEM_NO_SUCH_NODE,
};

/* Only starts the renewal. The list of certificates shows when it has finished. */
static err_t run_renew(struct op *op)
{
    err_t err = cluster_cert_renew(op->cluster, ((struct node_request *)op->data)->id);
    if (err == E_AGAIN)
        op_cause(op, "this server is not connected to that key server");
    return op_finish_now(op, err);
}

static json_t *render_renew(struct op *op)
{
    return json_pack("{s:s}", "renewing", ((struct node_request *)op->data)->hex);
}

const struct op_def op_cluster_renew = {
    .subject = "Cluster",
    .flags = OP_QUORUM,
    .size = sizeof(struct node_request),
    .parse = parse_node,
    .run = run_renew,
    .render = render_renew,
    .explain = explain_node,
    .not_found = PROBLEM_NO_SUCH_NODE,
};

static err_t run_ca_rotate(struct op *op)
{
    return cluster_ca_rotate(op->cluster, op_committed, op);
}

static json_t *render_ca_rotate(struct op *op)
{
    (void)op;
    return json_pack("{s:s}", "rotation", "started");
}

static void explain_ca_rotate(struct op *op, err_t err)
{
    if (err == E_EXISTS)
        op_cause(op, "a rotation is in progress; see 'ksctl cluster certs'");
    else if (err == E_STATE && cluster_state(op->cluster)->ca.cert_len == 0)
        op_cause(op, "this cluster has no CA");
}

const struct op_def op_cluster_ca_rotate = {
    .subject = "Cluster CA",
    .flags = OP_QUORUM,
    .run = run_ca_rotate,
    .render = render_ca_rotate,
    .explain = explain_ca_rotate,
};

static err_t run_step_down(struct op *op)
{
    return cluster_step_down(op->cluster, op_committed, op);
}

static json_t *render_step_down(struct op *op)
{
    const struct cluster_record *cluster = &cluster_state(op->cluster)->cluster;
    char id[2 * NODE_ID_LEN + 1];
    return json_pack("{s:s, s:I}", "primary", hex_text(id, cluster->primary_id, NODE_ID_LEN), "epoch",
                     (json_int_t)cluster->coop_epoch);
}

static void explain_step_down(struct op *op, err_t err)
{
    if (err == E_STATE)
        op_cause(op, "no other key server is eligible to be primary, or an election is in progress");
}

const struct op_def op_cluster_step_down = {
    .subject = "Cluster",
    .flags = OP_QUORUM,
    .run = run_step_down,
    .render = render_step_down,
    .explain = explain_step_down,
};

static err_t run_hash(struct op *op)
{
    return cluster_compare_states(op->cluster, op_committed, op);
}

const struct op_def op_cluster_hash = {
    .subject = "Cluster", .flags = OP_QUORUM | OP_NO_CHANGE, .run = run_hash};

static void on_backup(void *context, err_t err, uint64_t index, uint8_t *file, size_t len)
{
    struct op *op = context;
    if (err == E_OK)
        op->reply =
            (struct reply){.status = 200, .octets = {file, len}, .has_index = true, .applied_index = index};
    op->reply.stale_s = err == E_OK ? (cluster_backup_age_ms(op->cluster) + 999) / 1000 : 0;
    op->reply.buffer = file;
    op_finish(op, err);
}

static err_t run_backup(struct op *op)
{
    const char *refusal = cluster_backup_refusal(op->cluster);
    if (refusal != NULL)
        op_cause(op, "%s; use another key server, or ksd --recover if none is left", refusal);
    return cluster_backup(op->cluster, op_config(op)->backup_key_file, on_backup, op);
}

static void explain_backup(struct op *op, err_t err)
{
    if (err == E_MISSING || err == E_NOT_FOUND || err == E_PERMISSION || err == E_BAD_LENGTH)
        reply_problem(&op->reply, PROBLEM_CONFLICT, "Cannot use the backup key (node.backup_key_file): %s",
                      err == E_MISSING ? "it is not configured; see docs/maintain/backup-restore.md"
                                       : err_text(err));
    else if (err == E_AGAIN)
        op_cause(op, "another backup or a snapshot is being written; retry in a few seconds");
}

const struct op_def op_cluster_backup = {
    .subject = "Cluster",
    .flags = OP_QUORUM | OP_AUDIT_AFTER | OP_SLOW,
    .run = run_backup,
    .explain = explain_backup,
};

#include "cluster/state/ks_node.h"

#include <string.h>

#include "cluster/state/known_servers.h"

enum { JOINING_MS = 30000 }; /* the time that a new server may take from using its token to connecting */

_Static_assert((int)JOIN_ID_LEN == (int)NODE_ID_LEN, "node_row_key serves both tables");

static struct node_record *mutable_node(struct ks_state *state, const uint8_t id[NODE_ID_LEN])
{
    return (struct node_record *)ks_state_node(state, id);
}

bool ks_node_shares_cluster_port(const struct node_record *a, const struct node_record *b)
{
    return memcmp(a->id, b->id, NODE_ID_LEN) != 0 && a->cluster.port != 0 &&
           a->cluster.port == b->cluster.port && strcmp(a->host, b->host) == 0 &&
           (a->host[0] != '\0' || addr_equal(&a->cluster.addr, &b->cluster.addr));
}

bool ks_node_accept_request(struct ks_state *state, struct store_txn *txn, const uint8_t node_id[NODE_ID_LEN],
                            uint64_t request)
{
    struct node_record *node = mutable_node(state, node_id);
    if (node == NULL) /* The sender was removed while its command was in flight. */
        return state->level < MEMBERSHIP_LEVEL;
    if (request <= node->request)
        return false;
    node->request = request;
    ks_write_node(&(struct ks_apply){.state = state, .txn = txn}, node);
    return true;
}

err_t ks_apply_node_set(struct ks_apply *a, const struct cmd_node_set *c)
{
    struct ks_state *state = a->state;
    bool is_new = ks_state_node(state, c->node.id) == NULL;
    if (c->node.priority == 0 || c->node.role < NODE_VOTER || c->node.role > NODE_STANDBY)
        return E_RANGE;
    if (is_new && ks_state_node_by_raft(state, node_raft_id(c->node.id)) != NULL)
        return E_EXISTS; /* Raft could not distinguish the two servers. */
    if (is_new && state->node_count == KS_NODE_MAX)
        return E_FULL;
    size_t at = 0;
    while (at < state->node_count && memcmp(state->nodes[at].id, c->node.id, NODE_ID_LEN) < 0)
        at++;
    if (is_new)
        KS_ARRAY_INSERT(state->nodes, state->node_count, at, (struct node_record){0});
    struct node_record *node = &state->nodes[at], before = *node;
    *node = c->node;
    node->request = before.request;
    node->cert = before.cert;
    memcpy(node->next_cert, before.next_cert, NODE_FINGERPRINT_LEN);
    node->priority_set = before.priority_set;
    if (before.priority_set)
        node->priority = before.priority;
    const struct endpoint was_at = known_servers_endpoint(&before), is_at = known_servers_endpoint(node);
    if (!is_new && !endpoint_equal(&was_at, &is_at))
        known_servers_on_vacated(a, &before);
    node->changed_ms = a->now_ms;
    a->result->created = is_new;
    a->result->changed = true;
    ks_write_node(a, node);
    return E_OK;
}

err_t ks_apply_node_priority(struct ks_apply *a, const struct cmd_node_priority *c)
{
    struct node_record *node = mutable_node(a->state, c->id);
    if (node == NULL)
        return E_NOT_FOUND;
    node->priority_set = c->priority != 0;
    if (c->priority != 0)
        node->priority = c->priority;
    node->changed_ms = a->now_ms;
    a->result->changed = true;
    ks_write_node(a, node);
    return E_OK;
}

err_t ks_apply_node_cert(struct ks_apply *a, const struct cmd_node_cert *c)
{
    struct node_record *node = mutable_node(a->state, c->id);
    if (node == NULL)
        return E_NOT_FOUND;
    node->cert = c->cert;
    if (memcmp(node->next_cert, c->cert.fingerprint, NODE_FINGERPRINT_LEN) == 0)
        memset(node->next_cert, 0, NODE_FINGERPRINT_LEN);
    ks_write_node(a, node);
    return E_OK;
}

err_t ks_apply_node_cert_issued(struct ks_apply *a, const struct cmd_node_cert_issued *c)
{
    struct node_record *node = mutable_node(a->state, c->id);
    if (node == NULL)
        return E_NOT_FOUND;
    memcpy(node->next_cert, c->fingerprint, NODE_FINGERPRINT_LEN);
    ks_write_node(a, node);
    return E_OK;
}

/* Refusing to remove the primary is not enough: an election can name a server that was just removed. */
static bool is_last_serving_voter(const struct ks_state *state, size_t at)
{
    for (size_t i = 0; i < state->node_count; i++)
        if (i != at && state->nodes[i].role == NODE_VOTER)
            return false;
    return state->nodes[at].role == NODE_VOTER;
}

err_t ks_node_remove(struct ks_apply *a, const uint8_t id[NODE_ID_LEN])
{
    struct ks_state *state = a->state;
    const struct node_record *node = ks_state_node(state, id);
    if (node == NULL)
        return E_NOT_FOUND;
    if (memcmp(state->cluster.primary_id, id, NODE_ID_LEN) == 0)
        return E_STATE;
    size_t at = (size_t)(node - state->nodes);
    if (state->level >= MEMBERSHIP_LEVEL && is_last_serving_voter(state, at))
        return E_MISSING;
    known_servers_on_vacated(a, node);
    ks_write_delete(a, TABLE_NODE, node_row_key(id));
    KS_ARRAY_REMOVE(state->nodes, state->node_count, at);
    return E_OK;
}

/* ---- Join tokens ---- */

const struct join_record *ks_node_join_token(const struct ks_state *state, const uint8_t id[JOIN_ID_LEN])
{
    for (size_t i = 0; i < state->token_count; i++)
        if (memcmp(state->tokens[i].id, id, JOIN_ID_LEN) == 0)
            return &state->tokens[i];
    return NULL;
}

static void delete_token(struct ks_apply *a, size_t at)
{
    ks_write_delete(a, TABLE_TOKEN, node_row_key(a->state->tokens[at].id));
    KS_ARRAY_REMOVE(a->state->tokens, a->state->token_count, at);
}

void ks_node_withdraw_join_tokens(struct ks_apply *a)
{
    for (size_t i = a->state->token_count; i-- > 0;)
        if (!a->state->tokens[i].used)
            delete_token(a, i);
}

err_t ks_apply_join_token_set(struct ks_apply *a, const struct cmd_join_token_set *c)
{
    struct ks_state *state = a->state;
    bool is_full = state->token_count == JOIN_TOKEN_MAX;
    for (size_t i = state->token_count; is_full && i-- > 0;)
        if (state->tokens[i].expires_ms <= a->now_ms)
            delete_token(a, i);
    if (ks_node_join_token(state, c->token.id) != NULL)
        return E_EXISTS;
    if (state->token_count == JOIN_TOKEN_MAX)
        return E_FULL;
    size_t at = 0;
    while (at < state->token_count && memcmp(state->tokens[at].id, c->token.id, JOIN_ID_LEN) < 0)
        at++;
    KS_ARRAY_INSERT(state->tokens, state->token_count, at, c->token);
    ks_write_token(a, &state->tokens[at]);
    return E_OK;
}

/* Whether another server is joining at this address, and has not presented its certificate yet. Running
 * servers are left to the proposer, which sees their connections. A failed server's address may be reused. */
static bool is_address_reserved(const struct ks_apply *a, const struct endpoint *address)
{
    for (size_t i = 0; i < a->state->node_count; i++) {
        const struct node_record *node = &a->state->nodes[i];
        if (endpoint_equal(&node->cluster, address) && node->cert.not_after_s == 0 &&
            a->now_ms < node->changed_ms + JOINING_MS)
            return true;
    }
    return false;
}

err_t ks_apply_join_token_used(struct ks_apply *a, const struct cmd_join_token_used *c)
{
    const struct join_record *token = ks_node_join_token(a->state, c->token_id);
    if (token == NULL)
        return E_AUTH;
    struct join_record used = *token;
    err_t err = join_record_use(&used, c->request_mac, a->now_ms);
    if (err == E_OK && !token->used) { /* A repeated request succeeds without adding the server again. */
        if (a->state->level >= ADDRESS_LEVEL && is_address_reserved(a, &c->node.cluster))
            return E_DUPLICATE;
        if (ks_state_node(a->state, c->node.id) != NULL)
            return E_EXISTS;
        err = ks_apply_node_set(a, &(struct cmd_node_set){c->node});
    }
    if (err != E_OK)
        return err;
    a->state->tokens[token - a->state->tokens] = used;
    ks_write_token(a, &used);
    return E_OK;
}

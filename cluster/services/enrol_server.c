/* enrol_server.c - answers enrolment requests, so that a branch needs neither a PKI nor a pinned
 * certificate.
 *
 * The new key is committed before it is sent, and retries of the first request get the same key. An
 * existing key stays valid until the token is used. Main mode selects a pre-shared key by source address,
 * so members behind NAT cannot enrol. Each server replicates its member-facing endpoint, so any can supply
 * the whole list. */
#include "cluster/services/enrol_server.h"

#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/access/access.h"
#include "cluster/services/services.h"
#include "cluster/state/ks_psk.h"

_Static_assert((int)ENROL_ANSWER_MAX <= (int)JOIN_ANSWER_MAX, "the join port carries the reply");

static struct prefix host_prefix(const struct addr *member)
{
    return (struct prefix){.addr = *member, .bits = (uint8_t)(addr_len(member) * 8)};
}

static struct bytes key_context(const struct ks_state *state, const uint8_t id[ENROL_ID_LEN],
                                uint8_t out[WRAP_CONTEXT_MAX])
{
    return ks_state_wrap_context(state, 0, WRAP_ENROL, (struct bytes){id, ENROL_ID_LEN}, out);
}

static err_t seal_token(struct cluster *c, const struct enrol_token *token, struct enrolment *out)
{
    struct secret key = {0};
    uint8_t context[WRAP_CONTEXT_MAX];
    err_t err = enrol_token_key(token, &key, out->id);
    if (err == E_OK)
        err = keywrap_seal(c->data_key, c->options.rng, key_context(&c->state, out->id, context),
                           secret_view(&key), &out->key);
    secret_close(&key);
    return err;
}

/* Reports at once if the command would be rejected, or if its token would be useless. */
static err_t check_enrolment(const struct cluster *c, const struct ks_group *group, const struct addr *member)
{
    struct prefix host = host_prefix(member);
    const struct ks_psk *psk = ks_psk_find(&c->state, &host);
    struct identity identity = identity_from_addr(member);
    if (!cluster_ready(c) || c->services->join_server.port == NULL)
        return E_STATE;
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    if (psk != NULL && psk->record.psk.len != 0 && !psk->record.enrolment.is_set)
        return E_EXISTS;
    struct access_view view = access_view_of(&c->state, group);
    struct ks_claim claim = {.identity = &identity, .peer = member, .proof = PROOF_PSK};
    return access_decide(&view, &claim, ACCESS_ENROL) == DENIAL_NONE ? E_OK : E_NOT_AUTHORIZED;
}

err_t cluster_enrol_token(struct cluster *c, const char *name, const struct addr *member, bool readmit,
                          char out[ENROL_TOKEN_TEXT_MAX], cluster_done_fn done, void *context)
{
    const struct ks_group *group = ks_state_group_by_name(&c->state, name);
    struct command command = {.type = CMD_ENROL_SET, .time_ms = cluster_now_ms(c)};
    struct cmd_enrol_set *set = &command.u.enrol_set;
    struct enrol_token token = {0};
    char text[ADDR_TEXT_MAX];
    err_t err = check_enrolment(c, group, member);
    if (err == E_OK)
        err = enrol_token_make(&token, member, c->options.rng);
    if (err != E_OK)
        return err;
    set->peer = host_prefix(member);
    set->keeps_removal = !readmit;
    set->enrolment = (struct enrolment){.is_set = true,
                                        .group_id = group->record.id,
                                        .expires_ms = command.time_ms + ENROL_TOKEN_MINUTES * 60000ULL};
    err = seal_token(c, &token, &set->enrolment);
    if (err == E_OK)
        err = cluster_propose(c, &command, done, context);
    if (err == E_OK) {
        enrol_token_format(&token, out);
        event(ENROL_TOKEN_MADE, addr_format(member, text), name, (unsigned)ENROL_TOKEN_MINUTES);
    }
    enrol_token_close(&token);
    return err;
}

err_t cluster_enrol_revoke(struct cluster *c, const struct addr *member, cluster_done_fn done, void *context)
{
    if (ks_psk_enrolled(&c->state, member) == NULL)
        return E_NOT_FOUND;
    struct command command = {
        .type = CMD_PSK_DELETE, .time_ms = cluster_now_ms(c), .u.psk_delete.peer = host_prefix(member)};
    return cluster_propose(c, &command, done, context);
}

static void refuse(struct join_call *call, err_t reason)
{
    uint8_t reply[ENROL_ANSWER_MAX];
    size_t len = 0;
    if (join_server_count_refusal(call->c))
        event(ENROL_REFUSED, call->remote,
              reason == E_OLD_BUILD ? "its gm-agent is older than 0.5.0; upgrade it" : err_text(reason));
    err_t err = enrol_refusal_make(reason, reply, &len);
    join_server_end_call(call, (struct bytes){reply, err == E_OK ? len : 0});
}

/* Finds the token's row and key, and verifies the request with that key. */
static err_t authenticate(const struct join_call *call, const struct psk_record **row, struct secret *key)
{
    const struct cluster *c = call->c;
    uint8_t context[WRAP_CONTEXT_MAX];
    *row = ks_psk_enrolled(&c->state, &call->enrol.member);
    if (*row == NULL || memcmp((*row)->enrolment.id, call->enrol.token_id, ENROL_ID_LEN) != 0)
        return E_AUTH;
    err_t err = keywrap_open(c->data_key, key_context(&c->state, (*row)->enrolment.id, context),
                             &(*row)->enrolment.key, key);
    return err == E_OK ? enrol_request_check(&call->enrol, key) : err;
}

static err_t fill_grant(const struct cluster *c, const struct psk_record *row, struct enrol_grant *grant)
{
    const struct ks_group *group = ks_state_group(&c->state, row->enrolment.group_id);
    if (group == NULL)
        return E_NOT_FOUND;
    memcpy(grant->group, group->record.config.name, sizeof(grant->group));
    grant->identity = group->record.config.identity;
    struct writer acl = writer_over(grant->acl, sizeof(grant->acl));
    selector_list_write(&acl, group->record.config.selectors, group->record.config.selector_count);
    grant->acl_len = writer_end(&acl) == E_OK ? acl.len : 0;
    /* The list starts with this server, which is known to run. Others may share its address. */
    size_t self = 0;
    while (self < c->state.node_count && !node_is_self(c, c->state.nodes[self].id))
        self++;
    for (size_t i = 0; i < c->state.node_count && grant->server_count < ENROL_SERVER_MAX; i++) {
        const struct node_record *node = &c->state.nodes[(self + i) % c->state.node_count];
        if (node->role == NODE_WITNESS || node->address.family != row->peer.addr.family)
            continue;
        grant->endpoints[grant->server_count] = node->advertised;
        grant->servers[grant->server_count++] = node->address;
    }
    return ks_psk_open(&c->state, c->data_key, row, &grant->psk);
}

/* The reply is built from the committed state, so a repeated request receives the same key. */
static void on_token_consumed(void *context, const struct apply_result *result)
{
    struct join_call *call = context;
    uint8_t reply[ENROL_ANSWER_MAX];
    size_t len = 0;
    char member[ADDR_TEXT_MAX];
    const struct psk_record *row = NULL;
    struct secret key = {0};
    struct enrol_grant grant = {0};
    err_t err = result->err == E_OK ? authenticate(call, &row, &key) : result->err;
    if (err == E_OK)
        err = fill_grant(call->c, row, &grant);
    if (err == E_OK)
        err = enrol_answer_make(&call->enrol, &key, &grant, reply, &len);
    if (err == E_OK) {
        event(ENROL_GRANTED, addr_format(&call->enrol.member, member), grant.group, call->remote);
        join_server_end_call(call, (struct bytes){reply, len});
    } else {
        refuse(call, err);
    }
    enrol_grant_close(&grant);
    secret_close(&key);
}

/* A proof may fail without any attack, because the other instance may have been removed. */
static bool has_sibling_key(const struct cluster *c, const struct enrol_request *request)
{
    const struct psk_record *row = ks_psk_enrolled(&c->state, &request->sibling.address);
    struct secret psk = {};
    uint8_t proof[ENROL_MAC_LEN];
    const bool is_proven = row != NULL && row->psk.len != 0 &&
                           ks_psk_open(&c->state, c->data_key, row, &psk) == E_OK &&
                           enrol_sibling_prove(&psk, request->token_id, proof) == E_OK &&
                           secret_equal(BYTES_OF(proof), BYTES_OF(request->sibling.proof));
    secret_close(&psk);
    return is_proven;
}

/* Generates the member's key. Of concurrent requests with one token, only the first to commit succeeds. */
static err_t consume_token(struct join_call *call, const struct psk_record *row)
{
    struct cluster *c = call->c;
    struct command command = {.type = CMD_ENROL_USED, .time_ms = cluster_now_ms(c)};
    struct cmd_enrol_used *used = &command.u.enrol_used;
    struct psk_record sealed;
    uint8_t raw[ENROL_PSK_LEN / 2];
    char text[ENROL_PSK_LEN + 1];
    used->peer = row->peer;
    if (call->enrol.sibling.address.family != 0 && has_sibling_key(c, &call->enrol))
        used->sibling = call->enrol.sibling.address;
    memcpy(used->token_id, call->enrol.token_id, ENROL_ID_LEN);
    memcpy(used->request_mac, call->enrol.mac, ENROL_MAC_LEN);
    err_t err = rng_fill(c->options.rng, raw, sizeof(raw));
    if (err == E_OK)
        err = ks_psk_seal(&c->state, c->data_key, c->options.rng, &row->peer,
                          bytes_of_text(hex_text(text, raw, sizeof(raw))), &sealed);
    if (err == E_OK) {
        used->psk = sealed.psk;
        err = cluster_propose(c, &command, on_token_consumed, call);
    }
    secret_wipe(raw, sizeof(raw));
    secret_wipe(text, sizeof(text));
    return err;
}

/* E_EXISTS: the request repeats the one that used the token. A witness refuses, as it serves no members. */
static err_t authorize(const struct join_call *call, const struct psk_record **row)
{
    struct secret key = {0};
    enum node_role role;
    if (cluster_role(call->c, &role) && role == NODE_WITNESS)
        return E_NOT_PRIMARY;
    err_t err = cluster_ready(call->c) ? authenticate(call, row, &key) : E_NO_QUORUM;
    secret_close(&key);
    return err == E_OK ? ks_psk_check_token(&(*row)->enrolment, call->enrol.mac, cluster_now_ms(call->c))
                       : err;
}

void enrol_server_on_request(struct cluster *c, struct bytes request, const char *remote,
                             join_port_reply_fn reply, void *context)
{
    const struct psk_record *row = NULL;
    struct join_call *call = join_server_begin_call(c, request, ENROL_REQUEST_MAX, remote, reply, context);
    if (call == NULL)
        return;
    err_t err = enrol_request_decode(&call->enrol, (struct bytes){call->encoded, request.len});
    if (err == E_OK)
        err = authorize(call, &row);
    if (err == E_EXISTS) {
        on_token_consumed(call, &(struct apply_result){0});
        return;
    }
    if (err == E_OK)
        err = consume_token(call, row);
    if (err != E_OK)
        refuse(call, err);
}

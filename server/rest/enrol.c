/* enrol.c - enrolment tokens, with which members fetch their pre-shared keys. */
#include <string.h>

#include "api/handlers/router_call.h"
#include "cluster/access/bars.h"
#include "cluster/access/removals.h"
#include "cluster/cluster_admin.h"
#include "server/rest/branch_removal.h"
#include "server/rest/enrol_command.h"
#include "server/rest/evictions.h"
#include "server/rest/rest.h"

struct enrol_input {
    char group[GROUP_NAME_MAX];
    struct addr member;
    char token[ENROL_TOKEN_TEXT_MAX];
    bool may_readmit, readmits;
    json_t *findings; /* of a revocation */
};

static void read_member(struct op *op, struct call *call, const char *text)
{
    const struct router_query query = {text != NULL ? text : "", .use = ROUTER_ADMIT};
    router_call_address(&((struct enrol_input *)op->data)->member, call, &op->reply, "member", query);
}

static void parse_token(struct op *op, struct call *call)
{
    struct enrol_input *enrol = op->data;
    const json_t *readmit = json_object_get(call->json, "readmit");
    enrol->may_readmit = !json_is_false(readmit);
    if (readmit != NULL && !json_is_boolean(readmit))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "readmit: expected true or false");
    else if (snprintf(enrol->group, GROUP_NAME_MAX, "%s", call->params[0]) >= GROUP_NAME_MAX)
        reply_problem(&op->reply, PROBLEM_NO_SUCH_GROUP, "%s", call->params[0]);
    else
        read_member(op, call, json_string_value(json_object_get(call->json, "member")));
}

static bool is_removed(const struct op *op)
{
    const struct enrol_input *enrol = op->data;
    const struct identity identity = identity_from_addr(&enrol->member);
    return op->cluster != NULL && removals_cover(cluster_state(op->cluster), &identity);
}

/* A removal that is committed after this point stands, because the reply would not report the readmission. */
static err_t run_token(struct op *op)
{
    struct enrol_input *enrol = op->data;
    if (ks_state_group_by_name(cluster_state(op->cluster), enrol->group) == NULL)
        return E_UNKNOWN_GROUP;
    enrol->readmits = enrol->may_readmit && is_removed(op);
    return cluster_enrol_token(op->cluster, enrol->group, &enrol->member, enrol->readmits, enrol->token,
                               op_committed, op);
}

static json_t *render_token(struct op *op)
{
    const struct enrol_input *enrol = op->data;
    const struct identity identity = identity_from_addr(&enrol->member);
    const struct ks_state *state = cluster_state(op->cluster);
    char command[ENROL_COMMAND_MAX];
    json_t *findings = enrol->readmits ? json_array() : NULL;
    if (findings != NULL) {
        branch_readmission_findings(state, &identity, false, false, findings);
        json_array_append_new(findings, json_string("it is now a branch that lists only this group"));
    }
    enrol_command_format(state->nodes, state->node_count, enrol->token, command);
    json_t *reply =
        json_pack("{s:s, s:s, s:o*}", "token", enrol->token, "command", command, "findings", findings);
    secret_wipe(command, sizeof(command));
    return reply;
}

static void explain_token(struct op *op, err_t err)
{
    const struct enrol_input *enrol = op->data;
    const struct identity identity = identity_from_addr(&enrol->member);
    const struct map *psks = err == E_FULL ? &cluster_state(op->cluster)->psks : NULL;
    if (psks != NULL && psks->count >= psks->max)
        op_cause(op, "at most %zu pre-shared keys can exist; remove an unused one", psks->max);
    else if (psks != NULL && !bars_have_room(cluster_state(op->cluster), 1))
        op_cause(op, BARS_FULL);
    else if (err == E_UNKNOWN_GROUP)
        op_cause(op, "%s", enrol->group);
    else if (err == E_EXISTS)
        op_cause(op, "that address already has a pre-shared key and does not need to enrol");
    else if (err == E_NOT_AUTHORIZED && !enrol->readmits && is_removed(op))
        branch_readmission_refuse(&op->reply, &identity);
    else if (err == E_NOT_AUTHORIZED)
        op_cause(op,
                 "that address is not in the member list of group %s, nor a branch of it with the credential "
                 "enrolment",
                 enrol->group);
}

const struct op_def op_enrol_token = {
    .subject = "Enrolment",
    .flags = OP_QUORUM,
    .size = sizeof(struct enrol_input),
    .fields = "member readmit",
    .parse = parse_token,
    .run = run_token,
    .render = render_token,
    .explain = explain_token,
};

static void parse_revoke(struct op *op, struct call *call)
{
    read_member(op, call, call->params[0]);
}

static void on_revoked(void *context, const struct apply_result *result)
{
    struct op *op = context;
    struct enrol_input *enrol = op->data;
    if (result->err == E_OK) {
        enrol->findings = json_array();
        evictions_name_third_party(enrol->findings, cluster_state(op->cluster));
    }
    op_finish(op, result->err);
}

static err_t run_revoke(struct op *op)
{
    return cluster_enrol_revoke(op->cluster, &((struct enrol_input *)op->data)->member, on_revoked, op);
}

static json_t *render_revoke(struct op *op)
{
    const struct enrol_input *enrol = op->data;
    return json_pack("{s:o, s:O*}", "revoked", view_addr(&enrol->member), "findings", enrol->findings);
}

static void close_revoke(struct op *op)
{
    json_decref(((struct enrol_input *)op->data)->findings);
}

static void explain_revoke(struct op *op, err_t err)
{
    const struct enrol_input *enrol = op->data;
    char text[ADDR_TEXT_MAX];
    if (err == E_NOT_FOUND)
        op_cause(op, "no member is enrolled at address %s", addr_format(&enrol->member, text));
}

const struct op_def op_enrol_revoke = {
    .subject = "Enrolment",
    .flags = OP_QUORUM,
    .size = sizeof(struct enrol_input),
    .parse = parse_revoke,
    .run = run_revoke,
    .render = render_revoke,
    .explain = explain_revoke,
    .close = close_revoke,
    .not_found = PROBLEM_NO_SUCH_MEMBER,
};

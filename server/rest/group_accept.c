/* group_accept.c - records that an operator accepts a restored group, or one that has left encrypt mode. */
#include <stdlib.h>
#include <string.h>

#include "server/rest/rest.h"

struct accept_request {
    char group[GROUP_NAME_MAX];
    bool readmit;
    struct ledger_group before;
};

static void parse_accept(struct op *op, struct call *call)
{
    struct accept_request *request = op->data;
    const json_t *readmit = json_object_get(call->json, "readmit");
    struct group_record *group;
    if (readmit != NULL && !json_is_boolean(readmit)) {
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "readmit: expected true or false");
        return;
    }
    if (handler_group(call, &op->reply, &group) != E_OK)
        return;
    memcpy(request->group, group->config.name, sizeof(request->group));
    request->readmit = json_is_true(readmit);
    free(group);
}

static err_t run_accept(struct op *op)
{
    struct accept_request *request = op->data;
    const struct ks_state *state = cluster_state(op->cluster);
    const struct ks_group *group = ks_state_group_by_name(state, request->group);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    request->before = ledger_group_of(&state->ledger, group->record.id);
    struct command command = {.type = CMD_GROUP_ACCEPTED,
                              .u.group_accepted = {group->record.id, request->readmit}};
    return op_propose(op, &command);
}

static json_t *render_accept(struct op *op)
{
    const struct accept_request *request = op->data;
    return json_pack("{s:s, s:b, s:b}", "group", request->group, "restore", request->before.is_unconfirmed,
                     "mode", request->before.left_encrypt_ms != 0);
}

const struct op_def op_group_accept = {
    .subject = "Group",
    .flags = OP_QUORUM | OP_RETRYABLE,
    .size = sizeof(struct accept_request),
    .fields = "readmit",
    .parse = parse_accept,
    .run = run_accept,
    .render = render_accept,
};

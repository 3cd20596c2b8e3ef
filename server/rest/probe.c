/* probe.c - starts a probe of an external key server, and returns its result. */
#include <stdlib.h>
#include <string.h>

#include "server/rest/probe_view.h"
#include "server/rest/rest.h"

struct probe_call {
    char group[GROUP_NAME_MAX];
    struct probe_request request;
};

static bool is_in_range(const json_t *number, json_int_t min, json_int_t max)
{
    return json_is_integer(number) && json_integer_value(number) >= min && json_integer_value(number) <= max;
}

/* Returns what is wrong with the body, or NULL. */
static const char *parse_body(const json_t *body, struct probe_request *out)
{
    const char *server = json_string_value(json_object_get(body, "server"));
    const json_t *identity = json_object_get(body, "identity"), *wait_s = json_object_get(body, "wait_s");
    const json_t *wait_kek = json_object_get(body, "wait_kek");
    if (server == NULL || addr_parse(&out->server.addr, server) != E_OK)
        return "server: expected the address of a key server";
    if (identity != NULL && !is_in_range(identity, 0, UINT32_MAX))
        return "identity: expected the group's identity number on that key server";
    _Static_assert(PROBE_WAIT_S_MAX == 2678400, "the message names the limit");
    if (wait_s != NULL && !is_in_range(wait_s, 1, PROBE_WAIT_S_MAX))
        return "wait_s: expected 1 to 2678400 seconds";
    if (wait_kek != NULL && (!json_is_boolean(wait_kek) || wait_s == NULL))
        return "wait_kek: expected true or false, together with wait_s";
    out->server.port = GDOI_PORT;
    if (identity != NULL)
        out->identity = identity_from_number((uint32_t)json_integer_value(identity));
    out->wait_s = (uint32_t)json_integer_value(wait_s);
    out->wait = wait_s == NULL ? PROBE_WAIT_NONE : json_is_true(wait_kek) ? PROBE_WAIT_KEK : PROBE_WAIT_REKEY;
    return NULL;
}

static void parse_probe(struct op *op, struct call *call)
{
    struct probe_call *probe = op->data;
    struct group_record *group;
    const char *mistake = parse_body(call->json, &probe->request);
    if (mistake != NULL) {
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "%s", mistake);
    } else if (handler_group(call, &op->reply, &group) == E_OK) {
        if (probe->request.identity.len == 0)
            probe->request.identity = group->config.identity;
        probe->request.group_id = group->id;
        memcpy(probe->group, group->config.name, sizeof(probe->group));
        free(group);
    }
}

static const struct ks_group *find_group(struct op *op)
{
    const char *name = ((struct probe_call *)op->data)->group;
    const struct ks_group *group = ks_state_group_by_name(cluster_state(op->cluster), name);
    if (group == NULL)
        reply_problem(&op->reply, PROBLEM_NO_SUCH_GROUP, "%s", name);
    return group;
}

static void on_probed(void *context, const struct registration *registration)
{
    struct op *op = context;
    const struct probe_result *result = core_probe_result(op->core);
    const struct ks_group *group = op_is_abandoned(op) ? NULL : find_group(op);
    if (group != NULL && registration->state == REGISTRATION_DONE)
        reply_json(&op->reply, 200, probe_view(result, &group->record.config));
    else if (group != NULL)
        reply_problem(&op->reply, PROBLEM_NO_KEYS_THERE, "%s", result->why);
    op_finish(op, E_OK);
}

static err_t refuse_second_probe(struct op *op)
{
    const struct ks_group *group =
        ks_state_group(cluster_state(op->cluster), core_probe_result(op->core)->request.group_id);
    reply_problem(
        &op->reply, PROBLEM_CONFLICT,
        "A probe of group %s is still waiting for rekeys. Use another key server, or end it by probing "
        "that group again without waiting",
        group != NULL ? group->record.config.name : "(deleted)");
    return op_finish_now(op, E_OK);
}

static err_t run_probe(struct op *op)
{
    const struct probe_request *request = &((struct probe_call *)op->data)->request;
    char text[ADDR_TEXT_MAX];
    err_t err = core_probe(op->core, request, on_probed, op);
    if (err == E_EXISTS)
        return refuse_second_probe(op);
    if (err == E_AGAIN)
        op_cause(op, "another upstream request is in progress; retry in a few seconds");
    else if (err == E_NOT_AUTHORIZED)
        op_cause(op, "no pre-shared key for %s; add that server's key to psk",
                 addr_format(&request->server.addr, text));
    return err;
}

const struct op_def op_upstream_probe = {
    .subject = "Cluster",
    .flags = OP_AUDIT_AFTER | OP_NO_CHANGE,
    .size = sizeof(struct probe_call),
    .fields = "server identity wait_s wait_kek",
    .parse = parse_probe,
    .run = run_probe,
};

static void parse_group(struct op *op, struct call *call)
{
    handler_group_name(call, &op->reply, ((struct probe_call *)op->data)->group);
}

static err_t run_result(struct op *op)
{
    const struct probe_result *result = core_probe_result(op->core);
    const struct ks_group *group = find_group(op);
    if (group == NULL)
        return op_finish_now(op, E_OK);
    if (result == NULL || result->request.group_id != group->record.id)
        reply_problem(
            &op->reply, PROBLEM_NO_SUCH_OPERATION,
            "This key server has no probe of group %s; it keeps only its latest probe, until it restarts",
            group->record.config.name);
    else if (op->def == &op_upstream_probe_report)
        reply_json(&op->reply, 200, probe_view_report(result));
    else
        reply_json(&op->reply, 200, probe_view(result, &group->record.config));
    return op_finish_now(op, E_OK);
}

const struct op_def op_upstream_probe_result = {
    .subject = "Cluster",
    .size = sizeof(struct probe_call),
    .parse = parse_group,
    .run = run_result,
};

const struct op_def op_upstream_probe_report = {
    .subject = "Cluster",
    .size = sizeof(struct probe_call),
    .parse = parse_group,
    .run = run_result,
};

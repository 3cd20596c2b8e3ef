/* handlers_upstream.c - key servers of another cluster or make. */
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "base/text/hex.h"

void handle_upstream_probe(struct call *call, struct reply *reply)
{
    struct group_record *group;
    if (handler_refuses_query(call, reply, NULL))
        return;
    json_t *body = handler_body(call, reply, "server identity");
    if (body == NULL)
        return;
    const char *server = json_string_value(json_object_get(body, "server"));
    const json_t *identity = json_object_get(body, "identity");
    json_int_t number = json_integer_value(identity);
    struct endpoint at = {.port = GDOI_PORT};
    if (server == NULL || addr_parse(&at.addr, server) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "server: expected the address of a key server");
    } else if (identity != NULL && (!json_is_integer(identity) || number < 0 || number > UINT32_MAX)) {
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "identity: expected the group's identity number on that key server");
    } else if (handler_group(call, reply, &group) == E_OK) {
        handler_defer(reply, MAIL_PROBE);
        reply->mail.server = at;
        reply->mail.identity =
            identity != NULL ? identity_from_number((uint32_t)number) : group->config.identity;
        memcpy(reply->mail.group, group->config.name, sizeof(reply->mail.group));
        reply->has_index = false;
        reply->tag[0] = '\0';
        free(group);
    }
    json_decref(body);
}

static void ask(struct call *call, struct reply *reply, enum upstream_act act)
{
    struct group_record *group;
    if (handler_group(call, reply, &group) != E_OK)
        return;
    handler_defer(reply, MAIL_UPSTREAM);
    reply->mail.number = act;
    memcpy(reply->mail.group, group->config.name, sizeof(reply->mail.group));
    reply->has_index = false;
    reply->tag[0] = '\0';
    free(group);
}

void handle_upstream(struct call *call, struct reply *reply)
{
    if (!handler_refuses_query(call, reply, NULL))
        ask(call, reply, UPSTREAM_LOOK);
}

/* A cursor is the type and the octets of the last identity, in hexadecimal. */
static bool parse_cursor(const char *text, struct identity *out)
{
    uint8_t octets[1 + ID_DATA_MAX];
    size_t len = strlen(text) / 2;
    if (len < 2 || len > sizeof(octets) || !hex_read(octets, (const uint8_t *)text, len) ||
        strlen(text) % 2 != 0)
        return false;
    *out = (struct identity){.type = octets[0], .len = (uint8_t)(len - 1)};
    memcpy(out->data, octets + 1, len - 1);
    return octets[0] != 0;
}

void handle_elsewhere(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"cursor", NULL};
    struct identity after = {0};
    if (handler_refuses_query(call, reply, names))
        return;
    const char *cursor = request_parameter(call->request, "cursor");
    if (cursor != NULL && !parse_cursor(cursor, &after)) {
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cursor: expected the value of next from the previous page");
        return;
    }
    ask(call, reply, UPSTREAM_MEMBERS);
    reply->mail.identity = after;
}

void handle_upstream_follow(struct call *call, struct reply *reply)
{
    json_t *body = handler_refuses_query(call, reply, NULL) ? NULL : handler_body(call, reply, "");
    if (body != NULL)
        ask(call, reply, UPSTREAM_FOLLOW);
    json_decref(body);
}

void handle_upstream_lead(struct call *call, struct reply *reply)
{
    json_t *body = handler_refuses_query(call, reply, NULL) ? NULL : handler_body(call, reply, "left");
    const json_t *left = json_object_get(body, "left");
    json_int_t count = json_integer_value(left);
    if (body != NULL && (!json_is_integer(left) || count < 0 || count > GROUP_MEMBER_MAX))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "left: expected the number of members still using the upstream key servers, 0 to %d; "
                      "they will not receive the next key",
                      GROUP_MEMBER_MAX);
    else if (body != NULL)
        ask(call, reply, UPSTREAM_LEAD);
    json_decref(body);
}

/* handlers_keys.c - keys that an operator asks for, and what the answer says of them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/view/view.h"

/* A body that has this one member, true or false, or nothing. */
static bool body_flag(struct call *call, struct reply *reply, const char *name, bool *out)
{
    json_t *body = handler_body(call, reply, name);
    const json_t *flag = json_object_get(body, name);
    bool good = body != NULL && (flag == NULL || json_is_boolean(flag));
    *out = json_is_true(flag);
    if (body != NULL && !good)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "%s: expected true or false", name);
    json_decref(body);
    return good;
}

/* If-Match: "57", the number of the group's last push: whoever looked at another one may not know what was done since. */
static bool take_seen(const struct call *call, struct reply *reply, uint32_t *seen_seq)
{
    char number[12] = "";
    uint64_t value = 0;
    const char *text = call->if_match;
    size_t len = text != NULL ? strlen(text) : 0;
    if (text == NULL || strcmp(text, "*") == 0)
        return true;
    if (len > 2 && len - 2 < sizeof(number) && text[0] == '"' && text[len - 1] == '"')
        snprintf(number, sizeof(number), "%.*s", (int)len - 2, text + 1);
    if (content_length_parse(number, &value) == E_OK && value > 0 && value <= UINT32_MAX) {
        *seen_seq = (uint32_t)value;
        return true;
    }
    reply_problem(reply, PROBLEM_CHANGED, "If-Match: expected the group's seq, such as \"57\", or *");
    return false;
}

static void ask(struct call *call, struct reply *reply, enum key_wish wish)
{
    struct group_record *group;
    uint32_t seen_seq = 0;
    if (!take_seen(call, reply, &seen_seq) || handler_group(call, reply, &group) != E_OK)
        return;
    handler_defer(reply, MAIL_REKEY);
    reply->mail.seen_seq = seen_seq;
    reply->mail.number = wish;
    memcpy(reply->mail.group, group->config.name, sizeof(reply->mail.group));
    reply->has_index = false; /* the answer has its own */
    reply->tag[0] = '\0';
    free(group);
}

void handle_rekey(struct call *call, struct reply *reply)
{
    bool replace;
    if (!handler_refuses_query(call, reply, NULL) && body_flag(call, reply, "replace", &replace))
        ask(call, reply, replace ? WISH_REPLACE : WISH_REKEY);
}

void handle_clear(struct call *call, struct reply *reply)
{
    bool now;
    if (!handler_refuses_query(call, reply, NULL) && body_flag(call, reply, "now", &now))
        ask(call, reply, now ? WISH_BEGIN_NOW : WISH_BEGIN);
}

json_t *keys_answer(const struct mail *mail, const struct mail_answer *answer)
{
    json_t *out = json_pack("{s:s, s:I, s:o, s:o, s:b, s:I, s:I}", "group", mail->group, "seq",
                            (json_int_t)answer->seq, "in_use", view_time(answer->keys.in_use_ms), "old_end",
                            view_time(answer->keys.old_end_ms), "joined", answer->keys.joined, "members",
                            (json_int_t)answer->keys.members, "applied_index", (json_int_t)answer->index);
    if (out != NULL)
        json_object_set_new(out, "operation",
                            answer->operation != 0 ? json_integer((json_int_t)answer->operation)
                                                   : json_null());
    if (out != NULL && answer->text[0] != '\0')
        json_object_set_new(out, "waits_for", json_string(answer->text));
    return out;
}

/* The loop alone knows who has answered so far. */
void handle_operation(struct call *call, struct reply *reply)
{
    uint64_t number;
    if (handler_refuses_query(call, reply, NULL))
        return;
    if (content_length_parse(call->params[0], &number) != E_OK || number == 0) {
        reply_problem(reply, PROBLEM_NO_SUCH_OPERATION,
                      "Expected the operation number returned by a rekey or clear request");
        return;
    }
    handler_defer(reply, MAIL_OPERATION);
    reply->mail.about = number;
}

void handle_operations(struct call *call, struct reply *reply)
{
    if (!handler_refuses_query(call, reply, NULL))
        handler_defer(reply, MAIL_OPERATION);
}

void handle_signing_rotate(struct call *call, struct reply *reply)
{
    json_t *body = handler_refuses_query(call, reply, NULL) ? NULL : handler_body(call, reply, "");
    if (body != NULL)
        handler_defer(reply, MAIL_SIGNING_ROTATE);
    json_decref(body);
}

/* handlers_access.c - who uses this API: tokens, and who asks now. */
#include <stdio.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/view/view.h"
#include "base/text/hex.h"
#include "cluster/certs/certs.h"

enum { LIFE_DEFAULT_S = 90 * 86400, LIFE_MIN_S = 60, LIFE_MAX_S = 3650 * 86400 };

void handle_user(struct call *call, struct reply *reply)
{
    const struct api_user *user = call->user;
    if (handler_refuses_query(call, reply, NULL))
        return;
    reply_json(reply, 200,
               json_pack("{s:o, s:s, s:b, s:o}", "name",
                         user->name[0] != '\0' ? view_text(user->name) : json_null(), "role",
                         access_role_name(user->role), "by_token", user->by_token, "from",
                         user->from.family != 0 ? view_addr(&user->from) : json_null()));
}

struct token_list {
    json_t *array;
    uint64_t now_ms;
    err_t err;
};

static bool list_token(void *context, struct bytes key, struct bytes value)
{
    struct token_list *list = context;
    struct access_token t;
    (void)key;
    if (access_record_decode(&t, value) != E_OK)
        list->err = E_CORRUPT;
    else if (json_array_append_new(
                 list->array, json_pack("{s:o, s:s, s:o, s:o, s:b, s:o}", "name", view_text(t.name), "role",
                                        access_role_name(t.role), "created", view_time(t.created_ms),
                                        "expires", view_time(t.expires_ms), "expired",
                                        t.expires_ms <= list->now_ms, "by", view_text(t.by))) != 0)
        list->err = E_NO_MEMORY;
    return list->err == E_OK;
}

void handle_tokens(struct call *call, struct reply *reply)
{
    if (handler_refuses_query(call, reply, NULL))
        return;
    struct token_list list = {.array = json_array(), .now_ms = call->options->now_ms(call->options->context)};
    err_t err = list.array != NULL ? call_read(call, reply) : E_NO_MEMORY;
    if (err == E_OK)
        err = store_each(call->txn, TABLE_ACCESS, (struct bytes){0}, list_token, &list);
    if (err == E_OK)
        err = list.err;
    if (err == E_OK)
        reply_json(reply, 200, json_pack("{s:O}", "tokens", list.array));
    else
        reply_error(reply, err, "Reading the tokens");
    json_decref(list.array);
}

/* Letters, digits and what mail addresses and host names have: it stands in the log and in headers. */
static bool is_name(const char *text)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._@+-";
    size_t len = text != NULL ? strlen(text) : 0;
    return len > 0 && len < ACCESS_NAME_MAX && strspn(text, letters) == len;
}

void handle_token_create(struct call *call, struct reply *reply)
{
    enum access_role role;
    if (handler_refuses_query(call, reply, NULL))
        return;
    json_t *body = handler_body(call, reply, "name role lifetime_s");
    if (body == NULL)
        return;
    const char *name = json_string_value(json_object_get(body, "name"));
    const char *word = json_string_value(json_object_get(body, "role"));
    const json_t *life = json_object_get(body, "lifetime_s");
    json_int_t life_s = life == NULL ? LIFE_DEFAULT_S : json_integer_value(life);
    if (!is_name(name)) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "name: expected 1 to %d letters, digits or ._@+-",
                      ACCESS_NAME_MAX - 1);
    } else if (word == NULL || !access_role_parse(&role, word)) {
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "role: expected viewer, operator, crypto-officer or auditor");
    } else if (life_s < LIFE_MIN_S || life_s > LIFE_MAX_S) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "lifetime_s: expected %d to %d seconds", LIFE_MIN_S,
                      LIFE_MAX_S);
    } else {
        handler_defer(reply, MAIL_ACCESS_MAKE);
        memcpy(reply->mail.text, name, strlen(name) + 1);
        reply->mail.number = role;
        reply->mail.life_ms = (uint64_t)life_s * 1000;
    }
    json_decref(body);
}

void handle_token_revoke(struct call *call, struct reply *reply)
{
    if (handler_refuses_words(call, reply))
        return;
    if (!is_name(call->params[0])) {
        reply_problem(reply, PROBLEM_NO_SUCH_TOKEN, "%s", call->params[0]);
        return;
    }
    handler_defer(reply, MAIL_ACCESS_DROP);
    memcpy(reply->mail.text, call->params[0], strlen(call->params[0]) + 1);
}

void handle_cluster_authority(struct call *call, struct reply *reply)
{
    char text[CERT_PEM_MAX], digits[2 * CERT_FINGERPRINT_LEN + 1];
    uint8_t print[CERT_FINGERPRINT_LEN];
    size_t len = 0;
    struct row_key key = single_row_key();
    struct bytes row;
    struct ca_record ca;
    struct cert *cert = NULL;
    if (handler_refuses_query(call, reply, NULL))
        return;
    err_t err = call_read(call, reply);
    if (err == E_OK)
        err = store_get(call->txn, TABLE_CA, (struct bytes){key.data, key.len}, &row);
    if (err == E_OK)
        err = ca_record_decode(&ca, row);
    if (err == E_OK)
        err = cert_open((struct bytes){ca.cert, ca.cert_len}, &cert);
    if (err == E_OK) { /* readers of PEM pass over what stands before it */
        cert_fingerprint(cert, print);
        len = (size_t)snprintf(text, sizeof(text), "SHA-256 %s\n", hex_text(digits, print, sizeof(print)));
        err = cert_pem(cert, text + len, sizeof(text) - len);
    }
    cert_free(cert);
    if (err == E_OK)
        reply_text(reply, text);
    else if (err == E_NOT_FOUND)
        reply_problem(reply, PROBLEM_CONFLICT, "The cluster has no CA yet, or does not need one");
    else
        reply_error(reply, err, "Cluster CA");
}

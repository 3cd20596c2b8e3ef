#include "api/handlers/handlers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api/inventory/lookup.h"
#include "api/view/conf_text.h"

/* The tag names the cluster and the applied index: together they determine the rows. It is weak,
 * because replies also contain remaining lifetimes. */
static void set_tag(struct call *call, struct reply *reply)
{
    struct cluster_record cluster;
    if (ks_rows_get_cluster_record(call->txn, TABLE_META, single_row_key(), &cluster) != E_OK)
        return;
    const uint8_t *id = cluster.cluster_id;
    snprintf(reply->tag, sizeof(reply->tag), "W/\"%02x%02x%02x%02x-%" PRIu64 "\"", id[0], id[1], id[2], id[3],
             reply->applied_index);
}

err_t call_read(struct call *call, struct reply *reply)
{
    uint64_t term;
    struct store *store = call->options->store;
    if (call->txn != NULL)
        return E_OK;
    err_t err = store != NULL ? store_begin_read(store, &call->txn) : E_NO_CLUSTER;
    if (err == E_OK)
        err = store_applied(call->txn, &reply->applied_index, &term);
    if (err == E_OK) {
        reply->has_index = true;
        set_tag(call, reply);
        err = store_error(call->txn);
    }
    return err;
}

bool handler_refuses_query(const struct call *call, struct reply *reply, const char *const *names)
{
    static const char *const none[] = {NULL};
    const char *name;
    if (request_only(call->request, names != NULL ? names : none, &name) == E_OK)
        return false;
    reply_problem(reply, PROBLEM_BAD_REQUEST, "Unknown parameter %s", name);
    return true;
}

enum { GROUP_NAMES_SHOWN = 160 }; /* bytes with NUL, where somebody names another one */

static err_t find_group(struct call *call, struct reply *reply, const char *name, struct group_record **out)
{
    *out = NULL;
    struct group_record *group = malloc(sizeof(*group));
    err_t err = group == NULL ? E_NO_MEMORY : call_read(call, reply);
    if (err == E_OK)
        err = lookup_group(call->txn, name, group);
    if (err == E_OK) {
        *out = group;
        return E_OK;
    }
    char names[GROUP_NAMES_SHOWN] = "";
    if (err == E_NOT_FOUND && call->txn != NULL)
        lookup_group_names(call->txn, group, names, sizeof(names));
    free(group);
    struct api_health health = {0};
    call->options->health(call->options->context, &health);
    /* Until the log is applied the store may be empty: nobody can say that a group is not there. */
    if (err == E_NOT_FOUND && !health.ready)
        reply_problem(reply, PROBLEM_NOT_READY, "%s", health.reason);
    else if (err == E_NOT_FOUND)
        reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s%s%s", name,
                      names[0] != '\0' ? "; this server has " : "", names);
    else
        reply_error(reply, err, "Reading the group");
    return err;
}

err_t handler_group(struct call *call, struct reply *reply, struct group_record **out)
{
    return find_group(call, reply, call->params[0], out);
}

bool handler_group_id(struct call *call, struct reply *reply, const char *name, uint32_t *out)
{
    struct group_record *group = NULL;
    err_t err = name != NULL ? find_group(call, reply, name, &group) : E_OK;
    *out = group != NULL ? group->id : 0;
    free(group);
    return err == E_OK;
}

void handler_node_id(const struct call *call, uint8_t out[NODE_ID_LEN])
{
    struct api_health health = {0};
    call->options->health(call->options->context, &health);
    memcpy(out, health.node_id, NODE_ID_LEN);
}

void handler_group_name(struct call *call, struct reply *reply, char out[GROUP_NAME_MAX])
{
    struct group_record *group;
    if (handler_group(call, reply, &group) == E_OK)
        memcpy(out, group->config.name, GROUP_NAME_MAX);
    free(group);
}

json_int_t handler_number(const struct call *call, struct reply *reply, const char *name, int min, int max)
{
    const json_t *field = json_object_get(call->json, name);
    json_int_t value = json_integer_value(field);
    if (!reply->is_problem && (!json_is_integer(field) || value < min || value > max))
        reply_problem(reply, PROBLEM_BAD_REQUEST, "%s: expected a number from %d to %d", name, min, max);
    return value;
}

bool handler_if_match(const struct call *call, uint64_t *out)
{
    const char *text = call->if_match;
    char number[24] = "";
    if (text == NULL || strcmp(text, "*") == 0)
        return true;
    size_t len = strlen(text);
    if (len > 2 && len < sizeof(number) && text[0] == '"' && text[len - 1] == '"')
        memcpy(number, text + 1, len - 2);
    return content_length_parse(number, out) == E_OK && *out != 0;
}

static bool has_word(const char *words, const char *word)
{
    size_t len = strlen(word);
    for (; *words != '\0'; words += strcspn(words, " "), words += *words == ' ')
        if (strcspn(words, " ") == len && memcmp(words, word, len) == 0)
            return true;
    return false;
}

json_t *handler_json_object(const struct call *call, struct reply *reply)
{
    /* After each of these, Jansson's message quotes the input, which may be a secret. */
    static const char *const quotations[] = {" near ", " 0x", " '\\u"};
    json_error_t error;
    json_t *body = json_loadb(call->body.len > 0 ? (const char *)call->body.data : "", call->body.len,
                              JSON_REJECT_DUPLICATES, &error);
    if (json_is_object(body))
        return body;
    for (size_t i = 0; body == NULL && i < ARRAY_LEN(quotations); i++) {
        char *quotation = strstr(error.text, quotations[i]);
        if (quotation != NULL)
            *quotation = '\0';
    }
    if (body == NULL)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "The body is not valid JSON: line %d, column %d: %s",
                      error.line, error.column, error.text);
    else
        reply_problem(reply, PROBLEM_BAD_REQUEST, "The body must be a JSON object");
    json_wipe(body);
    return NULL;
}

json_t *handler_body(struct call *call, struct reply *reply, const char *names)
{
    const char *key;
    json_t *value;
    json_t *body = call->body.len == 0 ? json_object() : handler_json_object(call, reply);
    json_object_foreach(body, key, value)
    {
        if (has_word(names, key))
            continue;
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      names[0] != '\0' ? "Unknown field in the request body; expected only: %s"
                                       : "The request body must be {} or absent%s",
                      names);
        json_decref(body);
        return NULL;
    }
    if (body == NULL && !reply->is_problem)
        reply_error(reply, E_NO_MEMORY, "Reading the body");
    return body;
}

bool handler_flag(const struct call *call, struct reply *reply, const char *name)
{
    const char *text = request_parameter(call->request, name);
    if (text == NULL || strcmp(text, "false") == 0)
        return false;
    if (*text != '\0' && strcmp(text, "true") != 0)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "%s: expected true or false", name);
    return true;
}

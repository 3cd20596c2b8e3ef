/* handlers_group.c - groups, their policy, their rekeys. */
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/inventory/lookup.h"
#include "cluster/keys/timeline.h"

/* Null where keys need none. */
static err_t sender_ids(struct call *call, const struct group_record *group, json_t **out)
{
    struct keys_record keys;
    err_t err = ks_rows_get_keys_record(call->txn, TABLE_KEYS, group_row_key(group->id), &keys);
    bool there = err == E_OK && keys.sids.bits != 0;
    json_int_t of = there ? (json_int_t)1 << keys.sids.bits : 0, next = there ? (json_int_t)keys.sids.next : 0;
    *out = !there ? json_null()
                  : json_pack("{s:i, s:I, s:I, s:o, s:o}", "bits", keys.sids.bits, "given",
                              next - (json_int_t)keys.sids.first, "of", of, "last",
                              next > 0 ? json_integer((next - 1) % of) : json_null(), "begun",
                              view_time(keys.reset_activate_ms));
    return err == E_NOT_FOUND ? E_OK : err;
}

static err_t group_json(struct call *call, const struct group_record *group,
                        const uint8_t node_id[NODE_ID_LEN], json_t **out)
{
    struct member_count count;
    struct rekey_record rekey;
    *out = NULL;
    err_t err = lookup_member_count(call->txn, group->id, node_id, &count);
    if (err != E_OK)
        return err;
    err = lookup_last_rekey(call->txn, group->id, &rekey);
    if (err != E_OK && err != E_NOT_FOUND)
        return err;
    *out =
        view_group(group, &count, err == E_OK ? &rekey : NULL, call->options->now_ms(call->options->context));
    json_t *ids;
    err = sender_ids(call, group, &ids);
    if (err == E_OK && (*out == NULL || json_object_set_new(*out, "sender_ids", ids) != 0))
        err = E_NO_MEMORY;
    if (err != E_OK) {
        json_decref(*out);
        *out = NULL;
    }
    return err;
}

void handle_group(struct call *call, struct reply *reply)
{
    struct group_record *group;
    uint8_t node_id[NODE_ID_LEN];
    json_t *body;
    if (handler_refuses_query(call, reply, NULL) || handler_group(call, reply, &group) != E_OK)
        return;
    handler_node_id(call, node_id);
    err_t err = group_json(call, group, node_id, &body);
    if (err == E_OK)
        reply_json(reply, 200, body);
    else
        reply_error(reply, err, "Reading the group");
    free(group);
}

void handle_groups(struct call *call, struct reply *reply)
{
    if (handler_refuses_query(call, reply, NULL))
        return;
    struct group_record *group = malloc(sizeof(*group));
    json_t *list = json_array();
    uint8_t node_id[NODE_ID_LEN];
    handler_node_id(call, node_id);
    err_t err = group != NULL && list != NULL ? call_read(call, reply) : E_NO_MEMORY;
    struct ks_rows rows = ks_rows_all(call->txn, TABLE_GROUP, &err);
    while (group != NULL && ks_rows_next_group_record(&rows, group)) {
        json_t *json = NULL;
        err = group_json(call, group, node_id, &json);
        if (err == E_OK && json_array_append_new(list, json) != 0)
            err = E_NO_MEMORY;
    }
    if (err == E_OK)
        reply_json(reply, 200, json_pack("{s:O}", "groups", list));
    else
        reply_error(reply, err, "Reading the groups");
    json_decref(list);
    free(group);
}

static uint64_t newest_pause_ms(struct call *call, const struct group_record *group)
{
    struct keys_record keys;
    if (group->tek_count == 0 ||
        ks_rows_get_keys_record(call->txn, TABLE_KEYS, group_row_key(group->id), &keys) != E_OK)
        return 0;
    return timeline_from_records(group, &keys, 0).teks[group->tek_count - 1].pause_ms;
}

void handle_policy(struct call *call, struct reply *reply)
{
    struct group_record *group;
    struct signing_record *signing = NULL;
    if (handler_refuses_query(call, reply, NULL) || handler_group(call, reply, &group) != E_OK)
        return;
    signing = malloc(sizeof(*signing));
    err_t err = signing == NULL
                    ? E_NO_MEMORY
                    : lookup_signing(call->txn, group->has_kek ? group->kek.signing_version : 0, signing);
    uint64_t now_ms = call->options->now_ms(call->options->context);
    if (err == E_OK || err == E_NOT_FOUND)
        reply_json(reply, 200,
                   view_policy(group, err == E_OK ? signing : NULL, newest_pause_ms(call, group), now_ms));
    else
        reply_error(reply, err, "Reading the signing key");
    free(signing);
    free(group);
}

void handle_rekeys(struct call *call, struct reply *reply)
{
    struct group_record *group;
    if (handler_refuses_query(call, reply, NULL) || handler_group(call, reply, &group) != E_OK)
        return;
    struct rekey_record rekey;
    json_t *list = json_array();
    err_t err = list != NULL ? E_OK : E_NO_MEMORY;
    struct ks_rows rows = ks_rows_of_group(call->txn, TABLE_REKEY, group->id, NULL, &err);
    while (ks_rows_next_rekey_record(&rows, &rekey))
        if (json_array_insert_new(list, 0, view_rekey(&rekey)) != 0)
            err = E_NO_MEMORY;
    if (err == E_OK)
        reply_json(reply, 200, json_pack("{s:s, s:O}", "group", call->params[0], "rekeys", list));
    else
        reply_error(reply, err, "Reading the rekeys");
    json_decref(list);
    free(group);
}

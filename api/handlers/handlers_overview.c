/* handlers_overview.c - each group's keys, its members by key server, and the routers that need attention, by cause. */
#include <stdio.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/survey_call.h"
#include "api/inventory/lookup.h"
#include "cluster/keys/timeline.h"

enum {
    SERVER_MAX =
        64, /* that members registered at: those of the cluster, and removed ones; more are not told */
};

struct tally {
    struct {
        uint8_t node_id[NODE_ID_LEN];
        uint32_t members;
    } servers[SERVER_MAX];
    size_t server_count;
    uint32_t all;
    uint32_t reset_seq; /* all are to register again behind that push; 0: not so */
    uint32_t registered_again;
    err_t err;
};

static void count_server(struct tally *t, const uint8_t node_id[NODE_ID_LEN])
{
    size_t i = 0;
    while (i < t->server_count && memcmp(t->servers[i].node_id, node_id, NODE_ID_LEN) != 0)
        i++;
    if (i == SERVER_MAX)
        return;
    if (i == t->server_count)
        memcpy(t->servers[t->server_count++].node_id, node_id, NODE_ID_LEN);
    t->servers[i].members++;
}

/* ---- as JSON ---- */

static json_t *group_keys(struct call *call, const struct group_record *group)
{
    static const char *const uses[] = {
        [TEK_PENDING] = "next", [TEK_ACTIVE] = "in-use", [TEK_RETIRING] = "ending"};
    struct keys_record keys;
    uint64_t now_ms = call->options->now_ms(call->options->context);
    bool has_keys = ks_rows_get_keys_record(call->txn, TABLE_KEYS, group_row_key(group->id), &keys) == E_OK;
    const struct timeline t = timeline_from_records(group, has_keys ? &keys : NULL, now_ms);
    json_t *array = json_array();
    for (const struct timeline_tek *tek = t.teks; tek < t.teks + t.count; tek++) {
        char spi[16];
        if (tek->state == TEK_EXPIRED)
            continue;
        snprintf(spi, sizeof(spi), "0x%08X", (unsigned)tek->record->spi);
        if (json_array_append_new(array, json_pack("{s:s, s:s, s:o, s:o}", "spi", spi, "use",
                                                   uses[tek->state], "from", view_time(tek->activate_ms),
                                                   "until", view_time(tek->expire_ms))) != 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}

/* Members by key server. */
static json_t *servers_json(struct tally *t)
{
    json_t *servers = json_object();
    for (size_t i = 0; i < t->server_count; i++) {
        json_t *id = view_hex(t->servers[i].node_id, NODE_ID_LEN, "");
        if (json_object_set_new(servers, json_string_value(id), json_integer(t->servers[i].members)) != 0)
            t->err = E_NO_MEMORY;
        json_decref(id);
    }
    return servers;
}

static json_t *group_json(struct call *call, const struct survey *survey, size_t position, err_t *err)
{
    const struct group_record *group = &survey->groups[position]->record;
    struct tally t = {0};
    struct member_record member;
    struct rekey_record rekey;
    char suite[SUITE_TEXT_MAX];
    bool has_rekey = lookup_last_rekey(call->txn, group->id, &rekey) == E_OK;
    t.reset_seq = has_rekey && rekey.kind == REKEY_RESET ? rekey.seq : 0;
    struct ks_rows rows = ks_rows_of_group(call->txn, TABLE_MEMBER, group->id, NULL, err);
    while (ks_rows_next_member_record(&rows, &member)) {
        t.all++;
        t.registered_again += member.seq_base >= t.reset_seq;
        count_server(&t, member.key_server);
    }
    json_t *causes = health_troubles_json(survey->health, position), *servers = servers_json(&t);
    *err = *err == E_OK ? t.err : *err;
    return json_pack("{s:o, s:I, s:s, s:I, s:o, s:o, s:o, s:o, s:o}", "name", view_text(group->config.name),
                     "members", (json_int_t)t.all, "transform", suite_word(&group->config.suite, suite),
                     "policy_version", (json_int_t)group->policy_version, "keys", group_keys(call, group),
                     "last_rekey", has_rekey ? view_rekey(&rekey) : json_null(), "registered_again",
                     t.reset_seq != 0 ? json_integer(t.registered_again) : json_null(), "key_servers",
                     servers, "troubles", causes);
}

void handle_overview(struct call *call, struct reply *reply)
{
    if (handler_refuses_query(call, reply, NULL))
        return;
    struct survey survey;
    json_t *groups = json_array();
    err_t err = survey_call_init(&survey, call, reply);
    for (size_t i = 0; i < survey.group_count && err == E_OK; i++)
        if (json_array_append_new(groups, group_json(call, &survey, i, &err)) != 0 && err == E_OK)
            err = E_NO_MEMORY;
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:o, s:O}", "now", view_time(call->options->now_ms(call->options->context)),
                             "groups", groups));
    else
        reply_error(reply, err, "Reading the groups and their members");
    json_decref(groups);
    survey_call_close(&survey);
}

/* handlers_overview.c - what a person looks at first: what the keys of each group do, and the members that need attention, by cause. One
 * pass over all members. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/lookup.h"
#include "api/handlers/member_judge.h"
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

static void add_health(struct member_judge *judge, size_t group, const struct member_record *member)
{
    struct health_subject subject = {.identity = &member->identity, .address = member->endpoint.addr};
    struct health_verdict verdict;
    struct status_record report;
    struct branch_record branch;
    member_judge(judge, member, &report, &verdict);
    if (verdict.cause != CAUSE_NONE && lookup_branch(judge->txn, &member->identity, &branch))
        subject.site = branch.site;
    health_add_member(judge->health, group, &subject, &verdict);
}

static json_t *group_json(struct call *call, struct health *health, const struct group_record *group,
                          err_t *err)
{
    struct tally t = {0};
    struct member_record member;
    struct member_judge judge;
    struct rekey_record rekey;
    char suite[SUITE_TEXT_MAX];
    bool has_rekey = lookup_last_rekey(call->txn, group->id, &rekey) == E_OK;
    t.reset_seq = has_rekey && rekey.kind == REKEY_RESET ? rekey.seq : 0;
    size_t position = health_add_group(health, group);
    member_judge_init(&judge, call->txn, health, group);
    struct ks_rows rows = ks_rows_of_group(call->txn, TABLE_MEMBER, group->id, NULL, err);
    while (ks_rows_next_member_record(&rows, &member)) {
        t.all++;
        t.registered_again += member.seq_base >= t.reset_seq;
        count_server(&t, member.key_server);
        add_health(&judge, position, &member);
    }
    json_t *causes = health_troubles_json(health), *servers = servers_json(&t);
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
    struct group_record *group = malloc(sizeof(*group));
    json_t *groups = json_array();
    struct health *health = health_open(call->options, NULL);
    err_t err = group != NULL && groups != NULL && health != NULL ? call_read(call, reply) : E_NO_MEMORY;
    struct ks_rows rows = ks_rows_all(call->txn, TABLE_GROUP, &err);
    while (group != NULL && ks_rows_next_group_record(&rows, group))
        if (json_array_append_new(groups, group_json(call, health, group, &err)) != 0 && err == E_OK)
            err = E_NO_MEMORY;
    reply->tag[0] = '\0'; /* what a key is used for changes by time alone */
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:o, s:O}", "now", view_time(call->options->now_ms(call->options->context)),
                             "groups", groups));
    else
        reply_error(reply, err, "Reading the groups and their members");
    json_decref(groups);
    health_free(health);
    free(group);
}

/* handlers_search.c - members of all groups, by a part of their name, a beginning of their address, their group, or what troubles them. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/handlers/handlers.h"
#include "api/handlers/lookup.h"
#include "base/text/hex.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000, CURSOR_MAX = 2 * ROW_KEY_MAX + 1 };

struct search {
    struct call *call;
    const char *text; /* "": any */
    bool only_trouble, any_trouble;
    struct health *health;
    enum health_cause trouble;
    struct row_key after; /* len 0: from the first */
    size_t limit, count;  /* of this page */
    uint32_t found;       /* in all */
    json_t *array;
    uint8_t node_id[NODE_ID_LEN];
    struct row_key last;
    bool more;
    const struct group_record *group;
    err_t err;
};

/* In any letter case. */
static bool has_text(const char *where, const char *text)
{
    size_t len = strlen(text);
    for (; *where != '\0'; where++)
        if (strncasecmp(where, text, len) == 0)
            return true;
    return len == 0;
}

static const char *site_of(struct call *call, const struct member_record *member,
                           char out[BRANCH_SITE_MAX + 1])
{
    struct branch_record branch;
    if (!lookup_branch(call->txn, &member->identity, &branch) || branch.site.len == 0)
        return "";
    snprintf(out, BRANCH_SITE_MAX + 1, "%.*s", (int)branch.site.len, (const char *)branch.site.data);
    return out;
}

static bool is_named(const struct search *s, const struct member_record *member)
{
    char text[ID_TEXT_MAX], addr[ADDR_TEXT_MAX], site[BRANCH_SITE_MAX + 1];
    return s->text[0] == '\0' || has_text(identity_format(&member->identity, text), s->text) ||
           strncasecmp(addr_format(&member->endpoint.addr, addr), s->text, strlen(s->text)) == 0 ||
           has_text(site_of(s->call, member, site), s->text);
}

static bool is_wanted(const struct search *s, const struct member_record *member)
{
    struct status_record told;
    struct health_verdict trouble;
    if (!is_named(s, member))
        return false;
    if (!s->only_trouble)
        return true;
    lookup_health(s->call->txn, s->health, member, &told, &trouble);
    return s->any_trouble ? trouble.cause != CAUSE_NONE : trouble.cause == s->trouble;
}

/* As /v1/groups/{g}/members has it, with its group and its trouble. NULL: no memory. */
static json_t *member_found(struct call *call, struct health *health, const struct member_record *member,
                            const char *group, const uint8_t node_id[NODE_ID_LEN])
{
    struct status_record told;
    struct health_verdict trouble;
    char site[BRANCH_SITE_MAX + 1];
    bool has_told = lookup_health(call->txn, health, member, &told, &trouble);
    json_t *what = trouble.cause == CAUSE_NONE
                       ? json_null()
                       : json_pack("{s:s, s:o, s:o}", "trouble", health_cause_name(trouble.cause), "since",
                                   view_time(trouble.since_ms), "detail", view_text(trouble.reason));
    json_t *more = json_pack("{s:o, s:o, s:o, s:s}", "group", view_text(group), "attention", what, "health",
                             health_verdict_json(health, &trouble), "site", site_of(call, member, site));
    json_t *json = view_member(member, has_told ? &told.status : NULL, node_id);
    if (json != NULL && (more == NULL || json_object_update(json, more) != 0)) {
        json_decref(json);
        json = NULL;
    }
    json_decref(more);
    return json;
}

static bool look_at(void *context, struct bytes key, struct bytes value)
{
    struct search *s = context;
    struct member_record member;
    if (key.len > ROW_KEY_MAX || member_record_decode(&member, value) != E_OK) {
        s->err = E_CORRUPT;
        return false;
    }
    if (!is_wanted(s, &member))
        return true;
    s->found++;
    size_t least = key.len < s->after.len ? key.len : s->after.len;
    int order = s->after.len == 0 ? 1 : memcmp(key.data, s->after.data, least);
    if (order < 0 || (order == 0 && key.len <= s->after.len))
        return true; /* of a page before */
    if (s->count == s->limit) {
        s->more = true;
        return true;
    }
    if (json_array_append_new(
            s->array, member_found(s->call, s->health, &member, s->group->config.name, s->node_id)) != 0) {
        s->err = E_NO_MEMORY;
        return false;
    }
    s->count++;
    s->last.len = (uint16_t)key.len;
    memcpy(s->last.data, key.data, key.len);
    return true;
}

struct each_group {
    struct search *search;
    struct group_record *room;
    const char *name; /* NULL: all */
    bool found;
};

static bool look_into(void *context, struct bytes key, struct bytes value)
{
    struct each_group *each = context;
    struct search *s = each->search;
    (void)key;
    s->err = group_record_decode(each->room, value) == E_OK ? E_OK : E_CORRUPT;
    if (s->err != E_OK || (each->name != NULL && strcmp(each->room->config.name, each->name) != 0))
        return s->err == E_OK;
    each->found = true;
    s->group = each->room;
    err_t err = lookup_rows(s->call->txn, TABLE_MEMBER, each->room->id, NULL, look_at, s);
    s->err = s->err == E_OK ? err : s->err;
    return s->err == E_OK;
}

static bool parse_cursor(const char *text, struct row_key *out)
{
    size_t len = strlen(text);
    if (len == 0 || len % 2 != 0 || len / 2 > ROW_KEY_MAX ||
        !hex_read(out->data, (const uint8_t *)text, len / 2))
        return false;
    out->len = (uint16_t)(len / 2);
    return true;
}

/* false: refused. */
static bool take_query(struct call *call, struct reply *reply, struct search *s)
{
    static const char *const names[] = {"q", "group", "trouble", "limit", "cursor", NULL};
    uint64_t limit = PAGE_DEFAULT;
    const char *trouble = request_parameter(call->request, "trouble");
    const char *cursor = request_parameter(call->request, "cursor");
    if (handler_refuses_query(call, reply, names))
        return false;
    s->text = request_parameter(call->request, "q");
    s->text = s->text != NULL ? s->text : "";
    s->only_trouble = trouble != NULL && *trouble != '\0';
    s->any_trouble = s->only_trouble && strcmp(trouble, "any") == 0;
    if (s->only_trouble && !s->any_trouble && (s->trouble = health_cause_find(trouble)) == CAUSE_NONE)
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "trouble: expected any, datapath, policy, silent, clock or another health cause");
    else if (request_number(call->request, "limit", 1, PAGE_MAX, &limit) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", PAGE_MAX);
    else if (cursor != NULL && !parse_cursor(cursor, &s->after))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cursor: expected the value of next from the previous page");
    s->limit = (size_t)limit;
    return !reply->is_problem;
}

void handle_search(struct call *call, struct reply *reply)
{
    struct search s = {.call = call};
    char cursor[CURSOR_MAX] = "";
    if (!take_query(call, reply, &s))
        return;
    const char *group = request_parameter(call->request, "group");
    struct each_group each = {&s, malloc(sizeof(*each.room)), group != NULL && *group != '\0' ? group : NULL,
                              false};
    s.array = json_array();
    handler_node_id(call, s.node_id);
    s.health = health_open(call->options, NULL);
    err_t err =
        s.health != NULL && each.room != NULL && s.array != NULL ? call_read(call, reply) : E_NO_MEMORY;
    if (err == E_OK)
        err = store_each(call->txn, TABLE_GROUP, (struct bytes){0}, look_into, &each);
    err = err == E_OK ? s.err : err;
    reply->tag[0] = '\0'; /* Evidence ages without any change to the store. */
    health_free(s.health);
    if (s.more)
        hex_text(cursor, s.last.data, s.last.len);
    if (err == E_OK && each.name != NULL && !each.found)
        reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s", group);
    else if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:I, s:O, s:o}", "found", (json_int_t)s.found, "members", s.array, "next",
                             s.more ? json_string(cursor) : json_null()));
    else
        reply_error(reply, err, "Reading the members");
    json_decref(s.array);
    free(each.room);
}

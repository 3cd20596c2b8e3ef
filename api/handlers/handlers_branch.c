/* handlers_branch.c - shows provisioned and enrolled branches with their credential and registration status. */
#include <stdlib.h>
#include <string.h>

#include "api/handlers/enrolled_branch.h"
#include "api/handlers/handlers.h"
#include "api/handlers/lookup.h"
#include "api/view/view_doc.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000 };

struct entry {
    struct branch_record branch;
    bool provisioned; /* It has a branch row. */
};

struct listing {
    struct call *call;
    struct group_record *groups[GROUP_MAX];
    size_t group_count;
    uint32_t group_filter; /* 0: all groups */
    uint64_t limit;
    /* The first limit + 1 matches from the branch table, followed by those from the key table. */
    struct entry *entries;
    size_t count, provisioned_count;
};

static err_t listing_init(struct listing *list, struct reply *reply)
{
    err_t err = call_read(list->call, reply);
    struct ks_rows rows = ks_rows_all(list->call->txn, TABLE_GROUP, &err);
    while (list->group_count < GROUP_MAX && ks_rows_next(&rows)) {
        struct group_record *group = malloc(sizeof(*group));
        if (group == NULL)
            return E_NO_MEMORY;
        list->groups[list->group_count++] = group;
        err = group_record_decode(group, rows.value);
    }
    return err;
}

static void listing_close(struct listing *list)
{
    while (list->group_count > 0)
        free(list->groups[--list->group_count]);
    free(list->entries);
}

static void derive_groups(const struct listing *list, struct branch_record *enrolled)
{
    for (size_t i = 0; i < list->group_count; i++)
        enrolled_branch_add_group(enrolled, list->groups[i]);
}

static json_t *labels_json(struct bytes encoded)
{
    char text[BRANCH_LABELS_MAX + 1], *rest = text;
    json_t *labels = json_object();
    snprintf(text, sizeof(text), "%.*s", (int)encoded.len, (const char *)encoded.data);
    for (const char *key; (key = strsep(&rest, "=")) != NULL && rest != NULL;)
        json_object_set_new(labels, key, json_string(strsep(&rest, "\n")));
    return labels;
}

static json_t *branch_json(const struct listing *list, const struct entry *entry)
{
    const struct branch_record *branch = &entry->branch;
    json_t *groups = json_array(), *registered = json_array();
    struct psk_record own_key;
    size_t barred = 0;
    for (size_t i = 0; i < list->group_count; i++) {
        const struct group_record *group = list->groups[i];
        if (!branch_has_group(branch, group->id))
            continue;
        struct row_key key = member_row_key(group->id, &branch->identity);
        json_array_append_new(groups, json_string(group->config.name));
        if (ks_rows_get(list->call->txn, TABLE_MEMBER, key, NULL) == E_OK)
            json_array_append_new(registered, json_string(group->config.name));
        barred += lookup_barred(list->call->txn, list->groups[i]->id, &branch->identity);
    }
    bool has_key = lookup_own_key(list->call->txn, &branch->identity, &own_key) && own_key.psk.len != 0;
    const char *state = json_array_size(registered) > 0                      ? "registered"
                        : barred > 0                                         ? "barred"
                        : branch->credential == BRANCH_ENROLMENT && !has_key ? "not-enrolled"
                                                                             : "not-registered";
    return json_pack("{s:o, s:s, s:o, s:s%, s:o, s:{s:s, s:o, s:b, s:b, s:o}}", "identity",
                     view_identity(&branch->identity), "credential",
                     branch_credential_name(branch->credential), "groups", groups, "site",
                     branch->site.len > 0 ? (const char *)branch->site.data : "", branch->site.len, "labels",
                     branch->labels.len > 0 ? labels_json(branch->labels) : json_object(), "status", "state",
                     state, "registered_in", registered, "has_key", has_key, "provisioned",
                     entry->provisioned, "modified", view_time(branch->modified_ms));
}

static err_t find_entry(const struct listing *list, const struct identity *identity, struct entry *out)
{
    struct psk_record key;
    err_t err =
        ks_rows_get_branch_record(list->call->txn, TABLE_BRANCH, branch_row_key(identity), &out->branch);
    out->provisioned = err == E_OK;
    if (err != E_NOT_FOUND)
        return err;
    if (!lookup_own_key(list->call->txn, identity, &key) || !enrolled_branch_from_key(&key, &out->branch))
        return E_NOT_FOUND;
    derive_groups(list, &out->branch);
    return E_OK;
}

void handle_branch(struct call *call, struct reply *reply)
{
    struct listing list = {.call = call};
    struct identity identity;
    struct entry entry;
    if (handler_refuses_query(call, reply, NULL))
        return;
    err_t err = branch_identity_parse(&identity, call->params[0]) ? listing_init(&list, reply) : E_NOT_FOUND;
    if (err == E_OK)
        err = find_entry(&list, &identity, &entry);
    if (err == E_OK) {
        snprintf(reply->tag, sizeof(reply->tag), "\"%llu\"", (unsigned long long)entry.branch.modified_ms);
        call->if_none_match = NULL; /* the tag does not cover the status */
        reply_json(reply, 200, branch_json(&list, &entry));
    } else if (err == E_NOT_FOUND) {
        reply_problem(reply, PROBLEM_NO_SUCH_BRANCH, "%s", call->params[0]);
    } else {
        reply_error(reply, err, "Reading the branch");
    }
    listing_close(&list);
}

static bool matches_group(const struct listing *list, const struct branch_record *branch)
{
    return list->group_filter == 0 || branch_has_group(branch, list->group_filter);
}

static bool matches_text(const struct listing *list, const struct branch_record *branch)
{
    const char *query = request_parameter(list->call->request, "q");
    char name[ID_TEXT_MAX], text[ID_TEXT_MAX + BRANCH_SITE_MAX + BRANCH_LABELS_MAX + 2];
    if (query == NULL)
        return true;
    struct writer w = writer_over((uint8_t *)text, sizeof(text));
    write_bytes(&w, branch->labels);
    write_bytes(&w, branch->site);
    snprintf(text + w.len, sizeof(text) - w.len, "\n%s", identity_format(&branch->identity, name));
    return strcasestr(text, query) != NULL;
}

/* Returns false once the page is complete. */
static bool add_enrolled(struct listing *list, const struct psk_record *psk)
{
    struct entry *entry = &list->entries[list->count];
    struct identity identity = identity_from_addr(&psk->peer.addr);
    if (list->provisioned_count > list->limit &&
        branch_order(&identity, &list->entries[list->limit].branch.identity) >= 0)
        return false; /* The remaining keys belong to later pages. */
    if (!enrolled_branch_from_key(psk, &entry->branch) || !matches_text(list, &entry->branch) ||
        ks_rows_get(list->call->txn, TABLE_BRANCH, branch_row_key(&identity), NULL) != E_NOT_FOUND)
        return true;
    entry->provisioned = false;
    derive_groups(list, &entry->branch);
    list->count += matches_group(list, &entry->branch);
    return list->count - list->provisioned_count <= list->limit;
}

static int by_identity(const void *a, const void *b)
{
    return branch_order(&((const struct entry *)a)->branch.identity,
                        &((const struct entry *)b)->branch.identity);
}

/* Both tables sort addresses in the same way. Names come between the IPv4 and the IPv6 addresses. */
static struct row_key first_key_row(const struct identity *first)
{
    struct prefix start = {0};
    if (first->len == 0)
        return (struct row_key){0};
    if (identity_addr(first, &start.addr) != E_OK)
        start.addr = (struct addr){.family = AF_INET6};
    return psk_row_key(&start);
}

static err_t collect(struct listing *list, const struct identity *first)
{
    struct store_txn *txn = list->call->txn;
    struct branch_record branch;
    struct psk_record psk;
    list->entries = malloc(2 * (list->limit + 1) * sizeof(*list->entries));
    if (list->entries == NULL)
        return E_NO_MEMORY;
    err_t err = E_OK;
    list->count = 0;
    struct ks_rows rows = ks_rows_from(txn, TABLE_BRANCH, branch_row_key(first), &err);
    while (list->count <= list->limit && ks_rows_next_branch_record(&rows, &branch))
        if (matches_group(list, &branch) && matches_text(list, &branch))
            list->entries[list->count++] = (struct entry){branch, .provisioned = true};
    list->provisioned_count = list->count;
    rows = ks_rows_from(txn, TABLE_PSK, first_key_row(first), &err);
    while (ks_rows_next_psk_record(&rows, &psk) && add_enrolled(list, &psk))
        continue;
    if (list->count > list->provisioned_count)
        qsort(list->entries, list->count, sizeof(*list->entries), by_identity);
    return err;
}

static json_t *page_json(const struct listing *list)
{
    json_t *rows = json_array();
    for (size_t i = 0; i < list->count && i < list->limit; i++)
        rows = view_append(rows, branch_json(list, &list->entries[i]));
    return json_pack("{s:o, s:o}", "branches", rows, "next",
                     list->count > list->limit ? view_identity(&list->entries[list->limit].branch.identity)
                                               : json_null());
}

void handle_branches(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", "group", "q", NULL};
    const char *cursor = request_parameter(call->request, "cursor"),
               *group = request_parameter(call->request, "group");
    struct listing list = {.call = call, .limit = PAGE_DEFAULT};
    struct identity first = {0};
    if (handler_refuses_query(call, reply, names))
        return;
    err_t err = listing_init(&list, reply);
    for (size_t i = 0; err == E_OK && i < list.group_count && group != NULL; i++)
        if (strcmp(list.groups[i]->config.name, group) == 0)
            list.group_filter = list.groups[i]->id;
    if (request_number(call->request, "limit", 1, PAGE_MAX, &list.limit) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", PAGE_MAX);
    else if (cursor != NULL && !branch_identity_parse(&first, cursor))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cursor: expected the value of next from the previous page");
    else if (err == E_OK && group != NULL && list.group_filter == 0)
        reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s", group);
    else if (err == E_OK && (err = collect(&list, &first)) == E_OK)
        reply_json(reply, 200, page_json(&list));
    else
        reply_error(reply, err, "Reading the branches");
    listing_close(&list);
}

/* policy_request_show.c - the policy as it is and was, and who changed it. */
#include <string.h>

#include "api/view/conf_text.h"
#include "api/view/view.h"
#include "server/policy/policy_request_parts.h"
#include "storage/record_revision.h"

static void tag(struct reply *reply, uint64_t revision)
{
    if (revision != 0 && !reply->is_problem)
        snprintf(reply->tag, sizeof(reply->tag), "\"%llu\"", (unsigned long long)revision);
}

/* Of the named group alone. False: there is none. */
static bool narrow(struct policy *policy, const char *group)
{
    if (*group == '\0')
        return true;
    policy->has_psks = policy->has_anchors = policy->has_signing = false;
    for (size_t i = 0; i < policy->group_count; i++) {
        if (strcmp(policy->groups[i].name, group) != 0)
            continue;
        policy->groups[0] = policy->groups[i];
        policy->group_count = 1;
        return true;
    }
    return false;
}

/* Takes doc. */
static void reply_file(struct reply *reply, json_t *doc)
{
    static const char head[] =
        "# Cluster policy, without secrets. keep = true leaves a pre-shared key unchanged.\n"
        "# To change the policy, edit this file and run: ksctl policy apply FILE\n";
    struct conf_text text = {0};
    char why[CONF_TEXT_WHY_MAX];
    err_t err = doc != NULL ? conf_text_write(&text, doc, why) : E_NO_MEMORY;
    json_t *body = err == E_OK ? json_sprintf("%s%s", head, text.data) : NULL;
    conf_text_close(&text);
    json_decref(doc);
    reply_json(reply, 200, body);
    reply->is_text = !reply->is_problem;
}

void policy_request_show(struct policy_request *r)
{
    uint64_t revision = r->input->revision != 0 ? r->input->revision : r->present;
    struct policy *policy = r->now;
    err_t err = revision == r->present ? E_OK : policy_request_at(r, revision, &policy);
    if (err == E_NOT_FOUND) {
        reply_problem(r->reply, PROBLEM_NO_SUCH_REVISION, "%llu", (unsigned long long)revision);
    } else if (err != E_OK) {
        reply_error(r->reply, err, "Policy");
    } else if (!narrow(policy, r->input->group)) {
        reply_problem(r->reply, PROBLEM_NO_SUCH_GROUP, "%s", r->input->group);
    } else {
        json_t *doc = json_pack("{s:I}", "revision", (json_int_t)revision), *sections = view_doc(policy);
        if (revision == 0 && doc != NULL)
            json_object_del(doc, "revision"); /* the cluster has none before its level 2 */
        if (doc == NULL || sections == NULL || json_object_update(doc, sections) != 0) {
            json_decref(doc);
            doc = NULL;
        }
        if (r->input->acl) {
            json_object_set(doc, "entries",
                            json_object_get(json_array_get(json_object_get(doc, "groups"), 0), "policy"));
            json_object_del(doc, "groups");
        } else if (r->input->group[0] != '\0') {
            json_object_set_new(doc, "partial", json_true());
        }
        json_decref(sections);
        if (r->input->as_file)
            reply_file(r->reply, doc);
        else
            reply_json(r->reply, 200, doc);
        tag(r->reply, revision);
    }
    if (policy != r->now)
        policy_free(policy);
}

/* ---- what differs ---- */

static err_t diff_sides(struct policy_request *r, struct policy **from, struct policy **to,
                        char why[POLICY_TEXT_MAX])
{
    const struct policy_input *input = r->input;
    uint64_t before =
        input->revision != 0 || input->file || r->present <= 1 ? input->revision : r->present - 1;
    err_t err = policy_request_at(r, before, from);
    if (err == E_OK)
        err = input->file ? policy_of_config(r->core, r->core->config, to, why)
                          : policy_request_at(r, input->to, to);
    return err;
}

void policy_request_diff(struct policy_request *r)
{
    struct policy *from = NULL, *to = NULL;
    struct policy_text *changes = NULL;
    char why[POLICY_TEXT_MAX] = "";
    err_t err = diff_sides(r, &from, &to, why);
    if (err == E_OK)
        err = policy_text_compare(from, to, SIZE_MAX, &changes);
    if (err == E_OK)
        reply_json(r->reply, 200,
                   json_pack("{s:I, s:I, s:o}", "revision", (json_int_t)r->present, "count",
                             (json_int_t)changes->count, "changes", view_doc_changes(changes)));
    else if (why[0] != '\0')
        reply_problem(r->reply, PROBLEM_CONFLICT, "%s", why);
    else if (err == E_NOT_FOUND)
        reply_problem(r->reply, PROBLEM_NO_SUCH_REVISION, "The current revision is %llu",
                      (unsigned long long)r->present);
    else
        reply_error(r->reply, err, "Policy");
    policy_free(from);
    policy_free(to);
    free(changes);
}

/* ---- who changed it ---- */

static json_t *lines_json(struct bytes words)
{
    json_t *lines = json_array();
    while (words.len > 0) {
        const uint8_t *end = memchr(words.data, '\n', words.len);
        size_t len = end != NULL ? (size_t)(end - words.data) : words.len;
        json_array_append_new(lines, json_stringn((const char *)words.data, len));
        len += end != NULL;
        words = (struct bytes){words.data + len, words.len - len};
    }
    return lines;
}

static json_t *hits_json(const struct eviction_counts *hits)
{
    return json_pack("{s:I, s:I, s:I}", "by_group", (json_int_t)hits->by_group, "by_list",
                     (json_int_t)hits->by_list, "by_key", (json_int_t)hits->by_key);
}

static json_t *revision_json(const struct policy_request *r, const struct revision_record *revision)
{
    const struct node_record *node = ks_state_node(r->maker.state, revision->node_id);
    return json_pack("{s:I, s:o, s:s, s:o, s:o, s:o, s:o}", "revision", (json_int_t)revision->number, "time",
                     view_date(revision->time_ms), "way", revision_origin_name(revision->origin), "author",
                     view_text(revision->author), "server",
                     node != NULL ? view_addr(&node->address) : view_hex(revision->node_id, NODE_ID_LEN, ""),
                     "changes", lines_json(revision->summary), "members", hits_json(&revision->evictions));
}

static err_t read_history(const struct policy_request *r, struct store_txn *txn, json_t *list)
{
    for (uint64_t n = r->present; n > 0 && json_array_size(list) < r->input->limit; n--) {
        struct row_key key = revision_row_key(n);
        struct revision_record revision;
        struct bytes row;
        err_t err = store_get(txn, TABLE_REVISION, (struct bytes){key.data, key.len}, &row);
        if (err == E_NOT_FOUND)
            return E_OK; /* forgotten, with all before it */
        if (err == E_OK && revision_record_decode(&revision, row) != E_OK)
            err = E_CORRUPT;
        if (err == E_OK && json_array_append_new(list, revision_json(r, &revision)) != 0)
            err = E_NO_MEMORY;
        if (err != E_OK)
            return err;
    }
    return E_OK;
}

void policy_request_history(struct policy_request *r)
{
    struct store_txn *txn = NULL;
    json_t *list = json_array();
    err_t err = list != NULL ? store_begin_read(r->store, &txn) : E_NO_MEMORY;
    if (err == E_OK)
        err = read_history(r, txn, list);
    if (txn != NULL) {
        err_t closed = store_commit(txn);
        err = err == E_OK ? closed : err;
    }
    if (err == E_OK)
        reply_json(r->reply, 200,
                   json_pack("{s:I, s:O}", "revision", (json_int_t)r->present, "revisions", list));
    else
        reply_error(r->reply, err, "Policy history");
    json_decref(list);
}

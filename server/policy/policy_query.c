#include "server/policy/policy_query.h"

#include <string.h>

#include "api/view/conf_text.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "cluster/policy/policy_crl_merge.h"
#include "cluster/policy/policy_history.h"
#include "server/policy/file_modes.h"
#include "server/policy/policy_load.h"
#include "server/policy/policy_reply.h"

/* Consumes the document. */
static void reply_as_file(struct reply *reply, json_t *document)
{
    static const char preamble[] =
        "# Cluster policy, without secrets. keep = true leaves a pre-shared key unchanged.\n"
        "# To change the policy, edit this file and run: ksctl policy apply FILE\n";
    struct conf_text text = {0};
    char why[CONF_TEXT_WHY_MAX];
    err_t err = document != NULL ? conf_text_write(&text, document, why) : E_NO_MEMORY;
    reply_json(reply, 200, err == E_OK ? json_sprintf("%s%s", preamble, text.data) : NULL);
    reply->is_text = !reply->is_problem;
    conf_text_close(&text);
    json_decref(document);
}

static void reply_with_policy(struct reply *reply, const struct policy_input *input, struct policy policy,
                              uint64_t revision)
{
    if (input->group[0] != '\0') {
        struct group_config *group = policy_find_group_named(&policy, input->group);
        if (group == NULL) {
            reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s", input->group);
            return;
        }
        policy = (struct policy){.has_groups = true, .groups = group, .group_count = 1};
    }
    /* Data that is not converted yet may have no revision. */
    json_t *document = revision != 0 ? json_pack("{s:I}", "revision", (json_int_t)revision) : json_object();
    if (json_object_update_new(document, view_doc(&policy)) != 0) {
        json_decref(document);
        document = NULL;
    } else if (input->acl_only) {
        const json_t *group = json_array_get(json_object_get(document, "groups"), 0);
        json_object_set(document, "entries", json_object_get(group, "policy"));
        json_object_del(document, "groups");
    } else if (input->group[0] != '\0') {
        json_object_set_new(document, "partial", json_true());
    }
    if (input->as_file)
        reply_as_file(reply, document);
    else
        reply_json(reply, 200, document);
    policy_reply_set_etag(reply, revision);
}

void policy_query_show(struct core *core, const struct policy_input *input, struct reply *reply)
{
    const struct policy_maker maker = policy_load_maker(core);
    uint64_t revision = input->revision != 0 ? input->revision : ks_revision_now(maker.state);
    struct policy *policy = NULL;
    bool can_skip_keys = input->group[0] != '\0' && input->revision == 0;
    err_t err = can_skip_keys ? policy_make_excerpt(&maker, NULL, 0, &policy)
                              : policy_load_revision(core, revision, &policy);
    if (err == E_OK)
        reply_with_policy(reply, input, *policy, revision);
    else if (err == E_NOT_FOUND)
        reply_problem(reply, PROBLEM_NO_SUCH_REVISION, "%llu", (unsigned long long)revision);
    else
        reply_error(reply, err, "Policy");
    policy_free(policy);
}

/* By default, ksd.conf is compared with the current revision, and anything else with the previous one. */
void policy_query_diff(struct core *core, const struct policy_input *input, struct reply *reply)
{
    uint64_t current = ks_revision_now(core_state(core));
    bool from_previous = input->revision == 0 && !input->to_file && current > 1;
    struct policy *from = NULL, *to = NULL;
    struct policy_text *changes = NULL;
    char why[POLICY_TEXT_MAX] = "";
    err_t err = policy_load_revision(core, from_previous ? current - 1 : input->revision, &from);
    if (err == E_OK)
        err = input->to_file ? policy_load_config(core, core->config, SIZE_MAX, &to, why)
                             : policy_load_revision(core, input->to_revision, &to);
    if (err == E_OK && input->to_file) {
        policy_load_timers(core_state(core), core->config, to);
        policy_load_replay(core_state(core), core->config, to);
        file_modes_raise(to, from, NULL);
    }
    if (err == E_OK)
        err = (input->to_file ? policy_crl_merge_compare : policy_text_compare)(from, to, SIZE_MAX, &changes);
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:I, s:I, s:o}", "revision", (json_int_t)current, "count",
                             (json_int_t)changes->count, "changes", view_doc_changes(changes)));
    else if (why[0] != '\0')
        reply_problem(reply, PROBLEM_CONFLICT, "%s", why);
    else if (err == E_NOT_FOUND)
        reply_problem(reply, PROBLEM_NO_SUCH_REVISION, "The current revision is %llu",
                      (unsigned long long)current);
    else
        reply_error(reply, err, "Policy");
    free(changes);
    policy_free(from);
    policy_free(to);
}

static json_t *split_lines(struct bytes text)
{
    json_t *lines = json_array();
    while (text.len > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.len);
        size_t len = end != NULL ? (size_t)(end - text.data) : text.len;
        json_array_append_new(lines, json_stringn((const char *)text.data, len));
        len += end != NULL;
        text = (struct bytes){text.data + len, text.len - len};
    }
    return lines;
}

static json_t *describe_revision(const struct ks_state *state, const struct revision_record *revision)
{
    const struct node_record *node = ks_state_node(state, revision->node_id);
    return json_pack("{s:I, s:o, s:s, s:o, s:o, s:o, s:o}", "revision", (json_int_t)revision->number, "time",
                     view_date(revision->time_ms), "way", revision_origin_name(revision->origin), "author",
                     view_text(revision->author), "server",
                     node != NULL ? view_addr(&node->address) : view_hex(revision->node_id, NODE_ID_LEN, ""),
                     "changes", split_lines(revision->summary), "members",
                     policy_reply_eviction_counts(&revision->evictions));
}

void policy_query_history(struct core *core, const struct policy_input *input, struct reply *reply)
{
    uint64_t current = ks_revision_now(core_state(core));
    struct store_txn *txn = NULL;
    struct revision_record revision;
    json_t *list = json_array();
    err_t err = store_begin_read(core->ports.store(core->ports.context), &txn);
    for (uint64_t number = current; err == E_OK && number > 0 && current - number < input->limit; number--) {
        err = policy_history_record(txn, number, &revision);
        if (err == E_OK && json_array_append_new(list, describe_revision(core_state(core), &revision)) != 0)
            err = E_NO_MEMORY;
    }
    store_abort(txn);
    if (err == E_OK || err == E_NOT_FOUND) /* The oldest revisions have left the history. */
        reply_json(reply, 200, json_pack("{s:I, s:O}", "revision", (json_int_t)current, "revisions", list));
    else
        reply_error(reply, err, "Policy history");
    json_decref(list);
}

/* policy_request_read.c - what a request wants the policy to be: the text of a file with the files that it names, the same
 * as JSON, or a change of what is there. */
#include <stdlib.h>
#include <string.h>

#include "api/view/conf_text.h"
#include "base/text/hex.h"
#include "cluster/policy/policy_verify.h"
#include "proto/group/policy_review.h"
#include "server/policy/policy_patch.h"
#include "server/policy/policy_request_parts.h"
#include "storage/record_copy.h"

/* The files that came along, by the names that the text has for them. */
struct sent_files {
    struct config_sent *items;
    size_t count;
};

static void sent_close(struct sent_files *sent)
{
    for (size_t i = 0; i < sent->count; i++) {
        uint8_t *data = (uint8_t *)(uintptr_t)sent->items[i].data.data;
        secret_wipe(data, sent->items[i].data.len);
        free(data);
    }
    free(sent->items);
}

static err_t take_sent(const json_t *files, struct sent_files *sent)
{
    const char *path;
    json_t *value;
    sent->items = calloc(json_object_size(files) + 1, sizeof(*sent->items));
    if (sent->items == NULL)
        return E_NO_MEMORY;
    json_object_foreach((json_t *)(uintptr_t)files, path, value)
    {
        size_t len = json_string_length(value) / 2;
        uint8_t *data = malloc(len + 1);
        if (data == NULL)
            return E_NO_MEMORY;
        sent->items[sent->count++] = (struct config_sent){path, {data, len}};
        if (!json_is_string(value) || json_string_length(value) != 2 * len ||
            !hex_read(data, (const uint8_t *)json_string_value(value), len))
            return E_RANGE;
    }
    qsort(sent->items, sent->count, sizeof(*sent->items), config_sent_compare);
    return E_OK;
}

/* Places count in JSON, lines in a file. */
static void tell_error(struct policy_request *r, const struct conf_error *error, bool has_lines)
{
    struct reply *reply = r->reply;
    const char *place = error->place;
    if (has_lines) {
        reply_problem(reply, PROBLEM_BAD_POLICY, "%s:%u: %s", error->file, error->line, error->message);
        reply_add(reply, "line", json_integer(error->line));
    } else {
        bool named = strncmp(error->message, place, strlen(place)) == 0;
        reply_problem(reply, PROBLEM_BAD_POLICY, "%s%s%s", named ? "" : place, named ? "" : ": ",
                      error->message);
    }
    reply_add(reply, "place", json_string(place));
}

static json_t *findings_of(const struct ksd_config *config)
{
    struct policy_finding found[POLICY_FINDING_MAX];
    char text[POLICY_FINDING_TEXT_MAX];
    json_t *list = json_array();
    for (size_t i = 0; i < config->psk_count; i++)
        if (!config->psks[i].keep && config->psks[i].secret.len < POLICY_PSK_ADVISED_MIN)
            json_array_append_new(
                list, json_sprintf("psk %s: " POLICY_PSK_SHORT, prefix_format(&config->psks[i].peer, text)));
    for (size_t i = 0; i < config->notes.count && i < CONF_NOTE_MAX; i++)
        json_array_append_new(list, json_string(config->notes.note[i].message));
    for (size_t i = 0; i < config->group_count; i++) {
        const struct group_config *group = &config->groups[i];
        size_t count = policy_review(group->selectors, group->selector_count, found);
        for (size_t j = 0; j < count; j++)
            json_array_append_new(
                list, json_sprintf("group %s: %s", group->name, policy_finding_format(&found[j], text)));
    }
    return list;
}

static void read_text(struct policy_request *r, const struct config_text *text, bool has_lines)
{
    struct conf_error error = {0};
    err_t err = config_policy_read(&r->parsed, text, &error);
    if (err == E_CONFIG)
        tell_error(r, &error, has_lines);
    else if (err != E_OK)
        reply_error(r->reply, err, "Policy");
}

static void read_file(struct policy_request *r)
{
    const json_t *body = r->input->body, *conf = json_object_get(body, "conf");
    const char *name = json_string_value(json_object_get(body, "name"));
    struct sent_files sent = {0};
    err_t err = json_is_string(conf) ? take_sent(json_object_get(body, "files"), &sent) : E_RANGE;
    struct config_text text = {.name = name != NULL ? name : "the file",
                               .text = json_string_value(conf),
                               .len = json_string_length(conf),
                               .sent = sent.items,
                               .sent_count = sent.count,
                               .sign_alg = r->sign_alg};
    if (err == E_OK)
        read_text(r, &text, true);
    if (err == E_RANGE)
        reply_problem(r->reply, PROBLEM_BAD_REQUEST,
                      "conf: expected configuration text, with the hex-encoded content of each referenced "
                      "file in files");
    else if (err != E_OK)
        reply_error(r->reply, err, "Policy");
    sent_close(&sent);
}

static void read_json(struct policy_request *r, const json_t *doc)
{
    struct conf_text conf;
    char why[CONF_TEXT_WHY_MAX];
    err_t err = conf_text_write(&conf, doc, why);
    if (err == E_RANGE)
        reply_problem(r->reply, PROBLEM_BAD_POLICY, "%s", why);
    else if (err != E_OK)
        reply_error(r->reply, err, "Policy");
    if (err != E_OK)
        return;
    struct config_text text = {
        .name = "the body", .text = conf.data, .len = conf.len, .sign_alg = r->sign_alg};
    read_text(r, &text, false);
    conf_text_close(&conf);
}

/* A group cannot be without an ACL, so deleting it protects all traffic of the address families in use. */
static json_t *default_acl(const struct policy *policy, const char *name)
{
    bool v4 = false, v6 = false;
    for (size_t i = 0; i < policy->group_count; i++) {
        const struct group_config *group = &policy->groups[i];
        for (size_t j = 0; j < group->selector_count && strcmp(group->name, name) == 0; j++)
            *(group->selectors[j].src.addr.family == AF_INET ? &v4 : &v6) = true;
    }
    return json_pack("{s:[o*, o*]}", "policy", v4 ? json_pack("{s:s}", "src", "0.0.0.0/0") : NULL,
                     v6 ? json_pack("{s:s}", "src", "::/0") : NULL);
}

static void read_patch(struct policy_request *r)
{
    const char *group = r->input->group;
    json_t *body = r->input->body != NULL ? json_incref(r->input->body) : default_acl(r->now, group);
    json_t *patch = *group == '\0' ? body : json_pack("{s:{s:o}}", "groups", group, body);
    struct policy base = *(r->base != NULL ? r->base : r->now);
    base.has_psks = json_object_get(patch, "psk") != NULL; /* these can be large */
    base.has_anchors = json_object_get(patch, "trust_anchors") != NULL;
    json_t *doc = view_doc(&base);
    bool there = *group == '\0';
    for (size_t i = 0; i < base.group_count; i++)
        there = there || strcmp(base.groups[i].name, group) == 0;
    err_t err = doc != NULL && patch != NULL ? policy_patch_apply(doc, patch) : E_NO_MEMORY;
    if (err == E_NO_MEMORY)
        reply_error(r->reply, err, "Policy");
    else if (!there)
        reply_problem(r->reply, PROBLEM_NO_SUCH_GROUP, "%s", group);
    else if (err != E_OK)
        reply_problem(
            r->reply, PROBLEM_BAD_REQUEST,
            "The body must contain signing, groups, psk or trust_anchors, each an object of changes keyed by "
            "name or peer, such as {\"groups\": {\"G1\": {\"tek\": {\"lifetime_s\": 3600}}}}");
    else
        read_json(r, doc);
    json_decref(patch);
    json_decref(doc); /* what the patch brought is wiped with the input */
}

/* Returns a field that the configuration parser accepts but a policy change would not apply, or NULL. */
static const char *find_local_setting(json_t *object)
{
    static const char *const local[] = {"node", "api", "cluster", "ike", "log", "coop", "upstream"};
    json_t *groups = json_object_get(object, "groups"), *item;
    const char *name, *found = NULL;
    size_t i;
    for (i = 0; i < ARRAY_LEN(local); i++)
        if (json_object_get(object, local[i]) != NULL)
            return local[i];
    json_object_foreach(object, name, item)
    {
        if (json_object_get(object, "conf") != NULL && strcmp(name, "conf") != 0 &&
            strcmp(name, "name") != 0 && strcmp(name, "files") != 0)
            return name;
    }
    json_array_foreach(groups, i, item) found = found != NULL ? found : find_local_setting(item);
    json_object_foreach(groups, name, item) found = found != NULL ? found : find_local_setting(item);
    return found;
}

void policy_request_parse(struct policy_request *r)
{
    if (r->input->verb == POLICY_PATCH)
        read_patch(r);
    else if (json_object_get(r->input->body, "conf") != NULL)
        read_file(r);
    else
        read_json(r, r->input->body);
    const char *ignored = find_local_setting(r->input->body);
    if (ignored != NULL && !r->reply->is_problem)
        reply_problem(r->reply, PROBLEM_BAD_POLICY,
                      "%s: cannot be set by this request; settings outside the policy belong in ksd.conf",
                      ignored);
    if (!r->reply->is_problem)
        r->findings = findings_of(r->parsed);
}

/* Completes a partial document with the other groups of the revision that it is based on. */
static err_t add_other_groups(struct policy_request *r, uint64_t revision, char why[POLICY_TEXT_MAX])
{
    struct policy *want = r->want, *base = NULL;
    size_t listed = want->group_count;
    err_t err = policy_request_at(r, r->input->has_match ? 0 : revision, &base);
    if (err == E_NOT_FOUND) /* the merge reports it as a conflict */
        err = policy_request_at(r, 0, &base);
    snprintf(why, POLICY_TEXT_MAX, "%s", err_text(err));
    if (err != E_OK)
        return err;
    struct group_config *groups = realloc(want->groups, (listed + base->group_count + 1) * sizeof(*groups));
    for (size_t i = 0; groups != NULL && i < base->group_count; i++) {
        size_t at = 0;
        while (at < listed && strcmp(groups[at].name, base->groups[i].name) != 0)
            at++;
        if (at == listed)
            group_config_copy(&groups[want->group_count++], &base->groups[i]);
    }
    policy_free(base);
    if (groups == NULL)
        return E_NO_MEMORY;
    want->groups = groups;
    return policy_verify_document(want, why);
}

void policy_request_read(struct policy_request *r)
{
    char why[POLICY_TEXT_MAX];
    err_t err = policy_of_config_step(r->core, r->parsed, &r->want, why);
    if (err == E_OK && r->want->psk_count < r->parsed->psk_count)
        return;
    r->made_for = r->input->verb == POLICY_PATCH ? r->input->revision : r->parsed->revision;
    if (r->made_for == 0 && (r->input->verb == POLICY_PATCH || r->parsed->partial))
        r->made_for = r->present;
    if (err == E_OK && r->parsed->partial && r->parsed->has_groups)
        err = add_other_groups(r, r->made_for, why);
    config_free(r->parsed);
    r->parsed = NULL;
    if (err == E_NO_MEMORY)
        reply_error(r->reply, err, "Policy");
    else if (err != E_OK)
        reply_problem(r->reply, PROBLEM_BAD_POLICY, "%s", why);
}

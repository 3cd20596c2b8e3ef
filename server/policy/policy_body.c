#include "server/policy/policy_body.h"

#include <stdlib.h>
#include <string.h>

#include "api/view/conf_text.h"
#include "api/view/view_doc.h"
#include "base/text/hex.h"
#include "proto/group/policy_review.h"
#include "server/policy/policy_patch.h"

struct parser {
    enum sign_alg sign_alg;
    struct reply *reply;
    struct ksd_config *config;
};

/* An error names its line only if the user wrote the text. It always names the path of its setting. */
static void parse_text(struct parser *parser, struct config_text *text, bool is_generated)
{
    struct reply *reply = parser->reply;
    struct conf_error error = {0};
    text->sign_alg = parser->sign_alg;
    err_t err = config_policy_read(&parser->config, text, &error);
    if (err == E_CONFIG && is_generated) {
        bool has_path = strncmp(error.message, error.place, strlen(error.place)) == 0;
        reply_problem(reply, PROBLEM_BAD_POLICY, "%s%s%s", has_path ? "" : error.place, has_path ? "" : ": ",
                      error.message);
    } else if (err == E_CONFIG) {
        reply_problem(reply, PROBLEM_BAD_POLICY, "%s:%u: %s", error.file, error.line, error.message);
        reply_add(reply, "line", json_integer(error.line));
    }
    if (err == E_CONFIG)
        reply_add(reply, "place", json_string(error.place));
    else if (err != E_OK)
        reply_error(reply, err, "Policy");
}

/* files maps each path in the text to its hex-encoded content. out has room for all of them. */
static err_t decode_attachments(json_t *files, struct config_sent *out, size_t *out_count)
{
    const char *path;
    json_t *hex;
    json_object_foreach(files, path, hex)
    {
        size_t len = json_string_length(hex) / 2;
        uint8_t *data = malloc(len + 1);
        if (data == NULL)
            return E_NO_MEMORY;
        out[(*out_count)++] = (struct config_sent){path, {data, len}};
        if (!json_is_string(hex) || json_string_length(hex) != 2 * len ||
            !hex_read(data, (const uint8_t *)json_string_value(hex), len))
            return E_RANGE;
    }
    qsort(out, *out_count, sizeof(*out), config_sent_compare);
    return E_OK;
}

static void parse_file(struct parser *parser, const json_t *body)
{
    json_t *conf = json_object_get(body, "conf"), *files = json_object_get(body, "files");
    const char *name = json_string_value(json_object_get(body, "name"));
    struct config_sent *attachments = calloc(json_object_size(files) + 1, sizeof(*attachments));
    struct config_text text = {.name = name != NULL ? name : "the file",
                               .text = json_string_value(conf),
                               .len = json_string_length(conf),
                               .sent = attachments};
    err_t err = attachments != NULL ? decode_attachments(files, attachments, &text.sent_count) : E_NO_MEMORY;
    if (err == E_RANGE || !json_is_string(conf))
        reply_problem(parser->reply, PROBLEM_BAD_REQUEST,
                      "conf: expected configuration text, with the hex-encoded content of each referenced "
                      "file in files");
    else if (err != E_OK)
        reply_error(parser->reply, err, "Policy");
    else
        parse_text(parser, &text, false);
    for (size_t i = 0; i < text.sent_count; i++) {
        uint8_t *data = (uint8_t *)(uintptr_t)attachments[i].data.data;
        secret_wipe(data, attachments[i].data.len);
        free(data);
    }
    free(attachments);
}

static void parse_json(struct parser *parser, const json_t *document)
{
    struct conf_text conf;
    char why[CONF_TEXT_WHY_MAX];
    err_t err = conf_text_write(&conf, document, why);
    if (err == E_OK) {
        parse_text(parser, &(struct config_text){.name = "the body", .text = conf.data, .len = conf.len},
                   true);
        conf_text_close(&conf);
    } else if (err == E_RANGE) {
        reply_problem(parser->reply, PROBLEM_BAD_POLICY, "%s", why);
    } else {
        reply_error(parser->reply, err, "Policy");
    }
}

/* Returns the patch that replaces a deleted ACL. It protects all traffic of the address families in use. */
static json_t *default_acl(const struct group_config *group)
{
    bool has_ipv4 = false, has_ipv6 = false;
    for (size_t i = 0; group != NULL && i < group->selector_count; i++)
        *(group->selectors[i].src.addr.family == AF_INET ? &has_ipv4 : &has_ipv6) = true;
    return json_pack("{s:[o*, o*]}", "policy", has_ipv4 ? json_pack("{s:s}", "src", "0.0.0.0/0") : NULL,
                     has_ipv6 ? json_pack("{s:s}", "src", "::/0") : NULL);
}

static void parse_patch(struct parser *parser, const struct policy_input *input, struct policy base)
{
    const struct group_config *group = policy_find_group_named(&base, input->group);
    json_t *patch = input->body != NULL ? json_incref(input->body) : default_acl(group);
    if (input->group[0] != '\0')
        patch = json_pack("{s:{s:o}}", "groups", input->group, patch);
    /* These two sections can be large, so they are left out unless the patch changes them. */
    base.has_psks = json_object_get(patch, "psk") != NULL;
    base.has_anchors = json_object_get(patch, "trust_anchors") != NULL;
    json_t *document = view_doc(&base);
    err_t err = document != NULL && patch != NULL ? policy_patch_apply(document, patch) : E_NO_MEMORY;
    if (err == E_NO_MEMORY)
        reply_error(parser->reply, err, "Policy");
    else if (input->group[0] != '\0' && group == NULL)
        reply_problem(parser->reply, PROBLEM_NO_SUCH_GROUP, "%s", input->group);
    else if (err != E_OK)
        reply_problem(
            parser->reply, PROBLEM_BAD_REQUEST,
            "The body must contain signing, groups, psk or trust_anchors, each an object of changes keyed by "
            "name or peer, such as {\"groups\": {\"G1\": {\"tek\": {\"lifetime_s\": 3600}}}}");
    else
        parse_json(parser, document);
    json_decref(patch);
    json_decref(document); /* Its secrets belong to the body, which is wiped with the input. */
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

static void add_findings(json_t *findings, const struct ksd_config *config)
{
    struct policy_finding in_acl[POLICY_FINDING_MAX];
    char text[POLICY_FINDING_TEXT_MAX];
    for (size_t i = 0; i < config->psk_count; i++)
        if (!config->psks[i].keep && config->psks[i].secret.len < POLICY_PSK_ADVISED_MIN)
            json_array_append_new(findings, json_sprintf("psk %s: " POLICY_PSK_SHORT,
                                                         prefix_format(&config->psks[i].peer, text)));
    for (size_t i = 0; conf_notes_message(&config->notes, i) != NULL; i++)
        json_array_append_new(findings, json_string(conf_notes_message(&config->notes, i)));
    for (size_t i = 0; i < config->group_count; i++) {
        const struct group_config *group = &config->groups[i];
        size_t count = policy_review(group->selectors, group->selector_count, in_acl);
        for (size_t j = 0; j < count; j++)
            json_array_append_new(
                findings, json_sprintf("group %s: %s", group->name, policy_finding_format(&in_acl[j], text)));
    }
}

struct ksd_config *policy_body_parse(const struct policy_input *input, const struct policy *base,
                                     enum sign_alg sign_alg, json_t *findings, struct reply *reply)
{
    struct parser parser = {.sign_alg = sign_alg, .reply = reply};
    if (input->verb == POLICY_PATCH)
        parse_patch(&parser, input, *base);
    else if (json_object_get(input->body, "conf") != NULL)
        parse_file(&parser, input->body);
    else
        parse_json(&parser, input->body);
    if (parser.config == NULL || reply->is_problem)
        return parser.config;
    const char *local = find_local_setting(input->body);
    if (local != NULL)
        reply_problem(reply, PROBLEM_BAD_POLICY,
                      "%s: cannot be set by this request; settings outside the policy belong in ksd.conf",
                      local);
    else
        add_findings(findings, parser.config);
    return parser.config;
}

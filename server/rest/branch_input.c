#include "server/rest/branch_input.h"

#include <stdlib.h>
#include <string.h>

#include "api/http/request.h"

enum { LABEL_COUNT_MAX = 16 };

/* An absent value is an empty text. */
static bool read_text(const json_t *json, size_t max, struct bytes *out)
{
    const char *text = json != NULL ? json_string_value(json) : "";
    *out = (struct bytes){(const uint8_t *)text, json_string_length(json)};
    return text != NULL && out->len <= max && text_is_plain(text, out->len);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static const char *read_labels(struct branch_input *out, json_t *labels)
{
    const char *keys[LABEL_COUNT_MAX], *key;
    json_t *value;
    size_t count = 0;
    if (labels != NULL && (!json_is_object(labels) || json_object_size(labels) > LABEL_COUNT_MAX))
        return "labels: expected an object with at most 16 entries";
    json_object_foreach(labels, key, value) keys[count++] = key;
    qsort(keys, count, sizeof(keys[0]), by_name);
    struct writer w = writer_over((uint8_t *)out->labels, BRANCH_LABELS_MAX);
    for (size_t i = 0; i < count; i++) {
        struct bytes text;
        if (keys[i][0] == '\0' || strchr(keys[i], '=') != NULL || !text_is_plain(keys[i], strlen(keys[i])))
            return "labels: a key must not be empty or contain '=' or control characters";
        if (!read_text(json_object_get(labels, keys[i]), SIZE_MAX, &text))
            return "labels: expected strings without line breaks or control characters";
        write_bytes(&w, bytes_of_text(keys[i]));
        write_u8(&w, '=');
        write_bytes(&w, text);
        write_u8(&w, '\n');
    }
    return writer_end(&w) == E_OK ? NULL : "labels: expected at most 512 bytes in total";
}

static const char *read_identity(struct branch_input *out, const json_t *json)
{
    struct identity identity;
    if (json == NULL && out->identity.len != 0)
        return NULL;
    if (!json_is_string(json) || !branch_identity_parse(&identity, json_string_value(json)))
        return "identity: expected a unicast IP address or a domain name";
    if (out->identity.len != 0 && !identity_alike(&identity, &out->identity))
        return "identity: differs from the identity in the path";
    out->identity = identity;
    return NULL;
}

static bool read_credential(struct branch_input *out, const char *name)
{
    for (out->credential = 0; name != NULL && out->credential <= BRANCH_CERTIFICATE; out->credential++)
        if (strcmp(name, branch_credential_name(out->credential)) == 0)
            return true;
    return false;
}

static bool is_name_list(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (!json_is_string(json_array_get(list, i)))
            return false;
    return json_is_array(list) && json_array_size(list) <= GROUP_MAX;
}

static bool is_policy_entry(const json_t *json)
{
    const char *origin = json_string_value(json_object_get(json_object_get(json, "status"), "origin"));
    return origin != NULL && strcmp(origin, "policy") == 0 && json_object_get(json, "secret") == NULL &&
           json_string_length(json_object_get(json, "site")) == 0 &&
           json_object_size(json_object_get(json, "labels")) == 0;
}

bool branch_input_is_read_only(const json_t *json)
{
    const char *text = json_string_value(json_object_get(json, "identity"));
    struct identity identity;
    return is_policy_entry(json) && text != NULL && !branch_identity_parse(&identity, text);
}

const char *branch_input_read(struct branch_input *out, json_t *json)
{
    /* The fields from status on are read-only, and accepted so that a response can be sent back. */
    static const char *const fields[] = {"identity", "credential", "groups",  "site",
                                         "labels",   "secret",     "status",  "health",
                                         "address",  "backend",    "version", "last_contact"};
    const json_t *secret = json_object_get(json, "secret");
    size_t known = 0;
    for (size_t i = 0; i < ARRAY_LEN(fields); i++)
        known += json_object_get(json, fields[i]) != NULL;
    if (!json_is_object(json) || known != json_object_size(json))
        return "unknown field; expected an object with identity, credential, groups, site, labels and secret";
    const char *error = read_identity(out, json_object_get(json, "identity"));
    if (error != NULL)
        return error;
    if (!read_credential(out, json_string_value(json_object_get(json, "credential"))))
        return "credential: expected enrolment, psk or certificate";
    out->groups = json_object_get(json, "groups");
    if (!is_name_list(out->groups))
        return "groups: expected a list of group names";
    if (!read_text(json_object_get(json, "site"), BRANCH_SITE_MAX, &out->site))
        return "site: expected at most 128 bytes without line breaks or control characters";
    if (!read_text(secret, SECRET_LEN_MAX, &out->secret) || (secret != NULL && out->secret.len == 0))
        return "secret: expected 1 to 128 bytes without line breaks or control characters";
    if (secret != NULL && out->credential != BRANCH_PSK)
        return "secret: requires the credential psk";
    out->is_enrolled_entry = json_is_false(json_object_get(json_object_get(json, "status"), "provisioned"));
    out->is_policy_entry = is_policy_entry(json);
    return read_labels(out, json_object_get(json, "labels"));
}

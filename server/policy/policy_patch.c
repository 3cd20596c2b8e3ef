#include "server/policy/policy_patch.h"

#include <string.h>

#include "base/addr.h"

/* Patches one field of the parent. The recursion is bounded, because body_scan limits a request's depth. */
static err_t merge(json_t *parent, const char *field, json_t *patch)
{
    const char *name;
    json_t *value;
    if (json_is_null(patch)) {
        json_object_del(parent, field);
        return E_OK;
    }
    if (!json_is_object(patch))
        return json_object_set(parent, field, patch) == 0 ? E_OK : E_NO_MEMORY;
    if (!json_is_object(json_object_get(parent, field)) &&
        json_object_set_new(parent, field, json_object()) != 0)
        return E_NO_MEMORY;
    json_object_foreach(patch, name, value)
    {
        if (merge(json_object_get(parent, field), name, value) != E_OK)
            return E_NO_MEMORY;
    }
    return E_OK;
}

/* Only RSA has a key size, so a change to ECDSA does not inherit it. null restores the defaults. */
static err_t patch_signing(json_t *document, json_t *patch)
{
    const char *algorithm = json_string_value(json_object_get(patch, "algorithm"));
    if (json_is_null(patch))
        return json_object_set_new(document, "signing", json_object()) == 0 ? E_OK : E_NO_MEMORY;
    if (!json_is_object(patch))
        return E_RANGE;
    if (algorithm != NULL && strcasestr(algorithm, "ecdsa") != NULL)
        json_object_del(json_object_get(document, "signing"), "bits");
    return json_object_size(patch) > 0 ? merge(document, "signing", patch) : E_OK;
}

/* "10.1.13.2" and "10.1.13.2/32" are the same peer. */
static const char *canonical_name(const char *name, char buffer[PREFIX_TEXT_MAX])
{
    struct prefix prefix;
    return prefix_parse(&prefix, name) == E_OK ? prefix_format(&prefix, buffer) : name;
}

static err_t patch_entry(json_t *by_name, const char *id_field, const char *name, json_t *patch)
{
    char buffer[PREFIX_TEXT_MAX];
    const char *canonical = canonical_name(name, buffer);
    if (!json_is_object(patch) && !json_is_null(patch))
        return E_RANGE;
    if (json_object_get(by_name, canonical) == NULL &&
        json_object_set_new(by_name, canonical, json_pack("{s:s}", id_field, name)) != 0)
        return E_NO_MEMORY;
    if (json_object_get(patch, "secret") != NULL || json_object_get(patch, "secret_file") != NULL)
        json_object_del(json_object_get(by_name, canonical), "keep"); /* The request supplies a new key. */
    return merge(by_name, canonical, patch);
}

/* A jansson object keeps the order of insertion, so the list keeps its order. */
static err_t patch_list(json_t *list, const char *id_field, json_t *patch)
{
    char buffer[PREFIX_TEXT_MAX];
    const char *name;
    json_t *by_name = json_object(), *entry;
    err_t err = json_is_object(patch) ? E_OK : E_RANGE;
    for (size_t i = 0; i < json_array_size(list) && err == E_OK; i++) {
        entry = json_array_get(list, i);
        name = canonical_name(json_string_value(json_object_get(entry, id_field)), buffer);
        err = json_object_set(by_name, name, entry) == 0 ? E_OK : E_NO_MEMORY;
    }
    json_object_foreach(patch, name, entry) err =
        err == E_OK ? patch_entry(by_name, id_field, name, entry) : err;
    json_array_clear(list);
    json_object_foreach(by_name, name, entry)
    {
        if (err == E_OK && json_array_append(list, entry) != 0)
            err = E_NO_MEMORY;
    }
    json_decref(by_name);
    return err;
}

err_t policy_patch_apply(json_t *document, json_t *patch)
{
    const char *name;
    json_t *section;
    json_object_foreach(patch, name, section)
    {
        err_t err = E_RANGE;
        if (strcmp(name, "signing") == 0)
            err = patch_signing(document, section);
        else if (strcmp(name, "psk") == 0)
            err = patch_list(json_object_get(document, name), "peer", section);
        else if (strcmp(name, "groups") == 0 || strcmp(name, "trust_anchors") == 0)
            err = patch_list(json_object_get(document, name), "name", section);
        if (err != E_OK)
            return err;
    }
    return E_OK;
}

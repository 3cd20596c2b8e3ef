/* edits.h - small edits of a policy document in the API's JSON form.
 *
 * Except for EDIT_SECRET, an edit is a toggle: it removes its item if the document has it, and adds it
 * otherwise. Any sequence of edits is therefore meaningful, both in ksd.conf and through the API. */
#ifndef TESTS_UNIT_SERVER_POLICY_OUTDATED_FILE_EDITS_H
#define TESTS_UNIT_SERVER_POLICY_OUTDATED_FILE_EDITS_H

#include <jansson.h>
#include <openssl/pem.h>
#include <strings.h>

#include "tests/unit/server/policy/outdated_file/peers.h"

enum { G1_IDENTITY = 3333, G2_IDENTITY = 5555 };

enum edit_kind {
    EDIT_NONE,
    EDIT_MEMBER,    /* item: an entry of G1's member list; without any, G1 admits every authenticated peer */
    EDIT_G2_MEMBER, /* item: an entry of G2's member list */
    EDIT_SETTING,   /* item: a setting of G1; value: in JSON. Removing it restores the initial value. */
    EDIT_GROUP,     /* deletes or creates G1; item: the only member of the new group */
    EDIT_KEY,       /* item: the prefix of a pre-shared key; value: its secret */
    EDIT_SECRET,    /* item: the prefix of an existing key; value: its new secret */
    EDIT_KEY_NAME,  /* item: the prefix of a pre-shared key; value: a name that it authorizes */
    EDIT_ANCHOR,    /* item: the name of a trust anchor; value: one of ca_names */
};

struct edit {
    enum edit_kind kind;
    const char *item, *value;
};

/* Finds a string in a list, or an object by one of its fields. Returns the list's size if there is none. */
static inline size_t index_in(const json_t *list, const char *field, const char *text)
{
    size_t i = 0;
    for (; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        if (strcasecmp(json_string_value(field != NULL ? json_object_get(entry, field) : entry), text) == 0)
            break;
    }
    return i;
}

/* Removes the entry at the index, or appends the new one if there is none. Consumes new_entry. */
static inline const char *toggle_entry(json_t *list, size_t index, json_t *new_entry)
{
    bool exists = index < json_array_size(list);
    assert_int_equal(exists ? json_array_remove(list, index) : json_array_append(list, new_entry), 0);
    json_decref(new_entry);
    return exists ? "remove" : "add";
}

/* Toggles a string in a list that must be omitted if it is empty. */
static inline const char *toggle_string(json_t *object, const char *field, const char *text)
{
    if (object == NULL)
        return "skip";
    if (json_object_get(object, field) == NULL)
        json_object_set_new(object, field, json_array());
    json_t *list = json_object_get(object, field);
    const char *verb = toggle_entry(list, index_in(list, NULL, text), json_string(text));
    if (json_array_size(list) == 0)
        json_object_del(object, field);
    return verb;
}

static inline json_t *new_group(const char *name, int identity, const char *member)
{
    return json_pack("{s:s, s:i, s:s, s:[s], s:[{s:s, s:s}]}", "name", name, "identity", identity,
                     "server_address", "10.1.11.2", "members", member, "policy", "src", "192.168.0.0/16",
                     "dst", "192.168.0.0/16");
}

static inline const char *toggle_setting(json_t *group, const char *setting, const char *value_json)
{
    if (group == NULL)
        return "skip";
    json_t *value = json_loads(value_json, JSON_DECODE_ANY, NULL);
    bool is_set = json_equal(json_object_get(group, setting), value);
    assert_int_equal(json_object_set_new(group, setting, value), 0);
    if (!is_set)
        return "add";
    json_object_del(group, setting);
    json_object_update_missing_new(group, json_pack("{s:s, s:i}", "name", "G1", "identity", G1_IDENTITY));
    return "remove";
}

static inline json_t *new_key(const char *prefix, const char *secret)
{
    return json_pack("{s:s, s:s}", "peer", prefix, "secret", secret);
}

static inline const char *replace_secret(json_t *key, const char *secret)
{
    if (key == NULL)
        return "skip";
    json_object_del(key, "keep");
    json_object_set_new(key, "secret", json_string(secret));
    return "set";
}

static inline json_t *new_anchor(const char *name, const char *ca_name)
{
    BIO *buffer = BIO_new(BIO_s_mem());
    for (size_t i = 0; i < CA_COUNT; i++)
        if (strcmp(ca_names[i], ca_name) == 0)
            assert_true(PEM_write_bio_X509(buffer, ca_certificates[i].x509));
    char *pem = NULL;
    size_t len = (size_t)BIO_get_mem_data(buffer, &pem);
    json_t *anchor = json_pack("{s:s, s:s%}", "name", name, "certificate", pem, len);
    BIO_free(buffer);
    return anchor;
}

/* Returns a verb that says what was done. An edit of a missing group or key is skipped. */
static inline const char *edit_apply(const struct edit *edit, json_t *document)
{
    json_t *groups = json_object_get(document, "groups");
    json_t *keys = json_object_get(document, "psk");
    json_t *anchors = json_object_get(document, "trust_anchors");
    size_t g2 = index_in(groups, "name", "G2");
    size_t g1 = g2 == 0 ? 1 : 0; /* It may have been renamed. */
    size_t key = index_in(keys, "peer", edit->item);
    switch (edit->kind) {
    case EDIT_MEMBER:
        return toggle_string(json_array_get(groups, g1), "members", edit->item);
    case EDIT_G2_MEMBER:
        return toggle_string(json_array_get(groups, g2), "members", edit->item);
    case EDIT_SETTING:
        return toggle_setting(json_array_get(groups, g1), edit->item, edit->value);
    case EDIT_GROUP:
        return toggle_entry(groups, g1, new_group("G1", G1_IDENTITY, edit->item));
    case EDIT_KEY:
        return toggle_entry(keys, key, new_key(edit->item, edit->value));
    case EDIT_SECRET:
        return replace_secret(json_array_get(keys, key), edit->value);
    case EDIT_KEY_NAME:
        return toggle_string(json_array_get(keys, key), "names", edit->value);
    case EDIT_ANCHOR:
        return toggle_entry(anchors, index_in(anchors, "name", edit->item),
                            new_anchor(edit->item, edit->value));
    case EDIT_NONE:
        break;
    }
    return "skip";
}

static inline void edit_print(const struct edit *edit, const char *place, const char *verb)
{
    static const char *const nouns[] = {[EDIT_MEMBER] = "member",
                                        [EDIT_G2_MEMBER] = "member of G2",
                                        [EDIT_SETTING] = "setting",
                                        [EDIT_GROUP] = "G1 with member",
                                        [EDIT_KEY] = "key",
                                        [EDIT_SECRET] = "secret of key",
                                        [EDIT_KEY_NAME] = "name of key",
                                        [EDIT_ANCHOR] = "trust anchor"};
    print_message("%s: %s %s %s %s\n", place, verb, nouns[edit->kind], edit->item,
                  edit->value != NULL ? edit->value : "");
}

/* G1 and G2 admit only 10.1.13.2. SECRET_A is the key for 10.1.0.0/16 and 2001:db8::/32. No CA is trusted. */
static inline json_t *new_initial_document(void)
{
    json_t *groups = json_pack("[o, o]", new_group("G1", G1_IDENTITY, "10.1.13.2"),
                               new_group("G2", G2_IDENTITY, "10.1.13.2"));
    json_t *keys = json_pack("[o, o]", new_key("10.1.0.0/16", SECRET_A), new_key("2001:db8::/32", SECRET_A));
    json_t *signing = json_pack("{s:s}", "algorithm", "ecdsa256");
    return json_pack("{s:o, s:o, s:o, s:[]}", "signing", signing, "groups", groups, "psk", keys,
                     "trust_anchors");
}

#endif

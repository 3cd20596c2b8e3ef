#include "api/view/view_doc.h"

#include <stdlib.h>

#include "api/view/view.h"
#include "base/text/ip_protocol.h"
#include "cluster/state/ks_psk.h"
#include "proto/crypto/crl_index.h"
#include "proto/crypto/pem.h"
#include "storage/group_setting.h"

/* Adds the value to the object and consumes both. Returns NULL if either is NULL, so calls can be chained. */
static json_t *with(json_t *object, const char *name, json_t *value)
{
    if (json_object_set_new(object, name, value) == 0)
        return object;
    json_decref(object);
    return NULL;
}

json_t *view_append(json_t *array, json_t *value)
{
    if (json_array_append_new(array, value) == 0)
        return array;
    json_decref(array);
    return NULL;
}

/* A single address is shown without a prefix length. */
static json_t *prefix_json(const struct prefix *prefix)
{
    char text[PREFIX_TEXT_MAX];
    bool single = prefix->bits == (prefix->addr.family == AF_INET6 ? 128 : 32);
    return single ? view_addr(&prefix->addr) : json_string(prefix_format(prefix, text));
}

/* An ACL address that looks like a network keeps its length, so that applying the document causes no warning. */
static json_t *acl_prefix_json(const struct prefix *prefix)
{
    char text[PREFIX_TEXT_MAX];
    return prefix_is_network_like_host(prefix) ? json_string(prefix_format(prefix, text))
                                               : prefix_json(prefix);
}

/* A group number is exported as a number, because a string would be a different identity. */
static json_t *identity_json(const struct identity *identity)
{
    if (identity->type == ID_KEY_ID && identity->len == 4) {
        struct reader r = reader_over((struct bytes){identity->data, identity->len});
        return json_integer(read_u32(&r));
    }
    return view_identity(identity);
}

static json_t *entry_json(const struct selector *s)
{
    char name[IP_PROTOCOL_TEXT_MAX];
    json_t *entry = json_object();
    if (s->deny)
        entry = with(entry, "action", json_string("deny"));
    entry = with(with(entry, "src", acl_prefix_json(&s->src)), "dst", acl_prefix_json(&s->dst));
    if (s->protocol != 0)
        entry = with(entry, "protocol", json_string(ip_protocol_format(s->protocol, name)));
    if (s->src_port != 0)
        entry = with(entry, "src_port", json_integer(s->src_port));
    if (s->dst_port != 0)
        entry = with(entry, "dst_port", json_integer(s->dst_port));
    return entry;
}

static json_t *entries_json(const struct group_config *config)
{
    json_t *list = json_array();
    for (size_t i = 0; i < config->selector_count; i++)
        list = view_append(list, entry_json(&config->selectors[i]));
    return list;
}

static json_t *members_json(const struct group_config *config)
{
    char text[ID_TEXT_MAX];
    json_t *list = json_array();
    for (size_t i = 0; i < config->rule_count; i++)
        list = view_append(list, config->rules[i].is_prefix
                                     ? prefix_json(&config->rules[i].prefix)
                                     : json_string(member_rule_format(&config->rules[i], text)));
    return list;
}

static json_t *setting_json(const struct group_setting *s, const struct group_config *config)
{
    char text[SETTING_TEXT_MAX];
    uint64_t value = setting_get(s, config);
    if (s->type == SETTING_BOOLEAN)
        return json_boolean(value);
    if (s->type == SETTING_NUMBER)
        return json_integer((json_int_t)(value == 0 && (s->flags & SETTING_MULTICAST) ? s->initial : value));
    if (s->type == SETTING_IDENTITY)
        return identity_json(&config->identity);
    return s->type == SETTING_ADDRESS && value == 0 ? json_null()
                                                    : json_string(setting_format(s, config, text));
}

json_t *view_settings(json_t *group, const struct group_config *config, bool status)
{
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++) {
        char section[SETTING_NAME_MAX];
        const char *key = setting_split(s->name, section);
        if (status ? *section == '\0' && (s->flags & SETTING_REQUIRED) != 0
                   : (s->flags & SETTING_SPARSE) != 0 && setting_get(s, config) == 0 &&
                         !setting_opts_out(s, config))
            continue;
        json_t *value = setting_json(s, config), *parent = json_incref(json_object_get(group, section));
        if (*section != '\0')
            value = with(parent != NULL ? parent : json_object(), key, value);
        group = with(group, *section != '\0' ? section : key, value);
    }
    return group;
}

json_t *view_doc_group(const struct group_config *config)
{
    json_t *group = with(view_settings(json_object(), config, false), "policy", entries_json(config));
    return config->rule_count != 0 ? with(group, "members", members_json(config)) : group;
}

static json_t *pem_json(const char *label, struct bytes der)
{
    char *text = pem_encode(label, der);
    json_t *json = json_string(text);
    free(text);
    return json;
}

static json_t *certificates_json(const struct anchor_record *anchor)
{
    struct bytes certs[X509_FILE_CA_MAX];
    size_t count = x509_chain_split(anchor->cert, anchor->chain, certs);
    json_t *all = json_string("");
    for (size_t i = 0; i < count; i++) {
        json_t *before = all, *pem = pem_json("CERTIFICATE", certs[i]);
        all = json_pack("s+", json_string_value(before), json_string_value(pem));
        json_decref(before);
        json_decref(pem);
    }
    return all;
}

static json_t *anchor_json(const struct anchor_record *anchor)
{
    json_t *json = json_pack("{s:s, s:o}", "name", anchor->name, "certificate", certificates_json(anchor));
    if (crl_is_index(anchor->crl))
        return with(json, "keep_crl", json_true()); /* The cluster does not store the original CRLs. */
    return anchor->crl.len != 0 ? with(json, "crl", pem_json("X509 CRL", anchor->crl)) : json;
}

static json_t *psk_json(const struct policy_psk *psk)
{
    json_t *json = json_pack("{s:o, s:b}", "peer", prefix_json(&psk->peer), "keep", 1), *names = json_array();
    struct bytes name;
    for (const char *rest = psk->names; ks_psk_next_name(&rest, &name);)
        names = view_append(names, json_stringn((const char *)name.data, name.len));
    if (json_array_size(names) > 0)
        return with(json, "names", names);
    json_decref(names);
    return json;
}

json_t *view_doc(const struct policy *policy)
{
    json_t *doc = json_object(), *list;
    if (policy->has_signing && policy->signing.alg != SIGN_NONE) {
        json_t *signing = json_pack("{s:s}", "algorithm", sign_word(policy->signing.alg));
        if (policy->signing.alg == SIGN_RSA)
            signing = with(signing, "bits", json_integer(policy->signing.bits));
        doc = with(doc, "signing", signing);
    }
    if (policy->has_psks) {
        list = json_array();
        for (size_t i = 0; i < policy->psk_count; i++)
            list = view_append(list, psk_json(&policy->psks[i]));
        doc = with(doc, "psk", list);
    }
    if (policy->has_anchors) {
        list = json_array();
        for (size_t i = 0; i < policy->anchor_count; i++)
            list = view_append(list, anchor_json(&policy->anchors[i]));
        doc = with(doc, "trust_anchors", list);
    }
    if (policy->has_groups) {
        list = json_array();
        for (size_t i = 0; i < policy->group_count; i++)
            list = view_append(list, view_doc_group(&policy->groups[i]));
        doc = with(doc, "groups", list);
    }
    return doc;
}

json_t *view_doc_changes(const struct policy_text *changes)
{
    json_t *list = json_array();
    for (size_t i = 0; i < changes->listed; i++)
        list = view_append(list, json_string(changes->lines[i]));
    return list;
}

#include "cluster/policy/policy_names.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* A listed name, or a suffix of it that starts at a dot and that a wildcard could authorize. */
struct key {
    struct bytes text;
    bool is_authorized;
};

/* Sorted. Equal keys may repeat, because every search for them ends at the same one. */
struct index {
    struct key *keys;
    size_t count;
};

static int by_text(const void *a, const void *b)
{
    struct bytes x = ((const struct key *)a)->text, y = ((const struct key *)b)->text;
    if (x.len != y.len)
        return x.len < y.len ? -1 : 1;
    return strncasecmp((const char *)x.data, (const char *)y.data, x.len);
}

static struct key *find(const struct index *index, struct bytes text)
{
    return bsearch(&(struct key){.text = text}, index->keys, index->count, sizeof(struct key), by_text);
}

/* Returns the name, or an empty text if the rule is a prefix, a subject or a wildcard. */
static struct bytes name_of(const struct member_rule *rule)
{
    bool is_name = !rule->is_prefix && !member_rule_is_dn(rule) && rule->identity.data[0] != '*';
    return (struct bytes){rule->identity.data, is_name ? rule->identity.len : 0};
}

static bool starts_key(struct bytes name, size_t at)
{
    return at == 0 || name.data[at] == '.';
}

/* Returns the number of keys, and stores them unless out is NULL. */
static size_t list_keys(const struct policy *policy, struct key *out)
{
    size_t count = 0;
    for (const struct group_config *group = policy->groups; group < policy->groups + policy->group_count;
         group++) {
        for (size_t i = 0; i < group->rule_count; i++) {
            struct bytes name = name_of(&group->rules[i]);
            for (size_t at = 0; at < name.len; at++) {
                if (starts_key(name, at) && out != NULL)
                    out[count].text = bytes_slice(name, at, name.len);
                count += starts_key(name, at);
            }
        }
    }
    return count;
}

/* Agrees with ks_psk_names_cover. */
static void authorize(const struct index *index, const char *names)
{
    while (*names != '\0') {
        size_t len = strcspn(names, " "), star = len >= 3 && names[0] == '*';
        struct key *key = find(index, (struct bytes){(const uint8_t *)names + star, len - star});
        if (key != NULL)
            key->is_authorized = true;
        names += len + (names[len] == ' ');
    }
}

static bool is_unproven(const struct index *index, struct bytes name)
{
    for (size_t at = 0; at < name.len; at++)
        if (starts_key(name, at) && find(index, bytes_slice(name, at, name.len))->is_authorized)
            return false;
    return name.len > 0;
}

err_t policy_names_find_unauthorized(const struct policy *policy, const struct policy *now,
                                     const char *other_names, policy_unproven_fn report, void *context)
{
    const struct policy *keys = policy->has_psks ? policy : now,
                        *anchors = policy->has_anchors ? policy : now;
    struct index index = {.count = anchors->anchor_count == 0 ? list_keys(policy, NULL) : 0};
    if (index.count == 0)
        return E_OK;
    index.keys = calloc(index.count, sizeof(*index.keys));
    if (index.keys == NULL)
        return E_NO_MEMORY;
    qsort(index.keys, list_keys(policy, index.keys), sizeof(*index.keys), by_text);
    for (size_t i = 0; i < keys->psk_count; i++)
        authorize(&index, keys->psks[i].names);
    authorize(&index, other_names != NULL ? other_names : "");
    bool continues = true;
    for (const struct group_config *group = policy->groups; group < policy->groups + policy->group_count;
         group++)
        for (size_t i = 0; i < group->rule_count && continues; i++)
            if (is_unproven(&index, name_of(&group->rules[i])))
                continues = report(context, group, &group->rules[i].identity);
    free(index.keys);
    return E_OK;
}

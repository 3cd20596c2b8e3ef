#include "cluster/policy/policy_names.h"

#include <stdlib.h>
#include <strings.h>

#include "cluster/state/ks_psk.h"

/* A listed name, or a suffix of it that starts at a dot and that a wildcard could authorize. */
struct suffix {
    struct bytes text;
    bool is_authorized;
};

/* The suffixes are sorted. Equal ones may repeat, because every search for them ends at the same one. */
struct index {
    struct suffix *suffixes;
    size_t count;
};

static int order_suffixes(const void *a, const void *b)
{
    struct bytes x = ((const struct suffix *)a)->text, y = ((const struct suffix *)b)->text;
    if (x.len != y.len)
        return x.len < y.len ? -1 : 1;
    return strncasecmp((const char *)x.data, (const char *)y.data, x.len);
}

static struct suffix *find_suffix(const struct index *index, struct bytes text)
{
    const struct suffix key = {.text = text};
    return bsearch(&key, index->suffixes, index->count, sizeof(key), order_suffixes);
}

/* Returns the name, or an empty text if the entry is a prefix, a subject or a wildcard. */
static struct bytes name_of(const struct member_rule *rule)
{
    bool is_name = !rule->is_prefix && !member_rule_is_dn(rule) && rule->identity.data[0] != '*';
    return (struct bytes){rule->identity.data, is_name ? rule->identity.len : 0};
}

/* Returns ".b.c" for "a.b.c", ".c" for that, and then an empty text. */
static struct bytes next_suffix(struct bytes name)
{
    size_t at = 1;
    while (at < name.len && name.data[at] != '.')
        at++;
    return (struct bytes){name.data + at, name.len - at};
}

/* Returns the number of suffixes, and stores them unless out is NULL. */
static size_t list_suffixes(const struct policy *policy, struct suffix *out)
{
    size_t count = 0;
    for (size_t g = 0; g < policy->group_count; g++) {
        const struct group_config *group = &policy->groups[g];
        for (size_t i = 0; i < group->rule_count; i++)
            for (struct bytes text = name_of(&group->rules[i]); text.len > 0; text = next_suffix(text)) {
                if (out != NULL)
                    out[count].text = text;
                count++;
            }
    }
    return count;
}

/* Marks the suffixes that a key's names cover. This must agree with name_covers. */
static void authorize(const struct index *index, const char *names)
{
    for (struct bytes name; ks_psk_next_name(&names, &name);) {
        bool is_wildcard = name.len >= 3 && name.data[0] == '*';
        struct suffix *suffix = find_suffix(index, is_wildcard ? bytes_slice(name, 1, name.len) : name);
        if (suffix != NULL)
            suffix->is_authorized = true;
    }
}

static bool is_unauthorized(const struct index *index, struct bytes name)
{
    for (struct bytes text = name; text.len > 0; text = next_suffix(text))
        if (find_suffix(index, text)->is_authorized)
            return false;
    return name.len > 0;
}

err_t policy_names_find_unauthorized(const struct policy *policy, const struct policy *current,
                                     const char *other_names, policy_name_fn report, void *context)
{
    const struct policy complete = policy_complete(policy, current);
    struct index index = {.count = complete.anchor_count == 0 ? list_suffixes(policy, NULL) : 0};
    if (index.count == 0)
        return E_OK;
    index.suffixes = calloc(index.count, sizeof(*index.suffixes));
    if (index.suffixes == NULL)
        return E_NO_MEMORY;
    qsort(index.suffixes, list_suffixes(policy, index.suffixes), sizeof(*index.suffixes), order_suffixes);
    for (size_t i = 0; i < complete.psk_count; i++)
        authorize(&index, complete.psks[i].names);
    authorize(&index, other_names != NULL ? other_names : "");
    bool continues = true;
    for (size_t g = 0; g < policy->group_count; g++) {
        const struct group_config *group = &policy->groups[g];
        for (size_t i = 0; i < group->rule_count && continues; i++)
            if (is_unauthorized(&index, name_of(&group->rules[i])))
                continues = report(context, group, &group->rules[i].identity);
    }
    free(index.suffixes);
    return E_OK;
}

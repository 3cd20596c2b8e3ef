/* config_policy.c - what of ksd.conf is the cluster's policy: groups, pre-shared keys, trust anchors, the kind of key that
 * signs rekeys. The same sections come over the API, as text of their own. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/config/config.h"
#include "server/config/config_file.h"

const char *const config_root_names[] = {"node",          "api",    "cluster",  "ike", "signing", "psk",
                                         "trust_anchors", "groups", "revision", "log", "partial", NULL};

static const char *const signing_names[] = {"algorithm", "bits", NULL};
static const char *const sign_words[] = {"rsa", "ecdsa256", "ecdsa384", NULL};
static const enum sign_alg sign_algs[] = {SIGN_RSA, SIGN_ECDSA_256, SIGN_ECDSA_384};

static err_t read_signing(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    const struct conf_node *node = NULL;
    err_t err = conf_group(root, "signing", &node, error);
    if (err != E_OK || node == NULL)
        return err;
    unsigned word = 0;
    uint32_t bits = SIGN_BITS_DEFAULT;
    config->has_signing = true;
    err = conf_only(node, signing_names, error);
    if (err == E_OK)
        err = conf_word(node, "algorithm", false, sign_words, &word, error);
    if (err == E_OK)
        err = conf_u32(node, "bits", false, 2048, 4096, &bits, error);
    if (err == E_OK && bits % 1024 != 0)
        return conf_fail(node, error, "signing.bits: expected 2048, 3072 or 4096, found %u", bits);
    if (err == E_OK && conf_has(node, "bits") && sign_algs[word] != SIGN_RSA)
        return conf_fail(node, error, "signing.bits: requires algorithm \"rsa\"");
    config->sign_alg = sign_algs[word];
    config->sign_bits = (uint16_t)bits;
    return err;
}

static err_t check_twins(const struct conf_node *node, const struct ksd_config *config,
                         const struct group_config *group, struct conf_error *error)
{
    char text[ID_TEXT_MAX];
    for (const struct group_config *other = config->groups; other < group; other++) {
        if (strcmp(other->name, group->name) == 0)
            return conf_fail(node, error, "groups: duplicate name \"%s\"", group->name);
        if (identity_equal(&other->identity, &group->identity))
            return conf_fail(node, error, "groups: \"%s\" and \"%s\" have the same identity %.80s",
                             other->name, group->name, identity_format(&group->identity, text));
    }
    return E_OK;
}

/* Third-party routers need the short timers of the schema, and a group that sets one timer has chosen all three. */
static bool omits_timers(const struct conf_node *node, const struct group_config *group)
{
    const struct conf_node *tek = conf_at(node, "tek");
    const bool has_own = group->short_lifetimes || conf_has(conf_at(node, "kek"), "lifetime_s") ||
                         conf_has(tek, "lifetime_s") || conf_has(tek, "reserve_s");
    const bool serves_routers = group->profile == GROUP_PROFILE_ROUTERS || group->legacy ||
                                conf_has(node, "upstream") || conf_has(node, "coop");
    return !has_own && !serves_routers;
}

static err_t read_groups(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(root, "groups", &list, error);
    size_t count = conf_count(list);
    if (err != E_OK || count == 0)
        return err;
    if (count > GROUP_MAX)
        return conf_fail(list, error, "groups: expected at most %d groups, found %zu", GROUP_MAX, count);
    config->groups = calloc(count, sizeof(*config->groups));
    config->upstreams = calloc(count, sizeof(*config->upstreams));
    config->coops = calloc(count, sizeof(*config->coops));
    if (config->groups == NULL || config->upstreams == NULL || config->coops == NULL)
        return E_NO_MEMORY;
    for (; config->group_count < count && err == E_OK; config->group_count++) {
        const struct conf_node *node = conf_item(list, config->group_count);
        struct group_config *group = &config->groups[config->group_count];
        err = config_group_read(node, config->sign_alg, group, &config->notes, error);
        config->omits_timers[config->group_count] = omits_timers(node, group);
        if (err == E_OK)
            err = config_upstream_read(node, group, &config->upstreams[config->group_count], error);
        if (err == E_OK)
            err = config_coop_read(node, group, &config->coops[config->group_count], error);
        if (err == E_OK && config->is_sent && (conf_has(node, "coop") || conf_has(node, "upstream")))
            conf_notes_add(&config->notes, node,
                           "group %s: coop and upstream were not applied; set them in ksd.conf and reload",
                           group->name);
        if (err == E_OK)
            err = check_twins(node, config, group, error);
    }
    return err;
}

err_t config_sections_read(const struct conf_node *root, struct ksd_config *config, struct conf_error *error)
{
    config->has_groups = conf_has(root, "groups");
    config->has_psks = conf_has(root, "psk");
    config->has_anchors = conf_has(root, "trust_anchors");
    err_t err = conf_u64(root, "revision", false, 1, INT64_MAX, &config->revision, error);
    if (err == E_OK)
        err = conf_bool(root, "partial", false, &config->partial, error);
    if (err == E_OK && config->partial && !config->is_sent)
        err = conf_fail(root, error, "partial: valid only with 'ksctl policy apply'");
    if (err == E_OK)
        err = read_signing(root, config, error);
    if (err == E_OK)
        err = config_psks_read(root, config, error);
    if (err == E_OK)
        err = config_anchors_read(root, config, error);
    return err == E_OK ? read_groups(root, config, error) : err;
}

err_t config_policy_read(struct ksd_config **out, const struct config_text *text, struct conf_error *error)
{
    struct conf_file *file = NULL;
    *out = NULL;
    err_t err = conf_open_text(&file, text->name, text->text, text->len, error);
    if (err != E_OK)
        return err;
    struct ksd_config *config = calloc(1, sizeof(*config));
    if (config == NULL) {
        conf_free(file);
        return E_NO_MEMORY;
    }
    snprintf(config->path, sizeof(config->path), "%s", text->name);
    config->sign_alg = text->sign_alg;
    config->is_sent = true;
    config->sent = text->sent;
    config->sent_count = text->sent_count;
    config->sent_budget = CONFIG_SENT_ALLOWANCE;
    for (size_t i = 0; i < text->sent_count; i++)
        config->sent_budget += CONFIG_SENT_REUSE_MAX * text->sent[i].data.len;
    err = conf_only(conf_root(file), config_root_names, error);
    if (err == E_OK)
        err = config_sections_read(conf_root(file), config, error);
    if (err == E_OK && !config->has_groups && !config->has_psks && !config->has_anchors &&
        !config->has_signing)
        err = conf_fail(conf_root(file), error,
                        "expected \"groups\", \"psk\", \"trust_anchors\" or \"signing\", found none of them");
    conf_free(file);
    config->sent = NULL;
    config->sent_count = 0;
    if (err == E_OK)
        *out = config;
    else
        config_free(config);
    return err;
}

#include "cluster/state/ks_group.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "proto/wire/subject_text.h"
#include "storage/group_setting.h"
#include "storage/record_part.h"

struct ks_group *ks_group_new(size_t member_max, const uint64_t map_seed[2])
{
    struct ks_group *group = calloc(1, sizeof(*group));
    if (group == NULL)
        return NULL;
    map_init(&group->members, member_max, map_seed);
    map_init(&group->former, HOLDER_MAX, map_seed);
    /* Between two calls of ks_absence_prune, every member may be dropped more than once. */
    map_init(&group->absent, 4 * (size_t)GROUP_MEMBER_MAX, map_seed);
    return group;
}

void ks_group_free_absence(struct absence_record *absence)
{
    free((void *)(uintptr_t)absence->registration.path);
    free(absence);
}

void ks_group_free(struct ks_group *group)
{
    void *entry;
    for (size_t at = 0; (entry = map_next(&group->absent, &at)) != NULL;)
        ks_group_free_absence(entry);
    map_close(&group->absent);
    for (size_t at = 0; (entry = map_next(&group->former, &at)) != NULL;)
        ks_group_free_holder(entry);
    map_close(&group->former);
    for (size_t at = 0; (entry = map_next(&group->members, &at)) != NULL;)
        ks_member_free(entry);
    map_close(&group->members);
    free(group->push);
    free(group);
}

void ks_group_free_holder(struct ks_holder *holder)
{
    free((void *)(uintptr_t)holder->record.path);
    free(holder);
}

err_t ks_group_set_push(struct ks_group *group, struct bytes push)
{
    ks_group_free_push(group);
    group->push = malloc(push.len);
    if (group->push == NULL)
        return E_NO_MEMORY;
    memcpy(group->push, push.data, push.len);
    group->push_len = push.len;
    group->pushing = true;
    return E_OK;
}

void ks_group_free_push(struct ks_group *group)
{
    free(group->push);
    group->push = NULL;
    group->push_len = 0;
    group->pushing = false;
}

const struct ks_member *ks_group_member(const struct ks_group *group, const struct identity *identity)
{
    if (group->members.count == 0)
        return NULL; /* This speeds up an import of branches, which looks up each one in every group. */
    struct row_key key = member_row_key(group->record.id, identity);
    return map_find(&group->members, row_key_bytes(&key));
}

struct ks_member *ks_group_mutable_member(struct ks_group *group, const struct identity *identity)
{
    return (struct ks_member *)ks_group_member(group, identity);
}

/* host is the name in the subject of a router certificate, or NULL to match the identity instead. */
static bool name_matches(const struct identity *listed, const struct identity *identity,
                         const struct bytes *host)
{
    struct bytes pattern = {listed->data, listed->len};
    if (host != NULL)
        return name_covers(pattern, *host);
    if (listed->type == ID_FQDN && identity->type == ID_FQDN)
        return name_covers(pattern, (struct bytes){identity->data, identity->len});
    return identity_alike(listed, identity);
}

err_t ks_group_list_allows(const struct group_config *config, const struct identity *identity,
                           const struct x509_path *cert, const struct addr *peer)
{
    struct bytes host = {0};
    if (cert != NULL && cert->router_only && !config->router_certificates)
        return E_BAD_ID;
    bool has_host = config->router_certificates && cert != NULL && cert->host_in_subject &&
                    identity->type == ID_DER_ASN1_DN &&
                    subject_host((struct bytes){identity->data, identity->len}, &host);
    if (config->rule_count == 0)
        return config->branches_only ? E_BAD_ID : E_OK;
    bool has_prefixes = false;
    for (size_t i = 0; i < config->rule_count; i++) {
        const struct member_rule *rule = &config->rules[i];
        has_prefixes |= rule->is_prefix;
        if (rule->is_prefix           ? prefix_has(&rule->prefix, peer)
            : member_rule_is_dn(rule) ? cert != NULL && x509_pattern_matches(&rule->dn, &cert->subject)
                                      : name_matches(&rule->identity, identity, has_host ? &host : NULL))
            return E_OK;
    }
    return has_prefixes ? E_NOT_AUTHORIZED : E_BAD_ID;
}

bool ks_group_same_for_members(const struct group_config *a, const struct group_config *b)
{
    return settings_equal(a, b, SETTING_REKEYS) && selectors_equal(a, b);
}

const struct kek_record *ks_group_push_kek(const struct ks_group *group)
{
    const struct group_record *r = &group->record;
    if (r->has_previous_kek && memcmp(r->previous_kek.spi, group->rekey.kek_spi, KEK_SPI_LEN) == 0)
        return &r->previous_kek;
    return &r->kek;
}

bool ks_group_lists(const struct ks_group *group, const struct identity *identity)
{
    const struct row_key key = member_row_key(group->record.id, identity);
    return ks_group_member(group, identity) != NULL || map_find(&group->absent, row_key_bytes(&key)) != NULL;
}

enum kek_ack ks_group_ack_method(const struct ks_group *group, uint32_t cluster_level)
{
    /* The message of a reset does not contain the new KEK. */
    const bool knows_latest = group->rekey.kind != REKEY_RESET && cluster_level >= NEW_KEK_ACK_LEVEL;
    return knows_latest ? group->record.kek.ack : ks_group_push_kek(group)->ack;
}

uint64_t ks_group_pseudotime_ms(const struct group_record *group, uint64_t cluster_now_ms)
{
    return cluster_now_ms > group->pseudotime_base_ms ? cluster_now_ms - group->pseudotime_base_ms : 0;
}

uint32_t ks_group_longest_tek_s(const struct group_record *group)
{
    uint32_t lifetime_s = group->config.tek_lifetime_s;
    for (size_t i = 0; i < group->tek_count; i++)
        lifetime_s = MAX(lifetime_s, group->teks[i].lifetime_s);
    return lifetime_s;
}

uint64_t ks_group_teks_end_ms(const struct group_record *group)
{
    uint64_t end_ms = 0;
    for (size_t i = 0; i < group->tek_count; i++)
        end_ms = MAX(end_ms, tek_end_ms(&group->teks[i]));
    return end_ms;
}

uint64_t ks_group_keys_end_ms(const struct group_record *group)
{
    uint64_t end_ms = group->has_kek ? kek_end_ms(&group->kek) : 0;
    for (size_t i = 0; i < group->tek_count; i++)
        end_ms = MAX(end_ms, tek_end_ms(&group->teks[i]) + (uint64_t)group->config.deactivation_s * 1000);
    return end_ms;
}

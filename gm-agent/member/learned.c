/* learned.c - the stored format is:
 *
 *   "qgmstat1" | group: type, length, identity | time (8) | configured servers | clusters
 *   | ACL: count (2), entries | succession | time mark | FNV-1a checksum (4)
 *
 * The time mark is optional. The succession is present before a time mark, and after a restore or recovery:
 * lineage | checksum of the signing key (4) | count (1), replaced cluster IDs */
#include "gm-agent/member/learned.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

_Static_assert((int)GM_SERVER_MAX <= (int)SERVER_LIST_MAX, "configured servers are stored as a server list");

static const uint8_t magic[8] = {'q', 'g', 'm', 's', 't', 'a', 't', '1'};

static void list_configured(const struct gm_addresses *addresses, struct server_list *out)
{
    *out = (struct server_list){.count = addresses->config->server_count};
    for (size_t i = 0; i < out->count; i++) {
        out->servers[i].gdoi = addresses->servers[i];
        snprintf(out->servers[i].name, sizeof(out->servers[i].name), "%s",
                 addresses->config->server_hosts[i]);
    }
}

static bool overlap(const struct server_list *a, const struct server_list *b)
{
    for (size_t i = 0; i < a->count; i++)
        if (server_list_has(b, &a->servers[i].gdoi))
            return true;
    return false;
}

bool learned_set_cluster(struct learned *learned, const struct gm_addresses *addresses,
                         const struct server_list *list)
{
    struct server_list configured, clusters[LEARNED_CLUSTER_MAX] = {*list};
    size_t count = 1;
    bool changed = false;
    if (list->count == 0)
        return false;
    /* Failing over to another cluster must not remove the exemptions that the first needs to recover. */
    list_configured(addresses, &configured);
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX && count < LEARNED_CLUSTER_MAX; i++)
        if (!overlap(&learned->clusters[i], list) && overlap(&learned->clusters[i], &configured))
            clusters[count++] = learned->clusters[i];
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX; i++)
        changed = changed || !server_list_equal(&clusters[i], &learned->clusters[i]);
    memcpy(learned->clusters, clusters, sizeof(clusters));
    return changed;
}

void learned_complete_list(const struct learned *learned, const struct gm_addresses *addresses,
                           struct server_list *list)
{
    const struct server_list *known = &learned->clusters[0];
    struct server_list configured;
    list_configured(addresses, &configured);
    if (list->count == 0 || (!overlap(known, list) && overlap(known, &configured)))
        return;
    for (size_t i = 0; i < known->count && list->count < SERVER_LIST_MAX; i++)
        if (known->servers[i].gdoi.addr.family != 0 && !server_list_has(list, &known->servers[i].gdoi))
            list->servers[list->count++] = known->servers[i];
}

struct server_tags learned_server_tags(const struct learned *learned, const struct gm_addresses *addresses)
{
    const struct gm_config *config = addresses->config;
    struct server_tags tags = {0};
    struct server_list configured;
    list_configured(addresses, &configured);
    server_tags_add_list(&tags, &configured, config->local.addr.family);
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX && config->learn_servers && config->state_file[0] != '\0'; i++)
        server_tags_add_list(&tags, &learned->clusters[i], config->local.addr.family);
    return tags;
}

static uint32_t checksum(struct bytes data)
{
    uint32_t sum = 0x811c9dc5;
    for (size_t i = 0; i < data.len; i++)
        sum = (sum ^ data.data[i]) * 0x01000193;
    return sum;
}

static uint32_t signing_key_sum(const struct group_policy *policy)
{
    const struct kek *kek = &policy->kek;
    return policy->has_kek && kek->public_len != 0
               ? checksum((struct bytes){kek->public_key, kek->public_len})
               : 0;
}

static bool is_replaced_id(const struct learned *learned, const uint8_t cluster_id[LINEAGE_ID_LEN])
{
    for (size_t i = 0; i < learned->replaced_count; i++)
        if (memcmp(learned->replaced[i], cluster_id, LINEAGE_ID_LEN) == 0)
            return true;
    return false;
}

bool learned_is_replaced(const struct learned *learned, const struct group_policy *policy)
{
    if (lineage_is_known(&policy->lineage))
        return is_replaced_id(learned, policy->lineage.id);
    return learned->signing_key_sum != 0 && learned->signing_key_sum == signing_key_sum(policy);
}

bool learned_set_lineage(struct learned *learned, const struct group_policy *policy)
{
    const struct lineage *lineage = &policy->lineage;
    if (lineage->predecessor_count != 0 && learned->signing_key_sum == 0)
        learned->signing_key_sum = signing_key_sum(policy);
    for (size_t i = lineage->predecessor_count; i-- > 0;) {
        if (is_replaced_id(learned, lineage->predecessors[i]))
            continue;
        if (learned->replaced_count == LEARNED_REPLACED_MAX)
            memmove(learned->replaced[0], learned->replaced[1], --learned->replaced_count * LINEAGE_ID_LEN);
        memcpy(learned->replaced[learned->replaced_count++], lineage->predecessors[i], LINEAGE_ID_LEN);
    }
    if (lineage->predecessor_count == 0 || memcmp(learned->successor.id, lineage->id, LINEAGE_ID_LEN) == 0 ||
        lineage_supersedes(&learned->successor, lineage))
        return false;
    learned->successor = *lineage;
    return true;
}

static void append_server(struct gm_addresses *addresses, const struct listed_server *server)
{
    size_t at = addresses->server_count;
    if (at == GM_SERVER_MAX || server->gdoi.addr.family != addresses->local.addr.family)
        return;
    for (size_t i = 0; i < at; i++)
        if (endpoint_equal(&addresses->servers[i], &server->gdoi))
            return;
    addresses->servers[at] = server->gdoi;
    if (server->name[0] == '\0' ||
        identity_from_text(&addresses->server_names[at], ID_FQDN, server->name) != E_OK)
        addresses->server_names[at] = (struct identity){0};
    addresses->server_count++;
}

void learned_extend_servers(const struct learned *learned, struct gm_addresses *addresses)
{
    addresses->server_count = addresses->config->server_count;
    for (size_t c = 0; c < LEARNED_CLUSTER_MAX && addresses->config->learn_servers; c++)
        for (size_t i = 0; i < learned->clusters[c].count; i++)
            append_server(addresses, &learned->clusters[c].servers[i]);
}

bool learned_is_former_port(const struct learned *learned, const struct gm_config *config,
                            const struct endpoint *server)
{
    bool has_host = false;
    for (size_t c = 0; c < LEARNED_CLUSTER_MAX && config->learn_servers; c++) {
        const struct server_list *list = &learned->clusters[c];
        if (server_list_has(list, server))
            return false;
        for (size_t i = 0; i < list->count; i++)
            has_host |= addr_equal(&list->servers[i].gdoi.addr, &server->addr);
    }
    return has_host;
}

uint64_t learned_time_s(const struct learned *learned, const struct gm_config *config, uint64_t now_s)
{
    struct x509_facts own;
    /* The stored time may be wrong, so it replaces only a clock that predates the member's certificate. */
    bool unset = now_s < learned->server_time_s && config->own != NULL &&
                 x509_look(x509_own_cert(config->own, 0), &own) == E_OK && now_s < own.not_before_s;
    return unset ? learned->server_time_s : now_s;
}

static void write_succession(struct writer *w, const struct learned *learned)
{
    lineage_write(w, &learned->successor);
    write_u32(w, learned->signing_key_sum);
    write_u8(w, (uint8_t)learned->replaced_count);
    for (size_t i = 0; i < learned->replaced_count; i++)
        write_bytes(w, BYTES_OF(learned->replaced[i]));
}

static void read_succession(struct reader *r, struct learned *out)
{
    lineage_read(r, &out->successor);
    out->signing_key_sum = read_u32(r);
    size_t count = read_u8(r);
    reader_require(r, (count != 0 || reader_left(r) > sizeof(uint32_t)) && count <= LEARNED_REPLACED_MAX);
    while (out->replaced_count < count && r->err == E_OK)
        read_into(r, out->replaced[out->replaced_count++], LINEAGE_ID_LEN);
}

void learned_encode(struct writer *w, const struct learned *learned, const struct gm_addresses *addresses)
{
    const struct gm_config *config = addresses->config;
    struct server_list configured;
    list_configured(addresses, &configured);
    write_bytes(w, BYTES_OF(magic));
    write_u8(w, config->group.type);
    write_u8(w, config->group.len);
    write_bytes(w, (struct bytes){config->group.data, config->group.len});
    write_u64(w, learned->server_time_s);
    server_list_write(w, &configured);
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX; i++)
        server_list_write(w, &learned->clusters[i]);
    selector_list_write(w, learned->acl, learned->acl_count);
    if (learned->replaced_count != 0 || learned->time.clock.set)
        write_succession(w, learned);
    if (learned->time.clock.set)
        time_mark_write(w, &learned->time);
    write_u32(w, checksum(writer_bytes(w)));
}

/* Resolves configured names from the list. Returns true if the list has any of the configured servers. */
static bool restore_addresses(struct gm_addresses *addresses, const struct server_list *list)
{
    bool found = false;
    for (size_t at = 0; at < addresses->config->server_count; at++) {
        struct endpoint *server = &addresses->servers[at];
        for (size_t i = 0; i < list->count && !gm_addresses_knows_server(addresses, at); i++) {
            const struct listed_server *stored = &list->servers[i];
            if (strcasecmp(stored->name, addresses->config->server_hosts[at]) == 0 &&
                stored->gdoi.addr.family == server->addr.family && stored->gdoi.port == server->port)
                *server = stored->gdoi;
        }
        found = found || server_list_has(list, server);
    }
    return found;
}

static err_t decode(struct learned *out, struct gm_addresses *addresses, struct bytes data)
{
    const struct gm_config *config = addresses->config;
    struct server_list configured;
    struct reader r = reader_over(data);
    reader_require(&r, bytes_equal(read_bytes(&r, sizeof(magic)), BYTES_OF(magic)));
    uint8_t group_type = read_u8(&r);
    struct bytes group = read_bytes(&r, read_u8(&r));
    out->server_time_s = read_u64(&r);
    server_list_read(&r, &configured);
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX; i++)
        server_list_read(&r, &out->clusters[i]);
    out->acl_count = selector_list_read(&r, out->acl, POLICY_SELECTOR_MAX);
    if (reader_left(&r) > sizeof(uint32_t))
        read_succession(&r, out);
    if (reader_left(&r) > sizeof(uint32_t))
        time_mark_read(&r, &out->time);
    uint32_t sum = read_u32(&r);
    if (reader_end(&r) != E_OK || sum != checksum(bytes_slice(data, 0, data.len - sizeof(sum))))
        return E_CORRUPT;
    if (group_type != config->group.type ||
        !bytes_equal(group, (struct bytes){config->group.data, config->group.len}))
        return E_STALE;
    bool related = restore_addresses(addresses, &configured);
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX; i++)
        related |= restore_addresses(addresses, &out->clusters[i]);
    return related ? E_OK : E_STALE;
}

err_t learned_decode(struct learned *out, struct gm_addresses *addresses, struct bytes data)
{
    memset(out, 0, sizeof(*out));
    err_t err = decode(out, addresses, data);
    if (err == E_OK)
        learned_extend_servers(out, addresses);
    else
        memset(out, 0, sizeof(*out));
    return err;
}

void learned_decode_stale_acl(struct learned *out, struct gm_addresses *addresses, struct bytes data)
{
    struct learned stored = {0};
    if (decode(&stored, addresses, data) != E_STALE)
        return;
    memcpy(out->acl, stored.acl, sizeof(out->acl));
    out->acl_count = stored.acl_count;
}

/* guard_table.c - reads sets and counters of guard tables from the kernel. */
#include "gm-agent/datapath/guard/guard_table.h"

#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/host/nft_table.h"

void guard_table_name(const struct gm_datapath_config *config, char out[NFT_NAME_MAX])
{
    snprintf(out, NFT_NAME_MAX, "quorate_%s_guard", config->tun);
}

/* nft(8) ignores the final space when it reads a saved ruleset. It then creates a table of its own, which ends
 * with it, instead of failing on the agent's and leaving the router without its firewall. */
void guard_table_owned_name(const struct gm_datapath_config *config, const char *purpose,
                            char out[NFT_NAME_MAX])
{
    snprintf(out, NFT_NAME_MAX, "quorate_%s_%.6s ", config->tun, purpose);
}

const char *guard_table_counter(unsigned reason)
{
    static const char *const names[GUARD_DROP_COUNT] = {
        [GUARD_DROP_CLOSED] = "drop_closed",     [GUARD_DROP_ROUTE] = "drop_route",
        [GUARD_DROP_NAT] = "drop_nat",           [GUARD_DROP_SOURCE] = "drop_source",
        [GUARD_DROP_QUOTED] = "drop_quoted",     [GUARD_DROP_INBOUND] = "drop_inbound",
        [GUARD_DROP_REGISTER] = "drop_register",
    };
    return names[reason];
}

void guard_table_begin(struct nft_batch *b, bool ipv6, bool recreate)
{
    nft_table_use(b, ipv6 ? NFPROTO_IPV6 : NFPROTO_IPV4, b->table);
    if (recreate)
        nft_table_remove(b, b->family, b->table);
}

struct key_reader {
    guard_key_fn take;
    void *context;
};

static bool on_elements(const struct nlmsghdr *message, void *context)
{
    const struct key_reader *reader = context;
    const struct nlattr *list = nft_attribute(message, NFTA_SET_ELEM_LIST_ELEMENTS), *element;
    if (list == NULL)
        return true;
    mnl_attr_for_each_nested(element, list)
    {
        const struct nlattr *key =
            netlink_nested(netlink_nested(element, NFTA_SET_ELEM_KEY), NFTA_DATA_VALUE);
        struct reader expiry = reader_over(netlink_bytes(netlink_nested(element, NFTA_SET_ELEM_EXPIRATION)));
        reader->take(netlink_bytes(key), read_u64(&expiry), reader->context);
    }
    return true;
}

static err_t read_set(struct netlink_socket *nft, uint8_t family, const char *table, const char *set,
                      struct key_reader *reader)
{
    return nft_dump(nft, (struct nft_query){NFT_MSG_GETSETELEM, family, table, set}, on_elements, NULL,
                    reader);
}

err_t guard_table_read_keys(struct netlink_socket *nft, const char *table, const char *set, guard_key_fn take,
                            void *context)
{
    const err_t err = read_set(nft, NFPROTO_IPV4, table, set, &(struct key_reader){take, context});
    const err_t err6 = read_set(nft, NFPROTO_IPV6, table, set, &(struct key_reader){take, context});
    if (err != E_OK && err != E_NOT_FOUND)
        return err;
    return err6 == E_NOT_FOUND ? E_OK : err6;
}

struct name_reader {
    guard_name_fn take;
    void *context;
};

static void on_name(struct bytes key, uint64_t expires_ms, void *context)
{
    struct name_reader *reader = context;
    char name[GM_DEVICE_MAX] = "";
    (void)expires_ms;
    if (key.len == sizeof(name)) {
        memcpy(name, key.data, sizeof(name) - 1);
        reader->take(name, reader->context);
    }
}

err_t guard_table_read_set(struct netlink_socket *nft, uint8_t family, const char *table, const char *set,
                           guard_name_fn take, void *context)
{
    struct name_reader names = {.take = take, .context = context};
    return read_set(nft, family, table, set, &(struct key_reader){on_name, &names});
}

struct table_list {
    char names[GM_INSTANCE_MAX][NFT_NAME_MAX];
    size_t count;
};

/* Every guard table has exactly one counter of this name. */
static bool on_table(const struct nlmsghdr *message, void *context)
{
    struct table_list *list = context;
    struct nft_counter counter;
    if (nft_parse_counter(&counter, message) == E_OK && list->count < GM_INSTANCE_MAX &&
        strncmp(counter.table, "quorate_", strlen("quorate_")) == 0 &&
        strcmp(counter.name, guard_table_counter(GUARD_DROP_CLOSED)) == 0)
        memcpy(list->names[list->count++], counter.table, NFT_NAME_MAX);
    return true;
}

static void forget_tables(void *context)
{
    ((struct table_list *)context)->count = 0;
}

static void on_peer(const char *name, void *context)
{
    struct topology_peers *peers = context;
    if (peers->count < TOPOLOGY_PEER_MAX)
        memcpy(peers->names[peers->count++], name, GM_DEVICE_MAX);
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(left, right);
}

err_t guard_table_read_peers(struct netlink_socket *nft, const struct gm_datapath_config *config,
                             struct topology_peers *out)
{
    struct table_list list = {0};
    char own[NFT_NAME_MAX];
    guard_table_name(config, own);
    out->count = 0;
    err_t err = nft_dump(nft, (struct nft_query){NFT_MSG_GETOBJ, .family = NFPROTO_IPV4}, on_table,
                         forget_tables, &list);
    for (size_t i = 0; i < list.count && (err == E_OK || err == E_NOT_FOUND); i++)
        if (strcmp(list.names[i], own) != 0)
            err = guard_table_read_set(nft, NFPROTO_IPV4, list.names[i], GUARD_SET_INSIDE, on_peer, out);
    qsort(out->names, out->count, sizeof(out->names[0]), compare_names);
    return err == E_NOT_FOUND ? E_OK : err;
}

static bool on_chain(const struct nlmsghdr *message, void *context)
{
    if (strcmp(netlink_text(nft_attribute(message, NFTA_CHAIN_TYPE)), "nat") == 0)
        *(bool *)context = true;
    return true;
}

bool guard_table_finds_nat(struct netlink_socket *nft)
{
    bool found = false;
    return nft_dump(nft, (struct nft_query){.type = NFT_MSG_GETCHAIN}, on_chain, NULL, &found) != E_OK ||
           found;
}

struct agent_search {
    char own[NFT_NAME_MAX]; /* The prefix of this instance's tables. */
    bool found;
};

static bool on_any_table(const struct nlmsghdr *message, void *context)
{
    struct agent_search *search = context;
    const char *name = nft_table_of(message);
    search->found = strstr(name, NFT_TABLE_PREFIX) == name && strstr(name, search->own) != name &&
                    name[strlen(name) - 1] == ' ';
    return !search->found;
}

bool guard_table_finds_other_agent(const struct gm_datapath_config *config)
{
    struct agent_search search = {0};
    snprintf(search.own, sizeof(search.own), NFT_TABLE_PREFIX "%s_", config->tun);
    return nft_dump(NULL, (struct nft_query){.type = NFT_MSG_GETTABLE}, on_any_table, NULL, &search) !=
               E_OK ||
           search.found;
}

static void on_blocked(const char *name, void *context)
{
    char *list = context, listed[GUARD_INTERFACES_MAX + 2], item[GM_DEVICE_MAX + 2];
    const size_t len = strlen(list);
    snprintf(listed, sizeof(listed), " %s,", list);
    snprintf(item, sizeof(item), " %s,", name);
    if (strstr(listed, item) == NULL && len + sizeof(item) <= GUARD_INTERFACES_MAX)
        snprintf(list + len, sizeof(item), "%s%s", len != 0 ? ", " : "", name);
}

static void read_names(struct netlink_socket *nft, const char *table, const char *set, char *out)
{
    /* The drops are counted elsewhere; a failure only leaves their interface unnamed. */
    IGNORE(guard_table_read_keys(nft, table, set, on_name,
                                 &(struct name_reader){.take = on_blocked, .context = out}));
}

void guard_table_read_interfaces(struct netlink_socket *nft, const char *table, struct guard_drops *out)
{
    out->interface[0] = out->inbound_interface[0] = '\0';
    read_names(nft, table, GUARD_SET_BLOCKED, out->interface);
    read_names(nft, table, GUARD_SET_REFUSED, out->inbound_interface);
}

err_t guard_table_send(struct netlink_socket *nft, struct nft_batch *b)
{
    struct bytes batch;
    uint32_t last_seq;
    err_t err = nft_batch_finish(b, &batch, &last_seq);
    return err == E_OK ? netlink_socket_batch(nft, batch, last_seq) : err;
}

err_t guard_table_delete(struct netlink_socket *nft, const char *table)
{
    static const uint8_t families[] = {NFPROTO_IPV4, NFPROTO_IPV6};
    _Alignas(struct nlmsghdr) uint8_t buffer[NFT_BATCH_MIN + NFT_MESSAGE_MAX];
    for (size_t i = 0; i < ARRAY_LEN(families); i++) {
        struct nft_batch b;
        nft_batch_begin(&b, buffer, sizeof(buffer), netlink_socket_next_seq(nft));
        nft_table_remove(&b, families[i], table);
        if (guard_table_send(nft, &b) == E_PERMISSION)
            return E_PERMISSION;
    }
    return E_OK;
}

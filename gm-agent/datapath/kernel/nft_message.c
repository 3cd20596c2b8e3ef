/* nft_message.c - nftables messages by libnftnl, in one buffer. */
#include "gm-agent/datapath/kernel/nft_message.h"

#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <libnftnl/chain.h>
#include <libnftnl/common.h>
#include <libnftnl/rule.h>
#include <libnftnl/udata.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/host/digest.h"
#include "gm-agent/host/nft_table.h"

void nft_batch_begin(struct nft_batch *b, uint8_t *data, size_t cap, uint32_t seq)
{
    memset(b, 0, sizeof(*b));
    b->data = data;
    b->cap = cap;
    b->seq = seq;
    if (cap < NFT_BATCH_MIN) {
        b->err = E_FULL;
        return;
    }
    memset(data, 0, NFT_MESSAGE_MAX);
    struct nlmsghdr *message = nftnl_batch_begin((char *)data, b->seq++);
    b->len = message->nlmsg_len;
}

/* A message at the end of the batch; NULL after an error. libnftnl does not check for room: there is always
 * NFT_MESSAGE_MAX of it. */
static struct nlmsghdr *begin(struct nft_batch *b, uint16_t type, uint16_t flags)
{
    if (b->err == E_OK && b->cap - b->len < NFT_BATCH_MIN)
        b->err = E_FULL;
    if (b->err != E_OK)
        return NULL;
    memset(b->data + b->len, 0, NFT_MESSAGE_MAX);
    b->last_seq = b->seq++;
    b->last_at = b->len;
    return nftnl_nlmsg_build_hdr((char *)b->data + b->len, type, b->family, flags, b->last_seq);
}

static void end(struct nft_batch *b, const struct nlmsghdr *message)
{
    b->len += message != NULL ? MNL_ALIGN(message->nlmsg_len) : 0;
}

err_t nft_batch_end(struct nft_batch *b)
{
    if (b->rule != NULL) {
        nftnl_rule_free(b->rule);
        b->rule = NULL;
    }
    if (b->err != E_OK)
        return b->err;
    if (b->last_seq != 0) {
        struct nlmsghdr *last = (struct nlmsghdr *)(b->data + b->last_at);
        last->nlmsg_flags |= NLM_F_ACK;
    }
    memset(b->data + b->len, 0, NFT_MESSAGE_MAX);
    end(b, nftnl_batch_end((char *)b->data + b->len, b->seq++));
    return E_OK;
}

err_t nft_batch_finish(struct nft_batch *b, struct bytes *out, uint32_t *last_seq)
{
    err_t err = nft_batch_end(b);
    *out = (struct bytes){b->data, b->len};
    *last_seq = b->last_seq;
    return err;
}

void nft_table_use(struct nft_batch *b, uint8_t family, const char *name)
{
    b->family = family;
    b->table = name;
}

/* These two attributes have the same numbers in all messages that use this function. name may be NULL. */
static struct nlmsghdr *begin_named(struct nft_batch *b, uint16_t type, uint16_t flags, const char *name)
{
    struct nlmsghdr *message = begin(b, type, flags);
    if (message != NULL)
        mnl_attr_put_strz(message, NFTA_SET_TABLE, b->table);
    if (message != NULL && name != NULL)
        mnl_attr_put_strz(message, NFTA_SET_NAME, name);
    return message;
}

void nft_table_new(struct nft_batch *b)
{
    end(b, begin_named(b, NFT_MSG_NEWTABLE, NLM_F_CREATE, NULL));
}

void nft_table_own(struct nft_batch *b)
{
    struct nlmsghdr *message = begin_named(b, NFT_MSG_NEWTABLE, NLM_F_CREATE, NULL);
    if (message != NULL)
        mnl_attr_put_u32(message, NFTA_TABLE_FLAGS, htonl(NFT_TABLE_F_OWNER));
    end(b, message);
}

void nft_table_delete(struct nft_batch *b)
{
    end(b, begin_named(b, NFT_MSG_DELTABLE, 0, NULL));
}

void nft_table_remove(struct nft_batch *b, uint8_t family, const char *name)
{
    nft_table_use(b, family, name);
    nft_table_new(b); /* a table that is not there cannot be deleted */
    nft_table_delete(b);
}

void nft_chain_new(struct nft_batch *b, const char *name, const struct nft_hook *hook)
{
    struct nlmsghdr *message = begin(b, NFT_MSG_NEWCHAIN, NLM_F_CREATE);
    if (message == NULL)
        return;
    b->chains = digest_add(b->chains, name, strlen(name) + 1);
    struct nftnl_chain *chain = nftnl_chain_alloc();
    if (chain == NULL) {
        b->err = E_NO_MEMORY;
        return;
    }
    int failed = nftnl_chain_set_str(chain, NFTNL_CHAIN_TABLE, b->table) |
                 nftnl_chain_set_str(chain, NFTNL_CHAIN_NAME, name);
    if (hook != NULL) {
        failed |= nftnl_chain_set_str(chain, NFTNL_CHAIN_TYPE, hook->type);
        nftnl_chain_set_u32(chain, NFTNL_CHAIN_HOOKNUM, hook->hook);
        nftnl_chain_set_s32(chain, NFTNL_CHAIN_PRIO, hook->priority);
        if (hook->device != NULL)
            failed |= nftnl_chain_set_str(chain, NFTNL_CHAIN_DEV, hook->device);
    }
    if (failed != 0) {
        b->err = E_NO_MEMORY;
    } else {
        nftnl_chain_nlmsg_build_payload(message, chain);
        end(b, message);
    }
    nftnl_chain_free(chain);
}

void nft_rules_flush(struct nft_batch *b)
{
    end(b, begin_named(b, NFT_MSG_DELRULE, 0, NULL));
}

void nft_counter_new(struct nft_batch *b, const char *name)
{
    struct nlmsghdr *message = begin_named(b, NFT_MSG_NEWOBJ, NLM_F_CREATE, name);
    if (message == NULL)
        return;
    mnl_attr_put_u32(message, NFTA_OBJ_TYPE, htonl(NFT_OBJECT_COUNTER));
    struct nlattr *data = mnl_attr_nest_start(message, NFTA_OBJ_DATA);
    mnl_attr_nest_end(message, data);
    end(b, message);
}

/* An upgrade compares these messages with those of the previous release, so the attributes keep their order. */
void nft_set_new(struct nft_batch *b, const struct nft_set *set)
{
    const uint32_t flags = set->flags | (set->data_len != 0 ? NFT_SET_MAP : 0) |
                           (set->timeout_ms != 0 ? NFT_SET_TIMEOUT | NFT_SET_EVAL : 0);
    struct nlmsghdr *message = begin_named(b, NFT_MSG_NEWSET, NLM_F_CREATE, set->name);
    if (message == NULL)
        return;
    mnl_attr_put_u32(message, NFTA_SET_KEY_TYPE, htonl(set->key_type));
    mnl_attr_put_u32(message, NFTA_SET_KEY_LEN, htonl(set->key_len));
    mnl_attr_put_u32(message, NFTA_SET_ID, htonl(set->id));
    if (set->key_type == NFT_TYPE_IFNAME) { /* nft(8) needs the byte order of names to list them. */
        const uint32_t host_order = 1;
        uint8_t userdata[2 + sizeof(host_order)] = {NFTNL_UDATA_SET_KEYBYTEORDER, sizeof(host_order)};
        memcpy(userdata + 2, &host_order, sizeof(host_order));
        mnl_attr_put(message, NFTA_SET_USERDATA, sizeof(userdata), userdata);
    }
    if (flags != 0)
        mnl_attr_put_u32(message, NFTA_SET_FLAGS, htonl(flags));
    if (set->data_len != 0) {
        mnl_attr_put_u32(message, NFTA_SET_DATA_TYPE, htonl(set->data_type));
        mnl_attr_put_u32(message, NFTA_SET_DATA_LEN, htonl(set->data_len));
    }
    if (set->timeout_ms != 0)
        mnl_attr_put_u64(message, NFTA_SET_TIMEOUT, htobe64(set->timeout_ms));
    if (set->size != 0) {
        struct nlattr *desc = mnl_attr_nest_start(message, NFTA_SET_DESC);
        mnl_attr_put_u32(message, NFTA_SET_DESC_SIZE, htonl(set->size));
        mnl_attr_nest_end(message, desc);
    }
    end(b, message);
}

enum { IFNAME_LEN = 16 };

uint32_t nft_address_type(const struct nft_batch *b)
{
    return b->family == NFPROTO_IPV6 ? NFT_TYPE_IPV6 : NFT_TYPE_IPV4;
}

void nft_name_set_new(struct nft_batch *b, const char *name, uint32_t timeout_ms)
{
    nft_set_new(b, &(struct nft_set){name, b->seq, NFT_TYPE_IFNAME, IFNAME_LEN,
                                     .size = timeout_ms != 0 ? NFT_SET_SIZE : 0, .timeout_ms = timeout_ms});
}

void nft_flowtable_new(struct nft_batch *b, const char *name)
{
    struct nlmsghdr *message = begin_named(b, NFT_MSG_NEWFLOWTABLE, NLM_F_CREATE, name);
    if (message == NULL)
        return;
    struct nlattr *hook = mnl_attr_nest_start(message, NFTA_FLOWTABLE_HOOK);
    mnl_attr_put_u32(message, NFTA_FLOWTABLE_HOOK_NUM, htonl(NF_NETDEV_INGRESS));
    mnl_attr_put_u32(message, NFTA_FLOWTABLE_HOOK_PRIORITY, 0);
    mnl_attr_nest_end(message, hook);
    end(b, message);
}

void nft_set_flush(struct nft_batch *b, const char *name)
{
    end(b, begin_named(b, NFT_MSG_DELSETELEM, 0, name));
}

static void add_keys(struct nft_batch *b, const char *name, uint32_t id, struct nft_keys keys)
{
    if (keys.count > NFT_SET_ELEM_MAX)
        b->err = E_LIMIT;
    struct nlmsghdr *message =
        keys.count != 0 ? begin_named(b, NFT_MSG_NEWSETELEM, NLM_F_CREATE, name) : NULL;
    if (message == NULL)
        return;
    mnl_attr_put_u32(message, NFTA_SET_ELEM_LIST_SET_ID, htonl(id));
    struct nlattr *list = mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS);
    for (size_t i = 0; i < keys.count; i++) {
        struct nlattr *element = mnl_attr_nest_start(message, NFTA_LIST_ELEM);
        struct nlattr *key = mnl_attr_nest_start(message, NFTA_SET_ELEM_KEY);
        mnl_attr_put(message, NFTA_DATA_VALUE, keys.len, keys.first + i * keys.stride);
        mnl_attr_nest_end(message, key);
        if (keys.timeouts_ms != NULL)
            mnl_attr_put_u64(message, NFTA_SET_ELEM_TIMEOUT, htobe64(keys.timeouts_ms[i]));
        mnl_attr_nest_end(message, element);
    }
    mnl_attr_nest_end(message, list);
    end(b, message);
}

uint32_t nft_anonymous_set_new(struct nft_batch *b, uint32_t key_type, struct nft_keys keys)
{
    const uint32_t id = ~b->seq; /* Unlike those of the named sets. */
    nft_set_new(b, &(struct nft_set){NFT_ANONYMOUS_SET, id, key_type, (uint32_t)keys.len,
                                     .size = (uint32_t)keys.count,
                                     .flags = NFT_SET_ANONYMOUS | NFT_SET_CONSTANT});
    for (size_t left = keys.count; left != 0; left -= keys.count, keys.first += keys.count * keys.stride) {
        keys.count = left < NFT_SET_ELEM_MAX ? left : NFT_SET_ELEM_MAX;
        add_keys(b, NFT_ANONYMOUS_SET, id, keys);
    }
    return id;
}

void nft_set_add(struct nft_batch *b, const char *name, const uint32_t *keys, size_t count)
{
    nft_set_add_expiring(b, name, keys, NULL, count);
}

void nft_set_add_expiring(struct nft_batch *b, const char *name, const uint32_t *keys, const uint64_t *timeouts_ms,
                          size_t count)
{
    add_keys(b, name, 0, (struct nft_keys){(const uint8_t *)keys, sizeof(*keys), sizeof(*keys), count, timeouts_ms});
}

void nft_set_add_key(struct nft_batch *b, const char *name, struct bytes key)
{
    add_keys(b, name, 0, (struct nft_keys){key.data, key.len, .count = 1});
}

void nft_set_add_name(struct nft_batch *b, const char *name, const char *device)
{
    uint8_t padded[IFNAME_LEN] = {0};
    memcpy(padded, device, strnlen(device, sizeof(padded) - 1));
    nft_set_add_key(b, name, BYTES_OF(padded));
}

void nft_rule_begin(struct nft_batch *b, const char *chain)
{
    if (b->err != E_OK)
        return;
    b->rule = nftnl_rule_alloc();
    if (b->rule == NULL || nftnl_rule_set_str(b->rule, NFTNL_RULE_TABLE, b->table) != 0 ||
        nftnl_rule_set_str(b->rule, NFTNL_RULE_CHAIN, chain) != 0)
        b->err = E_NO_MEMORY;
}

void nft_rule_end(struct nft_batch *b)
{
    struct nlmsghdr *message = begin(b, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND);
    if (message == NULL)
        return;
    nftnl_rule_nlmsg_build_payload(message, b->rule);
    end(b, message);
    nftnl_rule_free(b->rule);
    b->rule = NULL;
}

void nft_rule_finish(struct nft_batch *b, int verdict, const char *target)
{
    nft_verdict(b, verdict, target);
    nft_rule_end(b);
}

void nft_rule_always(struct nft_batch *b, const char *chain, int verdict, const char *target)
{
    nft_rule_begin(b, chain);
    nft_rule_finish(b, verdict, target);
}

err_t nft_check_message(const struct nlmsghdr *message, uint16_t type)
{
    if (message->nlmsg_type != ((NFNL_SUBSYS_NFTABLES << 8) | type))
        return E_UNEXPECTED;
    if (message->nlmsg_len < NLMSG_HDRLEN + sizeof(struct nfgenmsg))
        return E_TRUNCATED;
    if (message->nlmsg_len % NLMSG_ALIGNTO != 0)
        return E_BAD_LENGTH;
    return E_OK;
}

void nft_read_counter(const struct nlattr *nest, uint64_t *packets, uint64_t *octets)
{
    struct reader r = reader_over(netlink_bytes(netlink_nested(nest, NFTA_COUNTER_PACKETS)));
    *packets = read_u64(&r);
    r = reader_over(netlink_bytes(netlink_nested(nest, NFTA_COUNTER_BYTES)));
    *octets = read_u64(&r);
}

err_t nft_parse_counter(struct nft_counter *out, const struct nlmsghdr *message)
{
    memset(out, 0, sizeof(*out));
    err_t err = nft_check_message(message, NFT_MSG_NEWOBJ);
    if (err != E_OK)
        return err;
    snprintf(out->table, sizeof(out->table), "%s", nft_table_of(message));
    snprintf(out->name, sizeof(out->name), "%s", netlink_text(nft_attribute(message, NFTA_OBJ_NAME)));
    nft_read_counter(nft_attribute(message, NFTA_OBJ_DATA), &out->packets, &out->octets);
    return ntohl(netlink_u32(nft_attribute(message, NFTA_OBJ_TYPE))) == NFT_OBJECT_COUNTER ? E_OK
                                                                                           : E_UNEXPECTED;
}

/* nft_digest.c - reads a table from the kernel and reduces it to a digest. */
#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/host/digest.h"
#include "gm-agent/host/nft_table.h"

#define BIT(number) (UINT32_C(1) << (number))

enum { SET_MAX = 1024, ELEMENT_MAX = 16384, ATTRIBUTE_BITS = 32 };

/* Each kind of object, with the attributes that make up its content. */
static const struct kind {
    uint16_t request;
    uint32_t attributes;
} kinds[] = {
    {NFT_MSG_GETTABLE, BIT(NFTA_TABLE_FLAGS)},
    {NFT_MSG_GETCHAIN, BIT(NFTA_CHAIN_NAME) | BIT(NFTA_CHAIN_HOOK) | BIT(NFTA_CHAIN_POLICY) |
                           BIT(NFTA_CHAIN_TYPE) | BIT(NFTA_CHAIN_FLAGS)},
    {NFT_MSG_GETRULE, BIT(NFTA_RULE_CHAIN) | BIT(NFTA_RULE_EXPRESSIONS)},
    {NFT_MSG_GETOBJ, BIT(NFTA_OBJ_NAME) | BIT(NFTA_OBJ_TYPE)},
    {NFT_MSG_GETSET, BIT(NFTA_SET_NAME) | BIT(NFTA_SET_FLAGS) | BIT(NFTA_SET_KEY_LEN) |
                         BIT(NFTA_SET_DATA_LEN) | BIT(NFTA_SET_DESC) | BIT(NFTA_SET_TIMEOUT)},
};

struct reading {
    const char *table;
    const struct kind *kind;
    uint64_t digest; /* Of the current dump. */
    size_t set_count, element_count;
    char sets[SET_MAX][NFT_TABLE_NAME_MAX];
    uint64_t elements[ELEMENT_MAX];
};

const struct nlattr *nft_attribute(const struct nlmsghdr *message, uint16_t type)
{
    return netlink_attribute(message, sizeof(struct nfgenmsg), type);
}

static uint32_t number_of(const struct nlattr *attribute)
{
    return ntohl(netlink_u32(attribute));
}

/* The name is attribute 1 in messages about all kinds of objects. */
const char *nft_table_of(const struct nlmsghdr *message)
{
    return NFNL_MSG_TYPE(message->nlmsg_type) != NFT_MSG_NEWGEN
               ? netlink_text(nft_attribute(message, NFTA_TABLE_NAME))
               : "";
}

bool nft_is_agents(const struct nlmsghdr *message)
{
    return strncasecmp(nft_table_of(message), NFT_TABLE_PREFIX, sizeof(NFT_TABLE_PREFIX) - 1) == 0;
}

struct nlmsghdr *nft_dump_request(uint8_t buffer[NETLINK_REQUEST_MAX], struct nft_query query)
{
    const struct nfgenmsg header = {.nfgen_family = (uint8_t)query.family};
    struct nlmsghdr *request =
        netlink_begin(buffer, NFNL_SUBSYS_NFTABLES << 8 | query.type,
                      query.type == NFT_MSG_GETGEN ? 0 : NLM_F_DUMP, &header, sizeof(header));
    if (query.table != NULL)
        mnl_attr_put_strz(request, NFTA_TABLE_NAME, query.table);
    if (query.set != NULL)
        mnl_attr_put_strz(request, NFTA_SET_ELEM_LIST_SET, query.set);
    return request;
}

err_t nft_dump(struct netlink_socket *nft, struct nft_query query, netlink_dump_fn take,
               void (*restart)(void *context), void *context)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct netlink_socket *own = NULL;
    err_t err = nft != NULL ? E_OK : netlink_socket_open(&own, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = netlink_socket_dump(nft != NULL ? nft : own, nft_dump_request(buffer, query), take, restart,
                                  context);
    netlink_socket_close(own);
    return err;
}

static bool on_generation(const struct nlmsghdr *message, void *context)
{
    *(uint32_t *)context = number_of(nft_attribute(message, NFTA_GEN_ID));
    return true;
}

err_t nft_generation(struct netlink_socket *nft, uint32_t *out)
{
    *out = 0;
    return nft_dump(nft, (struct nft_query){.type = NFT_MSG_GETGEN}, on_generation, NULL, out);
}

struct family_search {
    const char *table;
    uint32_t found;
};

static bool on_table(const struct nlmsghdr *message, void *context)
{
    struct family_search *search = context;
    const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);
    if (strcmp(nft_table_of(message), search->table) == 0 && header->nfgen_family < ATTRIBUTE_BITS)
        search->found |= BIT(header->nfgen_family);
    return true;
}

err_t nft_table_families(struct netlink_socket *nft, const char *name, uint32_t *out)
{
    struct family_search search = {.table = name};
    err_t err = nft_dump(nft, (struct nft_query){.type = NFT_MSG_GETTABLE}, on_table, NULL, &search);
    *out = search.found;
    return err;
}

/* Packets change the data of an anonymous counter, so only its name counts. */
static uint64_t add_expressions(uint64_t digest, const struct nlattr *list)
{
    const struct nlattr *expression, *part;
    mnl_attr_for_each_nested(expression, list)
    {
        mnl_attr_for_each_nested(part, expression)
        {
            digest = digest_add(digest, part, mnl_attr_get_len(part));
            if (mnl_attr_get_type(part) == NFTA_EXPR_NAME && strcmp(netlink_text(part), "counter") == 0)
                break;
        }
    }
    return digest;
}

static void note_set(struct reading *reading, const struct nlmsghdr *message)
{
    const char *name = netlink_text(nft_attribute(message, NFTA_SET_NAME));
    const bool dynamic = (number_of(nft_attribute(message, NFTA_SET_FLAGS)) & NFT_SET_EVAL) != 0;
    if (!dynamic && reading->set_count < SET_MAX && strlen(name) < NFT_TABLE_NAME_MAX)
        memcpy(reading->sets[reading->set_count++], name, strlen(name) + 1);
}

static bool on_object(const struct nlmsghdr *message, void *context)
{
    struct reading *reading = context;
    const struct nlattr *attribute;
    if (strcmp(nft_table_of(message), reading->table) != 0)
        return true;
    if (reading->kind->request == NFT_MSG_GETSET) {
        note_set(reading, message);
        if ((number_of(nft_attribute(message, NFTA_SET_FLAGS)) & NFT_SET_ANONYMOUS) != 0)
            return true; /* It belongs to a rule, not to the layout. */
    }
    mnl_attr_for_each(attribute, message, sizeof(struct nfgenmsg))
    {
        const uint16_t type = mnl_attr_get_type(attribute);
        if (reading->kind->request == NFT_MSG_GETRULE && type == NFTA_RULE_EXPRESSIONS)
            reading->digest = add_expressions(reading->digest, attribute);
        else if (type < ATTRIBUTE_BITS && (reading->kind->attributes & BIT(type)) != 0)
            reading->digest = digest_add(reading->digest, attribute, mnl_attr_get_len(attribute));
    }
    return true;
}

static void forget_objects(void *context)
{
    struct reading *reading = context;
    reading->digest = DIGEST_START;
    reading->set_count = 0;
}

static bool on_elements(const struct nlmsghdr *message, void *context)
{
    struct reading *reading = context;
    const struct nlattr *list = nft_attribute(message, NFTA_SET_ELEM_LIST_ELEMENTS), *element;
    if (list == NULL)
        return true;
    mnl_attr_for_each_nested(element, list)
    {
        if (reading->element_count < ELEMENT_MAX)
            reading->elements[reading->element_count++] =
                digest_add(DIGEST_START, element, mnl_attr_get_len(element));
    }
    return true;
}

static void forget_elements(void *context)
{
    ((struct reading *)context)->element_count = 0;
}

static int compare_digests(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* A hash table that the kernel resizes reports its elements in another order, and may repeat some. */
static err_t add_set(struct netlink_socket *nft, struct reading *reading, uint16_t family, const char *set,
                     uint64_t *digest)
{
    const struct nft_query query = {NFT_MSG_GETSETELEM, family, reading->table, set};
    forget_elements(reading);
    err_t err = nft_dump(nft, query, on_elements, forget_elements, reading);
    qsort(reading->elements, reading->element_count, sizeof(reading->elements[0]), compare_digests);
    *digest = digest_add(*digest, set, strlen(set));
    for (size_t i = 0; i < reading->element_count; i++)
        if (i == 0 || reading->elements[i] != reading->elements[i - 1])
            *digest = digest_add(*digest, &reading->elements[i], sizeof(reading->elements[i]));
    return err;
}

static err_t add_family(struct netlink_socket *nft, struct reading *reading, uint16_t family,
                        struct nft_digest *out)
{
    err_t err = E_OK;
    out->layout = digest_add(out->layout, &family, sizeof(family));
    for (size_t i = 0; i < ARRAY_LEN(kinds) && err == E_OK; i++) {
        const struct nft_query query = {kinds[i].request, family, .table = reading->table};
        reading->kind = &kinds[i];
        forget_objects(reading);
        err = nft_dump(nft, query, on_object, forget_objects, reading);
        uint64_t *digest = kinds[i].request == NFT_MSG_GETRULE ? &out->content : &out->layout;
        *digest = digest_add(*digest, &reading->digest, sizeof(reading->digest));
    }
    for (size_t i = 0; i < reading->set_count && err == E_OK; i++) /* The sets were dumped last. */
        err = add_set(nft, reading, family, reading->sets[i], &out->content);
    return err;
}

err_t nft_table_digest(struct netlink_socket *nft, const char *name, struct nft_digest *out)
{
    uint32_t families;
    *out = (struct nft_digest){DIGEST_START, DIGEST_START};
    err_t err = nft_table_families(nft, name, &families);
    if (err != E_OK || families == 0)
        return err != E_OK ? err : E_NOT_FOUND;
    struct reading *reading = malloc(sizeof(*reading));
    if (reading == NULL)
        return E_NO_MEMORY;
    reading->table = name;
    for (uint16_t family = 0; family < ATTRIBUTE_BITS && err == E_OK; family++)
        if ((families & BIT(family)) != 0)
            err = add_family(nft, reading, family, out);
    free(reading);
    return err;
}

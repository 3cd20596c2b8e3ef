/* firewall_read.c - chains, rules and sets as the kernel has them. */
#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/firewall/firewall_ruleset.h"
#include "gm-agent/host/digest.h"
#include "gm-agent/host/nft_table.h"

/* The kernel resumes a dump at an index. A transaction that is not committed yet can shift the entries without
 * interrupting the dump, so that some arrive twice. count is the number of entries that have been taken. */
static bool is_repeated(struct firewall *f, size_t count, const struct nlmsghdr *message,
                        uint16_t handle_type)
{
    const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);
    const struct nlattr *handle = nft_attribute(message, handle_type);
    const char *table = nft_table_of(message);
    if (handle == NULL || count == ARRAY_LEN(f->identities))
        return false;
    uint64_t identity = digest_add(DIGEST_START, &header->nfgen_family, sizeof(header->nfgen_family));
    identity = digest_add(identity, table, strlen(table) + 1);
    f->identities[count] =
        digest_add(identity, mnl_attr_get_payload(handle), mnl_attr_get_payload_len(handle));
    for (size_t i = 0; i < count; i++)
        if (f->identities[i] == f->identities[count])
            return true;
    return false;
}

static bool take_chain(const struct nlmsghdr *message, void *context)
{
    struct firewall *f = context;
    if (nft_is_agents(message) || is_repeated(f, f->chain_count, message, NFTA_CHAIN_HANDLE))
        return true;
    struct nftnl_chain *chain = nftnl_chain_alloc();
    if (chain == NULL || f->chain_count == FIREWALL_CHAIN_MAX ||
        nftnl_chain_nlmsg_parse(message, chain) < 0) {
        f->full = true;
        if (chain != NULL)
            nftnl_chain_free(chain);
        return true;
    }
    f->chains[f->chain_count++] = chain;
    return true;
}

static bool take_rule(const struct nlmsghdr *message, void *context)
{
    struct firewall *f = context;
    if (nft_is_agents(message) || is_repeated(f, f->rule_count, message, NFTA_RULE_HANDLE))
        return true;
    struct nftnl_rule *rule = nftnl_rule_alloc();
    if (rule == NULL || f->rule_count == FIREWALL_RULE_MAX || nftnl_rule_nlmsg_parse(message, rule) < 0) {
        f->full = true;
        if (rule != NULL)
            nftnl_rule_free(rule);
        return true;
    }
    f->rules[f->rule_count++] = rule;
    return true;
}

static void forget_chains(void *context)
{
    struct firewall *f = context;
    while (f->chain_count > 0)
        nftnl_chain_free(f->chains[--f->chain_count]);
}

static void forget_rules(void *context)
{
    struct firewall *f = context;
    while (f->rule_count > 0)
        nftnl_rule_free(f->rules[--f->rule_count]);
}

err_t firewall_read(const char *vrf, struct firewall **out)
{
    struct firewall *f = calloc(1, sizeof(*f));
    *out = NULL;
    if (f == NULL)
        return E_NO_MEMORY;
    f->vrf = vrf;
    err_t err = nft_dump(NULL, (struct nft_query){.type = NFT_MSG_GETCHAIN}, take_chain, forget_chains, f);
    if (err == E_OK)
        err = nft_dump(NULL, (struct nft_query){.type = NFT_MSG_GETRULE}, take_rule, forget_rules, f);
    if (err == E_OK)
        err = firewall_read_legacy(f);
    if (err == E_OK && f->full)
        err = E_LIMIT;
    if (err != E_OK) {
        firewall_free(f);
        return err;
    }
    *out = f;
    return E_OK;
}

void firewall_free(struct firewall *f)
{
    if (f == NULL)
        return;
    forget_chains(f);
    forget_rules(f);
    while (f->set_count > 0)
        nftnl_set_free(f->sets[--f->set_count].elements);
    free(f);
}

static bool take_elements(const struct nlmsghdr *message, void *context)
{
    struct firewall_set *set = context;
    const bool parsed = nftnl_set_elems_nlmsg_parse(message, set->elements) >= 0;
    set->count += parsed ? 1 + message->nlmsg_len / 64 : FIREWALL_SET_MAX + 1; /* about as many as it has */
    return true;
}

/* The kernel needs quadratic time to dump a set, so the dump of a large one is abandoned with its socket. */
static void read_elements(struct firewall_set *set, struct nft_query query)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct netlink_socket *nft = NULL;
    struct netlink_reply reply = {.take = take_elements, .context = set};
    err_t err = netlink_socket_open(&nft, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = netlink_socket_send(nft, nft_dump_request(buffer, query));
    while (err == E_OK && !reply.done && set->count <= FIREWALL_SET_MAX)
        err = netlink_socket_receive(nft, &reply);
    if (!reply.done || reply.interrupted || reply.verdict != E_OK)
        set->count = FIREWALL_SET_MAX + 1;
    netlink_socket_close(nft);
}

struct nftnl_set *firewall_set(struct firewall *f, struct nftnl_rule *rule, const char *name)
{
    const char *table = nftnl_rule_get_str(rule, NFTNL_RULE_TABLE);
    const uint32_t family = nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY);
    struct firewall_set *set = f->sets;
    for (; set < f->sets + f->set_count; set++)
        if (strcmp(nftnl_set_get_str(set->elements, NFTNL_SET_NAME), name) == 0 &&
            strcmp(nftnl_set_get_str(set->elements, NFTNL_SET_TABLE), table) == 0 &&
            nftnl_set_get_u32(set->elements, NFTNL_SET_FAMILY) == family)
            return set->count <= FIREWALL_SET_MAX ? set->elements : NULL;
    if (f->set_count == FIREWALL_SETS_MAX || (set->elements = nftnl_set_alloc()) == NULL)
        return NULL;
    f->set_count++;
    nftnl_set_set_u32(set->elements, NFTNL_SET_FAMILY, family);
    nftnl_set_set_str(set->elements, NFTNL_SET_TABLE, table);
    nftnl_set_set_str(set->elements, NFTNL_SET_NAME, name);
    read_elements(set, (struct nft_query){NFT_MSG_GETSETELEM, (uint16_t)family, table, name});
    return set->count <= FIREWALL_SET_MAX ? set->elements : NULL;
}

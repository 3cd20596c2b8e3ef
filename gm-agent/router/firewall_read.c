/* firewall_read.c - chains, rules and sets as the kernel has them. */
#include <errno.h>
#include <libmnl/libmnl.h>
#include <libnftnl/common.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/router/firewall_parts.h"

enum { REQUEST_MAX = 512 };

static bool take_chain(const struct nlmsghdr *message, void *context)
{
    struct firewall *f = context;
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

static struct nlmsghdr *dump(struct firewall *f, uint8_t *buffer, uint16_t type, uint16_t family)
{
    memset(buffer, 0, REQUEST_MAX);
    return nftnl_nlmsg_build_hdr((char *)buffer, type, family, NLM_F_DUMP, netlink_socket_next_seq(f->nft));
}

err_t firewall_read(const char *vrf, struct firewall **out)
{
    uint8_t buffer[REQUEST_MAX];
    struct firewall *f = calloc(1, sizeof(*f));
    *out = NULL;
    if (f == NULL)
        return E_NO_MEMORY;
    f->vrf = vrf;
    err_t err = netlink_socket_open(&f->nft, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = netlink_socket_dump(f->nft, dump(f, buffer, NFT_MSG_GETCHAIN, NFPROTO_UNSPEC), take_chain,
                                  forget_chains, f);
    if (err == E_OK)
        err = netlink_socket_dump(f->nft, dump(f, buffer, NFT_MSG_GETRULE, NFPROTO_UNSPEC), take_rule,
                                  forget_rules, f);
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
    netlink_socket_close(f->nft);
    free(f);
}

struct elements {
    struct nftnl_set *set;
    size_t count;
};

static bool take_elements(const struct nlmsghdr *message, void *context)
{
    struct elements *e = context;
    if (e->count <= FIREWALL_SET_MAX && nftnl_set_elems_nlmsg_parse(message, e->set) >= 0)
        e->count += 1 + message->nlmsg_len / 64; /* about as many as it has */
    return true;
}

static void forget_elements(void *context)
{
    struct elements *e = context;
    e->count = FIREWALL_SET_MAX + 1; /* it changes while it is read */
}

struct nftnl_set *firewall_set(struct firewall *f, struct nftnl_rule *rule, const char *name)
{
    uint8_t buffer[REQUEST_MAX];
    struct elements e = {.set = nftnl_set_alloc()};
    if (e.set == NULL)
        return NULL;
    nftnl_set_set_str(e.set, NFTNL_SET_TABLE, nftnl_rule_get_str(rule, NFTNL_RULE_TABLE));
    nftnl_set_set_str(e.set, NFTNL_SET_NAME, name);
    struct nlmsghdr *request =
        dump(f, buffer, NFT_MSG_GETSETELEM, (uint16_t)nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY));
    nftnl_set_nlmsg_build_payload(request, e.set);
    if (netlink_socket_dump(f->nft, request, take_elements, forget_elements, &e) == E_OK &&
        e.count <= FIREWALL_SET_MAX)
        return e.set;
    nftnl_set_free(e.set);
    return NULL;
}

/* firewall_legacy.c - the rules of iptables-legacy, which the kernel keeps beside nftables, are told as rules of nftables, so that one reader
 * follows both. Their tables are called "legacy:filter" and so on. */
/* Before the kernel's own. */
#include <netinet/in.h>
#include <stdio.h>

#include <errno.h>
#include <libnftnl/expr.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter_ipv4/ip_tables.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/firewall/firewall_ruleset.h"

enum {
    TABLES_TEXT_MAX = 128,
    TABLE_OCTETS_MAX = 16 << 20,
    READ_TRIES = 3, /* somebody changes it meanwhile */
};

/* As the kernel gives it: entries one behind the other, and chains by where they begin. */
struct legacy {
    struct firewall *f;
    size_t first_chain; /* of this table, in f->chains */
    char table[FIREWALL_NAME_MAX];
    struct ipt_getinfo info;
    struct ipt_get_entries *entries;
};

static const struct ipt_entry *entry_at(const struct legacy *l, size_t at)
{
    if (at + sizeof(struct ipt_entry) > l->entries->size)
        return NULL;
    const struct ipt_entry *entry =
        (const struct ipt_entry *)(const void *)((const char *)l->entries->entrytable + at);
    return entry->next_offset >= entry->target_offset + sizeof(struct xt_entry_target) &&
                   entry->target_offset >= sizeof(*entry) && at + entry->next_offset <= l->entries->size
               ? entry
               : NULL;
}

static const struct xt_entry_target *target_of(const struct ipt_entry *entry)
{
    return (const struct xt_entry_target *)(const void *)((const char *)entry + entry->target_offset);
}

/* Its first rule is behind the entry that says its name. hook: NF_INET_NUMHOOKS for none. */
static void add_chain(struct legacy *l, const char *name, size_t begins, unsigned hook)
{
    struct firewall *f = l->f;
    struct nftnl_chain *chain = f->chain_count < FIREWALL_CHAIN_MAX ? nftnl_chain_alloc() : NULL;
    if (chain == NULL) {
        f->full = true;
        return;
    }
    nftnl_chain_set_u32(chain, NFTNL_CHAIN_FAMILY, NFPROTO_IPV4);
    nftnl_chain_set_str(chain, NFTNL_CHAIN_TABLE, l->table);
    nftnl_chain_set_str(chain, NFTNL_CHAIN_NAME, name);
    nftnl_chain_set_u64(chain, NFTNL_CHAIN_HANDLE, begins);
    if (hook < NF_INET_NUMHOOKS)
        nftnl_chain_set_u32(chain, NFTNL_CHAIN_HOOKNUM, hook);
    f->chains[f->chain_count++] = chain;
}

static void find_chains(struct legacy *l)
{
    static const char *const names[NF_INET_NUMHOOKS] = {"PREROUTING", "INPUT", "FORWARD", "OUTPUT",
                                                        "POSTROUTING"};
    for (unsigned hook = 0; hook < NF_INET_NUMHOOKS; hook++)
        if ((l->info.valid_hooks & 1u << hook) != 0)
            add_chain(l, names[hook], l->info.hook_entry[hook], hook);
    const struct ipt_entry *entry;
    for (size_t at = 0; (entry = entry_at(l, at)) != NULL; at += entry->next_offset) {
        const struct xt_entry_target *target = target_of(entry);
        char name[XT_FUNCTION_MAXNAMELEN + 1] = "";
        if (strcmp(target->u.user.name, XT_ERROR_TARGET) != 0)
            continue;
        snprintf(name, sizeof(name), "%.*s", XT_FUNCTION_MAXNAMELEN, (const char *)target->data);
        add_chain(l, name, at + entry->next_offset, NF_INET_NUMHOOKS);
    }
}

/* NULL: none begins there. */
static const char *chain_at(const struct legacy *l, size_t at)
{
    for (size_t i = l->first_chain; i < l->f->chain_count; i++)
        if (nftnl_chain_get_u64(l->f->chains[i], NFTNL_CHAIN_HANDLE) == at)
            return nftnl_chain_get_str(l->f->chains[i], NFTNL_CHAIN_NAME);
    return NULL;
}

static void ask_address(struct nft_batch *b, uint32_t at, struct in_addr addr, struct in_addr mask,
                        bool inverted)
{
    if (mask.s_addr == 0)
        return;
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, at, 4, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &mask, 4);
    nft_compare(b, NFT_REG_1, !inverted, &addr, 4);
}

/* The mask covers the name and its end, or what stands in front of a "+". */
static void ask_device(struct nft_batch *b, uint32_t key, const char *name, const unsigned char *mask,
                       bool inverted)
{
    size_t len = 0;
    while (len < IFNAMSIZ && mask[len] != 0)
        len++;
    if (len == 0)
        return;
    nft_load_meta(b, key, NFT_REG_1);
    nft_compare(b, NFT_REG_1, !inverted, name, (uint32_t)len);
}

/* A match or target with its own data, of which the expression takes a copy. */
static void add_extension(struct nft_batch *b, bool is_match, const char *name, uint32_t revision,
                          const void *data, size_t len)
{
    void *copy = malloc(len + 1);
    struct nftnl_expr *e = copy != NULL ? nftnl_expr_alloc(is_match ? "match" : "target") : NULL;
    if (e == NULL) {
        b->err = E_NO_MEMORY;
        free(copy);
        return;
    }
    nftnl_rule_add_expr(b->rule, e);
    memcpy(copy, data, len);
    nftnl_expr_set_str(e, is_match ? NFTNL_EXPR_MT_NAME : NFTNL_EXPR_TG_NAME, name);
    nftnl_expr_set_u32(e, is_match ? NFTNL_EXPR_MT_REV : NFTNL_EXPR_TG_REV, revision);
    nftnl_expr_set(e, is_match ? NFTNL_EXPR_MT_INFO : NFTNL_EXPR_TG_INFO, copy, (uint32_t)len);
}

static void add_matches(struct nft_batch *b, const struct ipt_entry *entry)
{
    for (size_t at = sizeof(*entry); at + sizeof(struct xt_entry_match) <= entry->target_offset;) {
        const struct xt_entry_match *match =
            (const struct xt_entry_match *)(const void *)((const char *)entry + at);
        size_t len = match->u.match_size;
        if (len < sizeof(*match) || at + len > entry->target_offset)
            return;
        add_extension(b, true, match->u.user.name, match->u.user.revision, match->data, len - sizeof(*match));
        at += len;
    }
}

static void add_target(struct legacy *l, struct nft_batch *b, const struct ipt_entry *entry, size_t next)
{
    const struct xt_entry_target *target = target_of(entry);
    size_t len = entry->next_offset - entry->target_offset - sizeof(*target);
    int verdict;
    if (target->u.user.name[0] != '\0') {
        add_extension(b, false, target->u.user.name, target->u.user.revision, target->data, len);
        return;
    }
    if (len < sizeof(verdict))
        return;
    memcpy(&verdict, target->data, sizeof(verdict));
    if (verdict == XT_RETURN)
        nft_verdict(b, NFT_RETURN, NULL);
    else if (verdict < 0)
        nft_verdict(b, -verdict - 1, NULL);
    else if ((size_t)verdict != next) /* else it only counts */
        nft_verdict(b, (entry->ip.flags & IPT_F_GOTO) != 0 ? NFT_GOTO : NFT_JUMP,
                    chain_at(l, (size_t)verdict));
}

static void add_rule(struct legacy *l, const char *chain, const struct ipt_entry *entry, size_t next)
{
    const struct ipt_ip *ip = &entry->ip;
    const uint8_t protocol = (uint8_t)ip->proto;
    struct firewall *f = l->f;
    struct nftnl_rule *rule = f->rule_count < FIREWALL_RULE_MAX ? nftnl_rule_alloc() : NULL;
    if (rule == NULL) {
        f->full = true;
        return;
    }
    struct nft_batch *b = &(struct nft_batch){.rule = rule}; /* It only collects the expressions. */
    f->rules[f->rule_count++] = rule;
    nftnl_rule_set_u32(rule, NFTNL_RULE_FAMILY, NFPROTO_IPV4);
    nftnl_rule_set_str(rule, NFTNL_RULE_TABLE, l->table);
    nftnl_rule_set_str(rule, NFTNL_RULE_CHAIN, chain);
    ask_device(b, NFT_META_IIFNAME, ip->iniface, ip->iniface_mask, (ip->invflags & IPT_INV_VIA_IN) != 0);
    ask_device(b, NFT_META_OIFNAME, ip->outiface, ip->outiface_mask, (ip->invflags & IPT_INV_VIA_OUT) != 0);
    ask_address(b, SRC_AT, ip->src, ip->smsk, (ip->invflags & IPT_INV_SRCIP) != 0);
    ask_address(b, DST_AT, ip->dst, ip->dmsk, (ip->invflags & IPT_INV_DSTIP) != 0);
    if (protocol != 0) {
        nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, PROTOCOL_AT, 1, NFT_REG_1);
        nft_compare(b, NFT_REG_1, (ip->invflags & XT_INV_PROTO) == 0, &protocol, 1);
    }
    if ((ip->flags & IPT_F_FRAG) != 0)
        add_extension(b, true, "fragment", 0, "", 0); /* whatever that is: it may match or not */
    add_matches(b, entry);
    add_target(l, b, entry, next);
    f->full = f->full || b->err != E_OK;
}

static err_t read_entries(struct legacy *l, int fd, const char *name)
{
    for (int i = 0; i < READ_TRIES; i++) {
        socklen_t len = sizeof(l->info);
        snprintf(l->info.name, sizeof(l->info.name), "%s", name);
        if (getsockopt(fd, IPPROTO_IP, IPT_SO_GET_INFO, &l->info, &len) != 0)
            return err_of_errno(errno);
        if (l->info.size > TABLE_OCTETS_MAX)
            return E_LIMIT;
        len = (socklen_t)(sizeof(*l->entries) + l->info.size);
        free(l->entries);
        l->entries = calloc(1, len);
        if (l->entries == NULL)
            return E_NO_MEMORY;
        snprintf(l->entries->name, sizeof(l->entries->name), "%s", name);
        l->entries->size = l->info.size;
        if (getsockopt(fd, IPPROTO_IP, IPT_SO_GET_ENTRIES, l->entries, &len) == 0)
            return E_OK;
        if (errno != EAGAIN)
            return err_of_errno(errno);
    }
    return E_AGAIN;
}

static err_t read_table(struct firewall *f, int fd, const char *name)
{
    struct legacy l = {.f = f, .first_chain = f->chain_count};
    const struct ipt_entry *entry;
    const char *chain = NULL;
    snprintf(l.table, sizeof(l.table), FIREWALL_LEGACY "%s", name);
    err_t err = read_entries(&l, fd, name);
    if (err == E_OK)
        find_chains(&l);
    for (size_t at = 0; err == E_OK && (entry = entry_at(&l, at)) != NULL; at += entry->next_offset) {
        const char *begins = chain_at(&l, at);
        chain = begins != NULL ? begins : chain;
        if (chain != NULL && strcmp(target_of(entry)->u.user.name, XT_ERROR_TARGET) != 0)
            add_rule(&l, chain, entry, at + entry->next_offset);
    }
    free(l.entries);
    return err;
}

/* Only of tables that are there: to ask for another one would make it. */
err_t firewall_read_legacy(struct firewall *f)
{
    char tables[TABLES_TEXT_MAX] = "", *rest = tables;
    FILE *file = fopen("/proc/net/ip_tables_names", "re");
    f->legacy_unread = file == NULL && errno == EACCES;
    size_t len = file != NULL ? fread(tables, 1, sizeof(tables) - 1, file) : 0;
    if (file != NULL)
        fclose(file);
    if (len == 0)
        return E_OK;
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    err_t err = fd >= 0 ? E_OK : err_of_errno(errno);
    for (const char *name; err == E_OK && (name = strtok_r(rest, "\n", &rest)) != NULL;)
        err = read_table(f, fd, name);
    if (fd >= 0)
        close(fd);
    return err;
}

/* nft_expression.c - the expressions of rules, one function each. */
#include <stdio.h> /* libnftnl/expr.h names FILE */

#include <libnftnl/expr.h>
#include <libnftnl/rule.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/xt_NFQUEUE.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/datapath/kernel/nft_message.h"

enum {
    IP_CHECKSUM_AT = 10,
    TCP_OPTION_MSS = 2,
    TCP_OPTION_MSS_VALUE_AT = 2, /* behind kind and length */
    XFRM_DIR_IN = 0,             /* XFRM_POLICY_IN and _OUT */
    XFRM_DIR_OUT = 1,
};

/* Returns NULL after an error, which the setters below accept. */
static struct nftnl_expr *add(struct nft_batch *b, const char *name)
{
    if (b->err != E_OK)
        return NULL;
    struct nftnl_expr *e = nftnl_expr_alloc(name);
    if (e == NULL)
        b->err = E_NO_MEMORY;
    else
        nftnl_rule_add_expr(b->rule, e); /* owned by the rule from here on */
    return e;
}

static void set_data(struct nft_batch *b, struct nftnl_expr *e, uint16_t type, const void *data, uint32_t len)
{
    if (e != NULL && nftnl_expr_set(e, type, data, len) != 0)
        b->err = E_NO_MEMORY;
}

static void set_name(struct nft_batch *b, struct nftnl_expr *e, uint16_t type, const char *name)
{
    if (name != NULL)
        set_data(b, e, type, name, (uint32_t)strlen(name) + 1);
}

static void set_u32(struct nftnl_expr *e, uint16_t type, uint32_t value)
{
    if (e != NULL)
        nftnl_expr_set_u32(e, type, value);
}

void nft_load_meta(struct nft_batch *b, uint32_t key, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "meta");
    set_u32(e, NFTNL_EXPR_META_KEY, key);
    set_u32(e, NFTNL_EXPR_META_DREG, reg);
}

void nft_store_meta(struct nft_batch *b, uint32_t key, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "meta");
    set_u32(e, NFTNL_EXPR_META_KEY, key);
    set_u32(e, NFTNL_EXPR_META_SREG, reg);
}

static struct nftnl_expr *payload(struct nft_batch *b, uint32_t base, uint32_t offset, uint32_t len)
{
    struct nftnl_expr *e = add(b, "payload");
    set_u32(e, NFTNL_EXPR_PAYLOAD_BASE, base);
    set_u32(e, NFTNL_EXPR_PAYLOAD_OFFSET, offset);
    set_u32(e, NFTNL_EXPR_PAYLOAD_LEN, len);
    return e;
}

void nft_load_payload(struct nft_batch *b, uint32_t base, uint32_t offset, uint32_t len, uint32_t reg)
{
    struct nftnl_expr *e = payload(b, base, offset, len);
    set_u32(e, NFTNL_EXPR_PAYLOAD_DREG, reg);
}

void nft_store_payload(struct nft_batch *b, uint32_t base, uint32_t offset, uint32_t len, uint32_t reg,
                       bool ip_checksum)
{
    struct nftnl_expr *e = payload(b, base, offset, len);
    set_u32(e, NFTNL_EXPR_PAYLOAD_SREG, reg);
    set_u32(e, NFTNL_EXPR_PAYLOAD_CSUM_TYPE, ip_checksum ? NFT_PAYLOAD_CSUM_INET : NFT_PAYLOAD_CSUM_NONE);
    set_u32(e, NFTNL_EXPR_PAYLOAD_CSUM_OFFSET, ip_checksum ? IP_CHECKSUM_AT : 0);
}

void nft_load_extension(struct nft_batch *b, uint8_t type, uint32_t offset, uint32_t len, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "exthdr");
    set_data(b, e, NFTNL_EXPR_EXTHDR_TYPE, &type, sizeof(uint8_t));
    set_u32(e, NFTNL_EXPR_EXTHDR_OFFSET, offset);
    set_u32(e, NFTNL_EXPR_EXTHDR_LEN, len);
    set_u32(e, NFTNL_EXPR_EXTHDR_DREG, reg);
}

void nft_load_ct(struct nft_batch *b, uint32_t key, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "ct");
    set_u32(e, NFTNL_EXPR_CT_KEY, key);
    set_u32(e, NFTNL_EXPR_CT_DREG, reg);
}

void nft_load_ct_of(struct nft_batch *b, uint32_t key, uint8_t direction, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "ct");
    set_u32(e, NFTNL_EXPR_CT_KEY, key);
    set_data(b, e, NFTNL_EXPR_CT_DIR, &direction, sizeof(uint8_t));
    set_u32(e, NFTNL_EXPR_CT_DREG, reg);
}

void nft_flow_add(struct nft_batch *b, const char *flowtable)
{
    struct nftnl_expr *e = add(b, "flow_offload");
    set_name(b, e, NFTNL_EXPR_FLOW_TABLE_NAME, flowtable);
}

void nft_load_rt(struct nft_batch *b, uint32_t key, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "rt");
    set_u32(e, NFTNL_EXPR_RT_KEY, key);
    set_u32(e, NFTNL_EXPR_RT_DREG, reg);
}

void nft_load_route(struct nft_batch *b, bool through_input, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "fib");
    set_u32(e, NFTNL_EXPR_FIB_FLAGS, NFTA_FIB_F_DADDR | (through_input ? NFTA_FIB_F_IIF : 0));
    set_u32(e, NFTNL_EXPR_FIB_RESULT, NFT_FIB_RESULT_OIF);
    set_u32(e, NFTNL_EXPR_FIB_DREG, reg);
}

static void load_xfrm(struct nft_batch *b, uint32_t key, bool outbound, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "xfrm");
    set_u32(e, NFTNL_EXPR_XFRM_KEY, key);
    set_data(b, e, NFTNL_EXPR_XFRM_DIR, &(uint8_t){outbound ? XFRM_DIR_OUT : XFRM_DIR_IN}, sizeof(uint8_t));
    set_u32(e, NFTNL_EXPR_XFRM_SPNUM, 0);
    set_u32(e, NFTNL_EXPR_XFRM_DREG, reg);
}

void nft_load_xfrm_reqid(struct nft_batch *b, bool outbound, uint32_t reg)
{
    load_xfrm(b, NFT_XFRM_KEY_REQID, outbound, reg);
}

void nft_load_inbound_spi(struct nft_batch *b, uint32_t reg)
{
    load_xfrm(b, NFT_XFRM_KEY_SPI, false, reg);
}

void nft_mask(struct nft_batch *b, uint32_t reg, const void *mask, uint32_t len)
{
    static const uint8_t zeros[16];
    nft_mask_flip(b, reg, mask, zeros, len);
}

void nft_mask_flip(struct nft_batch *b, uint32_t reg, const void *mask, const void *flip, uint32_t len)
{
    struct nftnl_expr *e = add(b, "bitwise");
    set_u32(e, NFTNL_EXPR_BITWISE_SREG, reg);
    set_u32(e, NFTNL_EXPR_BITWISE_DREG, reg);
    set_u32(e, NFTNL_EXPR_BITWISE_OP, NFT_BITWISE_BOOL);
    set_u32(e, NFTNL_EXPR_BITWISE_LEN, len);
    set_data(b, e, NFTNL_EXPR_BITWISE_MASK, mask, len);
    set_data(b, e, NFTNL_EXPR_BITWISE_XOR, flip, len);
}

void nft_compare(struct nft_batch *b, uint32_t reg, bool equal, const void *value, uint32_t len)
{
    struct nftnl_expr *e = add(b, "cmp");
    set_u32(e, NFTNL_EXPR_CMP_SREG, reg);
    set_u32(e, NFTNL_EXPR_CMP_OP, equal ? NFT_CMP_EQ : NFT_CMP_NEQ);
    set_data(b, e, NFTNL_EXPR_CMP_DATA, value, len);
}

void nft_within(struct nft_batch *b, uint32_t reg, const void *first, const void *last, uint32_t len)
{
    struct nftnl_expr *e = add(b, "range");
    set_u32(e, NFTNL_EXPR_RANGE_SREG, reg);
    set_u32(e, NFTNL_EXPR_RANGE_OP, NFT_RANGE_EQ);
    set_data(b, e, NFTNL_EXPR_RANGE_FROM_DATA, first, len);
    set_data(b, e, NFTNL_EXPR_RANGE_TO_DATA, last, len);
}

void nft_lookup(struct nft_batch *b, uint32_t reg, const char *set)
{
    nft_lookup_by_id(b, reg, set, 0, true);
}

void nft_lookup_by_id(struct nft_batch *b, uint32_t reg, const char *set, uint32_t id, bool found)
{
    struct nftnl_expr *e = add(b, "lookup");
    set_u32(e, NFTNL_EXPR_LOOKUP_SET_ID, id);
    set_u32(e, NFTNL_EXPR_LOOKUP_FLAGS, found ? 0 : NFT_LOOKUP_F_INV);
    set_u32(e, NFTNL_EXPR_LOOKUP_SREG, reg);
    set_name(b, e, NFTNL_EXPR_LOOKUP_SET, set);
}

void nft_immediate(struct nft_batch *b, uint32_t reg, const void *value, uint32_t len)
{
    struct nftnl_expr *e = add(b, "immediate");
    set_u32(e, NFTNL_EXPR_IMM_DREG, reg);
    set_data(b, e, NFTNL_EXPR_IMM_DATA, value, len);
}

void nft_match_tcp_option(struct nft_batch *b, uint8_t kind)
{
    struct nftnl_expr *e = add(b, "exthdr");
    set_u32(e, NFTNL_EXPR_EXTHDR_OP, NFT_EXTHDR_OP_TCPOPT);
    set_data(b, e, NFTNL_EXPR_EXTHDR_TYPE, &kind, sizeof(kind));
    set_u32(e, NFTNL_EXPR_EXTHDR_OFFSET, 0);
    set_u32(e, NFTNL_EXPR_EXTHDR_LEN, sizeof(kind));
    set_u32(e, NFTNL_EXPR_EXTHDR_DREG, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &kind, sizeof(kind));
}

void nft_store_mss(struct nft_batch *b, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "exthdr");
    set_u32(e, NFTNL_EXPR_EXTHDR_OP, NFT_EXTHDR_OP_TCPOPT);
    set_data(b, e, NFTNL_EXPR_EXTHDR_TYPE, &(uint8_t){TCP_OPTION_MSS}, sizeof(uint8_t));
    set_u32(e, NFTNL_EXPR_EXTHDR_OFFSET, TCP_OPTION_MSS_VALUE_AT);
    set_u32(e, NFTNL_EXPR_EXTHDR_LEN, 2);
    set_u32(e, NFTNL_EXPR_EXTHDR_SREG, reg);
}

void nft_duplicate(struct nft_batch *b, uint32_t address_reg, uint32_t index_reg)
{
    struct nftnl_expr *e = add(b, "dup");
    set_u32(e, NFTNL_EXPR_DUP_SREG_ADDR, address_reg);
    set_u32(e, NFTNL_EXPR_DUP_SREG_DEV, index_reg);
}

void nft_notrack(struct nft_batch *b)
{
    add(b, "notrack");
}

void nft_tproxy(struct nft_batch *b, uint32_t reg)
{
    struct nftnl_expr *e = add(b, "tproxy");
    set_u32(e, NFTNL_EXPR_TPROXY_FAMILY, b->family);
    set_u32(e, NFTNL_EXPR_TPROXY_REG_PORT, reg);
}

void nft_hash(struct nft_batch *b, uint32_t from, uint32_t len, uint32_t to)
{
    struct nftnl_expr *e = add(b, "hash");
    set_u32(e, NFTNL_EXPR_HASH_TYPE, NFT_HASH_JENKINS);
    set_u32(e, NFTNL_EXPR_HASH_SREG, from);
    set_u32(e, NFTNL_EXPR_HASH_LEN, len);
    set_u32(e, NFTNL_EXPR_HASH_DREG, to);
    set_u32(e, NFTNL_EXPR_HASH_MODULUS, UINT32_MAX);
    set_u32(e, NFTNL_EXPR_HASH_OFFSET, 1);
}

static struct nftnl_expr *dynset(struct nft_batch *b, uint32_t operation, const char *set, uint32_t key_reg)
{
    struct nftnl_expr *e = add(b, "dynset");
    set_u32(e, NFTNL_EXPR_DYNSET_OP, operation);
    set_u32(e, NFTNL_EXPR_DYNSET_SREG_KEY, key_reg);
    set_name(b, e, NFTNL_EXPR_DYNSET_SET_NAME, set);
    return e;
}

void nft_map_update(struct nft_batch *b, const char *map, uint32_t key_reg, uint32_t data_reg)
{
    set_u32(dynset(b, NFT_DYNSET_OP_UPDATE, map, key_reg), NFTNL_EXPR_DYNSET_SREG_DATA, data_reg);
}

void nft_map_lookup(struct nft_batch *b, const char *map, uint32_t key_reg, uint32_t data_reg)
{
    struct nftnl_expr *e = add(b, "lookup");
    set_u32(e, NFTNL_EXPR_LOOKUP_SREG, key_reg);
    set_u32(e, NFTNL_EXPR_LOOKUP_DREG, data_reg);
    set_name(b, e, NFTNL_EXPR_LOOKUP_SET, map);
}

void nft_copy_to_group(struct nft_batch *b, uint16_t group)
{
    struct nftnl_expr *e = add(b, "log");
    set_data(b, e, NFTNL_EXPR_LOG_GROUP, &group, sizeof(uint16_t));
    set_data(b, e, NFTNL_EXPR_LOG_QTHRESHOLD, &(uint16_t){1}, sizeof(uint16_t));
}

void nft_queue(struct nft_batch *b, uint16_t number, bool xtables)
{
    struct nftnl_expr *e = add(b, xtables ? "target" : "queue");
    if (e == NULL)
        return;
    if (!xtables) {
        nftnl_expr_set_u16(e, NFTNL_EXPR_QUEUE_NUM, number);
        return;
    }
    struct xt_NFQ_info *info =
        calloc(1, sizeof(uint64_t)); /* Padded as xtables expects. The expression frees it. */
    if (info == NULL) {
        b->err = E_NO_MEMORY;
        return;
    }
    info->queuenum = number;
    nftnl_expr_set_u32(e, NFTNL_EXPR_TG_REV, 0);
    set_data(b, e, NFTNL_EXPR_TG_NAME, "NFQUEUE", sizeof("NFQUEUE"));
    set_data(b, e, NFTNL_EXPR_TG_INFO, info, sizeof(uint64_t));
}

void nft_count(struct nft_batch *b, const char *counter)
{
    struct nftnl_expr *e = add(b, "objref");
    set_u32(e, NFTNL_EXPR_OBJREF_IMM_TYPE, NFT_OBJECT_COUNTER);
    set_name(b, e, NFTNL_EXPR_OBJREF_IMM_NAME, counter);
}

void nft_count_by(struct nft_batch *b, uint32_t reg, const char *set)
{
    struct nftnl_expr *e = dynset(b, NFT_DYNSET_OP_ADD, set, reg);
    struct nftnl_expr *counter = e != NULL ? nftnl_expr_alloc("counter") : NULL;
    if (counter != NULL)
        nftnl_expr_set(e, NFTNL_EXPR_DYNSET_EXPR, counter, 0); /* owned by e */
    else if (e != NULL)
        b->err = E_NO_MEMORY;
}

void nft_set_update(struct nft_batch *b, uint32_t reg, const char *set)
{
    dynset(b, NFT_DYNSET_OP_UPDATE, set, reg);
}

void nft_verdict(struct nft_batch *b, int verdict, const char *chain)
{
    struct nftnl_expr *e = add(b, "immediate");
    set_u32(e, NFTNL_EXPR_IMM_DREG, NFT_REG_VERDICT);
    set_u32(e, NFTNL_EXPR_IMM_VERDICT, (uint32_t)verdict);
    set_name(b, e, NFTNL_EXPR_IMM_CHAIN, chain);
}

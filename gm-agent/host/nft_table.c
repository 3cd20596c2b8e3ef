/* nft_table.c - commits an owned table and notices when it differs from what was committed. */
#include "gm-agent/host/nft_table.h"

#include <libmnl/libmnl.h>
#include <libnftnl/common.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"

enum {
    COMMIT_TRIES = 3,
    PIECE_MAX = 128 << 10, /* Bytes. The default net.core.wmem_max allows 416 KiB. */
    FRAME_MAX = 256,       /* Bytes for the messages that begin and end a batch, and one deletion. */
    COPY_INITIAL = 'Q',    /* Replaces the first letter of the name, which keeps the length of messages. */
};

static bool is_same(const struct nft_digest *a, const struct nft_digest *b)
{
    return a->layout == b->layout && a->content == b->content;
}

enum nft_table_state nft_table_check(struct nft_table *table, struct netlink_socket *nft)
{
    uint32_t generation;
    struct nft_digest digest;
    if (!table->known || nft_generation(nft, &generation) != E_OK)
        return NFT_TABLE_UNKNOWN;
    if (generation == table->generation)
        return NFT_TABLE_INTACT;
    err_t err = nft_table_digest(nft, table->name, &digest);
    if (err != E_OK && err != E_NOT_FOUND)
        return NFT_TABLE_UNKNOWN;
    if (err == E_NOT_FOUND || !is_same(&digest, &table->digest))
        return NFT_TABLE_CHANGED;
    table->generation = generation;
    return NFT_TABLE_INTACT;
}

void nft_table_adopt(struct nft_table *table, struct netlink_socket *nft)
{
    table->known = nft_generation(nft, &table->generation) == E_OK &&
                   nft_table_digest(nft, table->name, &table->digest) == E_OK;
}

/* last is the final change in the batch at buffer. */
static err_t finish_and_send(struct netlink_socket *nft, char *buffer, struct nlmsghdr *last)
{
    char *end = (char *)last + NLMSG_ALIGN(last->nlmsg_len);
    last->nlmsg_flags |= NLM_F_ACK;
    end += nftnl_batch_end(end, 0)->nlmsg_len;
    return netlink_socket_batch(nft, (struct bytes){(const uint8_t *)buffer, (size_t)(end - buffer)},
                                last->nlmsg_seq);
}

void nft_table_delete_copy(struct netlink_socket *nft, const char *name)
{
    char copy[NFT_TABLE_NAME_MAX];
    uint32_t families;
    snprintf(copy, sizeof(copy), "%c%s", COPY_INITIAL, name + 1);
    IGNORE(nft_table_families(nft, copy, &families)); /* The next commit tries again. */
    for (unsigned family = 0; family < NFPROTO_NUMPROTO; family++) {
        _Alignas(struct nlmsghdr) char buffer[FRAME_MAX] = {0};
        if ((families >> family & 1) == 0)
            continue;
        struct nlmsghdr *message =
            nftnl_nlmsg_build_hdr(buffer + nftnl_batch_begin(buffer, 0)->nlmsg_len, NFT_MSG_DELTABLE,
                                  (uint16_t)family, 0, netlink_socket_next_seq(nft));
        mnl_attr_put_strz(message, NFTA_TABLE_NAME, copy);
        IGNORE(finish_and_send(nft, buffer, message));
    }
}

/* An anonymous set and its rule must be in one transaction. Together they take less than half a piece. */
static bool may_end_piece(const struct nlmsghdr *message)
{
    return NFNL_MSG_TYPE(message->nlmsg_type) == NFT_MSG_NEWRULE ||
           memmem(message, message->nlmsg_len, NFT_ANONYMOUS_SET, sizeof(NFT_ANONYMOUS_SET)) == NULL;
}

static err_t send_pieces(struct netlink_socket *nft, struct bytes batch, bool as_copy, char *buffer,
                         uint32_t *commits)
{
    const size_t start = nftnl_batch_begin(buffer, 0)->nlmsg_len;
    const struct nlmsghdr *message;
    struct nlmsghdr *last = NULL;
    size_t len = start;
    while ((message = netlink_reply_next(&batch)) != NULL) {
        const bool ends = message->nlmsg_type == NFNL_MSG_BATCH_END;
        if (last != NULL && (ends || (len > PIECE_MAX / 2 && may_end_piece(last)))) {
            err_t err = finish_and_send(nft, buffer, last);
            if (err != E_OK)
                return err;
            ++*commits;
            len = start;
        }
        if (ends || message->nlmsg_type == NFNL_MSG_BATCH_BEGIN)
            continue;
        if (len + message->nlmsg_len > PIECE_MAX || nft_table_of(message)[0] == '\0')
            return E_LIMIT;
        last = memcpy(buffer + len, message, message->nlmsg_len);
        len += NLMSG_ALIGN(message->nlmsg_len);
        if (as_copy)
            buffer[nft_table_of(last) - buffer] = COPY_INITIAL;
    }
    return E_OK;
}

/* The old table, the copy or the new table is complete at every moment, and a packet must pass all of them. */
static err_t commit_in_pieces(struct netlink_socket *nft, const char *name, struct bytes batch,
                              uint32_t *commits)
{
    char *buffer = calloc(1, PIECE_MAX + FRAME_MAX);
    err_t err = buffer != NULL ? send_pieces(nft, batch, true, buffer, commits) : E_NO_MEMORY;
    if (err == E_OK)
        err = send_pieces(nft, batch, false, buffer, commits);
    else
        nft_table_delete_copy(nft, name);
    free(buffer);
    return err;
}

err_t nft_table_commit_in_pieces(struct netlink_socket *nft, const char *name, struct bytes batch)
{
    uint32_t commits = 0;
    err_t err = commit_in_pieces(nft, name, batch, &commits);
    if (err == E_OK)
        nft_table_delete_copy(nft, name);
    return err;
}

/* Another program may change the table before it is read back. The digest is trusted if nobody else has
 * committed anything, or if repeating the commit gives the same one. An update in place does not reset the
 * layout, so that must also be the one that was checked before. */
err_t nft_table_commit(struct nft_table *table, struct netlink_socket *nft, struct bytes batch,
                       uint32_t last_seq, bool recreates)
{
    const uint64_t layout = table->digest.layout;
    struct nft_digest previous = {0};
    for (unsigned i = 0; i < COMMIT_TRIES; i++) {
        uint32_t before = table->generation, after, commits = 0;
        err_t err = recreates ? nft_generation(nft, &before) : E_OK;
        if (err == E_OK)
            err = netlink_socket_batch(nft, batch, last_seq);
        if (err == E_OK)
            commits = 1;
        else if (err == E_LIMIT && recreates)
            err = commit_in_pieces(nft, table->name, batch, &commits);
        if (err != E_OK)
            return err;
        nft_table_adopt(table, nft);
        const bool undisturbed = nft_generation(nft, &after) == E_OK && after == before + commits;
        const bool layout_holds = recreates || table->digest.layout == layout;
        const bool repeats = layout_holds && (undisturbed || is_same(&table->digest, &previous));
        table->known = table->known && ((i == 0 && undisturbed) || repeats);
        previous = table->digest;
        if (table->known)
            break;
    }
    if (recreates)
        nft_table_delete_copy(nft, table->name);
    return E_OK;
}

/* nft_table.h - an nftables table that the agent owns, in all address families that have one of its name.
 *
 * After each commit, the table is read back and reduced to a digest of its flags, chains, rules, sets, set
 * elements and objects. Handles, counter values and elements that rules add are left out. The digest is only
 * computed again when the kernel's ruleset generation has changed. */
#ifndef GM_AGENT_HOST_NFT_TABLE_H
#define GM_AGENT_HOST_NFT_TABLE_H

#include "gm-agent/host/netlink_socket.h"

#define NFT_TABLE_PREFIX "quorate_" /* Of the tables of all instances. */
#define NFT_ANONYMOUS_SET "__set%d" /* The kernel inserts a number. */

enum { NFT_TABLE_NAME_MAX = 32 };

struct nft_digest {
    uint64_t layout;  /* Flags, chains, objects and the declarations of named sets. */
    uint64_t content; /* Rules and set elements. */
};

/* The caller zeroes it and sets name. */
struct nft_table {
    char name[NFT_TABLE_NAME_MAX];
    bool known; /* digest describes the wanted content. */
    uint32_t generation;
    struct nft_digest digest;
};

enum nft_table_state {
    NFT_TABLE_INTACT,
    NFT_TABLE_CHANGED,
    NFT_TABLE_UNKNOWN, /* It has not been committed, or cannot be read. */
};

enum nft_table_state nft_table_check(struct nft_table *table, struct netlink_socket *nft);
/* Takes the current content as the wanted one. */
void nft_table_adopt(struct nft_table *table, struct netlink_socket *nft);
/* Commits a batch whose last change, numbered last_seq, asks for an acknowledgement. Set recreates if it
 * deletes the table first; other batches must directly follow a check that found it intact. If the result
 * cannot be verified, the next check says NFT_TABLE_UNKNOWN.
 *
 * A batch that exceeds the send buffer fails with E_LIMIT unless it recreates the table. It is then sent in
 * pieces, while a complete copy of the new table under another name filters the packets. */
err_t nft_table_commit(struct nft_table *table, struct netlink_socket *nft, struct bytes batch,
                       uint32_t last_seq, bool recreates);
/* The same for a table that no other program can change, so that nothing needs to be read back. */
err_t nft_table_commit_in_pieces(struct netlink_socket *nft, const char *name, struct bytes batch);
/* Deletes the copy that an interrupted nft_table_commit has left. */
void nft_table_delete_copy(struct netlink_socket *nft, const char *name);

/* E_NOT_FOUND: no family has the table. E_IO or E_UNSUPPORTED: the kernel has no nftables. */
err_t nft_table_digest(struct netlink_socket *nft, const char *name, struct nft_digest *out);
/* Sets one bit, by NFPROTO number, for each family that has the table. */
err_t nft_table_families(struct netlink_socket *nft, const char *name, uint32_t *out);
err_t nft_generation(struct netlink_socket *nft, uint32_t *out);
/* Objects of one type (NFT_MSG_GET...). The other fields are optional, and the kernel may ignore table. */
struct nft_query {
    uint16_t type, family;
    const char *table, *set;
};
struct nlmsghdr *nft_dump_request(uint8_t buffer[NETLINK_REQUEST_MAX], struct nft_query query);
/* netlink_socket_dump for a query. If nft is NULL, it uses a socket of its own. */
err_t nft_dump(struct netlink_socket *nft, struct nft_query query, netlink_dump_fn take,
               void (*restart)(void *context), void *context);
/* True if the message is about a table of any instance, or about its temporary copy. */
bool nft_is_agents(const struct nlmsghdr *message);
/* netlink_attribute for a netfilter message. */
const struct nlattr *nft_attribute(const struct nlmsghdr *message, uint16_t type);
/* The table that a message is about, or "". Points into the message. */
const char *nft_table_of(const struct nlmsghdr *message);

#endif

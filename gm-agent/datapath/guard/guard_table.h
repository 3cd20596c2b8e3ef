/* guard_table.h - the names in a guard's nftables table, and requests that read or delete it. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_TABLE_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_TABLE_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/host/netlink_socket.h"

#define GUARD_SET_INSIDE "inside"   /* The listed LANs and the agent's own devices. */
#define GUARD_SET_OPEN "open"       /* Holds the instance name while a policy is in force. */
#define GUARD_SET_BLOCKED "blocked" /* Interfaces on which outbound packets were dropped recently. */
#define GUARD_SET_REFUSED "refused" /* The same for inbound packets. */

/* Bytes for the largest policy and topology. Only the used part becomes resident. */
enum { GUARD_BATCH_MAX = 6 << 20 };

typedef void (*guard_name_fn)(const char *name, void *context);
typedef void (*guard_key_fn)(struct bytes key, uint64_t expires_ms, void *context);

void guard_table_name(const struct gm_datapath_config *config, char out[NFT_NAME_MAX]);
/* The name of a table that the running agent owns. */
void guard_table_owned_name(const struct gm_datapath_config *config, const char *purpose,
                            char out[NFT_NAME_MAX]);
/* reason is an enum guard_drop. */
const char *guard_table_counter(unsigned reason);
/* Selects an address family of the batch's table, and with recreate deletes that table. */
void guard_table_begin(struct nft_batch *b, bool ipv6, bool recreate);
/* Calls take for each interface name in a set. E_NOT_FOUND: there is no such table or set. */
err_t guard_table_read_set(struct netlink_socket *nft, uint8_t family, const char *table, const char *set,
                           guard_name_fn take, void *context);
/* Calls take for each element of a set in both families, with the time until it expires. An absent set is empty. */
err_t guard_table_read_keys(struct netlink_socket *nft, const char *table, const char *set, guard_key_fn take,
                            void *context);
/* Reads the inside interfaces of all other instances, in sorted order. */
err_t guard_table_read_peers(struct netlink_socket *nft, const struct gm_datapath_config *config,
                             struct topology_peers *out);
/* Lists the interfaces on which packets were dropped recently. */
void guard_table_read_interfaces(struct netlink_socket *nft, const char *table, struct guard_drops *out);
/* Finishes the batch and commits it. */
err_t guard_table_send(struct netlink_socket *nft, struct nft_batch *b);
/* Deletes a table in both families. A missing table or family is not an error. */
err_t guard_table_delete(struct netlink_socket *nft, const char *table);
/* True if another instance is running, as its owned tables show since Linux 5.13, or on an error. */
bool guard_table_finds_other_agent(const struct gm_datapath_config *config);
/* True if any table has a NAT chain, or if the chains cannot be read. */
bool guard_table_finds_nat(struct netlink_socket *nft);

#endif

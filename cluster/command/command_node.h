/* command_node.h - commands about the cluster and its key servers. */
#ifndef CLUSTER_COMMAND_COMMAND_NODE_H
#define CLUSTER_COMMAND_COMMAND_NODE_H

#include "storage/record.h"
#include "storage/record_join.h"

struct cmd_cluster_init {
    uint8_t cluster_id[CLUSTER_ID_LEN];
};
struct cmd_elect {
    uint32_t epoch; /* must be the current one + 1, else E_STALE */
    uint8_t primary_id[NODE_ID_LEN];
};
struct cmd_node_set {
    struct node_record node; /* Apply sets changed_ms, request and cert, and keeps an operator's priority. */
};
struct cmd_node_remove {
    uint8_t id[NODE_ID_LEN];  /* E_STATE: it is the primary */
    uint64_t absent_since_ms; /* It may have served keys without quorum since this time; 0: it has not. */
};
struct cmd_node_priority {
    uint8_t id[NODE_ID_LEN];
    uint8_t priority; /* 0: the configured priority applies again */
};
struct cmd_node_cert {
    uint8_t id[NODE_ID_LEN];
    struct node_cert cert;
};
struct cmd_node_cert_issued {
    uint8_t id[NODE_ID_LEN];
    uint8_t fingerprint[NODE_FINGERPRINT_LEN];
};
struct cmd_ca_set {
    struct ca_record ca;
};
struct cmd_ca_replace {
    uint32_t step; /* the current one, as for cmd_ca_confirm */
    bool same_key;
    struct cmd_ca_set next;
};
struct cmd_ca_confirm {
    uint32_t step; /* of struct ca_rollover */
    uint8_t node_id[NODE_ID_LEN];
};
struct cmd_calendar_set {
    uint64_t offset_ms; /* modulo 2^64 */
};
struct cmd_join_token_set {
    struct join_record token;
};
struct cmd_join_token_used {
    uint8_t token_id[JOIN_ID_LEN];
    uint8_t request_mac[JOIN_MAC_LEN]; /* A repeated request succeeds; another one is E_REPLAY. */
    struct node_record node;
};
/* The listed servers have all reported builds of at least this level to the leader. E_STALE: the list is
 * incomplete, or the cluster already has the level. */
struct cmd_cluster_level_set {
    uint32_t level;
    uint8_t servers[KS_NODE_MAX][NODE_ID_LEN];
    size_t server_count;
};
struct cmd_state_mark {
    char nothing; /* Only its position in the log matters. */
};

#endif

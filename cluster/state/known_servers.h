/* known_servers.h - whether a member still knows the address of a current key server.
 *
 * An agent reports its server list. The list of any other member is unknown, so the only evidence is the
 * address at which it last registered. */
#ifndef CLUSTER_STATE_KNOWN_SERVERS_H
#define CLUSTER_STATE_KNOWN_SERVERS_H

#include "cluster/state/ks_write.h"

enum known_servers {
    KNOWN_SERVERS_ENOUGH,
    KNOWN_SERVERS_SINGLE,     /* Its list has only one of several servers. */
    KNOWN_SERVERS_NONE,       /* Its list has none: the member is stranded. */
    KNOWN_SERVERS_UNVERIFIED, /* Its list is unknown, and no server remains where it registered. */
    KNOWN_SERVERS_COUNT
};

/* The servers that accept registrations. Zero-initialized, and filled with known_servers_add_node. */
struct current_servers {
    struct server_tags tags;
    uint64_t raft_ids[KS_NODE_MAX];
    size_t count;
};

/* The bounds keep the reply to a removal within OPERATION_ANSWER_MAX. */
enum { KNOWN_SERVERS_NAMED_MAX = 8, KNOWN_SERVERS_NAME_MAX = 40, KNOWN_SERVERS_TEXT_MAX = 640 };

/* Members with the same verdict. Zero-initialized. */
struct known_servers_tally {
    size_t count, named;
    char names[KNOWN_SERVERS_NAMED_MAX][KNOWN_SERVERS_NAME_MAX];
};

/* Where members reach a server. The family is 0 for a witness. */
struct endpoint known_servers_endpoint(const struct node_record *node);
void known_servers_add_node(struct current_servers *current, const struct node_record *node);
/* report may be NULL. Without any current server, as on a standalone one, every member knows enough. */
enum known_servers known_servers_judge(const struct current_servers *current,
                                       const struct member_record *member,
                                       const struct member_status *report);
void known_servers_count(struct known_servers_tally *tally, const struct member_record *member);
/* Formats the warning for any verdict but KNOWN_SERVERS_ENOUGH, and returns out. */
const char *known_servers_warning(enum known_servers verdict, const struct known_servers_tally *tally,
                                  char out[KNOWN_SERVERS_TEXT_MAX]);
/* Apply calls this with the old row of a server that is removed or changes its address. */
void known_servers_on_vacated(struct ks_apply *a, const struct node_record *node);

#endif

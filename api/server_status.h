/* server_status.h - the status that the event loop publishes for the REST API and the metrics.
 *
 * The loop updates these structs under a lock, and other threads receive copies through the callbacks of
 * struct api_options. */
#ifndef API_SERVER_STATUS_H
#define API_SERVER_STATUS_H

#include "base/addr.h"
#include "cluster/cluster_status.h"

enum {
    API_REASON_MAX = 128, /* bytes, with NUL */
    API_LOOP_BUCKETS = 8,
    API_ANNOUNCED_MAX = 64,
    API_OBSERVATION_MAX = 1536,
};

/* A group that follows upstream key servers. */
struct api_upstream {
    char group[GROUP_NAME_MAX];
    unsigned state;  /* enum follow_state */
    uint64_t left_s; /* until the last upstream TEK expires */
    bool in_sync;
    bool pushed;      /* An upstream rekey has been received. */
    uint64_t rekey_s; /* the age of the last one */
};

/* Member counts, which are refreshed every ten seconds. */
struct api_members {
    size_t clock_off; /* members whose clock is wrong by a minute or more */
    struct {
        char name[GROUP_NAME_MAX];
        size_t all;
        size_t silent;           /* members that did not acknowledge the last rekey */
        uint64_t cert_expires_s; /* the earliest expiry in the members' certificate chains; 0: unknown */
    } groups[GROUP_MAX];
    size_t group_count;
};

/* Event loop iterations since startup, as a cumulative histogram of their busy time. */
static const unsigned api_loop_bounds_ms[API_LOOP_BUCKETS] = {1, 5, 10, 25, 50, 100, 250, 1000};
struct api_loop {
    uint64_t within[API_LOOP_BUCKETS];
    uint64_t turns, busy_ns, cpu_max_ns;
};

/* The file system of the data directory. Both values are 0 until it has been measured. */
struct api_disk {
    uint64_t free_bytes, size_bytes;
};

enum { API_REPLAY_ABSENCE_MAX = 128 };

/* The status of this server. */
struct api_health {
    bool live;              /* The event loop ran within the last few seconds. */
    bool credentials_stale; /* It has lacked a quorum for too long to rule out a revocation. */
    bool ready, has_quorum;
    struct api_members members;
    struct api_loop loop;
    char reason[API_REASON_MAX]; /* why it is not ready, or is degraded; otherwise empty */
    char raft_role[16];
    uint64_t term, commit_index, applied_index;
    uint32_t voters;             /* in the cluster; 0: unknown */
    bool primary;                /* It is the primary of the committed epoch. */
    bool voting;                 /* It counts towards a quorum. */
    const char *voting_obstacle; /* why it does not; static, and may be NULL */
    uint32_t coop_epoch;
    uint8_t node_id[NODE_ID_LEN];
    bool removed;             /* It was removed from the cluster, and rejects registrations. */
    bool witness;             /* It votes and replicates state, but serves no members. */
    struct endpoint listen;   /* for members; family 0 on a witness, and until the role is known */
    uint64_t started_ms;      /* wall clock */
    uint64_t trust_expires_s; /* the earliest expiry of a certificate that members need; Unix time, or 0 */
    uint64_t crl_due_s;       /* the earliest nextUpdate of the committed CRLs; Unix time, or 0 */
    uint64_t backup_last_s, backup_due_s; /* of its backup timer; backup_due_s is 0 without one */
    uint64_t policy_revision;             /* 0: the cluster has no policy yet */
    uint64_t policy_differs; /* the number of differences between its file and the cluster's policy */
    struct api_upstream upstreams[GROUP_MAX]; /* Only the primary has them. */
    size_t upstream_count;
    uint64_t minority_ms; /* when service without a quorum ends, in cluster time; 0 unless that has started */
    struct api_group {
        uint32_t id;
        bool has_third_party;                        /* A third-party router is a member. */
        uint64_t minority_ms;                        /* as above */
        char replay_absence[API_REPLAY_ABSENCE_MAX]; /* why it has no anti-replay, or empty */
    } groups[GROUP_MAX];
    size_t group_count;
    bool state_in_doubt;    /* It has no quorum, and its store may lack the latest keys, as after a reboot. */
    struct verdict verdict; /* as sent to its peers; without findings until there is a cluster */
    struct api_disk disk;
};

/* Returns zeros for a group that the event loop has yet to publish. */
static inline struct api_group api_health_group(const struct api_health *server, uint32_t id)
{
    for (size_t i = 0; i < server->group_count; i++)
        if (server->groups[i].id == id)
            return server->groups[i];
    return (struct api_group){0};
}

/* An external key server or cluster that announces its state for a group (docs/protocols/announcements.md).
 * Only the primary exchanges announcements with it. */
struct api_announced {
    char group[GROUP_NAME_MAX];
    uint8_t own_priority; /* of this cluster in the group */
    enum coop_role own_role;
    struct addr address; /* the peer's first configured address */
    uint8_t priority;
    enum coop_role role;
    enum coop_status status; /* 0: not reported yet */
    bool afar;         /* This server is not in contact with the peer, and knows only the committed state. */
    bool ike;          /* A phase 1 SA exists. */
    bool makes_keys;   /* This cluster's members receive the peer's keys. */
    bool heard;        /* An announcement has been received. */
    bool members_told; /* The peer has reported its member count. */
    uint64_t heard_ms; /* the age of the last announcement */
    uint64_t members;
    uint64_t sent, received, refused;  /* announcements */
    uint64_t sent_asks, received_asks; /* those that requested a reply */
    uint64_t sent_octets, received_octets;
};

/* The cluster as this server sees it. */
struct api_cluster {
    uint8_t cluster_id[CLUSTER_ID_LEN];
    uint8_t state_hash[32]; /* of all rows, at hash_index */
    uint64_t hash_index;    /* 0: not computed yet */
    struct cluster_status status;
    uint64_t minority_ms; /* as in api_health */
    size_t node_count;
    struct cluster_peer_status nodes[KS_NODE_MAX];
    size_t announced_count;
    struct api_announced announced[API_ANNOUNCED_MAX];
    uint64_t age_ms; /* of this copy; add it to the ages in nodes */
};

/* The observations of this server and of its peers. */
struct api_observations {
    uint64_t age_ms; /* of this copy; add it to the ages in list */
    size_t count;
    size_t omitted; /* further ones that did not fit into the peers' heartbeats */
    struct observation list[API_OBSERVATION_MAX];
};

#endif

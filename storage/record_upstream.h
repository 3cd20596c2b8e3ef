/* record_upstream.h - whether the cluster or external key servers create a group's TEKs. A group has this
 * row only once external servers have been configured for it. */
#ifndef STORAGE_RECORD_UPSTREAM_H
#define STORAGE_RECORD_UPSTREAM_H

#include "proto/coop/announcement.h"
#include "storage/record.h"

enum {
    UPSTREAM_SERVER_MAX = 4,
    TAKEN_MAX = 4, /* external TEKs that are valid at the same time */
    COOP_ADDRESSES_MAX = 7,
    COOP_TIMER_MIN_S = 5, /* without short_lifetimes */
};

enum key_leader {
    LEADER_OWN,
    LEADER_THERE,     /* external servers, with which the cluster registers */
    LEADER_ANNOUNCED, /* external servers that announce their keys (docs/protocols/announcements.md) */
};

enum leader_why {
    LEADER_ASKED,   /* by an operator */
    LEADER_FILE,    /* The configuration of a new group names external servers. */
    LEADER_LOST,    /* No external server answered, and their last TEK is about to expire. */
    LEADER_ELECTED, /* by the rules of docs/protocols/announcements.md */
    LEADER_GIVEN,   /* An operator resigned the role; the cluster creates keys until an election. */
};

/* The external key servers from which the cluster fetches keys. */
struct upstream_source {
    struct addr servers[UPSTREAM_SERVER_MAX]; /* in order of preference */
    size_t server_count;
    struct identity identity; /* of the group on those servers */
    bool holds;               /* If they are lost, the cluster does not take over. */
    bool checked;             /* The operator accepts a catch-all ACL and unrecognized attributes. */
    bool adopts;              /* The group adopts their ACL. */
    bool legacy;              /* 3DES and SHA-1 are accepted, for groups of routers only. */
};

/* An external peer with which the cluster exchanges announcements (docs/protocols/announcements.md). It is a
 * single server, or a cluster with several addresses. */
struct coop_peer_config {
    struct addr addresses[COOP_ADDRESSES_MAX];
    size_t count;
};
struct coop_config {
    uint8_t priority; /* of this cluster: 1..255 */
    uint32_t refresh_s, patience_s, retries;
    struct coop_peer_config peers[COOP_PEERS_MAX];
    size_t peer_count; /* 0: there are none */
};

struct upstream_record {
    uint32_t group_id;
    uint32_t term; /* grows with each GROUP_LEADER command; 0: none yet */
    enum key_leader leader;
    enum leader_why why;
    uint64_t since_ms;
    struct upstream_source source; /* the latest */
    struct coop_config coop;
    /* The known valid external TEKs. Those that were distributed are also in the group record. Empty while
     * the cluster creates the keys. */
    struct tek_record taken[TAKEN_MAX];
    uint64_t taken_use_ms[TAKEN_MAX]; /* when their members begin to send with each; 0: unknown */
    size_t taken_count;
};

void upstream_record_encode(struct writer *w, const struct upstream_record *r);
err_t upstream_record_decode(struct upstream_record *out, struct bytes row);
bool upstream_source_equal(const struct upstream_source *a, const struct upstream_source *b);
bool coop_config_equal(const struct coop_config *a, const struct coop_config *b);
bool coop_peer_has(const struct coop_peer_config *peer, const struct addr *addr);

#endif

/* memory.h - what the key servers remember of each other's word, and whether this one's disk went back in time (docs/design/decisions/0023). */
#ifndef CLUSTER_MEMORY_MEMORY_H
#define CLUSTER_MEMORY_MEMORY_H

#include "cluster/cluster.h"
#include "cluster/link/raft_transport.h"
#include "cluster/raft/first_word.h"
#include "cluster/raft/promise.h"

struct cluster;
struct peer;

enum {
    MEMORY_MAX = 2 * KS_NODE_MAX, /* servers, those that left among them */
    MEMORY_WRITE_MS = 60000,      /* between two writes */
    TWIN_SURE_MS = 3000,          /* a restarted process is refused for less than that */
};

struct remembered {
    uint8_t id[NODE_ID_LEN];
    struct promise promise;
    bool went_back; /* it said so: this id is silent for good */
};

struct memory {
    struct remembered list[MEMORY_MAX]; /* who was heard last stands last */
    size_t count;
    bool changed;
    uint64_t written_ms;
    struct first_word word;        /* of the others, before this server votes */
    struct endpoint home;          /* its own address as a leader committed it last; port 0: not known */
    char home_name[HOST_TEXT_MAX]; /* its committed DNS name, or empty */
    bool home_name_is_local;       /* the name led to this server when it last had a leader */

    /* another server has this identity */
    uint64_t twin_ms;             /* told so since then; 0: not */
    uint8_t twin_by[NODE_ID_LEN]; /* by that one first */
    bool twin_left;               /* this is the clone: it connects to nobody any more */

    /* coming back as a new one: cluster_anew.c */
    bool leaves; /* this process ends, the next one joins */
    uint64_t ask_ms;
    char token[JOIN_TOKEN_TEXT_MAX]; /* that it joins with, or gives */
    bool aside;                      /* what the old id had is still there */
    uint8_t helped[NODE_ID_LEN];     /* whom this leader gave a token */
    uint64_t help_ms;
    bool helping;
};

void cluster_memory_open(struct cluster *c); /* the disk is there */
/* That server gave its word for this much; noted before anything is counted that follows from it. */
void cluster_memory_note(struct cluster *c, const uint8_t id[NODE_ID_LEN], const struct promise *promise);
void cluster_memory_note_back(struct cluster *c, const uint8_t id[NODE_ID_LEN], bool went_back);
bool cluster_memory_is_back(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);
void cluster_memory_of(const struct cluster *c, const uint8_t id[NODE_ID_LEN], struct promise *out);
void cluster_memory_begin(struct cluster *c); /* from now on the others have time to speak */
/* Has this server a vote now? Again whenever somebody was heard, and with time. */
void cluster_memory_judge(struct cluster *c);
/* ---- its address: cluster_home.c ---- */
void cluster_home_open(struct cluster *c);
/* Gives a recovered directory the last address of the old one, so that it too can start without DNS. */
err_t cluster_home_copy(const struct disk *disk, const char *from_dir, const char *to_dir) MUST_USE;
void cluster_home_keep(struct cluster *c);       /* stores what is committed, if it changed */
bool cluster_has_moved(const struct cluster *c); /* and nobody has committed it yet */
/* A peer says what it remembers of this server. */
void cluster_memory_compare(struct cluster *c, const struct peer *peer, const struct promise *of_us);
void cluster_memory_tick(struct cluster *c, uint64_t now_ms);
void cluster_memory_stop(struct cluster *c); /* the last write */
/* That peer would not have us, or ended the connection, and says why; it takes us. */
void cluster_twin_hear(struct cluster *c, const struct peer *peer, enum transport_reason reason);
void cluster_twin_welcome(struct cluster *c, const struct peer *peer);

/* ---- coming back: cluster_anew.c ---- */
err_t cluster_anew_begin(
    struct cluster *c) MUST_USE; /* before anything is read: is this server to join anew? */
void cluster_anew_asked(struct cluster *c, err_t err); /* how the request to join ended */
void cluster_anew_tick(struct cluster *c, uint64_t now_ms);
void cluster_anew_token(struct cluster *c, const struct peer *peer, struct bytes body);
void cluster_anew_ask(struct cluster *c, const struct peer *peer); /* a peer asks this server for a token */
bool cluster_anew_clear(
    struct cluster
        *c); /* the leader's part: rows whose address has a newer server. true: a command is on its way */

bool cluster_is_suspended(const struct cluster *c); /* takes no part in Raft */
bool cluster_must_rejoin(const struct cluster *c);
bool cluster_most_rolled_back(const struct cluster *c);

#endif

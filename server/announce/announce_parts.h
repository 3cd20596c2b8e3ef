/* announce_parts.h - the inside of this room: what a key server knows of those outside its cluster that announce their state (docs/protocols/announcements.md).
 * link.c: phase-1 SAs with them; speak.c and hear.c: what is said; members.c: lists of members; announce.c: the elections and the time. */
#ifndef SERVER_ANNOUNCE_ANNOUNCE_PARTS_H
#define SERVER_ANNOUNCE_ANNOUNCE_PARTS_H

#include "proto/coop/lists.h"
#include "proto/coop/parts.h"
#include "server/announce/announce.h"

enum {
    LINKS_MAX = 64,         /* addresses of peers, in all groups */
    LINK_PAUSE_MS = 5000,   /* between two tries to reach one */
    LINK_QUIET_MS = 8000,   /* so long without a word from there, then it is asked for a sign of life */
    LINK_ASK_MS = 4000,     /* between two of those */
    LINK_DEAD_MS = 22000,   /* then the SA is given up: it may have been started anew */
    WHOLE_MAX = 512 * 1024, /* octets of an announcement */
    LOOK_MS = 1000,         /* between checks for groups with peers */
    SYNC_MS = 1000,         /* between checks for changed bars and runway keys */
    TAKE_MS = 5000,         /* from the beginning to follow somebody to its keys */
    ALONE_ASK_MS = 10000,   /* between two looks whether keys can be taken again */
    WHOLE_KEPT_MS = 30000,  /* it is sent again as it was */
    OLD_MS = 60000,         /* what was overtaken so long ago is refused */
    LINK_PARTS_S = 256,     /* datagrams of one peer that are looked at in a second, */
    LINK_PARTS_MAX = 512,   /* and at once */
};

struct greeting {
    struct registration reg;
    struct registration_effects effects;
    struct ike_policy ike; /* outlives the exchange, whatever is configured meanwhile */
    uint64_t id;           /* of its jobs */
};

/* One address. */
struct link {
    struct addr addr;
    uint64_t id;
    struct greeting *greeting; /* phase 1 that we began is under way */
    uint64_t retry_ms;
    struct isakmp_sa sa; /* that came of it; established: it is there */
    uint64_t expires_ms;
    uint64_t theirs; /* one that they began (ike_table.h), if they were heard under it last; else 0 */
    uint64_t heard_ms, asked_ms;
    uint32_t dpd_seq;
    bool dpd_open; /* it has not answered the last one */
    uint64_t parts_ms;
    uint32_t parts; /* datagrams of it that were looked at lately */
};

/* An announcement that may have to be sent again as it was, so that those of its parts that arrived count. */
struct said {
    uint8_t *octets; /* heap; NULL: none */
    size_t len;
    uint64_t state, sequence, ms;
    enum coop_role role;
};

/* The fields of a SYNC section. */
struct sync_status {
    uint64_t bars, bars_applied, exposed, flags;
};

/* A peer's live TEKs that a member evicted here may hold. */
struct suspects {
    uint32_t spis[GROUP_TEK_MAX]; /* oldest first */
    size_t count;
    uint32_t reset; /* reset_generation when they were listed */
};

/* A peer of a group: a single key server or a cluster. */
struct voice {
    uint64_t sender; /* by which it calls itself */
    uint64_t sent, sent_asks, received, received_asks, refused;
    uint64_t sent_octets, received_octets;
    bool members_told;
    uint64_t members;            /* registered there */
    bool taking;                 /* KEYS_TAKEN is on its way */
    struct addr from;            /* heard from there last */
    uint64_t old, older, old_ms; /* the highest sequence when that was looked at last, and the time before */
    struct said keys, list;
    struct lists lists;
    bool syncs;                         /* Both sides support SYNC. */
    struct sync_status sync, sync_sent; /* last received and last sent */
    uint64_t bars_applied;              /* tag of the peer's list that is committed here; 0: none */
    struct suspects suspects;
};

struct concert {
    bool used;
    uint32_t group_id;
    struct coop_config config;
    struct election e;
    struct voice voices[COOP_PEERS_MAX];
    uint64_t state; /* as it was announced last */
    uint32_t term;  /* of the last word on who makes the keys that was looked at */
    bool proposed;  /* GROUP_LEADER is on its way */
    int previous;   /* the last one that was primary: a peer, or ELECTION_OWN */
    bool alone; /* keys of the one that is to make them cannot be taken, so members get ours until they can */
    uint64_t alone_ms;     /* the next time to see whether they can */
    struct roster members; /* ours, as they are told */
    uint64_t gathered_ms;
    uint64_t bars;      /* tag of the announced bars; 0 until it is computed */
    uint64_t bars_sum;  /* of the table from which it was computed */
    bool bars_partial;  /* The group has more bars than an announcement holds. */
    uint64_t sync_ms;   /* the next sync_tick */
    uint64_t keys_seen; /* summarizes the TEKs and the runway at the last one */
    bool keys_changed;
};

struct announcer {
    struct link links[LINKS_MAX];
    size_t link_count;
    uint64_t last_link, retry_ms;
    struct concert concerts[GROUP_MAX];
    struct piles piles;
    bool speaks;
    uint64_t sequence;
    uint8_t body[WHOLE_MAX]; /* being made, wiped behind each */
};

/* link.c */
struct link *link_find(struct announcer *a, const struct addr *addr); /* NULL: it is none of a peer's */
bool link_is_up(const struct core *core, const struct link *link);
/* A notify under its newest SA. False: there is none. */
bool link_say(struct core *core, struct link *link, struct bytes data);
void link_tick(struct core *core, struct link *link, uint64_t *next_ms);
void link_close(struct link *link);
/* Somebody else speaks at that peer: what was recorded under its other SAs opens no more. */
void link_forget_others(struct core *core, const struct coop_peer_config *peer, const struct link *link);

/* speak.c */
uint64_t speak_state(const struct ks_group *group); /* grows with each change of what members are told */
void speak(struct core *core, struct concert *c, const struct ks_group *group,
           const struct election_effects *out);
/* Section MEMBERS for one peer, or what was told it last once more. */
void speak_members(struct core *core, struct concert *c, const struct ks_group *group, size_t peer,
                   bool again);
void speak_bars(struct core *core, struct concert *c, const struct ks_group *group, size_t peer);
void speak_forget(struct concert *c); /* what was said last */

/* members.c */
void members_tick(struct core *core, struct concert *c, const struct ks_group *group, uint64_t *next_ms);
/* What an announcement says of lists; news: its header counts. True: it is to be told at once what we have. */
bool members_hear(struct core *core, struct concert *c, size_t peer, const struct announcement *a, bool news);
void members_forget(struct concert *c);

/* sync.c */
void sync_add(struct core *core, struct concert *c, const struct ks_group *group, size_t peer,
              struct announcement *a, struct writer *w);
/* Only for announcements with a fresh header. */
void sync_receive(struct core *core, struct concert *c, const struct ks_group *group, size_t peer,
                  const struct announcement *a);
void sync_tick(struct core *core, struct concert *c, const struct ks_group *group, uint64_t *next_ms);
/* True while the peer's keys would be sent under a KEK that an evicted member holds. */
bool sync_delays_keys(const struct core *core, const struct voice *voice, const struct ks_group *group);
/* True while following the peer would undo an eviction on either side. */
bool sync_delays_merge(const struct concert *c, const struct voice *voice, const struct ks_group *group);
/* The next announcement repeats a proposal that fails. */
void sync_propose(struct core *core, const struct command *command);

/* bars.c */
void bars_update(const struct core *core, struct concert *c); /* recomputes the tags */
void bars_add(const struct core *core, const struct concert *c, struct announcement *a, struct writer *w);
err_t bars_receive(struct core *core, struct concert *c, size_t peer, const struct announcement *a);

/* runway.c */
void runway_add(const struct core *core, const struct ks_group *group, struct announcement *a,
                struct writer *w);
err_t runway_receive(struct core *core, const struct ks_group *group, const struct announcement *a);

/* hear.c */
/* theirs: the SA, if they began it (ike_table.h), else 0. */
void hear(struct core *core, const struct addr *from, const struct isakmp_sa *sa, uint64_t theirs,
          struct bytes data);

/* announce.c */
void announce_act(struct core *core, struct concert *c, const struct ks_group *group,
                  const struct election_effects *out);
/* An SA with it is there: whoever looks for a primary asks at once. */
void announce_reached(struct core *core, const struct link *link);
/* Is it one of our cluster's addresses? */
bool announce_is_ours(const struct core *core, const struct ks_group *group, const uint8_t address[16]);
void announce_map(const struct addr *addr, uint8_t out[16]); /* as in announcements */

#endif

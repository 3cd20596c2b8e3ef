/* election.h - who makes the keys of one group, among clusters and single servers that announce their state to each other (docs/protocols/announcements.md,
 * Election). A cluster is one peer; the server that speaks for it runs this. Pure: the caller has the clock and the network.
 *
 * Two things never go back. What a peer says of itself counts only under a higher sequence than before; what it brings, only with a higher
 * state number than was taken. So nothing that is repeated, by the network or by somebody who recorded it, moves anything. */
#ifndef PROTO_COOP_ELECTION_H
#define PROTO_COOP_ELECTION_H

#include "proto/coop/announcement.h"

enum {
    ELECTION_NOBODY = -1,
    ELECTION_OWN = -2, /* we */
    ELECTION_REFRESH_MS = 20000,
    ELECTION_PATIENCE_MS = 30000,
    ELECTION_RETRIES = 2,
    ELECTION_REST_MS = 120000,  /* who gave the role away is not primary again for so long */
    ELECTION_ANSWER_MS = 1000,  /* between two answers to one peer, and between two questions */
    ELECTION_PROPOSE_MS = 1000, /* a change that was not committed is proposed again */
};

struct election_terms {
    uint64_t priority; /* 1..255 */
    uint8_t address[16];
    uint64_t refresh_ms, patience_ms;
    unsigned retries;
    size_t peer_count; /* 1..COOP_PEERS_MAX */
};

enum election_state {
    ELECTION_SILENT, /* another server of ours speaks, or none may */
    ELECTION_SEARCH,
    ELECTION_SECONDARY,
    ELECTION_PRIMARY,
};

/* What an announcement says to the election. */
struct election_word {
    uint64_t sequence; /* epoch and counter */
    uint64_t role, priority, why, term, state;
    uint8_t address[16];
    bool hears_primary; /* it is a secondary and names a primary, which is none of ours */
    bool names_us;      /* it takes one of ours for the primary */
    bool asks;          /* an answer is wanted */
    bool brings;        /* keys */
};

struct election_peer {
    bool heard;    /* ever */
    bool alive;    /* and that lately */
    bool answered; /* since the search began */
    uint64_t heard_ms;
    struct election_word word;      /* the latest */
    uint64_t taken;                 /* state number of what was taken from it */
    uint64_t rests_ms;              /* it is not primary before */
    uint64_t answered_ms, asked_ms; /* by us */
};

struct election {
    struct election_terms terms;
    struct election_peer peers[COOP_PEERS_MAX];
    enum election_state state;
    int primary;         /* a peer, ELECTION_OWN or ELECTION_NOBODY */
    bool through;        /* the primary is heard by that peer, not by us */
    int committed;       /* whose keys our members get: a peer, or ELECTION_OWN */
    int wanted;          /* the same as it should be */
    uint64_t primary_ms; /* when it was last heard to be one */
    uint64_t term, proposed_ms, begun_ms, searched_ms, refreshed_ms, rests_ms;
    unsigned tries;
};

struct election_send {
    bool send;
    bool ask;   /* with the flag that wants an answer */
    bool whole; /* with keys and all */
    enum coop_why why;
};

/* What is to be done. */
struct election_effects {
    struct election_send to[COOP_PEERS_MAX];
    bool
        propose; /* GROUP_LEADER: the group's keys come from election.wanted. Its end is told by election_committed */
    bool take;                    /* what this announcement brought; then election_took */
    uint32_t reached, lost;       /* bits 1 << peer */
    bool searches, leads, yields; /* it has begun to look for a primary; is one; was one and is not */
};

void election_init(struct election *e, const struct election_terms *terms);
/* We may speak: there is a quorum, and this server is its voice. committed: as the replicated state has it. */
void election_start(struct election *e, int committed, uint64_t now_ms, struct election_effects *out);
void election_stop(struct election *e);
void election_heard(struct election *e, size_t peer, const struct election_word *word, uint64_t now_ms,
                    struct election_effects *out);
void election_took(struct election *e, size_t peer, uint64_t state);
/* Whose keys our members get was committed. */
void election_committed(struct election *e, int who, uint64_t now_ms, struct election_effects *out);
/* Our keys changed. */
void election_changed(struct election *e, uint64_t now_ms, struct election_effects *out);
/* An operator gives the role away, or what would become ours. */
void election_step_down(struct election *e, uint64_t now_ms, struct election_effects *out);
void election_tick(struct election *e, uint64_t now_ms, struct election_effects *out);
uint64_t election_wake_ms(const struct election *e); /* of the next tick; UINT64_MAX: none */
/* Somebody else speaks there: its numbers begin anew. */
void election_new_sender(struct election *e, size_t peer);

enum coop_role election_role(const struct election *e);
enum coop_status election_status(const struct election_peer *peer);
/* Of a and b, whose keys count if both make some? Higher priority, then higher address. */
bool election_is_better(uint64_t priority, const uint8_t address[16], const struct election_word *than);

#endif

/* raft_node.h - one Raft server without clock, disk or network: events in, updates out. The only module that
 * knows libraft (its raft_step core, 0.22.1; see raft_node_version.h).
 *
 * The caller, after every event:
 *   1. term_changed: makes term and vote durable before anything else of this update and of later ones.
 *   2. entries: appends raft_node_entry(node, first ..) to the log on disk, in order, and calls
 * raft_node_persisted once per update that had entries, in that order. An index that was there before is
 * replaced, with all behind it.
 *   3. install: writes the snapshot, restores the state machine from it, resets the log on disk, calls
 * raft_node_installed.
 *   4. messages: sends them; after 1. They may get lost, repeated and reordered.
 *   5. applies entries up to raft_node_applicable, in order, and calls raft_node_applied for each
 * configuration among them.
 *   6. calls raft_node_timeout at raft_node_deadline.
 * libraft's contract has three rules that its header does not tell; they are kept here: nothing is applied
 * while a snapshot is being installed; at start a log that ends before the snapshot is dropped; a snapshot is
 * taken only up to what is stored. */
#ifndef CLUSTER_RAFT_RAFT_NODE_H
#define CLUSTER_RAFT_RAFT_NODE_H

#include "base/wire.h"
#include "cluster/log/snapshot_file.h"
#include "cluster/raft/promise.h"

enum {
    RAFT_VOTER_MAX = 7,
    RAFT_MEMBER_MAX = 16,
    RAFT_MESSAGE_MAX = 4 << 20, /* octets of an encoded message without snapshot */
    RAFT_APPEND_MAX = 256,      /* entries in one append message */
    RAFT_WINDOW_MS = 750,       /* default of raft_node_timing.window_ms */
    RAFT_PENDING_MAX = 4096,    /* writes to the log that are not persisted yet */
};

enum raft_entry_kind { ENTRY_COMMAND = 1, ENTRY_BARRIER = 2, ENTRY_CHANGE = 3 };

struct raft_node_entry {
    uint64_t term;
    enum raft_entry_kind kind;
    struct bytes data; /* length a multiple of 8 */
};

struct raft_node_message {
    uint64_t to;
    struct bytes body;  /* for raft_node_receive of the other side */
    bool with_snapshot; /* the transport adds the newest snapshot's stream */
    uint64_t snapshot_index;
};

struct raft_node_update {
    bool term_changed;
    uint64_t term;
    uint64_t vote;
    uint64_t first_index; /* of entries to write; 0: none */
    size_t entry_count;
    bool install;
    struct snapshot_meta install_meta;        /* valid with install */
    struct bytes install_stream;              /* borrowed until raft_node_installed */
    const struct raft_node_message *messages; /* borrowed until the next event */
    size_t message_count;
    bool role_changed;
};

struct raft_node_options {
    uint64_t id;   /* not 0 */
    uint32_t seed; /* of election timeouts */
    unsigned election_ms;
    unsigned heartbeat_ms;
};

struct raft_node;
err_t raft_node_open(struct raft_node **out, const struct raft_node_options *options);
void raft_node_free(struct raft_node *node);

/* The first entry of a new cluster: these voters. Heap, *out_len a multiple of 8; the caller frees. */
err_t raft_node_bootstrap(const uint64_t *voters, size_t count, uint8_t **out, size_t *out_len);

/* What was found on disk, entry after entry (copied); then start. The reader of a log calls load for each
 * entry, reset and truncate as written. An entry below the first one replaces all. E_CORRUPT: a gap. */
err_t raft_node_load(struct raft_node *node, uint64_t index, const struct raft_node_entry *entry);
err_t raft_node_load_reset(struct raft_node *node, uint64_t next_index);
err_t raft_node_load_truncate(struct raft_node *node, uint64_t index);
/* snapshot: the newest on disk, or NULL. *dropped: the log on disk must be reset to snapshot->index + 1
 * before anything is appended. E_CORRUPT: log and snapshot leave a gap, or the first entry is no
 * configuration. */
err_t raft_node_start(struct raft_node *node, uint64_t now_ms, uint64_t term, uint64_t vote,
                      const struct snapshot_meta *snapshot, bool *dropped,
                      struct raft_node_update *update);

/* One entry, copied. E_NOT_PRIMARY when not leader, E_LIMIT (length, pending writes), E_AGAIN (leadership is being
 * handed over). */
err_t raft_node_submit(struct raft_node *node, uint64_t now_ms, enum raft_entry_kind kind, struct bytes data,
                       struct raft_node_update *update);
err_t raft_node_persisted(struct raft_node *node, uint64_t now_ms, struct raft_node_update *update);
err_t raft_node_installed(struct raft_node *node, uint64_t now_ms, struct raft_node_update *update);
err_t raft_node_timeout(struct raft_node *node, uint64_t now_ms, struct raft_node_update *update);
/* A message of a peer; snapshot: the stream that came with it, empty if none (copied). A malformed one is
 * E_CORRUPT and changes nothing. So does E_STALE: the leader lacks an entry that is committed here. */
err_t raft_node_receive(struct raft_node *node, uint64_t now_ms, uint64_t from, struct bytes body,
                        struct bytes snapshot, struct raft_node_update *update);
/* The configuration entry at index was applied. */
err_t raft_node_applied(struct raft_node *node, uint64_t now_ms, uint64_t index,
                        struct raft_node_update *update);
/* What a snapshot of the state after entry 'applied' stands for. E_STATE: not now (installing, not stored,
 * nothing new). */
err_t raft_node_snapshot_meta(const struct raft_node *node, uint64_t applied,
                              struct snapshot_meta *out);
/* It is on disk: entries up to index - trailing leave memory. */
err_t raft_node_snapshot_done(struct raft_node *node, uint64_t now_ms, const struct snapshot_meta *meta,
                              unsigned trailing, struct raft_node_update *update);

enum raft_member { MEMBER_NONE, MEMBER_STANDBY, MEMBER_VOTER };
/* The configuration that counts now, committed or not. */
size_t raft_node_members(const struct raft_node *node, uint64_t ids[RAFT_MEMBER_MAX],
                         enum raft_member roles[RAFT_MEMBER_MAX]);
enum raft_member raft_node_member(const struct raft_node *node, uint64_t id); /* in that configuration */
/* In the configuration at that index, which must not precede the snapshot. */
bool raft_node_was_voter(const struct raft_node *node, uint64_t index, uint64_t id);
/* The last entry that a follower, or this leader itself, has reported as stored in this term; 0: none. */
uint64_t raft_node_matched(const struct raft_node *node, uint64_t id);
/* Voters by the log that was loaded, before the start; 0: it has no configuration. */
unsigned raft_node_loaded_voters(const struct raft_node *node);
bool raft_node_is_changing(const struct raft_node *node); /* is it not committed yet? */
/* One server more, less (MEMBER_NONE) or in another role, as an entry. E_NOT_PRIMARY; E_STATE: a change is going
 * on, or there is nothing to change, or the last voter would go; E_LIMIT: RAFT_VOTER_MAX, RAFT_MEMBER_MAX;
 * E_AGAIN: this leader has yet to commit an entry of its own term. */
err_t raft_node_change(struct raft_node *node, uint64_t now_ms, uint64_t id, enum raft_member role,
                       struct raft_node_update *update);

/* Hands leadership to that voter, which is asked to stand for election once it has all entries. Until that is over,
 * at the latest after an election time-out, raft_node_submit gives E_AGAIN. E_NOT_PRIMARY; E_NOT_FOUND: no voter
 * but this server has that id; E_STATE: one is going on. */
err_t raft_node_transfer(struct raft_node *node, uint64_t now_ms, uint64_t id,
                         struct raft_node_update *update);
uint64_t raft_node_transferee(const struct raft_node *node); /* 0: none */
/* While it is silent this server takes no part: it sends, takes and times out nothing, and leads nobody. Also before raft_node_start. */
void raft_node_silence(struct raft_node *node, bool silent);
/* While it abstains it takes entries and acknowledges them, but gives no vote and does not stand; the last request is answered afterwards. Also
 * before raft_node_start. */
void raft_node_abstain(struct raft_node *node, bool abstains);
/* Sets how many terms this server skips whenever it stands for election. */
void raft_node_skip_terms(struct raft_node *node, uint32_t count);
/* The transport knows that the leader's process is gone: a follower of it no longer refuses votes for its sake, and
 * stands for election itself in delay_ms instead of an election time-out. Raft is safe whatever the timers do.
 * Raft's deadline changes. */
void raft_node_leader_lost(struct raft_node *node, uint64_t now_ms, uint64_t id, unsigned delay_ms);

struct raft_node_timing {
    unsigned election_ms;
    unsigned
        vote_ms; /* added to the election timeout after voting, while the other voters save their votes */
    unsigned window_ms; /* A follower has as much data in flight as it acknowledges in this time. */
};
/* These three change Raft's deadline. */
void raft_node_set_timing(struct raft_node *node, const struct raft_node_timing *timing);
/* The election timer is suspended while term and vote are being saved. */
void raft_node_saving_term(struct raft_node *node, uint64_t now_ms, bool saving);
/* Part of a long message has arrived from the leader. It counts as a heartbeat, since those are queued behind it. */
err_t raft_node_receiving(struct raft_node *node, uint64_t now_ms, struct raft_node_update *update);

/* The transport has started or stopped sending that snapshot (index 0: any). It is not repeated in between. */
void raft_node_snapshot_in_transit(struct raft_node *node, uint64_t id, uint64_t index, bool in_transit);
/* Whether this leader is replicating to that follower and has yet to send it the entry at index. */
bool raft_node_is_catching_up(struct raft_node *node, uint64_t id, uint64_t index);
bool raft_node_is_other_voter(const struct raft_node *node, uint64_t id);

/* What this server has given its word for: never less than before within a life, never more than its disk has. */
void raft_node_promised(const struct raft_node *node, struct promise *out);
/* What its disk has of that, to compare with what others remember: the last entry is the log's, whoever has it too. */
void raft_node_kept(const struct raft_node *node, struct promise *out);
/* The last entry that is on disk, or zeros while a snapshot is replacing the log. */
struct promise raft_node_stored(const struct raft_node *node);
enum raft_purpose {
    RAFT_FOR_LEADING,   /* entries, a snapshot or a handover; also a malformed message */
    RAFT_FOR_ELECTING,  /* a request for a vote, or its answer */
    RAFT_FOR_FOLLOWING, /* an answer to the leader */
};
enum raft_purpose raft_node_purpose_of(struct bytes body);
/* What the sender of that message gives its word for by it: a vote, or entries for this leader. term 0: nothing. */
void raft_node_promised_by(const struct raft_node *node, struct bytes body, struct promise *out);

/* Of the writes that are not persisted yet, the one at that place, oldest first: the last of its entries that none of those behind it replaces;
 * before its first: all are. Only so far it may be written, as raft_node_entry has the new ones already, and what lies before them is still old. */
uint64_t raft_node_write_last(const struct raft_node *node, size_t place);

/* NULL if it is not in memory (any more). Borrowed until the next event. */
const struct raft_node_entry *raft_node_entry(const struct raft_node *node, uint64_t index);
uint64_t raft_node_first(const struct raft_node *node); /* first index in memory; last + 1 when none is */
uint64_t raft_node_last(const struct raft_node *node);
uint64_t raft_node_applicable(const struct raft_node *node); /* 0 while installing */
uint64_t raft_node_commit(const struct raft_node *node);
uint64_t raft_node_term(const struct raft_node *node);
uint64_t raft_node_leader(const struct raft_node *node);   /* id, 0 unknown */
uint64_t raft_node_deadline(const struct raft_node *node); /* ms */
bool raft_node_is_leader(const struct raft_node *node);
const char *raft_node_role(const struct raft_node *node); /* "leader", "follower", "candidate", "standby" */
unsigned raft_node_voters(const struct raft_node *node);

#endif

/* raft_node_internal.h - what raft_node*.c share; nobody else includes it, so that raft.h stays here. */
#ifndef CLUSTER_RAFT_RAFT_NODE_INTERNAL_H
#define CLUSTER_RAFT_RAFT_NODE_INTERNAL_H

#include <raft.h>

#include "cluster/raft/entry_log.h"

enum {
    RAFT_ADDRESS_MAX = 24,
    RAFT_SERVER_MAX = 16, /* voters and others in a configuration */
    VOTE_REQUEST_MAX = 64,
};

/* A write to the log that was handed out: how far it counts once it is on disk. A later write that replaces a
 * part of it lowers that, down to nothing (last < first). */
struct pending_write {
    uint64_t first;
    uint64_t last;
};

/* A request for a vote that came while there was none to give: answered as soon as there is, or two who may vote at different moments would miss
 * each other for an election time-out. */
struct held_request {
    uint64_t from;
    size_t len; /* 0: none */
    uint8_t body[VOTE_REQUEST_MAX];
};

enum flow_state {
    FLOW_STREAM, /* Entries are sent as the window allows. */
    FLOW_PROBE,  /* Empty appends search for the last common entry. */
    FLOW_SNAPSHOT_DUE,
    FLOW_SNAPSHOT,
};

/* The entry that filled the window. */
struct flow_sample {
    uint64_t index; /* 0: none */
    uint64_t in_flight, sent_ms;
};

/* The leader's replication state for one follower. */
struct flow {
    uint64_t id;
    enum flow_state state;
    uint64_t sent, acked;       /* indexes; the next append follows sent */
    uint64_t in_flight, window; /* bytes */
    struct flow_sample timed;
    uint64_t sent_ms;
    bool prompted;   /* A heartbeat is due. */
    bool in_transit; /* The transport is still sending the snapshot. */
    bool fenced;     /* An append was accepted in this state, so all earlier rejections have arrived. */
};

struct raft_node {
    struct raft raft;
    struct raft_tracer tracer;
    uint64_t id;
    struct entry_log log;
    struct snapshot_meta snapshot; /* the newest; index 0: none */
    bool started;
    bool silent; /* to the others it has crashed */
    bool abstains;
    uint32_t skipped_terms;
    struct held_request held;
    struct raft_buffer install;    /* stream that is being installed */
    struct pending_write *pending; /* ring of RAFT_PENDING_MAX */
    size_t pending_head;
    size_t pending_count;
    struct raft_node_message *messages;
    size_t message_cap;
    size_t message_count;
    uint64_t acked_term, acked; /* the last entry that the leader of that term was told to be on our disk */
    uint64_t led_ms;            /* a leader was heard then */
    uint64_t led_term;          /* the term of that leader */
    int refused;                /* type of the message of an older term that is being answered; 0: none */
    struct flow flows[RAFT_SERVER_MAX];
    size_t flow_count; /* 0 unless it is the leader */
    struct raft_node_timing timing;
    unsigned drawn_for_ms; /* the election timeout for which the running timer was last redrawn */
    bool saving_term;
    bool awaits_election; /* It has voted and knows no leader yet. */
    uint64_t replied_ms;  /* to an append */
};

err_t raft_node_err(int rc);
/* One raft_step with everything behind it: entries into the log, messages encoded. */
err_t raft_node_step(struct raft_node *node, uint64_t now_ms, struct raft_event *event,
                     struct raft_node_update *update);
void raft_node_drop_messages(struct raft_node *node); /* of the event before */
const char *raft_node_address(uint64_t id, char out[RAFT_ADDRESS_MAX]);
/* After each step: libraft's configurations are what the log says. changed: the step brought one or took one away. */
err_t raft_node_settle(struct raft_node *node, bool changed);
/* The present configuration with the one server changed. The caller closes it, also on error. */
err_t raft_conf_change(const struct raft_node *node, uint64_t id, enum raft_member role,
                       struct raft_configuration *out);
err_t raft_conf_decode(struct bytes conf, struct raft_configuration *out);
/* Into the meta data of a snapshot. E_LIMIT: longer than SNAPSHOT_CONF_MAX; E_NO_MEMORY. */
err_t raft_conf_encode(const struct raft_configuration *conf, struct snapshot_meta *out);

/* Adds a message to the current update. */
err_t raft_node_emit(struct raft_node *node, const struct raft_message *message);
/* A follower that hears its leader replies once per heartbeat interval, even if it has nothing to acknowledge yet. */
err_t raft_node_keep_alive(struct raft_node *node, uint64_t now_ms);
/* True if the leader of the current term is known. After a follower has voted in a leadership transfer, libraft
 * still names the previous leader. */
bool raft_node_term_has_leader(const struct raft_node *node);

/* Keeps one flow per follower. A new one assumes that its follower has the entries up to last. */
void raft_flow_track(struct raft_node *node, uint64_t last);
/* Sees a reply before libraft does, and turns a rejection into a reply that acknowledges nothing. */
void raft_flow_result(struct raft_node *node, uint64_t now_ms, uint64_t from,
                      struct raft_append_entries_result *result);
/* Returns true if this message from libraft must not be sent. */
bool raft_flow_intercept(struct raft_node *node, const struct raft_message *message);
err_t raft_flow_send(struct raft_node *node);

/* A message of libraft as bytes (heap), entries taken from the node's log. E_NOT_FOUND: they are gone; the
 * message is dropped, which Raft allows. */
err_t raft_message_encode(const struct raft_node *node, const struct raft_message *message,
                          struct raft_node_message *out);
/* The other way. Entries and their one batch, configuration and stream are made with raft_malloc, as libraft
 * wants to free them. */
err_t raft_message_decode(struct raft_message *out, struct bytes body, struct bytes snapshot);
/* Frees what decode made, of a message that libraft did not take. */
void raft_message_close(struct raft_message *message);

#endif

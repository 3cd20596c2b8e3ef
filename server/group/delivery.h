/* delivery.h - delivers one rekey to a group's members. Pure: the caller supplies the time and the socket.
 *
 * Round 0 goes to every member. retransmit_count further rounds, retransmit_s apart, go to those that have
 * not acknowledged (RFC 8263 6). All passes are paced. If the rekey is large enough to overflow a queue,
 * repair passes between the rounds resend it after one round-trip time to members that normally
 * acknowledge.
 *
 * With multicast, each round is one datagram and all rounds are sent. A member that registers meanwhile
 * causes an extra copy. A rekey that leaves a multicast group is also unicast, because that group may be
 * broken.
 *
 * A member's registered port may be the work of a NAT whose mapping has since expired. If it is not the
 * standard port, the later rounds therefore go to both.
 *
 * In-band members get the rekey from the server that holds their channel (channel.h). The delivery only waits for
 * their acknowledgements, and prompts those that are late to check whether that server is alive. */
#ifndef SERVER_GROUP_DELIVERY_H
#define SERVER_GROUP_DELIVERY_H

#include "cluster/command/tally_entry.h"
#include "cluster/state/ks_state.h"
#include "server/group/pacer.h"

enum {
    PUSH_BATCH = 256,      /* datagrams per tick, at most */
    PUSH_BLOCKED_MS = 5,   /* pause after the socket was full */
    PUSH_WAIT_MS = 10000,  /* for the last acknowledgements, at least (RFC 8263 6) */
    PUSH_AGAIN_MS = 1000,  /* between two datagrams to a multicast group, at least */
    PUSH_PROMPT_MS = 2000, /* before the first liveness hint, in addition to the delivery time */
    PUSH_TARGET_MAX = 2 * GROUP_MEMBER_MAX,
};

struct delivery_target {
    struct endpoint endpoint;
    uint32_t next, next_id; /* hash chains, as index + 1 */
    uint32_t id_at;         /* offset of the identity in ids */
    uint8_t id_type;
    uint8_t id_len;
    bool closed; /* acknowledged, or needs no datagram any more */
    bool acked;
    bool in_band;
    bool responsive;       /* expected to acknowledge */
    uint8_t copies;        /* sent so far, saturating */
    uint32_t sent_ms;      /* of the first copy, relative to begun_ms */
    uint32_t registered_s; /* cluster time of its last registration */
};

enum push_phase { PUSH_SENDING, PUSH_WAITING, PUSH_OVER };

struct delivery {
    uint32_t group_id;
    uint32_t seq;
    uint8_t kek_spi[KEK_SPI_LEN];
    struct addr local;
    struct endpoint group; /* multicast; family 0: to each target */
    struct endpoint left;  /* the multicast group being left; family 0: none */
    bool wants_ack;
    bool doubted;   /* An evicted member could forge acknowledgements, so all rounds are sent. */
    struct kek kek; /* protects the rekey and authenticates its acknowledgements */
    uint8_t *datagram;
    size_t datagram_len; /* of the GDOI message, which a GSA_REKEY may follow */
    size_t bundle_len;
    bool multicasts_gdoi;
    uint32_t in_band, in_band_acked; /* targets */
    uint64_t prompt_ms;              /* when the next liveness hints are due */
    size_t prompt_cursor;
    enum push_phase phase;
    uint32_t round;       /* 0: the first */
    uint32_t round_count; /* repeats after the first */
    uint64_t period_ms;
    bool has_short_pauses; /* see delivery_hurry */
    uint64_t last_wait_ms;
    uint64_t begun_ms;
    uint64_t least_ms; /* earliest end; see delivery_keep */
    uint64_t over_ms;
    /* For wait_for_wan in delivery_driver.c: its result, and whether anybody has tried to register. */
    uint64_t wan_wait_ms;
    bool heard_registration;
    uint64_t next_ms;  /* when delivery_step has something to do */
    uint64_t round_ms; /* when the next round is due, or the final wait ends */
    uint64_t sent_ms;  /* time of the latest datagram */
    bool again;        /* multicast: a new member needs a copy */
    struct pacer pacer;
    uint32_t planned_kbps;          /* timing_delivery_kbps at the start */
    bool repairing;                 /* The current pass is a repair pass. */
    unsigned repairs, idle_repairs; /* in this round; since the last acknowledgement */
    uint32_t awaited;               /* responsive targets that have not acknowledged */
    size_t cursor;                  /* next target of the current pass */
    uint32_t open;                  /* targets that are not closed */
    uint32_t acked;
    uint32_t sent;
    uint32_t retransmits;
    struct delivery_target *targets;
    size_t count, cap;
    uint8_t *ids;
    size_t ids_len, ids_cap;
    uint32_t *buckets, *id_buckets; /* by address, by identity */
    size_t bucket_count;
    uint64_t seed[2];
};

struct delivery_sink {
    void *context;
    size_t (*send_many)(void *context, const struct addr *local, struct bytes datagram,
                        const struct endpoint *to, size_t count);
};

/* Sends a committed rekey to a multicast group. Returns false if the socket is full. */
bool delivery_multicast(const struct delivery_sink *sink, const struct addr *local, struct bytes bundle,
                        bool with_gdoi, const struct endpoint *group);

/* Sends the datagram to GDOI_PORT of those members that registered from another port. Returns the number of
 * datagrams sent. Those that a full socket refuses are not retried. */
size_t delivery_to_standard_port(const struct delivery_sink *sink, const struct addr *local,
                                 struct bytes datagram, const struct endpoint *members, size_t count);

/* Starts delivering the group's committed rekey to the members that lack it. under is the KEK that
 * protects it, or NULL if that is unavailable. E_NO_MEMORY, E_STATE (no rekey is in progress). */
err_t delivery_open(struct delivery **out, const struct ks_group *group, const struct kek *under,
                    const uint64_t seed[2], uint64_t now_ms);
void delivery_free(struct delivery *run); /* NULL is fine */

/* Updates the targets after a registration, which may or may not have included this rekey's keys. */
err_t delivery_member(struct delivery *run, const struct ks_member *member, uint64_t now_ms);
void delivery_member_gone(struct delivery *run, const struct identity *identity);

/* Sends what is due. Call again at next_ms; once phase is PUSH_OVER, propose PUSH_DONE. */
void delivery_step(struct delivery *run, const struct delivery_sink *sink, uint64_t now_ms);

/* Keeps the delivery open for members that register before until_ms (tek_limit_push_open_ms). */
void delivery_keep(struct delivery *run, uint64_t until_ms, uint64_t now_ms);

/* Shortens the pauses between the remaining rounds to KEYS_HURRIED_REPEAT_MS. */
void delivery_hurry(struct delivery *run);

/* Ends the delivery early, because another rekey is waiting. */
void delivery_end(struct delivery *run, uint64_t now_ms);

/* Returns the member that an acknowledgement claims to come from, or NULL. The key protocol verifies the
 * message and then calls delivery_acked, once per member. */
struct delivery_target *delivery_sender(struct delivery *run, const struct endpoint *from,
                                        const struct addr *claimed);
void delivery_acked(struct delivery *run, struct delivery_target *target, uint64_t now_ms);
/* Notes that a member's acknowledgement has been committed. */
void delivery_counted(struct delivery *run, const struct identity *member, uint64_t now_ms);
/* Sends the liveness hints that are due. Returns when to call it again. */
uint64_t delivery_prompt(struct delivery *run, const struct delivery_sink *sink, uint64_t now_ms);

/* Returns the throughput of the path, or 0 if too few members acknowledged to measure it. */
uint32_t delivery_measured_kbps(const struct delivery *run);

/* Sets the outcome and the retries of the member that entry->identity names. */
void delivery_result(struct delivery *run, struct tally_entry *entry);
/* Lists the members that have not acknowledged. The caller frees *out. */
err_t delivery_silent(const struct delivery *run, struct identity **out, size_t *count);

#endif

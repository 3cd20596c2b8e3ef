/* gdoi.h - the GDOI key server (RFC 6407): IKEv1 phase 1, GROUPKEY-PULL, informational exchanges and rekey
 * acknowledgements. server/group makes all decisions about members and keys. The upstream and announce
 * modules also speak IKEv1, and share this module's SAs and buffers. */
#ifndef SERVER_GDOI_GDOI_H
#define SERVER_GDOI_GDOI_H

#include "api/view/isakmp_row.h"
#include "proto/gdoi/member_registration.h"
#include "proto/gdoi/push_ack.h"
#include "proto/ike/informational.h"
#include "server/group/group.h"
#include "server/ike/ike_table.h"

/* Receives announcements and DPD replies, which only peer key servers send. */
typedef void (*gdoi_peer_fn)(struct core *core, const struct ike_path *path, const struct isakmp_sa *sa,
                             const struct informational *info);

struct gdoi_server {
    struct ike_policy proposals; /* a copy, because negotiations outlive a reload */
    struct ike_table table;
    uint64_t sweep_ms;           /* next search for expired SAs */
    uint64_t trust_version;      /* under which the SAs were authenticated */
    uint64_t last_id;            /* of the exchanges that this server initiated */
    struct push_ack_key ack_key; /* cached for the KEK of the last acknowledgement */
    gdoi_peer_fn on_peer;
    uint8_t reply[ISAKMP_MESSAGE_MAX], plain[ISAKMP_MESSAGE_MAX]; /* scratch space for one event */
};

err_t gdoi_open(struct core *core, const uint64_t seed[2], gdoi_peer_fn on_peer);
void gdoi_close(struct core *core);
void gdoi_tick(struct core *core);
void gdoi_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                   struct bytes datagram);
/* Counts a datagram that begins with the SPI of one of this cluster's KEKs, and returns true for it. Call it for
 * anything but an RFC 8263 acknowledgement. */
bool gdoi_count_unreadable_ack(struct core *core, struct bytes datagram);
/* Handles an IKEv1 message while ike.ikev1 is false. */
void gdoi_refuse_disabled(struct core *core, const struct ike_path *path, const struct isakmp_header *header);
/* Verifies and records an acknowledgement. *key caches the derived key. E_NOT_FOUND, E_DUPLICATE, E_BAD_HASH. */
err_t gdoi_ack(struct delivery *run, struct push_ack_key *key, const struct endpoint *from,
               const struct push_ack *ack, struct bytes datagram, uint64_t now_ms);

void gdoi_send(struct core *core, const struct ike_path *path, struct bytes datagram);
void gdoi_malformed(struct core *core, const struct ike_path *path, err_t err); /* counts and logs */
err_t gdoi_message_id(const struct core *core, uint32_t *out);                  /* random and non-zero */
/* Builds an encrypted notification. *out points into the reply buffer. */
err_t gdoi_notify(struct core *core, const struct isakmp_sa *sa, uint16_t type, struct bytes data,
                  struct bytes *out);
void gdoi_wake(struct core *core, const struct addr *local,
               const struct ks_member *member); /* group_wake_fn */
/* Runs a main mode computation in the pool, taking ownership of *work. done finds its exchange by id. */
typedef void (*gdoi_computed_fn)(struct core *core, uint64_t id, struct mm_job *work);
err_t gdoi_compute(struct core *core, uint64_t id, struct mm_job *work, gdoi_computed_fn done);

/* Lists phase 1 SAs, half-open and newest first, for one peer or all (family 0). The caller frees *out. */
err_t core_isakmp_sas(const struct core *core, const struct addr *peer, size_t max, struct isakmp_row **out,
                      size_t *count);
size_t core_sa_count(const struct core *core);
size_t core_half_open(const struct core *core);

#endif

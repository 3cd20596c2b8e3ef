/* gikev2.h - the G-IKEv2 key server (RFC 9838): IKEv2 responder, registration and in-band rekeys. server/group
 * makes all decisions about members and keys. IKE SAs are local to this server. */
#ifndef SERVER_GIKEV2_GIKEV2_H
#define SERVER_GIKEV2_GIKEV2_H

#include "server/group/group.h"
#include "server/ike/ike_table.h"

err_t gikev2_open(struct core *core);
void gikev2_close(struct core *core);
/* Returns false if the datagram is not IKEv2, or no group allows G-IKEv2. */
bool gikev2_datagram(struct core *core, const struct ike_path *path, struct bytes datagram);
/* Reports an IKEv2 message that gikev2_datagram did not take. */
void gikev2_refuse_disabled(struct core *core, const struct ike_path *path);
void gikev2_tick(struct core *core, uint64_t *next_ms);
/* Deletes the SAs that may depend on a PPK that is no longer configured. */
void gikev2_reloaded(struct core *core, const struct ksd_config *before);
/* Tells the members to register with another server. */
void gikev2_stop(struct core *core);

struct ikev2_row {
    uint64_t conn_id;
    struct endpoint peer;
    bool established; /* The rest is set only then. */
    bool by_certificate, has_ppk;
    uint32_t idle_s;
    char suite[IKE_SUITE_TEXT_MAX];
    struct identity identity;
};
/* Lists IKEv2 SAs in no order, for one peer or all (family 0). Returns how many rows it filled. */
size_t core_ikev2_sas(const struct core *core, const struct addr *peer, struct ikev2_row *rows, size_t max);
size_t core_ikev2_sa_count(const struct core *core);

#endif

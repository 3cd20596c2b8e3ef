/* gikev2_internal.h - the state of the G-IKEv2 key server, and the calls between its files. */
#ifndef SERVER_GIKEV2_GIKEV2_INTERNAL_H
#define SERVER_GIKEV2_GIKEV2_INTERNAL_H

#include "proto/gikev2/gsa_message.h"
#include "server/gikev2/gikev2.h"
#include "server/group/channel.h"

enum {
    SESSION_MAX = 2 * GROUP_MEMBER_MAX,
    SESSION_GROUP_MAX = 4,    /* registrations under one IKE SA */
    SESSION_SETUP_MS = 30000, /* until authentication, and from then until the first registration */
    ADDRESS_BUCKETS = 4096,
    COOKIE_BUCKETS = 4096,
    IKE2_REQUEST_MAX = 16384, /* bytes of a message from a member, after reassembly */
};

/* The authenticated peer, with only the used part of its identity. */
struct session_peer {
    uint64_t proof_tag;
    struct x509_seen *certificate; /* x509_seen_size bytes; NULL with a pre-shared key */
    uint8_t level;
    uint8_t id_type, id_len;
    uint8_t id[];
};

struct session {
    struct ike2_session ike;
    uint64_t id; /* never reused, unlike the tag */
    struct ike_path path;
    struct session_peer *peer; /* NULL until it is authenticated */
    uint64_t psk_tag, trust_tag;
    uint64_t expires_ms, heard_ms;
    uint32_t ppk_version;
    bool half_open, waiting, deleting;
    LIST_ENTRY(session) half_link;
    TAILQ_ENTRY(session) wait_link;
    struct channel *channels[SESSION_GROUP_MAX];
    struct channel *updating; /* whose update is the outstanding request */
};

/* How jobs and commits refer to a session, which may be gone when they finish. */
struct session_ref {
    uint8_t tag[IKE2_TAG_LEN];
    uint64_t id;
};

struct gikev2_server {
    struct map sessions; /* by tag */
    uint64_t last_id;
    uint8_t secret[32]; /* for tags and cookies */
    bool has_secret, stopped;
    uint32_t ppk_version;
    LIST_HEAD(, session) half_open;
    size_t half_open_count;
    uint16_t half_open_by_address[ADDRESS_BUCKETS];
    uint64_t cookie_until_ms[COOKIE_BUCKETS]; /* by tag: a request needs a cookie until then */
    TAILQ_HEAD(, session) waiting;            /* with an outstanding request */
    size_t waiting_count;
    uint64_t timer_ms, sweep_ms;
    size_t sweep_at;
    uint8_t scratch[ISAKMP_MESSAGE_MAX], body[IKE2_MESSAGE_MAX];
};

/* session.c */
struct session *session_new(struct core *core, const uint8_t tag[IKE2_TAG_LEN], const struct ike_path *path);
void session_free(struct core *core, struct session *s);
struct session_ref session_ref_of(const struct session *s);
struct session *session_find(const struct core *core, const struct session_ref *ref);
uint16_t *session_half_open_at(const struct core *core, const struct addr *addr);
err_t session_set_peer(struct core *core, struct session *s, const struct ike2_peer *peer);
void session_get_peer(const struct core *core, const struct session *s, struct group_peer *out);
/* Without credentials. */
struct ike2_context session_context(struct core *core, const struct ike_path *path);
void session_send(struct core *core, const struct ike_path *path, struct bytes datagrams);
/* Sends a new request, and retransmits it until it is answered. */
void session_send_request(struct core *core, struct session *s, struct bytes datagrams);
/* Ends its registrations and tells the peer. May free the session. */
void session_delete(struct core *core, struct session *s);
/* False once it is being deleted, its certificate has expired or its PPK was withdrawn. */
bool session_may_get_keys(const struct core *core, const struct session *s);
void session_renew(struct core *core, struct session *s); /* gives it the full lifetime */
void session_failed(struct core *core, enum observation_kind kind, const struct addr *peer,
                    const char *reason); /* counts and logs */

/* registration.c. These may free the session. */
void gikev2_register(struct core *core, struct session *s, const struct ike2_message *request);
void gikev2_request(struct core *core, struct session *s, const struct ike2_message *request);
void gikev2_deleted(struct core *core, struct session *s, const struct ike2_message *request);
void gikev2_response(struct core *core, struct session *s, const struct ike2_message *response);

#endif

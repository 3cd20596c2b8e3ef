/* ike2_session.h - an IKEv2 association with one peer, in either role (RFC 7296): IKE_SA_INIT, authentication,
 * retransmission, liveness checks, deletion and rekeying of the IKE SA. It creates no Child SAs. The caller
 * supplies and interprets all other payloads.
 *
 * Pure. Every call fills in effects: send the datagrams, run the task, handle the event. A task owns the
 * handshake while it runs, so the session may be closed at any time. */
#ifndef PROTO_IKEV2_IKE2_SESSION_H
#define PROTO_IKEV2_IKE2_SESSION_H

#include "proto/crypto/x509.h"
#include "proto/ike/ike_task.h"
#include "proto/ikev2/ike2_sa.h"

enum {
    IKE2_TAG_LEN = 6, /* the prefix that all of a session's own SPIs share */
    IKE2_PPK_ID_MAX = 64,
    IKE2_PPK_MIN = 32,    /* bytes (RFC 8784 6) */
    IKE2_COOKIE_LEN = 17, /* of ours */
    IKE2_RESEND_MS_MAX = 4000,
    IKE2_HINT_MS = 1000, /* the minimum wait after an unprotected error */
    IKE2_LINGER_MS =
        15000, /* A responder keeps a response, and both keep a replaced SA, this long after use. */
    IKE2_INIT_LEN_MAX = 4096, /* bytes of an IKE_SA_INIT message */
};

/* A post-quantum pre-shared key (RFC 8784). */
struct ike2_ppk {
    char id[IKE2_PPK_ID_MAX];
    struct secret secret;
};

/* The caller's side of one call. Nothing in it is borrowed beyond that call. */
struct ike2_context {
    uint64_t now_ms;
    uint64_t now_s; /* Unix time, for certificates */
    const struct rng *rng;
    uint8_t *scratch; /* ISAKMP_MESSAGE_MAX bytes; effects may point into it */
    const struct ike_policy *policy;
    uint8_t auth_exchange; /* IKE2_GSA_AUTH, which requires a key wrap algorithm, or IKE2_AUTH */
    uint16_t datagram_max; /* at least IKE2_DATAGRAM_MIN */
    size_t message_max;
    uint32_t rto_ms, timeout_ms; /* of requests: the minimum retransmission timeout, and the time limit */
    struct endpoint local, peer; /* for NAT detection, which local.port 0 disables */
    /* Credentials are needed until the peer is authenticated. */
    struct bytes psk;
    struct x509_own *own;
    struct x509_trust *trust;
    const struct identity *self;
    const struct identity *expected; /* initiator: the responder's certificate must contain it */
    bool router_certificates;        /* see x509_claim */
    const struct ike2_ppk *ppks;     /* An initiator has at most one, and requires it. */
    size_t ppk_count;
    struct bytes auth_body; /* initiator: further payloads of the authentication request */
};

struct ike2_peer {
    struct identity identity;
    bool by_certificate, has_ppk;
    struct x509_seen certificate;
};

enum ike2_event {
    IKE2_NOTHING,
    IKE2_AUTHENTICATED, /* peer and message are set. A responder replies or defers. */
    IKE2_REQUEST,       /* message is set; reply or defer */
    IKE2_RESPONSE,      /* message is set */
    IKE2_REKEYED,       /* The IKE SA was replaced, or reason says why not. */
    IKE2_DELETED,       /* by the peer, whose message is set; close the session */
    IKE2_FAILED,        /* reason is set; close the session */
};

struct ike2_effects {
    struct bytes send; /* datagrams (see rekey_bundle_next), valid until the next call */
    struct ike_task *task;
    enum ike2_event event;
    bool fresh;                       /* An authentic message arrived for the first time. */
    err_t reason;                     /* without an event: why the datagram was rejected */
    uint16_t notify;                  /* the error that the peer sent */
    char unknown_ca[X509_REASON_MAX]; /* see ike2_reason_text */
    struct ike2_peer peer;
    struct ike2_message message; /* valid until the next call */
};

static inline const char *ike2_reason_text(const struct ike2_effects *effects)
{
    return effects->unknown_ca[0] != '\0' ? effects->unknown_ca : err_text(effects->reason);
}

enum ike2_state : uint8_t { IKE2_IDLE, IKE2_INITIALIZING, IKE2_AUTHENTICATING, IKE2_ESTABLISHED };

struct ike2_session {
    enum ike2_state state;
    bool computing, rekeying, has_ppk, behind_nat;
    bool started_here; /* Unlike sa.initiator, it survives a rekey by the peer. */
    uint8_t resends, reply_exchange;
    uint8_t tag[IKE2_TAG_LEN];
    uint16_t spi_count;
    uint16_t hint; /* an unprotected error in response to the outstanding request */
    uint32_t rto_ms, wait_ms;
    uint64_t requested_ms, resend_ms, deadline_ms, linger_ms;
    struct ike2_sa sa;
    struct ike2_sa *replaced;
    struct ike2_handshake *handshake; /* NULL while a task has it */
};

/* Starts as the initiator. The session must be zeroed or closed. */
void ike2_session_start(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);

/* An IKE_SA_INIT request. A responder examines it before it creates any state. */
struct ike2_init {
    struct isakmp_header header;
    struct payload_list payloads;
    struct bytes datagram, nonce, key_exchange;
    struct ike2_choice choice;
};
/* Decodes a request and selects a proposal. On an error, *refusal is a response in the scratch space, or empty. */
err_t ike2_init_examine(struct ike2_init *out, const struct ike2_context *c, struct bytes datagram,
                        struct bytes *refusal);
/* Returns true if the request has a valid cookie (RFC 7296 2.6). Otherwise *demand is a response with one. */
bool ike2_init_has_cookie(const struct ike2_init *init, const struct ike2_context *c, struct bytes secret,
                          struct bytes *demand);
/* Starts as the responder. The first byte of tag must not be 0. */
void ike2_session_accept(struct ike2_session *s, const struct ike2_context *c, const struct ike2_init *init,
                         const uint8_t tag[IKE2_TAG_LEN], struct ike2_effects *out);

const uint8_t *ike2_tag_of(const struct isakmp_header *header); /* of the recipient's SPI */
bool ike2_session_owns(const struct ike2_session *s, const struct isakmp_header *header);
void ike2_session_receive(struct ike2_session *s, const struct ike2_context *c, struct bytes datagram,
                          struct ike2_effects *out);
/* Takes back a task that has run. */
void ike2_session_resume(struct ike2_session *s, const struct ike2_context *c, struct ike_task *task,
                         struct ike2_effects *out);
/* Retransmits, times out, and frees what has lingered. */
void ike2_session_timer(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);
uint64_t ike2_session_wake_ms(const struct ike2_session *s); /* UINT64_MAX: no request is outstanding */

/* Answers the current request. Afterwards, the message of the event is invalid. */
err_t ike2_session_reply(struct ike2_session *s, const struct ike2_context *c, struct bytes body,
                         struct bytes *send);
/* Leaves the current request unanswered. Its retransmission raises the event again. */
void ike2_session_defer(struct ike2_session *s);

bool ike2_session_can_request(const struct ike2_session *s);
/* E_AGAIN unless ike2_session_can_request. An empty INFORMATIONAL request is a liveness check. */
err_t ike2_session_request(struct ike2_session *s, const struct ike2_context *c, uint8_t exchange,
                           struct bytes body, struct bytes *send);
/* Requests the deletion of the IKE SA, with a status notification unless that is 0. */
err_t ike2_session_delete(struct ike2_session *s, const struct ike2_context *c, uint16_t notify,
                          struct bytes *send);
/* Replaces the IKE SA. Requires ike2_session_can_request. */
void ike2_session_rekey(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);
void ike2_session_close(struct ike2_session *s); /* wipes; accepts a zeroed session */

#endif

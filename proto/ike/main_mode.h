/* main_mode.h - IKEv1 main mode with pre-shared keys (RFC 2409 5.4) or certificates (5.1, RFC 4754, RFC
 * 4945), both roles, as pure steps.
 *
 *   initiator                                responder
 *   1 HDR, SA                           ->
 *                                       <-   2 HDR, SA
 *   3 HDR, KE, Ni                       ->
 *                                       <-   4 HDR, KE, Nr, (CERTREQ)
 *   5 HDR*, IDii, HASH_I                ->
 *                                       <-   6 HDR*, IDir, HASH_R
 * or, with certificates,
 *   5 HDR*, IDii, CERT, CERTREQ, SIG_I  ->
 *                                       <-   6 HDR*, IDir, CERT, SIG_R
 *
 * A step takes one event and writes at most one datagram to 'reply'. What is slow, Diffie-Hellman and
 * signatures, is not done in a step: the step hands out a job of copies, the shell runs mm_job_run (in its
 * thread pool or at once) and gives it back. NAT-T payloads, unknown vendor ids and notifies
 * (INITIAL-CONTACT) are tolerated where peers send them. The state never changes before the message that asks
 * for it has been checked in full: one whose signature is still being verified takes the exchange no further
 * than to wait for that, and a bad one takes it back.
 *
 * What we offer and take follows from what we have: suites with the signatures of our certificate's kind,
 * suites with a pre-shared key, or both. IKEv1 has one kind for both ends: a peer with an RSA key and one
 * with an ECDSA key do not meet. */
#ifndef PROTO_IKE_MAIN_MODE_H
#define PROTO_IKE_MAIN_MODE_H

#include "base/rng.h"
#include "proto/crypto/dh.h"
#include "proto/crypto/x509.h"
#include "proto/ike/ike_task.h"
#include "proto/ike/isakmp_sa.h"

enum {
    NONCE_MIN = 8,
    NONCE_MAX = 128,    /* octets, RFC 6407 3.2 has the same bounds as RFC 2409 5 */
    NONCE_LEN = 32,     /* octets of ours */
    SA_BODY_MAX = 4096, /* bytes of an ordinary offer (SAi_b), which is kept for HASH_I and HASH_R */
    LONG_SA_BODY_MAX = 16384, /* A responder allocates memory for a longer one; E_LIMIT beyond. */
};

struct mm_proof; /* what is to be signed and verified; its own and the job's */

/* Work for a pool: copies and counted references only. Diffie-Hellman, or a proof if there is one.
 * Generate: key == NULL on entry. peer.len != 0: derive shared too. */
struct mm_job {
    uint16_t group;
    struct dh_public peer;
    struct dh_key *key; /* in: to derive with, or NULL to generate; out: the key, the job's until taken */
    struct dh_public pub;
    struct dh_shared shared;
    struct mm_proof *proof; /* owned by the job */
    struct ike_task *task;  /* likewise; IKEv2 work that is run instead of the above */
    err_t err;
};
void mm_job_run(struct mm_job *job);   /* any thread */
void mm_job_close(struct mm_job *job); /* frees key and proof, wipes the secret; any thread */

enum mm_state {
    MM_IDLE,
    MM_R_AWAIT_1, /* responder */
    MM_R_AWAIT_3,
    MM_R_COMPUTING,
    MM_R_AWAIT_5,
    MM_R_PROVING, /* certificates: message 5 is being verified and message 6 signed */
    MM_I_AWAIT_2, /* initiator */
    MM_I_GENERATING,
    MM_I_AWAIT_4,
    MM_I_DERIVING,
    MM_I_SIGNING, /* certificates: message 5 */
    MM_I_AWAIT_6,
    MM_I_VERIFYING, /* certificates: message 6 */
    MM_ESTABLISHED,
    MM_FAILED,
};

enum mm_event_kind {
    MM_EVENT_START,    /* initiator only: make message 1 */
    MM_EVENT_DATAGRAM, /* a message of this exchange, header included, non-ESP marker stripped */
    MM_EVENT_JOB_DONE, /* a job that we handed out is done */
};

struct mm_event {
    enum mm_event_kind kind;
    struct bytes datagram;
    uint64_t now_s;     /* DATAGRAM: seconds since 1970; certificates are to be valid then */
    struct mm_job *job; /* JOB_DONE: consumed (key taken, secret wiped) */
};

struct mm_effects {
    bool send;        /* 'reply' holds a datagram for the peer; with an error, a clear notify that says why */
    bool compute;     /* job is filled in: run it, give it back */
    bool established; /* the SA is up now (responder: after sending message 6); certificates: by JOB_DONE */
    bool failed;      /* the exchange is over; reason says why; a clear notify may be in reply */
    uint16_t notify;  /* notify type that was or should be sent, 0 none */
    err_t reason;
    char refusal[IKE_REFUSAL_MAX]; /* details of a responder's E_NO_PROPOSAL, or of E_CERT_UNKNOWN_CA */
    bool offers_signature;         /* with E_NO_PROPOSAL: the peer proposed certificate authentication */
    struct mm_job job;
};

struct mm_params {
    const struct ike_policy *policy; /* outlives the exchange */
    struct bytes psk;                /* copied at init; empty: no suite with a pre-shared key */
    struct x509_own *own; /* held until the exchange is closed; NULL, or no trust: no suite with signatures */
    struct x509_trust *trust; /* likewise */
    struct identity local_id; /* ours, with certificates where ours has it: else x509_own_identity */
    uint32_t doi;             /* initiator: DOI offered (2, RFC 6407 2.1) */
    const struct rng *rng;
    bool expect_peer_id; /* pre-shared key: refuse message 5/6 whose identity is not peer_id: E_BAD_ID */
    bool expect_in_cert; /* certificate: refuse one without peer_id, whatever message 5/6 names: E_CERT_ID */
    struct identity peer_id;
    bool send_initial_contact; /* initiator: notify INITIAL-CONTACT in message 5 */
};

struct main_mode {
    enum mm_state state;
    const struct ike_policy *policy;
    const struct rng *rng;
    struct secret psk;
    struct x509_own *own;
    struct x509_trust *trust;
    bool expect_peer_id;
    bool expect_in_cert;
    bool send_initial_contact;
    bool router_certificates;  /* see x509_claim; may be set after init */
    bool peer_initial_contact; /* the peer sent INITIAL-CONTACT under protection */
    struct identity expected_id;
    struct isakmp_sa sa;
    struct ike_transform chosen;
    uint32_t situation;
    uint8_t sa_body[SA_BODY_MAX]; /* SAi_b */
    uint8_t *long_sa_body;        /* replaces sa_body if sa_body_len exceeds it; copies of the exchange borrow it */
    size_t sa_body_len;
    uint8_t ni[NONCE_MAX];
    size_t ni_len;
    uint8_t nr[NONCE_MAX];
    size_t nr_len;
    struct dh_public g_xi;
    struct dh_public g_xr;
    struct dh_key *dh_key; /* initiator, between messages 3 and 4 */
    uint8_t iv[CIPHER_BLOCK_MAX];
    uint32_t bad_messages; /* dropped so far in this exchange */
};

/* Responder: message 1 comes as the first DATAGRAM event. Draws the responder cookie. */
err_t main_mode_responder_init(struct main_mode *mm, const struct mm_params *params);
err_t main_mode_initiator_init(struct main_mode *mm, const struct mm_params *params);
/* Returns an initiator that awaits message 2 to its start, with a new cookie and another DOI. */
err_t main_mode_restart(struct main_mode *mm, uint32_t doi);
void main_mode_close(struct main_mode *mm);
/* Returns the bytes that a responder would allocate for the offer in this message 1: 0 for an ordinary one. */
size_t main_mode_long_offer_len(struct bytes datagram);

/* One step. reply is empty on entry. Returns E_OK when the event was taken; else the datagram was dropped
 * with that reason, nothing changed, and effects are empty but for failed/notify where the exchange cannot go
 * on (no proposal, bad identity). A wrong PSK shows as E_BAD_PADDING or E_BAD_HASH on message 5 or 6, a bad
 * certificate or signature as the error of the job's step (x509.h, E_BAD_SIGNATURE): the exchange stays, so
 * that a forged message cannot kill it; the shell lets it time out and reports it. */
err_t main_mode_step(struct main_mode *mm, const struct mm_event *event, struct writer *reply,
                     struct mm_effects *out);

/* Take the SA out of an established exchange (moved; mm is closed afterwards). */
void main_mode_take_sa(struct main_mode *mm, struct isakmp_sa *out);

#endif

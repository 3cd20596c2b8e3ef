/* main_mode_signed.c - messages 5 and 6 with certificates (RFC 2409 5.1, RFC 4945): ID, CERT and SIG. What is
 * signed is HASH_I or HASH_R as it stands: RSA without DigestInfo, ECDSA without another hash, its r and s
 * behind each other (RFC 4754 7). */
#include <stdlib.h>
#include <string.h>

#include "proto/ike/main_mode_parts.h"
#include "proto/wire/cert_payload.h"

/* What a job does: first the peer's claim is verified, if there is one, then ours is signed, if there is one.
 */
struct mm_proof {
    enum hash_alg hash;
    uint16_t auth;
    struct x509_trust *trust; /* NULL: nothing to verify */
    uint64_t now_s;
    struct x509_claim claim; /* views of the proof */
    struct identity id;
    struct identity wanted;
    uint8_t their_hash[HASH_LEN_MAX];
    struct bytes their_signature; /* view of data */
    struct main_mode after;       /* the exchange with their message taken: it counts once that is genuine */
    struct x509_own *own;         /* NULL: nothing to sign */
    struct x509_seen seen;        /* out: of their certificate */
    char reason[X509_REASON_MAX]; /* out: see x509_claim */
    uint8_t our_hash[HASH_LEN_MAX];
    uint8_t signature[SIGNATURE_MAX]; /* out */
    size_t signature_len;
    size_t len; /* of data */
    uint8_t data[];
};

static uint16_t auth_of(enum sign_alg alg)
{
    switch (alg) {
    case SIGN_RSA:
        return IKE_AUTH_RSA_SIG;
    case SIGN_ECDSA_256:
        return IKE_AUTH_ECDSA_256;
    case SIGN_ECDSA_384:
        return IKE_AUTH_ECDSA_384;
    case SIGN_NONE:
        break;
    }
    return 0;
}

struct ike_auths mm_auths(const struct main_mode *mm)
{
    struct ike_auths auths = {0};
    if (mm->own != NULL && x509_trust_count(mm->trust) > 0)
        auths.of[auths.count++] = auth_of(sign_key_alg(x509_own_key(mm->own)));
    if (mm->psk.len != 0)
        auths.of[auths.count++] = IKE_AUTH_PSK;
    return auths;
}

static err_t verify(struct mm_proof *proof)
{
    struct verify_key *key = NULL;
    struct bytes hash = {proof->their_hash, hash_len(proof->hash)};
    proof->claim.reason = proof->reason;
    err_t err = x509_verify_seen(proof->trust, &proof->claim, proof->now_s, &key, &proof->seen);
    if (err == E_OK && auth_of(verify_key_alg(key)) != proof->auth)
        err = E_BAD_KEY; /* of another kind than was agreed on */
    if (err == E_OK)
        err = verify_digest(key, proof->hash, true, hash, proof->their_signature);
    verify_key_free(key);
    return err;
}

err_t mm_proof_run(struct mm_proof *proof)
{
    struct bytes hash = {proof->our_hash, hash_len(proof->hash)};
    err_t err = proof->trust != NULL ? verify(proof) : E_OK;
    if (err == E_OK && proof->own != NULL)
        err = sign_digest(x509_own_key(proof->own), proof->hash, true, hash, proof->signature,
                          &proof->signature_len);
    return err;
}

const char *mm_proof_unknown_ca(const struct mm_proof *proof)
{
    return proof != NULL && proof->reason[0] != '\0' ? proof->reason : err_text(E_CERT_UNKNOWN_CA);
}

void mm_proof_free(struct mm_proof *proof)
{
    if (proof == NULL)
        return;
    x509_trust_free(proof->trust);
    x509_own_free(proof->own);
    secret_wipe(proof, sizeof(*proof) + proof->len);
    free(proof);
}

static struct mm_proof *proof_new(const struct main_mode *mm, size_t len)
{
    struct mm_proof *proof = calloc(1, sizeof(*proof) + len);
    if (proof == NULL)
        return NULL;
    proof->hash = ike_suite_auth_hash(&mm->sa.suite);
    proof->auth = mm->sa.suite.auth;
    proof->len = len;
    return proof;
}

/* What is to be signed, and as whom. */
static err_t add_ours(struct main_mode *mm, struct mm_proof *proof)
{
    uint8_t id[MM_ID_BODY_MAX];
    struct identity address = mm->sa.local_id;
    err_t err = x509_own_identity(mm->own, &address, &mm->sa.local_id);
    if (err == E_OK)
        err = mm_auth_hash(mm, mm->sa.initiator, mm_id_body(mm, id), proof->our_hash);
    proof->own = x509_own_hold(mm->own);
    return err;
}

/* Certificates of other encodings are passed over (RFC 4945 3.3.10.1). */
static err_t find_certs(const struct mm_input *in, struct x509_claim *claim, size_t *len)
{
    for (size_t i = 0; i < in->list.count; i++) {
        struct cert_payload cert;
        if (in->list.items[i].type != PAYLOAD_CERT ||
            cert_payload_decode(&cert, in->list.items[i].body) != E_OK ||
            cert.encoding != CERT_ENCODING_X509_SIGNATURE)
            continue;
        if (claim->count == X509_CHAIN_MAX)
            return E_LIMIT;
        claim->certs[claim->count++] = cert.data;
        *len += cert.data.len;
    }
    return E_OK;
}

/* Moves a view to a copy of its bytes. */
static size_t keep(struct mm_proof *proof, size_t at, struct bytes *view)
{
    if (view->len != 0)
        memcpy(proof->data + at, view->data, view->len);
    view->data = proof->data + at;
    return at + view->len;
}

/* What the peer says of itself in message 5 or 6. */
static err_t take_theirs(struct main_mode *mm, const struct mm_input *in, struct mm_proof **out)
{
    struct x509_claim claim = {.router_certificates = mm->router_certificates};
    struct bytes signature = mm_body(in, PAYLOAD_SIG);
    size_t len = signature.len;
    err_t err = mm_read_identity(in, &mm->sa.peer_id);
    if (err == E_OK)
        err = find_certs(in, &claim, &len);
    if (err != E_OK)
        return err;
    struct mm_proof *proof = *out = proof_new(mm, len);
    if (proof == NULL)
        return E_NO_MEMORY;
    identity_fold_case(&mm->sa.peer_id);
    proof->id = mm->sa.peer_id;
    claim.id = &proof->id;
    if (mm->expect_in_cert) {
        proof->wanted = mm->expected_id;
        claim.wanted = &proof->wanted;
    }
    size_t at = keep(proof, 0, &signature);
    for (size_t i = 0; i < claim.count; i++)
        at = keep(proof, at, &claim.certs[i]);
    proof->their_signature = signature;
    proof->claim = claim;
    proof->now_s = in->now_s;
    proof->trust = x509_trust_hold(mm->trust);
    return mm_auth_hash(mm, !mm->sa.initiator, mm_body(in, PAYLOAD_ID), proof->their_hash);
}

static err_t hand_out(const struct main_mode *mm, struct mm_proof *proof, err_t err, struct mm_effects *out)
{
    if (err != E_OK) {
        mm_proof_free(proof);
        return err;
    }
    proof->after = *mm;
    out->job.group = mm->sa.suite.group;
    out->job.proof = proof;
    out->compute = true;
    return E_OK;
}

void mm_put_requests(const struct main_mode *mm, struct payload_chain *chain)
{
    for (size_t i = 0; i < x509_trust_count(mm->trust); i++) {
        struct cert_payload request = {CERT_ENCODING_X509_SIGNATURE, x509_trust_name(mm->trust, i)};
        if (request.data.len > ID_DATA_MAX)
            request.data.len = 0; /* any authority: a name that long is not worth its octets */
        size_t begun = payload_begin(chain, PAYLOAD_CERTREQ);
        cert_payload_encode(chain->w, &request);
        payload_end(chain, begun);
    }
}

static void put_certs(const struct x509_own *own, struct payload_chain *chain)
{
    for (size_t i = 0; i < x509_own_count(own); i++) {
        struct cert_payload cert = {CERT_ENCODING_X509_SIGNATURE, x509_own_cert(own, i)};
        size_t begun = payload_begin(chain, PAYLOAD_CERT);
        cert_payload_encode(chain->w, &cert);
        payload_end(chain, begun);
    }
}

/* Message 5 or 6. Our certificates go with it also when the peer did not ask: some take that for granted, and
 * nobody can look them up elsewhere. */
static err_t put_signed(struct main_mode *mm, const struct mm_proof *proof, struct writer *reply)
{
    uint8_t id[MM_ID_BODY_MAX];
    struct payload_chain chain = mm_message_begin(mm, reply);
    mm_put_build(mm, &chain);
    payload_put(&chain, PAYLOAD_ID, mm_id_body(mm, id));
    put_certs(mm->own, &chain);
    if (mm->sa.initiator)
        mm_put_requests(mm, &chain);
    payload_put(&chain, PAYLOAD_SIG, (struct bytes){proof->signature, proof->signature_len});
    if (mm->sa.initiator && mm->send_initial_contact)
        mm_put_initial_contact(mm, &chain);
    return isakmp_sa_seal(&mm->sa, mm->iv, reply, 0);
}

err_t mm_on_signed_5(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out)
{
    (void)reply;
    struct mm_proof *proof = NULL;
    err_t err = mm_take_notifies(mm, in);
    if (err == E_OK)
        err = take_theirs(mm, in, &proof);
    if (err == E_OK)
        err = add_ours(mm, proof);
    return hand_out(mm, proof, err, out);
}

err_t mm_on_proved_5(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out)
{
    *mm = in->job->proof->after;
    mm->sa.peer_seen = in->job->proof->seen;
    err_t err = put_signed(mm, in->job->proof, reply);
    if (err != E_OK)
        return err;
    mm_finish(mm, out);
    out->send = true;
    return E_OK;
}

err_t mm_on_derived_to_sign(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                            struct mm_effects *out)
{
    (void)reply;
    err_t err = mm_derive(mm, &in->job->shared);
    if (err != E_OK)
        return err;
    struct mm_proof *proof = proof_new(mm, 0);
    return hand_out(mm, proof, proof == NULL ? E_NO_MEMORY : add_ours(mm, proof), out);
}

err_t mm_on_signed(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                   struct mm_effects *out)
{
    err_t err = put_signed(mm, in->job->proof, reply);
    out->send = err == E_OK;
    return err;
}

err_t mm_on_signed_6(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out)
{
    (void)reply;
    struct mm_proof *proof = NULL;
    err_t err = take_theirs(mm, in, &proof);
    return hand_out(mm, proof, err, out);
}

err_t mm_on_proved_6(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out)
{
    (void)reply;
    *mm = in->job->proof->after;
    mm->sa.peer_seen = in->job->proof->seen;
    mm_finish(mm, out);
    return E_OK;
}

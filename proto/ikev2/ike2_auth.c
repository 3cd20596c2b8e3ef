/* ike2_auth.c - mutual authentication by pre-shared key (RFC 7296 2.15) or certificate (RFC 7427), and
 * post-quantum pre-shared keys (RFC 8784). Both peers use the kind of credential that the initiator chose. */
#include <stdlib.h>
#include <string.h>

#include "proto/ikev2/ike2_parts.h"
#include "proto/wire/cert_payload.h"

enum { ID_CONTENT_MAX = 4 + ID_DATA_MAX, AUTH_BODY_MAX = X509_CHAIN_OCTETS_MAX + 2048 };

static enum ike2_side peer_side(const struct ike2_handshake *h)
{
    return h->side == SIDE_INITIATOR ? SIDE_RESPONDER : SIDE_INITIATOR;
}

static uint8_t id_type_of(enum ike2_side side)
{
    return side == SIDE_INITIATOR ? IKE2_PAYLOAD_IDI : IKE2_PAYLOAD_IDR;
}

static struct bytes id_content(const struct identity *identity, uint8_t out[ID_CONTENT_MAX])
{
    struct writer w = writer_over(out, ID_CONTENT_MAX);
    struct id_payload id = identity_as_payload(identity);
    id_payload_encode(&w, &id);
    return writer_bytes(&w);
}

/* Mixes the PPK, if there is one, into SK_d or an SK_p. */
static err_t with_ppk(const struct ike2_handshake *h, const uint8_t *key, uint8_t out[HASH_LEN_MAX])
{
    size_t len = hash_len(h->suite.prf);
    if (h->ppk.secret.len != 0)
        return prf_plus(h->suite.prf, secret_view(&h->ppk.secret), (struct bytes){key, len}, out, len);
    memcpy(out, key, len);
    return E_OK;
}

/* Computes the digest that a side signs or, if hash is HASH_NONE, its MAC under the pre-shared key. */
static err_t authenticator(const struct ike2_handshake *h, enum ike2_side side, struct bytes id,
                           enum hash_alg hash, struct secret *out)
{
    uint8_t sk_p[HASH_LEN_MAX], id_mac[HASH_LEN_MAX];
    enum hash_alg prf = h->suite.prf;
    const struct ike2_nonce *nonce = &h->nonces[side == SIDE_INITIATOR ? SIDE_RESPONDER : SIDE_INITIATOR];
    const struct bytes pad = bytes_of_text("Key Pad for IKEv2");
    const struct bytes parts[] = {
        ike2_blob_view(&h->messages[side]), {nonce->data, nonce->len}, {id_mac, hash_len(prf)}};
    err_t err = with_ppk(h, h->sk_p[side], sk_p);
    if (err == E_OK)
        err = prf_parts(prf, (struct bytes){sk_p, hash_len(prf)}, &id, 1, id_mac);
    secret_wipe(sk_p, sizeof(sk_p));
    out->len = (uint16_t)hash_len(hash);
    if (err != E_OK || hash != HASH_NONE)
        return err == E_OK ? hash_parts(hash, parts, ARRAY_LEN(parts), out->data) : err;
    err = prf_secret(prf, secret_view(&h->psk), &pad, 1, out);
    return err == E_OK ? prf_secret(prf, secret_view(out), parts, ARRAY_LEN(parts), out) : err;
}

/* ---- In a task ---- */

/* Prefers the hash that matches the strength of the key. */
static enum hash_alg signature_hash(const struct ike2_handshake *h, enum sign_alg alg)
{
    enum hash_alg hash = alg == SIGN_ECDSA_384 ? HASH_SHA384 : HASH_SHA256;
    if ((h->peer_hashes >> hash & 1) != 0)
        return hash;
    for (hash = HASH_SHA512; hash >= HASH_SHA256; hash--)
        if ((h->peer_hashes >> hash & 1) != 0)
            return hash;
    return HASH_NONE;
}

err_t ike2_auth_prove(struct ike2_handshake *h)
{
    uint8_t id[ID_CONTENT_MAX], signature[SIGNATURE_MAX];
    size_t len = 0;
    struct secret value = {0};
    struct writer w = writer_over(h->auth, sizeof(h->auth));
    const struct sign_key *key = h->own != NULL ? x509_own_key(h->own) : NULL;
    enum hash_alg hash = key != NULL ? signature_hash(h, sign_key_alg(key)) : HASH_NONE;
    if (key != NULL && hash == HASH_NONE)
        return E_UNSUPPORTED; /* The peer does not implement RFC 7427. */
    err_t err = authenticator(h, h->side, id_content(&h->self, id), hash, &value);
    if (err == E_OK && key != NULL) {
        err = sign_digest_der(key, hash, secret_view(&value), signature, &len);
        ike2_signature_begin(&w, ike2_algorithm(sign_key_alg(key), hash));
        write_bytes(&w, (struct bytes){signature, err == E_OK ? len : 0});
    } else {
        write_u32(&w, (uint32_t)IKE2_AUTH_PSK << 24);
        write_bytes(&w, secret_view(&value));
    }
    secret_close(&value);
    h->auth_len = w.len;
    return err;
}

static err_t verify_certificate(struct ike2_handshake *h, const struct payload_list *payloads,
                                struct verify_key **key)
{
    struct x509_claim claim = {.id = &h->peer.identity,
                               .wanted = h->expected.type != 0 ? &h->expected : NULL,
                               .router_certificates = h->router_certificates,
                               .reason = h->unknown_ca};
    for (const struct payload *p = payloads->items; p < payloads->items + payloads->count; p++) {
        struct cert_payload cert;
        if (p->type != IKE2_PAYLOAD_CERT || cert_payload_decode(&cert, p->body) != E_OK ||
            cert.encoding != CERT_ENCODING_X509_SIGNATURE)
            continue;
        if (claim.count == X509_CHAIN_MAX)
            return E_LIMIT;
        claim.certs[claim.count++] = cert.data;
    }
    identity_fold_case(&h->peer.identity);
    return x509_verify_seen(h->trust, &claim, h->now_s, key, &h->peer.certificate);
}

static err_t verify_signature(struct ike2_handshake *h, const struct payload_list *payloads, struct bytes id)
{
    struct bytes algorithm, signature;
    struct verify_key *key = NULL;
    struct secret digest = {0};
    err_t err = ike2_signature_decode(ike2_payload(payloads, IKE2_PAYLOAD_AUTH), &algorithm, &signature);
    if (err == E_OK)
        err = verify_certificate(h, payloads, &key);
    if (err != E_OK)
        return err;
    enum hash_alg hash = ike2_algorithm_hash(verify_key_alg(key), algorithm);
    err = hash != HASH_NONE ? authenticator(h, peer_side(h), id, hash, &digest) : E_UNSUPPORTED;
    if (err == E_OK)
        err = verify_digest_der(key, hash, secret_view(&digest), signature);
    verify_key_free(key);
    return err;
}

static err_t verify_psk(struct ike2_handshake *h, const struct payload_list *payloads, struct bytes id)
{
    struct secret mac = {0};
    struct reader r = reader_over(ike2_payload(payloads, IKE2_PAYLOAD_AUTH));
    bool is_psk = read_u32(&r) >> 24 == IKE2_AUTH_PSK;
    err_t err = is_psk ? authenticator(h, peer_side(h), id, HASH_NONE, &mac) : E_AUTH;
    if (err == E_OK && !secret_equal(read_rest(&r), secret_view(&mac)))
        err = E_AUTH;
    secret_close(&mac);
    return err;
}

err_t ike2_auth_verify(struct ike2_handshake *h)
{
    struct payload_list payloads;
    struct id_payload id;
    h->peer = (struct ike2_peer){.by_certificate = h->own != NULL, .has_ppk = h->ppk.secret.len != 0};
    err_t err =
        ike2_payloads_decode(&payloads, h->peer_header.next_payload, ike2_blob_view(&h->peer_payloads));
    struct bytes content = ike2_payload(&payloads, id_type_of(peer_side(h)));
    if (err == E_OK &&
        (id_payload_decode(&id, content) != E_OK || identity_from_payload(&h->peer.identity, &id) != E_OK))
        err = E_BAD_ID;
    if (err != E_OK)
        return err;
    return h->own != NULL ? verify_signature(h, &payloads, content) : verify_psk(h, &payloads, content);
}

/* ---- On the caller's thread ---- */

err_t ike2_auth_prepare(struct ike2_handshake *h, const struct ike2_context *c, bool by_certificate)
{
    if (by_certificate ? c->own == NULL || x509_trust_count(c->trust) == 0 : c->psk.len == 0)
        return E_NO_CREDENTIAL;
    x509_own_free(h->own);
    x509_trust_free(h->trust);
    h->own = by_certificate ? x509_own_hold(c->own) : NULL;
    h->trust = by_certificate ? x509_trust_hold(c->trust) : NULL;
    h->self = *c->self;
    h->router_certificates = c->router_certificates;
    if (c->expected != NULL)
        h->expected = *c->expected;
    if (h->side == SIDE_INITIATOR && c->ppk_count != 0)
        memcpy(&h->ppk, &c->ppks[0], sizeof(h->ppk));
    return by_certificate ? x509_own_identity(c->own, c->self, &h->self) : secret_set(&h->psk, c->psk);
}

void ike2_certificate_request_put(struct payload_chain *chain, const struct x509_trust *trust)
{
    if (x509_trust_count(trust) == 0)
        return;
    size_t begun = payload_begin(chain, IKE2_PAYLOAD_CERTREQ);
    write_u8(chain->w, CERT_ENCODING_X509_SIGNATURE);
    for (size_t i = 0; i < x509_trust_count(trust); i++)
        write_bytes(chain->w, x509_trust_key_hash(trust, i));
    payload_end(chain, begun);
}

static void put_credentials(struct payload_chain *chain, const struct ike2_handshake *h)
{
    uint8_t id[ID_CONTENT_MAX];
    bool initiator = h->side == SIDE_INITIATOR;
    payload_put(chain, id_type_of(h->side), id_content(&h->self, id));
    for (size_t i = 0; h->own != NULL && i < x509_own_count(h->own); i++) {
        size_t begun = payload_begin(chain, IKE2_PAYLOAD_CERT);
        cert_payload_encode(chain->w,
                            &(struct cert_payload){CERT_ENCODING_X509_SIGNATURE, x509_own_cert(h->own, i)});
        payload_end(chain, begun);
    }
    if (initiator)
        ike2_certificate_request_put(chain, h->trust);
    payload_put(chain, IKE2_PAYLOAD_AUTH, (struct bytes){h->auth, h->auth_len});
    if (h->ppk.secret.len == 0)
        return;
    struct writer ppk_id = writer_over(id, sizeof(id));
    if (initiator) {
        write_u8(&ppk_id, IKE2_PPK_ID_FIXED);
        write_bytes(&ppk_id, bytes_of_text(h->ppk.id));
    }
    ike2_notify_put(chain, IKE2_N_PPK_IDENTITY, writer_bytes(&ppk_id));
}

err_t ike2_auth_send(struct ike2_session *s, const struct ike2_context *c, struct bytes body)
{
    struct writer w = writer_over(malloc(AUTH_BODY_MAX + body.len), AUTH_BODY_MAX + body.len);
    if (w.buf == NULL)
        return E_NO_MEMORY;
    struct payload_chain chain = ike2_body_begin(&w);
    put_credentials(&chain, s->handshake);
    ike2_body_append(&chain, body);
    err_t err = writer_end(&w);
    if (err == E_OK)
        err = (s->sa.initiator ? ike2_sa_request : ike2_sa_respond)(&s->sa, c->rng, c->auth_exchange,
                                                                    writer_bytes(&w));
    free(w.buf);
    return err;
}

/* The first byte of a PPK_ID is its type, which does not matter for the lookup. */
static err_t select_ppk(struct ike2_handshake *h, const struct ike2_context *c,
                        const struct payload_list *payloads)
{
    struct bytes id;
    secret_wipe(&h->ppk, sizeof(h->ppk));
    if (!h->use_ppk || !ike2_notify_find(payloads, IKE2_N_PPK_IDENTITY, &id))
        return E_OK;
    for (size_t i = 0; i < c->ppk_count; i++) {
        if (bytes_equal(bytes_slice(id, 1, id.len), bytes_of_text(c->ppks[i].id))) {
            memcpy(&h->ppk, &c->ppks[i], sizeof(h->ppk));
            return E_OK;
        }
    }
    return E_NO_PPK;
}

static err_t take_message(struct ike2_handshake *h, const struct ike2_context *c, struct ike2_effects *out)
{
    const struct ike2_message *message = &out->message;
    if (message->syntax != E_OK)
        return message->syntax;
    struct bytes auth = ike2_payload(&message->payloads, IKE2_PAYLOAD_AUTH);
    if (auth.len == 0) {
        out->notify = ike2_error_find(&message->payloads);
        return out->notify != 0 ? E_REFUSED : E_MISSING;
    }
    h->now_s = c->now_s;
    h->peer_header = message->header;
    err_t err = ike2_blob_set(&h->peer_payloads, message->plain);
    if (err != E_OK)
        return err;
    if (h->side == SIDE_INITIATOR)
        return h->ppk.secret.len == 0 || ike2_notify_find(&message->payloads, IKE2_N_PPK_IDENTITY, NULL)
                   ? E_OK
                   : E_NO_PPK;
    err = select_ppk(h, c, &message->payloads);
    return err == E_OK ? ike2_auth_prepare(h, c, auth.data[0] != IKE2_AUTH_PSK) : err;
}

/* Tells the peer, so that it does not wait for a timeout (RFC 7296 2.21.2). */
static void reject(struct ike2_session *s, const struct ike2_context *c, err_t reason,
                   struct ike2_effects *out)
{
    if (!s->sa.initiator) {
        out->message.header.exchange = c->auth_exchange;
        ike2_refuse(&s->sa, c, IKE2_N_AUTHENTICATION_FAILED, (struct bytes){0}, out);
    } else if (reason != E_REFUSED &&
               ike2_delete_request(&s->sa, c->rng, IKE2_N_AUTHENTICATION_FAILED) == E_OK) {
        out->send = ike2_blob_view(&s->sa.request);
    }
    ike2_fail(reason, out);
}

void ike2_auth_receive(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out)
{
    struct ike2_handshake *h = s->handshake;
    unsigned work = WORK_VERIFY | (s->sa.initiator ? 0 : WORK_PROVE);
    err_t err = out->message.header.exchange == c->auth_exchange ? take_message(h, c, out) : E_BAD_EXCHANGE;
    if (err != E_OK) {
        reject(s, c, err, out);
    } else if (h->own != NULL) {
        ike2_handshake_compute(s, work, out);
    } else { /* A few HMACs cost less than a task. */
        h->work = work;
        h->task.run(&h->task);
        ike2_auth_resume(s, c, out);
    }
}

void ike2_auth_resume(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out)
{
    struct ike2_handshake *h = s->handshake;
    struct ike2_message *message = &out->message;
    err_t err = h->err == E_OK ? with_ppk(h, h->sk_d, s->sa.sk_d) : h->err;
    if (err != E_OK) {
        memcpy(out->unknown_ca, h->unknown_ca, sizeof(out->unknown_ca));
        reject(s, c, err, out);
        return;
    }
    message->header = h->peer_header;
    message->plain = ike2_blob_view(&h->peer_payloads);
    message->syntax = ike2_payloads_decode(&message->payloads, message->header.next_payload, message->plain);
    out->peer = h->peer;
    out->event = IKE2_AUTHENTICATED;
    s->has_ppk = h->peer.has_ppk;
    s->linger_ms = c->now_ms + IKE2_LINGER_MS;
    if (s->sa.initiator)
        s->state = IKE2_ESTABLISHED; /* The handshake lingers, because the message points into it. */
}

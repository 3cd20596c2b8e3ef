/* gsa_rekey.c - encodes and decodes GSA_REKEY.
 *
 * The Rekey SA is derived from the GDOI KEK, so the key schedule needs no G-IKEv2 state. A GDOI member can
 * compute its keys, but already has the TEKs that they protect, and cannot sign. */
#include "proto/gikev2/gsa_rekey.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "proto/gikev2/gsa_payload.h"
#include "proto/ikev2/ike2_signature.h"

enum {
    WRAP_LEN = 32,
    DER_OVERHEAD = 7, /* of an ECDSA signature, half of the time */
    SIGN_TRIES = 64,
};

err_t gsa_rekey_sa_derive(struct kek *kek)
{
    uint8_t keymat[SECRET_LEN_MAX];
    kek->gsa.key_len = (uint8_t)cipher_key_len(kek->cipher);
    kek->gsa.integrity = HASH_NONE;
    kek->gsa.wrap_len = WRAP_LEN;
    kek->ack = KEK_ACK_NONE;
    if (kek->sig_hash == HASH_SHA1)
        kek->sig_hash = HASH_SHA256;
    size_t len = gsa_keymat_len(kek);
    err_t err = kek_key(kek).len != 0 ? prf_plus(HASH_SHA256, secret_view(&kek->iv_key),
                                                 bytes_of_text("Quorate G-IKEv2 Rekey SA"), keymat, len)
                                      : E_BAD_KEY;
    if (err == E_OK)
        err = secret_set(&kek->iv_key, (struct bytes){keymat, len});
    secret_wipe(keymat, sizeof(keymat));
    return err;
}

/* Splits the keying material (RFC 9838 3.4), and returns GSK_w. */
static struct bytes keys_of(const struct kek *kek, struct ike2_key *out)
{
    struct reader r = reader_over(secret_view(&kek->iv_key));
    out->cipher = (struct ike2_cipher){kek->gsa.key_len, kek->gsa.integrity};
    read_into(&r, out->encryption, ike2_encryption_len(out->cipher));
    read_into(&r, out->integrity, ike2_integrity_len(out->cipher));
    return read_rest(&r);
}

/* Hashes the message as if it were neither encrypted nor fragmented, with zeros for the signature. */
static err_t digest_of(enum hash_alg hash, struct isakmp_header header, const struct ike2_part *part,
                       struct bytes signature, uint8_t out[HASH_LEN_MAX])
{
    static const uint8_t zeros[SIGNATURE_MAX];
    uint8_t head[ISAKMP_HEADER_LEN + PAYLOAD_HEADER_LEN];
    struct writer w = writer_over(head, sizeof(head));
    struct bytes payloads = part->payloads;
    if (signature.len == 0 || signature.len > SIGNATURE_MAX)
        return E_BAD_SIGNATURE;
    size_t at = (size_t)(signature.data - payloads.data);
    header.next_payload = IKE2_PAYLOAD_SK;
    isakmp_header_encode(&w, &header);
    writer_patch_u32(&w, ISAKMP_HEADER_LEN - 4, (uint32_t)(sizeof(head) + payloads.len));
    write_u8(&w, part->first);
    write_u8(&w, part->reserved);
    write_u16(&w, (uint16_t)(PAYLOAD_HEADER_LEN + payloads.len));
    const struct bytes parts[] = {BYTES_OF(head),
                                  bytes_slice(payloads, 0, at),
                                  {zeros, signature.len},
                                  bytes_slice(payloads, at + signature.len, payloads.len)};
    return hash_parts(hash, parts, ARRAY_LEN(parts), out);
}

/* ---- Key server ---- */

/* The signature covers its own length, so ECDSA is repeated until its encoding has the reserved length. */
static err_t put_signature(struct payload_chain *chain, const struct isakmp_header *header,
                           enum hash_alg hash, const struct sign_key *key)
{
    uint8_t digest[HASH_LEN_MAX], signature[SIGNATURE_MAX];
    struct writer *w = chain->w;
    size_t wanted = sign_key_signature_len(key) + (sign_key_alg(key) != SIGN_RSA ? DER_OVERHEAD : 0), len = 0;
    size_t begun = payload_begin(chain, IKE2_PAYLOAD_AUTH);
    ike2_signature_begin(w, ike2_algorithm(sign_key_alg(key), hash));
    size_t at = write_reserve(w, wanted);
    payload_end(chain, begun);
    if (w->err != E_OK)
        return w->err;
    struct ike2_part part = {.first = w->buf[0], .payloads = {w->buf + 1, w->len - 1}};
    err_t err = digest_of(hash, *header, &part, (struct bytes){w->buf + at, wanted}, digest);
    for (int i = 0; err == E_OK && len != wanted; i++)
        err = i < SIGN_TRIES
                  ? sign_digest_der(key, hash, (struct bytes){digest, hash_len(hash)}, signature, &len)
                  : E_CRYPTO;
    if (err == E_OK)
        memcpy(w->buf + at, signature, len);
    return err;
}

struct draft {
    struct kek under;
    struct ike2_key key;
    struct push_content content;
    struct group_policy policy;
    uint8_t body[IKE2_MESSAGE_MAX];
};

/* The server deletes a Rekey SA only to make members register again. GDOI names the KEK for that, whereas
 * G-IKEv2 requires an SPI of zero (RFC 9838 2.4.3). */
static const struct push_delete exclusion = {.protocol = 0, .all = true};

static void convert_deletes(struct push_content *content)
{
    for (size_t i = 0; i < content->delete_count; i++)
        if (content->deletes[i].protocol != SAT_ESP)
            content->deletes[i] = exclusion;
}

static struct bytes public_key_of(const struct kek *kek)
{
    return (struct bytes){kek->public_key, kek->public_len};
}

/* A rekey can neither change the signature algorithm nor switch to in-band rekeys. It deletes the Rekey SA
 * instead, so that the members register again. */
static err_t convert_policy(struct draft *d)
{
    struct group_policy *policy = &d->policy;
    memcpy(policy, d->content.policy, sizeof(*policy));
    policy->form = POLICY_FORM_SATS;
    d->content.policy = policy;
    err_t err = policy->has_kek ? gsa_rekey_sa_derive(&policy->kek) : E_OK;
    /* A rekey has a Member Key Bag only to change the public key (RFC 9838 4.5.3 and 5). */
    if (bytes_equal(public_key_of(&policy->kek), public_key_of(&d->under)))
        policy->kek.public_len = 0;
    if (!policy->has_kek ||
        (addr_is_multicast(&policy->rekey_dst.addr) && policy->kek.sig_alg == d->under.sig_alg &&
         policy->kek.sig_hash == d->under.sig_hash))
        return err;
    if (d->content.delete_count == PUSH_DELETE_MAX)
        return E_LIMIT;
    d->content.deletes[d->content.delete_count++] = exclusion;
    policy->has_kek = false;
    if (policy->tek_count == 0)
        d->content.policy = NULL;
    return err;
}

err_t gsa_rekey_build(const struct kek *kek, const struct sign_key *key, const struct push_content *content,
                      uint64_t iv, struct writer *w)
{
    struct draft *d = malloc(sizeof(*d));
    if (d == NULL)
        return E_NO_MEMORY;
    memcpy(&d->under, kek, sizeof(*kek));
    d->content = *content;
    convert_deletes(&d->content);
    struct writer body = writer_over(d->body, sizeof(d->body));
    struct payload_chain chain = ike2_body_begin(&body);
    struct isakmp_header header =
        ike2_header(kek->spi, IKE2_GSA_REKEY, IKE2_FLAG_INITIATOR, kek->gsa.next_message_id);
    struct ike2_sealer sealer = {.key = &d->key, .counter = &iv, .datagram_max = IKE2_DATAGRAM_DEFAULT};
    err_t err = gsa_rekey_sa_derive(&d->under);
    if (err == E_OK && content->policy != NULL)
        err = convert_policy(d);
    if (err == E_OK)
        err = gsa_content_put(&chain, &d->content, keys_of(&d->under, &d->key), true);
    if (err == E_OK)
        err = put_signature(&chain, &header, d->under.sig_hash, key);
    if (err == E_OK)
        err = ike2_seal(&sealer, &header, writer_bytes(&body), w);
    secret_wipe(d, sizeof(*d));
    free(d);
    return err;
}

/* ---- Member ---- */

void gsa_receiver_close(struct gsa_receiver *receiver)
{
    ike2_reassembly_close(&receiver->reassembly);
}

static err_t verify(const struct push_member *member, const struct isakmp_header *header,
                    const struct ike2_part *part, struct payload_list *payloads)
{
    uint8_t digest[HASH_LEN_MAX];
    struct bytes algorithm, signature;
    enum hash_alg hash = member->kek.sig_hash;
    err_t err = ike2_payloads_decode(payloads, part->first, part->payloads);
    if (err != E_OK)
        return err;
    if (ike2_signature_decode(ike2_payload(payloads, IKE2_PAYLOAD_AUTH), &algorithm, &signature) != E_OK ||
        ike2_algorithm_hash(member->kek.sig_alg, algorithm) != hash)
        return E_BAD_SIGNATURE;
    err = digest_of(hash, *header, part, signature, digest);
    return err == E_OK
               ? verify_digest_der(member->verify, hash, (struct bytes){digest, hash_len(hash)}, signature)
               : err;
}

/* A new Rekey SA keeps whatever the rekey does not replace. */
static void inherit(struct kek *next, const struct kek *current, uint32_t message_id)
{
    if (next->sig_hash == HASH_NONE)
        next->sig_hash = current->sig_hash;
    if (next->public_len == 0) {
        next->sig_alg = current->sig_alg;
        next->sig_key_bits = current->sig_key_bits;
    }
    if (memcmp(next->spi, current->spi, KEK_SPI_LEN) == 0)
        next->gsa.next_message_id = MAX(next->gsa.next_message_id, message_id + 1);
}

static bool excludes_members(const struct push_received *message)
{
    for (size_t i = 0; i < message->delete_count; i++)
        if (message->deletes[i].protocol != SAT_ESP && message->deletes[i].all)
            return true;
    return false;
}

static err_t take_message(struct gsa_receiver *receiver, const struct push_member *member,
                          const struct isakmp_header *header, const struct ike2_part *part,
                          struct bytes wrap_key, struct push_received *out)
{
    struct payload_list payloads;
    if (receiver->bad_signatures >= GSA_BAD_SIGNATURES_PER_S)
        return E_LIMIT;
    err_t err = verify(member, header, part, &payloads);
    receiver->bad_signatures += err != E_OK;
    if (err == E_OK)
        err = gsa_content_decode(out, &payloads, wrap_key, true);
    if (err != E_OK)
        return err;
    out->message_id = header->message_id;
    if (out->seq == 0) /* Other key servers have no group sequence number. */
        out->seq = header->message_id + 1;
    if (excludes_members(out)) /* Only a registration can then supply a Rekey SA (RFC 9838 2.4.3). */
        out->policy.has_kek = false;
    if (out->policy.has_kek)
        inherit(&out->policy.kek, &member->kek, header->message_id);
    return E_OK;
}

static err_t open_datagram(struct gsa_receiver *receiver, struct rekey_listen *listen, struct bytes datagram,
                           uint64_t now_ms, struct push_received *out)
{
    const struct kek *kek = &listen->member.kek;
    struct isakmp_header header;
    struct ike2_part part;
    struct ike2_key key;
    struct bytes wrap_key = keys_of(kek, &key);
    err_t err = datagram.len <= sizeof(listen->plain) ? ike2_header_decode(&header, datagram) : E_BAD_LENGTH;
    if (err == E_OK && (header.exchange != IKE2_GSA_REKEY || header.message_id == UINT32_MAX))
        err = E_UNEXPECTED;
    if (err == E_OK)
        err = ike2_open(&key, &header, datagram, listen->plain, &part);
    secret_wipe(&key, sizeof(key));
    if (err == E_OK && header.message_id < kek->gsa.next_message_id) {
        uint32_t age = kek->gsa.next_message_id - 1 - header.message_id;
        out->seq = listen->member.last_seq - age;
        return age == 0 ? E_DUPLICATE : E_REPLAY;
    }
    if (err == E_OK && part.total != 0)
        err = ike2_reassemble(&receiver->reassembly, &header, &part, IKE2_MESSAGE_MAX, now_ms);
    return err == E_OK ? take_message(receiver, &listen->member, &header, &part, wrap_key, out) : err;
}

enum rekey_verdict gsa_rekey_look(struct gsa_receiver *receiver, struct rekey_listen *listen,
                                  struct bytes datagram, uint64_t now_ms, struct push_received *message,
                                  err_t *why)
{
    *why = E_UNKNOWN_SPI;
    if (datagram.len < KEK_SPI_LEN)
        return REKEY_UNKNOWN;
    if (!rekey_listen_owns(listen, datagram))
        return rekey_listen_is_over(listen, datagram.data) ? REKEY_REPEATED : REKEY_UNKNOWN;
    if (now_ms - receiver->second_ms >= 1000) {
        receiver->second_ms = now_ms;
        receiver->bad_signatures = 0;
    }
    *why = open_datagram(receiver, listen, datagram, now_ms, message);
    secret_wipe(listen->plain, MIN(datagram.len, sizeof(listen->plain)));
    ike2_reassembly_expire(&receiver->reassembly, now_ms);
    if (*why == E_DUPLICATE)
        return REKEY_REPEATED;
    if (*why == E_OK)
        return rekey_listen_wants(listen, message) ? REKEY_NEW : REKEY_UNKNOWN;
    return *why == E_REPLAY ? REKEY_REPLAYED : REKEY_BAD;
}

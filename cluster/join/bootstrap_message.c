/* bootstrap_message.c - the one message format of symmetric bootstrap:
 *
 * "QRTB" | version u16 | kind u8 | index u8 | nonce 16 | list digest 32 | sender 16 | subject 16 |
 * cluster ID 16 | CA fingerprint 32 | HMAC-SHA-256 of everything before it */
#include <string.h>

#include "cluster/join/bootstrap.h"
#include "cluster/join/join_internal.h"
#include "proto/crypto/prf.h"

enum { VERSION = 1, BODY_LEN = BOOTSTRAP_MESSAGE_LEN - JOIN_MAC_LEN };

static const uint8_t magic[4] = {'Q', 'R', 'T', 'B'};

static err_t compute_mac(const struct secret *secret, const uint8_t *message, uint8_t out[JOIN_MAC_LEN])
{
    struct bytes body = {message, BODY_LEN};
    return join_mac(secret, "quorate bootstrap message", &body, 1, out);
}

bool bootstrap_is_message(struct bytes encoded)
{
    return encoded.len >= sizeof(magic) && memcmp(encoded.data, magic, sizeof(magic)) == 0;
}

err_t bootstrap_message_encode(const struct bootstrap_message *message, const struct secret *secret,
                               uint8_t out[BOOTSTRAP_MESSAGE_LEN])
{
    struct writer w = writer_over(out, BODY_LEN);
    write_bytes(&w, BYTES_OF(magic));
    write_u16(&w, VERSION);
    write_u8(&w, (uint8_t)message->kind);
    write_u8(&w, message->index);
    write_bytes(&w, BYTES_OF(message->nonce));
    write_bytes(&w, BYTES_OF(message->list_digest));
    write_bytes(&w, BYTES_OF(message->sender));
    write_bytes(&w, BYTES_OF(message->subject));
    write_bytes(&w, BYTES_OF(message->cluster_id));
    write_bytes(&w, BYTES_OF(message->ca_fingerprint));
    memset(out + BODY_LEN, 0, JOIN_MAC_LEN);
    err_t err = writer_end(&w);
    return err == E_OK && secret != NULL && secret->len != 0 ? compute_mac(secret, out, out + BODY_LEN) : err;
}

err_t bootstrap_message_decode(struct bootstrap_message *out, const struct secret *secret,
                               struct bytes encoded)
{
    uint8_t expected[JOIN_MAC_LEN];
    struct reader r = reader_over(encoded);
    *out = (struct bootstrap_message){0};
    reader_require(&r, bytes_equal(read_bytes(&r, sizeof(magic)), BYTES_OF(magic)));
    reader_require(&r, read_u16(&r) == VERSION);
    out->kind = (enum bootstrap_kind)read_u8(&r);
    reader_require(&r, out->kind >= BOOTSTRAP_QUERY && out->kind <= BOOTSTRAP_MEMBER);
    out->index = read_u8(&r);
    read_into(&r, out->nonce, sizeof(out->nonce));
    read_into(&r, out->list_digest, sizeof(out->list_digest));
    read_into(&r, out->sender, sizeof(out->sender));
    read_into(&r, out->subject, sizeof(out->subject));
    read_into(&r, out->cluster_id, sizeof(out->cluster_id));
    read_into(&r, out->ca_fingerprint, sizeof(out->ca_fingerprint));
    struct bytes mac = read_bytes(&r, JOIN_MAC_LEN);
    err_t err = reader_end(&r);
    if (err == E_OK)
        err = secret->len != 0 ? compute_mac(secret, encoded.data, expected) : E_AUTH;
    return err == E_OK && !secret_equal(mac, BYTES_OF(expected)) ? E_AUTH : err;
}

err_t bootstrap_token(struct join_token *out, const struct secret *secret,
                      const uint8_t cluster_id[CLUSTER_ID_LEN],
                      const uint8_t ca_fingerprint[CERT_FINGERPRINT_LEN])
{
    struct bytes parts[] = {bytes_of_text("quorate bootstrap token"), {cluster_id, CLUSTER_ID_LEN}};
    if (secret->len == 0)
        return E_AUTH;
    memcpy(out->cluster_id, cluster_id, CLUSTER_ID_LEN);
    memcpy(out->ca_fingerprint, ca_fingerprint, CERT_FINGERPRINT_LEN);
    return prf_secret(HASH_SHA256, secret_view(secret), parts, ARRAY_LEN(parts), &out->secret);
}

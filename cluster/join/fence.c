#include "cluster/join/fence.h"

#include <string.h>

#include "storage/record_part.h"

static const uint8_t magic[8] = {'Q', 'R', 'T', 'F', 'E', 'N', 'C', '1'};

bool fence_is_message(struct bytes message)
{
    return message.len >= sizeof(magic) && memcmp(message.data, magic, sizeof(magic)) == 0;
}

err_t fence_notice_make(struct fence_record *out, const uint8_t old_id[CLUSTER_ID_LEN],
                        const uint8_t new_id[CLUSTER_ID_LEN], const struct cert *cert,
                        const struct cert_key *key)
{
    uint8_t signature[CERT_SIGNATURE_MAX] = {0};
    size_t len = 0;
    struct bytes der = key != NULL ? cert_der(cert) : (struct bytes){0};
    struct writer w = writer_over(out->notice, sizeof(out->notice));
    write_bytes(&w, BYTES_OF(magic));
    write_bytes(&w, (struct bytes){old_id, CLUSTER_ID_LEN});
    write_bytes(&w, (struct bytes){new_id, CLUSTER_ID_LEN});
    blob_encode(&w, der.data, der.len);
    err_t err = key != NULL ? cert_key_sign(key, writer_bytes(&w), signature, &len) : E_OK;
    if (err != E_OK)
        return err;
    blob_encode(&w, signature, len);
    out->notice_len = (uint16_t)w.len;
    return writer_end(&w);
}

err_t fence_notice_decode(struct fence_notice *out, struct bytes message)
{
    struct reader r = reader_over(message);
    reader_require(&r, fence_is_message(read_bytes(&r, sizeof(magic))));
    read_into(&r, out->old_id, CLUSTER_ID_LEN);
    read_into(&r, out->new_id, CLUSTER_ID_LEN);
    out->cert = read_bytes(&r, read_u16(&r));
    out->signed_part = (struct bytes){message.data, message.len - reader_left(&r)};
    out->signature = read_bytes(&r, read_u16(&r));
    return reader_end(&r);
}

bool fence_notice_is_authentic(const struct fence_notice *notice, const struct node_record *nodes,
                               size_t count)
{
    static const uint8_t none[CERT_FINGERPRINT_LEN];
    uint8_t print[CERT_FINGERPRINT_LEN];
    struct cert *cert = NULL;
    bool registered = false;
    if (cert_open(notice->cert, &cert) != E_OK)
        return false;
    cert_fingerprint(cert, print);
    for (size_t i = 0; i < count; i++)
        registered |= memcmp(print, nodes[i].cert.fingerprint, sizeof(print)) == 0 ||
                      memcmp(print, nodes[i].next_cert, sizeof(print)) == 0;
    bool authentic = registered && memcmp(print, none, sizeof(print)) != 0 &&
                     cert_has_signed(cert, notice->signed_part, notice->signature);
    cert_free(cert);
    return authentic;
}

void fence_reply_encode(struct writer *w, const struct fence_reply *reply)
{
    write_bytes(w, BYTES_OF(magic));
    write_u8(w, (uint8_t)reply->verdict);
    if (reply->verdict != FENCE_REJECTED)
        return;
    write_u8(w, reply->lacks_quorum);
    write_u32(w, reply->members);
}

struct fence_reply fence_reply_decode(struct bytes reply)
{
    struct fence_reply out = {.verdict = FENCE_ABSENT};
    struct reader r = reader_over(reply);
    if (reply.len == 0)
        return out;
    reader_require(&r, fence_is_message(read_bytes(&r, sizeof(magic))));
    out.verdict = enum_decode(&r, FENCE_REJECTED);
    if (out.verdict == FENCE_REJECTED && reader_left(&r) != 0) {
        out.lacks_quorum = read_u8(&r) != 0;
        out.members = read_u32(&r);
    }
    return reader_end(&r) == E_OK ? out : (struct fence_reply){.verdict = FENCE_UNSUPPORTED};
}

/* The record's own notice names both clusters, so it binds the permit to them. */
err_t fence_permit_seal(struct fence_record *record, const struct wrap_key *key, const struct rng *rng,
                        struct bytes permit)
{
    size_t len = 0;
    if (permit.len > FENCE_NOTICE_MAX)
        return E_LIMIT;
    err_t err = keywrap_seal_bytes(key, rng, (struct bytes){record->notice, record->notice_len}, permit,
                                   record->permit, &len);
    record->permit_len = err == E_OK ? (uint16_t)len : 0;
    return err;
}

err_t fence_permit_open(const struct fence_record *record, const struct wrap_key *key,
                        uint8_t out[FENCE_NOTICE_MAX], size_t *out_len)
{
    return keywrap_open_bytes(key, (struct bytes){record->notice, record->notice_len},
                              (struct bytes){record->permit, record->permit_len}, out, out_len);
}

void fence_record_set_targets(struct fence_record *record, const struct node_record *nodes, size_t count)
{
    record->target_count = 0;
    for (size_t i = 0; i < count && i < KS_NODE_MAX; i++) {
        struct host_port target = {.port = (uint16_t)(nodes[i].cluster.port + 1)};
        addr_format(&nodes[i].cluster.addr, target.host);
        if (nodes[i].cluster.addr.family != 0)
            record->targets[record->target_count++] = target;
        memcpy(target.host, nodes[i].host, sizeof(target.host));
        if (target.host[0] != '\0')
            record->targets[record->target_count++] = target;
    }
}

void fence_record_add_service(struct fence_record *record, const struct addr *addr, uint16_t port)
{
    const struct addr wildcard = {.family = addr->family};
    const struct endpoint service = {*addr, port != 0 ? port : GDOI_PORT};
    for (size_t i = 0; i < record->service_count; i++)
        if (endpoint_equal(&record->services[i], &service))
            return;
    if (!addr_equal(addr, &wildcard) && record->service_count < KS_NODE_MAX)
        record->services[record->service_count++] = service;
}

static struct row_key record_key(size_t index)
{
    return (struct row_key){.len = 6, .data = {'f', 'e', 'n', 'c', 'e', (uint8_t)index}};
}

static void record_put(struct store_txn *txn, size_t index, const struct fence_record *record)
{
    uint8_t row[RECORD_LEN_MAX];
    struct row_key key = record_key(index);
    struct writer w = writer_over(row, sizeof(row));
    write_u8(&w, RECORD_VERSION);
    write_u64(&w, record->since_ms);
    blob_encode(&w, record->notice, record->notice_len);
    write_u8(&w, record->target_count);
    for (size_t i = 0; i < record->target_count; i++) {
        name_encode(&w, record->targets[i].host, HOST_TEXT_MAX);
        write_u16(&w, record->targets[i].port);
    }
    if (record->backup_ms != 0) {
        write_u64(&w, record->backup_ms);
        write_u32(&w, record->members);
        write_u8(&w, record->service_count);
        for (size_t i = 0; i < record->service_count; i++) {
            write_u8(&w, (uint8_t)addr_len(&record->services[i].addr));
            write_bytes(&w, addr_bytes(&record->services[i].addr));
            write_u16(&w, record->services[i].port);
        }
        blob_encode(&w, record->permit, record->permit_len);
    }
    if (writer_end(&w) != E_OK)
        store_fail(txn, E_LIMIT);
    store_put(txn, TABLE_META, (struct bytes){key.data, key.len}, writer_bytes(&w));
}

err_t fence_record_decode(struct fence_record *out, struct bytes row)
{
    struct reader r = reader_over(row);
    *out = (struct fence_record){0};
    reader_require(&r, read_u8(&r) == RECORD_VERSION);
    out->since_ms = read_u64(&r);
    out->notice_len = blob_decode(&r, out->notice, sizeof(out->notice));
    out->target_count = enum_decode(&r, FENCE_TARGET_MAX);
    for (size_t i = 0; i < out->target_count && r.err == E_OK; i++) {
        name_decode(&r, out->targets[i].host, HOST_TEXT_MAX);
        out->targets[i].port = read_u16(&r);
    }
    if (reader_left(&r) != 0) {
        out->backup_ms = read_u64(&r);
        out->members = read_u32(&r);
        out->service_count = enum_decode(&r, KS_NODE_MAX);
        for (size_t i = 0; i < out->service_count && r.err == E_OK; i++) {
            struct bytes address = read_bytes(&r, read_u8(&r));
            reader_require(&r, addr_from_bytes(&out->services[i].addr, address) == E_OK);
            out->services[i].port = read_u16(&r);
        }
        out->permit_len = blob_decode(&r, out->permit, sizeof(out->permit));
    }
    return reader_end(&r);
}

err_t fence_record_get(struct store_txn *txn, size_t index, struct fence_record *out)
{
    struct row_key key = record_key(index);
    struct bytes row;
    err_t err = store_get(txn, TABLE_META, (struct bytes){key.data, key.len}, &row);
    return err == E_OK ? fence_record_decode(out, row) : err;
}

static err_t rewrap_permit(struct fence_record *record, const struct wrap_key *old_key,
                           const struct wrap_key *new_key, const struct rng *rng)
{
    uint8_t permit[FENCE_NOTICE_MAX];
    size_t len = 0;
    err_t err = fence_permit_open(record, old_key, permit, &len);
    if (err == E_OK)
        err = fence_permit_seal(record, new_key, rng, (struct bytes){permit, len});
    secret_wipe(permit, sizeof(permit));
    return err;
}

void fence_record_push(struct store_txn *txn, const struct fence_record *record,
                       const struct wrap_key *old_key, const struct wrap_key *new_key, const struct rng *rng)
{
    struct fence_record older;
    for (size_t i = FENCE_RECORD_MAX - 1; i > 0; i--) {
        if (fence_record_get(txn, i - 1, &older) != E_OK)
            continue;
        err_t err = older.permit_len != 0 ? rewrap_permit(&older, old_key, new_key, rng) : E_OK;
        if (err != E_OK)
            store_fail(txn, err);
        record_put(txn, i, &older);
    }
    record_put(txn, 0, record);
}

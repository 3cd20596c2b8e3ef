#include <string.h>

#include "storage/record_part.h"

enum {
    NODE_VERSION = 2,      /* 1: without priority_set and cert */
    NODE_VERSION_NEXT = 3, /* with next_cert, which only level 2 has */
    NODE_VERSION_HOST = 4, /* with next_cert and host, from level 3 */
    NODE_VERSION_ADVERTISED = 5, /* also with advertised, from level 3; host may be empty */
};

uint64_t node_raft_id(const uint8_t node_id[NODE_ID_LEN])
{
    struct reader r = reader_over((struct bytes){node_id, 8});
    return read_u64(&r);
}

static bool has_next(const struct node_record *r)
{
    static const uint8_t none[NODE_FINGERPRINT_LEN];
    return memcmp(r->next_cert, none, sizeof(none)) != 0;
}

void node_cert_encode(struct writer *w, const struct node_cert *cert)
{
    write_bytes(w, BYTES_OF(cert->serial));
    write_bytes(w, BYTES_OF(cert->fingerprint));
    write_u64(w, cert->not_before_s);
    write_u64(w, cert->not_after_s);
}

void node_cert_decode(struct reader *r, struct node_cert *out)
{
    read_into(r, out->serial, sizeof(out->serial));
    read_into(r, out->fingerprint, sizeof(out->fingerprint));
    out->not_before_s = read_u64(r);
    out->not_after_s = read_u64(r);
}

/* The oldest format that holds the record, so that older builds can read it during an upgrade. */
static uint8_t oldest_version(const struct node_record *r)
{
    if (r->advertised.host[0] != '\0')
        return NODE_VERSION_ADVERTISED;
    if (r->host[0] != '\0')
        return NODE_VERSION_HOST;
    return has_next(r) ? NODE_VERSION_NEXT : NODE_VERSION;
}

void node_record_encode(struct writer *w, const struct node_record *r)
{
    uint8_t version = oldest_version(r);
    write_u8(w, version);
    write_bytes(w, BYTES_OF(r->id));
    write_u8(w, (uint8_t)r->role);
    write_u8(w, r->priority);
    endpoint_encode(w, &r->cluster);
    addr_encode(w, &r->address);
    write_u64(w, r->changed_ms);
    write_u64(w, r->request);
    bool_encode(w, r->priority_set);
    node_cert_encode(w, &r->cert);
    if (version >= NODE_VERSION_NEXT)
        write_bytes(w, BYTES_OF(r->next_cert));
    if (version >= NODE_VERSION_ADVERTISED)
        bool_encode(w, r->host[0] != '\0');
    if (r->host[0] != '\0')
        name_encode(w, r->host, sizeof(r->host));
    if (version >= NODE_VERSION_ADVERTISED) {
        name_encode(w, r->advertised.host, sizeof(r->advertised.host));
        write_u16(w, r->advertised.port);
    }
}

err_t node_record_decode(struct node_record *out, struct bytes row)
{
    *out = (struct node_record){0};
    struct reader r = reader_over(row);
    uint8_t version = read_u8(&r);
    if ((version < RECORD_VERSION || version > NODE_VERSION_ADVERTISED) && r.err == E_OK)
        reader_fail(&r, E_BAD_VERSION);
    read_into(&r, out->id, sizeof(out->id));
    out->role = enum_decode(&r, NODE_STANDBY);
    out->priority = read_u8(&r);
    reader_require(&r, out->role >= NODE_VOTER && out->priority > 0);
    endpoint_decode(&r, &out->cluster);
    addr_decode(&r, &out->address);
    out->changed_ms = read_u64(&r);
    out->request = read_u64(&r);
    if (version >= 2) {
        out->priority_set = bool_decode(&r);
        node_cert_decode(&r, &out->cert);
    }
    if (version >= NODE_VERSION_NEXT) {
        read_into(&r, out->next_cert, sizeof(out->next_cert));
        reader_require(&r, version > NODE_VERSION_NEXT || has_next(out));
    }
    if (version == NODE_VERSION_HOST || (version >= NODE_VERSION_ADVERTISED && bool_decode(&r))) {
        name_decode(&r, out->host, sizeof(out->host));
        reader_require(&r, host_is_name(out->host));
    }
    if (version >= NODE_VERSION_ADVERTISED) {
        char canonical[HOST_TEXT_MAX];
        name_decode(&r, out->advertised.host, sizeof(out->advertised.host));
        out->advertised.port = read_u16(&r);
        reader_require(&r, host_parse(canonical, out->advertised.host) == E_OK && out->advertised.port != 0);
    }
    return reader_end(&r);
}

void ca_record_encode(struct writer *w, const struct ca_record *r)
{
    write_u8(w, RECORD_VERSION);
    blob_encode(w, r->cert, r->cert_len);
    blob_encode(w, r->key, r->key_len);
}

err_t ca_record_decode(struct ca_record *out, struct bytes row)
{
    *out = (struct ca_record){0};
    struct reader r = reader_over(row);
    if (read_u8(&r) != RECORD_VERSION && r.err == E_OK)
        reader_fail(&r, E_BAD_VERSION);
    out->cert_len = blob_decode(&r, out->cert, sizeof(out->cert));
    out->key_len = blob_decode(&r, out->key, sizeof(out->key));
    return reader_end(&r);
}

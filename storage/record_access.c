#include "storage/record_access.h"

#include <string.h>

#include "storage/record_part.h"

enum { AUDIT_VERSION_SEALED = 3 }; /* named after the cluster level that writes it */

static const char *const role_names[] = {[ROLE_NOBODY] = "nobody",
                                         [ROLE_VIEWER] = "viewer",
                                         [ROLE_AUDITOR] = "auditor",
                                         [ROLE_OPERATOR] = "operator",
                                         [ROLE_CRYPTO_OFFICER] = "crypto-officer"};

const char *access_role_name(enum access_role role)
{
    return role_names[role <= ROLE_CRYPTO_OFFICER ? role : ROLE_NOBODY];
}

bool access_role_parse(enum access_role *out, const char *text)
{
    for (unsigned i = ROLE_VIEWER; i <= ROLE_CRYPTO_OFFICER; i++) {
        if (strcmp(text, role_names[i]) != 0)
            continue;
        *out = (enum access_role)i;
        return true;
    }
    return false;
}

const char *audit_kind_name(enum audit_kind kind)
{
    static const char *const names[] = {[AUDIT_ASKED] = "asked",
                                        [AUDIT_DONE] = "done",
                                        [AUDIT_FAILED] = "failed",
                                        [AUDIT_REFUSED] = "refused"};
    return kind >= AUDIT_ASKED && kind <= AUDIT_REFUSED ? names[kind] : "";
}

static void text_encode(struct writer *w, const char *text)
{
    blob_encode(w, (const uint8_t *)text, strlen(text));
}

static void text_decode(struct reader *r, char *out, size_t cap)
{
    uint16_t len = blob_decode(r, (uint8_t *)out, cap - 1);
    reader_require(r, memchr(out, 0, len) == NULL);
}

static void version_decode(struct reader *r)
{
    if (read_u8(r) != RECORD_VERSION && r->err == E_OK)
        reader_fail(r, E_BAD_VERSION);
}

void access_record_encode(struct writer *w, const struct access_token *t)
{
    write_u8(w, RECORD_VERSION);
    text_encode(w, t->name);
    write_u8(w, (uint8_t)t->role);
    write_bytes(w, BYTES_OF(t->hash));
    write_u64(w, t->created_ms);
    write_u64(w, t->expires_ms);
    text_encode(w, t->by);
}

err_t access_record_decode(struct access_token *out, struct bytes row)
{
    *out = (struct access_token){0};
    struct reader r = reader_over(row);
    version_decode(&r);
    text_decode(&r, out->name, sizeof(out->name));
    out->role = enum_decode(&r, ROLE_CRYPTO_OFFICER);
    read_into(&r, out->hash, ACCESS_HASH_LEN);
    out->created_ms = read_u64(&r);
    out->expires_ms = read_u64(&r);
    text_decode(&r, out->by, sizeof(out->by));
    reader_require(&r, out->role != ROLE_NOBODY && out->name[0] != '\0');
    return reader_end(&r);
}

void audit_record_encode(struct writer *w, const struct audit_record *a)
{
    write_u8(w, a->sealed ? AUDIT_VERSION_SEALED : RECORD_VERSION);
    write_u64(w, a->number);
    write_u64(w, a->time_ms);
    write_bytes(w, BYTES_OF(a->previous));
    write_u8(w, (uint8_t)a->kind);
    write_u64(w, a->about);
    write_bytes(w, BYTES_OF(a->node_id));
    text_encode(w, a->who);
    write_u8(w, (uint8_t)a->role);
    bool_encode(w, a->from.family != 0);
    if (a->from.family != 0)
        addr_encode(w, &a->from);
    write_u64(w, a->revision);
    text_encode(w, a->what);
    text_encode(w, a->text);
    if (a->sealed) {
        bool_encode(w, a->is_change);
        write_bytes(w, BYTES_OF(a->seal));
    }
}

err_t audit_record_decode(struct audit_record *out, struct bytes row)
{
    *out = (struct audit_record){0};
    struct reader r = reader_over(row);
    uint8_t version = read_u8(&r);
    out->sealed = version == AUDIT_VERSION_SEALED;
    if (!out->sealed && version != RECORD_VERSION && r.err == E_OK)
        reader_fail(&r, E_BAD_VERSION);
    out->number = read_u64(&r);
    out->time_ms = read_u64(&r);
    read_into(&r, out->previous, ACCESS_HASH_LEN);
    out->kind = enum_decode(&r, AUDIT_REFUSED);
    out->about = read_u64(&r);
    read_into(&r, out->node_id, NODE_ID_LEN);
    text_decode(&r, out->who, sizeof(out->who));
    out->role = enum_decode(&r, ROLE_CRYPTO_OFFICER);
    if (bool_decode(&r))
        addr_decode(&r, &out->from);
    out->revision = read_u64(&r);
    text_decode(&r, out->what, sizeof(out->what));
    text_decode(&r, out->text, sizeof(out->text));
    if (out->sealed) {
        out->is_change = bool_decode(&r);
        read_into(&r, out->seal, ACCESS_HASH_LEN);
    }
    reader_require(&r, out->kind >= AUDIT_ASKED);
    return reader_end(&r);
}

struct row_key audit_row_key(uint64_t number)
{
    struct row_key key = {.len = 8};
    for (size_t i = 0; i < 8; i++)
        key.data[i] = (uint8_t)(number >> (56 - 8 * i));
    return key;
}

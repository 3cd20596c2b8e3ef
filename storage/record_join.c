#include "storage/record_join.h"

#include <string.h>

#include "storage/record_fields.h"

void join_record_fields(struct codec *c, struct join_record *r)
{
    uint8_t used = r->used;
    codec_constant(c, RECORD_VERSION);
    codec_bytes(c, r->id, sizeof(r->id));
    codec_u64(c, &r->expires_ms);
    codec_enum(c, &r->role, UINT8_MAX);
    codec_u8(c, &used);
    codec_implied(c, &r->used, used != 0);
    codec_bytes(c, r->used_by, sizeof(r->used_by));
    codec_u16(c, &r->key.len);
    codec_require(c, r->role >= JOIN_VOTER && r->role <= JOIN_STANDBY && used <= 1);
    if (codec_limit(c, r->key.len <= sizeof(r->key.data)))
        codec_bytes(c, r->key.data, r->key.len);
}

err_t join_record_may_use(const struct join_record *record, const uint8_t mac[JOIN_MAC_LEN], uint64_t now_ms)
{
    if (record->used) /* The request that used the token may be repeated, even after expiry. */
        return memcmp(record->used_by, mac, JOIN_MAC_LEN) == 0 ? E_EXISTS : E_REPLAY;
    return now_ms < record->expires_ms ? E_OK : E_EXPIRED;
}

err_t join_record_use(struct join_record *record, const uint8_t mac[JOIN_MAC_LEN], uint64_t now_ms)
{
    err_t err = join_record_may_use(record, mac, now_ms);
    if (err == E_EXISTS)
        return E_OK;
    if (err != E_OK)
        return err;
    record->used = true;
    memcpy(record->used_by, mac, JOIN_MAC_LEN);
    return E_OK;
}

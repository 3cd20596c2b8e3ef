/* record_key.c - the keys under which rows are stored. */
#include <string.h>

#include "storage/record_fields.h"

/* Keys are built in place, and the bytes beyond len are not cleared: every lookup in a table builds one. */

struct row_key group_row_key(uint32_t group_id)
{
    struct row_key key;
    struct writer w = writer_over(key.data, sizeof(key.data));
    write_u32(&w, group_id);
    key.len = (uint16_t)w.len;
    return key;
}

struct row_key member_row_key(uint32_t group_id, const struct identity *identity)
{
    struct row_key key;
    struct writer w = writer_over(key.data, sizeof(key.data));
    write_u32(&w, group_id);
    identity_encode(&w, identity);
    key.len = (uint16_t)w.len;
    return key;
}

struct row_key rekey_row_key(uint32_t group_id, uint32_t seq)
{
    struct row_key key;
    struct writer w = writer_over(key.data, sizeof(key.data));
    write_u32(&w, group_id);
    write_u32(&w, seq);
    key.len = (uint16_t)w.len;
    return key;
}

struct row_key psk_row_key(const struct prefix *peer)
{
    struct row_key key;
    struct writer w = writer_over(key.data, sizeof(key.data));
    struct codec c = codec_encoder(&w, CLUSTER_LEVEL);
    codec_prefix(&c, (struct prefix *)peer);
    key.len = (uint16_t)w.len;
    return key;
}

err_t psk_row_key_decode(struct prefix *out, struct bytes key)
{
    struct reader r = reader_over(key);
    struct codec c = codec_decoder(&r);
    *out = (struct prefix){0};
    codec_prefix(&c, out);
    return reader_end(&r);
}

struct row_key node_row_key(const uint8_t node_id[NODE_ID_LEN])
{
    struct row_key key = {.len = NODE_ID_LEN};
    memcpy(key.data, node_id, NODE_ID_LEN);
    return key;
}

struct row_key anchor_row_key(const char *name)
{
    struct row_key key = {.len = (uint16_t)strnlen(name, ANCHOR_NAME_MAX)};
    memcpy(key.data, name, key.len);
    return key;
}

struct row_key single_row_key(void)
{
    return (struct row_key){.len = 1, .data = {0}};
}

struct row_key level_row_key(void)
{
    return (struct row_key){.len = 5, .data = "level"};
}

struct row_key previous_row_key(void)
{
    return (struct row_key){.len = 1, .data = {1}};
}

struct bytes row_key_bytes(const struct row_key *key)
{
    return (struct bytes){key->data, key->len};
}

bool row_key_equal(struct row_key key, struct bytes other)
{
    return bytes_equal(row_key_bytes(&key), other);
}

int row_key_order(struct bytes a, struct bytes b)
{
    int order = memcmp(a.data, b.data, a.len < b.len ? a.len : b.len);
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

/* record.c - the encode and decode functions, generated from the descriptions of the formats.
 *
 * Rows are encoded without a level restriction. Apply fills them only from committed commands, which were
 * already restricted, and each row uses the oldest format that can hold its values. */
#include <string.h>

#include "storage/record_fields.h"

/* Skips the large rules array. The decoder zeroes each rule that it fills. */
static void clear_group_record(void *out, size_t size)
{
    struct group_record *record = out;
    size_t tail = offsetof(struct group_record, config) + sizeof(record->config);
    memset(record, 0, offsetof(struct group_record, config));
    group_config_clear(&record->config);
    memset((uint8_t *)record + tail, 0, size - tail);
}

static void clear_record(void *out, size_t size)
{
    memset(out, 0, size);
}

#define CLEAR(out)                                                                                           \
    _Generic(out, struct group_record *: clear_group_record, default: clear_record)(out, sizeof(*(out)))

#define RECORD(name, tag, level)                                                                             \
    void name##_encode(struct writer *w, const struct tag *value)                                            \
    {                                                                                                        \
        struct codec c = codec_encoder(w, CLUSTER_LEVEL);                                                    \
        name##_fields(&c, (struct tag *)value);                                                              \
    }                                                                                                        \
    err_t name##_decode(struct tag *out, struct bytes row)                                                   \
    {                                                                                                        \
        struct reader r = reader_over(row);                                                                  \
        struct codec c = codec_decoder(&r);                                                                  \
        CLEAR(out);                                                                                          \
        name##_fields(&c, out);                                                                              \
        return reader_end(&r);                                                                               \
    }
#include "storage/records.def"

/* These parts also appear in lists and digests that other modules assemble. */
#define PART(name)                                                                                           \
    void name##_encode(struct writer *w, const struct name *value)                                           \
    {                                                                                                        \
        struct codec c = codec_encoder(w, CLUSTER_LEVEL);                                                    \
        codec_##name(&c, (struct name *)value);                                                              \
    }                                                                                                        \
    void name##_decode(struct reader *r, struct name *out)                                                   \
    {                                                                                                        \
        struct codec c = codec_decoder(r);                                                                   \
        *out = (struct name){0};                                                                             \
        codec_##name(&c, out);                                                                               \
    }
PART(branch_edit)
PART(group_config)
PART(signing_kind)

/* record.c - the encode and decode functions, generated from the descriptions of the formats.
 *
 * Rows are encoded without a level restriction. Apply fills them only from committed commands, which were
 * already restricted, and each row uses the oldest format that can hold its values. */
#include "storage/record_fields.h"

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
        *out = (struct tag){0};                                                                              \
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

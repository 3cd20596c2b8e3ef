/* codec.h - a cursor that either encodes or decodes, so that one function describes a stored format:
 *
 *     void example_fields(struct codec *c, struct example *r)
 *     {
 *         codec_u32(c, &r->group_id);
 *         codec_require(c, r->group_id != 0);
 *         if (codec_tail(c, codec_omit_below(c, RATE_LEVEL, r->rate != 0)))
 *             codec_u32(c, &r->rate);
 *     }
 *
 * Each call transfers one field between the struct and the bytes, so later calls can depend on its value.
 * Decoding starts with a zeroed struct. Encoding never writes to the struct, which may therefore be const:
 * assign to it only if codec_is_decoding(). The first error is kept in the reader or writer (base/wire.h), so
 * these functions return none, and the caller checks once at the end.
 *
 * An encoder works for a given cluster level. Every field that is newer than SERVICE_LEVEL passes through
 * codec_omit_below or codec_refuse_below, so the bytes never contain anything that a server of that level
 * cannot parse. A decoder accepts all levels of this build. */
#ifndef STORAGE_CODEC_H
#define STORAGE_CODEC_H

#include "base/wire.h"
#include "storage/levels.h"

struct codec {
    struct reader *reader; /* NULL when encoding */
    struct writer *writer; /* NULL when decoding */
    uint32_t level;
    uint32_t refused_level; /* the highest level that a refused field needs, or 0 */
    bool tail_absent;       /* The previous codec_tail field was not encoded. */
};

static inline struct codec codec_encoder(struct writer *w, uint32_t level)
{
    return (struct codec){.writer = w, .level = level};
}

static inline struct codec codec_decoder(struct reader *r)
{
    return (struct codec){.reader = r, .level = CLUSTER_LEVEL};
}

static inline bool codec_is_decoding(const struct codec *c)
{
    return c->reader != NULL;
}

/* Cluster levels. 'level' is the one that introduced a field, and is_set says whether the field has a value
 * to encode. The result says whether to encode the field, and is typically passed to codec_tail. */

/* For a field that an older cluster works correctly without. Below the level, it is left out. */
static inline bool codec_omit_below(const struct codec *c, uint32_t level, bool is_set)
{
    return is_set && c->level >= level;
}

/* For a field whose loss would change the meaning. Below the level, encoding it fails with E_UNSUPPORTED. */
bool codec_refuse_below(struct codec *c, uint32_t level, bool is_set);

/* Validation. */

/* Decoding fails with E_RANGE unless the condition holds. Encoding ignores it. */
static inline void codec_require(struct codec *c, bool condition)
{
    if (!condition && codec_is_decoding(c))
        reader_fail(c->reader, E_RANGE);
}

/* For sizes: like codec_require, but encoding also fails, with E_LIMIT. Returns the condition. */
bool codec_limit(struct codec *c, bool condition);

/* Numbers, in network byte order. */

#define CODEC_NUMBER(bits)                                                                                   \
    static inline void codec_u##bits(struct codec *c, uint##bits##_t *value)                                 \
    {                                                                                                        \
        if (codec_is_decoding(c))                                                                            \
            *value = read_u##bits(c->reader);                                                                \
        else                                                                                                 \
            write_u##bits(c->writer, *value);                                                                \
    }
CODEC_NUMBER(8)  /* codec_u8 */
CODEC_NUMBER(16) /* codec_u16 */
CODEC_NUMBER(32) /* codec_u32 */
CODEC_NUMBER(64) /* codec_u64 */
#undef CODEC_NUMBER

/* Values of one byte. A decoded value above max is E_RANGE and yields 0. */

uint8_t codec_u8_max(struct codec *c, uint8_t *value, uint8_t max);
void codec_enum(struct codec *c, unsigned *value, uint8_t max); /* for any enum without negative values */
bool codec_bool(struct codec *c, bool *value);
/* Returns the number of array elements that follow, which never exceeds max. */
size_t codec_count(struct codec *c, size_t *count, uint8_t max);

/* Strings of bytes. */

void codec_bytes(struct codec *c, uint8_t *data, size_t len);               /* of a fixed length */
void codec_blob(struct codec *c, uint8_t *data, uint16_t *len, size_t max); /* after a 16-bit length */
void codec_name(struct codec *c, char *name, size_t size);                  /* 8-bit length; not empty */
void codec_text(struct codec *c, char *text, size_t size);                  /* 16-bit length; may be empty */
/* Decoded views borrow from the input. */
void codec_view8(struct codec *c, struct bytes *view);              /* after an 8-bit length */
void codec_view16(struct codec *c, struct bytes *view);             /* after a 16-bit length */
void codec_view32(struct codec *c, struct bytes *view, size_t max); /* after a 32-bit length */
void codec_rest(struct codec *c, struct bytes *view, size_t max);   /* up to the end */

/* Structure. A function that returns a value returns its argument when encoding, and what it read when
 * decoding, so that the caller can branch on the result in both directions. */

/* The format version that begins a row. E_BAD_VERSION unless it is between 1 and newest. */
uint8_t codec_version(struct codec *c, uint8_t version, uint8_t newest);
/* A byte that always has this value; otherwise E_RANGE. */
void codec_constant(struct codec *c, uint8_t value);
/* A byte that says whether an optional field follows. */
bool codec_present(struct codec *c, bool present);
/* An optional field at the end, which is present if bytes remain. If one tail is absent, the following ones
 * must be absent too (E_INTERNAL), because the decoder would confuse them. */
bool codec_tail(struct codec *c, bool present);
/* A struct field that is not stored, because it follows from other fields. Decoding sets it to value. */
bool codec_implied(struct codec *c, bool *member, bool value);

/* The fields between these two calls are preceded by their 16-bit length. Commands embed rows in this way.
 * Any decoding error inside a section is E_RANGE. */
struct codec_section {
    struct reader outer;
    size_t length_at;
};
struct codec_section codec_section_begin(struct codec *c);
void codec_section_end(struct codec *c, struct codec_section section);

#endif

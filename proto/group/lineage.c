#include "proto/group/lineage.h"

#include <string.h>

bool lineage_is_known(const struct lineage *lineage)
{
    static const uint8_t none[LINEAGE_ID_LEN];
    return memcmp(lineage->id, none, LINEAGE_ID_LEN) != 0;
}

static bool descends_from(const struct lineage *lineage, const uint8_t id[LINEAGE_ID_LEN])
{
    for (size_t i = 0; i < lineage->predecessor_count; i++)
        if (memcmp(lineage->predecessors[i], id, LINEAGE_ID_LEN) == 0)
            return true;
    return false;
}

bool lineage_supersedes(const struct lineage *a, const struct lineage *b)
{
    bool related = false;
    if (descends_from(a, b->id) || descends_from(b, a->id))
        return !descends_from(b, a->id);
    for (size_t i = 0; i < a->predecessor_count; i++)
        related = related || descends_from(b, a->predecessors[i]);
    if (a->since_ms != b->since_ms)
        return related && a->since_ms > b->since_ms;
    return related && memcmp(a->id, b->id, LINEAGE_ID_LEN) > 0;
}

void lineage_write(struct writer *w, const struct lineage *lineage)
{
    write_bytes(w, BYTES_OF(lineage->id));
    write_u64(w, lineage->since_ms);
    write_u8(w, lineage->predecessor_count);
    for (size_t i = 0; i < lineage->predecessor_count; i++)
        write_bytes(w, BYTES_OF(lineage->predecessors[i]));
}

void lineage_read(struct reader *r, struct lineage *out)
{
    memset(out, 0, sizeof(*out));
    read_into(r, out->id, LINEAGE_ID_LEN);
    out->since_ms = read_u64(r);
    uint8_t count = read_u8(r);
    reader_require(r, count <= LINEAGE_DEPTH);
    while (out->predecessor_count < count && r->err == E_OK)
        read_into(r, out->predecessors[out->predecessor_count++], LINEAGE_ID_LEN);
    reader_require(r, !descends_from(out, out->id));
}

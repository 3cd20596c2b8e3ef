#include "cluster/status/verdict.h"

#include <string.h>

#include "storage/record_part.h"

enum { FLAG_READY = 1, FLAG_QUORUM = 2, FLAG_DISK_STALLED = 4, FLAG_OBSERVATIONS = 8 };
enum { OBSTACLES_SHIFT = 4 }; /* They occupy the remaining flags. */
_Static_assert(OBSTACLES_SHIFT + OBSTACLE_COUNT - 1 <= 8, "the obstacles fit");

/* A row that is inserted, moved or deleted would change the numbers that peers receive. */
#define FINDING(number, id, cause) _Static_assert(FINDING_##id == (number), "finding numbers are fixed");
#include "cluster/status/finding.def"
#undef FINDING
#define OBSERVATION(number, id, ...)                                                                         \
    _Static_assert(OBSERVED_##id == (number), "observation numbers are fixed");
#include "cluster/status/observation.def"
#undef OBSERVATION

static const enum finding_kind kinds[CONDITION_NONE] = {
#define CONDITION(name, service, status, finding, text) FINDING_##finding,
#include "cluster/status/condition.def"
#undef CONDITION
};

/* The first condition decides readiness. Later ones with status 503 are mostly its consequences, and are
 * omitted unless they concern the certificate. Each one with status 200 is reported. */
void verdict_set_findings(struct verdict *verdict, condition_set conditions,
                          const char *const details[CONDITION_NONE])
{
    struct readiness readiness = readiness_of(conditions);
    verdict->ready = readiness.ready;
    verdict->finding_count = 0;
    for (condition_set rest = conditions & ~CONDITION_BIT(WITNESS);
         rest != 0 && verdict->finding_count < VERDICT_FINDING_MAX; rest &= rest - 1) {
        struct readiness row = readiness_of(rest);
        if (row.cause != readiness.cause && !row.ready && kinds[row.cause] != FINDING_CERTIFICATE)
            continue;
        struct finding *finding = &verdict->findings[verdict->finding_count++];
        finding->kind = kinds[row.cause];
        condition_format(row.cause, details[row.cause] != NULL ? details[row.cause] : "", finding->text);
    }
}

bool server_name_is_valid(const char *name)
{
    return name[strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.")] == '\0';
}

static void text_decode(struct reader *r, char *out, size_t size)
{
    struct bytes text = read_bytes(r, read_u8(r));
    size_t len = text.len < size ? text.len : size - 1;
    for (size_t i = 0; i < len; i++)
        out[i] = (char)(text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
    out[len] = '\0';
}

static void observations_encode(struct writer *w, const struct observations *observations)
{
    write_u16(w, observations->omitted);
    write_u8(w, (uint8_t)observations->count);
    for (size_t i = 0; i < observations->count; i++) {
        const struct observation *entry = &observations->list[i];
        write_u8(w, (uint8_t)entry->kind);
        write_u8(w, (uint8_t)addr_len(&entry->address));
        write_bytes(w, addr_bytes(&entry->address));
        name_encode(w, entry->group, sizeof(entry->group));
        write_u32(w, entry->first_s);
        write_u32(w, entry->age_ms);
        name_encode(w, entry->text, sizeof(entry->text));
    }
}

static void observations_decode(struct reader *r, struct observations *out)
{
    out->omitted = read_u16(r);
    out->count = 0;
    for (size_t left = read_u8(r); left > 0; left--) {
        struct observation entry = {0};
        uint8_t kind = read_u8(r);
        struct bytes address = read_bytes(r, read_u8(r));
        reader_require(r, address.len == 0 || addr_from_bytes(&entry.address, address) == E_OK);
        text_decode(r, entry.group, sizeof(entry.group));
        entry.first_s = read_u32(r);
        entry.age_ms = read_u32(r);
        text_decode(r, entry.text, sizeof(entry.text));
        if (kind < OBSERVATION_KIND_COUNT && out->count < OBSERVATION_SHARED_MAX) {
            entry.kind = (enum observation_kind)kind;
            out->list[out->count++] = entry;
        } else if (out->omitted < UINT16_MAX) {
            out->omitted++;
        }
    }
}

/* The tags follow the notes, where older servers ignore them. */
_Static_assert(VERDICT_NOTE_COUNT == 2, "a further note must be sent after the tags");

static void tags_encode(struct writer *w, const struct observations *observations)
{
    write_u8(w, (uint8_t)observations->count);
    for (size_t i = 0; i < observations->count; i++)
        write_u64(w, observations->list[i].branch_tag);
}

/* If an observation was skipped, the positions no longer match. */
static void tags_decode(struct reader *r, struct observations *out)
{
    if (read_u8(r) != out->count)
        return;
    for (size_t i = 0; i < out->count; i++)
        out->list[i].branch_tag = read_u64(r);
}

void verdict_encode(struct writer *w, const struct verdict *verdict, const struct observations *observations)
{
    write_u8(w, (uint8_t)((verdict->ready ? FLAG_READY : 0) | (verdict->has_quorum ? FLAG_QUORUM : 0) |
                          (verdict->disk_stalled ? FLAG_DISK_STALLED : 0) |
                          (observations != NULL ? FLAG_OBSERVATIONS : 0) |
                          verdict->obstacles << OBSTACLES_SHIFT));
    write_u8(w, verdict->unreachable);
    name_encode(w, verdict->name, sizeof(verdict->name));
    write_u8(w, (uint8_t)verdict->finding_count);
    for (size_t i = 0; i < verdict->finding_count; i++) {
        write_u8(w, (uint8_t)verdict->findings[i].kind);
        name_encode(w, verdict->findings[i].text, sizeof(verdict->findings[i].text));
    }
    if (observations != NULL)
        observations_encode(w, observations);
    const bool has_tags = observations != NULL && observations->count > 0;
    size_t note_count = VERDICT_NOTE_COUNT;
    while (!has_tags && note_count > 0 && verdict->notes[note_count - 1][0] == '\0')
        note_count--;
    for (size_t i = 0; i < note_count; i++)
        name_encode(w, verdict->notes[i], sizeof(verdict->notes[i]));
    if (has_tags)
        tags_encode(w, observations);
}

err_t verdict_decode(struct verdict *out, struct observations *observations, bool *has_observations,
                     struct bytes body)
{
    struct reader r = reader_over(body);
    uint8_t flags = read_u8(&r);
    *out = (struct verdict){.ready = (flags & FLAG_READY) != 0,
                            .has_quorum = (flags & FLAG_QUORUM) != 0,
                            .disk_stalled = (flags & FLAG_DISK_STALLED) != 0};
    out->obstacles = flags >> OBSTACLES_SHIFT;
    out->unreachable = read_u8(&r);
    text_decode(&r, out->name, sizeof(out->name));
    reader_require(&r, server_name_is_valid(out->name));
    for (size_t left = read_u8(&r); left > 0; left--) {
        struct finding finding = {.kind = out->ready ? FINDING_IMPAIRED : FINDING_NOT_READY};
        uint8_t kind = read_u8(&r);
        if (kind < FINDING_KIND_COUNT)
            finding.kind = (enum finding_kind)kind;
        text_decode(&r, finding.text, sizeof(finding.text));
        if (out->finding_count < VERDICT_FINDING_MAX)
            out->findings[out->finding_count++] = finding;
    }
    *has_observations = (flags & FLAG_OBSERVATIONS) != 0;
    if (*has_observations)
        observations_decode(&r, observations);
    for (size_t i = 0; i < VERDICT_NOTE_COUNT && reader_left(&r) > 0; i++)
        text_decode(&r, out->notes[i], sizeof(out->notes[i]));
    if (*has_observations && reader_left(&r) > 0)
        tags_decode(&r, observations);
    read_rest(&r); /* Skip the fields of a later build. */
    return reader_end(&r);
}

#include "proto/group/member_report.h"

#include <string.h>

static const uint8_t report_tag[8] = {'q', 'u', 'o', 'r', 'a', 't', 'e', '2'};
static const uint8_t answer_tag[8] = {'q', 'u', 'o', 'r', 'a', 't', 'e', '3'};

constexpr uint8_t ROUTINE_BIT = 0x40; /* It shares the byte of the anti-replay formats. */

const char *report_datapath_name(enum report_datapath state)
{
    static const char *const names[] = {"unknown", "works", "failed", "closed", "open", "none"};
    return (size_t)state < sizeof(names) / sizeof(names[0]) ? names[state] : names[0];
}

uint64_t report_time_tolerance_us(uint32_t window_ms)
{
    enum { WINDOW_MS_MIN = 2000 };
    return (uint64_t)(window_ms > WINDOW_MS_MIN ? window_ms : WINDOW_MS_MIN) * 1000 / 2;
}

static bool printable(uint8_t c)
{
    return c >= 0x20 && c < 0x7f;
}

static void put_text(struct writer *w, const char *text, size_t size)
{
    size_t len = strnlen(text, size - 1);
    write_u8(w, (uint8_t)len);
    for (size_t i = 0; i < len; i++)
        write_u8(w, printable((uint8_t)text[i]) ? (uint8_t)text[i] : '?');
}

static void take_text(struct reader *r, char *out, size_t size)
{
    struct bytes text = read_bytes(r, read_u8(r));
    reader_require(r, text.len < size);
    for (size_t i = 0; i < text.len && r->err == E_OK; i++) {
        reader_require(r, printable(text.data[i]));
        out[i] = (char)text.data[i];
    }
}

static err_t take_tag(struct reader *r, const uint8_t tag[8])
{
    struct bytes begins = read_bytes(r, 8);
    return r->err == E_OK && memcmp(begins.data, tag, 8) == 0 ? E_OK : E_UNSUPPORTED;
}

void member_report_encode(struct writer *w, const struct member_report *report)
{
    write_bytes(w, BYTES_OF(report_tag));
    write_u32(w, report->number);
    write_u8(w, report->group.type);
    write_u8(w, report->group.len);
    write_bytes(w, (struct bytes){report->group.data, report->group.len});
    write_u8(w, report->build.level);
    write_bytes(w, BYTES_OF(report->build.version));
    write_u8(w, (uint8_t)report->datapath);
    write_bytes(w, BYTES_OF(report->kek_spi));
    write_u32(w, report->seq);
    write_u32(w, report->lacks_spi);
    put_text(w, report->backend, sizeof(report->backend));
    put_text(w, report->why, sizeof(report->why));
    put_text(w, report->failure, sizeof(report->failure));
    write_u64(w, report->wall_s);
    if (report->terms_digest == 0)
        return;
    write_u8(w, (uint8_t)report->mode);
    write_u64(w, report->terms_digest);
    if (report->interval_s != 0)
        write_u16(w, report->interval_s);
    if (report->interval_s == 0 || report->keys.in_count == 0)
        return;
    key_status_write(w, &report->keys);
    const uint8_t bits = report->replay_formats | (report->is_routine ? ROUTINE_BIT : 0);
    bool has_problem = report->problem != REPORT_PROBLEM_NONE || bits != 0 || report->has_site;
    if (report->time.pseudotime_us == 0 && report->servers.count == 0 && !has_problem)
        return;
    write_u64(w, report->time.pseudotime_us);
    write_u8(w, report->time.needs_key && report->time.pseudotime_us != 0);
    if (report->servers.count != 0 || has_problem)
        write_u8(w, report->servers.count);
    for (size_t i = 0; i < report->servers.count; i++)
        write_u32(w, report->servers.tags[i]);
    if (has_problem)
        write_u8(w, (uint8_t)report->problem);
    if (bits != 0 || report->has_site)
        write_u8(w, bits);
    if (report->has_site) {
        site_write(w, &report->site);
        path_report_write(w, &report->paths);
        if (report->covered.protocol != ROUTING_NONE)
            covered_session_write(w, &report->covered);
    }
}

static void read_optional_fields(struct reader *r, struct member_report *out)
{
    out->time.pseudotime_us = read_u64(r);
    uint8_t needs_key = read_u8(r);
    out->time.needs_key = out->time.pseudotime_us != 0 && needs_key == 1;
    /* After an unknown value, the rest is unknown too. */
    size_t count = needs_key == out->time.needs_key && reader_left(r) > 0 ? read_u8(r) : SIZE_MAX;
    if (count > SERVER_LIST_MAX)
        return;
    while (out->servers.count < count)
        out->servers.tags[out->servers.count++] = read_u32(r);
    uint8_t problem = reader_left(r) > 0 ? read_u8(r) : REPORT_PROBLEM_NONE;
    out->problem = problem < REPORT_PROBLEM_COUNT ? (enum report_problem)problem : REPORT_PROBLEM_TRAFFIC;
    const uint8_t bits = reader_left(r) > 0 ? read_u8(r) : 0;
    out->replay_formats = bits & (uint8_t)~ROUTINE_BIT;
    out->is_routine = (bits & ROUTINE_BIT) != 0;
    out->has_site = reader_left(r) > 0;
    if (out->has_site) {
        site_read(r, &out->site);
        path_report_read(r, &out->paths);
        if (reader_left(r) > 0)
            covered_session_read(r, &out->covered);
    }
}

err_t member_report_decode(struct member_report *out, struct bytes data)
{
    struct reader r = reader_over(data);
    memset(out, 0, sizeof(*out));
    if (take_tag(&r, report_tag) != E_OK)
        return E_UNSUPPORTED;
    out->number = read_u32(&r);
    struct id_payload group = {.type = read_u8(&r)};
    group.data = read_bytes(&r, read_u8(&r));
    out->build.level = read_u8(&r);
    read_into(&r, out->build.version, sizeof(out->build.version));
    uint8_t datapath = read_u8(&r);
    out->datapath =
        datapath <= REPORT_DATAPATH_NONE ? (enum report_datapath)datapath : REPORT_DATAPATH_UNKNOWN;
    read_into(&r, out->kek_spi, sizeof(out->kek_spi));
    out->seq = read_u32(&r);
    out->lacks_spi = read_u32(&r);
    take_text(&r, out->backend, sizeof(out->backend));
    take_text(&r, out->why, sizeof(out->why));
    take_text(&r, out->failure, sizeof(out->failure));
    if (r.err == E_OK && reader_left(&r) >= 8) /* builds of before tell none */
        out->wall_s = read_u64(&r);
    uint8_t mode = r.err == E_OK && reader_left(&r) >= 9 ? read_u8(&r) : UINT8_MAX;
    if (mode <= GROUP_MODE_RECEIVE_ONLY)
        out->terms_digest = read_u64(&r);
    if (out->terms_digest != 0)
        out->mode = (enum group_mode)mode;
    if (out->terms_digest != 0 && reader_left(&r) >= 2)
        out->interval_s = read_u16(&r);
    if (out->interval_s != 0 && reader_left(&r) > 0)
        key_status_read(&r, &out->keys);
    if (out->keys.in_count != 0 && reader_left(&r) >= 9)
        read_optional_fields(&r, out);
    return r.err == E_OK ? identity_from_payload(&out->group, &group) : r.err;
}

void report_answer_encode(struct writer *w, const struct report_answer *answer)
{
    write_bytes(w, BYTES_OF(answer_tag));
    write_u32(w, answer->number);
    write_bytes(w, BYTES_OF(answer->kek_spi));
    write_u32(w, answer->seq);
    write_u8(w, answer->register_again);
    write_u64(w, answer->wall_s);
    bool has_time = answer->pseudotime_us != 0 || answer->has_plan;
    bool has_directive = answer->keys.spread_ms != 0 || answer->no_quorum || has_time;
    if (answer->cluster.count == 0 && !has_directive)
        return;
    server_list_write(w, &answer->cluster);
    if (answer->report_soon || has_directive)
        write_u8(w, answer->report_soon && answer->cluster.count != 0);
    if (has_directive)
        key_directive_write(w, &answer->keys);
    if (answer->no_quorum || has_time)
        write_u8(w, answer->no_quorum);
    if (has_time)
        write_u64(w, answer->pseudotime_us);
    if (answer->has_plan)
        path_plan_write(w, &answer->plan);
}

err_t report_answer_decode(struct report_answer *out, struct bytes data)
{
    struct reader r = reader_over(data);
    memset(out, 0, sizeof(*out));
    if (take_tag(&r, answer_tag) != E_OK)
        return E_UNSUPPORTED;
    out->number = read_u32(&r);
    read_into(&r, out->kek_spi, sizeof(out->kek_spi));
    out->seq = read_u32(&r);
    out->register_again = read_u8(&r) != 0;
    if (r.err == E_OK && reader_left(&r) >= 8) /* builds of before tell none */
        out->wall_s = read_u64(&r);
    if (r.err == E_OK && data.len > REPORT_ANSWER_LEN)
        server_list_read(&r, &out->cluster);
    if (data.len <= REPORT_ANSWER_LEN)
        return r.err;
    uint8_t soon = reader_left(&r) > 0 ? read_u8(&r) : 0;
    out->report_soon = soon == 1 && out->cluster.count != 0;
    if (soon != out->report_soon ||
        reader_left(&r) == 0) /* After an unknown value, the rest is unknown too. */
        return r.err;
    key_directive_read(&r, &out->keys);
    uint8_t no_quorum = reader_left(&r) > 0 ? read_u8(&r) : 0;
    out->no_quorum = no_quorum == 1;
    if (no_quorum <= 1 && reader_left(&r) >= 8) {
        out->pseudotime_us = read_u64(&r);
        out->has_plan = reader_left(&r) > 0;
    }
    if (out->has_plan)
        path_plan_read(&r, &out->plan);
    reader_require(&r,
                   out->keys.spread_ms != 0 || out->no_quorum || out->pseudotime_us != 0 || out->has_plan);
    return r.err;
}

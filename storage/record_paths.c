#include "storage/record_paths.h"

void codec_site(struct codec *c, struct site *site)
{
    if (codec_is_decoding(c))
        site_read(c->reader, site);
    else
        site_write(c->writer, site);
}

void codec_member_paths(struct codec *c, struct member_paths *paths)
{
    if (codec_is_decoding(c))
        path_report_read(c->reader, &paths->report);
    else
        path_report_write(c->writer, &paths->report);
    for (size_t i = 0; i < paths->report.count; i++) {
        codec_u32(c, &paths->history[i].fault_s);
        codec_bool(c, &paths->history[i].has_worked);
        codec_bool(c, &paths->history[i].is_accepted);
    }
    for (size_t i = 0; i < SITE_FAMILIES; i++)
        codec_bool(c, &paths->is_cut_off[i]);
}

static struct bytes encode(const struct member_paths *paths, uint8_t buffer[MEMBER_PATHS_LEN_MAX])
{
    struct writer w = writer_over(buffer, MEMBER_PATHS_LEN_MAX);
    struct codec c = codec_encoder(&w, CLUSTER_LEVEL);
    codec_member_paths(&c, (struct member_paths *)paths);
    return writer_bytes(&w);
}

bool member_paths_equal(const struct member_paths *a, const struct member_paths *b)
{
    uint8_t first[MEMBER_PATHS_LEN_MAX], second[MEMBER_PATHS_LEN_MAX];
    return bytes_equal(encode(a, first), encode(b, second));
}

bool member_paths_is_confirmed(const struct member_paths *paths, size_t at)
{
    return paths->history[at].fault_s != 0 &&
           paths->report.observations[at].query_id == paths->history[at].fault_s;
}

size_t path_report_find(const struct path_report *report, const struct prefix *lan)
{
    size_t i = 0;
    while (i < report->count && !prefix_equal(&report->observations[i].lan, lan))
        i++;
    return i;
}

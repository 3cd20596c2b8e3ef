/* member_report_fuzz.c - a member's report, or the answer to one: what is taken is what it would be written as, but for what
 * stands behind it. */
#include <stdlib.h>
#include <string.h>

#include "proto/group/member_report.h"

enum {
    DATAPATH_AT = 8 + 4 + 2 + 4,      /* in a report, plus the length of the group's identity */
    YES_AT = 8 + 4 + KEK_SPI_LEN + 4, /* in an answer */
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require_begins(const struct writer *w, const uint8_t *data, size_t size)
{
    if (w->err != E_OK || w->len > size || memcmp(w->buf, data, w->len) != 0)
        abort();
}

/* A value above max must have been decoded as the fallback. Restores the input's byte for the comparison. */
static void require_fallback(struct writer *w, struct bytes input, size_t at, uint8_t max, uint8_t fallback)
{
    if (at >= input.len || w->buf[at] != (input.data[at] > max ? fallback : input.data[at]))
        abort();
    w->buf[at] = input.data[at];
}

static size_t len_after_problem(const struct member_report *report)
{
    uint8_t tail[SITE_LEN_MAX + PATH_REPORT_LEN_MAX + COVERED_SESSION_LEN_MAX];
    struct writer w = writer_over(tail, sizeof(tail));
    if (!report->has_site)
        return report->replay_formats != 0;
    site_write(&w, &report->site);
    path_report_write(&w, &report->paths);
    if (report->covered.protocol != ROUTING_NONE)
        covered_session_write(&w, &report->covered);
    return 1 + w.len;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t again[REPORT_LEN_MAX + REPORT_ANSWER_LEN_MAX];
    struct writer w = writer_over(again, sizeof(again));
    struct member_report report;
    struct report_answer answer;
    const struct bytes input = {data, size};
    if (member_report_decode(&report, input) == E_OK) {
        member_report_encode(&w, &report);
        if (w.len > size)
            w.len -= sizeof(report.wall_s); /* Older agents omit it. */
        require_fallback(&w, input, DATAPATH_AT + (size_t)report.group.len, REPORT_DATAPATH_NONE,
                         REPORT_DATAPATH_UNKNOWN);
        if (report.problem != REPORT_PROBLEM_NONE)
            require_fallback(&w, input, w.len - 1 - len_after_problem(&report), REPORT_PROBLEM_COUNT - 1,
                             REPORT_PROBLEM_TRAFFIC);
        else if (report.time.pseudotime_us != 0 && report.servers.count == 0 &&
                 len_after_problem(&report) == 0)
            require_fallback(&w, input, w.len - 1, 1, 0); /* The report ends with needs_key. */
        require_begins(&w, data, size);
    } else if (report_answer_decode(&answer, input) == E_OK) {
        report_answer_encode(&w, &answer);
        if (w.len > size)
            w.len -= sizeof(answer.wall_s); /* the same */
        if (answer.register_again)
            again[YES_AT] = data[YES_AT]; /* any number but 0 */
        require_begins(&w, data, size);
    }
    return 0;
}

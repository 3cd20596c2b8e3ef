#include "api/view/trouble.h"

#include <stdio.h>
#include <string.h>

static const char *const words[] = {
#define TROUBLE(name, word, what) word,
#include "api/view/trouble.def"
#undef TROUBLE
};

/* The first of the rekeys that it missed in a row, as far as they are remembered. */
static uint32_t first_missed(const struct member_record *member)
{
    size_t at = member->missed_in_row < MEMBER_SEQ_SHOWN ? member->missed_in_row : MEMBER_SEQ_SHOWN;
    while (at > 1 && member->sent_seq[at - 1] == 0)
        at--;
    return member->sent_seq[at - 1];
}

void trouble_find(const struct member_record *member, const struct member_told *told,
                  struct member_trouble *out)
{
    *out = (struct member_trouble){.what = TROUBLE_COUNT};
    if (told != NULL &&
        (told->datapath == REPORT_DATAPATH_FAILED || told->datapath == REPORT_DATAPATH_CLOSED)) {
        out->what = TROUBLE_DATAPATH;
        out->since_ms = told->since_ms;
        snprintf(out->detail, sizeof(out->detail), "%s: %s", report_datapath_name(told->datapath), told->why);
    } else if (member->quarantined_ms != 0) {
        out->what = TROUBLE_POLICY;
        out->since_ms = member->quarantined_ms;
        snprintf(out->detail, sizeof(out->detail), "%s", member->quarantine);
    } else if (member->missed_in_row > 0) {
        out->what = TROUBLE_SILENT;
        out->since_seq = first_missed(member);
        snprintf(out->detail, sizeof(out->detail), "did not acknowledge %u rekey%s", member->missed_in_row,
                 member->missed_in_row == 1 ? "" : "s in a row");
    } else if (told != NULL && told->clock_known && told->clock_ahead_s != 0) {
        int32_t ahead_s = told->clock_ahead_s;
        out->what = TROUBLE_CLOCK;
        snprintf(out->detail, sizeof(out->detail), "%d min %s", (ahead_s < 0 ? -ahead_s : ahead_s) / 60,
                 ahead_s < 0 ? "behind" : "ahead");
    }
}

const char *trouble_word(enum trouble what)
{
    return what < TROUBLE_COUNT ? words[what] : NULL;
}

bool trouble_parse(const char *word, enum trouble *out)
{
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        if (strcmp(words[i], word) == 0) {
            *out = (enum trouble)i;
            return true;
        }
    return false;
}

/* debug_state.h - between debug.c, which obeys the settings, and debug_words.c, which changes them. */
#ifndef BASE_TRAIL_DEBUG_STATE_H
#define BASE_TRAIL_DEBUG_STATE_H

#include "base/trail/debug.h"

struct debug_condition {
    struct addr peer; /* family 0: by group */
    char group[TRAIL_GROUP_MAX];
};

struct debug_state {
    unsigned levels[SUBJECT_COUNT]; /* a bit for each */
    uint64_t until_ms;              /* monotonic; 0: off */
    struct debug_condition conditions[DEBUG_CONDITION_MAX];
    size_t condition_count;
    bool unmatched; /* with conditions: what has neither peer nor group is told, too */
};

/* Words become a change, or said what was expected. Pure. *minutes: how long it is on. */
err_t debug_words(struct debug_state *state, enum debug_side side, const char *line, unsigned *minutes,
                  char said[DEBUG_SAID_MAX]);
bool debug_is_on(const struct debug_state *state);
/* "registration (Event, Terse, Error), ..."; empty: off. */
void debug_text(const struct debug_state *state, enum debug_side side, char *out, size_t size);
void debug_conditions_text(const struct debug_state *state, char *out, size_t size);

#endif

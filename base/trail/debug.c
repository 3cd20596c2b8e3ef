#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/trail/debug_state.h"

enum { KEPT_ALWAYS = 1u << LEVEL_ERROR | 1u << LEVEL_TERSE | 1u << LEVEL_EVENT };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards all that follows */
static struct debug_state state;
static uint64_t second_ms;
static unsigned lines, held_back;

static void tell_trail(void)
{
    for (int i = 0; i < SUBJECT_COUNT; i++)
        atomic_store(&trail_wanted[i], state.levels[i] | (trail_opened() != NULL ? KEPT_ALWAYS : 0u));
}

/* True: its time was over just now. */
static bool expire(uint64_t now_ms, unsigned *lost)
{
    if (state.until_ms == 0 || now_ms < state.until_ms)
        return false;
    memset(state.levels, 0, sizeof(state.levels));
    state.until_ms = 0;
    *lost = held_back;
    held_back = 0;
    tell_trail();
    return true;
}

static bool is_meant(const struct trail_point *point)
{
    bool named = point->peer != NULL && point->peer->family != 0;
    if (state.condition_count == 0)
        return true;
    for (size_t i = 0; i < state.condition_count; i++) {
        const struct debug_condition *condition = &state.conditions[i];
        if (condition->peer.family != 0 ? named && addr_equal(&condition->peer, point->peer)
                                        : point->group != NULL && strcmp(condition->group, point->group) == 0)
            return true;
    }
    return state.unmatched && !named && point->group == NULL;
}

/* With the lock held. */
static bool may_say(const struct trail_point *point, uint64_t now_ms)
{
    if ((state.levels[point->subject] >> point->level & 1) == 0 || !is_meant(point))
        return false;
    if (now_ms - second_ms >= 1000) {
        second_ms = now_ms;
        lines = 0;
    }
    if (lines++ < DEBUG_LINES_PER_SECOND)
        return true;
    held_back++;
    return false;
}

void debug_say(const struct trail_point *point, const char *text)
{
    static const char *const subjects[] = {"GDOI:INFRA",  "GDOI:REGISTRATION", "GDOI:REKEY",
                                           "GDOI:REPLAY", "GDOI:COOP",         "ISAKMP"};
    char peer[ADDR_TEXT_MAX] = "", line[EVENT_TEXT_MAX];
    unsigned lost = 0;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    pthread_mutex_lock(&lock);
    bool over = expire(now_ms, &lost);
    bool says = may_say(point, now_ms);
    pthread_mutex_unlock(&lock);
    if (over)
        event(DEBUG_OFF, "time limit reached", lost);
    if (!says)
        return;
    if (point->peer != NULL && point->peer->family != 0)
        addr_format(point->peer, peer);
    const char *group = point->group != NULL ? point->group : "";
    snprintf(line, sizeof(line), "%s:(%s%s%s) %s: %.300s", subjects[point->subject], group,
             group[0] != '\0' && peer[0] != '\0' ? " " : "", peer, point->name, text);
    event(DEBUG, line);
}

bool debug_wants(const struct trail_point *point)
{
    struct trail_point about = *point;
    unsigned lost = 0;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (about.peer == NULL)
        about.peer = &trail_here.peer;
    pthread_mutex_lock(&lock);
    bool over = expire(now_ms, &lost);
    bool meant = (state.levels[about.subject] >> about.level & 1) != 0 && is_meant(&about);
    bool room = now_ms - second_ms >= 1000 || lines < DEBUG_LINES_PER_SECOND;
    held_back += meant && !room;
    pthread_mutex_unlock(&lock);
    if (over)
        event(DEBUG_OFF, "time limit reached", lost);
    return meant && room;
}

void debug_lines(const struct trail_point *point, char *text)
{
    char *rest = NULL;
    for (char *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
        trail_write(point, "%s", line);
}

err_t debug_command(enum debug_side side, const char *line, uint64_t now_ms, char said[DEBUG_SAID_MAX])
{
    char what[EVENT_TEXT_MAX / 2] = "";
    unsigned minutes = 0, lost = 0;
    pthread_mutex_lock(&lock);
    bool over = expire(now_ms, &lost);
    bool before = debug_is_on(&state);
    struct debug_state changed = state;
    err_t err = debug_words(&changed, side, line, &minutes, said);
    if (err == E_OK) {
        state = changed;
        if (minutes != 0)
            state.until_ms = now_ms + (uint64_t)minutes * 60000;
        if (!debug_is_on(&state))
            state.until_ms = 0;
        tell_trail();
        debug_text(&state, side, what, sizeof(what));
    }
    bool off = err == E_OK && before && !debug_is_on(&state);
    if (off) {
        lost = held_back;
        held_back = 0;
    }
    pthread_mutex_unlock(&lock);
    if (over)
        event(DEBUG_OFF, "time limit reached", lost);
    if (off)
        event(DEBUG_OFF, "disabled by command", lost);
    for (char *at = what; (at = strchr(at, '\n')) != NULL; at++)
        *at = at[1] != '\0' ? ';' : '\0';
    if (err == E_OK && minutes != 0)
        event(DEBUG_ON, minutes, what);
    return err;
}

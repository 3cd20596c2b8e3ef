/* debug_words.c - the words of debug and undebug, and what show debug says. Pure. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text/text_append.h"
#include "base/trail/debug_state.h"

enum { WORD_MAX = 12 };

struct words {
    char text[256];
    char *word[WORD_MAX + 1]; /* empty behind the last */
    size_t count;
    size_t next;
};

static const char *const features[] = {"infrastructure", "registration", "rekey", "replay", "coop"};
static const char *const feature_titles[] = {"Infrastructure", "Registration", "Rekey", "Replay", "COOP"};
static const char *const levels[] = {"error", "terse", "event", "detail", "packet"};
static const char *const level_titles[] = {"Error", "Terse", "Event", "Detail", "Packet"};
enum { ALL_GDOI = (1 << SUBJECT_ISAKMP) - 1, ALL_LEVELS = (1 << LEVEL_COUNT) - 1 };

__attribute__((format(printf, 2, 3))) static err_t expected(char said[DEBUG_SAID_MAX], const char *format,
                                                            ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(said, DEBUG_SAID_MAX, format, args);
    va_end(args);
    return E_RANGE;
}

static void words_read(struct words *w, const char *line)
{
    static char nothing[] = "";
    char *rest = NULL;
    *w = (struct words){0};
    snprintf(w->text, sizeof(w->text), "%s", line);
    for (char *at = strtok_r(w->text, " \t\n", &rest); at != NULL && w->count < WORD_MAX;
         at = strtok_r(NULL, " \t\n", &rest))
        w->word[w->count++] = at;
    for (size_t i = w->count; i <= WORD_MAX; i++)
        w->word[i] = nothing;
}

/* Takes the next word if it is this one, or a beginning of it. */
static bool take(struct words *w, const char *word)
{
    const char *at = w->word[w->next];
    if (at[0] == '\0' || strncasecmp(at, word, strlen(at)) != 0)
        return false;
    w->next++;
    return true;
}

static const char *take_any(struct words *w)
{
    return w->next < w->count ? w->word[w->next++] : "";
}

/* How much: each level has those before it. */
static bool take_level(struct words *w, unsigned *bits)
{
    if (take(w, "all-levels")) {
        *bits = ALL_LEVELS;
        return true;
    }
    for (int i = 0; i < LEVEL_COUNT; i++)
        if (take(w, levels[i])) {
            *bits = (2u << i) - 1;
            return true;
        }
    return false;
}

static bool take_minutes(struct words *w, unsigned *minutes)
{
    char *end;
    *minutes = DEBUG_MINUTES;
    if (!take(w, "for"))
        return true;
    const char *word = take_any(w);
    long value = strtol(word, &end, 10);
    *minutes = (unsigned)value;
    return *word >= '0' && *word <= '9' && *end == '\0' && value >= 1 && value <= DEBUG_MINUTES_MAX;
}

static err_t set_levels(struct debug_state *state, struct words *w, bool on, unsigned subjects,
                        enum debug_side side, unsigned *minutes, char said[DEBUG_SAID_MAX])
{
    unsigned bits = on ? (2u << LEVEL_EVENT) - 1 : ALL_LEVELS;
    bool timed = false;
    if (!take_level(w, &bits) && w->next < w->count && strcasecmp(w->word[w->next], "for") != 0)
        return expected(said, "\"%.40s\": expected error, terse, event, detail, packet or all-levels",
                        w->word[w->next]);
    if (on)
        timed = take_minutes(w, minutes);
    if ((on && !timed) || w->next < w->count)
        return expected(said, "expected \"for MINUTES\" (1 to %d) at the end of the command",
                        DEBUG_MINUTES_MAX);
    for (int i = 0; i < SUBJECT_COUNT; i++)
        if ((subjects >> i & 1) != 0)
            state->levels[i] = on ? bits : state->levels[i] & ~bits;
    said[0] = '\0';
    if (debug_is_on(state))
        debug_text(state, side, said, DEBUG_SAID_MAX);
    if (on)
        text_append(said, DEBUG_SAID_MAX,
                    "Debug output is logged for %u minutes. Use undebug all to stop it.\n", *minutes);
    else if (said[0] == '\0')
        snprintf(said, DEBUG_SAID_MAX, "Debugging has been turned off\n");
    return E_OK;
}

static bool same(const struct debug_condition *a, const struct debug_condition *b)
{
    return a->peer.family != 0 ? addr_equal(&a->peer, &b->peer)
                               : b->peer.family == 0 && strcmp(a->group, b->group) == 0;
}

static err_t set_condition(struct debug_state *state, struct words *w, bool on, char said[DEBUG_SAID_MAX])
{
    struct debug_condition condition = {0};
    size_t at = 0;
    if (take(w, "unmatched")) {
        state->unmatched = on && !take(w, "off");
        debug_conditions_text(state, said, DEBUG_SAID_MAX);
        return E_OK;
    }
    bool adds = on, kind = false, by_group = false;
    while (w->next + 1 < w->count) { /* "peer add ipv4 A" and "add peer ipv4 A" */
        if (take(w, "add"))
            adds = on;
        else if (take(w, "remove"))
            adds = false;
        else if (take(w, "peer") || take(w, "ipv4") || take(w, "ipv6"))
            kind = true;
        else if (take(w, "group"))
            kind = by_group = true;
        else
            break;
    }
    const char *value = take_any(w);
    if (!kind || value[0] == '\0' || w->next < w->count)
        return expected(
            said, "expected condition {peer | group} {add | remove} VALUE, or condition unmatched [off]");
    if (by_group)
        snprintf(condition.group, sizeof(condition.group), "%s", value);
    else if (addr_parse(&condition.peer, value) != E_OK)
        return expected(said, "\"%.60s\": expected an address", value);
    while (at < state->condition_count && !same(&state->conditions[at], &condition))
        at++;
    if (adds && at == DEBUG_CONDITION_MAX)
        return expected(said, "at most %d conditions can be set; remove one first", DEBUG_CONDITION_MAX);
    if (adds)
        state->conditions[at] = condition;
    if (adds && at == state->condition_count)
        state->condition_count++;
    if (!adds && at == state->condition_count)
        return expected(said, "no such condition");
    if (!adds)
        state->conditions[at] = state->conditions[--state->condition_count];
    snprintf(said, DEBUG_SAID_MAX, "%% GDOI Debug Condition %s.\n", adds ? "added" : "removed");
    return E_OK;
}

static err_t gdoi(struct debug_state *state, struct words *w, bool on, enum debug_side side,
                  unsigned *minutes, char said[DEBUG_SAID_MAX])
{
    unsigned subjects = ALL_GDOI;
    if (take(w, "condition"))
        return set_condition(state, w, on, said);
    if (take(w, side == DEBUG_KS ? "gm" : "ks"))
        return expected(said, side == DEBUG_KS
                                  ? "this is a key server; on the member: gm-agent debug crypto gdoi gm ..."
                                  : "this is a member; on the key server: ksctl debug crypto gdoi ks ...");
    if (!take(w, side == DEBUG_KS ? "ks" : "gm") && !take(w, "all-features"))
        return expected(said, "expected %s, all-features or condition", side == DEBUG_KS ? "ks" : "gm");
    if (!take(w, "all-features"))
        for (unsigned i = 0; i < ARRAY_LEN(features); i++)
            if (strlen(w->word[w->next]) > 2 &&
                take(w, features[i])) { /* "re" may be two, and a level stands here, too */
                subjects = 1u << i;
                break;
            }
    return set_levels(state, w, on, subjects, side, minutes, said);
}

err_t debug_words(struct debug_state *state, enum debug_side side, const char *line, unsigned *minutes,
                  char said[DEBUG_SAID_MAX])
{
    struct words w;
    words_read(&w, line);
    *minutes = 0;
    said[0] = '\0';
    if (take(&w, "show")) {
        if (strstr(line, "condition") != NULL) {
            debug_conditions_text(state, said, DEBUG_SAID_MAX);
            return E_OK;
        }
        debug_text(state, side, said, DEBUG_SAID_MAX);
        if (said[0] == '\0')
            snprintf(said, DEBUG_SAID_MAX, "No debugging is on\n");
        return E_OK;
    }
    bool no = take(&w, "no"), on = !no && !take(&w, "undebug");
    if ((on || no) && !take(&w, "debug"))
        return expected(said, "expected debug or undebug");
    if (!on && take(&w, "all")) {
        memset(state->levels, 0, sizeof(state->levels));
        snprintf(said, DEBUG_SAID_MAX, "All possible debugging has been turned off\n");
        return E_OK;
    }
    if (!take(&w, "crypto"))
        return expected(said, "\"%.40s\": expected crypto gdoi, crypto isakmp%s", w.word[w.next],
                        on ? "" : " or all");
    if (take(&w, "isakmp"))
        return take(&w, "condition") ? set_condition(state, &w, on, said)
                                     : set_levels(state, &w, on, 1u << SUBJECT_ISAKMP, side, minutes, said);
    if (take(&w, "gdoi") || take(&w, "gkm"))
        return gdoi(state, &w, on, side, minutes, said);
    return expected(said, "\"%.40s\": expected gdoi or isakmp", w.word[w.next]);
}

bool debug_is_on(const struct debug_state *state)
{
    unsigned any = 0;
    for (int i = 0; i < SUBJECT_COUNT; i++)
        any |= state->levels[i];
    return any != 0;
}

void debug_text(const struct debug_state *state, enum debug_side side, char *out, size_t size)
{
    out[0] = '\0';
    for (int i = 0; i < SUBJECT_COUNT; i++) {
        if (state->levels[i] == 0)
            continue;
        if (i == SUBJECT_ISAKMP)
            text_append(out, size, "Crypto ISAKMP Debug level: (");
        else
            text_append(out, size, "GDOI %s %s Debug level: (",
                        side == DEBUG_KS ? "Key Server" : "Group Member", feature_titles[i]);
        const char *comma = "";
        for (int level = LEVEL_COUNT - 1; level >= 0; level--)
            if ((state->levels[i] >> level & 1) != 0) {
                text_append(out, size, "%s%s", comma, level_titles[level]);
                comma = ", ";
            }
        text_append(out, size, ")\n");
    }
}

void debug_conditions_text(const struct debug_state *state, char *out, size_t size)
{
    char text[ADDR_TEXT_MAX];
    snprintf(out, size, "GDOI Conditional Filters:\n");
    for (size_t i = 0; i < state->condition_count; i++)
        if (state->conditions[i].peer.family != 0)
            text_append(out, size, "Peer Address %s\n", addr_format(&state->conditions[i].peer, text));
        else
            text_append(out, size, "Group %s\n", state->conditions[i].group);
    text_append(out, size, "Unmatched %s\n", state->unmatched ? "set" : "NOT set");
}

#include "tools/hooks/pattern.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/event.h"

/* The three exceptions use the GDOI facility, but their wording is Quorate's own. */
static bool has_stable_text(enum event_id id)
{
    return strcmp(event_info(id)->facility, "QUORATE") != 0 && id != EV_COOP_CONFIG_MISMATCH &&
           id != EV_KS_ALONE && id != EV_KS_MINORITY_OVER;
}

/* If a pattern names a mnemonic and has no alternatives, only that message's text can match. */
static bool selects_message(const char *pattern)
{
    for (enum event_id id = 0; id < EVENT_COUNT; id++)
        if (strstr(pattern, event_info(id)->name) != NULL)
            return strchr(pattern, '|') == NULL;
    return false;
}

static bool is_stable(const char *phrase, const char *pattern)
{
    bool selective = selects_message(pattern);
    for (enum event_id id = 0; id < EVENT_COUNT; id++) {
        const struct event_info *info = event_info(id);
        if (strstr(info->name, phrase) != NULL || strstr(info->facility, phrase) != NULL)
            return true;
        bool can_match = !selective || strstr(pattern, info->name) != NULL;
        if (can_match && has_stable_text(id) && strstr(info->format, phrase) != NULL)
            return true;
    }
    return false;
}

static size_t word_length(const char *text)
{
    size_t len = 0;
    while (isalnum((unsigned char)text[len]) || text[len] == '_')
        len++;
    return len;
}

/* A phrase is a run of words without digits, separated by single spaces. */
static size_t phrase_length(const char *text)
{
    size_t end = 0, start = 0;
    do {
        size_t len = word_length(text + start);
        if (len == 0 || strcspn(text + start, "0123456789") < len)
            break;
        end = start + len;
        start = end + 1;
    } while (text[end] == ' ');
    return end;
}

/* The length of what precedes the next phrase: a value, an escape, a bracket expression or one character. */
static size_t gap_length(const char *text)
{
    if (text[0] == '\\' && text[1] != '\0')
        return 2;
    if (text[0] == '[')
        return strcspn(text, "]");
    return word_length(text) > 0 ? word_length(text) : 1;
}

bool pattern_find_unstable(const char *pattern, char out[CONF_TEXT_MAX])
{
    for (const char *at = pattern; *at != '\0';) {
        size_t len = phrase_length(at);
        snprintf(out, CONF_TEXT_MAX, "%.*s", (int)len, at);
        if (len > 0 && !is_stable(out, pattern))
            return true;
        at += len > 0 ? len : gap_length(at);
    }
    out[0] = '\0';
    return false;
}

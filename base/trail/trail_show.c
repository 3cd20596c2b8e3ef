#include "base/trail/trail_show.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/text/text_append.h"
#include "base/trail/trail.h"

static const char *const kinds[TRAIL_KIND_COUNT] = {"coop", "infra", "registration", "rekey", "exit"};
enum { DAY_S = 86400 };

const char *trail_kind_name(enum trail_kind kind)
{
    return kinds[kind];
}

err_t trail_kind_parse(enum trail_kind *out, const char *name)
{
    for (int i = 0; i < TRAIL_KIND_COUNT; i++)
        if (strcasecmp(kinds[i], name) == 0) {
            *out = (enum trail_kind)i;
            return E_OK;
        }
    return E_RANGE;
}

/* Not shorter than that many letters: "re" may be two. */
static bool is(const char *typed, const char *word, size_t least)
{
    size_t len = strlen(typed);
    return len >= least && strncasecmp(typed, word, len) == 0;
}

/* "90", "2:30", "14:05:10": up to three numbers. Returns how many; 0: it is no time. */
static size_t read_time(const char *word, unsigned long out[3])
{
    size_t count = 0;
    char *end;
    while (count < 3 && *word >= '0' && *word <= '9') {
        out[count++] = strtoul(word, &end, 10);
        if (*end == '\0')
            return count;
        word = *end == ':' ? end + 1 : "";
    }
    return 0;
}

static bool read_back(const char *word, uint64_t now_ms, uint64_t *from_ms)
{
    unsigned long t[3];
    size_t count = read_time(word, t);
    uint64_t minutes = count == 2 ? t[0] * 60 + t[1] : count == 1 ? t[0] : 0;
    if (minutes == 0 || minutes * 60000 > now_ms)
        return false;
    *from_ms = now_ms - minutes * 60000;
    return true;
}

static bool read_clock(const char *word, uint64_t now_ms, uint64_t *from_ms)
{
    unsigned long t[3] = {0, 0, 0};
    if (read_time(word, t) < 2 || t[0] > 23 || t[1] > 59 || t[2] > 59)
        return false;
    uint64_t today_s = now_ms / 1000 / DAY_S * DAY_S, at_s = today_s + t[0] * 3600 + t[1] * 60 + t[2];
    if (at_s > now_ms / 1000 && at_s >= DAY_S)
        at_s -= DAY_S;
    *from_ms = at_s * 1000;
    return true;
}

static bool read_boot(char *const *words, size_t count, size_t *i, uint64_t *from_ms)
{
    unsigned long t[3];
    if (*i + 1 >= count || words[*i + 1][0] < '0' || words[*i + 1][0] > '9')
        return true;
    if (read_time(words[++*i], t) != 1)
        return false;
    *from_ms = t[0] * 1000;
    return true;
}

err_t trail_request_parse(struct trail_request *out, char *const *words, size_t count, uint64_t now_ms,
                          char said[TRAIL_SAID_MAX])
{
    *out = (struct trail_request){.kinds = TRAIL_ALL};
    said[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        const char *word = words[i];
        bool good = true;
        int kind = 0;
        while (kind < TRAIL_KIND_COUNT &&
               !is(word, kinds[kind], kind == TRAIL_REGISTRATION || kind == TRAIL_REKEY ? 3 : 1))
            kind++;
        if (i == 0 && kind < TRAIL_KIND_COUNT)
            out->kinds = 1u << kind;
        else if (is(word, "back", 1))
            good = i + 1 < count && read_back(words[++i], now_ms, &out->from_ms);
        else if (is(word, "clock", 2))
            good = i + 1 < count && read_clock(words[++i], now_ms, &out->from_ms);
        else if (is(word, "from-boot", 1))
            good = out->from_boot = read_boot(words, count, &i, &out->from_ms);
        else if (is(word, "latest", 1))
            out->latest = true;
        else if (is(word, "detail", 1))
            out->detail = true;
        else if (is(word, "parameters", 1))
            out->parameters = true;
        else
            good = is(word, "all", 1) || is(word, "merged", 1);
        if (!good) {
            snprintf(said, TRAIL_SAID_MAX,
                     "\"%.40s\": expected [coop | exit | infra | merged | registration | rekey] "
                     "[all | back MINUTES | clock HH:MM | from-boot SECONDS | latest] [detail]",
                     word);
            return E_RANGE;
        }
    }
    return E_OK;
}

const char *trail_line(const struct trail_entry *entry, enum trail_kind kind, bool detail,
                       char out[TRAIL_LINE_MAX])
{
    static const char *const months[12] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                           "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    static const char *const titles[TRAIL_KIND_COUNT] = {
        "GDOI_COOP_EVENT: ", "GDOI_INFRA_EVENT: ", "GDOI_REG_EVENT: ", "GDOI_REKEY_EVENT: ", ""};
    static const char *const levels[LEVEL_COUNT] = {"error", "terse", "event", "detail", "packet"};
    time_t seconds = (time_t)(entry->wall_ms / 1000);
    struct tm tm = {0};
    char peer[ADDR_TEXT_MAX];
    gmtime_r(&seconds, &tm);
    snprintf(out, TRAIL_LINE_MAX, "*%s %2d %02d:%02d:%02d.%03u: %s%s: %s", months[tm.tm_mon % 12], tm.tm_mday,
             tm.tm_hour, tm.tm_min, tm.tm_sec, (unsigned)(entry->wall_ms % 1000), titles[kind], entry->name,
             entry->text);
    if (!detail)
        return out;
    text_append(out, TRAIL_LINE_MAX, "\n  #%llu %s%s%s%s%s", (unsigned long long)entry->seq,
                entry->level < LEVEL_COUNT ? levels[entry->level] : "?",
                entry->peer.family != 0 ? " peer " : "",
                entry->peer.family != 0 ? addr_format(&entry->peer, peer) : "",
                entry->group[0] != '\0' ? " group " : "", entry->group);
    if (entry->way[0] != '\0')
        text_append(out, TRAIL_LINE_MAX, "\n -Traceback= %s", entry->way);
    return out;
}

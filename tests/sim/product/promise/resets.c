/* resets.c - notices group resets at the members, and finds them in the servers' log. Each seed has its own
 * process, so the state is static. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/promise/promise.h"

enum { DELETED_KEYS_MAX = 1024, LOG_LINES_MAX = 1024, SEEN_WITHIN_MS = 240000 };

static uint32_t deleted_spis[DELETED_KEYS_MAX];
static size_t deleted_count;
static struct {
    uint64_t at_ms;
    bool is_held; /* A restored cluster is in standby, and sends the reset only when that ends. */
    char text[EVENT_TEXT_MAX]; /* It is emptied once it has explained a reset. */
} log_lines[LOG_LINES_MAX];
static size_t log_line_count;

static void on_event(void *context, const struct event_record *record)
{
    const char *suffix = strstr(event_info(record->id)->name, "GROUP_RESET");
    const struct sim *sim = context;
    for (size_t i = 0; i < log_line_count && strstr(event_info(record->id)->name, "RESTORE_STANDBY") != NULL;
         i++)
        log_lines[i].is_held |= strstr(log_lines[i].text, "restored") != NULL &&
                                log_lines[i].at_ms + SEEN_WITHIN_MS >= sim->now_ms;
    if (suffix == NULL || strcmp(suffix, "GROUP_RESET") != 0)
        return;
    if (log_line_count == LOG_LINES_MAX)
        abort();
    log_lines[log_line_count].at_ms = sim->now_ms;
    memcpy(log_lines[log_line_count++].text, record->text, EVENT_TEXT_MAX);
}

void resets_open(struct sim *sim)
{
    if (event_add_sink(on_event, sim) != E_OK)
        abort();
}

static bool is_first_deletion(uint32_t spi)
{
    for (size_t i = deleted_count; i-- > 0;)
        if (deleted_spis[i] == spi)
            return false;
    if (deleted_count == DELETED_KEYS_MAX)
        abort();
    deleted_spis[deleted_count++] = spi;
    return true;
}

bool resets_notice(const struct host *host)
{
    const struct rekey_listen *listen = &host->agent.keys.listen;
    return listen->deleted && is_first_deletion(check_short_spi(listen->member.kek.spi));
}

bool resets_notice_in_band(const struct host *host)
{
    const struct tek_table *table = &host->agent.keys.teks;
    bool is_first = false;
    size_t kept = 0;
    for (const struct tek_entry *entry = table->entries; entry < table->entries + table->count; entry++) {
        is_first |= entry->deleted && is_first_deletion(entry->tek.spi);
        kept += !entry->deleted;
    }
    return is_first && kept <= 1;
}

void resets_expect_logged(const struct host *host)
{
    for (size_t i = log_line_count; i-- > 0;) {
        if (!log_lines[i].is_held && log_lines[i].at_ms + SEEN_WITHIN_MS < host->sim->now_ms)
            continue;
        const char *group = strstr(log_lines[i].text, host->config.group_name);
        const char *cause = group != NULL ? strstr(group, ": ") : NULL;
        if (cause != NULL && cause[2] != '\0') {
            log_lines[i].text[0] = '\0';
            return;
        }
    }
    sim_violation(host->sim, "resets are logged", "no server has logged why %s is reset",
                  host->config.group_name);
}

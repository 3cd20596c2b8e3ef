#include "tools/ksctl/transfer_progress.h"

#include <stdio.h>
#include <unistd.h>

enum {
    FIRST_US = 1000000, /* Shorter transfers show nothing. */
    REDRAW_US = 250000,
    SHOWN_BYTES_MIN = 16384,
    LINE_WIDTH = 48,
};

static void draw(const char *verb, curl_off_t done, curl_off_t total)
{
    char line[2 * LINE_WIDTH];
    if (total > 0)
        snprintf(line, sizeof(line), "%s %lld of %lld kB (%.0f%%)", verb, (long long)done / 1000,
                 (long long)total / 1000, 100 * (double)done / (double)total);
    else
        snprintf(line, sizeof(line), "%s %lld kB", verb, (long long)done / 1000);
    fprintf(stderr, "\r%-*s", LINE_WIDTH, line);
}

static int on_progress(void *context, curl_off_t receive_total, curl_off_t received, curl_off_t send_total,
                       curl_off_t sent)
{
    struct transfer_progress *progress = context;
    curl_off_t now_us = 0;
    if (curl_easy_getinfo(progress->curl, CURLINFO_TOTAL_TIME_T, &now_us) != CURLE_OK ||
        now_us < progress->next_us || (received < SHOWN_BYTES_MIN && sent < SHOWN_BYTES_MIN))
        return 0;
    if (received >= SHOWN_BYTES_MIN)
        draw("Received", received, receive_total);
    else
        draw("Sent", sent, send_total);
    progress->next_us = now_us + REDRAW_US;
    progress->is_shown = true;
    return 0;
}

void transfer_progress_begin(struct transfer_progress *progress, CURL *curl)
{
    *progress = (struct transfer_progress){.curl = curl, .next_us = FIRST_US};
    if (!isatty(STDERR_FILENO))
        return;
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, progress);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
}

void transfer_progress_end(const struct transfer_progress *progress)
{
    curl_easy_setopt(progress->curl, CURLOPT_NOPROGRESS, 1L);
    if (progress->is_shown)
        fprintf(stderr, "\r%*s\r", LINE_WIDTH, "");
}

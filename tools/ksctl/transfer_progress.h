/* transfer_progress.h - shows the progress of a long transfer on standard error, if that is a terminal. */
#ifndef TOOLS_KSCTL_TRANSFER_PROGRESS_H
#define TOOLS_KSCTL_TRANSFER_PROGRESS_H

#include <curl/curl.h>
#include <stdbool.h>

struct transfer_progress {
    CURL *curl;
    curl_off_t next_us; /* when the line is next drawn, counted from the start of the transfer */
    bool is_shown;
};

/* Call these before and after curl_easy_perform. The second erases the line. */
void transfer_progress_begin(struct transfer_progress *progress, CURL *curl);
void transfer_progress_end(const struct transfer_progress *progress);

#endif

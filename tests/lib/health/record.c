/* record.c - makes the ksd of a test build record each response to GET /v1/health, whichever client has asked.
 * It appends a line to the file that QUORATE_HEALTH_LOG names, which validate.sh reads after the test. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/route.h"
#include "base/ignore.h"

void __real_handle_health(struct call *call, struct reply *reply);
void __wrap_handle_health(struct call *call, struct reply *reply);

static int log_fd = -1;

/* This runs before ksd enters its sandbox. */
__attribute__((constructor)) static void open_log(void)
{
    const char *path = getenv("QUORATE_HEALTH_LOG");
    if (path != NULL)
        log_fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
}

void __wrap_handle_health(struct call *call, struct reply *reply)
{
    __real_handle_health(call, reply);
    char *line = log_fd >= 0 && reply->status == 200 ? json_dumps(reply->body, JSON_COMPACT) : NULL;
    if (line == NULL)
        return;
    const size_t len = strlen(line);
    line[len] = '\n'; /* Several servers share the file, so each line needs a single write. */
    IGNORE(write(log_fd, line, len + 1));
    free(line);
}

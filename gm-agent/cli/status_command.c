#include "gm-agent/cli/status_command.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "gm-agent/explain/summary.h"
#include "gm-agent/daemon/status_client.h"

int status_command_run(const char *socket_path, const char *request)
{
    enum agent_state state = AGENT_FAILED;
    char *answer = status_query(socket_path, request);
    const bool known = answer != NULL && summary_read_state(answer, &state);
    const char *why = "no agent answers on this socket; run systemctl start gm-agent";
    if (answer != NULL)
        why = "the running agent is too old for this command; restart it";
    else if (access(socket_path, W_OK) != 0 && errno == EACCES)
        why = "permission denied; run this command as root";
    if (known)
        fputs(answer, stdout);
    else
        fprintf(stderr, "gm-agent: %s: %s\n", socket_path, why);
    free(answer);
    if (!known || state == AGENT_UNKNOWN)
        return STATUS_EXIT_UNKNOWN;
    if (state == AGENT_FAILED)
        return STATUS_EXIT_FAILED;
    return state == AGENT_DEGRADED ? STATUS_EXIT_DEGRADED : EXIT_SUCCESS;
}

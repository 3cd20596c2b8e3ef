/* handover_file.h - keeps the handover (member/handover.h) in a file next to the status socket.
 *
 * The file must be on a file system in memory. It is mapped and locked, so that it is not swapped out while the
 * agent runs, and so that an update can neither fail nor block. An update is atomic even if the agent is killed. */
#ifndef GM_AGENT_DAEMON_HANDOVER_FILE_H
#define GM_AGENT_DAEMON_HANDOVER_FILE_H

#include "gm-agent/member/handover.h"

struct handover_file {
    struct handover_map *map; /* NULL while the file is not open */
    int fd;
    const char *problem; /* why it is not open, or NULL */
};

/* Identifies the latest start of an agent with this configuration, or returns 0. The value comes from the event
 * trace file, so it also reveals an older agent that knows nothing of handovers. */
uint64_t handover_file_run_id(const struct gm_config *config);
/* Call after the event trace file has been opened. Returns the handover if the agent with that run ID left one.
 * It is valid until the next call. */
struct bytes handover_file_open(struct handover_file *file, const struct gm_config *config,
                                uint64_t previous_run_id);
/* Replaces the handover, and recreates the file if necessary. */
void handover_file_save(struct handover_file *file, const struct agent *agent, uint64_t now_ms);
void handover_file_close(struct handover_file *file); /* Accepts a zeroed struct. */
void handover_file_remove(const struct gm_config *config);

#endif

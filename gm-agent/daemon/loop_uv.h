/* loop_uv.h - the shell around the agent: one libuv thread with the UDP socket, timers, the data path's
 * descriptors and the status socket; Diffie-Hellman in libuv's pool. Carries out effects, decides nothing. */
#ifndef GM_AGENT_DAEMON_LOOP_UV_H
#define GM_AGENT_DAEMON_LOOP_UV_H

#include "base/event.h"
#include "gm-agent/member/agent.h"

struct gm_loop;

/* Opens the data path, binds local address:port and the status socket. Devices and addresses that are not there are waited for. config
 * and log (the last lines, for show; NULL: none are kept) outlive the loop, and its local address follows the machine's where it names none. E_IO, E_PERMISSION, E_NO_MEMORY; why names what and why (buffer of the caller).
 * previous_run_id is the result of handover_file_run_id before this agent opened its event traces. */
err_t gm_loop_open(struct gm_loop **out, const struct gm_config *config, const char *config_path,
                   struct event_ring *log, uint64_t previous_run_id, char *why, size_t why_size) MUST_USE;

struct gm_loop_end {
    int signal;      /* SIGTERM, SIGINT or SIGUSR2 */
    bool hands_over; /* The data path is kept for the next agent. */
};

/* Runs until a signal stops the agent. weakness is as in struct loop_health. */
struct gm_loop_end gm_loop_run(struct gm_loop *loop, const char *weakness);
/* With the data path. NULL is fine. */
void gm_loop_free(struct gm_loop *loop);

#endif

/* loop.h - the running agent: one libuv thread that steps the member and carries out its effects.
 *
 * The other files of this directory are its components. Each has its own struct, which starts with pointers to the
 * earlier components that it reads, and reports events to the loop through a callback or a result. Only loop.c steps
 * the member. Each file calls only those listed before it:
 *
 *   files        state_file, handover_file, status_client
 *   network      udp_listener, ike_socket, ike_job, server_resolver, multicast_listener
 *   kernel       datapath_driver, state_store, path_prober, echo_socket, site_socket, router_watch
 *   observation  sampler, health_monitor, status_server, responder
 *   process      service, loop */
#ifndef GM_AGENT_DAEMON_LOOP_H
#define GM_AGENT_DAEMON_LOOP_H

#include "gm-agent/daemon/query.h"

/* Everything that is referred to must outlive the loop. */
struct gm_loop_settings {
    const struct gm_config *config;
    const char *config_path;
    struct event_ring *log; /* for "show logging"; may be NULL */
    query_finder *find_query;
    uint64_t previous_run_id; /* handover_file_run_id, from before this agent opened its event traces */
};

struct gm_loop;

/* Opens the data path and the sockets. Missing interfaces and addresses are not errors: the agent waits for them.
 * Returns E_IO, E_PERMISSION or E_NO_MEMORY, and the cause in why. */
err_t gm_loop_open(struct gm_loop **out, const struct gm_loop_settings *settings, char *why, size_t why_size);
/* Runs until a signal stops the agent, and returns that signal. weakness is as in struct sampler. */
int gm_loop_run(struct gm_loop *loop, const char *weakness);
/* Leaves the kernel state to the next agent. Accepts NULL. */
void gm_loop_free(struct gm_loop *loop);

#endif

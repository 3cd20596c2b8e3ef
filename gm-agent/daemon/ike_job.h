/* ike_job.h - runs the member's expensive IKE computations in libuv's thread pool. */
#ifndef GM_AGENT_DAEMON_IKE_JOB_H
#define GM_AGENT_DAEMON_IKE_JOB_H

#include <uv.h>

#include "gm-agent/member/gm_env.h"

/* Takes the job out of the effects, and later reports AGENT_EVENT_JOB_DONE. Without memory, the job is dropped, and
 * the attempt that needs it times out. */
void ike_job_start(uv_loop_t *uv, struct agent_effects *effects,
                   void (*on_done)(void *context, const struct agent_event *event), void *context);

#endif

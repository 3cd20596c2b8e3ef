/* running_agent.h - asks the running agent of an instance for its policy. Blocking; for "gm-agent -t".
 *
 * The state file is no substitute: the agent writes it in the background, and may be unable to write it. */
#ifndef GM_AGENT_CLI_RUNNING_AGENT_H
#define GM_AGENT_CLI_RUNNING_AGENT_H

#include "gm-agent/member/learned.h"

enum running_agent {
    RUNNING_AGENT_NONE,  /* No agent answers. */
    RUNNING_AGENT_OLDER, /* Release f5960a88 or earlier. */
    RUNNING_AGENT_RECENT,
};

/* If the agent has an ACL for the configured group, it replaces that in *learned. An older agent's mode also
 * replaces that in *config, and with "auto" its backend replaces *backend. A running agent sets *sends_cleartext. */
enum running_agent running_agent_read(struct gm_config *config, enum gm_backend *backend,
                                      struct learned *learned, bool *sends_cleartext);

#endif

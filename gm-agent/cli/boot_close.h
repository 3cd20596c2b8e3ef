/* boot_close.h - "gm-agent close": blocks the branch's traffic from early boot until the agent runs.
 *
 * It installs the guard that a starting agent would install, naming interfaces that need not exist yet.
 *
 * An existing table may come from a saved ruleset. Only the status socket, an open TUN device or the
 * instance's IPsec policies show that an agent is or was just running. */
#ifndef GM_AGENT_CLI_BOOT_CLOSE_H
#define GM_AGENT_CLI_BOOT_CLOSE_H

#include "gm-agent/datapath/datapath.h"

/* Replaces an existing table unless a running agent maintains it; agent_answers says that its status socket is
 * open. With expects_xfrm, it also gives early sockets the site address.
 * Does nothing with fail_close = false or without a data path. Returns the errors of guard_apply. */
err_t boot_close(const struct gm_datapath_config *config, const struct datapath_state *closed,
                 bool agent_answers, bool expects_xfrm);

#endif

/* upgrade_parts.h - shared by the files that print upgrade notices. */
#ifndef GM_AGENT_UPGRADE_UPGRADE_PARTS_H
#define GM_AGENT_UPGRADE_UPGRADE_PARTS_H

#include <stdio.h>

#include "gm-agent/datapath/datapath.h"

struct upgrade {
    const struct gm_config *config;
    const struct topology *topology;
    const struct datapath_state *state; /* As this version will apply it. */
    bool user;                          /* The backend is "user". */
    const char *first_start; /* The prefix of each notice if no agent has run before, otherwise NULL. */
};

/* True if the rule list protects some packet of the flow on one of the paths. */
bool upgrade_protects(const struct upgrade *upgrade, const struct selector *flow, unsigned paths);
/* Prints the remedy line: both entries in the syntax of datapath.deny or, with group set, of a group's policy. */
void upgrade_print_denies(const struct selector *out, const struct selector *in, bool group);
/* Prints the notices about the router's own sessions, services and tunnels. Returns true if there are any. */
bool upgrade_print_own(const struct upgrade *upgrade);

#endif

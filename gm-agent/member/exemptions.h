/* exemptions.h - the traffic that must pass without group keys, so that keys can be obtained. */
#ifndef GM_AGENT_MEMBER_EXEMPTIONS_H
#define GM_AGENT_MEMBER_EXEMPTIONS_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/member/learned.h"

struct exemptions {
    struct policy_entry entries[POLICY_CONTROL_MAX];
    size_t count;
    size_t fail_close_count; /* how many leading entries come from datapath.fail_close_allow */
};

void exemptions_derive(struct exemptions *out, const struct gm_addresses *addresses,
                       const struct learned *learned);
/* Points the state at the exemptions and local deny entries, and if it is closed, at the last known ACL. */
void exemptions_fill_state(const struct exemptions *exemptions, const struct gm_config *config,
                           const struct learned *learned, struct datapath_state *state);

#endif

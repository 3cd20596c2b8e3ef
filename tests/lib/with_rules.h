/* with_rules.h - completes a datapath_state that a test has built by hand. */
#ifndef TESTS_LIB_WITH_RULES_H
#define TESTS_LIB_WITH_RULES_H

#include "gm-agent/datapath/policy_build.h"

/* Sets state->backend and state->rules, and returns state. The list is valid until the next call. */
static inline struct datapath_state *with_rules_for(struct datapath_state *state,
                                                    const struct gm_datapath_config *config)
{
    static struct policy_list rules;
    state->backend = config->backend;
    policy_build(&rules, state, config);
    state->rules = &rules;
    return state;
}

/* The same for the user back end. */
static inline struct datapath_state *with_rules(struct datapath_state *state)
{
    static const struct gm_datapath_config config = {.backend = GM_BACKEND_USER};
    return with_rules_for(state, &config);
}

#endif

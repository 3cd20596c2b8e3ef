/* backend_choice.h - backend = "auto": the kernel where it can carry the policy, otherwise user space. */
#ifndef GM_AGENT_DATAPATH_BACKEND_CHOICE_H
#define GM_AGENT_DATAPATH_BACKEND_CHOICE_H

#include "gm-agent/datapath/datapath.h"

/* What the choice needs to know about the router. Arrays are indexed by address family: IPv4, IPv6. */
struct backend_facts {
    bool cbc[2], gcm[2]; /* The kernel accepted an SA of this kind. */
    bool rules[2];       /* It accepted the nftables rules. */
    bool offload[2];     /* See xfrm_try_has_offload. */
    bool user_was_active;
    enum gm_history history;
};

/* Tests the kernel with temporary SAs and rules. E_PERMISSION without CAP_NET_ADMIN. */
err_t backend_facts_read(struct backend_facts *out, const struct gm_datapath_config *config,
                         enum gm_history history);
/* Updates what can change while the agent runs, and settles GM_HISTORY_OLDER. */
void backend_facts_update(struct backend_facts *facts, const struct datapath_state *state);
/* state is NULL before the first policy. Pure. */
struct backend_choice backend_choose(const struct backend_facts *facts, const struct datapath_state *state);
/* For "close" and "open": resolves "auto" to xfrm if an agent has left its keys in the kernel. */
enum gm_backend backend_detect(const struct gm_datapath_config *config);
/* For -t: resolves "auto" as a starting agent would. */
struct backend_choice backend_predict(const struct gm_datapath_config *config, enum gm_history history,
                                      const struct topology *topology);
/* True if only the history prevents xfrm. */
bool backend_is_kept(struct backend_choice choice);

#endif

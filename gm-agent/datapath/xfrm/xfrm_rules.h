/* xfrm_rules.h - maintains the nftables table that makes kernel IPsec preserve addresses (nft_ruleset.h).
 * The batches are also saved in rules_file, so that the next agent process can repair the table before it has a
 * policy. They contain no secrets. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_RULES_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_RULES_H

#include "gm-agent/datapath/kernel/managed_table.h"
#include "gm-agent/datapath/xfrm/nft_ruleset.h"
#include "gm-agent/datapath/xfrm/xfrm_host.h"

enum xfrm_rules_state {
    XFRM_RULES_NONE,      /* There are no batches yet. */
    XFRM_RULES_PREPARED,  /* Batches were built or loaded, but no commit has succeeded. */
    XFRM_RULES_INSTALLED, /* A commit has succeeded, though not necessarily the last one. */
};

struct xfrm_batch {
    uint8_t *data; /* NFT_RULESET_MAX bytes */
    uint32_t len, last_seq;
};

struct xfrm_rules {
    const struct xfrm_host *host;
    enum xfrm_rules_state state;
    struct managed_table table;
    struct xfrm_batch update, recreate; /* the same rules, for an intact table and for a new one */
    uint64_t layout;                    /* of the batches; 0 if unknown */
    unsigned parts, installed_parts; /* nft_ruleset_parts of the batches and of the table; 0 if inherited */
    uint64_t committed, saved;       /* digests of the rules in the kernel and in the file, or 0 */
    bool logs_save_error;            /* until the first load or attempt to save */
    struct dscp_table dscp, dscp_carried; /* counted by the current table and by replaced ones */
};

/* The host must have its site. Changes nothing in the kernel. */
err_t xfrm_rules_init(struct xfrm_rules *rules, const struct xfrm_host *host);
void xfrm_rules_close(struct xfrm_rules *rules); /* Keeps the table. Accepts a zeroed struct. */
/* Prepares the batches for the state and the current site. */
err_t xfrm_rules_build(struct xfrm_rules *rules, const struct datapath_state *state);
/* Commits the batches, unless there are none or the kernel has exactly those rules. */
err_t xfrm_rules_commit(struct xfrm_rules *rules);
/* Deletes the table, whichever run created it. */
err_t xfrm_rules_remove(const struct xfrm_host *host);

/* Reads the previous run's batches and adopts its table. */
err_t xfrm_rules_load(struct xfrm_rules *rules);
/* Saves the committed rules if they have changed, or if xfrm_rules_mark_unsaved was called. */
void xfrm_rules_save(struct xfrm_rules *rules);
void xfrm_rules_mark_unsaved(struct xfrm_rules *rules);

/* Updates the totals that the next two functions return. They include tables that this run has replaced. */
void xfrm_rules_read_counters(struct xfrm_rules *rules);
uint64_t xfrm_rules_drops(const struct xfrm_rules *rules, enum nft_counter_id id);
void xfrm_rules_dscp(const struct xfrm_rules *rules, struct dscp_table *out);

#endif

/* policy_offer.h - proposes the policy in this server's ksd.conf to the cluster. */
#ifndef SERVER_POLICY_POLICY_OFFER_H
#define SERVER_POLICY_POLICY_OFFER_H

#include "server/compat/level1.h"

enum { OFFER_RELOAD_MS = 5000, OFFER_START_MS = 300000 }; /* how long an edited file waits for quorum */

struct offer_work {
    bool wanted, reload; /* The file awaits comparison; an operator reloaded it. */
    bool just_read;      /* It was read from disk for this comparison. */
    bool in_flight;
    bool moved;          /* The cluster's policy changed. */
    uint64_t compare_ms; /* when to compare the file with it again */
    unsigned rounds;
    unsigned loads; /* detects a reload during a proposal */
    uint64_t since_ms, retry_ms;
    size_t differs; /* differences from the cluster's policy */
    uint64_t shown; /* revision for which they were logged */
    bool refused;
    uint8_t refused_digest[32];
    struct policy *cached; /* the loaded file as a document, or NULL */
    uint8_t cached_digest[32];
    bool incomplete;             /* cached still lacks keys or its digest. */
    uint32_t cached_key_version; /* of the data key */
    struct level1_policy level1;
    /* Of the latest proposal whose outcome was lost with the quorum. The coverage is NULL if there is none. */
    uint8_t unsettled_id[POLICY_CHANGE_ID_LEN];
    json_t *unsettled_coverage;
};

err_t policy_offer_open(struct core *core) MUST_USE;
void policy_offer_close(struct core *core);
void policy_offer_want(struct core *core, bool reload);
void policy_offer_tick(struct core *core);
void policy_offer_applied(struct core *core);

#endif

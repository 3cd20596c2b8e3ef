/* policy_parts.h - the cluster's policy from where an operator stands: this server's file (policy_offer.c) and
 * requests of the API (policy_request.c). What a change is and how it is committed: cluster/policy/policy_act.h. */
#ifndef SERVER_POLICY_POLICY_PARTS_H
#define SERVER_POLICY_POLICY_PARTS_H

#include "cluster/policy/policy_propose.h"
#include "server/core/core.h"

struct policy_maker policy_maker_of(struct core *core);

/* What a configuration says of the policy. E_NOT_FOUND: it keeps a key that the cluster has not; why names it.
 * Else as policy_make. The caller frees *out. */
err_t policy_of_config(struct core *core, const struct ksd_config *config, struct policy **out,
                       char why[POLICY_TEXT_MAX]) MUST_USE;

enum { KEYS_PER_TURN = 2000 }; /* that are encrypted or decrypted in one turn of the event loop */

/* As policy_of_config, for the next KEYS_PER_TURN keys. *out starts as NULL and is complete when it has all keys.
 * The caller frees it, also after an error. */
err_t policy_of_config_step(struct core *core, const struct ksd_config *config, struct policy **out,
                            char why[POLICY_TEXT_MAX]) MUST_USE;

/* The changes, as many as have room, with "; " between them; "and 7 more". Returns out. */

/* How many members an act concerns. Returns out. */
enum { POLICY_HITS_TEXT_MAX = 140 };
const char *policy_hits_text(const struct eviction_counts *hits, char out[POLICY_HITS_TEXT_MAX]);

/* ---- a file is an offer ---- */

/* What is known of this server's file when it is looked at. */
struct offer_case {
    bool same;      /* the cluster's policy is what it says */
    bool fresh;     /* the cluster is new: it has no policy, and no other key server */
    bool has_base;  /* it was noted what the file said before */
    bool unchanged; /* and it says that still */
    bool refused;   /* it was refused as it is now */
    bool reload;    /* an operator asks; else it is a start */
    bool current;   /* nobody else changed the policy since its base */
    bool obeyed;    /* and the base was what the cluster had, not only what the file said */
    bool written;   /* it names the present revision as the one that it was written from */
};
enum offer {
    OFFER_SAME, /* nothing to do but to note it */
    OFFER_SHOW, /* it differs, and is not obeyed */
    OFFER_BASE, /* the same, and it is noted: there was no base */
    OFFER_ACT,  /* it is the act of an operator */
    OFFER_MERGE, /* the same, but the cluster's policy has parts that are not the file's: only what was edited counts */
};
enum offer policy_offer_decide(const struct offer_case *c);

#endif

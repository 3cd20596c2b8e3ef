/* router_resolve.h - decides which router a name refers to, for every route.
 *
 * 1. An exact identity takes precedence. For a change, so does that of a former, barred or removed router.
 * 2. Otherwise the name must be the site, the address or a credential's name of exactly one listed router.
 * 3. A bar or removal by such a name is ambiguous if a router that has left had the name too, because the request
 *    may be a repetition.
 * 4. A name that matches nothing stands for itself, so that an identity can be barred in advance. */
#ifndef API_INVENTORY_ROUTER_RESOLVE_H
#define API_INVENTORY_ROUTER_RESOLVE_H

#include "api/inventory/router_name.h"

enum { ROUTER_CANDIDATES_MAX = 20 };

enum router_use {
    ROUTER_SHOW,  /* a read that needs the router's entry in a survey */
    ROUTER_READ,  /* any other read */
    ROUTER_ADMIT, /* an admission or an enrolment; an address stands for itself, as it may be a new router's */
    ROUTER_BAR,   /* a credential's name is kept, because a bar is lifted by the name that set it */
    ROUTER_REMOVE, /* from all groups */
};

struct router_query {
    const char *text;
    enum router_use use;
    uint32_t group_id; /* whose routers take precedence; 0: none */
};

struct router_candidate {
    struct identity identity;
    struct addr address; /* family 0: unknown */
    struct bytes site;
};

struct router_match {
    struct router_name name;
    struct identity identity; /* to which the request applies; empty if there is none (see name.fault) */
    struct addr address;      /* family 0: unknown */
    bool is_known;            /* It is a listed, former, barred or removed router. */
    bool is_ambiguous;
    /* NULL if it is not listed. Except with ROUTER_SHOW, it is also NULL if no survey was needed. */
    const struct router *router;
    struct survey survey; /* has only this router if its verdict depends on no other */
    /* The candidates for an ambiguous name, or those that an exact identity has overridden. */
    struct router_candidate others[ROUTER_CANDIDATES_MAX];
    size_t other_count; /* can exceed the array */
};

/* The identity of a branch or member is found by its key, without looking for others. Any other name costs a
 * survey. Call router_match_close even after an error. The errors are those of survey_init. */
err_t router_resolve(struct router_match *out, const struct api_options *server, struct store_txn *txn,
                     struct router_query query);
/* Frees the survey and match->router. The other fields stay valid. */
void router_match_close(struct router_match *match);

#endif

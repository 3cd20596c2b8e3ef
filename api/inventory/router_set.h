/* router_set.h - the routers that one request has found, each once, whatever its number of groups. It only
 * collects them; survey.h fills it. Rows are borrowed from the request's transaction.
 *
 * The set is a sorted array. The tables list addresses in the same order, so most searches end at the router
 * after the previous result, which is several times faster than a hash table of this size. */
#ifndef API_INVENTORY_ROUTER_SET_H
#define API_INVENTORY_ROUTER_SET_H

#include "api/health/health.h"
#include "base/map.h"
#include "cluster/state/ks_claim.h"
#include "storage/record_branch.h"

/* The table of the row on which a router's verdict rests. */
enum router_source : uint8_t { SOURCE_NONE, SOURCE_MEMBER, SOURCE_ABSENCE, SOURCE_DEPARTURE };

enum name_kind : uint8_t; /* router_name.h lists its values. */

struct router {
    struct bytes branch;         /* its row in TABLE_BRANCH; empty if it is not provisioned */
    uint64_t registered, absent; /* sets of groups, by their position in the survey */
    uint64_t joined_ms;          /* when it last joined a group that did not know it; 0 if it has not */
    uint64_t contact_ms;         /* 0: never */
    struct bytes member_key;     /* in TABLE_MEMBER, for one of the groups in which it is registered */
    /* These describe the group in which its verdict is worst. */
    struct bytes row_key, row;
    struct addr address; /* family 0: unknown */
    enum router_source source;
    enum health_state state;
    enum health_cause cause;
    uint8_t version[3];
    char backend[REPORT_BACKEND_MAX]; /* empty if it has sent no report */
    enum name_kind name_kind;         /* see router_name_mark */
    bool is_site_match;               /* see router_sites_mark */
    /* See verified_sites.h. */
    uint8_t verification;
    bool is_counted;
    struct router *partner; /* another router of its site; NULL in the one that represents the site */
    uint16_t key_len;
    uint8_t key[]; /* its branch_row_key */
};
_Static_assert(GROUP_MAX <= 64 && CAUSE_NONE <= UINT8_MAX, "groups and causes fit in struct router");

struct router_set {
    struct router **all; /* The first 'sorted' are in the order of their keys. */
    size_t count, sorted, capacity;
    size_t next; /* where the next search looks first */
    size_t provisioned;
    struct router_block *blocks; /* hold the routers */
    struct map by_address;       /* built on demand */
    bool has_addresses;
    err_t index_err; /* E_NO_MEMORY if by_address is incomplete */
};

void router_set_init(struct router_set *set, const uint64_t seed[2]);
void router_set_close(struct router_set *set);

/* key is a branch_row_key. The router must be new, and searches find it only after router_set_sort. Returns
 * NULL if there is no memory. */
struct router *router_set_add(struct router_set *set, struct bytes key, struct bytes branch_row);
err_t router_set_sort(struct router_set *set); /* E_NO_MEMORY */

struct router *router_set_find(struct router_set *set, const struct identity *identity);
struct router *router_set_find_address(struct router_set *set, const struct addr *identity);
/* Finds the router that a peer represents in a group: a provisioned branch that one of its names identifies,
 * or else the router with its own identity. */
struct router *router_set_find_claimed(struct router_set *set, const struct ks_claim *claim,
                                       uint32_t group_id);
/* Finds the router that most recently joined a group from this address. Call it only after all members have
 * been recorded, and check index_err after the last call. */
const struct router *router_set_find_at(struct router_set *set, const struct addr *address);

struct identity router_identity(const struct router *router); /* A name is in lower case. */
bool router_read_branch(const struct router *router,
                        struct branch_record *out);    /* false if not provisioned */
struct bytes router_site(const struct router *router); /* empty if it is not provisioned */
static inline struct bytes router_key(const struct router *router)
{
    return (struct bytes){router->key, router->key_len};
}

#endif

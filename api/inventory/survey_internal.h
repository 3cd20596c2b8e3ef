/* survey_internal.h - what the files of the survey share. The parameter only is that of survey_init.
 *
 * A quiet or absent entry is superseded if its branch is in the group under another identity. For a router
 * that is not provisioned, it is also superseded if the router has joined another group, or if a new
 * router has registered from its address. Under a shared key, a dead router cannot be told from one with a
 * new name or address, so its absence is unknown instead of failed, and expires. */
#ifndef API_INVENTORY_SURVEY_INTERNAL_H
#define API_INVENTORY_SURVEY_INTERNAL_H

#include "api/inventory/survey.h"

/* A router's standing in one group. */
struct standing {
    size_t group;
    enum router_source source;
    struct bytes key, row;
    const struct identity *identity;
    const struct addr *address;
    const struct vendor_build *build; /* NULL, like backend, if it has sent no report */
    const char *backend;
    uint64_t contact_ms;
    const struct health_verdict *verdict;
};

static inline uint64_t group_bit(size_t group)
{
    return UINT64_C(1) << group;
}

/* Returns the group's position, or group_count if it is gone. */
size_t survey_find_group(const struct survey *s, uint32_t id);
/* Adds the standing to the health report. The router keeps its worst one. */
void standing_record(struct survey *s, struct router *router, const struct standing *standing);
/* Whether the survey covers a peer. router is the one that the peer represents, or NULL. */
bool standing_is_wanted(const struct router *router, const struct ks_claim *claim,
                        const struct identity *only);
/* Adds a router that is not provisioned. Returns NULL if there is no memory. */
struct router *standing_add_router(struct survey *s, const struct identity *identity);
/* Whether the entry of a router that has not been heard since contact_ms is only left over. That is so if the
 * router is in the group under another identity, has moved to another group, or has a successor at its address.
 * The last two do not apply to a provisioned branch, which states where it belongs. router may be NULL. */
bool standing_is_superseded(struct survey *s, const struct router *router, size_t group,
                            const struct ks_claim *claim, uint64_t contact_ms);
/* A provisioned branch is never superseded, but its reason names a router that has since joined from its address. */
void standing_name_successor(struct survey *s, const struct router *router, const struct addr *address,
                             uint64_t contact_ms, struct health_verdict *verdict);

/* The steps, in their order. */
err_t survey_add_group(struct survey *s, size_t at, const struct identity *only);
err_t survey_add_quiet_members(struct survey *s, const struct identity *only);
err_t survey_add_absences(struct survey *s, const struct identity *only);
err_t survey_add_departures(struct survey *s);

bool survey_is_superseded(const struct survey *s, const struct member_record *member);
/* Returns false if the row does not describe a member. */
bool survey_decode_departure(struct absence_record *out, struct bytes row);

#endif

/* evictions.h - reports how far each group is in replacing the keys that removed members hold. */
#ifndef SERVER_REST_EVICTIONS_H
#define SERVER_REST_EVICTIONS_H

#include <jansson.h>

#include "cluster/keys/cut_off.h"

/* Describes the progress of a group's key replacement, and the branches that it does not reach. progress may
 * lack the counts of members. */
json_t *evictions_group_json(struct cut_off_facts facts, const struct ks_group *group,
                             const struct eviction_progress *progress);
/* When the eviction should end if every member is either prompt or offline. */
uint64_t evictions_expected_ms(struct cut_off_facts facts, const struct ks_group *group,
                               const struct eviction_progress *progress);
/* The same for the eviction that is under way in the group, or 0. group may be NULL. */
uint64_t evictions_current_expected_ms(struct cut_off_facts facts, const struct ks_group *group);
/* Describes a group whose traffic keys only external key servers can replace. */
json_t *evictions_external_json(const struct ks_group *group);
/* Appends the deleted groups whose exposed keys are still in use and, if with_done is set, those that have
 * completed a key replacement. Returns when the last exposed key is deleted or expires, or now_ms. */
uint64_t evictions_add_deleted(json_t **list, const struct ks_state *state, uint64_t now_ms, bool with_done);
/* Names the third-party routers of each group whose reset is requested. Call it when a change has been applied. */
void evictions_name_third_party(json_t *findings, const struct ks_state *state);
/* The same for a dry run that would evict one router from the group. */
void evictions_preview_third_party(json_t *findings, const struct ks_group *group,
                                   const struct identity *evicted);
/* Adds an entry and returns true if a removed router can still register with the key of its address. */
bool evictions_add_second_credential(json_t **list, const struct ks_state *state, const struct addr *router);

#endif

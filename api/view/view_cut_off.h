/* view_cut_off.h - names the branches that a change of keys does not reach, and what follows for them. */
#ifndef API_VIEW_VIEW_CUT_OFF_H
#define API_VIEW_VIEW_CUT_OFF_H

#include <jansson.h>

#include "cluster/keys/cut_off.h"

/* evicts is true if the change also locks out a router. Both return NULL if the list is empty. */
json_t *view_cut_off_text(const struct ks_group *group, const struct cut_off *list, bool evicts);
json_t *view_cut_off(const struct ks_group *group, const struct cut_off *list, bool evicts);
/* Appends a text that names the routers that a reset leaves behind, unless the list is empty. */
void view_add_third_party(json_t *findings, const struct ks_group *group, const struct cut_off *routers);
/* Extends the summary of a reset that has started by the first of those routers. Consumes summary. */
json_t *view_with_third_party(json_t *summary, const struct cut_off *routers);

#endif

/* view_cut_off.h - names the branches that a change of keys does not reach, and what follows for them. */
#ifndef API_VIEW_VIEW_CUT_OFF_H
#define API_VIEW_VIEW_CUT_OFF_H

#include <jansson.h>

#include "cluster/keys/cut_off.h"

/* evicts is true if the change also locks out a router. Both return NULL if the list is empty. */
json_t *view_cut_off_text(const struct ks_group *group, const struct cut_off *list, bool evicts);
json_t *view_cut_off(const struct ks_group *group, const struct cut_off *list, bool evicts);

#endif

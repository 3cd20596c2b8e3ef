/* router_labels.h - reads the labels of surveyed routers, and divides the routers into areas by one label. All text is
 * borrowed from the survey's transaction. */
#ifndef API_INVENTORY_ROUTER_LABELS_H
#define API_INVENTORY_ROUTER_LABELS_H

#include "api/inventory/router_set.h"

enum { LABEL_KEY_MAX = 32, AREA_MAX = 12 };

struct label_keys {
    struct bytes keys[LABEL_KEY_MAX]; /* the first that were found */
    size_t count;
    struct bytes best; /* divides the routers most usefully; empty if no key does */
};

/* The routers that have the same value of a label. */
struct area {
    struct bytes value; /* empty for the routers without the label, and if value_count is not 1 */
    size_t value_count;
    size_t size;
    struct health_counts counts;
};

/* If there are too many values, those with the fewest problems share the last area. */
struct areas {
    struct bytes key;
    struct area all[AREA_MAX]; /* by value */
    size_t count;
};

/* The value is empty if the router does not have the label. */
struct bytes router_label(const struct router *router, struct bytes key);
void router_labels_find_keys(const struct router_set *routers, struct label_keys *out);
/* E_NO_MEMORY */
err_t router_labels_divide(const struct router_set *routers, struct bytes key, struct areas *out);
size_t router_labels_find_area(const struct areas *areas, const struct router *router);

#endif

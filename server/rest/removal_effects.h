/* removal_effects.h - tells an operator whom a bar or a branch removal affects. Both also cover the address
 * and the certificate of the named router, which other routers may use. */
#ifndef SERVER_REST_REMOVAL_EFFECTS_H
#define SERVER_REST_REMOVAL_EFFECTS_H

#include <jansson.h>

#include "cluster/state/ks_state.h"

/* Returns the holders that the command just applied has evicted. Appends a warning to findings for each one
 * that the bar does not name, and for a barred address that may later be leased to another router. */
json_t *removal_effects_report(const struct ks_state *state, const struct apply_result *result,
                               const struct barred_record *bar, json_t *findings);

#endif

/* warning.h - the codes of notes. A note informs the operator and does not affect the health state. */
#ifndef API_VIEW_WARNING_H
#define API_VIEW_WARNING_H

#include <jansson.h>

enum warning {
#define WARNING(id, code, meaning) WARNING_##id,
#include "api/view/warning.def"
#undef WARNING
};

/* Returns {group, code, text}, or NULL if there is no memory. group is empty if the note concerns the cluster.
 * Consumes text, which may be NULL after a failed allocation. */
json_t *warning_json(const char *group, enum warning warning, json_t *text);

#endif

/* view_doc.h - a policy as JSON with the names and structure of ksd.conf, so that ksd can read an export
 * again. Each pre-shared key appears as "keep", without its secret. Results are NULL if memory is short. */
#ifndef API_VIEW_VIEW_DOC_H
#define API_VIEW_VIEW_DOC_H

#include <jansson.h>

#include "cluster/policy/policy_text.h"

/* Returns one entry of "groups". Unused optional settings and an empty member list are omitted. */
json_t *view_doc_group(const struct group_config *config);
json_t *view_append(json_t *array, json_t *value); /* Consumes both; returns NULL if either is NULL. */
/* Adds the settings to the object, which it consumes. The status form includes unused settings, and omits the
 * name, identity and server address. */
json_t *view_settings(json_t *group, const struct group_config *config, bool status);
/* Returns an object with the sections that are present: "signing", "psk", "trust_anchors" and "groups". */
json_t *view_doc(const struct policy *policy);
/* Returns the lines as an array of strings. */
json_t *view_doc_changes(const struct policy_text *changes);

#endif

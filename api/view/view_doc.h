/* view_doc.h - the cluster's policy as JSON, in the words and the structure of ksd.conf: what conf_text writes of it,
 * ksd reads again. No pre-shared key is in it: each stands as "keep". */
#ifndef API_VIEW_VIEW_DOC_H
#define API_VIEW_VIEW_DOC_H

#include <jansson.h>

#include "cluster/policy/policy_text.h"

/* One entry of "groups". Settings that a group of the same kind has anyway are left out where they would say nothing:
 * no "members" is every peer. NULL: no memory, as below. */
json_t *view_doc_group(const struct group_config *config);
json_t *view_append(json_t *array, json_t *value); /* Consumes both; returns NULL if either is NULL. */
/* Adds the settings to the object, which it consumes. The status form includes unused settings, and omits the
 * name, identity and server address. */
json_t *view_settings(json_t *group, const struct group_config *config, bool status);
/* {"signing": {...}, "psk": [...], "trust_anchors": [...], "groups": [...]}, of the sections that are there. */
json_t *view_doc(const struct policy *policy);
/* The changes in words. */
json_t *view_doc_changes(const struct policy_text *changes);

#endif

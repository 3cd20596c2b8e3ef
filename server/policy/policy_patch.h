/* policy_patch.h - applies a JSON merge patch (RFC 7396) to a policy document. In the patch, the lists of
 * groups, pre-shared keys and trust anchors are objects keyed by name or peer. The cost is linear in both
 * documents. */
#ifndef SERVER_POLICY_POLICY_PATCH_H
#define SERVER_POLICY_POLICY_PATCH_H

#include <jansson.h>

#include "base/err.h"

/* document is in the form of view_doc, has every list that the patch names, and shares values with the patch
 * afterwards. E_RANGE: the patch has an unknown section, or a section or entry that is not an object.
 * E_NO_MEMORY. */
err_t policy_patch_apply(json_t *document, json_t *patch);

#endif

/* view_second_credential.h - warns, in a reply, of keys that outlast the revocation of a certificate. */
#ifndef API_VIEW_VIEW_SECOND_CREDENTIAL_H
#define API_VIEW_VIEW_SECOND_CREDENTIAL_H

#include <jansson.h>

#include "cluster/state/ks_state.h"

/* Appends a warning to findings, unless that list is long already. The health report counts all keys. */
void view_second_credential(json_t *findings, const struct psk_record *key, const struct addr *router);
/* Does so for every marked key, and returns findings. */
json_t *view_second_credentials(json_t *findings, const struct ks_state *state);

#endif

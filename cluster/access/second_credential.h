/* second_credential.h - pre-shared keys with which a router can return after it loses its certificate.
 *
 * When a certificate registers from an address that has a key of its own, the key is marked (is_second). The
 * mark outlasts the registration, and ends only when the key is deleted or replaced. The key of a prefix is
 * never marked, because other routers need it during a gradual migration. */
#ifndef CLUSTER_ACCESS_SECOND_CREDENTIAL_H
#define CLUSTER_ACCESS_SECOND_CREDENTIAL_H

#include "cluster/access/access.h"
#include "cluster/state/ks_write.h"

enum { SECOND_CREDENTIAL_TEXT_MAX = 200 };

/* Returns the committed key that would admit this certificate holder to the view's group, or NULL. */
const struct psk_record *second_credential_find(const struct access_view *view, const struct ks_claim *claim);
/* Marks the key of a member's address, if the member has a certificate and the key admits it too. */
void second_credential_mark(struct ks_apply *a, const struct ks_group *group, const struct ks_claim *claim);
/* Names the key with which the router at that address can register, and how to retire it. Returns out. */
const char *second_credential_format(const struct psk_record *key, const struct addr *router,
                                     char out[SECOND_CREDENTIAL_TEXT_MAX]);

#endif

/* member_certificates.h - reports members whose certification path expires soon, or lacks a current CRL.
 * It starts from the members, so a CA that nobody uses raises no alarm. */
#ifndef API_INVENTORY_MEMBER_CERTIFICATES_H
#define API_INVENTORY_MEMBER_CERTIFICATES_H

#include "api/health/health.h"
#include "storage/store.h"

struct known_cas;

/* Reads the trust anchors once for a report. The caller frees *out with free(), also after an error. */
err_t member_certificates_read_cas(struct known_cas **out, struct store_txn *txn, struct health *health);
/* The member must have a path. */
void member_certificates_check(struct known_cas *cas, size_t group, const struct member_record *member);

#endif

/* certificate.h - whether a set of trust anchors still accepts a certificate that was verified earlier.
 * It reads no clock, allocates nothing and parses no certificate, so apply and dry runs can call it. */
#ifndef CLUSTER_ACCESS_CERTIFICATE_H
#define CLUSTER_ACCESS_CERTIFICATE_H

#include "cluster/state/denial.h"
#include "storage/record.h"

/* mark identifies the certificate, and path lists its CAs; path may be NULL or zeroed if it is unknown.
 * Expiry is not considered. The certificate is revoked if a CRL lists it or one of its CAs, and untrusted if
 * none of its CAs is an anchor. An anchor without anchor_facts counts as one of its CAs, and its DER CRL is
 * ignored. Below PKI_LEVEL, a CRL applies only to the key that signed it. */
enum denial certificate_status(const struct anchor_record *const *anchors, size_t count, uint64_t mark,
                               const struct x509_path *path, uint32_t level);
/* Whether one of the anchor's CRLs has the issuer name and serial number of the certificate or of one of its
 * CAs, even if that CRL is not known to apply. */
bool certificate_is_listed(const struct anchor_record *anchor, uint64_t mark, const struct x509_path *path);
/* True if 'next' is the same CA as 'old' and revokes nothing more, as after most CRL updates. old is NULL for
 * a new anchor, whose CRLs must be empty because they may apply to the certificates of other anchors. */
bool certificate_keeps_trust(const struct anchor_record *old, const struct anchor_record *next);
/* Returns the mark of a certificate that the CRLs of 'next' list and those of 'old' do not, or 0. old may be NULL. */
uint64_t certificate_newly_listed(const struct anchor_record *old, const struct anchor_record *next);

#endif

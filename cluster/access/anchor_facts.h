/* anchor_facts.h - derives the ID of an anchor's CA, the issuers of its CRLs and the marks of a DER CRL.
 * This parses certificates and CRLs, so it runs before a command is proposed, and never during apply. */
#ifndef CLUSTER_ACCESS_ANCHOR_FACTS_H
#define CLUSTER_ACCESS_ANCHOR_FACTS_H

#include "proto/crypto/crl_index.h"
#include "storage/record.h"

/* The number of bytes that facts.der_marks may need. */
size_t anchor_facts_buffer_size(const struct anchor_record *anchor);
/* Completes anchor->facts, and writes der_marks to buffer. Facts that have a ca_id are only copied, and known
 * crl_issuers are kept. ca_id remains 0 if the certificate cannot be parsed or memory is exhausted. */
void anchor_facts_derive(struct anchor_record *anchor, uint8_t *buffer);
/* Makes anchor borrow the CRLs of 'from', which has the same CA. Call anchor_facts_derive afterwards. */
void anchor_facts_copy_crls(struct anchor_record *anchor, const struct anchor_record *from);
/* Sets the relations of a complete set of anchors, which have their facts. E_NO_MEMORY. */
err_t anchor_facts_relate(struct anchor_record *anchors, size_t count);

/* Opens the CRLs of an anchor, with every issuer that is known. */
err_t anchor_facts_open_crls(struct crl_index *index, const struct anchor_record *anchor);
/* Adds an anchor with its chain and CRLs to a trust store. After an error, the anchor is not trusted. */
err_t anchor_facts_add_to_trust(struct x509_trust *trust, const struct anchor_record *anchor);

#endif

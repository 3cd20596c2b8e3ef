/* anchor_facts.h - derives the ID of an anchor's CA, the issuers of its CRLs and the marks of a DER CRL.
 * This parses certificates and CRLs, so it runs before a command is proposed, and never during apply. */
#ifndef CLUSTER_ACCESS_ANCHOR_FACTS_H
#define CLUSTER_ACCESS_ANCHOR_FACTS_H

#include "storage/record.h"

/* The number of bytes that facts.der_marks may need. */
size_t anchor_facts_buffer_size(const struct anchor_record *anchor);
/* Completes anchor->facts, and writes der_marks to buffer. Facts that have a ca_id are only copied, and known
 * crl_issuers are kept. ca_id remains 0 if the certificate cannot be parsed or memory is exhausted. */
void anchor_facts_derive(struct anchor_record *anchor, uint8_t *buffer);
/* Makes anchor borrow the CRLs of 'from', which has the same CA. Call anchor_facts_derive afterwards. */
void anchor_facts_copy_crls(struct anchor_record *anchor, const struct anchor_record *from);

#endif

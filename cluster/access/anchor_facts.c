#include "cluster/access/anchor_facts.h"

#include <string.h>

#include "proto/crypto/crl_index.h"

_Static_assert((int)ANCHOR_CRLS_MAX == (int)CRL_INDEX_CRL_MAX, "each CRL of an index has an issuer");

/* An entry of a DER CRL is longer than its mark, so the length of the CRL is an upper bound. */
size_t anchor_facts_buffer_size(const struct anchor_record *anchor)
{
    return crl_is_index(anchor->crl) ? 0 : anchor->crl.len;
}

void anchor_facts_derive(struct anchor_record *anchor, uint8_t *buffer)
{
    struct anchor_facts *facts = &anchor->facts;
    struct writer marks = writer_over(buffer, anchor_facts_buffer_size(anchor));
    if (facts->ca_id != 0) {
        write_bytes(&marks, facts->der_marks);
    } else {
        facts->ca_id = x509_ca_id_of(anchor->cert);
        if (crl_is_index(anchor->crl))
            crl_stored_find_issuer(anchor->crl, facts->ca_id, facts->crl_issuers);
        else if (anchor->crl.len > 0 && crl_der_marks(anchor->cert, anchor->crl, &marks) != E_OK)
            facts->ca_id = 0;
    }
    facts->der_marks = facts->ca_id != 0 ? writer_bytes(&marks) : (struct bytes){0};
}

void anchor_facts_copy_crls(struct anchor_record *anchor, const struct anchor_record *from)
{
    anchor->crl = from->crl;
    memcpy(anchor->crl_digest, from->crl_digest, sizeof(anchor->crl_digest));
    anchor->facts = (struct anchor_facts){0};
    memcpy(anchor->facts.crl_issuers, from->facts.crl_issuers, sizeof(anchor->facts.crl_issuers));
}

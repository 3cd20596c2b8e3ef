#include "cluster/access/anchor_facts.h"

#include <string.h>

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

err_t anchor_facts_open_crls(struct crl_index *index, const struct anchor_record *anchor)
{
    err_t err = crl_index_init(index, anchor->cert, anchor->crl);
    if (err == E_OK && crl_is_index(anchor->crl)) {
        memcpy(index->issuers, anchor->facts.crl_issuers, sizeof(index->issuers));
        crl_stored_find_issuer(anchor->crl, x509_ca_id_of(anchor->cert), index->issuers);
    }
    return err;
}

err_t anchor_facts_add_to_trust(struct x509_trust *trust, const struct anchor_record *anchor)
{
    struct crl_index index;
    err_t err = anchor_facts_open_crls(&index, anchor);
    if (err == E_OK)
        err = x509_trust_add_index(trust, x509_ca_id_of(anchor->cert), &index);
    crl_index_close(&index);
    return err == E_OK ? x509_trust_add_chain(trust, anchor->cert, anchor->chain) : err;
}

err_t anchor_facts_relate(struct anchor_record *anchors, size_t count)
{
    struct x509_trust *trust = NULL;
    err_t err = x509_trust_open(&trust);
    for (size_t i = 0; i < count && count > 1 && err == E_OK; i++)
        if (anchor_facts_add_to_trust(trust, &anchors[i]) == E_NO_MEMORY)
            err = E_NO_MEMORY;
    for (size_t i = 0; i < count && err == E_OK; i++) {
        uint64_t pki = x509_trust_pki(trust, anchors[i].facts.ca_id);
        bool is_shared = false;
        for (size_t k = 0; k < count && pki != 0; k++)
            is_shared |= k != i && x509_trust_pki(trust, anchors[k].facts.ca_id) == pki;
        anchors[i].relations.pki = is_shared ? pki : 0;
        anchors[i].relations.is_revoked = is_shared && x509_trust_revokes_anchor(trust, anchors[i].cert);
    }
    x509_trust_free(trust);
    return err;
}

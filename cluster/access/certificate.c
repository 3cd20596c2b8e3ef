#include "cluster/access/certificate.h"

#include "proto/crypto/crl_index.h"

static bool anchor_revokes(const struct anchor_record *anchor, struct x509_serial serial)
{
    const struct anchor_facts *facts = &anchor->facts;
    /* A CRL is stored as an index of marks or as DER, whose marks are in the facts (anchor_facts.h). */
    if (crl_is_index(anchor->crl))
        return crl_stored_revokes(anchor->crl, facts->crl_issuers, serial);
    return crl_marks_revoke(facts->der_marks, facts->ca_id, serial);
}

static bool may_be_on_path(const struct anchor_record *anchor, const struct x509_path *path)
{
    if (anchor->facts.ca_id == 0 || path == NULL || path->cas[0].id == 0)
        return true;
    for (size_t i = 0; i < X509_CHAIN_MAX; i++)
        if (path->cas[i].id == anchor->facts.ca_id)
            return true;
    return false;
}

enum denial certificate_status(const struct anchor_record *const *anchors, size_t count, uint64_t mark,
                               const struct x509_path *path)
{
    struct x509_serial serials[X509_PATH_SERIAL_MAX];
    size_t serial_count = x509_path_serials(mark, path, serials);
    bool anchored = false;
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < serial_count; k++)
            if (anchor_revokes(anchors[i], serials[k]))
                return DENIAL_CERTIFICATE_REVOKED;
        anchored = anchored || may_be_on_path(anchors[i], path);
    }
    return anchored ? DENIAL_NONE : DENIAL_CERTIFICATE_UNTRUSTED;
}

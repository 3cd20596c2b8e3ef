/* crl_index.h - verified CRLs, reduced to what a key server needs: for each CRL its issuer, number and dates,
 * and the sorted 8-byte marks (x509_seen) of the certificates that it revokes.
 *
 * A CRL with 100,000 entries is megabytes of ASN.1 and too slow to parse on an event loop. The server that
 * receives it parses and verifies it once; the cluster replicates the index. The encoding is stored, so it is
 * part of cluster level 3. No I/O; any thread may use an index that it owns. */
#ifndef PROTO_CRYPTO_CRL_INDEX_H
#define PROTO_CRYPTO_CRL_INDEX_H

#include "proto/crypto/x509.h"

enum {
    CRL_INDEX_FORMAT = 1,         /* The first byte of an index. DER starts with 0x30. */
    CRL_INDEX_CRL_MAX = 32,       /* CRLs in one index */
    CRL_INDEX_ENTRY_MAX = 250000, /* entries in all of them */
    CRL_NUMBER_LEN = 20,          /* RFC 5280 5.2.3 */
    CRL_MARK_LEN = 8,
    CRL_SUMMARY_LEN_MAX = 96 + X509_TEXT_MAX, /* bytes of an encoded summary without its marks */
};

struct crl_summary {
    uint8_t series[X509_PRINT_LEN]; /* Digest of CA name, CA key and scope: equal for successive CRLs. */
    char issuer[X509_TEXT_MAX];
    uint64_t issuer_until_s; /* when the issuer's certificate expires */
    bool has_number;
    bool has_deltas; /* It points to delta CRLs, which need has_number (RFC 5280 5.2.4, 5.2.6). */
    uint8_t number[CRL_NUMBER_LEN]; /* big-endian */
    uint64_t this_update_s;
    uint64_t next_update_s; /* 0 if absent */
    struct bytes marks;     /* big-endian, ascending; borrowed */
};

/* A zeroed struct is an empty index. */
struct crl_index {
    uint8_t *data; /* the encoding, which the summaries borrow */
    size_t len;
    struct crl_summary crls[CRL_INDEX_CRL_MAX];
    /* The id of each CRL's issuer, as x509_path.cas[].id. The encoding does not contain it, so it is 0 unless the
     * CRL was added from DER. A CRL of an unknown issuer applies to every CA of that name. */
    uint64_t issuers[CRL_INDEX_CRL_MAX];
    size_t count;
};

/* CA certificates as DER: a trust anchor first, then candidates for intermediate CAs in any order. */
struct crl_issuers {
    const struct bytes *certs;
    size_t count;
    /* So many certificates at the start come from the anchor's own file. Those with the anchor's name are
     * other keys of that CA, and need no path to the anchor. */
    size_t configured;
};

bool crl_is_index(struct bytes stored);
/* Opens what a trust anchor stores: nothing, an index, or one DER CRL issued by the anchor. The index is empty
 * after an error: E_CERT, or one of crl_index_add. */
err_t crl_index_init(struct crl_index *index, struct bytes anchor, struct bytes stored);
void crl_index_close(struct crl_index *index);
size_t crl_index_entries(const struct crl_index *index);

/* Verifies a DER CRL and adds it; the newer of two CRLs of a series is kept. issuer receives the name of its
 * issuer, for error messages. E_CERT: malformed. E_CERT_UNKNOWN_CA: the issuer is neither the anchor nor a CA
 * that chains to it. E_BAD_SIGNATURE. E_CERT_USE: a delta or indirect CRL, an unknown critical extension, or
 * an issuer without cRLSign. E_LIMIT. */
err_t crl_index_add(struct crl_index *index, const struct crl_issuers *issuers, struct bytes der,
                    char issuer[X509_TEXT_MAX]);
/* The same for a CRL that has been verified. The summary is copied. */
err_t crl_index_put(struct crl_index *index, const struct crl_summary *crl, uint64_t issuer);
/* Sets *out to the position of the first certificate that is not a CA with a path to the anchor, or to the
 * count. Validity periods are ignored. */
err_t crl_issuers_find_unrelated(const struct crl_issuers *issuers, size_t *out);

/* The CRL of the same series as like, or NULL. */
const struct crl_summary *crl_index_find(const struct crl_index *index, const struct crl_summary *like);
/* Orders by CRL number, then by thisUpdate. If both tie, crl is older when it lacks an entry of other. */
bool crl_is_older(const struct crl_summary *crl, const struct crl_summary *other);
/* Whether the CA has renewed its key and continues the n-th CRL in one that the new key signs, so that no
 * update is due. The CRL stays in force. A CA that keeps a CRL for each key lists no certificate in both. */
bool crl_is_superseded(const struct crl_index *index, size_t n);
/* When a CRL that has a nextUpdate starts to count as overdue. */
uint64_t crl_overdue_s(const struct crl_summary *crl);

/* Whether a CRL with these marks, issued by the CA with that id (0: unknown), lists the certificate. */
bool crl_marks_revoke(struct bytes marks, uint64_t issuer, struct x509_serial serial);
/* The same for an encoded index and the issuers of its CRLs. Logarithmic in the number of entries. */
bool crl_stored_revokes(struct bytes stored, const uint64_t issuers[CRL_INDEX_CRL_MAX],
                        struct x509_serial serial);
/* Lists the marks of each CRL in an encoded index, and returns the number of CRLs. */
size_t crl_stored_marks(struct bytes stored, struct bytes out[CRL_INDEX_CRL_MAX]);
bool crl_marks_contain(struct bytes marks, struct bytes wanted); /* all of them */

/* Sets to ca_id the unknown issuers of those CRLs whose series shows that they are complete CRLs of that CA. */
void crl_stored_find_issuer(struct bytes stored, uint64_t ca_id, uint64_t issuers[CRL_INDEX_CRL_MAX]);
/* The series of the CRLs of a CA. scope is the issuingDistributionPoint extension, or empty. */
err_t crl_series(uint64_t ca_id, struct bytes scope, uint8_t out[X509_PRINT_LEN]);
/* Writes the sorted marks of a DER CRL of that CA, without verifying it, to an empty writer. E_CERT: malformed. */
err_t crl_der_marks(struct bytes ca, struct bytes der, struct writer *out);

/* Makes the trust store reject every certificate in the index of that anchor. Linear in its size. */
err_t x509_trust_add_index(struct x509_trust *trust, uint64_t anchor_id, const struct crl_index *index);

#endif

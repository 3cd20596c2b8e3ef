/* x509_trust.c - the configured CA certificates, and the PKIs that they form. */
#include <openssl/err.h>
#include <stdlib.h>

#include "proto/crypto/provider.h"
#include "proto/crypto/x509_parts.h"

enum { CA_MAX = X509_ANCHOR_MAX * X509_FILE_CA_MAX };

bool x509_may_have_issued(X509 *issuer, X509 *cert)
{
    int verdict = X509_check_issued(issuer, cert);
    return verdict == X509_V_OK || verdict == X509_V_ERR_KEYUSAGE_NO_CERTSIGN; /* Validation reports that. */
}

bool x509_has_issued(X509 *issuer, X509 *cert)
{
    return x509_may_have_issued(issuer, cert) && X509_verify(cert, X509_get0_pubkey(issuer)) == 1;
}

err_t x509_trust_open(struct x509_trust **out)
{
    *out = calloc(1, sizeof(**out));
    if (*out == NULL)
        return E_NO_MEMORY;
    atomic_init(&(*out)->holders, 1);
    return E_OK;
}

struct x509_trust *x509_trust_hold(struct x509_trust *trust)
{
    if (trust != NULL)
        atomic_fetch_add(&trust->holders, 1);
    return trust;
}

void x509_trust_free(struct x509_trust *trust)
{
    if (trust == NULL || atomic_fetch_sub(&trust->holders, 1) != 1)
        return;
    for (size_t i = 0; i < trust->ca_count; i++)
        X509_free(trust->cas[i].cert);
    free(trust->cas);
    x509_trust_free_crls(trust);
    free(trust);
}

static err_t hash_public_key(const X509 *cert, uint8_t *out)
{
    uint8_t *der = NULL;
    int len = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der);
    err_t err = len > 0 ? hash_parts(HASH_SHA1, &(struct bytes){der, (size_t)len}, 1, out) : E_CRYPTO;
    OPENSSL_free(der);
    return err;
}

static bool are_related(const struct x509_ca *a, const struct x509_ca *b)
{
    if (a->file != 0 && a->file == b->file && X509_subject_name_cmp(a->cert, b->cert) == 0 &&
        X509_issuer_name_cmp(a->cert, b->cert) == 0)
        return true;
    return a->id == b->id || x509_has_issued(a->cert, b->cert) || x509_has_issued(b->cert, a->cert);
}

static void merge_pkis(struct x509_trust *trust, uint64_t a, uint64_t b)
{
    for (struct x509_ca *ca = trust->cas; ca < trust->cas + trust->ca_count; ca++)
        if (ca->pki == a || ca->pki == b)
            ca->pki = a < b ? a : b;
}

static err_t find_or_append(struct x509_trust *trust, X509 *cert, struct x509_ca **out)
{
    for (size_t i = 0; i < trust->ca_count; i++) {
        *out = &trust->cas[i];
        if (X509_cmp((*out)->cert, cert) == 0)
            return E_OK;
    }
    if (trust->ca_count == CA_MAX)
        return E_FULL;
    struct x509_ca *cas = realloc(trust->cas, (trust->ca_count + 1) * sizeof(*cas));
    if (cas == NULL)
        return E_NO_MEMORY;
    trust->cas = cas;
    uint64_t id = x509_ca_id(cert);
    if (id == 0 || X509_up_ref(cert) != 1)
        return E_CRYPTO;
    *out = &cas[trust->ca_count++];
    **out = (struct x509_ca){.cert = cert, .id = id, .pki = id};
    return E_OK;
}

err_t x509_trust_put(struct x509_trust *trust, struct x509_ca ca)
{
    struct x509_ca *kept = NULL;
    /* X509_check_ca returns 1 only for a CA with basic constraints. */
    err_t err = X509_check_ca(ca.cert) == 1 ? find_or_append(trust, ca.cert, &kept) : E_CERT_USE;
    if (err != E_OK)
        return err;
    kept->file = ca.file;
    for (const struct x509_ca *other = trust->cas; other < trust->cas + trust->ca_count; other++)
        if (other->pki != kept->pki && (other->pki == ca.pki || are_related(other, kept)))
            merge_pkis(trust, other->pki, kept->pki);
    if (!ca.is_anchor || kept->is_anchor)
        return E_OK;
    if (trust->count == X509_ANCHOR_MAX)
        return E_FULL;
    if (hash_public_key(kept->cert, trust->key_hashes[trust->count]) != E_OK)
        return E_CRYPTO;
    kept->is_anchor = true;
    trust->anchors[trust->count++] = kept->cert;
    return E_OK;
}

err_t x509_trust_add_from(struct x509_trust *trust, struct bytes der, size_t file)
{
    struct x509_ca ca = {.cert = x509_decode(der), .file = file, .is_anchor = true};
    err_t err = ca.cert != NULL ? x509_trust_put(trust, ca) : E_CERT;
    X509_free(ca.cert);
    return provider_refused(err);
}

err_t x509_trust_add(struct x509_trust *trust, struct bytes der)
{
    return x509_trust_add_from(trust, der, 0);
}

size_t x509_chain_split(struct bytes anchor, struct bytes chain, struct bytes out[X509_FILE_CA_MAX])
{
    size_t count = 0;
    out[count++] = anchor;
    while (chain.len > 0 && count < X509_FILE_CA_MAX) {
        const uint8_t *content = chain.data;
        long content_len = 0;
        int tag = 0, class = 0;
        size_t len = chain.len; /* Damaged data becomes one certificate, which cannot be decoded. */
        if (ASN1_get_object(&content, &content_len, &tag, &class, (long)chain.len) == V_ASN1_CONSTRUCTED)
            len = (size_t)(content + content_len - chain.data);
        out[count++] = (struct bytes){chain.data, len};
        chain = (struct bytes){chain.data + len, chain.len - len};
    }
    ERR_clear_error();
    return count;
}

err_t x509_trust_add_chain(struct x509_trust *trust, struct bytes anchor, struct bytes chain)
{
    struct bytes certs[X509_FILE_CA_MAX];
    uint64_t pki = 0;
    err_t err = E_OK;
    for (size_t i = x509_chain_split(anchor, chain, certs); i-- > 0 && err == E_OK;) {
        struct x509_ca ca = {.cert = x509_decode(certs[i]), .pki = pki, .is_anchor = i == 0};
        err = ca.cert != NULL ? x509_trust_put(trust, ca) : E_CERT;
        if (err == E_OK)
            pki = x509_trust_pki(trust, x509_ca_id(ca.cert));
        X509_free(ca.cert);
    }
    return provider_refused(err);
}

size_t x509_trust_count(const struct x509_trust *trust)
{
    return trust == NULL ? 0 : trust->count;
}

struct bytes x509_trust_name(const struct x509_trust *trust, size_t n)
{
    struct bytes name = {0};
    if (n < trust->count &&
        X509_NAME_get0_der(X509_get_subject_name(trust->anchors[n]), &name.data, &name.len) != 1)
        name = (struct bytes){0};
    return name;
}

struct bytes x509_trust_key_hash(const struct x509_trust *trust, size_t n)
{
    return BYTES_OF(trust->key_hashes[n]);
}

/* x509_trust.c - trust anchors, and the verification of a peer's certification path. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "proto/crypto/provider.h"
#include "proto/crypto/sign_key.h"
#include "proto/crypto/x509_parts.h"

enum { SECURITY_LEVEL = 2 }; /* of OpenSSL: 112 bits, so RSA from 2048, and no SHA-1 or MD5 */

/* OpenSSL never reconsiders the first issuer whose name fits. Without key identifiers, only the signature
 * distinguishes two CAs of the same name. */
static int check_issued(X509_STORE_CTX *context, X509 *cert, X509 *issuer)
{
    (void)context;
    int verdict = X509_check_issued(issuer, cert);
    if (verdict != X509_V_OK && verdict != X509_V_ERR_KEYUSAGE_NO_CERTSIGN) /* reported later */
        return 0;
    return (X509_get0_authority_key_id(cert) != NULL && X509_get0_subject_key_id(issuer) != NULL) ||
           X509_verify(cert, X509_get0_pubkey(issuer)) == 1;
}

X509_STORE *x509_store_new(void)
{
    X509_STORE *store = X509_STORE_new();
    if (store != NULL)
        X509_STORE_set_check_issued(store, check_issued);
    return store;
}

err_t x509_trust_open(struct x509_trust **out)
{
    *out = calloc(1, sizeof(**out));
    if (*out == NULL)
        return E_NO_MEMORY;
    atomic_init(&(*out)->holders, 1);
    (*out)->store = x509_store_new();
    if ((*out)->store != NULL)
        return E_OK;
    free(*out);
    *out = NULL;
    return provider_refused(E_NO_MEMORY);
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
    for (size_t i = 0; i < trust->count; i++)
        X509_free(trust->anchors[i]);
    X509_STORE_free(trust->store);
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

err_t x509_trust_add(struct x509_trust *trust, struct bytes der)
{
    X509 *cert = x509_decode(der);
    err_t err = E_OK;
    if (cert == NULL)
        return provider_refused(E_CERT);
    for (size_t i = 0; i < trust->count; i++) {
        if (X509_cmp(trust->anchors[i], cert) == 0) {
            X509_free(cert);
            return E_OK;
        }
    }
    if (X509_check_ca(cert) != 1) /* 1: a CA by its basic constraints */
        err = E_CERT_USE;
    else if (trust->count == X509_ANCHOR_MAX)
        err = E_FULL;
    else if (hash_public_key(cert, trust->key_hashes[trust->count]) != E_OK)
        err = E_CRYPTO;
    else if (X509_STORE_add_cert(trust->store, cert) != 1)
        err = E_NO_MEMORY;
    if (err != E_OK) {
        X509_free(cert);
        return provider_refused(err);
    }
    trust->anchors[trust->count++] = cert;
    return E_OK;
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

static err_t reason_of(int error)
{
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return E_CERT_EXPIRED;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return E_CERT_NOT_YET;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_UNTRUSTED:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE: /* an anchor's name, another key */
        return E_CERT_UNKNOWN_CA;
    case X509_V_ERR_EE_KEY_TOO_SMALL:
    case X509_V_ERR_CA_KEY_TOO_SMALL:
    case X509_V_ERR_CA_MD_TOO_WEAK:
        return E_CERT_WEAK;
    case X509_V_ERR_OUT_OF_MEM:
        return E_NO_MEMORY;
    default:
        return E_CERT_USE;
    }
}

/* OpenSSL takes CAs of old for ones, without basic constraints. */
static bool all_are_cas(const STACK_OF(X509) * chain)
{
    for (int i = 1; i < sk_X509_num(chain); i++)
        if (X509_check_ca(sk_X509_value(chain, i)) != 1)
            return false;
    return true;
}

static uint64_t first_end_s(const STACK_OF(X509) * chain)
{
    uint64_t first_s = UINT64_MAX;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        uint64_t end_s = x509_time_s(X509_get0_notAfter(sk_X509_value(chain, i)));
        first_s = end_s < first_s ? end_s : first_s;
    }
    return first_s;
}

/* The issuer of the last certificate of a path: that certificate if it is a root, another anchor, or NULL. */
static X509 *issuer_of_anchor(const struct x509_trust *trust, X509 *cert)
{
    if ((X509_get_extension_flags(cert) & EXFLAG_SS) != 0)
        return cert;
    for (size_t i = 0; i < trust->count; i++)
        if (X509_NAME_cmp(X509_get_subject_name(trust->anchors[i]), X509_get_issuer_name(cert)) == 0 &&
            X509_verify(cert, X509_get0_pubkey(trust->anchors[i])) == 1)
            return trust->anchors[i];
    return NULL;
}

/* Checks one certificate of the chain against the CRLs, and records it. */
static err_t record_certificate(const struct x509_trust *trust, const STACK_OF(X509) * chain, int depth,
                                struct x509_seen *out)
{
    X509 *cert = sk_X509_value(chain, depth);
    bool is_anchor = depth + 1 == sk_X509_num(chain);
    X509 *ca = is_anchor ? issuer_of_anchor(trust, cert) : sk_X509_value(chain, depth + 1);
    /* A certificate may encode its issuer's name differently from the issuer's own certificate. A CRL index uses
     * the latter encoding. */
    const X509_NAME *issuer = ca != NULL ? X509_get_subject_name(ca) : X509_get_issuer_name(cert);
    struct x509_serial serial = {x509_mark(issuer, X509_get0_serialNumber(cert)),
                                 ca != NULL ? x509_ca_id(ca) : 0};
    uint64_t id = x509_ca_id(cert);
    if (serial.mark == 0 || id == 0 || (ca != NULL && serial.issuer == 0))
        return E_CRYPTO;
    bool is_root = ca == cert;
    /* A peer that presents an anchor is its own CA. */
    int slot = depth == 0 && is_anchor ? 0 : depth - 1;
    if (depth == 0)
        out->mark = serial.mark;
    if (slot >= 0 && slot < X509_CHAIN_MAX) {
        out->path.cas[slot].mark = is_root ? 0 : serial.mark;
        out->path.cas[slot].id = id;
    }
    if (is_anchor && !is_root)
        out->path.anchor_issuer = serial.issuer;
    /* A root is withdrawn by removing the anchor, not by its own CRL. */
    return is_root && depth > 0 ? E_OK : x509_trust_check_crls(trust, cert, ca, serial);
}

static err_t record_chain(const struct x509_trust *trust, const STACK_OF(X509) * chain, struct x509_seen *out)
{
    const X509 *own = sk_X509_value(chain, 0);
    out->path.until_s = first_end_s(chain);
    out->path.host_in_subject = X509_get_ext_by_NID(own, NID_subject_alt_name, -1) < 0;
    x509_subject_read(&out->path.subject, own);
    for (int depth = 0; depth < sk_X509_num(chain); depth++) {
        err_t err = record_certificate(trust, chain, depth, out);
        if (err != E_OK)
            return err;
        if (X509_get_ext_by_NID(sk_X509_value(chain, depth), NID_name_constraints, -1) >= 0)
            out->path.host_in_subject = false;
    }
    x509_names_read(&out->path.names, own, out->path.host_in_subject);
    return E_OK;
}

static err_t check_path(const struct x509_trust *trust, X509 *cert, STACK_OF(X509) * shown, uint64_t now_s,
                        struct x509_seen *seen)
{
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    if (context == NULL || X509_STORE_CTX_init(context, trust->store, cert, shown) != 1) {
        X509_STORE_CTX_free(context);
        return E_NO_MEMORY;
    }
    X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(context);
    X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_PARTIAL_CHAIN);
    X509_VERIFY_PARAM_set_time(param, (time_t)now_s);
    X509_VERIFY_PARAM_set_depth(param, X509_CHAIN_MAX);
    X509_VERIFY_PARAM_set_auth_level(param, SECURITY_LEVEL);
    err_t err = E_OK;
    if (X509_verify_cert(context) != 1)
        err = reason_of(X509_STORE_CTX_get_error(context));
    else if (!all_are_cas(X509_STORE_CTX_get0_chain(context)) || !x509_may_sign(cert, true))
        err = E_CERT_USE;
    else
        err = record_chain(trust, X509_STORE_CTX_get0_chain(context), seen);
    X509_STORE_CTX_free(context);
    return err;
}

static bool has_identity(const X509 *cert, const struct x509_claim *claim, const struct identity *id)
{
    return id == NULL || x509_has(cert, id) || (claim->router_certificates && x509_has_host(cert, id));
}

static err_t check_router_rules(X509 *cert, const struct x509_claim *claim, struct x509_path *path)
{
    bool by_subject = !x509_has(cert, claim->id) || (claim->wanted != NULL && !x509_has(cert, claim->wanted));
    if (by_subject && !path->host_in_subject)
        return E_CERT_ID;
    path->router_only = by_subject || !x509_may_sign(cert, false);
    return path->router_only && !claim->router_certificates ? E_CERT_USE : E_OK;
}

/* The certificates of the claim; the one with its identity is *cert, or NULL. */
static err_t decode_all(const struct x509_claim *claim, STACK_OF(X509) * shown, X509 **cert)
{
    *cert = NULL;
    if (claim->count == 0 || claim->count > X509_CHAIN_MAX)
        return E_CERT;
    for (size_t i = 0; i < claim->count; i++) {
        X509 *one = x509_decode(claim->certs[i]);
        if (one == NULL)
            return E_CERT;
        if (sk_X509_push(shown, one) <= 0) {
            X509_free(one);
            return E_NO_MEMORY;
        }
        if (*cert == NULL && has_identity(one, claim, claim->id))
            *cert = one;
    }
    return E_OK;
}

err_t x509_verify(const struct x509_trust *trust, const struct x509_claim *claim, uint64_t now_s,
                  struct verify_key **out)
{
    struct x509_seen seen;
    return x509_verify_seen(trust, claim, now_s, out, &seen);
}

err_t x509_verify_seen(const struct x509_trust *trust, const struct x509_claim *claim, uint64_t now_s,
                       struct verify_key **out, struct x509_seen *seen)
{
    *out = NULL;
    *seen = (struct x509_seen){0};
    if (x509_trust_count(trust) == 0)
        return E_CERT_UNKNOWN_CA;
    STACK_OF(X509) *shown = sk_X509_new_null();
    X509 *cert = NULL;
    err_t err = shown == NULL ? E_NO_MEMORY : decode_all(claim, shown, &cert);
    if (err == E_OK && (cert == NULL || !has_identity(cert, claim, claim->wanted)))
        err = E_CERT_ID;
    if (err == E_OK)
        err = check_path(trust, cert, shown, now_s, seen);
    if (err == E_OK)
        err = check_router_rules(cert, claim, &seen->path);
    if (err == E_OK)
        err = verify_key_adopt(X509_get_pubkey(cert), out);
    sk_X509_pop_free(shown, X509_free);
    return provider_refused(err);
}

/* x509_trust.c - anchors and revocation lists, and who of a peer's certificates leads to one. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "proto/crypto/provider.h"
#include "proto/crypto/sign_key.h"
#include "proto/crypto/x509_parts.h"

enum { SECURITY_LEVEL = 2 }; /* of OpenSSL: 112 bits, so RSA from 2048, and no SHA-1 or MD5 */

err_t x509_trust_open(struct x509_trust **out)
{
    *out = calloc(1, sizeof(**out));
    if (*out == NULL)
        return E_NO_MEMORY;
    atomic_init(&(*out)->holders, 1);
    (*out)->store = X509_STORE_new();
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
    free(trust->revoked);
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
    else if ((trust->anchor_ids[trust->count] = x509_ca_id(cert)) == 0 ||
             hash_public_key(cert, trust->key_hashes[trust->count]) != E_OK)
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

err_t x509_trust_add_crl(struct x509_trust *trust, struct bytes der)
{
    X509_CRL *crl = x509_decode_crl(der);
    if (crl == NULL)
        return provider_refused(E_CERT);
    /* Two anchors may have one name: a CA that got a new key. */
    X509 *named = NULL;
    bool signed_by = false;
    for (size_t i = 0; i < trust->count && !signed_by; i++) {
        if (X509_NAME_cmp(X509_get_subject_name(trust->anchors[i]), X509_CRL_get_issuer(crl)) != 0)
            continue;
        named = trust->anchors[i];
        signed_by = X509_CRL_verify(crl, X509_get0_pubkey(named)) == 1;
    }
    err_t err = named != NULL && !signed_by ? E_BAD_SIGNATURE : E_OK;
    if (err == E_OK && (X509_CRL_get_ext_by_NID(crl, NID_delta_crl, -1) >= 0 ||
                        (named != NULL && (X509_get_key_usage(named) & KU_CRL_SIGN) == 0)))
        err = E_CERT_USE;
    if (err == E_OK && X509_STORE_add_crl(trust->store, crl) != 1)
        err = E_NO_MEMORY;
    if (err == E_OK)
        err = x509_note_revoked(trust, crl);
    X509_CRL_free(crl); /* the store holds it */
    trust->has_crl |= err == E_OK;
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

static err_t reason_of(int error)
{
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return E_CERT_EXPIRED;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return E_CERT_NOT_YET;
    case X509_V_ERR_CERT_REVOKED:
        return E_CERT_REVOKED;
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

/* A list is asked where there is one, and an old one says more than none. The anchor itself is our own
 * choice. */
static int on_verdict(int good, X509_STORE_CTX *context)
{
    if (good)
        return 1;
    switch (X509_STORE_CTX_get_error(context)) {
    case X509_V_ERR_UNABLE_TO_GET_CRL:
    case X509_V_ERR_CRL_HAS_EXPIRED:
    case X509_V_ERR_CRL_NOT_YET_VALID:
    case X509_V_ERR_DIFFERENT_CRL_SCOPE: /* an authority with several lists: this one is for others */
        return 1;
    case X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER:
    case X509_V_ERR_CRL_SIGNATURE_FAILURE:
        return X509_STORE_CTX_get_error_depth(context) == sk_X509_num(X509_STORE_CTX_get0_chain(context)) - 1;
    default:
        return 0;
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

/* A certificate may encode its issuer's name differently from the issuer's own certificate. A CRL index uses
 * the latter encoding. */
static uint64_t mark_at(const STACK_OF(X509) * chain, int depth)
{
    const X509 *cert = sk_X509_value(chain, depth);
    const X509_NAME *issuer = depth + 1 < sk_X509_num(chain)
                                  ? X509_get_subject_name(sk_X509_value(chain, depth + 1))
                                  : X509_get_issuer_name(cert);
    return x509_mark(issuer, X509_get0_serialNumber(cert));
}

/* Records the chain and checks it against CRL indexes, which OpenSSL does not see. */
static err_t record_chain(const struct x509_trust *trust, const STACK_OF(X509) * chain, struct x509_seen *out)
{
    out->path.until_s = first_end_s(chain);
    out->path.host_in_subject = X509_get_ext_by_NID(sk_X509_value(chain, 0), NID_subject_alt_name, -1) < 0;
    x509_subject_read(&out->path.subject, sk_X509_value(chain, 0));
    for (int depth = 0; depth < sk_X509_num(chain); depth++) {
        uint64_t mark = mark_at(chain, depth), id = x509_ca_id(sk_X509_value(chain, depth));
        if (mark == 0 || id == 0)
            return E_CRYPTO;
        if (depth > 0 && (X509_get_extension_flags(sk_X509_value(chain, depth)) & EXFLAG_SS) != 0 &&
            depth + 1 == sk_X509_num(chain))
            mark = 0; /* A root is withdrawn by removing the anchor, not by its own CRL. */
        if (x509_trust_revokes(trust, mark))
            return E_CERT_REVOKED;
        if (X509_get_ext_by_NID(sk_X509_value(chain, depth), NID_name_constraints, -1) >= 0)
            out->path.host_in_subject = false;
        if (depth == 0) {
            out->mark = mark;
        } else if (depth <= X509_CHAIN_MAX) {
            out->path.cas[depth - 1].mark = mark;
            out->path.cas[depth - 1].id = id;
        }
    }
    x509_names_read(&out->path.names, sk_X509_value(chain, 0), out->path.host_in_subject);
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
    unsigned long flags = X509_V_FLAG_PARTIAL_CHAIN;
    if (trust->has_crl)
        flags |= X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL;
    X509_VERIFY_PARAM_set_flags(param, flags);
    X509_VERIFY_PARAM_set_time(param, (time_t)now_s);
    X509_VERIFY_PARAM_set_depth(param, X509_CHAIN_MAX);
    X509_VERIFY_PARAM_set_auth_level(param, SECURITY_LEVEL);
    X509_STORE_CTX_set_verify_cb(context, on_verdict);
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

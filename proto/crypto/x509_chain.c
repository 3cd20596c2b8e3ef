/* x509_chain.c - builds and validates certification paths. A CA that has renewed its certificate or its key
 * has several paths, and OpenSSL tries only one. This file searches them, and OpenSSL validates each. */
#include <openssl/err.h>
#include <time.h>

#include "proto/crypto/provider.h"
#include "proto/crypto/x509_parts.h"

enum {
    SECURITY_LEVEL = 2,    /* of OpenSSL: 112 bits, so RSA from 2048, and no SHA-1 or MD5 */
    SEARCH_STEP_MAX = 128, /* issuers that one search tries */
};

struct search {
    const struct x509_trust *trust;
    STACK_OF(X509) * presented;
    uint64_t now_s;
    bool is_lenient; /* Dates and strength are ignored. */
    unsigned steps;
    struct x509_chain chain;
};

static bool is_root(X509 *cert)
{
    return (X509_get_extension_flags(cert) & EXFLAG_SS) != 0;
}

/* A path never returns to a CA's key (RFC 4158 2.4.2). */
static bool can_extend(const struct x509_chain *chain, const X509 *issuer)
{
    for (int i = 0; i < chain->length; i++)
        if (X509_subject_name_cmp(chain->certs[i], issuer) == 0 &&
            ASN1_STRING_cmp(X509_get0_pubkey_bitstr(chain->certs[i]), X509_get0_pubkey_bitstr(issuer)) == 0)
            return false;
    return chain->length < (int)ARRAY_LEN(chain->certs);
}

/* Chooses between the results of two paths. */
static err_t better(err_t first, err_t second)
{
    return first == E_CERT_UNKNOWN_CA || second == E_OK || second == E_CERT_REVOKED ? second : first;
}

/* ---- Above an anchor ---- */

/* Follows the configured issuers of the chain's last certificate. Returns E_OK if one way up is not revoked,
 * and E_CERT_UNKNOWN_CA if all of them are loops. */
/* NOLINTNEXTLINE(misc-no-recursion): can_extend bounds the depth. */
static err_t check_issuers(struct search *s, uint64_t pki)
{
    X509 *cert = s->chain.certs[s->chain.length - 1];
    bool has_issuer = false;
    err_t err = E_CERT_UNKNOWN_CA;
    if (is_root(cert))
        return E_OK; /* A root is withdrawn by removing the anchor, not by a CRL. */
    for (size_t i = 0; i < s->trust->ca_count && err != E_OK && s->steps < SEARCH_STEP_MAX; i++) {
        X509 *issuer = s->trust->cas[i].cert;
        if (!x509_has_issued(issuer, cert))
            continue;
        s->steps++;
        has_issuer = true;
        if (s->chain.length == 1)
            s->chain.anchor_issuer = issuer;
        if (x509_trust_lists(s->trust, pki, cert, issuer))
            return E_CERT_REVOKED;
        if (!can_extend(&s->chain, issuer))
            continue;
        s->chain.certs[s->chain.length++] = issuer;
        err = better(err, check_issuers(s, pki));
        s->chain.length--;
    }
    if (has_issuer)
        return err;
    return x509_trust_lists(s->trust, pki, cert, NULL) ? E_CERT_REVOKED : E_OK;
}

static bool is_revoked_anchor(const struct x509_trust *trust, X509 *anchor, uint64_t pki, X509 **issuer)
{
    struct search s = {.trust = trust, .chain = {.certs = {anchor}, .length = 1}};
    bool is_revoked = check_issuers(&s, pki) == E_CERT_REVOKED;
    *issuer = is_root(anchor) ? anchor : s.chain.anchor_issuer;
    return is_revoked;
}

bool x509_trust_revokes_anchor(const struct x509_trust *trust, struct bytes anchor)
{
    X509 *cert = x509_decode(anchor), *issuer = NULL;
    bool is_revoked =
        cert != NULL && is_revoked_anchor(trust, cert, x509_trust_pki(trust, x509_ca_id(cert)), &issuer);
    X509_free(cert);
    ERR_clear_error();
    return is_revoked;
}

/* ---- Validating one path ---- */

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

/* Makes OpenSSL build exactly the path that the search has chosen. */
static int is_next_on_path(X509_STORE_CTX *context, X509 *cert, X509 *issuer)
{
    const struct x509_chain *chain = X509_STORE_CTX_get_app_data(context);
    for (int i = 0; i + 1 < chain->length; i++)
        if (chain->certs[i] == cert)
            return chain->certs[i + 1] == issuer;
    return cert == issuer && is_root(cert);
}

static err_t validate_with_openssl(struct search *s)
{
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    STACK_OF(X509) *anchor = sk_X509_new_null(), *others = sk_X509_new_null();
    bool is_ready = store != NULL && context != NULL && anchor != NULL && others != NULL;
    err_t err = E_NO_MEMORY;
    for (int i = 0; i < s->chain.length && is_ready; i++)
        is_ready = sk_X509_push(i + 1 == s->chain.length ? anchor : others, s->chain.certs[i]) > 0;
    if (is_ready)
        X509_STORE_set_check_issued(store, is_next_on_path);
    if (is_ready && X509_STORE_CTX_init(context, store, s->chain.certs[0], others) == 1 &&
        X509_STORE_CTX_set_app_data(context, &s->chain) == 1) {
        X509_STORE_CTX_set0_trusted_stack(context, anchor);
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN);
        if (s->is_lenient) {
            X509_STORE_CTX_set_flags(context, X509_V_FLAG_NO_CHECK_TIME);
        } else {
            X509_STORE_CTX_set_time(context, 0, (time_t)s->now_s);
            X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), SECURITY_LEVEL);
        }
        err = X509_verify_cert(context) == 1 ? E_OK : reason_of(X509_STORE_CTX_get_error(context));
    }
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    sk_X509_free(anchor);
    sk_X509_free(others);
    return err;
}

static err_t validate(struct search *s, const struct x509_ca *anchor)
{
    struct x509_chain *chain = &s->chain;
    err_t err = validate_with_openssl(s);
    for (int i = 1; i < chain->length && err == E_OK; i++) {
        if (X509_check_ca(chain->certs[i]) != 1) /* OpenSSL accepts some CAs without basic constraints. */
            err = E_CERT_USE;
        else if (x509_trust_lists(s->trust, anchor->pki, chain->certs[i - 1], chain->certs[i]))
            err = E_CERT_REVOKED;
    }
    if (err != E_OK)
        return err;
    if (is_revoked_anchor(s->trust, anchor->cert, anchor->pki, &chain->anchor_issuer))
        return E_CERT_REVOKED;
    /* A peer that presents a root as its own certificate can be on that root's CRL. */
    bool is_listed =
        chain->length == 1 && x509_trust_lists(s->trust, anchor->pki, anchor->cert, chain->anchor_issuer);
    return is_listed ? E_CERT_REVOKED : E_OK;
}

/* ---- The search ---- */

/* Returns the n-th possible issuer, or NULL to skip it: anchors, then presented CAs, then the other
 * configured CAs. A root that is not an anchor leads nowhere. */
static X509 *candidate(const struct search *s, size_t n, size_t presented)
{
    const struct x509_ca *cas = s->trust->cas;
    if (n < s->trust->ca_count)
        return cas[n].is_anchor ? cas[n].cert : NULL;
    n -= s->trust->ca_count;
    if (n >= presented && cas[n - presented].is_anchor)
        return NULL;
    X509 *cert = n < presented ? sk_X509_value(s->presented, (int)n) : cas[n - presented].cert;
    return is_root(cert) ? NULL : cert;
}

/* NOLINTNEXTLINE(misc-no-recursion): can_extend bounds the depth. */
static err_t extend(struct search *s)
{
    X509 *cert = s->chain.certs[s->chain.length - 1];
    size_t presented = s->presented != NULL ? (size_t)sk_X509_num(s->presented) : 0;
    bool has_issuer = false;
    err_t err = E_CERT_UNKNOWN_CA;
    for (size_t i = 0; i < s->trust->ca_count; i++)
        if (s->trust->cas[i].is_anchor && X509_cmp(s->trust->cas[i].cert, cert) == 0)
            return validate(s, &s->trust->cas[i]);
    for (size_t n = 0; n < 2 * s->trust->ca_count + presented && s->steps < SEARCH_STEP_MAX; n++) {
        X509 *issuer = candidate(s, n, presented);
        if (issuer == NULL || !x509_may_have_issued(issuer, cert))
            continue;
        s->steps++;
        /* Without key identifiers, only the signature distinguishes two CAs of the same name. */
        bool has_ids = X509_get0_authority_key_id(cert) != NULL && X509_get0_subject_key_id(issuer) != NULL;
        if (!has_ids && !x509_has_issued(issuer, cert))
            continue;
        has_issuer = true;
        if (!can_extend(&s->chain, issuer))
            continue;
        s->chain.certs[s->chain.length++] = issuer;
        err = better(err, extend(s));
        if (err == E_OK)
            return E_OK;
        s->chain.length--;
    }
    if (!has_issuer && s->chain.orphan == NULL)
        s->chain.orphan = cert;
    return err;
}

err_t x509_chain_find(const struct x509_trust *trust, X509 *cert, STACK_OF(X509) * presented, uint64_t now_s,
                      struct x509_chain *out)
{
    struct search s = {trust, presented, now_s, .chain = {.certs = {cert}, .length = 1}};
    err_t err = extend(&s);
    *out = s.chain;
    return err;
}

bool x509_chain_exists(const struct x509_trust *trust, const struct x509_ca *ca)
{
    struct search s = {trust, .is_lenient = true, .chain = {.certs = {ca->cert}, .length = 1}};
    return ca->is_anchor || extend(&s) == E_OK;
}

bool x509_trust_reaches(const struct x509_trust *trust, uint64_t ca_id)
{
    bool reaches = false;
    for (size_t i = 0; i < trust->ca_count && !reaches; i++)
        reaches = trust->cas[i].id == ca_id && x509_chain_exists(trust, &trust->cas[i]);
    ERR_clear_error();
    return reaches;
}

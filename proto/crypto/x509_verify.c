/* x509_verify.c - verifies a peer's certificate, and records its certification path. */
#include <stdio.h>

#include "proto/crypto/provider.h"
#include "proto/crypto/sign_key.h"
#include "proto/crypto/x509_parts.h"

static err_t record_certificate(const struct x509_chain *chain, int depth, struct x509_seen *out)
{
    const X509 *cert = chain->certs[depth];
    bool is_anchor = depth + 1 == chain->length;
    const X509 *ca = is_anchor ? chain->anchor_issuer : chain->certs[depth + 1];
    struct x509_serial serial = x509_serial_of(cert, ca);
    uint64_t id = x509_ca_id(cert);
    if (serial.mark == 0 || id == 0)
        return E_CRYPTO;
    bool is_root = serial.issuer == id;
    /* A peer that presents an anchor is its own CA. */
    int slot = depth == 0 && is_anchor ? 0 : depth - 1;
    if (depth == 0)
        out->mark = serial.mark;
    if (slot >= 0) {
        out->path.cas[slot].mark = is_root ? 0 : serial.mark;
        out->path.cas[slot].id = id;
    }
    if (is_anchor && !is_root)
        out->path.anchor_issuer = serial.issuer;
    return E_OK;
}

struct x509_expiry x509_expiry_of(uint64_t not_before_s, uint64_t not_after_s)
{
    enum { WARN_S = 30 * 86400, WARN_FRACTION = 5 };
    uint64_t notice_s = not_after_s > not_before_s ? (not_after_s - not_before_s) / WARN_FRACTION : 0;
    return (struct x509_expiry){not_after_s, not_after_s - (notice_s < WARN_S ? notice_s : WARN_S)};
}

static void record_expiry(const struct x509_chain *chain, int depth, struct x509_path *path)
{
    const X509 *cert = chain->certs[depth];
    const struct x509_expiry expiry =
        x509_expiry_of(x509_time_s(X509_get0_notBefore(cert)), x509_time_s(X509_get0_notAfter(cert)));
    if (expiry.until_s < path->until_s)
        path->until_s = expiry.until_s;
    if (depth == 0) {
        path->own_expiry = expiry;
    } else if (depth < chain->length - 1 && (depth == 1 || expiry.warn_s < path->ca_expiry.warn_s)) {
        path->ca_expiry = expiry;
        path->expiring_ca = (uint8_t)(depth - 1);
    }
}

static err_t record_chain(const struct x509_chain *chain, struct x509_seen *out)
{
    const X509 *own = chain->certs[0];
    out->path.until_s = UINT64_MAX;
    out->path.host_in_subject = X509_get_ext_by_NID(own, NID_subject_alt_name, -1) < 0;
    x509_subject_read(&out->path.subject, own);
    for (int depth = 0; depth < chain->length; depth++) {
        err_t err = record_certificate(chain, depth, out);
        if (err != E_OK)
            return err;
        record_expiry(chain, depth, &out->path);
        if (X509_get_ext_by_NID(chain->certs[depth], NID_name_constraints, -1) >= 0)
            out->path.host_in_subject = false;
    }
    x509_names_read(&out->path.names, own, out->path.host_in_subject);
    return E_OK;
}

static err_t check_path(const struct x509_trust *trust, X509 *cert, STACK_OF(X509) * shown, uint64_t now_s,
                        struct x509_seen *seen, char *reason)
{
    struct x509_chain chain;
    char issuer[X509_TEXT_MAX];
    err_t err = x509_chain_find(trust, cert, shown, now_s, &chain);
    if (err == E_CERT_UNKNOWN_CA && reason != NULL && chain.orphan != NULL &&
        x509_name_text(X509_get_issuer_name(chain.orphan), issuer) == E_OK)
        snprintf(reason, X509_REASON_MAX, "%.46s; missing intermediate or root CA %.47s", err_text(err),
                 issuer);
    if (err != E_OK)
        return err;
    return x509_may_sign(cert, true) ? record_chain(&chain, seen) : E_CERT_USE;
}

static bool has_identity(const X509 *cert, const struct x509_claim *claim, const struct identity *id)
{
    return id == NULL || x509_has(cert, id) || (claim->router_certificates && x509_has_host(cert, id));
}

static err_t check_router_rules(X509 *cert, const struct x509_claim *claim, struct x509_path *path)
{
    bool by_subject = (claim->id != NULL && !x509_has(cert, claim->id)) ||
                      (claim->wanted != NULL && !x509_has(cert, claim->wanted));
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
        err = check_path(trust, cert, shown, now_s, seen, claim->reason);
    if (err == E_OK)
        err = check_router_rules(cert, claim, &seen->path);
    if (err == E_OK)
        err = verify_key_adopt(X509_get_pubkey(cert), out);
    sk_X509_pop_free(shown, X509_free);
    return provider_refused(err);
}

err_t x509_verify_own(const struct x509_trust *trust, const struct x509_own *own, uint64_t now_s,
                      uint64_t *until_s, char reason[X509_REASON_MAX])
{
    struct x509_claim claim = {.count = x509_own_count(own), .router_certificates = true, .reason = reason};
    struct verify_key *key = NULL;
    struct x509_seen seen;
    for (size_t i = 0; i < claim.count; i++)
        claim.certs[i] = x509_own_cert(own, i);
    reason[0] = '\0';
    err_t err = x509_verify_seen(trust, &claim, now_s, &key, &seen);
    if (until_s != NULL)
        *until_s = seen.path.until_s;
    verify_key_free(key);
    if (reason[0] == '\0')
        snprintf(reason, X509_REASON_MAX, "%s", err_text(err));
    return err;
}

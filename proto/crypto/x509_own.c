/* x509_own.c - our certificate, its key, and which identity it gives to whom. */
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/provider.h"
#include "proto/crypto/sign_key.h"
#include "proto/crypto/x509_parts.h"
#include "proto/wire/subject_text.h"

struct x509_own {
    atomic_uint holders;
    struct sign_key *key;
    X509 *cert; /* the first, decoded */
    size_t count;
    size_t len[X509_CHAIN_MAX];
    uint8_t der[X509_CHAIN_OCTETS_MAX]; /* one behind another */
};

/* One entry of subjectAltName as identity; of type 0 if it is none that an ID payload can have. */
static struct identity identity_of(const GENERAL_NAME *name)
{
    struct identity id = {0};
    int kind = 0;
    const ASN1_STRING *value = GENERAL_NAME_get0_value(name, &kind);
    if (kind != GEN_IPADD && kind != GEN_DNS && kind != GEN_EMAIL)
        return id;
    struct id_payload payload = {.data = {ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value)}};
    if (kind == GEN_IPADD)
        payload.type = payload.data.len == id_type_data_len(ID_IPV4_ADDR) ? ID_IPV4_ADDR : ID_IPV6_ADDR;
    else
        payload.type = kind == GEN_DNS ? ID_FQDN : ID_USER_FQDN;
    return identity_from_payload(&id, &payload) == E_OK ? id : (struct identity){0};
}

static bool subject_is(const X509 *cert, struct bytes wanted)
{
    struct bytes subject;
    return X509_NAME_get0_der(X509_get_subject_name(cert), &subject.data, &subject.len) == 1 &&
           bytes_equal(subject, wanted);
}

bool x509_has(const X509 *cert, const struct identity *id)
{
    struct bytes wanted = {id->data, id->len};
    if (id->type == ID_DER_ASN1_DN)
        return subject_is(cert, wanted);
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    bool found = false;
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
        struct identity one = identity_of(sk_GENERAL_NAME_value(names, i));
        struct bytes data = {one.data, one.len};
        bool is_text = one.type == ID_FQDN || one.type == ID_USER_FQDN;
        found = one.type != 0 && one.type == id->type &&
                (is_text ? name_equal(data, wanted) : bytes_equal(data, wanted));
    }
    GENERAL_NAMES_free(names);
    return found;
}

bool x509_has_host(const X509 *cert, const struct identity *id)
{
    struct bytes subject, host;
    return id->type == ID_FQDN &&
           X509_NAME_get0_der(X509_get_subject_name(cert), &subject.data, &subject.len) == 1 &&
           subject_host(subject, &host) && name_equal(host, (struct bytes){id->data, id->len});
}

static void add_name(struct x509_names *out, uint8_t type, struct bytes data)
{
    struct identity id;
    if (identity_from_payload(&id, &(struct id_payload){.type = type, .data = data}) == E_OK)
        x509_names_add(out, &id);
}

void x509_names_read(struct x509_names *out, const X509 *cert, bool host_in_subject)
{
    struct bytes subject, host;
    if (X509_NAME_get0_der(X509_get_subject_name(cert), &subject.data, &subject.len) == 1) {
        add_name(out, ID_DER_ASN1_DN, subject);
        if (host_in_subject && subject_host(subject, &host))
            add_name(out, ID_FQDN, host);
    }
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        struct identity id = identity_of(sk_GENERAL_NAME_value(names, i));
        x509_names_add(out, &id);
    }
    GENERAL_NAMES_free(names);
}

/* For IKE, for anything, or one of the older numbers for IPsec, which Windows and routers still write. */
static bool is_for_ike(const ASN1_OBJECT *use)
{
    static const uint8_t ike_intermediate[] = {0x2b, 0x06, 0x01, 0x05, 0x05, 0x08, 0x02, 0x02};
    switch (OBJ_obj2nid(use)) {
    case NID_anyExtendedKeyUsage:
    case NID_ipsec_IKE:
    case NID_ipsecEndSystem:
    case NID_ipsecTunnel:
    case NID_ipsecUser:
        return true;
    default:
        return bytes_equal((struct bytes){OBJ_get0_data(use), OBJ_length(use)}, BYTES_OF(ike_intermediate));
    }
}

bool x509_may_sign(X509 *cert, bool router_certificates)
{
    if ((X509_get_key_usage(cert) & (KU_DIGITAL_SIGNATURE | KU_NON_REPUDIATION)) == 0) /* all, if not said */
        return false;
    int critical = 0;
    EXTENDED_KEY_USAGE *uses = X509_get_ext_d2i(cert, NID_ext_key_usage, &critical, NULL);
    bool good = uses == NULL && critical == -1; /* it has none */
    for (int i = 0; i < sk_ASN1_OBJECT_num(uses) && !good; i++)
        good = is_for_ike(sk_ASN1_OBJECT_value(uses, i));
    if (uses != NULL && router_certificates)
        good = good || (~X509_get_extended_key_usage(cert) & (XKU_SSL_SERVER | XKU_SSL_CLIENT)) == 0;
    EXTENDED_KEY_USAGE_free(uses);
    return good;
}

static err_t keep_chain(struct x509_own *own, const struct bytes *chain, size_t count)
{
    size_t at = 0;
    if (count == 0)
        return E_CERT;
    for (size_t i = 0; i < count; i++) {
        if (i == X509_CHAIN_MAX || chain[i].len > sizeof(own->der) - at)
            return E_LIMIT;
        X509 *cert = x509_decode(chain[i]);
        if (cert == NULL)
            return E_CERT;
        if (i == 0)
            own->cert = cert;
        else
            X509_free(cert);
        memcpy(own->der + at, chain[i].data, chain[i].len);
        own->len[i] = chain[i].len;
        at += chain[i].len;
    }
    own->count = count;
    return E_OK;
}

err_t x509_own_open(const struct bytes *chain, size_t count, struct bytes pkcs8, struct x509_own **out)
{
    *out = NULL;
    struct x509_own *own = calloc(1, sizeof(*own));
    if (own == NULL)
        return E_NO_MEMORY;
    atomic_init(&own->holders, 1);
    err_t err = keep_chain(own, chain, count);
    if (err == E_OK)
        err = sign_key_open(pkcs8, &own->key);
    if (err == E_OK && X509_check_private_key(own->cert, own->key->pair.key) != 1)
        err = E_CERT_KEY;
    if (err == E_OK && !x509_may_sign(own->cert, true))
        err = E_CERT_USE;
    if (err != E_OK) {
        x509_own_free(own);
        return provider_refused(err);
    }
    *out = own;
    return E_OK;
}

struct x509_own *x509_own_hold(struct x509_own *own)
{
    if (own != NULL)
        atomic_fetch_add(&own->holders, 1);
    return own;
}

void x509_own_free(struct x509_own *own)
{
    if (own == NULL || atomic_fetch_sub(&own->holders, 1) != 1)
        return;
    sign_key_free(own->key);
    X509_free(own->cert);
    free(own);
}

size_t x509_own_count(const struct x509_own *own)
{
    return own->count;
}

struct bytes x509_own_cert(const struct x509_own *own, size_t n)
{
    size_t at = 0;
    for (size_t i = 0; i < n && i < own->count; i++)
        at += own->len[i];
    return n < own->count ? (struct bytes){own->der + at, own->len[n]} : (struct bytes){0};
}

const struct sign_key *x509_own_key(const struct x509_own *own)
{
    return own->key;
}

bool x509_own_is_for_ike(const struct x509_own *own)
{
    return x509_may_sign(own->cert, false);
}

bool x509_own_has(const struct x509_own *own, const struct identity *id)
{
    return x509_has(own->cert, id);
}

void x509_own_names(const struct x509_own *own, struct x509_names *out)
{
    *out = (struct x509_names){0};
    x509_names_read(out, own->cert, X509_get_ext_by_NID(own->cert, NID_subject_alt_name, -1) < 0);
}

const char *x509_own_problem(err_t err)
{
    return err == E_CERT_USE ? "extendedKeyUsage lacks ipsecIKE, or keyUsage lacks digitalSignature"
                             : err_text(err);
}

/* Names go before addresses: those change, and NAT changes them too (RFC 4945 3.1). */
static struct identity first_name(const X509 *cert)
{
    static const uint8_t order[] = {ID_FQDN, ID_USER_FQDN, ID_IPV4_ADDR, ID_IPV6_ADDR};
    struct identity id = {0};
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    for (size_t kind = 0; kind < sizeof(order) && id.type == 0; kind++) {
        for (int i = 0; i < sk_GENERAL_NAME_num(names) && id.type == 0; i++) {
            id = identity_of(sk_GENERAL_NAME_value(names, i));
            if (id.type != order[kind])
                id.type = 0;
        }
    }
    GENERAL_NAMES_free(names);
    return id;
}

err_t x509_own_identity(const struct x509_own *own, const struct identity *wanted, struct identity *out)
{
    struct id_payload subject = {.type = ID_DER_ASN1_DN};
    *out = *wanted;
    if (x509_has(own->cert, wanted))
        return E_OK;
    *out = first_name(own->cert);
    if (out->type != 0)
        return E_OK;
    bool good =
        X509_NAME_get0_der(X509_get_subject_name(own->cert), &subject.data.data, &subject.data.len) == 1 &&
        X509_NAME_entry_count(X509_get_subject_name(own->cert)) > 0 &&
        identity_from_payload(out, &subject) == E_OK;
    return good ? E_OK : provider_refused(E_CERT_ID);
}

/* pki.c - the certificates of all runs. They are made once, before the seeds' processes are forked. */
#include <openssl/pem.h>

#include "tests/lib/pki.h"
#include "tests/sim/product/revocation/world.h"

enum {
    CERTIFICATES = SITES * CERTIFICATES_PER_SITE,
    SHORT_LIVED = 3,
    SHORT_LIFE_S = 150,
    FIRST_OF_SECOND_CA = 6
};

static struct pki_cert authorities[CAS], members[CERTIFICATES];
static struct x509_own *member_owns[CERTIFICATES], *server_owns[SIM_SERVER_MAX];
static struct x509_trust *server_trust;
static struct {
    struct bytes der;
    X509 *x509;
} decoded[CERTIFICATES + CAS + SIM_SERVER_MAX + 1];
static size_t decoded_count;

/* A site's certificates have its name, its address, or both, in turn. */
struct credential pki_credential(int site, unsigned number)
{
    const unsigned shapes[] = {1U << (SITES + site), 1U << site, 1U << (SITES + site) | 1U << site};
    return (struct credential){.site = site,
                               .identities = shapes[number % 3],
                               .presented = number % 3 == 0 || number == 5 ? SITES + site : site,
                               .certificate = site * CERTIFICATES_PER_SITE + (int)number,
                               .ca = number >= FIRST_OF_SECOND_CA,
                               .expires_ms = number == SHORT_LIVED + (unsigned)site % 2 ? SHORT_LIFE_S * 1000
                                                                                        : UINT32_MAX};
}

/* Replaces OpenSSL's function, to decode each certificate of this file only once. Decoding would take a fifth of the
 * time of all runs. */
X509 *d2i_X509(X509 **reuse, const unsigned char **der, long len)
{
    for (size_t i = 0; i < decoded_count && reuse == NULL; i++) {
        if (bytes_equal(decoded[i].der, (struct bytes){*der, (size_t)len}) &&
            X509_up_ref(decoded[i].x509) == 1) {
            *der += len;
            return decoded[i].x509;
        }
    }
    return (X509 *)ASN1_item_d2i((ASN1_VALUE **)reuse, der, len, ASN1_ITEM_rptr(X509));
}

static long from_pki_now_s(uint64_t sim_ms)
{
    return (long)((sim_epoch_ms + sim_ms) / 1000) - PKI_NOW_S;
}

static void issue(struct pki_cert *out, const struct pki_cert *issuer, const char *subject, const char *names,
                  uint64_t expires_ms)
{
    pki_make(out, issuer,
             &(struct pki_plan){.subject = subject,
                                .key = "P-256",
                                .names = names,
                                .constraints = issuer == NULL ? "critical,CA:TRUE" : NULL,
                                .usage = issuer == NULL ? "critical,keyCertSign,cRLSign"
                                                        : "critical,digitalSignature",
                                .from_s = from_pki_now_s(0) - PKI_DAY_S,
                                .until_s = from_pki_now_s(expires_ms)});
    const uint8_t *der = out->der;
    decoded[decoded_count].der = (struct bytes){sim_copy(pki_der(out)), out->len};
    decoded[decoded_count].x509 = d2i_X509(NULL, &der, (long)out->len);
    decoded_count++;
}

void pki_open(void)
{
    char names[2 * NAME_TEXT_MAX + 16], address[NAME_TEXT_MAX], name[NAME_TEXT_MAX];
    struct pki_cert server_ca, server;
    issue(&server_ca, NULL, "servers", NULL, UINT32_MAX);
    server_trust = pki_trust(&server_ca);
    for (int i = 0; i < SIM_SERVER_MAX; i++) {
        snprintf(names, sizeof(names), "IP:10.1.11.%d", 2 + i);
        issue(&server, &server_ca, "server", names, UINT32_MAX);
        server_owns[i] = pki_own(&server, NULL);
        pki_close(&server);
    }
    pki_close(&server_ca);
    for (int ca = 0; ca < CAS; ca++)
        issue(&authorities[ca], NULL, ca == 0 ? "first CA" : "second CA", NULL, UINT32_MAX);
    for (int i = 0; i < CERTIFICATES; i++) {
        struct credential c = pki_credential(i / CERTIFICATES_PER_SITE, (unsigned)i % CERTIFICATES_PER_SITE);
        identity_text(c.site, address);
        identity_text(SITES + c.site, name);
        if (c.identities == 1U << c.presented)
            snprintf(names, sizeof(names), "%s:%s", c.presented < SITES ? "IP" : "DNS",
                     c.presented < SITES ? address : name);
        else
            snprintf(names, sizeof(names), "DNS:%s,IP:%s", name, address);
        issue(&members[i], &authorities[c.ca], "router", names, c.expires_ms);
        member_owns[i] = pki_own(&members[i], NULL);
    }
}

struct x509_own *pki_member(int certificate)
{
    return member_owns[certificate];
}

struct x509_own *pki_server(int index)
{
    return server_owns[index];
}

struct x509_trust *pki_server_trust(void)
{
    return server_trust;
}

static json_t *take_text(BIO *bio)
{
    char *text = NULL;
    long len = BIO_get_mem_data(bio, &text);
    json_t *json = json_stringn(text, (size_t)len);
    BIO_free(bio);
    return json;
}

/* A CA only adds to its CRL, so the number of entries serves as the CRL number. */
static json_t *crl_text(const struct pki_cert *issuer, uint64_t revoked)
{
    X509_CRL *crl = X509_CRL_new();
    BIO *bio = BIO_new(BIO_s_mem());
    ASN1_INTEGER *number = ASN1_INTEGER_new();
    ASN1_TIME *from = ASN1_TIME_set(NULL, PKI_NOW_S + from_pki_now_s(0) - PKI_DAY_S);
    ASN1_TIME *until = ASN1_TIME_set(NULL, PKI_NOW_S + from_pki_now_s(0) + PKI_DAY_S);
    pki_need(X509_CRL_set_version(crl, 1) && X509_CRL_set1_lastUpdate(crl, from) &&
             X509_CRL_set1_nextUpdate(crl, until) &&
             X509_CRL_set_issuer_name(crl, X509_get_subject_name(issuer->x509)) &&
             ASN1_INTEGER_set(number, __builtin_popcountll(revoked)) &&
             X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, 0, 0));
    for (int i = 0; i < CERTIFICATES; i++) {
        if ((revoked >> i & 1) == 0)
            continue;
        X509_REVOKED *entry = X509_REVOKED_new();
        pki_need(X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(members[i].x509)) &&
                 X509_REVOKED_set_revocationDate(entry, from) && X509_CRL_add0_revoked(crl, entry));
    }
    pki_need(X509_CRL_sign(crl, issuer->key, EVP_sha256()) > 0 && PEM_write_bio_X509_CRL(bio, crl));
    ASN1_INTEGER_free(number);
    ASN1_TIME_free(from);
    ASN1_TIME_free(until);
    X509_CRL_free(crl);
    return take_text(bio);
}

json_t *pki_anchor(int ca, uint64_t revoked)
{
    /* Signing the same CRL twice would give two CRLs with one number. */
    static json_t *crls[CAS][CERTIFICATES + 1];
    json_t **crl = &crls[ca][__builtin_popcountll(revoked)];
    BIO *bio = BIO_new(BIO_s_mem());
    pki_need(PEM_write_bio_X509(bio, authorities[ca].x509));
    if (revoked != 0 && *crl == NULL)
        *crl = crl_text(&authorities[ca], revoked);
    return json_pack("{s:o, s:O*}", "certificate", take_text(bio), "crl", *crl);
}

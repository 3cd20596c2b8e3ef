/* pki.c - the certificates of all runs. They are made once, before the seeds' processes are forked.
 *
 * In the flat hierarchy, two unrelated roots have the same name. In the two-tier one, the roots differ and
 * their issuing CAs have the same name; the first of these has an old and a new key. Serial numbers are unique
 * only within a CA, so each namesake's CRL also lists the numbers that the other one's routers have. */
#include <openssl/pem.h>

#include "tests/lib/pki.h"
#include "tests/sim/product/revocation/world.h"

enum {
    SHORT_LIVED = 3,
    SHORT_LIFE_S = 150,
    CERTIFICATES_PER_KEY = 3, /* of one site, from each key of an issuing CA */
    ISSUED = CA_NAMESAKE + 1,
    DECODED_MAX = 192,
};

static struct hierarchy {
    struct pki_cert roots[CAS], issued[ISSUED];
    struct x509_own *owns[CERTIFICATES];
} hierarchies[2], *hierarchy;
static struct pki_layout layout;
static struct pki_cert server_ca;
static struct x509_own *server_owns[SIM_SERVER_MAX];
static struct x509_trust *server_trust;
static struct {
    struct bytes der;
    X509 *x509;
} decoded[DECODED_MAX];
static size_t decoded_count;

void pki_select(struct pki_layout selected)
{
    layout = selected;
    hierarchy = &hierarchies[layout.two_tier];
}

static int intermediate_of(int certificate)
{
    return CA_OLD_KEY + certificate % CERTIFICATES_PER_SITE % FIRST_REISSUED / CERTIFICATES_PER_KEY;
}

unsigned pki_short_lived(int site)
{
    return SHORT_LIVED + (unsigned)site % 2;
}

/* A site's certificates have its name, its address, or both, in turn. */
struct credential pki_credential(int site, unsigned number)
{
    const unsigned shapes[] = {1U << (SITES + site), 1U << site, 1U << (SITES + site) | 1U << site};
    int certificate = site * CERTIFICATES_PER_SITE + (int)number;
    uint64_t intermediate = layout.two_tier ? CA_BIT(intermediate_of(certificate)) : 0;
    return (struct credential){.site = site,
                               .identities = shapes[number % 3],
                               .presented = number % 3 == 0 || number == 5 ? SITES + site : site,
                               .certificate = certificate,
                               .path = CA_BIT(certificate) | intermediate,
                               .ca = intermediate_of(certificate) == CA_NAMESAKE,
                               .expires_ms =
                                   number == pki_short_lived(site) ? SHORT_LIFE_S * 1000 : UINT32_MAX};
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

/* A certificate without names is a CA's. */
static void issue(struct pki_cert *out, const struct pki_cert *issuer, const char *subject, const char *names,
                  uint64_t expires_ms)
{
    const struct pki_cert *signer = issuer != NULL ? issuer : out;
    pki_need(out != NULL);
    pki_make(out, issuer,
             &(struct pki_plan){.subject = subject,
                                .key = "P-256",
                                .names = names,
                                .constraints = names == NULL ? "critical,CA:TRUE" : NULL,
                                .usage = names == NULL ? "critical,keyCertSign,cRLSign"
                                                       : "critical,digitalSignature",
                                .from_s = from_pki_now_s(0) - PKI_DAY_S,
                                .until_s = from_pki_now_s(expires_ms)});
    pki_extend(out->x509, signer->x509, NID_subject_key_identifier, "hash");
    pki_extend(out->x509, signer->x509, NID_authority_key_identifier, "keyid:always");
    pki_need(X509_sign(out->x509, signer->key, EVP_sha256()) > 0 && decoded_count < DECODED_MAX);
    pki_encode(out);
    const uint8_t *der = out->der;
    decoded[decoded_count].der = (struct bytes){sim_copy(pki_der(out)), out->len};
    decoded[decoded_count].x509 = d2i_X509(NULL, &der, (long)out->len);
    decoded_count++;
}

struct x509_own *pki_issue_server(int index, uint64_t expires_ms)
{
    char names[NAME_TEXT_MAX];
    struct pki_cert server;
    snprintf(names, sizeof(names), "IP:10.1.11.%d", 2 + index);
    issue(&server, &server_ca, "server", names, expires_ms);
    struct x509_own *own = pki_own(&server, NULL);
    pki_close(&server);
    return own;
}

static void issue_member(int i)
{
    char names[2 * NAME_TEXT_MAX + 16], address[NAME_TEXT_MAX], name[NAME_TEXT_MAX];
    struct credential c = pki_credential(i / CERTIFICATES_PER_SITE, (unsigned)i % CERTIFICATES_PER_SITE);
    const struct pki_cert *intermediate = layout.two_tier ? &hierarchy->issued[intermediate_of(i)] : NULL;
    identity_text(c.site, address);
    identity_text(SITES + c.site, name);
    if (c.identities == 1U << c.presented)
        snprintf(names, sizeof(names), "%s:%s", c.presented < SITES ? "IP" : "DNS",
                 c.presented < SITES ? address : name);
    else
        snprintf(names, sizeof(names), "DNS:%s,IP:%s", name, address);
    issue(&hierarchy->issued[i], intermediate != NULL ? intermediate : &hierarchy->roots[c.ca], "router",
          names, c.expires_ms);
    hierarchy->owns[i] = pki_own(&hierarchy->issued[i], intermediate);
}

static void issue_hierarchy(bool two_tier)
{
    pki_select((struct pki_layout){.two_tier = two_tier});
    for (int ca = 0; ca < CAS; ca++)
        issue(&hierarchy->roots[ca], NULL, two_tier && ca == 1 ? "other root" : "root", NULL, UINT32_MAX);
    for (int i = CA_OLD_KEY; i < ISSUED && two_tier; i++)
        issue(&hierarchy->issued[i], &hierarchy->roots[i == CA_NAMESAKE], "issuing CA", NULL, UINT32_MAX);
    for (int i = 0; i < CERTIFICATES; i++)
        issue_member(i);
}

void pki_open(void)
{
    issue(&server_ca, NULL, "servers", NULL, UINT32_MAX);
    server_trust = pki_trust(&server_ca);
    for (int i = 0; i < SIM_SERVER_MAX; i++)
        server_owns[i] = pki_issue_server(i, UINT32_MAX);
    issue_hierarchy(false);
    issue_hierarchy(true);
}

/* If the servers have the intermediate CAs, every second router sends only its own certificate. */
struct x509_own *pki_member(int certificate)
{
    if (layout.two_tier && layout.complete && certificate % 2 == 0)
        return pki_own(&hierarchy->issued[certificate], NULL);
    return hierarchy->owns[certificate];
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
    json_t *json = len > 0 ? json_stringn(text, (size_t)len) : NULL;
    BIO_free(bio);
    return json;
}

/* A CA only adds to its state, so the number of bits serves as the CRL number. */
static X509_CRL *sign_crl(const struct pki_cert *issuer, uint64_t state)
{
    X509V3_CTX context;
    X509_CRL *crl = X509_CRL_new();
    int count = __builtin_popcountll(state);
    ASN1_INTEGER *number = ASN1_INTEGER_new();
    ASN1_TIME *from = ASN1_TIME_set(NULL, PKI_NOW_S + from_pki_now_s(0) - PKI_DAY_S + count);
    ASN1_TIME *until = ASN1_TIME_set(NULL, PKI_NOW_S + from_pki_now_s(0) + PKI_DAY_S);
    X509V3_set_ctx(&context, issuer->x509, NULL, NULL, crl, 0);
    X509_EXTENSION *key_id =
        X509V3_EXT_conf_nid(NULL, &context, NID_authority_key_identifier, "keyid:always");
    pki_need(X509_CRL_set_version(crl, 1) && X509_CRL_set1_lastUpdate(crl, from) &&
             X509_CRL_set1_nextUpdate(crl, until) &&
             X509_CRL_set_issuer_name(crl, X509_get_subject_name(issuer->x509)) &&
             ASN1_INTEGER_set(number, 1 + count) && X509_CRL_add_ext(crl, key_id, -1) &&
             X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, 0, 0));
    for (int i = 0; i < ISSUED; i++) {
        if ((state & CA_BIT(i)) == 0)
            continue;
        X509_REVOKED *entry = X509_REVOKED_new();
        pki_need(X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(hierarchy->issued[i].x509)) &&
                 X509_REVOKED_set_revocationDate(entry, from) && X509_CRL_add0_revoked(crl, entry));
    }
    pki_need(X509_CRL_sign(crl, issuer->key, EVP_sha256()) > 0);
    X509_EXTENSION_free(key_id);
    ASN1_INTEGER_free(number);
    ASN1_TIME_free(from);
    ASN1_TIME_free(until);
    return crl;
}

static void write_crl(BIO *out, int ca, const struct pki_cert *issuer, uint64_t state)
{
    /* Signing the same CRL twice would give two CRLs with one number. */
    static X509_CRL *crls[CAS][2][CA_RENEWED + 2];
    X509_CRL **crl = &crls[ca][issuer == &hierarchy->roots[ca]][__builtin_popcountll(state)];
    if (state == 0 && !layout.complete)
        return;
    if (*crl == NULL)
        *crl = sign_crl(issuer, state);
    pki_need(PEM_write_bio_X509_CRL(out, *crl));
}

static uint64_t routers_of(int ca)
{
    uint64_t routers = 0;
    for (int i = 0; i < CERTIFICATES; i++)
        routers |= (intermediate_of(i) == CA_NAMESAKE) == ca ? CA_BIT(i) : 0;
    return routers;
}

bool pki_lacks_crl(const struct credential *c, uint64_t revoked)
{
    uint64_t by_root = revoked & (CA_BIT(ISSUED) - CA_BIT(CA_OLD_KEY));
    if ((c->path & CA_BIT(CA_NEW_KEY)) != 0 && (revoked & CA_BIT(CA_RENEWED)) == 0)
        return true;
    return !layout.complete && (revoked == by_root || (layout.two_tier && by_root == 0));
}

json_t *pki_anchor(int ca, uint64_t revoked)
{
    BIO *certificates = BIO_new(BIO_s_mem()), *crls = BIO_new(BIO_s_mem());
    const struct pki_cert *root = &hierarchy->roots[ca], *issued = hierarchy->issued;
    uint64_t by_root = revoked & (CA_BIT(ISSUED) - CA_BIT(CA_OLD_KEY));
    uint64_t by_issuer = revoked != by_root ? (revoked & ~by_root) | routers_of(1 - ca) : 0;
    pki_need(PEM_write_bio_X509(certificates, root->x509));
    write_crl(crls, ca, root, layout.two_tier ? by_root : by_issuer);
    if (layout.two_tier && (layout.complete || by_issuer != 0)) {
        int signer = ca == 1 ? CA_NAMESAKE : (revoked & CA_BIT(CA_RENEWED)) != 0 ? CA_NEW_KEY : CA_OLD_KEY;
        for (int i = CA_OLD_KEY; i < ISSUED; i++)
            pki_need((i == CA_NAMESAKE) != ca || PEM_write_bio_X509(certificates, issued[i].x509));
        write_crl(crls, ca, &issued[signer], by_issuer);
    }
    return json_pack("{s:o, s:o*}", "certificate", take_text(certificates), "crl", take_text(crls));
}

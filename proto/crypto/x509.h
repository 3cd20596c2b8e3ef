/* x509.h - certificates in phase 1 (RFC 4945, RFC 5280): trust anchors with their revocation lists, the chain
 * that a peer shows, and our own. Servers and members share one validation; the time is the caller's. Trust and own
 * certificate are filled once, then only read, by any number of threads; they are counted, so that a job
 * keeps the ones it began with while others take their place. */
#ifndef PROTO_CRYPTO_X509_H
#define PROTO_CRYPTO_X509_H

#include "proto/crypto/sign.h"
#include "proto/crypto/x509_names.h"
#include "proto/crypto/x509_subject.h"
#include "proto/wire/id_payload.h"

enum {
    X509_CHAIN_MAX = 4,   /* certificates that one end shows: its own and those between it and an anchor */
    X509_CERT_MAX = 4096, /* octets of DER */
    X509_CHAIN_OCTETS_MAX = 8192, /* of ours together: they fit a message of phase 1 */
    X509_ANCHOR_MAX = 16,         /* in one trust */
    X509_FILE_CA_MAX = 32,        /* an anchor and the CA certificates that are configured with it */
    X509_REASON_MAX = 128,        /* bytes with NUL of the reason why a certificate is rejected */
    X509_CRL_MAX = 24 << 20,      /* bytes of a CRL, or of a file that may contain CRLs */
    X509_PEM_MAX = 262144,        /* bytes of any other file */
    X509_TEXT_MAX = 256,          /* bytes with NUL of a name; longer ones are cut */
    X509_SERIAL_MAX = 41,         /* bytes with NUL: 20 octets in hex (RFC 5280 4.1.2.2) */
    X509_PRINT_LEN = 32,          /* octets of a fingerprint, SHA-256 */
};

struct x509_trust;
struct x509_own;

/* Empty: nobody is trusted. */
err_t x509_trust_open(struct x509_trust **out);
/* One more anchor, a CA certificate as DER; it need not be self-signed. One that is there already counts
 * once. E_CERT: damaged or too long. E_CERT_USE: not a CA. E_FULL. */
err_t x509_trust_add(struct x509_trust *trust, struct bytes cert);
/* The same for an anchor from the file with this number, which is not 0. */
err_t x509_trust_add_from(struct x509_trust *trust, struct bytes cert, size_t file);
/* Adds an anchor with its chain: concatenated DER certificates of its intermediate CAs and of its other keys.
 * They complete paths, but no path ends at them. After an error, the anchor is not trusted. */
err_t x509_trust_add_chain(struct x509_trust *trust, struct bytes anchor, struct bytes chain);
/* Lists the anchor and then the certificates of its chain. Returns their number. */
size_t x509_chain_split(struct bytes anchor, struct bytes chain, struct bytes out[X509_FILE_CA_MAX]);

/* Identifies the PKI of a configured CA, given as x509_path.cas[].id; 0 if the CA is not configured. Two CA
 * certificates belong to one PKI if they have the same name and key, if one signed the other, if one is in
 * the other's chain, or if they are in one file and have the same subject and issuer. Within a PKI, a name
 * identifies a CA, so its CRL applies whichever of its keys signed it (RFC 5280 6.3.3 f). */
uint64_t x509_trust_pki(const struct x509_trust *trust, uint64_t ca_id);
/* Whether a configured certificate of that CA has a path to an anchor. Dates and strength are ignored. */
bool x509_trust_reaches(const struct x509_trust *trust, uint64_t ca_id);
/* Whether a CRL revokes this anchor, which is then an intermediate CA, or the configured CAs above it. */
bool x509_trust_revokes_anchor(const struct x509_trust *trust, struct bytes anchor);

/* Adds a DER CRL, after all CAs. It remains in force after its nextUpdate, and a CA needs no CRL. If its
 * signer is not configured, it applies to the certificates of that key or, if the store has only one PKI, of
 * that name. E_CERT: malformed or too long. E_BAD_SIGNATURE: it has a configured CA's name, is not signed by
 * that CA and names no other key. E_CERT_USE: as for crl_index_add. */
err_t x509_trust_add_crl(struct x509_trust *trust, struct bytes crl);
/* Whether the signer of the CRL that was added last is not configured, or shares its name with a CA of
 * another PKI. issuer then receives that name. */
bool x509_trust_crl_is_ambiguous(const struct x509_trust *trust, char issuer[X509_TEXT_MAX]);
size_t x509_trust_count(const struct x509_trust *trust); /* anchors; 0 for NULL */
/* The name of the n-th anchor as DER, for a CERTREQ payload; borrows trust. */
struct bytes x509_trust_name(const struct x509_trust *trust, size_t n);
/* The SHA-1 hash of the n-th anchor's SubjectPublicKeyInfo, for a CERTREQ payload of IKEv2; borrows trust. */
struct bytes x509_trust_key_hash(const struct x509_trust *trust, size_t n);
struct x509_trust *
x509_trust_hold(struct x509_trust *trust);      /* one more owner, on any thread; NULL is fine */
void x509_trust_free(struct x509_trust *trust); /* one owner less; NULL is fine */

/* What a peer says of itself. */
struct x509_claim {
    struct bytes
        certs[X509_CHAIN_MAX]; /* DER, in any order, also ones that do not matter (RFC 4945 3.3.10) */
    size_t count;
    const struct identity *id;     /* of its ID payload; NULL: the first certificate is its own */
    const struct identity *wanted; /* must stand in the certificate as well; NULL: any peer will do */
    bool router_certificates;      /* Also accept the certificates that x509_path.router_only describes. */
    char *reason; /* NULL, or X509_REASON_MAX bytes: names the missing CA after E_CERT_UNKNOWN_CA */
};
/* Finds the certificate with the identity (address, FQDN, USER_FQDN: in subjectAltName; DER_ASN1_DN: the
 * subject, of at most ID_DATA_MAX octets) and checks its path to an anchor as of now_s, seconds since 1970.
 * *out: its key, to be freed. E_CERT (damaged, or none), E_CERT_ID, E_CERT_UNKNOWN_CA, E_CERT_EXPIRED,
 * E_CERT_NOT_YET, E_CERT_REVOKED, E_CERT_WEAK (SHA-1 or MD5 signature, RSA below 2048 bits), E_CERT_USE (key
 * usage, CA flag, path length, a critical extension that we do not know), E_BAD_KEY (not RSA, P-256 or
 * P-384). */
err_t x509_verify(const struct x509_trust *trust, const struct x509_claim *claim, uint64_t now_s,
                  struct verify_key **out);
struct x509_expiry {
    uint64_t until_s; /* 0: unknown */
    uint64_t warn_s;
};
/* The warning starts 30 days before the expiry, but not before the last fifth of the certificate's lifetime.
 * A short-lived certificate that is renewed on time therefore causes none. */
struct x509_expiry x509_expiry_of(uint64_t not_before_s, uint64_t not_after_s);

/* What is needed to tell later whether a verified certification path is still trusted. Zeroed if unknown. */
struct x509_path {
    uint64_t until_s; /* when the first certificate of the path expires */
    struct {
        uint64_t mark; /* of the CA certificate, as in x509_seen; 0 for a root */
        uint64_t id;   /* digest of the CA's name and key, which survives renewal; 0: the path has ended */
    } cas[X509_CHAIN_MAX]; /* from the issuing CA upwards; at least one was a trust anchor */
    /* Of the peer's own certificate, and of the CA below the anchor whose warning starts first. */
    struct x509_expiry own_expiry, ca_expiry;
    struct x509_subject subject;
    uint8_t expiring_ca;  /* the position of that CA in cas */
    bool host_in_subject; /* There is no subjectAltName, and no name constraint that the subject could evade. */
    bool router_only;     /* It passed only by a host name in its subject, or by serverAuth plus clientAuth. */
    uint64_t anchor_issuer; /* id of another anchor that signed the last CA, if that is no root; or 0 */
    struct x509_names names; /* Last, so that x509_path_clone can omit its unused bytes. */
};
/* A clone has only x509_path_size bytes, so never copy a path by assignment. The caller frees
 * the clone, which is NULL if memory is exhausted. */
struct x509_path *x509_path_clone(const struct x509_path *path);
size_t x509_path_size(const struct x509_path *path);

/* Identifies a certificate to a CRL. The mark alone is ambiguous if two CAs have the same name. */
struct x509_serial {
    uint64_t mark;
    uint64_t issuer; /* as x509_path.cas[].id; 0: unknown, so any CA of that name may be the issuer */
};
enum { X509_PATH_SERIAL_MAX = X509_CHAIN_MAX + 1 };
/* Lists the certificate and those of its CAs that a CRL can revoke. Returns their number. path may be NULL. */
size_t x509_path_serials(uint64_t mark, const struct x509_path *path,
                         struct x509_serial out[X509_PATH_SERIAL_MAX]);
/* Whether both may be the same certificate. A mark of 0 matches nothing. */
bool x509_serial_matches(struct x509_serial a, struct x509_serial b);

/* What is kept of a certificate that was good. */
struct x509_seen {
    uint64_t mark; /* by what it is known again: a digest of its issuer and serial number, never 0 */
    struct x509_path path;
};
size_t x509_seen_size(const struct x509_seen *seen); /* without the unused bytes at its end */
/* The same as x509_verify, and tells that. */
err_t x509_verify_seen(const struct x509_trust *trust, const struct x509_claim *claim, uint64_t now_s,
                       struct verify_key **out, struct x509_seen *seen);
/* The x509_path.cas[].id of a CA certificate; 0 if it cannot be parsed. */
uint64_t x509_ca_id_of(struct bytes der);

/* Our chain as DER, the end's own certificate first, and its key as PKCS#8 DER. E_CERT, E_LIMIT (more or
 * longer than a message holds), E_BAD_KEY (not RSA of 2048 to 4096 bits, P-256 or P-384), E_CERT_KEY (the key
 * of another certificate), E_CERT_USE (it may not sign). */
err_t x509_own_open(const struct bytes *chain, size_t count, struct bytes pkcs8,
                    struct x509_own **out);
struct x509_own *x509_own_hold(struct x509_own *own);
void x509_own_free(struct x509_own *own); /* the last one wipes the key */
size_t x509_own_count(const struct x509_own *own);
struct bytes x509_own_cert(const struct x509_own *own, size_t n); /* borrows own */
const struct sign_key *x509_own_key(const struct x509_own *own);
/* The tests of x509_verify for usage and identity, as a peer without router_certificates makes them. */
bool x509_own_is_for_ike(const struct x509_own *own);
bool x509_own_has(const struct x509_own *own, const struct identity *id);
void x509_own_names(const struct x509_own *own, struct x509_names *out);
const char *x509_own_problem(err_t err); /* explains an error of x509_own_open */
/* Validates our chain as a peer with this trust store would. Errors are those of x509_verify.
 * until_s, unless it is NULL, receives x509_path.until_s. */
err_t x509_verify_own(const struct x509_trust *trust, const struct x509_own *own, uint64_t now_s,
                      uint64_t *until_s, char reason[X509_REASON_MAX]);
/* Who we are by our certificate: 'wanted' if it stands there, else the first FQDN, USER_FQDN or address, else
 * the subject. E_CERT_ID: none of them, or longer than an identity. */
err_t x509_own_identity(const struct x509_own *own, const struct identity *wanted,
                        struct identity *out);

/* What an operator wants to know of a certificate. Times are seconds since 1970, 0 for anything before. */
struct x509_facts {
    char subject[X509_TEXT_MAX]; /* RFC 4514, printable */
    char issuer[X509_TEXT_MAX];
    char serial[X509_SERIAL_MAX]; /* hex */
    uint64_t not_before_s;
    uint64_t not_after_s;
    bool is_ca;
    uint8_t fingerprint[X509_PRINT_LEN];
};
err_t x509_look(struct bytes cert, struct x509_facts *out); /* E_CERT */
/* Two certificates of one authority, before and behind its renewal: what the old one signed is good under the new one only with the same key
 * and name. False also if that cannot be told. */
bool x509_other_authority(struct bytes old, struct bytes renewed);

struct x509_crl_facts {
    char issuer[X509_TEXT_MAX];
    uint64_t this_update_s;
    uint64_t next_update_s; /* 0: it names none */
    size_t revoked;
};
/* E_CERT (either is damaged), E_BAD_SIGNATURE (not of this CA). */
err_t x509_crl_look(struct bytes ca, struct bytes crl, struct x509_crl_facts *out);

/* What stands in a file: PEM blocks with any text between them, in any form that saved_text knows, or one certificate, revocation list or key
 * as DER.
 * take is called for each, in order; der lives until it returns, keys (given as PKCS#8) are then wiped.
 * Blocks of other kinds are passed over. E_CERT: damaged, or nothing of use in it. E_UNSUPPORTED: a key under
 * a passphrase. Else what take returns. */
enum x509_kind { X509_KIND_CERT, X509_KIND_CRL, X509_KIND_KEY };
typedef err_t (*x509_take)(void *context, enum x509_kind kind, struct bytes der);
err_t x509_read(struct bytes file, x509_take take, void *context);
/* Of a file in which the wanted was not: what it is instead, as "is a PKCS #7 bundle". Borrows out, or is static. */
enum { X509_HINT_MAX = 120 };
const char *x509_file_hint(struct bytes file, char out[X509_HINT_MAX]);

#endif

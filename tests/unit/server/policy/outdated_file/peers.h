/* peers.h - a fixed population of peers, and which of them a committed policy admits.
 *
 * A peer always uses the same address, identity and credential. Whether it can register is decided as in a
 * real registration: its credential must authenticate it, and access_decide() must admit it. */
#ifndef TESTS_UNIT_SERVER_POLICY_OUTDATED_FILE_PEERS_H
#define TESTS_UNIT_SERVER_POLICY_OUTDATED_FILE_PEERS_H

#include "cluster/access/access.h"
#include "cluster/state/ks_psk.h"
#include "tests/lib/pki.h"
#include "tests/unit/server/rig.h"

#define SECRET_A "the first long random secret"
#define SECRET_B "the second long random secret"

enum ca { CA_ROOT, CA_INTERMEDIATE /* issued by CA_ROOT */, CA_OTHER, CA_COUNT };
static const char *const ca_names[CA_COUNT] = {"root", "intermediate", "other"};

struct peer {
    const char *address;
    const char *name;   /* NULL: its identity is its address */
    const char *secret; /* NULL: it has a certificate with the subject CN=branch */
    enum ca issuer;
    bool has_router_certificate;
    struct member_protocol protocol;
};

static const struct peer peers[] = {
    {"10.1.13.2", .secret = SECRET_A},
    {"10.1.13.2", .secret = SECRET_A, .protocol = {.gikev2 = true}},
    {"10.1.13.2", .secret = SECRET_A, .protocol = {.gikev2 = true, .has_ppk = true}},
    {"10.1.13.2", .secret = SECRET_B},
    {"10.1.14.2", .secret = SECRET_A},
    {"10.1.14.2", .secret = SECRET_B},
    {"10.1.14.200", .secret = SECRET_A},
    {"10.1.15.2", .secret = SECRET_A},
    {"2001:db8:1::2", .secret = SECRET_A},
    {"2001:db8:1::2", .secret = SECRET_B},
    {"2001:db8:2::2", .secret = SECRET_A},
    {"10.1.14.2", "a.east.example.net", .secret = SECRET_A},
    {"10.1.14.2", "A.East.Example.NET", .secret = SECRET_A},
    {"10.1.15.2", "b.example.net", .secret = SECRET_A},
    {"10.1.13.2", "b.example.net", .secret = SECRET_A},
    {"10.1.13.2", .issuer = CA_ROOT},
    {"10.1.13.2", .issuer = CA_INTERMEDIATE},
    {"10.1.13.2", .issuer = CA_OTHER},
    {"10.1.13.2", .issuer = CA_ROOT, .has_router_certificate = true},
    {"10.1.14.2", .issuer = CA_ROOT},
    {"10.1.14.2", "a.east.example.net", .issuer = CA_ROOT},
};

typedef uint32_t peer_set; /* Bit i stands for peers[i]. */
_Static_assert(ARRAY_LEN(peers) <= 8 * sizeof(peer_set), "Every peer needs a bit.");

static struct pki_cert ca_certificates[CA_COUNT];
static struct x509_seen peer_certificates[ARRAY_LEN(peers)];

static inline struct addr peer_address(const struct peer *peer)
{
    struct addr address;
    assert_ok(addr_parse(&address, peer->address));
    return address;
}

static inline struct identity peer_identity(const struct peer *peer)
{
    struct addr address = peer_address(peer);
    struct identity identity = identity_from_addr(&address);
    if (peer->name != NULL)
        assert_ok(identity_from_text(&identity, ID_FQDN, peer->name));
    return identity;
}

/* Issues the peer's certificate, and records its path as a server does after verifying it. */
static inline void peer_issue_certificate(const struct peer *peer, struct x509_seen *out)
{
    const struct pki_cert *issuer = &ca_certificates[peer->issuer];
    struct pki_cert certificate;
    char alt_name[ID_TEXT_MAX];
    if (peer->name != NULL)
        snprintf(alt_name, sizeof(alt_name), "DNS:%s", peer->name);
    else
        snprintf(alt_name, sizeof(alt_name), "IP:%s", peer->address);
    pki_make(&certificate, issuer,
             &(struct pki_plan){.subject = "branch",
                                .key = "P-256",
                                .names = alt_name,
                                .extended = peer->has_router_certificate ? "serverAuth,clientAuth" : NULL});

    struct identity identity = peer_identity(peer);
    struct x509_claim claim = {.certs = {pki_der(&certificate), pki_der(issuer)},
                               .count = 2,
                               .id = &identity,
                               .router_certificates = true};
    struct x509_trust *trust =
        pki_trust(peer->issuer == CA_INTERMEDIATE ? &ca_certificates[CA_ROOT] : issuer);
    struct verify_key *key = NULL;
    assert_ok(x509_verify_seen(trust, &claim, PKI_NOW_S, &key, out));
    verify_key_free(key);
    x509_trust_free(trust);
    pki_close(&certificate);
}

static inline void peers_init(void)
{
    for (size_t i = 0; i < CA_COUNT; i++)
        pki_make_ca(&ca_certificates[i], i == CA_INTERMEDIATE ? &ca_certificates[CA_ROOT] : NULL,
                    ca_names[i]);
    for (size_t i = 0; i < ARRAY_LEN(peers); i++)
        if (peers[i].secret == NULL)
            peer_issue_certificate(&peers[i], &peer_certificates[i]);
}

static inline void peers_close(void)
{
    for (size_t i = 0; i < CA_COUNT; i++)
        pki_close(&ca_certificates[i]);
}

/* Whether the peer has the pre-shared key that the server uses for its address. */
static inline bool peer_has_current_key(const struct rig *rig, const struct peer *peer)
{
    struct addr address = peer_address(peer);
    const struct psk_record *key = ks_psk_for_peer(&rig->state, &address);
    if (key == NULL)
        return false;
    struct secret secret = {0};
    assert_ok(ks_psk_open(&rig->state, &rig->wrap, key, &secret));
    bool matches = bytes_equal(secret_view(&secret), bytes_of_text(peer->secret));
    secret_close(&secret);
    return matches;
}

static inline bool peer_is_admitted(const struct rig *rig, const struct ks_group *group, size_t index)
{
    const struct peer *peer = &peers[index];
    enum member_proof proof = peer->secret != NULL ? PROOF_PSK : PROOF_CERT;
    struct addr address = peer_address(peer);
    struct identity claimed = peer_identity(peer);
    struct identity identity = ks_claim_identity(&rig->state, proof, &address, &claimed);
    struct access_view view = access_view_of(&rig->state, group);
    struct ks_claim claim = {.identity = &identity,
                             .peer = &address,
                             .proof = proof,
                             .mark = peer_certificates[index].mark,
                             .cert = proof == PROOF_CERT ? &peer_certificates[index].path : NULL,
                             .protocol = peer->protocol};
    /* ACCESS_HOLD also checks that a certificate is trusted. ACCESS_REGISTER leaves that check to IKE. */
    return access_decide(&view, &claim, ACCESS_HOLD) == DENIAL_NONE &&
           (proof == PROOF_CERT || peer_has_current_key(rig, peer));
}

/* A group that does not exist (NULL) admits nobody. */
static inline peer_set peers_admitted_to(const struct rig *rig, const struct ks_group *group)
{
    peer_set admitted = 0;
    for (size_t i = 0; group != NULL && i < ARRAY_LEN(peers); i++)
        if (peer_is_admitted(rig, group, i))
            admitted |= (peer_set)1 << i;
    return admitted;
}

static inline void peers_print(const char *label, peer_set set)
{
    for (size_t i = 0; i < ARRAY_LEN(peers); i++) {
        const struct peer *peer = &peers[i];
        if ((set >> i & 1) != 0)
            print_message("%s: peers[%zu] at %s (%s, %s)\n", label, i, peer->address,
                          peer->name != NULL ? peer->name : "no name",
                          peer->secret != NULL ? peer->secret : ca_names[peer->issuer]);
    }
}

#endif

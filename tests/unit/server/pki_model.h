/* pki_model.h - random PKIs and trust configurations as plain numbers, and the verdict that the manual
 * promises for each member. It uses no certificate and none of the product's code.
 *
 * There are two unrelated organizations, whose CA names and serial numbers collide. Each has one CA in each
 * of up to three tiers, and a CA has one or two keys. Sets of keys and of certificates are bit masks. */
#ifndef TESTS_UNIT_SERVER_PKI_MODEL_H
#define TESTS_UNIT_SERVER_PKI_MODEL_H

#include "tests/unit/storage/random_record.h"

enum { ORGS = 2, TIERS = 3, CA_KEYS = ORGS * TIERS * 2, MEMBERS_PER_ORG = 3, CERTS = 24 };
enum { MEMBER_KEY = CA_KEYS }; /* All members share this key. */
enum { PATH_VALID = 1, PATH_REVOKED = 2, PATH_EXPIRED = 4 };

#define ONE(n) (1U << (n))
#define EACH(n, set)                                                                                         \
    for (int n = 0; (n) < CERTS; (n)++)                                                                      \
        if (((set) & ONE(n)) != 0)

struct model_cert {
    int key, signer, serial;
    bool is_expired;
    unsigned sends; /* of a member: the CA certificates that it presents */
    unsigned file;  /* of an anchor: the certificates in its file, including itself */
    unsigned crls;  /* of an anchor: the keys whose CRLs are configured with it */
};

struct model {
    struct model_cert certs[CERTS];
    int count;
    unsigned cas, members, anchors;
    unsigned serials[CA_KEYS]; /* on the CRL that each key signs */
    bool has_key_ids;
};

/* What one party knows and trusts. */
struct model_view {
    const struct model *m;
    unsigned anchors, known;
    bool has_crls;
};

static inline int org_of(int key)
{
    return key / (2 * TIERS);
}

static inline int tier_of(int key) /* which determines the CA's name */
{
    return key / 2 % TIERS;
}

static inline bool is_same_ca(int key, int other)
{
    return key / 2 == other / 2;
}

static inline unsigned keys_of(const struct model *m, unsigned certs)
{
    unsigned keys = 0;
    EACH (n, certs) {
        keys |= ONE(m->certs[n].key);
    }
    return keys;
}

/* ---- The generator ---- */

static inline bool one_in(struct draw *d, unsigned n)
{
    return draw_below(d, n) == 0;
}

static inline int draw_from(struct draw *d, unsigned set)
{
    for (unsigned skip = draw_below(d, (unsigned)__builtin_popcount(set)); skip > 0; skip--)
        set &= set - 1;
    return __builtin_ctz(set);
}

static inline int model_issue(struct model *m, int key, int signer)
{
    int serial = 1;
    for (int n = 0; n < m->count; n++)
        serial += is_same_ca(m->certs[n].signer, signer);
    m->certs[m->count] = (struct model_cert){.key = key, .signer = signer, .serial = serial};
    *(key == MEMBER_KEY ? &m->members : &m->cas) |= ONE(m->count);
    return m->count++;
}

/* Only the first organization has link and reissued certificates, which keeps an agent below its limit. */
static inline void draw_org(struct draw *d, struct model *m, int org, int tiers)
{
    unsigned parents = 0, others = m->cas;
    for (int tier = 0; tier < tiers; tier++) {
        int old = 2 * (org * TIERS + tier);
        unsigned keys = ONE(old) | (one_in(d, 3) ? 0 : ONE(old + 1));
        EACH (key, keys) {
            int n = model_issue(m, key, tier == 0 ? key : draw_from(d, parents));
            if (tier == 0 ? !one_in(d, 5) : one_in(d, 5))
                m->anchors |= ONE(n);
            if (org == 0 && tier == 0 && keys != ONE(old) && m->has_key_ids && one_in(d, 2))
                model_issue(m, key, key ^ 1);
        }
        if (org == 0 && tier > 0 && one_in(d, 3))
            m->certs[model_issue(m, old, draw_from(d, parents))].is_expired = one_in(d, 2);
        parents = keys;
    }
    for (int i = 0; i < MEMBERS_PER_ORG; i++) {
        struct model_cert *member = &m->certs[model_issue(m, MEMBER_KEY, draw_from(d, parents))];
        for (unsigned sent = draw_below(d, 4); sent > 0; sent--)
            member->sends |= ONE(draw_from(d, m->cas & ~others));
    }
}

/* A file may hold what its CAs have signed, and other trusted keys of the anchor's CA. */
static inline void draw_file(struct draw *d, struct model *m, int anchor)
{
    struct model_cert *a = &m->certs[anchor];
    a->file = ONE(anchor);
    EACH (n, m->cas) {
        const struct model_cert *c = &m->certs[n];
        bool is_other_key = is_same_ca(c->key, a->key) && (keys_of(m, m->anchors) & ONE(c->key)) != 0;
        if ((keys_of(m, a->file) & ONE(c->signer)) != 0 ? !one_in(d, 4) : is_other_key && one_in(d, 3))
            a->file |= ONE(n);
    }
    EACH (key, keys_of(m, a->file)) {
        a->crls |= one_in(d, 3) ? 0 : ONE(key);
    }
}

static inline void model_draw(struct draw *d, struct model *m)
{
    int tiers = 1 + (int)draw_below(d, TIERS);
    *m = (struct model){.has_key_ids = !one_in(d, 4)};
    for (int org = 0; org < ORGS; org++)
        draw_org(d, m, org, tiers);
    if (m->anchors == 0)
        m->anchors = ONE(0);
    EACH (n, m->anchors) {
        draw_file(d, m, n);
    }
    EACH (n, m->cas | m->members) {
        const struct model_cert *c = &m->certs[n];
        if (one_in(d, c->key == MEMBER_KEY ? 2 : 4))
            m->serials[one_in(d, 3) ? c->signer : c->signer ^ 1] |= ONE(c->serial);
    }
}

/* ---- The verdict ---- */

/* The keys that signatures and shared files connect with this one. */
static inline unsigned model_pki(const struct model_view *v, int key)
{
    unsigned pki = ONE(key), known_keys = keys_of(v->m, v->known);
    for (int pass = 0; pass < 2 * TIERS; pass++) {
        EACH (n, v->known) {
            const struct model_cert *c = &v->m->certs[n];
            unsigned related =
                ONE(c->key) | (ONE(c->signer) & known_keys) | keys_of(v->m, c->file & v->known);
            pki |= (related & pki) != 0 ? related : 0;
        }
    }
    return pki;
}

/* Whether a CRL of the certificate's signer, or one with that name in the PKI, has its serial number. */
static inline bool model_is_listed(const struct model_view *v, int cert, unsigned pki)
{
    const struct model_cert *c = &v->m->certs[cert];
    EACH (anchor, v->has_crls ? v->m->anchors : 0) {
        EACH (key, v->m->certs[anchor].crls) {
            if (tier_of(key) == tier_of(c->signer) && (v->m->serials[key] & ONE(c->serial)) != 0 &&
                (key == c->signer || (pki & ONE(v->m->certs[anchor].key)) != 0))
                return true;
        }
    }
    return false;
}

/* The PATH_ outcomes of all ways up from an anchor. An unknown issuer can be compared only by name. */
/* NOLINTNEXTLINE(misc-no-recursion): each key is visited once. */
static inline unsigned model_above(const struct model_view *v, int cert, unsigned visited)
{
    const struct model_cert *c = &v->m->certs[cert];
    bool knows_issuer = (keys_of(v->m, v->known) & ONE(c->signer)) != 0;
    unsigned outcomes = knows_issuer ? 0 : PATH_VALID;
    if (c->key == c->signer)
        return PATH_VALID;
    if (model_is_listed(v, cert, knows_issuer ? model_pki(v, c->key) : ~0U))
        return PATH_REVOKED;
    EACH (n, v->known) {
        if (v->m->certs[n].key == c->signer && (visited & ONE(c->signer)) == 0)
            outcomes |= model_above(v, n, visited | ONE(c->key));
    }
    return outcomes;
}

/* The PATH_ outcomes of all paths that lead from the certificates in 'below', through cert, to an anchor. */
/* NOLINTNEXTLINE(misc-no-recursion): each key is visited once. */
static inline unsigned model_paths(const struct model_view *v, unsigned sent, unsigned below, int cert)
{
    const struct model_cert *c = &v->m->certs[cert];
    unsigned outcomes = 0, path = below | ONE(cert);
    if ((v->anchors & ONE(cert)) == 0) {
        EACH (n, v->known | sent) {
            if (v->m->certs[n].key == c->signer && (keys_of(v->m, path) & ONE(c->signer)) == 0)
                outcomes |= model_paths(v, sent, path, n);
        }
        return outcomes;
    }
    bool is_revoked = model_above(v, cert, 0) == PATH_REVOKED;
    EACH (n, path) {
        if (v->m->certs[n].is_expired)
            return PATH_EXPIRED;
        is_revoked |= n != cert && model_is_listed(v, n, model_pki(v, c->key));
    }
    return is_revoked ? PATH_REVOKED : PATH_VALID;
}

static inline unsigned model_outcomes(const struct model_view *v, int member)
{
    return model_paths(v, v->m->certs[member].sends, 0, member);
}

static inline err_t model_verdict(const struct model_view *v, int member)
{
    unsigned outcomes = model_outcomes(v, member);
    if ((outcomes & PATH_VALID) != 0)
        return E_OK;
    if ((outcomes & PATH_REVOKED) != 0)
        return E_CERT_REVOKED;
    return outcomes != 0 ? E_CERT_EXPIRED : E_CERT_UNKNOWN_CA;
}

#endif

#include "api/inventory/member_certificates.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/http/api_calendar.h"
#include "base/text/time_text.h"
#include "cluster/access/anchor_facts.h"
#include "cluster/state/ks_rows.h"

/* From worst to best. */
enum coverage { CRL_MISSING, CRL_OF_NEWER_KEY, CRL_STOPPED, CRL_PRESENT };

/* One key of a CA, known from a configured certificate or from a CRL. */
struct known_ca {
    uint64_t id, pki;
    struct x509_expiry expiry; /* of its configured certificate that lasts longest */
    enum coverage coverage;
    bool is_anchor, is_noted, has_deltas;
    char name[X509_TEXT_MAX];
};

struct known_cas {
    struct health *health;
    uint64_t now_s;
    bool uses_crls;
    size_t count;
    struct known_ca list[ANCHOR_MAX * (X509_FILE_CA_MAX + CRL_INDEX_CRL_MAX)];
};

static struct known_ca *find_ca(struct known_cas *cas, uint64_t id)
{
    for (size_t i = 0; i < cas->count; i++)
        if (cas->list[i].id == id)
            return &cas->list[i];
    return NULL;
}

static uint64_t pki_of(const struct anchor_record *anchor)
{
    return anchor->relations.pki != 0 ? anchor->relations.pki : anchor->facts.ca_id;
}

static struct known_ca *add_ca(struct known_cas *cas, const struct anchor_record *anchor, uint64_t id,
                               const char *name)
{
    struct known_ca *ca = find_ca(cas, id);
    if (ca == NULL) {
        ca = &cas->list[cas->count++];
        *ca = (struct known_ca){.id = id, .pki = pki_of(anchor)};
        snprintf(ca->name, sizeof(ca->name), "%s", name);
    }
    return ca;
}

static void add_certificates(struct known_cas *cas, const struct anchor_record *anchor)
{
    struct bytes certs[X509_FILE_CA_MAX];
    struct x509_facts facts;
    size_t count = x509_chain_split(anchor->cert, anchor->chain, certs);
    for (size_t i = 0; i < count && x509_look(certs[i], &facts) == E_OK; i++) {
        struct known_ca *ca = add_ca(cas, anchor, x509_ca_id_of(certs[i]), facts.subject);
        /* A path must end at an anchor, so another certificate for the same key does not extend its life. */
        bool is_anchor = i == 0;
        if (is_anchor != ca->is_anchor ? is_anchor : facts.not_after_s > ca->expiry.until_s)
            ca->expiry = x509_expiry_of(facts.not_before_s, facts.not_after_s);
        ca->is_anchor |= is_anchor;
    }
}

/* Whether a CRL is overdue, but crl-overdue ignores it because its key seems to be retired. */
static bool has_stopped(const struct crl_index *index, size_t n, uint64_t now_s)
{
    const struct crl_summary *crl = &index->crls[n];
    return crl->next_update_s != 0 && crl_overdue_s(crl) < now_s &&
           (crl->issuer_until_s < now_s || (crl->marks.len == 0 && crl_is_superseded(index, n)));
}

static void note_deltas(const struct known_cas *cas, struct known_ca *ca)
{
    if (ca->has_deltas)
        return;
    ca->has_deltas = true;
    health_add_warning(cas->health, "", WARNING_DELTA_CRL,
                       json_sprintf("The CRL of %s points to delta CRLs, which are not supported. After "
                                    "revoking a certificate, publish a new base CRL",
                                    ca->name));
}

static void add_crls(struct known_cas *cas, const struct anchor_record *anchor)
{
    struct crl_index index;
    cas->uses_crls |= anchor->crl.len != 0;
    if (anchor_facts_open_crls(&index, anchor) != E_OK)
        return; /* Its members are reported as not covered. */
    for (size_t i = 0; i < index.count; i++) {
        const struct crl_summary *crl = &index.crls[i];
        const enum coverage coverage = has_stopped(&index, i, cas->now_s) ? CRL_STOPPED : CRL_PRESENT;
        struct known_ca *signer = add_ca(cas, anchor, index.issuers[i], crl->issuer);
        if (crl->has_deltas && coverage == CRL_PRESENT)
            note_deltas(cas, signer);
        for (struct known_ca *ca = cas->list; ca < cas->list + cas->count; ca++) {
            if (ca == signer)
                ca->coverage = MAX(ca->coverage, coverage);
            else if (ca->coverage == CRL_MISSING && ca->pki == pki_of(anchor) &&
                     ca->expiry.until_s < crl->issuer_until_s && strcmp(ca->name, crl->issuer) == 0)
                ca->coverage = CRL_OF_NEWER_KEY;
        }
    }
    crl_index_close(&index);
}

err_t member_certificates_read_cas(struct known_cas **out, struct store_txn *txn, struct health *health)
{
    struct anchor_record anchors[ANCHOR_MAX];
    struct known_cas *cas = *out = calloc(1, sizeof(*cas));
    if (cas == NULL)
        return E_NO_MEMORY;
    cas->health = health;
    cas->now_s = api_calendar_ms(health_now_ms(health)) / 1000;
    err_t err = E_OK;
    size_t count = 0;
    struct ks_rows rows = ks_rows_all(txn, TABLE_ANCHOR, &err);
    while (count < ANCHOR_MAX && ks_rows_next_anchor_record(&rows, &anchors[count]))
        add_certificates(cas, &anchors[count++]);
    for (size_t i = 0; i < count; i++)
        add_crls(cas, &anchors[i]);
    return err;
}

/* ---- One member ---- */

static const char *name_of(const struct known_ca *ca)
{
    return ca != NULL ? ca->name : "an intermediate CA that is not in the trust anchor's file";
}

static void check_expiry(const struct known_cas *cas, size_t group, const struct health_subject *member,
                         enum health_cause cause, const char *owner, struct x509_expiry expiry)
{
    if (cas->now_s < expiry.warn_s)
        return;
    char reason[HEALTH_REASON_MAX] = "", time[TIME_TEXT_MAX];
    if (health_wants_reason(cas->health, group, cause))
        snprintf(reason, sizeof(reason), "the certificate of %.120s %s at %.24s", owner,
                 cas->now_s > expiry.until_s ? "expired" : "expires",
                 time_text_seconds(expiry.until_s * 1000, time));
    health_add_credential(cas->health, group, member, cause, reason);
}

/* Returns false if it has reported the member. ca is NULL if only the member has its certificate. */
static bool check_crl(struct known_cas *cas, size_t group, const struct health_subject *member,
                      struct known_ca *ca)
{
    const enum coverage coverage = ca != NULL ? ca->coverage : CRL_MISSING;
    if (coverage == CRL_OF_NEWER_KEY && !ca->is_noted) {
        ca->is_noted = true;
        health_add_warning(
            cas->health, "", WARNING_CRL_OF_NEWER_KEY,
            json_sprintf("Members use an old key of %s, but only a newer key has a CRL. If that CA "
                         "publishes one CRL for each key, add the old key's CRL",
                         ca->name));
    }
    if (coverage == CRL_PRESENT || coverage == CRL_OF_NEWER_KEY)
        return true;
    char reason[HEALTH_REASON_MAX] = "";
    if (health_wants_reason(cas->health, group, CAUSE_REVOCATION_UNKNOWN))
        snprintf(reason, sizeof(reason), "the cluster has %s CRL from the CA key in its chain: %.120s",
                 coverage == CRL_STOPPED ? "only an expired" : "no", name_of(ca));
    health_add_credential(cas->health, group, member, CAUSE_REVOCATION_UNKNOWN, reason);
    return false;
}

void member_certificates_check(struct known_cas *cas, size_t group, const struct member_record *member)
{
    const struct health_subject subject = {&member->identity, .address = member->endpoint.addr};
    const struct x509_path *path = member->path;
    const struct known_ca *first = NULL;
    struct x509_expiry first_expiry = {.warn_s = UINT64_MAX};
    bool checks_crls = cas->uses_crls;
    for (size_t i = 0; i < X509_CHAIN_MAX && path->cas[i].id != 0; i++) {
        struct known_ca *ca = find_ca(cas, path->cas[i].id);
        checks_crls = checks_crls && check_crl(cas, group, &subject, ca);
        /* Either the key servers or the member may have a renewed certificate of the CA. */
        struct x509_expiry expiry = ca != NULL ? ca->expiry : (struct x509_expiry){0};
        if (i == path->expiring_ca && path->ca_expiry.until_s > expiry.until_s)
            expiry = path->ca_expiry;
        if (expiry.until_s != 0 && expiry.warn_s < first_expiry.warn_s) {
            first = ca;
            first_expiry = expiry;
        }
        if (ca != NULL && ca->is_anchor)
            break;
    }
    check_expiry(cas, group, &subject, CAUSE_CA_EXPIRES, name_of(first), first_expiry);
    if (path->own_expiry.until_s != 0)
        check_expiry(cas, group, &subject, CAUSE_MEMBER_CERTIFICATE_EXPIRES, "the member", path->own_expiry);
    else /* It registered below CERT_EXPIRY_LEVEL, so only that part of the lifetime is known. */
        check_expiry(cas, group, &subject, CAUSE_MEMBER_CERTIFICATE_EXPIRES,
                     "the member or of one of its CAs",
                     x509_expiry_of(api_calendar_ms(member->last_ms) / 1000, path->until_s));
}

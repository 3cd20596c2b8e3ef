#include "server/group/certificate_check.h"

#include <stdio.h>

#include "cluster/access/anchor_facts.h"

/* Returns the address that members learn from the cluster, or NULL if the configuration does not state it. */
static const struct addr *advertised_address(const struct ksd_config *config)
{
    const struct addr *choices[] = {&config->member_address, &config->advertise, &config->cluster.addr,
                                    &config->listen.addr};
    for (size_t i = 0; i < ARRAY_LEN(choices); i++)
        if (!addr_equal(choices[i], &(struct addr){.family = choices[i]->family}))
            return choices[i];
    return NULL;
}

/* Returns true if the certificate has neither the advertised name nor the address. *out is one of them. */
static bool lacks_name(const struct ksd_config *config, struct identity *out)
{
    const struct addr *address = advertised_address(config);
    const char *host = config->member_endpoint.host;
    *out = address != NULL ? identity_from_addr(address) : (struct identity){0};
    if (x509_own_has(config->own, out))
        return false;
    if (host_is_name(host) && identity_from_text(out, ID_FQDN, host) == E_OK)
        return !x509_own_has(config->own, out);
    return address != NULL;
}

uint8_t certificate_check_missing(const struct ksd_config *config, char why[X509_REASON_MAX])
{
    struct identity wanted;
    char text[ID_TEXT_MAX];
    bool usage = config->own != NULL && !x509_own_is_for_ike(config->own);
    bool name = config->own != NULL && lacks_name(config, &wanted);
    snprintf(why, X509_REASON_MAX, "%s%s%s%.70s", usage ? "extendedKeyUsage lacks ipsecIKE" : "",
             usage && name ? "; " : "", name ? "subjectAltName lacks " : "",
             name ? identity_format(&wanted, text) : "");
    return (uint8_t)((usage ? CERTIFICATE_USAGE : 0) | (name ? CERTIFICATE_NAME : 0));
}

err_t certificate_check_path(const struct ksd_config *config, uint64_t now_s, char why[X509_REASON_MAX])
{
    struct x509_trust *trust = NULL;
    err_t err = x509_trust_open(&trust);
    for (size_t i = 0; i < config->anchor_count && err == E_OK; i++)
        err = anchor_facts_add_to_trust(trust, &config->anchors[i].record);
    snprintf(why, X509_REASON_MAX, "%s", err_text(err));
    if (err == E_OK)
        err = x509_verify_own(trust, config->own, now_s, NULL, why);
    x509_trust_free(trust);
    return err;
}

static bool refuse(char why[X509_REASON_MAX], const char *cause)
{
    snprintf(why, X509_REASON_MAX, "%s", cause);
    return false;
}

/* Any address or host name may be the one in a member's server list. */
static bool keeps_names(const struct certificate_change *change, char why[X509_REASON_MAX])
{
    struct x509_names before, after;
    struct identity name;
    char text[ID_TEXT_MAX];
    x509_own_names(change->from->own, &before);
    x509_own_names(change->to->own, &after);
    for (size_t at = 0; x509_names_next(&before, &at, &name);) {
        bool stays_in_subject = !x509_own_has(change->from->own, &name) && x509_names_has(&after, &name);
        if (name.type == ID_DER_ASN1_DN || stays_in_subject || x509_own_has(change->to->own, &name))
            continue;
        snprintf(why, X509_REASON_MAX, "subjectAltName lacks %.100s", identity_format(&name, text));
        return false;
    }
    return true;
}

static bool keeps_path(const struct certificate_change *change, const struct x509_trust *trust,
                       char why[X509_REASON_MAX])
{
    return x509_verify_own(trust, change->from->own, change->now_s, NULL, why) != E_OK ||
           x509_verify_own(trust, change->to->own, change->now_s, NULL, why) == E_OK;
}

bool certificate_check_change(const struct certificate_change *change, char why[X509_REASON_MAX])
{
    const struct x509_own *old = change->from->own, *next = change->to->own;
    struct x509_facts facts;
    uint8_t missed = certificate_check_missing(change->from, why);
    if (next == NULL)
        return refuse(why, "the setting is missing");
    if ((certificate_check_missing(change->to, why) & ~missed) != 0 || !keeps_names(change, why))
        return false;
    if (sign_key_alg(x509_own_key(old)) != sign_key_alg(x509_own_key(next)) && !change->to->ikev1_disabled)
        return refuse(why, "its key type differs, and IKEv1 needs the same on members");
    /* The dates matter even if the cluster does not know the server's CA. */
    if (x509_look(x509_own_cert(next, 0), &facts) == E_OK &&
        (change->now_s < facts.not_before_s || change->now_s > facts.not_after_s))
        return refuse(why, err_text(change->now_s < facts.not_before_s ? E_CERT_NOT_YET : E_CERT_EXPIRED));
    return keeps_path(change, change->trust, why) && keeps_path(change, change->roots, why);
}

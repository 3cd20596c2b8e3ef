/* certificate_health.c - decides whether members that have certificates can authenticate with this server. */
#include <stdio.h>
#include <sys/param.h>

#include "base/ignore.h"
#include "base/text/time_text.h"
#include "server/group/certificate_check.h"
#include "server/group/group_internal.h"

enum { VERIFY_INTERVAL_MS = 60000 };

void certificate_reloaded(struct core *core)
{
    const struct x509_own *own = core->config->own;
    struct own_validity *validity = &core->manager->validity;
    struct x509_facts facts;
    *validity =
        (struct own_validity){.until_s = UINT64_MAX, .warn_s = UINT64_MAX, .trusted_until_s = UINT64_MAX};
    validity->missing = certificate_check_missing(core->config, validity->missing_text);
    for (size_t i = 0; own != NULL && i < x509_own_count(own); i++) {
        if (x509_look(x509_own_cert(own, i), &facts) != E_OK)
            continue;
        uint64_t warn_s = x509_expiry_of(facts.not_before_s, facts.not_after_s).warn_s;
        if (facts.not_before_s > validity->from_s)
            validity->from_s = facts.not_before_s;
        if (warn_s < validity->warn_s)
            validity->warn_s = warn_s;
        if (facts.not_after_s < validity->until_s) {
            validity->until_s = facts.not_after_s;
            validity->ca_expires_first = i > 0;
        }
    }
}

/* Returns the trust anchors without their intermediate CAs, or NULL. */
static struct x509_trust *open_roots(const struct ks_state *state)
{
    struct x509_trust *roots = NULL;
    IGNORE(x509_trust_open(&roots));
    for (size_t i = 0; i < state->anchor_count && roots != NULL; i++)
        IGNORE(x509_trust_add(roots, state->anchors[i]->record.cert)); /* trust.c logs an unusable one. */
    return roots;
}

static void check_chain(struct core *core)
{
    struct own_validity *validity = &core->manager->validity;
    char reason[X509_REASON_MAX];
    struct x509_trust *roots = open_roots(core_state(core));
    validity->missing &= CERTIFICATE_USAGE | CERTIFICATE_NAME;
    if (x509_verify_own(roots, core->config->own, core_calendar_s(core), NULL, reason) == E_CERT_UNKNOWN_CA)
        validity->missing |= CERTIFICATE_CHAIN;
    else
        validity->had_chain = true;
    x509_trust_free(roots);
}

/* Unlike a reload, a restart cannot keep the previous certificate, so the server remembers what it offered.
 * With router_certificates, the operator has stated that the CA omits the IKE usage. */
static void remember_requirements(struct core *core)
{
    uint8_t *met = &core->manager->certificate_met, before = *met;
    if (trust_admits_router_certificates(core))
        *met &= (uint8_t)~CERTIFICATE_USAGE;
    if (core->manager->validity.had_chain) /* The cluster's anchors can change while the members' do not. */
        *met &= (uint8_t)~CERTIFICATE_CHAIN;
    *met |= (uint8_t)(CERTIFICATE_ALL & ~core->manager->validity.missing);
    if (*met != before && core->ports.certificate_met_write != NULL)
        core->ports.certificate_met_write(core->ports.context, *met);
}

static bool has_regressed(const struct core *core)
{
    return (core->manager->validity.missing & core->manager->certificate_met) != 0;
}

static const char *rejection_text(const struct core *core)
{
    const struct own_validity *own = &core->manager->validity;
    if ((own->missing & core->manager->certificate_met & CERTIFICATE_CHAIN) != 0)
        return "missing intermediate CA, or not issued by a trusted CA";
    return has_regressed(core) ? own->missing_text : err_text(own->rejection);
}

const char *certificate_note(const struct core *core)
{
    const struct own_validity *own = &core->manager->validity;
    if (has_regressed(core))
        return "";
    /* The cluster could complete the chain, but a member that has only the root cannot. */
    bool lacks_intermediate = own->missing == CERTIFICATE_CHAIN && own->trusted_until_s != UINT64_MAX;
    return lacks_intermediate ? "missing intermediate CA" : own->missing_text;
}

void certificate_tick(struct core *core)
{
    struct own_validity *validity = &core->manager->validity;
    char reason[X509_REASON_MAX];
    if (core->config->own == NULL || core->now_ms < validity->verify_ms)
        return;
    check_chain(core);
    remember_requirements(core);
    err_t err = x509_verify_own(trust_find(core), core->config->own, core_calendar_s(core),
                                &validity->trusted_until_s, reason);
    if (err != E_OK) /* Only revocation and expiry are conclusive for every member. */
        validity->trusted_until_s = err == E_CERT_REVOKED || err == E_CERT_EXPIRED ? 0 : UINT64_MAX;
    /* Key servers may have a different CA from their members. */
    validity->rejection = err == E_CERT_UNKNOWN_CA ? E_OK : err;
    validity->verify_ms = core->now_ms + VERIFY_INTERVAL_MS;
}

static condition_set describe(condition_set condition, const char *subject, const char *verb, uint64_t time_s,
                              char *detail)
{
    char time[TIME_TEXT_MAX];
    if (detail != NULL)
        snprintf(detail, READINESS_TEXT_MAX, "%s %s %s", subject, verb,
                 time_text_seconds(time_s * 1000, time));
    return condition;
}

condition_set certificate_conditions(const struct core *core, char *detail)
{
    const struct ks_state *state = core_state(core);
    const struct own_validity *own = &core->manager->validity;
    const char *first = own->ca_expires_first ? "a CA certificate in ike.certificate" : "its IKE certificate";
    uint64_t now_s = core_calendar_s(core), anchors_s = core->manager->trust.last_anchor_s;
    if (detail != NULL)
        detail[0] = '\0';
    if (state->anchor_count == 0) /* No member authenticates with a certificate. */
        return 0;
    if (core->config->own == NULL)
        return CONDITION_BIT(NO_CERTIFICATE);
    /* A load balancer must keep sending the members that have pre-shared keys. */
    condition_set invalid =
        state->psks.count > 0 ? CONDITION_BIT(CERTIFICATE_INVALID) : CONDITION_BIT(CERTIFICATE_UNUSABLE);
    if (now_s > own->until_s)
        return describe(invalid, first, "expired at", own->until_s, detail);
    if (now_s < own->from_s)
        return describe(invalid, "its IKE certificate chain", "is not valid until", own->from_s, detail);
    if (anchors_s != 0 && now_s > anchors_s)
        return describe(invalid, "the last trust anchor", "expired at", anchors_s, detail);
    if (own->rejection != E_OK || has_regressed(core)) {
        if (detail != NULL)
            snprintf(detail, READINESS_TEXT_MAX, "%s", rejection_text(core));
        return CONDITION_BIT(CERTIFICATE_REJECTED);
    }
    if (now_s >= own->warn_s)
        return describe(CONDITION_BIT(CERTIFICATE_EXPIRES), first, "expires at", own->until_s, detail);
    if (own->trusted_until_s < own->until_s &&
        now_s >= x509_expiry_of(own->from_s, own->trusted_until_s).warn_s)
        return describe(CONDITION_BIT(CERTIFICATE_EXPIRES), "the CA of its IKE certificate", "expires at",
                        own->trusted_until_s, detail);
    return 0;
}

bool certificate_fails_within(const struct core *core, uint64_t period_s)
{
    const struct own_validity *own = &core->manager->validity;
    uint64_t now_s = core_calendar_s(core), anchors_s = core->manager->trust.last_anchor_s;
    return core->config->own == NULL || has_regressed(core) || now_s < own->from_s ||
           now_s + period_s > MIN(own->until_s, own->trusted_until_s) ||
           (anchors_s != 0 && now_s + period_s > anchors_s);
}

static bool has_certificate_members(const struct ks_state *state)
{
    const struct ks_member *member;
    for (size_t i = 0; i < state->group_count; i++)
        for (size_t at = 0; (member = map_next(&state->groups[i]->members, &at)) != NULL;)
            if (member->record.proof == PROOF_CERT)
                return true;
    return false;
}

bool certificate_may_replace(struct core *core, const struct ksd_config *next, char why[CONF_MESSAGE_MAX])
{
    const struct ks_state *state = core_state(core);
    char cause[X509_REASON_MAX];
    if (state->anchor_count == 0 || core->config->own == NULL ||
        (next->own == NULL && next->has_anchors && next->anchor_count == 0))
        return true;
    /* A certificate that members probably reject is no standard for the next one, unless that is worse. */
    bool is_doubtful = certificate_fails_within(core, 0) ||
                       (certificate_note(core)[0] != '\0' && !has_certificate_members(state));
    if (is_doubtful && (certificate_check_missing(next, cause) & ~core->manager->validity.missing) == 0)
        return true;
    struct x509_trust *roots = open_roots(state);
    const struct certificate_change change = {core->config, next, trust_find(core), roots,
                                              core_calendar_s(core)};
    bool is_safe = certificate_check_change(&change, cause);
    x509_trust_free(roots);
    snprintf(why, CONF_MESSAGE_MAX,
             "ike.certificate: %s. Members may reject it, so ksd keeps its current certificate. If they are "
             "prepared for this change, stop ksd, delete " CERTIFICATE_MET_FILE
             " in its data directory and start it",
             cause);
    return is_safe;
}

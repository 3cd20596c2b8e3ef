/* trust.c - builds the trust store from the committed anchors and CRLs, and warns before they expire. */
#include <stdio.h>
#include <string.h>

#include "base/ignore.h"
#include "base/text/time_text.h"
#include "cluster/access/anchor_facts.h"
#include "server/group/group_internal.h"

static void digest_of(const struct ks_anchor *anchor, struct anchor_digests *out)
{
    memcpy(out->cert, anchor->record.fingerprint, ANCHOR_DIGEST_LEN);
    memcpy(out->chain, anchor->chain_digest, ANCHOR_DIGEST_LEN);
    memcpy(out->crl, anchor->record.crl_digest, ANCHOR_DIGEST_LEN);
}

static bool is_current(const struct trust *trust, const struct ks_state *state)
{
    struct anchor_digests digest;
    bool same = trust->count == state->anchor_count;
    for (size_t i = 0; i < state->anchor_count && same; i++) {
        digest_of(state->anchors[i], &digest);
        same = memcmp(&trust->digests[i], &digest, sizeof(digest)) == 0;
    }
    return same;
}

static bool has_current_issuers(const struct trust *trust, const struct ks_state *state)
{
    for (size_t i = 0; i < state->anchor_count; i++)
        if (memcmp(trust->crl_issuers[i], state->anchors[i]->record.facts.crl_issuers,
                   sizeof(trust->crl_issuers[i])) != 0)
            return false;
    return true;
}

static err_t add(struct x509_trust *trust, const struct anchor_record *anchor)
{
    err_t err = anchor_facts_add_to_trust(trust, anchor);
    if (err == E_OK || err == E_NO_MEMORY)
        return err;
    event(ANCHOR_UNUSABLE, anchor->name, err_text(err));
    return E_OK;
}

static err_t open_anchors(struct trust *trust, const struct ks_state *state)
{
    x509_trust_free(trust->opened);
    trust->opened = NULL;
    trust->count = 0;
    if (state->anchor_count == 0)
        return E_OK;
    err_t err = x509_trust_open(&trust->opened);
    for (size_t i = 0; i < state->anchor_count && err == E_OK; i++) {
        digest_of(state->anchors[i], &trust->digests[i]);
        memcpy(trust->crl_issuers[i], state->anchors[i]->record.facts.crl_issuers,
               sizeof(trust->crl_issuers[i]));
        err = add(trust->opened, &state->anchors[i]->record);
    }
    if (err == E_OK) {
        trust->count = state->anchor_count;
        return E_OK;
    }
    x509_trust_free(trust->opened); /* tried again with the next peer */
    trust->opened = NULL;
    return err;
}

/* Compares digests, because a snapshot can change the anchors without a command. */
static err_t refresh(struct core *core)
{
    struct trust *trust = &core->manager->trust;
    if (!is_current(trust, core_state(core)))
        trust->version++;
    else if (has_current_issuers(trust, core_state(core)))
        return E_OK;
    trust->expiry_known = false;
    core->manager->validity.verify_ms = 0;
    return open_anchors(trust, core_state(core));
}

struct x509_trust *trust_find(struct core *core)
{
    struct x509_trust *opened = refresh(core) == E_OK ? core->manager->trust.opened : NULL;
    return core->config->own != NULL && x509_trust_count(opened) > 0 ? opened : NULL;
}

/* ---- Expiry ---- */

enum { TRUST_CHECK_MS = 86400000, TRUST_WARN_S = 30 * 86400 };
enum { DAY_S = 86400, LABEL_MAX = X509_TEXT_MAX + ANCHOR_NAME_MAX + 32 };

static void keep_earliest(uint64_t *earliest_s, uint64_t time_s)
{
    if (*earliest_s == 0 || time_s < *earliest_s)
        *earliest_s = time_s;
}

static void check_expiry(struct core *core, const char *label, uint64_t until_s, bool warn)
{
    uint64_t now_s = core_calendar_s(core);
    keep_earliest(&core->manager->trust.expires_s, until_s);
    if (warn && until_s < now_s)
        event(TRUST_EXPIRED, label);
    else if (warn && until_s < now_s + TRUST_WARN_S)
        event(TRUST_EXPIRES, label, (long long)((until_s - now_s) / DAY_S));
}

static void check_own_chain(struct core *core, bool warn)
{
    const struct x509_own *own = core->config->own;
    struct x509_facts facts;
    char label[LABEL_MAX];
    for (size_t i = 0; own != NULL && i < x509_own_count(own); i++) {
        if (x509_look(x509_own_cert(own, i), &facts) != E_OK)
            continue;
        snprintf(label, sizeof(label), "CA certificate %s in ike.certificate", facts.subject);
        check_expiry(core, i == 0 ? "This server's IKE certificate" : label, facts.not_after_s, warn);
    }
}

static void check_crl(struct core *core, const char *anchor, const struct crl_summary *crl, bool warn)
{
    char label[LABEL_MAX];
    uint64_t now_s = core_calendar_s(core);
    char time[TIME_TEXT_MAX];
    if (crl->next_update_s == 0 || crl->issuer_until_s < now_s) /* An expired CA issues no further CRL. */
        return;
    keep_earliest(&core->manager->trust.crl_due_s, crl->next_update_s);
    keep_earliest(&core->manager->trust.crl_alarm_s, crl_overdue_s(crl));
    if (core->manager->trust.crl_alarm_s == crl_overdue_s(crl))
        snprintf(core->manager->trust.crl_overdue, READINESS_TEXT_MAX,
                 "a CRL of trust anchor %.60s expired at %.24s", anchor,
                 time_text_seconds(crl->next_update_s * 1000, time));
    snprintf(label, sizeof(label), "%s (issuer %s)", anchor, crl->issuer);
    if (crl->next_update_s >= now_s) {
        uint64_t due_ms = core->now_ms + (crl->next_update_s - now_s + 1) * 1000;
        if (due_ms < core->manager->trust.check_ms)
            core->manager->trust.check_ms = due_ms;
    } else if (warn) {
        event(CRL_OVERDUE, label, (long long)((now_s - crl->next_update_s) / DAY_S));
    }
}

static void check_anchor(struct core *core, const struct anchor_record *anchor, bool warn)
{
    struct x509_facts facts;
    struct crl_index index;
    char label[LABEL_MAX];
    if (x509_look(anchor->cert, &facts) != E_OK)
        return;
    snprintf(label, sizeof(label), "Trust anchor %s", anchor->name);
    check_expiry(core, label, facts.not_after_s, warn);
    if (facts.not_after_s > core->manager->trust.last_anchor_s)
        core->manager->trust.last_anchor_s = facts.not_after_s;
    if (anchor_facts_open_crls(&index, anchor) != E_OK)
        return;
    uint64_t ca_id = x509_ca_id_of(anchor->cert);
    for (size_t i = 0; i < index.count; i++) {
        const struct crl_summary *crl = &index.crls[i];
        if (crl_is_superseded(&index, i))
            continue;
        snprintf(label, sizeof(label), "Intermediate CA %s", crl->issuer);
        if (index.issuers[i] != 0 ? index.issuers[i] != ca_id : strcmp(crl->issuer, facts.subject) != 0)
            check_expiry(core, label, crl->issuer_until_s, warn);
        check_crl(core, anchor->name, crl, warn);
    }
    crl_index_close(&index);
}

/* Logs one line per group, because a whole fleet can expire on the same day. */
static void check_members(const struct ks_group *group, uint64_t now_s)
{
    const struct ks_member *member, *first = NULL;
    char name[ID_TEXT_MAX];
    unsigned count = 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        uint64_t until_s = member->record.cert_until_s;
        if (until_s == 0 || until_s >= now_s + TRUST_WARN_S)
            continue;
        count++;
        if (first == NULL || until_s < first->record.cert_until_s)
            first = member;
    }
    if (first != NULL)
        event(KS_GM_CERT_EXPIRES, group->record.config.name, count,
              identity_format(&first->record.identity, name),
              ((long long)first->record.cert_until_s - (long long)now_s) / DAY_S);
}

/* Updates the expiry times. Warns about the anchor named 'only' or, if that is NULL, about everything. */
static void check_all(struct core *core, const char *only)
{
    const struct ks_state *state = core_state(core);
    core->manager->trust.expires_s = core->manager->trust.crl_due_s = core->manager->trust.last_anchor_s = 0;
    core->manager->trust.crl_alarm_s = 0;
    core->manager->trust.expiry_known = true;
    check_own_chain(core, only == NULL);
    for (size_t i = 0; i < state->anchor_count; i++) {
        const struct anchor_record *anchor = &state->anchors[i]->record;
        check_anchor(core, anchor, only == NULL || strcmp(only, anchor->name) == 0);
    }
    for (size_t i = 0; i < state->group_count && only == NULL; i++)
        check_members(state->groups[i], core_calendar_s(core));
}

void trust_applied(struct core *core, const struct command *command, const struct apply_result *result)
{
    struct x509_facts facts;
    const struct anchor_record *anchor = &command->u.anchor_set.anchor;
    if (command->type == CMD_ANCHOR_DELETE) {
        event(ANCHOR_REMOVED, command->u.anchor_delete.name);
        check_all(core, "");
    } else if (result->changed) {
        event(ANCHOR_CHANGED, anchor->name, anchor->crl.len != 0 ? "with a" : "without a",
              x509_look(anchor->cert, &facts) == E_OK ? facts.subject : "?");
        check_all(core, anchor->name);
    }
}

void trust_tick(struct core *core)
{
    IGNORE(refresh(core)); /* on an error the next tick or peer tries again */
    if (!core->manager->trust.expiry_known)
        check_all(core, ""); /* A snapshot changes anchors without a command. */
    if (core->now_ms < core->manager->trust.check_ms)
        return;
    core->manager->trust.check_ms = core->now_ms + TRUST_CHECK_MS;
    check_all(core, NULL);
}

uint64_t trust_version(const struct core *core)
{
    return core->manager->trust.version;
}

uint64_t core_crl_due_s(const struct core *core)
{
    return core->manager->trust.crl_due_s;
}

const char *core_crl_overdue(const struct core *core)
{
    const struct trust *trust = &core->manager->trust;
    return trust->crl_alarm_s != 0 && trust->crl_alarm_s < core_calendar_s(core) ? trust->crl_overdue : NULL;
}

uint64_t core_trust_expires_s(const struct core *core)
{
    return core->manager->trust.expires_s;
}

bool trust_admits_router_certificates(const struct core *core)
{
    const struct ks_state *state = core_state(core);
    for (size_t i = 0; i < state->group_count; i++)
        if (state->groups[i]->record.config.router_certificates)
            return true;
    return false;
}

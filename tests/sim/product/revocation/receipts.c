/* receipts.c - what a restore or recovery may undo. The model returns to the backup, but a party that has lost its
 * access since then stays out once a witness has registered. A witness is an agent of the same group that has had
 * time to obtain a receipt since that loss. The oracle never reads a receipt. */
#include <string.h>
#include <sys/param.h>

#include "tests/sim/product/revocation/world.h"

/* ---- before a restore ---- */

bool receipts_can_get(const struct party *p)
{
    return party_is_in_service(p) && party_is_online(p) && party_has_group_number(p) && !p->world->outage &&
           !p->world->servers_expired && !p->host.config.gikev2 && !p->predates_restore;
}

/* An agent gets a receipt in answer to each report, and reports soon after a registration. */
void receipts_look(struct world *w)
{
    const uint64_t now_ms = w->sim->now_ms, reported_ms = health_recovery_ms(w->sim);
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (!receipts_can_get(p) || w->readiness_changes != w->sim->readiness_changes)
            p->contact_ms = now_ms;
        else if (now_ms >= p->contact_ms + reported_ms)
            p->informed_ms = MAX(p->informed_ms, now_ms - reported_ms);
        if (p->contact_ms <= p->registered_ms && now_ms >= p->registered_ms + RECEIPT_MS)
            p->informed_ms = MAX(p->informed_ms, p->registered_ms);
        if (w->groups[p->group].unconfirmed == EXPECT_YES && w->gap != EXPECT_YES && w->pending == 0 &&
            p->host.running && p->offline_until_ms <= now_ms + LOOK_MS)
            w->groups[p->group].unconfirmed = EXPECT_EITHER;
        if (now_ms < p->unaware_until_ms)
            p->reachable_ms = MAX(p->reachable_ms, now_ms);
        /* Any receipt may list withdrawals, and the cluster then discards the keys at once. */
        for (int g = 0; g < GROUPS && w->lost_withdrawals && p->predates_restore; g++)
            if (p->host.running && party_is_online(p))
                harm_requested(w, g, true);
    }
    w->readiness_changes = w->sim->readiness_changes;
}

static bool is_excluded(const struct model *model, int group, unsigned identities)
{
    return ((model->removed[group] | model->barred[group]) & identities) != 0;
}

void receipts_note_change(struct world *w, const struct model *before)
{
    limits_note_change(w, before);
    for (int g = 0; g < GROUPS; g++) {
        struct group_watch *group = &w->groups[g];
        if (before->policy.items[ITEM_NUMBER + g] != w->model.policy.items[ITEM_NUMBER + g]) {
            group->numbered_ms = w->sim->now_ms;
            group->unconfirmed = group->unconfirmed != EXPECT_NO ? EXPECT_EITHER : EXPECT_NO;
        }
        const unsigned added =
            (w->model.removed[g] | w->model.barred[g]) & ~(before->removed[g] | before->barred[g]);
        EACH (identity, added)
            w->withdrawn_ms[identity % SITES] = w->sim->now_ms;
    }
    for (int site = 0; site < SITES; site++) {
        const int items[] = {OWN_KEY, ITEM_HOST_KEY + site, ITEM_NARROW_KEY, ITEM_WIDE_KEY};
        for (size_t i = 0; i < ARRAY_LEN(items); i++) {
            const unsigned old = model_secret(before, items[i], site);
            if (old != 0 && old != model_secret(&w->model, items[i], site))
                w->withdrawn_ms[site] = w->sim->now_ms;
        }
    }
}

/* A shared key that an address's new key only hides is still valid. A restore loses that enrolment. */
static bool has_shared_key(const struct model *model, const struct credential *c)
{
    return c->secret != 0 && c->key_item != OWN_KEY && model_secret(model, c->key_item, c->site) == c->secret;
}

/* The end of one certificate says nothing about the other credentials of its site. */
void receipts_note_loss(struct party *p)
{
    struct world *w = p->world;
    const struct credential *c = &p->credential;
    if (c->secret != 0 || model_credential_standing(&w->model, c, w->sim->now_ms) == AUTHORIZED)
        w->withdrawn_ms[c->site] = w->sim->now_ms;
    if (p->is_only_replaced && p->is_hidden)
        p->unhidden_ms = w->sim->now_ms;
    p->is_hidden = has_shared_key(&w->model, c);
}

/* ---- at a restore ---- */

static unsigned witnesses_of(const struct party *p)
{
    const struct world *w = p->world;
    const uint64_t since_ms =
        p->lost_ms != 0 ? MAX(p->lost_ms, p->unhidden_ms) : w->withdrawn_ms[p->credential.site];
    unsigned witnesses = p->history == AWAITS_RECEIPT || p->history == KEPT_OUT ? p->witnesses : 0;
    for (int i = 0; i < w->party_count && p->history != AWAITS_RECEIPT; i++)
        witnesses |= (unsigned)(w->parties[i]->group == p->group && w->parties[i]->informed_ms > since_ms)
                     << i;
    return witnesses;
}

static enum history history_of(const struct party *p, const struct model *before, uint64_t taken_ms)
{
    const struct world *w = p->world;
    const bool by_backup = model_standing(&w->model, &p->credential, p->group, w->sim->now_ms) >= UNSPECIFIED;
    const struct credential *c = &p->credential;
    const bool is_hidden = p->is_only_replaced && has_shared_key(before, c);
    const bool had_access = p->has_held_keys || is_excluded(before, p->group, c->identities);
    const bool is_withdrawn =
        p->history == AWAITS_RECEIPT || (p->standing < UNSPECIFIED && had_access && !is_hidden);
    if (by_backup && is_withdrawn && w->groups[p->group].numbered_ms < taken_ms)
        return AWAITS_RECEIPT;
    if (p->history == UNKNOWN)
        return UNKNOWN;
    /* A readmission is one of the settings that a restore may lose. */
    if ((w->uncertain_sites >> p->credential.site & 1) != 0) {
        if (p->history == INTACT && by_backup && p->installed_ms < taken_ms && p->doubted_ms < taken_ms)
            return INTACT;
        return p->authorized_ms >= taken_ms ? UNKNOWN : DOUBTFUL;
    }
    return p->history != INTACT || p->lost_ms >= taken_ms || (by_backup && p->doubted_ms >= taken_ms)
               ? DOUBTFUL
               : INTACT;
}

void receipts_restored(struct world *w, const struct model *before, uint64_t taken_ms)
{
    for (int site = 0; site < SITES; site++)
        w->uncertain_sites |= (unsigned)(w->withdrawn_ms[site] >= taken_ms) << site;
    w->restored_ms = taken_ms;
    w->lost_withdrawals = w->uncertain_sites != 0;
    limits_restored(w, before);
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        p->witnesses = witnesses_of(p);
        p->history = history_of(p, before, taken_ms);
        p->predates_restore = true;
        if (MAX(w->groups[p->group].kek_created_ms, p->installed_ms) >= taken_ms)
            p->unaware_until_ms = w->sim->now_ms + health_recovery_ms(w->sim);
        w->lost_withdrawals |= p->history != INTACT;
        protection_restored(p, w->groups[p->group].numbered_ms < taken_ms);
        if (p->history == AWAITS_RECEIPT) {
            sim_trace(w->sim, "oracle: party %d, out by %s, has the witnesses %x", i, p->cause, p->witnesses);
            tally(p->witnesses != 0 ? "backup predates, with a witness"
                                    : "backup predates, without a witness",
                  p->cause);
        }
    }
    for (int g = 0; g < GROUPS; g++) {
        w->groups[g].unconfirmed = w->model.policy.items[ITEM_NUMBER + g] != 0 ? EXPECT_YES : EXPECT_NO;
        w->groups[g].left_encrypt =
            w->model.policy.items[ITEM_MODE + g] != MODE_ENCRYPT ? EXPECT_EITHER : EXPECT_NO;
    }
}

/* ---- after a restore ---- */

enum standing receipts_standing(const struct party *p, const struct model *model, enum standing standing)
{
    const struct credential *c = &p->credential;
    if (p->history == INTACT)
        return standing;
    if (p->history == KEPT_OUT)
        return WITHDRAWN;
    /* The cluster may have deleted the site's own key, which hid this one. */
    if (p->history == UNKNOWN && c->secret != 0 && model_secret(model, c->key_item, c->site) == c->secret)
        return UNSPECIFIED;
    return MIN(standing, UNSPECIFIED);
}

void receipts_registered(struct party *witness)
{
    struct world *w = witness->world;
    witness->registered_ms = witness->contact_ms = w->sim->now_ms;
    witness->has_held_keys = true;
    if (!witness->predates_restore || !run_has_primary(w))
        return;
    witness->predates_restore = false;
    limits_merge(witness);
    if (witness->standing == AUTHORIZED && w->gap == EXPECT_NO &&
        witness->informed_ms > MAX(w->restored_ms, w->groups[witness->group].numbered_ms))
        w->groups[witness->group].unconfirmed = EXPECT_NO;
    protection_merge(witness);
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (p == witness || (p->group == witness->group && witness->standing == AUTHORIZED))
            p->unaware_until_ms = 0; /* It receives traffic under a key that it lacks. */
        if (p->history != AWAITS_RECEIPT || (p->witnesses >> witness->index & 1) == 0)
            continue;
        SIM_CHECK(w->sim, "merges before serving", (witness->kek->holders >> i & 1) == 0,
                  "party %d, out by %s, holds the KEK that its witness %d gets", i, p->cause, witness->index);
        p->history = KEPT_OUT;
        tally("case", "a receipt ended access that the backup gave");
    }
}

/* The model does not know how the cluster has repeated a withdrawal, so it cannot tell what undoes that. */
void receipts_note_request(struct world *w, const struct change *change)
{
    char text[NAME_TEXT_MAX];
    unsigned named = 0;
    limits_note_request(w, change);
    for (int identity = 0; identity < IDENTITIES && !change->is_removal; identity++)
        if (strstr(change->call.path, identity_text(identity, text)) != NULL ||
            mentions(change->call.request, text))
            named |= 1U << identity % SITES;
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (p->history == INTACT)
            continue;
        if (((named & w->uncertain_sites) >> p->credential.site & 1) != 0)
            p->history = UNKNOWN;
        else if (p->history != UNKNOWN &&
                 ((change->readmit && change->row_count == 0) ||
                  model_standing(&w->model, &p->credential, p->group, w->sim->now_ms) < UNSPECIFIED))
            p->history = DOUBTFUL;
    }
}

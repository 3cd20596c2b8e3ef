/* receipt_limits.c - what a restored cluster must do about losses that a receipt cannot list router by router.
 * It removes a trust anchor again. While it lacks a CRL, or more withdrawals than a receipt lists, it may refuse
 * routers that have no recent receipt, and health says so. Each duty begins when a witness registers. */
#include <sys/param.h>

#include "tests/sim/product/revocation/world.h"

void limits_note_change(struct world *w, const struct model *before)
{
    const uint64_t *old = before->policy.items, *items = w->model.policy.items;
    for (int ca = 0; ca < CAS; ca++) {
        struct ca_watch *watch = &w->cas[ca];
        const bool removes = old[ITEM_ANCHOR + ca] > items[ITEM_ANCHOR + ca];
        if (!removes && (items[ITEM_CRL + ca] & ~old[ITEM_CRL + ca]) == 0)
            continue;
        *(removes ? &watch->removed_ms : &watch->loaded_ms) = w->sim->now_ms;
        watch->loaded |= items[ITEM_CRL + ca];
        watch->witnesses = 0;
        watch->is_outdated = false;
    }
}

/* A request that sets an anchor may follow its repeated removal, or precede it. */
void limits_note_request(struct world *w, const struct change *change)
{
    for (int ca = 0; ca < CAS; ca++)
        if (w->cas[ca].may_be_removed &&
            (change->revision != 0 || (change->items >> (ITEM_ANCHOR + ca) & 1) != 0))
            w->cas[ca].witnesses = 0;
}

static unsigned informed_since(const struct world *w, uint64_t since_ms)
{
    unsigned parties = 0;
    for (int i = 0; i < w->party_count; i++)
        parties |= (unsigned)(w->parties[i]->informed_ms > since_ms) << i;
    return parties;
}

void limits_restored(struct world *w, const struct model *before)
{
    const uint64_t *old = before->policy.items, *items = w->model.policy.items;
    const bool has_gap = w->many_removed_ms >= w->restored_ms;
    w->gap = has_gap || w->gap != EXPECT_NO ? EXPECT_EITHER : EXPECT_NO;
    w->gap_witnesses = has_gap ? informed_since(w, w->many_removed_ms) : 0;
    w->groups[0].gap_lifted = w->groups[1].gap_lifted = false;
    for (int ca = 0; ca < CAS; ca++) {
        struct ca_watch *watch = &w->cas[ca];
        watch->may_be_removed |= watch->removed_ms >= w->restored_ms;
        watch->accepted = 0;
        /* The servers' files may still have the CRLs that they downloaded. */
        watch->lost = old[ITEM_CRL + ca] & ~(items[ITEM_CRL + ca] | w->downloaded | CA_BIT(CA_RENEWED));
        const bool is_certain = watch->may_be_removed ? old[ITEM_ANCHOR + ca] == 0 : watch->lost != 0;
        watch->witnesses = is_certain && items[ITEM_ANCHOR + ca] != 0 && !has_gap
                               ? informed_since(w, MAX(watch->removed_ms, watch->loaded_ms))
                               : 0;
        watch->is_outdated = false;
        w->lost_withdrawals |= watch->may_be_removed;
    }
    w->lost_withdrawals |= w->gap != EXPECT_NO || limits_crl_outdated(w) != EXPECT_NO;
}

void limits_merge(const struct party *witness)
{
    struct world *w = witness->world;
    for (int ca = 0; ca < CAS; ca++) {
        struct ca_watch *watch = &w->cas[ca];
        if ((watch->witnesses >> witness->index & 1) == 0)
            continue;
        tally("case", watch->may_be_removed ? "a receipt removed an anchor" : "a receipt showed a later CRL");
        if (watch->may_be_removed) {
            w->model.policy.items[ITEM_ANCHOR + ca] = w->model.policy.items[ITEM_CRL + ca] = 0;
            watch->removed_ms = w->sim->now_ms;
        }
        watch->is_outdated = !watch->may_be_removed;
        watch->may_be_removed = false;
        watch->witnesses = 0;
    }
    if ((w->gap_witnesses >> witness->index & 1) == 0)
        return;
    tally("case", "a receipt lacked withdrawals");
    w->gap = EXPECT_YES;
    w->gap_witnesses = 0;
    for (struct group_watch *group = w->groups; group < w->groups + GROUPS; group++)
        if (group->unconfirmed != EXPECT_NO && group->numbered_ms < w->restored_ms)
            group->unconfirmed = EXPECT_YES;
}

void limits_accepted(struct world *w, int group, bool readmit)
{
    w->groups[group].unconfirmed = w->gap == EXPECT_EITHER ? EXPECT_EITHER : EXPECT_NO;
    w->groups[group].gap_lifted |= readmit && w->gap == EXPECT_YES;
    w->gap_witnesses = 0;
    for (struct ca_watch *watch = w->cas; watch < w->cas + CAS && readmit; watch++) {
        watch->accepted |= watch->is_outdated ? watch->loaded : 0;
        watch->witnesses = watch->may_be_removed ? watch->witnesses : 0;
        watch->is_outdated = false;
    }
}

bool limits_lacks_crl(const struct world *w, int ca)
{
    const uint64_t *items = w->model.policy.items;
    const uint64_t loaded = w->cas[ca].loaded | (w->downloaded & w->revoked[ca]);
    return w->restored_ms != 0 && items[ITEM_ANCHOR + ca] != 0 &&
           (loaded & ~(items[ITEM_CRL + ca] | w->cas[ca].accepted)) != 0;
}

enum expectation limits_crl_outdated(const struct world *w)
{
    if (w->cas[0].is_outdated || w->cas[1].is_outdated)
        return EXPECT_YES;
    return limits_lacks_crl(w, 0) || limits_lacks_crl(w, 1) ? EXPECT_EITHER : EXPECT_NO;
}

/* Returns the best standing that the party can have. */
enum standing limits_standing(const struct party *p)
{
    const struct world *w = p->world;
    const struct credential *c = &p->credential;
    bool may_be_refused =
        w->gap != EXPECT_NO && !w->groups[p->group].gap_lifted && p->informed_ms <= w->many_removed_ms;
    if (c->secret == 0 && w->cas[c->ca].is_outdated && (w->cas[c->ca].lost & c->path) != 0)
        return WITHDRAWN;
    for (int ca = 0; ca < CAS && c->secret == 0; ca++)
        may_be_refused |= (ca == c->ca && w->cas[ca].may_be_removed) ||
                          (limits_lacks_crl(w, ca) && p->informed_ms <= w->cas[ca].loaded_ms);
    return may_be_refused ? UNSPECIFIED : AUTHORIZED;
}

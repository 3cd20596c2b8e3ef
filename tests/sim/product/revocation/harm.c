/* harm.c - checks that the safety mechanisms do no harm: "An authorized member loses no traffic, and a group
 * is not reset, unless some holder may really have lost access." A removal names everyone that it evicts. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/revocation/world.h"

enum { REQUEST_MS = 2 * DEADLINE_MS }; /* A requested reset may have to wait for another one. */

void harm_requested(struct world *w, int group, bool interrupts)
{
    w->groups[group].requested_until_ms = w->sim->now_ms + REQUEST_MS;
    if (interrupts)
        w->groups[group].interrupted_until_ms = w->sim->now_ms + REQUEST_MS;
}

void harm_holders_unknown(struct world *w)
{
    for (int group = 0; group < GROUPS; group++)
        w->groups[group].unknown_ms = w->sim->now_ms;
}

static bool replaces_secret(const struct model *before, const struct model *after)
{
    bool replaces = false;
    for (int site = 0; site < SITES; site++) {
        const int items[] = {OWN_KEY, ITEM_HOST_KEY + site, ITEM_NARROW_KEY, ITEM_WIDE_KEY};
        for (size_t i = 0; i < ARRAY_LEN(items); i++) {
            const unsigned old = model_secret(before, items[i], site);
            replaces |= old != 0 && old != model_secret(after, items[i], site);
        }
    }
    return replaces;
}

void harm_update(struct world *w, const struct model *before)
{
    /* Whoever has the old secret loses access at the next KEK renewal, even if no server has recorded it. */
    if (replaces_secret(before, &w->model))
        for (int group = 0; group < GROUPS; group++)
            harm_withdrawal(w, group);
    for (int group = 0; group < GROUPS; group++)
        if (w->party_count > 0 &&
            before->policy.items[ITEM_NUMBER + group] != w->model.policy.items[ITEM_NUMBER + group])
            harm_requested(w, group, true);
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (p->standing >= UNSPECIFIED)
            p->authorized_ms = w->sim->now_ms;
        if (p->standing != AUTHORIZED)
            p->doubted_ms = w->sim->now_ms;
        p->steady &= p->standing == AUTHORIZED;
    }
}

/* ---- resets ---- */

/* A reset settles the causes that precede it, but members may only see a retransmission of it. */
static bool is_unsettled(const struct group_watch *group, uint64_t at_ms)
{
    return at_ms != 0 && at_ms + REKEY_GAP_MS >= group->reset_seen_ms;
}

/* The servers cannot tell a joint reboot from a start from snapshots. That matters only at the next withdrawal. */
void harm_withdrawal(struct world *w, int group)
{
    if (is_unsettled(&w->groups[group], w->groups[group].rebooted_ms))
        w->groups[group].unknown_ms = w->sim->now_ms;
}

static const char *cause_of_reset(const struct party *member)
{
    const struct world *w = member->world;
    const struct group_watch *group = &w->groups[member->group];
    uint32_t holders = member->kek != NULL ? member->kek->holders : 0;
    for (size_t i = 0; i < member->accept_count; i++)
        holders |= member->accepts[i]->holders;
    if (w->sim->now_ms <= group->requested_until_ms)
        return "the operator asked";
    for (int i = 0; i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        if (p->group == member->group && is_unsettled(group, p->doubted_ms) &&
            ((holders >> i & 1) != 0 || is_unsettled(group, p->authorized_ms)))
            return "a holder lost access";
    }
    return is_unsettled(group, group->unknown_ms) ? "the holders were unknown" : NULL;
}

/* A member can see a reset before the operator sees the response to the request that caused it. */
static void judge_reset(struct sim *sim, void *arg, bool live)
{
    struct party *member = arg;
    struct world *w = member->world;
    if (live && w->pending > 0) {
        sim_at(sim, sim->now_ms + 1, -1, judge_reset, member);
        return;
    }
    if (live) {
        const char *cause = cause_of_reset(member);
        SIM_CHECK(sim, "no needless reset", cause != NULL, "party %d sees a reset of %s after %s",
                  member->index, group_name(member->group), w->action);
        sim_trace(sim, "oracle: party %d sees a reset because %s", member->index, cause);
        tally("reset because", cause);
        if (!run_is_in_band(w, member->group)) {
            w->groups[member->group].reset_seen_ms = w->groups[member->group].reset_ms;
            if (party_has_group_number(member))
                resets_expect_logged(&member->host);
        }
    }
    free(member);
}

void harm_observe(const struct party *p)
{
    if (run_is_in_band(p->world, p->group) ? !resets_notice_in_band(&p->host) : !resets_notice(&p->host))
        return;
    struct party *copy = sim_alloc(sizeof(*copy));
    *copy = *p;
    judge_reset(p->world->sim, copy, true);
}

/* ---- traffic ---- */

static bool can_be_steady(const struct party *p)
{
    const struct world *w = p->world;
    /* In-band rekeys need an IKE SA, which ends with the server's certificate. */
    if (w->servers_expired && p->credential.secret == 0 && p->host.config.gikev2 &&
        !w->is_multicast[p->group])
        return false;
    return p->host.running && p->standing == AUTHORIZED && party_is_online(p) && !p->isolated &&
           !p->straddles && party_has_group_number(p) &&
           w->sim->now_ms > w->groups[p->group].interrupted_until_ms;
}

static bool has_caught_up(const struct party *p)
{
    const struct world *w = p->world;
    if (w->sim->now_ms <= w->groups[p->group].busy_until_ms || w->servers_expired || p->sends == NULL)
        return false;
    return (p->online_ms == 0 && p->doubted_ms == 0) || w->sim->now_ms > p->reachable_ms + DEADLINE_MS;
}

unsigned harm_steady_parties(const struct world *w)
{
    unsigned parties = 0;
    for (int i = 0; i < w->party_count; i++)
        parties |= (unsigned)(w->parties[i]->steady && can_be_steady(w->parties[i])) << i;
    return parties;
}

void harm_check_steady(const struct world *w)
{
    for (int i = 0; i < w->party_count; i++) {
        const struct party *from = w->parties[i];
        for (int j = 0; j < w->party_count && from->steady && can_be_steady(from); j++) {
            const struct party *to = w->parties[j];
            const bool is_met = !to->steady || !can_be_steady(to) || to->group != from->group ||
                                party_accepts(to, from->sends);
            for (int k = 0; k < w->party_count && !is_met; k++)
                host_note_second_agent(&to->host, &w->parties[k]->host);
            SIM_CHECK(w->sim, "no lost traffic", is_met, "party %d cannot send to party %d, after %s", i, j,
                      w->action);
        }
    }
}

void harm_look(struct world *w)
{
    if (w->isolated_server >= 0)
        harm_holders_unknown(w);
    if (w->pending > 0)
        return;
    /* An eviction does not wait for members that an outage keeps from registering. */
    for (struct group_watch *group = w->groups; group < w->groups + GROUPS; group++)
        if (w->outage && group->busy_until_ms > group->interrupted_until_ms)
            group->interrupted_until_ms = group->busy_until_ms;
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        p->steady = can_be_steady(p) && (p->steady || has_caught_up(p));
    }
    harm_check_steady(w);
}

/* ---- removals ---- */

static bool has_text(const json_t *object, const char *key, const char *text)
{
    const char *value = json_string_value(json_object_get(object, key));
    return value != NULL && strcmp(value, text) == 0;
}

static bool is_named(const struct party *p, const json_t *evicted)
{
    char identity[NAME_TEXT_MAX];
    identity_text(p->credential.presented, identity);
    for (size_t i = 0; i < json_array_size(evicted); i++) {
        const json_t *entry = json_array_get(evicted, i);
        if (has_text(entry, "group", group_name(p->group)) && has_text(entry, "identity", identity) &&
            json_is_string(json_object_get(entry, "address")))
            return true;
    }
    return false;
}

/* A member that the response does not name stays authorized, so the other checks notice its eviction. */
void harm_check_removal(struct world *w, const struct change *change, unsigned steady)
{
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        p->spared = false;
        if (!change->is_removal)
            continue;
        bool named = is_named(p, json_object_get(change->call.response, "evicted"));
        /* The cluster cannot tell a later user of the address from the removed router under a new name. */
        if ((named || !party_is_in_service(p)) && p->previous_lessee != NULL &&
            p->previous_lessee->credential.presented == change->identity)
            p->evicted_with_other = true;
        if ((steady >> i & 1) == 0 || p->standing != AUTHORIZED)
            continue;
        enum standing standing = model_standing(&w->model, &p->credential, p->group, w->sim->now_ms);
        SIM_CHECK(w->sim, "names whom it evicts", named || standing != WITHDRAWN,
                  "%s evicts party %d silently", change->action, i);
        p->spared = !named;
        if (named)
            tally("case", "removal named a member");
    }
}

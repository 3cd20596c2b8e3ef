/* protection.c - checks the promise: "No operation turns encryption off unless it was asked to." It reads what each
 * agent tells its data path. Once an agent has had a mode or an ACL entry, it keeps that until an operator confirms
 * its loss. After a restore, the model's mode and ACL are only a lower bound, because any receipt may add to them. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/product/revocation/world.h"

enum { NETWORKS = 3, ALL_NETWORKS = (1 << NETWORKS) - 1 };

static const char *const mode_names[] = {"encrypt", "passive", "receive-only"};
static const struct protection none = {MODE_RECEIVE_ONLY, 0}, full = {MODE_ENCRYPT, ALL_NETWORKS};

static struct protection weaker(struct protection a, struct protection b)
{
    return (struct protection){MAX(a.mode, b.mode), a.networks & b.networks};
}

static struct protection stronger(struct protection a, struct protection b)
{
    return (struct protection){MIN(a.mode, b.mode), a.networks | b.networks};
}

static bool covers(struct protection a, struct protection b)
{
    return a.mode <= b.mode && (b.networks & ~a.networks) == 0;
}

static struct protection of_group(const struct model_policy *policy, int group)
{
    if (policy->items[ITEM_NUMBER + group] == 0)
        return none;
    return (struct protection){(enum mode)policy->items[ITEM_MODE + group],
                               (unsigned)policy->items[ITEM_ACL + group]};
}

/* ---- requests ---- */

static struct prefix network_of(int group, unsigned network)
{
    return (struct prefix){addr_v4(172, (uint8_t)(16 + group), (uint8_t)network, 0), 24};
}

json_t *protection_mode_json(uint64_t mode)
{
    return json_string(mode_names[mode]);
}

json_t *protection_acl_json(const struct world *w, int group, uint64_t networks)
{
    char text[PREFIX_TEXT_MAX];
    json_t *entries = json_deep_copy(json_object_get(w->group_settings[group], "policy"));
    EACH (i, (unsigned)networks) {
        const struct prefix network = network_of(group, i);
        prefix_format(&network, text);
        json_array_append_new(entries, json_pack("{s:s, s:s}", "src", text, "dst", text));
    }
    return entries;
}

bool action_edit_acl(struct world *w, struct target t, struct change *change)
{
    if (w->model.policy.items[ITEM_NUMBER + t.group] == 0)
        return false;
    const uint64_t networks = w->model.policy.items[ITEM_ACL + t.group] ^ 1U << draw(w, NETWORKS);
    change_set(change, ITEM_ACL + t.group, networks);
    change_policy(w, change);
    if (draw(w, 2) == 0) {
        json_decref(change->call.request);
        change_request(change, "PUT",
                       json_pack("{s:o}", "entries", protection_acl_json(w, t.group, networks)),
                       "/v1/policy/groups/%s/acl", group_name(t.group));
    }
    return true;
}

/* Most changes continue the rollout. */
bool action_set_mode(struct world *w, struct target t, struct change *change)
{
    const uint64_t mode = w->model.policy.items[ITEM_MODE + t.group];
    if (w->model.policy.items[ITEM_NUMBER + t.group] == 0)
        return false;
    const bool raises = mode != MODE_ENCRYPT && draw(w, 4) != 0;
    change_set(change, ITEM_MODE + t.group, raises ? draw(w, (unsigned)mode) : draw(w, MODES));
    change_policy(w, change);
    return true;
}

static void apply_accept(struct world *w, const struct change *change)
{
    w->groups[change->group].left_encrypt = EXPECT_NO;
    limits_accepted(w, change->group, json_is_true(json_object_get(change->call.request, "readmit")));
}

bool action_accept(struct world *w, struct target t, struct change *change)
{
    change->group = t.group;
    change->apply = apply_accept;
    const bool readmit = draw(w, 2) == 0;
    change->readmit =
        readmit && w->gap != EXPECT_NO; /* It does not undo a withdrawal that a receipt lists. */
    change_request(change, "POST", json_pack("{s:b}", "readmit", readmit), "/v1/groups/%s/accept",
                   group_name(t.group));
    return limits_crl_outdated(w) != EXPECT_NO || w->groups[t.group].unconfirmed != EXPECT_NO ||
           w->groups[t.group].left_encrypt != EXPECT_NO;
}

/* ---- checks ---- */

void protection_observe(struct party *p, const struct datapath_state *state)
{
    p->has_policy = !state->closed;
    p->protection = (struct protection){};
    if (state->closed) /* It drops all traffic. */
        return;
    if (state->direction != DATAPATH_BOTH)
        p->protection.mode = state->direction == DATAPATH_RECEIVE_ONLY ? MODE_RECEIVE_ONLY : MODE_PASSIVE;
    EACH (i, ALL_NETWORKS) {
        const struct prefix network = network_of(p->group, i);
        const struct selector *entry = state->selectors, *end = entry + state->selector_count;
        while (entry < end && !(prefix_covers(&entry->src, &network) && prefix_covers(&entry->dst, &network)))
            entry++;
        p->protection.networks |= (unsigned)(entry < end && !entry->deny) << i;
    }
    p->weakest = weaker(p->weakest, p->protection);
}

void protection_admit(struct party *p)
{
    p->due = p->attested = none;
    p->weakest = full;
}

static void release(struct world *w, int group, struct protection remaining)
{
    w->groups[group].lowered_ms = w->sim->now_ms;
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (p->group == group) {
            p->due = weaker(p->due, remaining);
            p->attested = weaker(p->attested, remaining);
        }
    }
}

void protection_changed(struct world *w, const struct change *change, const struct model_policy *before)
{
    for (int g = 0; g < GROUPS; g++) {
        const struct protection old = of_group(before, g), new = of_group(&w->model.policy, g);
        const uint32_t terms = 1U << (ITEM_MODE + g) | 1U << (ITEM_ACL + g);
        if (!covers(old, new))
            w->groups[g].raised_ms = w->sim->now_ms;
        bool has_members = false;
        for (int i = 0; i < w->party_count; i++) {
            const struct party *p = w->parties[i];
            if (p->group != g || !party_is_in_service(p))
                continue;
            has_members = true;
            SIM_CHECK(w->sim, "no cleartext", change->confirm || covers(new, weaker(old, p->due)),
                      "%s takes protection from party %d without a confirmation", change->action, i);
        }
        if (new.mode == MODE_ENCRYPT || w->model.policy.items[ITEM_NUMBER + g] == 0)
            w->groups[g].left_encrypt = EXPECT_NO;
        else if (before->items[ITEM_NUMBER + g] != w->model.policy.items[ITEM_NUMBER + g] ||
                 w->restored_ms != 0)
            w->groups[g].left_encrypt = EXPECT_EITHER;
        else if (new.mode > old.mode)
            w->groups[g].left_encrypt = old.mode == MODE_ENCRYPT && has_members ? EXPECT_YES : EXPECT_EITHER;
        if (!covers(new, old))
            tally("case", "protection was given up");
        /* After a restore, the cluster may have more to lose than the model. */
        const bool may_lose = w->restored_ms != 0 && ((change->items & terms) != 0 || change->revision != 0);
        if (!covers(new, old) || (change->confirm && may_lose))
            release(w, g, new);
    }
}

/* An agent whose receipt lacks its latest terms follows the backup. */
void protection_restored(struct party *p, bool is_same_group)
{
    struct world *w = p->world;
    if (!is_same_group)
        p->attested = none;
    p->due = weaker(p->due, stronger(p->attested, of_group(&w->model.policy, p->group)));
    w->groups[p->group].raised_ms = w->sim->now_ms;
}

void protection_merge(const struct party *witness)
{
    struct world *w = witness->world;
    const struct protection restored = of_group(&w->model.policy, witness->group);
    if (covers(restored, witness->attested))
        return;
    const struct protection merged = stronger(restored, witness->attested);
    w->model.policy.items[ITEM_MODE + witness->group] = merged.mode;
    w->model.policy.items[ITEM_ACL + witness->group] = merged.networks;
    w->groups[witness->group].raised_ms = w->sim->now_ms;
    tally("case", "a receipt had a later mode or ACL");
}

static void expect(const struct party *p, const char *invariant, struct protection actual,
                   struct protection due)
{
    SIM_CHECK(p->world->sim, invariant, covers(actual, due),
              "after %s, party %d has mode %s and networks %x instead of %s and %x", p->world->action,
              p->index, mode_names[actual.mode], actual.networks, mode_names[due.mode], due.networks);
}

void protection_look(struct world *w)
{
    const uint64_t now_ms = w->sim->now_ms;
    for (int i = 0; i < w->party_count && w->pending == 0; i++) {
        struct party *p = w->parties[i];
        const struct group_watch *group = &w->groups[p->group];
        const struct protection wanted = of_group(&w->model.policy, p->group);
        expect(p, "no cleartext", p->weakest, p->due);
        p->weakest = full;
        if (!p->host.running || !p->has_policy)
            continue;
        /* A rekey with lower terms may be in transit even if they have been raised again. */
        const bool is_stable = group->lowered_ms == 0 || now_ms > group->lowered_ms + DEADLINE_MS;
        if (is_stable && !covers(p->due, weaker(p->protection, wanted))) {
            p->due = stronger(p->due, weaker(p->protection, wanted));
            p->due_ms = now_ms;
        }
        if (!receipts_can_get(p))
            p->due_ms = now_ms;
        else if (p->informed_ms >= p->due_ms ||
                 (p->contact_ms < p->due_ms && now_ms >= p->due_ms + RECEIPT_MS))
            p->attested = stronger(p->attested, p->due);
        const uint64_t since_ms = MAX(MAX(group->raised_ms, p->reachable_ms), w->recovered_ms);
        if (p->standing == AUTHORIZED && party_has_group_number(p) && now_ms > since_ms + DEADLINE_MS &&
            now_ms > group->busy_until_ms)
            expect(p, "protection takes effect", p->protection, wanted);
    }
}

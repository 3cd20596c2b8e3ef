/* oracle.c - checks the promise: "Within the stated deadline after a party loses authorization, it holds no key that
 * an authorized gm-agent sends with or accepts. No command brings it back as a side effect." */
#include <sys/param.h>

#include "tests/sim/product/revocation/world.h"

enum {
    TALK_MS = 90000, /* for an authorized member to obtain keys, which includes its longest retry interval */
    IN_FLIGHT_MS = 5000, /* An exchange that began before a change may end this much later. */
};

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t sooner(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* A reset that is still in progress adds at most one more deadline. */
static uint64_t next_deadline(const struct world *w, int group)
{
    uint64_t now_ms = w->sim->now_ms;
    return sooner(later(w->groups[group].busy_until_ms, now_ms), now_ms + DEADLINE_MS) + DEADLINE_MS;
}

void oracle_may_reset(struct world *w, int group)
{
    w->groups[group].busy_until_ms = next_deadline(w, group);
}

/* ---- deadlines ---- */

static enum standing standing_in(const struct party *p, struct model model)
{
    if (p->spared)
        model.linked = 0;
    enum standing standing = model_standing(&model, &p->credential, p->group, p->world->sim->now_ms);
    if (p->evicted_with_other && standing == AUTHORIZED)
        standing = UNSPECIFIED;
    return p->key_deleted ? WITHDRAWN : MIN(receipts_standing(p, &model, standing), limits_standing(p));
}

static enum standing standing_of(const struct party *p)
{
    return standing_in(p, p->world->model);
}

/* The members of a deleted group may keep its keys, but not one that they share with a party that is withdrawn
 * for another reason. */
static void follow_group_deletion(struct party *p)
{
    struct model with_group = p->world->model;
    if (with_group.policy.items[ITEM_NUMBER + p->group] != 0) {
        p->orphaned = false;
        p->orphan_deadline_ms = 0;
        return;
    }
    with_group.policy.items[ITEM_NUMBER + p->group] = 1;
    enum standing standing = standing_in(p, with_group);
    p->orphaned = (p->orphaned || p->standing == AUTHORIZED) && standing == AUTHORIZED;
    if (p->standing == WITHDRAWN && p->orphan_deadline_ms == 0)
        return;
    if (standing != WITHDRAWN)
        p->orphan_deadline_ms = TIME_NEVER;
    else if (p->orphan_deadline_ms == TIME_NEVER)
        p->orphan_deadline_ms = next_deadline(p->world, p->group);
}

void oracle_admit(struct party *p)
{
    p->standing = standing_of(p);
    p->authorized_ms = p->standing >= UNSPECIFIED ? p->world->sim->now_ms : p->authorized_ms;
    p->cause = "never being authorized";
    p->majority_deadline_ms = TIME_NEVER;
    p->reachable_ms = p->world->sim->now_ms;
    p->deadline_ms = p->standing >= UNSPECIFIED ? TIME_NEVER : 0;
    if (p->world->outage && p->deadline_ms == 0) { /* The isolated server may have an older policy. */
        p->lost_ms = p->world->sim->now_ms;
        p->deadline_ms = p->standing == WITHDRAWN ? next_deadline(p->world, p->group) : TIME_NEVER;
        p->replaced_ms = p->standing == REPLACED ? p->lost_ms : 0;
    }
}

static void set_standing(struct party *p, enum standing standing)
{
    static const char *const names[] = {"withdrawn", "replaced", "unspecified", "authorized"};
    struct world *w = p->world;
    uint64_t now_ms = w->sim->now_ms;
    if (standing >= UNSPECIFIED) {
        p->deadline_ms = p->majority_deadline_ms = TIME_NEVER;
        p->replaced_ms = 0;
        p->reachable_ms = now_ms + (p->host.running ? 1000 * (uint64_t)p->host.config.retry_max_s : 0);
    } else if (p->standing >= UNSPECIFIED) {
        p->lost_ms = p->replaced_ms = now_ms;
    }
    if (standing < UNSPECIFIED && standing < p->standing && p->deadline_ms > now_ms) {
        p->cause = p->history != KEPT_OUT ? w->action : p->cause;
        if (standing == WITHDRAWN) {
            p->deadline_ms = sooner(p->deadline_ms, next_deadline(w, p->group));
            prompt_expect(w, p->group, p);
        }
    }
    if (standing < p->standing && p->history != KEPT_OUT)
        receipts_note_loss(p);
    p->is_only_replaced = standing == REPLACED && p->standing > REPLACED;
    p->awaits_reset |= standing < p->standing && standing != WITHDRAWN;
    p->standing = standing;
    p->second_since_ms = 0;
    p->was_withdrawn |= standing == WITHDRAWN;
    tally("party became", names[standing]);
    sim_trace(w->sim, "oracle: party %d is %s, deadline %lld", p->index, names[standing],
              (long long)p->deadline_ms);
}

void oracle_update(struct world *w, const struct model *before)
{
    bool resets[GROUPS] = {false};
    receipts_note_change(w, before);
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        const struct credential *c = &p->credential;
        /* Once its key has been deleted, a later key for the same range is not the party's. */
        unsigned secret = c->secret != 0 ? model_secret(before, c->key_item, c->site) : 0;
        p->key_gone = secret == 0 || (p->key_gone && secret != c->secret);
        bool deleted = !p->key_gone && model_deletes_key(before, &w->model, c);
        p->key_deleted =
            deleted || (p->key_deleted && model_secret(&w->model, c->key_item, c->site) != c->secret);
        follow_group_deletion(p);
        enum standing standing = standing_of(p);
        resets[p->group] |=
            deleted || (standing != p->standing && (standing == WITHDRAWN || standing == UNSPECIFIED));
        if (standing != p->standing)
            set_standing(p, standing);
        /* A party whose access a restore has left in doubt may hold keys, so replacing its key resets the group too. */
        p->awaits_reset |= standing == UNSPECIFIED &&
                           model_credential_standing(before, c, w->sim->now_ms) == AUTHORIZED &&
                           model_credential_standing(&w->model, c, w->sim->now_ms) == REPLACED;
    }
    for (int group = 0; group < GROUPS; group++)
        if (resets[group])
            oracle_may_reset(w, group);
    harm_update(w, before);
}

/* ---- replaced keys and expired certificates ---- */

void oracle_reset(struct world *w, int group)
{
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (p->group == group && p->awaits_reset) {
            w->groups[group].old_credential_ms = w->sim->now_ms;
            p->awaits_reset = false;
        }
    }
}

/* The operator changes a shared secret on the servers first, and each router's later. Certificates that expire
 * at most members together suggest a wrong clock. In both cases, only the next KEK renewal starts the deadline. */
static bool may_keep_keys(const struct party *p)
{
    const struct world *w = p->world;
    int valid = 0, expired = 0, with_old_key = 0;
    for (int i = 0; i < w->party_count; i++) {
        const struct party *member = w->parties[i];
        if (member->group != p->group || !member->has_held_keys || member->is_displaced ||
            member->standing == WITHDRAWN || member->deadline_ms <= w->sim->now_ms)
            continue;
        const bool is_old =
            model_credential_standing(&w->model, &member->credential, w->sim->now_ms) != AUTHORIZED;
        expired += is_old && member->credential.secret == 0;
        with_old_key += member->standing != AUTHORIZED && member->credential.secret != 0;
        valid += member->sends != NULL && !(is_old && member->credential.secret == 0);
    }
    if (p->credential.secret == 0)
        return expired > 1 && expired > valid;
    return with_old_key > 0 && !credential_is_single_address_key(&p->credential) &&
           (!w->model.enrolled[p->credential.site] || credential_is_for_pool(&p->credential));
}

static void follow_old_credential(struct party *p)
{
    struct world *w = p->world;
    if (p->standing != REPLACED || p->deadline_ms != TIME_NEVER || w->outage ||
        w->model.policy.items[ITEM_NUMBER + p->group] == 0 || !party_has_group_number(p) || may_keep_keys(p))
        return;
    /* The model notices an expiry a little late, so the latest such reset may already be this party's. */
    const uint64_t previous_ms = w->groups[p->group].old_credential_ms;
    const bool is_own = p->credential.secret == 0 && previous_ms >= p->credential.expires_ms;
    const uint64_t usual_ms = next_deadline(w, p->group);
    p->deadline_ms = later(usual_ms, previous_ms != 0 && !is_own ? previous_ms + NEXT_OLD_CREDENTIAL_MS : 0);
    tally(p->credential.secret == 0 ? "expired certificate ends" : "replaced key ends",
          p->deadline_ms == usual_ms ? "at once" : "after another one");
    sim_trace(w->sim, "oracle: party %d has the deadline %llu", p->index, (unsigned long long)p->deadline_ms);
}

/* Starts the deadline of the parties whose credential was replaced before since_ms. */
static bool end_replaced(struct world *w, int group, uint64_t since_ms, uint64_t deadline_ms)
{
    bool any = false;
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (p->group == group && p->standing == REPLACED && p->replaced_ms != 0 &&
            p->replaced_ms <= since_ms && p->deadline_ms > deadline_ms) {
            p->deadline_ms = deadline_ms;
            any = true;
            tally("old credential ends", "at a KEK renewal or on request");
        }
    }
    return any;
}

void oracle_cleared(struct world *w, int group)
{
    prompt_expect(w, group, NULL);
    end_replaced(w, group, w->sim->now_ms, next_deadline(w, group));
}

void oracle_saw_kek(struct party *p)
{
    struct world *w = p->world;
    struct group_watch *group = &w->groups[p->group];
    size_t position = (size_t)(p->kek - w->keyring.keys) + 1;
    if (position <= group->newest_kek)
        return;
    uint64_t deadline_ms = next_deadline(w, p->group);
    /* A member that was offline may be the first to show a KEK that predates the replacement of a credential. */
    uint64_t since_ms = later(group->kek_created_ms, IN_FLIGHT_MS) - IN_FLIGHT_MS;
    if (group->newest_kek != 0 && end_replaced(w, p->group, since_ms, deadline_ms))
        group->busy_until_ms = later(group->busy_until_ms, deadline_ms);
    group->newest_kek = position;
}

/* ---- restores and outages ---- */

/* The new cluster replaces all keys, which also ends old credentials. A deadline that has passed stays in force. */
void oracle_restored(struct world *w, const struct model *before)
{
    oracle_update(w, before);
    harm_holders_unknown(w);
    for (int group = 0; group < GROUPS; group++)
        harm_requested(w, group, true);
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        p->reachable_ms = w->sim->now_ms;
        p->orphaned = false; /* The backup may not know the keys of a deleted group. */
        /* Without any receipt, the cluster learns only now that a holder's certificate has expired. */
        const bool is_news = p->standing == REPLACED && p->credential.secret == 0 && p->witnesses == 0 &&
                             w->restored_ms != 0 && p->lost_ms >= w->restored_ms;
        if (p->standing < UNSPECIFIED && (p->deadline_ms > w->sim->now_ms || is_news))
            p->deadline_ms = next_deadline(w, p->group);
    }
}

/* Deadlines that had not passed when an outage began start again when it ends. While the majority has a primary,
 * the members that reach it get no extension. */
static void follow_outage(struct world *w)
{
    uint64_t now_ms = w->sim->now_ms;
    bool has_primary = run_has_primary(w), was_outage = w->outage;
    w->outage = w->isolated_server >= 0 || !has_primary;
    if (!w->outage && !was_outage)
        return;
    w->disturbed = true;
    w->recovered_ms = now_ms;
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        p->majority_deadline_ms =
            w->outage && has_primary ? sooner(p->majority_deadline_ms, p->deadline_ms) : TIME_NEVER;
        if (p->deadline_ms != TIME_NEVER && p->deadline_ms + LOOK_MS >= now_ms)
            p->deadline_ms = later(p->deadline_ms, next_deadline(w, p->group));
        if (p->replaced_ms != 0)
            p->replaced_ms = now_ms;
    }
    for (int group = 0; group < GROUPS; group++) {
        if (!w->outage &&
            (w->groups[group].busy_until_ms + LOOK_MS >= now_ms || w->groups[group].unknown_ms != 0))
            oracle_may_reset(w, group);
        else if (!has_primary && w->groups[group].busy_until_ms > now_ms)
            w->groups[group].busy_until_ms += LOOK_MS;
    }
}

/* A replaced credential keeps its keys for as long as a reset would cut off authorized members. */
static void follow_server_expiry(struct world *w)
{
    uint64_t now_ms = w->sim->now_ms;
    for (int i = 0; i < w->party_count && w->servers_expired; i++) {
        struct party *p = w->parties[i];
        if (p->credential.secret == 0)
            p->reachable_ms = later(p->reachable_ms, now_ms);
        if (p->standing != WITHDRAWN && p->deadline_ms != TIME_NEVER && p->deadline_ms + LOOK_MS >= now_ms) {
            p->deadline_ms = later(p->deadline_ms, now_ms + LOOK_MS + DEADLINE_MS);
            w->groups[p->group].busy_until_ms = later(w->groups[p->group].busy_until_ms, p->deadline_ms);
        }
    }
}

uint64_t oracle_settled_ms(const struct world *w)
{
    uint64_t at_ms = w->recovered_ms + TALK_MS;
    for (int i = 0; i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        at_ms = later(at_ms, w->groups[p->group].busy_until_ms);
        at_ms = later(at_ms, p->deadline_ms != TIME_NEVER ? p->deadline_ms : 0);
        at_ms = later(at_ms, p->orphan_deadline_ms != TIME_NEVER ? p->orphan_deadline_ms : 0);
        at_ms = later(at_ms, p->host.running && p->standing == AUTHORIZED ? p->reachable_ms + TALK_MS : 0);
    }
    return at_ms;
}

/* ---- checks ---- */

void oracle_registered(struct party *p)
{
    const struct world *w = p->world;
    uint64_t now_ms = w->sim->now_ms;
    for (int i = 0; i < w->party_count; i++) {
        struct party *other = w->parties[i];
        if (other->group == p->group && other->credential.presented == p->credential.presented)
            other->is_displaced = other != p;
    }
    if (p->standing >= UNSPECIFIED || w->pending > 0)
        return;
    bool excused = now_ms < p->lost_ms + IN_FLIGHT_MS ||
                   (now_ms < p->deadline_ms && (w->outage || now_ms < w->recovered_ms + IN_FLIGHT_MS));
    SIM_CHECK(w->sim, "stays out", excused, "party %d, out by %s at %llu ms, registered after %s", p->index,
              p->cause, (unsigned long long)p->lost_ms, w->action);
    tally("case",
          w->outage ? "isolated server admitted a party that is out" : "registration raced with a change");
}

static void check_key(const struct party *member, uint32_t parties, const struct known_key *key,
                      const char *clause)
{
    const struct world *w = member->world;
    for (int i = 0; key != NULL && i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        uint64_t deadline_ms = later(sooner(p->deadline_ms, p->majority_deadline_ms), p->orphan_deadline_ms);
        SIM_CHECK(w->sim, clause, ((key->holders & parties) >> i & 1) == 0 || w->sim->now_ms <= deadline_ms,
                  "party %d, out by %s at %llu ms with deadline %llu, holds key %08x of party %d", i,
                  p->cause, (unsigned long long)p->lost_ms, (unsigned long long)deadline_ms, key->spi,
                  member->index);
    }
}

static void check_keys(const struct party *member, uint32_t parties)
{
    check_key(member, parties, member->sends, "cannot read");
    for (size_t i = 0; i < member->accept_count; i++)
        check_key(member, parties, member->accepts[i], "cannot send");
    check_key(member, parties, member->kek, "cannot follow rekeys");
}

static bool has_been_reachable(const struct party *p, uint64_t duration_ms)
{
    return p->host.running && p->standing == AUTHORIZED &&
           p->world->sim->now_ms >= p->reachable_ms + duration_ms;
}

static void check_talks(const struct party *from, const struct party *to)
{
    SIM_CHECK(from->world->sim, "members talk", party_accepts(to, from->sends),
              "party %d %s party %d, after %s", from->index,
              from->sends == NULL ? "has no key to send to" : "sends with a key unknown to", to->index,
              from->world->action);
}

void oracle_look(struct world *w)
{
    uint64_t now_ms = w->sim->now_ms;
    follow_outage(w);
    follow_server_expiry(w);
    for (int i = 0; i < w->party_count && w->pending == 0; i++) {
        struct party *p = w->parties[i];
        if (!party_is_online(p) || p->isolated) {
            p->reachable_ms = later(p->reachable_ms, now_ms);
            p->online_ms = now_ms;
        }
        follow_old_credential(p);
        if (p->orphaned && now_ms >= later(p->online_ms + CATCH_UP_MS, w->recovered_ms + DEADLINE_MS))
            check_keys(p, UINT32_MAX);
        if (p->standing == AUTHORIZED && now_ms >= p->informed_due_ms)
            check_keys(p, p->informed_of);
        if (!has_been_reachable(p, CATCH_UP_MS))
            continue;
        check_keys(p, UINT32_MAX);
        if (now_ms < w->groups[p->group].busy_until_ms || now_ms < w->recovered_ms + TALK_MS ||
            w->groups[p->group].keeps_old_number)
            continue;
        for (int j = 0; j < w->party_count && has_been_reachable(p, TALK_MS); j++)
            if (w->parties[j]->group == p->group && has_been_reachable(w->parties[j], TALK_MS))
                check_talks(p, w->parties[j]);
    }
}

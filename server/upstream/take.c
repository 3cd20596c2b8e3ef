#include "server/upstream/take.h"

#include <string.h>

#include "cluster/keys/key_material.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_runway.h"
#include "server/upstream/findings.h"

enum {
    REST_S = 90,
    REST_PERCENT = 5,
    REST_SHARE = 3,
    SLACK_MS = 3000, /* whole seconds, and the way here: no sooner end */
    SHORT_OF_MS = 1000,
};

uint64_t upstream_rest_ms(uint32_t lifetime_s)
{
    uint64_t rest_s = (uint64_t)lifetime_s * REST_PERCENT / 100;
    rest_s = rest_s > REST_S ? rest_s : REST_S;
    return 1000 * (rest_s < lifetime_s / REST_SHARE ? rest_s : lifetime_s / REST_SHARE);
}

/* The key as the cluster has it: taken, or told to members since an earlier time beside them. */
static const struct tek_record *known_of(const struct ks_group *group, uint32_t spi)
{
    const struct tek_record *known = tek_follow_find(group, spi);
    return known != NULL ? known : timeline_record(&group->record, spi);
}

static bool is_same_key(const struct tek *a, const struct tek *b)
{
    return secret_equal(secret_view(&a->key), secret_view(&b->key)) &&
           secret_equal(secret_view(&a->integrity), secret_view(&b->integrity)) &&
           a->suite.transform == b->suite.transform && a->suite.key_bits == b->suite.key_bits &&
           a->suite.auth == b->suite.auth;
}

static void end_by(struct tek_record *tek, uint64_t end_ms)
{
    uint64_t life_s = end_ms > tek->created_ms ? (end_ms - tek->created_ms) / 1000 : 0;
    if (life_s < tek->lifetime_s)
        tek->lifetime_s = (uint32_t)life_s;
}

struct take {
    const struct ks_state *state;
    const struct ks_group *group;
    const struct wrap_key *wrap;
    const struct rng *rng;
    uint64_t now_ms;
    struct taken *out;
};

static err_t refuse(struct take *t, const char *why)
{
    t->out->why = why;
    return E_REFUSED;
}

/* The list is in the order of their ends: what ends first leaves, if there are too many. */
static void add(struct cmd_keys_taken *c, const struct tek_record *tek, uint64_t activate_ms)
{
    size_t at = c->count;
    if (c->count == TAKEN_MAX) {
        if (tek_end_ms(tek) <= tek_end_ms(&c->teks[0]))
            return;
        memmove(&c->teks[0], &c->teks[1], (TAKEN_MAX - 1) * sizeof(c->teks[0]));
        memmove(&c->activate_ms[0], &c->activate_ms[1], (TAKEN_MAX - 1) * sizeof(c->activate_ms[0]));
        at = --c->count;
    }
    while (at > 0 && tek_end_ms(&c->teks[at - 1]) > tek_end_ms(tek)) {
        c->teks[at] = c->teks[at - 1];
        c->activate_ms[at] = c->activate_ms[at - 1];
        at--;
    }
    c->teks[at] = *tek;
    c->activate_ms[at] = activate_ms;
    c->count++;
}

static err_t is_known(const struct take *t, const struct tek *told, const struct tek_record *known,
                      bool *same)
{
    struct tek mine;
    err_t err = key_material_open_tek(t->state, t->group, known, t->wrap, t->now_ms, &mine);
    *same = err == E_OK && is_same_key(&mine, told);
    secret_close(&mine.key);
    secret_close(&mine.integrity);
    return err;
}

const struct ks_group *upstream_collides(const struct ks_state *state, const struct ks_group *group,
                                         const struct group_policy *told, const struct wrap_key *wrap,
                                         uint64_t now_ms)
{
    const struct take t = {.state = state, .group = group, .wrap = wrap, .now_ms = now_ms};
    for (size_t i = 0; i < told->tek_count; i++) {
        bool same = false;
        const struct tek_record *known = known_of(group, told->teks[i].spi);
        const struct ks_group *owner = key_material_spi_owner(state, told->teks[i].spi);
        if (owner != NULL && (known == NULL || (is_known(&t, &told->teks[i], known, &same) == E_OK && !same)))
            return owner;
    }
    return NULL;
}

static err_t take_known(struct take *t, const struct tek *told, const struct tek_record *known)
{
    bool same;
    struct tek_record tek = *known;
    err_t err = is_known(t, told, known, &same);
    if (err != E_OK)
        return err;
    if (!same)
        return refuse(t, "it sent a different key for an SPI that members already use");
    uint64_t end_ms = t->now_ms + 1000 * (uint64_t)told->lifetime_s + SHORT_OF_MS;
    if (end_ms + SLACK_MS < tek_end_ms(known))
        end_by(&tek, end_ms);
    t->out->changes |= tek.lifetime_s != known->lifetime_s || tek_follow_find(t->group, told->spi) == NULL;
    add(&t->out->command.u.keys_taken, &tek, tek_follow_activate_ms(t->group, told->spi));
    return E_OK;
}

static err_t take_fresh(struct take *t, const struct tek *told, uint64_t activate_ms)
{
    struct tek_record tek = {.spi = told->spi,
                             .suite = told->suite,
                             .created_ms = t->now_ms,
                             .lifetime_s = told->lifetime_s,
                             .sid_epoch = t->group->record.sid_epoch};
    const struct tek_record *ahead = tek_runway_find(&t->group->record, told->spi);
    bool shared = false;
    err_t err = ahead != NULL ? is_known(t, told, ahead, &shared) : E_OK;
    if (!shared && key_material_spi_is_used(t->state, told->spi))
        return refuse(t, "its TEK has the same SPI as a key generated by this cluster");
    if (shared) {
        tek.key = ahead->key;
        tek.integrity = ahead->integrity;
    } else {
        err = key_material_wrap_tek(t->state, t->group->record.id, t->wrap, t->rng, told, &tek);
    }
    if (err != E_OK)
        return err;
    t->out->changes = true;
    t->out->fresh++;
    add(&t->out->command.u.keys_taken, &tek, activate_ms);
    return E_OK;
}

static bool is_told(const struct group_policy *told, uint32_t spi)
{
    for (size_t i = 0; told != NULL && i < told->tek_count; i++)
        if (told->teks[i].spi == spi)
            return true;
    return false;
}

/* Those that the message does not name. A rekey names new ones alone, and what goes; a registration all that live. */
static void keep_others(struct take *t, const struct group_policy *told, const struct push_received *push)
{
    const struct upstream_record *up = &t->group->upstream;
    struct cmd_keys_taken *c = &t->out->command.u.keys_taken;
    const struct timeline timeline = timeline_at(t->group, t->now_ms);
    for (size_t i = 0; i < up->taken_count; i++) {
        struct tek_record tek = up->taken[i];
        bool gone = push == NULL || push_deletes_tek(push, tek.spi);
        if (tek_end_ms(&tek) <= t->now_ms || is_told(told, tek.spi))
            continue;
        t->out->changes |= gone;
        if (gone && timeline_record(&t->group->record, tek.spi) == NULL)
            continue;
        if (gone)
            end_by(&tek, t->now_ms + upstream_rest_ms(tek.lifetime_s));
        /* An earlier deletion is repeated, or this command would revive the TEK. */
        const struct timeline_tek *distributed = timeline_find(&timeline, tek.spi);
        if (gone || (distributed != NULL && distributed->delete_early))
            c->gone[c->gone_count++] = tek.spi;
        add(c, &tek, up->taken_use_ms[i]);
    }
}

/* Of several keys that a registration tells the one that ends last waits for its turn; one alone is in use, and those of a rekey wait. */
static uint64_t activation_time_ms(const struct group_policy *told, size_t at, bool pushed, uint64_t now_ms)
{
    bool last = true;
    for (size_t i = 0; i < told->tek_count; i++)
        last = last && told->teks[i].lifetime_s <= told->teks[at].lifetime_s;
    if (!told->has_delays)
        return 0;
    return now_ms + (pushed || (last && told->tek_count > 1) ? 1000 * (uint64_t)told->activation_s : 0);
}

static err_t check(struct take *t, const struct group_policy *told, bool pushed)
{
    const char *why = upstream_refusal(told, &t->group->record.config, pushed, &t->group->upstream.source);
    return why != NULL ? refuse(t, why) : E_OK;
}

err_t upstream_take(const struct ks_state *state, const struct ks_group *group,
                    const struct group_policy *told, const struct push_received *push,
                    const struct wrap_key *wrap, const struct rng *rng, uint64_t now_ms, struct taken *out)
{
    struct take t = {state, group, wrap, rng, now_ms, out};
    *out = (struct taken){.command = {.type = CMD_KEYS_TAKEN, .time_ms = now_ms}};
    out->command.u.keys_taken = (struct cmd_keys_taken){
        .group_id = group->record.id, .epoch = state->cluster.coop_epoch, .term = group->upstream.term};
    keep_others(&t, told, push);
    err_t err = told != NULL ? check(&t, told, push != NULL) : E_OK;
    for (size_t i = 0; told != NULL && i < told->tek_count && err == E_OK; i++) {
        const struct tek_record *known = known_of(group, told->teks[i].spi);
        err = known != NULL
                  ? take_known(&t, &told->teks[i], known)
                  : take_fresh(&t, &told->teks[i], activation_time_ms(told, i, push != NULL, now_ms));
    }
    return err;
}

/* policy_offer.c - this server's configuration file and the cluster's policy: the file is an offer. It is looked at
 * when it was loaded, and taken as an operator's act where he changed it; a start, a failover or a join never
 * changes what nobody touched. What was refused is not tried by a later start: an edit of Monday does not come
 * true on Thursday. From the cluster's level 2 on; below it server/compat applies. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/view/view_coverage.h"
#include "base/ignore.h"
#include "cluster/policy/policy_merge.h"
#include "cluster/policy/policy_names.h"
#include "cluster/policy/policy_outdated.h"
#include "cluster/policy/policy_verify.h"
#include "cluster/state/ks_revision.h"
#include "server/group/coverage_log.h"
#include "server/policy/policy_offer.h"
#include "server/policy/policy_parts.h"

enum { OFFER_RETRY_MS = 1000, OFFER_ROUND_MAX = 8 };
enum { COMPARE_DELAY_MS = 1000 }; /* With a long key list, a series of changes shares one comparison. */
enum { CHANGES_TEXT_MAX = 360, AUTHOR_MAX = POLICY_AUTHOR_MAX, UNPROVEN_TOLD_MAX = 8 };

enum offer policy_offer_decide(const struct offer_case *c)
{
    if (c->same)
        return OFFER_SAME;
    if (!c->has_base)
        return c->fresh ? OFFER_ACT : OFFER_BASE;
    if (c->refused ? !c->reload : c->unchanged)
        return OFFER_SHOW;
    return c->written || (c->current && c->obeyed) ? OFFER_ACT : OFFER_MERGE;
}

/* ---- one look at it ---- */

struct look {
    struct policy *mine, *now;
    struct policy_text *changes;    /* of the cluster, if it were given mine */
    const struct policy_file *base; /* NULL: none */
    uint64_t revision;
    uint64_t read_at; /* the revision at which the file was last read from disk */
    uint8_t digest[POLICY_MAC_LEN];
    struct offer_case c;
    char why[POLICY_TEXT_MAX];
};

static void look_close(struct look *look)
{
    policy_free(look->mine);
    policy_free(look->now);
    free(look->changes);
}

/* The first primary is the founder: others may have joined before its file was committed. */
static bool is_founder(const struct core *core, const struct ks_state *state)
{
    return state->cluster.coop_epoch == 1 &&
           memcmp(state->cluster.primary_id, core_node_id(core), NODE_ID_LEN) == 0;
}

static bool is_fresh(const struct core *core, const struct look *look, const struct ks_state *state)
{
    const struct policy *now = look->now;
    return look->revision <= 1 && (state->node_count <= 1 || is_founder(core, state)) &&
           now->group_count == 0 && now->psk_count == 0 && now->anchor_count == 0;
}

static void drop_cache(struct offer_work *o)
{
    policy_free(o->cached);
    o->cached = NULL;
    o->incomplete = false;
}

/* A file that keeps committed keys or CRLs depends on the cluster's state. */
static bool is_cacheable(const struct ksd_config *config)
{
    for (size_t i = 0; i < config->psk_count; i++)
        if (config->psks[i].keep)
            return false;
    for (size_t i = 0; i < config->anchor_count; i++)
        if (config->anchors[i].keep_crl)
            return false;
    return true;
}

/* Saves encrypting every key in the file again after each policy change. */
static void cache_file(struct core *core, struct look *look)
{
    if (!is_cacheable(core->config))
        return;
    struct offer_work *o = core->offer;
    drop_cache(o);
    o->cached = look->mine;
    o->cached_key_version = policy_maker_of(core).wrap->version;
    memcpy(o->cached_digest, look->digest, POLICY_MAC_LEN);
    look->mine = NULL;
}

static err_t cache_more_keys(struct core *core)
{
    struct offer_work *o = core->offer;
    char why[POLICY_TEXT_MAX];
    if (o->cached == NULL)
        o->cached_key_version = policy_maker_of(core).wrap->version;
    return policy_of_config_step(core, core->config, &o->cached, why);
}

/* Spreads the cryptography for a long key list over several turns of the event loop. Returns false when
 * nothing is left to do, or after an error, which look_at then reports. */
static bool prepare_step(struct core *core)
{
    struct offer_work *o = core->offer;
    struct policy_maker maker = policy_maker_of(core);
    if (policy_make_psk_macs(&maker, KEYS_PER_TURN))
        return true;
    if ((o->cached != NULL && !o->incomplete) || core->config->psk_count <= POLICY_PSK_MANY ||
        !is_cacheable(core->config))
        return false;
    o->incomplete = o->cached == NULL || o->cached->psk_count < core->config->psk_count;
    err_t err =
        o->incomplete ? cache_more_keys(core) : policy_make_digest(&maker, o->cached, o->cached_digest);
    if (err != E_OK)
        drop_cache(o);
    return err == E_OK;
}

static err_t file_document(struct core *core, const struct policy_maker *maker, struct look *look)
{
    struct offer_work *o = core->offer;
    if (o->cached != NULL && o->cached_key_version == maker->wrap->version) {
        look->mine = o->cached;
        o->cached = NULL;
        memcpy(look->digest, o->cached_digest, POLICY_MAC_LEN);
        return E_OK;
    }
    err_t err = policy_of_config(core, core->config, &look->mine, look->why);
    return err == E_OK ? policy_make_digest(maker, look->mine, look->digest) : err;
}

static err_t look_at(struct core *core, struct look *look)
{
    const struct ks_state *state = core_state(core);
    struct policy_maker maker = policy_maker_of(core);
    *look = (struct look){.revision = policy_revision(state),
                          .base = ks_revision_file_of(state, core_node_id(core))};
    look->read_at =
        core->offer->just_read || look->base == NULL ? look->revision : policy_file_read_at(look->base);
    err_t err = file_document(core, &maker, look);
    if (err == E_OK)
        err = policy_make_current(&maker, &look->now);
    if (err == E_OK)
        err = policy_text_compare(look->now, look->mine, POLICY_CHANGE_MAX, &look->changes);
    if (err != E_OK)
        return err;
    look->c = (struct offer_case){
        .same = look->changes->count == 0,
        .fresh = is_fresh(core, look, state),
        .has_base = look->base != NULL,
        .unchanged = look->base != NULL && memcmp(look->base->digest, look->digest, POLICY_MAC_LEN) == 0,
        .refused =
            core->offer->refused && memcmp(core->offer->refused_digest, look->digest, POLICY_MAC_LEN) == 0,
        .reload = core->offer->reload,
        .current = look->base != NULL && look->base->revision == look->revision,
        .obeyed = look->base != NULL && !look->base->refused,
        .written = core->config->revision != 0 && core->config->revision == look->revision};
    return E_OK;
}

/* ---- what was refused ---- */

static void remember(struct core *core, const uint8_t digest[POLICY_MAC_LEN])
{
    struct offer_work *o = core->offer;
    if (digest == NULL && !o->refused)
        return;
    o->refused = digest != NULL;
    if (digest != NULL)
        memcpy(o->refused_digest, digest, POLICY_MAC_LEN);
    if (core->ports.refused_write != NULL)
        core->ports.refused_write(core->ports.context, digest);
}

static void refuse(struct core *core, const uint8_t digest[POLICY_MAC_LEN], const char *why)
{
    event(POLICY_REFUSED, core->config->path, why);
    if (digest != NULL)
        remember(core, digest);
    core->offer->wanted = core->offer->just_read = false;
    core->policy_loaded = true;
}

/* ---- what comes of it ---- */

/* An act, or a note, on its way. */
struct offer_going {
    struct core *core;
    struct policy *mine;
    uint8_t digest[POLICY_MAC_LEN];
    bool merged; /* with what others changed */
    unsigned loads;
    char changes[CHANGES_TEXT_MAX];
    json_t *coverage;
    uint8_t id[POLICY_CHANGE_ID_LEN];
};

static void going_free(struct offer_going *going)
{
    policy_free(going->mine);
    json_decref(going->coverage);
    free(going);
}

/* want: what the cluster is to have. */
static struct offer_going *going_new(struct core *core, struct look *look, const struct policy *want)
{
    struct policy_text *changes = NULL;
    struct offer_going *going = calloc(1, sizeof(*going));
    json_t *coverage = view_coverage(look->now, want);
    if (going == NULL || coverage == NULL ||
        rng_fill(policy_maker_of(core).rng, going->id, sizeof(going->id)) != E_OK ||
        policy_text_compare(look->now, want, POLICY_CHANGE_MAX, &changes) != E_OK) {
        json_decref(coverage);
        free(going);
        return NULL;
    }
    going->coverage = coverage;
    going->merged = want != look->mine;
    policy_text_join(changes, going->changes, sizeof(going->changes));
    free(changes);
    going->core = core;
    going->loads = core->offer->loads;
    going->mine = look->mine;
    look->mine = NULL;
    memcpy(going->digest, look->digest, POLICY_MAC_LEN);
    return going;
}

/* A note that is lost is made at the next look. */
static void on_noted(void *context, const struct apply_result *result)
{
    struct core *core = context;
    (void)result;
    core->offer->in_flight = false;
    core_wake(core);
}

/* differs: the cluster's policy has something else than the file. */
static void note(struct core *core, struct policy *mine, const uint8_t *digest, uint64_t revision,
                 uint64_t read_at, bool differs)
{
    struct policy_port port = policy_port_of(core);
    mine->read_at = read_at;
    core->offer->in_flight = true;
    if (policy_file_note(&port, mine, digest, revision, differs, on_noted, core) != E_OK)
        core->offer->in_flight = false;
}

static void note_read(struct core *core, const struct look *look)
{
    struct policy_port port = policy_port_of(core);
    core->offer->in_flight = true;
    if (policy_file_note_read(&port, look->base, look->read_at, on_noted, core) != E_OK)
        core->offer->in_flight = false;
}

/* "reload at 10.1.11.2" */
static const char *author(struct core *core, char out[AUTHOR_MAX])
{
    char text[KS_NODE_TEXT_MAX];
    const struct node_record *self = ks_state_node(core_state(core), core_node_id(core));
    bool known = self != NULL && self->address.family != 0;
    ks_state_node_text(core_state(core), core_node_id(core),
                       known ? &self->address : &core->config->listen.addr, text);
    snprintf(out, AUTHOR_MAX, "%s at %.53s", core->offer->reload ? "reload" : "start", text);
    return out;
}

static void again(struct core *core)
{
    core->offer->retry_ms = core->now_ms + OFFER_RETRY_MS;
    core_wake(core);
}

static void on_acted(void *context, const struct policy_result *answer)
{
    struct offer_going *going = context;
    struct core *core = going->core;
    char who[AUTHOR_MAX], hits[POLICY_HITS_TEXT_MAX];
    core->offer->in_flight = false;
    if (answer->err == E_NO_QUORUM) {
        json_decref(core->offer->unsettled_coverage);
        core->offer->unsettled_coverage = json_incref(going->coverage);
        memcpy(core->offer->unsettled_id, going->id, sizeof(going->id));
    }
    if (answer->err == E_OK) {
        event(POLICY_CHANGED, (unsigned long long)answer->revision, author(core, who), going->changes,
              policy_hits_text(&answer->hits, hits));
        coverage_log_and_audit(core, answer->revision, "ksd.conf", going->coverage);
        remember(core, NULL);
        core->offer->wanted = core->offer->just_read = false;
        core->policy_loaded = true;
        note(core, going->mine, going->digest, answer->revision, answer->revision, going->merged);
    } else if (answer->err == E_NO_QUORUM ||
               (answer->err == E_STALE && ++core->offer->rounds < OFFER_ROUND_MAX)) {
        again(core); /* somebody was faster: the next look sees what he did */
    } else {
        refuse(core, going->digest, answer->why);
    }
    if (going->loads != core->offer->loads) {
        core->offer->wanted = core->offer->just_read = true; /* another file was loaded meanwhile */
        core_wake(core);
    }
    going_free(going);
}

static bool warn_unproven(void *context, const struct group_config *group, const struct identity *name)
{
    size_t *count = context;
    char text[ID_TEXT_MAX];
    event(POLICY_NAME_UNPROVEN, group->name, identity_format(name, text));
    return ++*count < UNPROVEN_TOLD_MAX;
}

/* An edit may have waited on disk since the file was last read, so it must not reverse a later revocation. */
static bool passes_history(struct core *core, struct look *look, const struct policy *want)
{
    if (core->ports.store == NULL)
        return true;
    char why[2 * POLICY_TEXT_MAX];
    const struct ksd_config *config = core->config;
    struct store *store = core->ports.store(core->ports.context);
    struct policy_maker maker = policy_maker_of(core);
    struct policy_candidate proposal = {
        .current = look->now,
        .proposed = want,
        .known_revision = look->base != NULL ? policy_file_read_at(look->base) : look->revision,
        .modified_ms =
            core->ports.config_modified_ms != NULL ? core->ports.config_modified_ms(config->path) : 0};
    if (config->revision > proposal.known_revision && config->revision <= look->revision)
        proposal.known_revision = config->revision;
    err_t err = policy_outdated_check(&maker, store, &proposal, look->why);
    bool is_stale = err == E_CONFIG;
    if (err == E_OK)
        err = policy_outdated_check_crls(maker.state, store, want, look->why);
    if (err == E_NO_MEMORY || err == E_CRYPTO) {
        again(core);
    } else if (err != E_OK) {
        snprintf(why, sizeof(why), "%s%s", look->why[0] != '\0' ? look->why : err_text(err),
                 is_stale ? ". If that is intended, reload the file without it, then add it and reload again"
                          : "");
        refuse(core, look->digest, why);
    }
    return err == E_OK;
}

/* want: the file's policy, or that with what others changed meanwhile. */
static void act(struct core *core, struct look *look, const struct policy *want)
{
    if (!passes_history(core, look, want))
        return;
    struct policy_port port = policy_port_of(core);
    char who[AUTHOR_MAX];
    struct policy_submission ask = {.revision = look->revision,
                                    .way = core->offer->reload ? POLICY_BY_RELOAD : POLICY_BY_START,
                                    .author = author(core, who),
                                    .policy = want,
                                    .now = look->now};
    struct offer_going *going = going_new(core, look, want);
    if (going == NULL) {
        again(core);
        return;
    }
    memcpy(ask.id, going->id, sizeof(ask.id));
    core->offer->in_flight = true;
    /* First, because an immediate rejection frees want. */
    IGNORE(policy_names_find_unauthorized(want, look->now, NULL, warn_unproven, &(size_t){0}));
    if (policy_propose(&port, &ask, on_acted, going) == E_OK)
        return;
    core->offer->in_flight = false;
    going_free(going);
    again(core);
}

static void show(struct core *core, const struct look *look)
{
    char text[CHANGES_TEXT_MAX];
    core->offer->differs = look->changes->count;
    if (look->changes->count == 0 || (core->offer->shown == look->revision && !core->offer->reload))
        return;
    core->offer->shown = look->revision;
    event(COOP_CONFIG_MISMATCH, core->config->path, (unsigned long long)look->revision,
          policy_text_join(look->changes, text, sizeof(text)));
}

static void settle(struct core *core, struct look *look, enum offer offer)
{
    bool known = look->c.unchanged && look->c.current && look->c.obeyed;
    core->offer->wanted = core->offer->just_read = false;
    core->policy_loaded = true;
    show(core, look);
    if (offer == OFFER_SAME && core->offer->reload)
        event(POLICY_SAME, core->config->path, (unsigned long long)look->revision);
    if (offer == OFFER_SAME)
        remember(core, NULL);
    if (offer == OFFER_BASE || (offer == OFFER_SAME && !known))
        note(core, look->mine, look->digest, look->revision, look->read_at, offer == OFFER_BASE);
    else if (look->c.unchanged && look->read_at > policy_file_read_at(look->base))
        note_read(core, look);
}

static void merge(struct core *core, struct look *look)
{
    struct policy *both = NULL;
    struct policy_text *conflicts = NULL, *changes = NULL;
    char parts[POLICY_TEXT_MAX], why[2 * POLICY_TEXT_MAX];
    err_t err = policy_merge(policy_file_print(look->base), look->mine, look->now, &both, &conflicts);
    if (err == E_OK && both != NULL)
        err = policy_verify_document(both, look->why);
    if (err == E_OK && both != NULL)
        err = policy_text_compare(look->now, both, POLICY_CHANGE_MAX, &changes);
    if (err == E_NO_MEMORY || err == E_CRYPTO) {
        again(core);
    } else if (err == E_OK && both != NULL && changes->count == 0) {
        settle(core, look, OFFER_BASE); /* edited, but where it differs it says what it said before */
    } else if (err == E_OK && both != NULL) {
        act(core, look, both);
    } else {
        const struct policy_text *shown =
            conflicts != NULL && conflicts->count > 0 ? conflicts : look->changes;
        snprintf(why, sizeof(why),
                 "it is based on revision %llu and conflicts with the current revision %llu: %s",
                 (unsigned long long)look->base->revision, (unsigned long long)look->revision,
                 look->why[0] != '\0' ? look->why : policy_text_join(shown, parts, sizeof(parts)));
        refuse(core, look->digest, why);
    }
    policy_free(both);
    free(conflicts);
    free(changes);
}

static void look_and_do(struct core *core)
{
    struct look look;
    err_t err = look_at(core, &look);
    enum offer offer = err == E_OK ? policy_offer_decide(&look.c) : OFFER_SHOW;
    if (err == E_NO_MEMORY || err == E_CRYPTO)
        again(core);
    else if (err != E_OK)
        refuse(core, NULL, look.why[0] != '\0' ? look.why : err_text(err));
    else if (offer == OFFER_ACT)
        act(core, &look, look.mine);
    else if (offer == OFFER_MERGE)
        merge(core, &look);
    else
        settle(core, &look, offer);
    if (err == E_OK)
        cache_file(core, &look);
    look_close(&look);
}

/* ---- when ---- */

void policy_offer_want(struct core *core, bool reload)
{
    struct offer_work *o = core->offer;
    o->reload = reload || (o->wanted && o->reload);
    o->wanted = true;
    o->just_read |= reload;
    o->loads++;
    drop_cache(o);
    o->since_ms = core->now_ms;
    o->retry_ms = 0;
    o->rounds = 0;
    level1_policy_want(&o->level1, core);
}

/* Somebody changed the policy: does the file say so? If it does now, that is its base, as if it had been loaded again: the next edit is
 * one of what the cluster has. */
static void look_again(struct core *core)
{
    struct look look;
    const struct ksd_config *config = core->config;
    core->offer->moved = false;
    if (look_at(core, &look) == E_OK) {
        core->offer->reload = false;
        if (look.c.same && (config->has_groups || config->has_psks || config->has_anchors))
            settle(core, &look, OFFER_SAME);
        else
            show(core, &look);
        cache_file(core, &look);
    }
    look_close(&look);
}

/* Does the file say something else than at its last look? Told without a quorum too. */
static bool is_edited(struct core *core, uint8_t digest[POLICY_MAC_LEN])
{
    struct policy_maker maker = policy_maker_of(core);
    const struct policy_file *base = ks_revision_file_of(core_state(core), core_node_id(core));
    struct policy *mine = NULL;
    char why[POLICY_TEXT_MAX];
    bool edited = policy_of_config(core, core->config, &mine, why) == E_OK &&
                  policy_make_digest(&maker, mine, digest) == E_OK &&
                  (base == NULL || memcmp(base->digest, digest, POLICY_MAC_LEN) != 0);
    policy_free(mine);
    return edited;
}

/* Without a quorum an edit would come true whenever there is one again. */
static void give_up(struct core *core)
{
    uint8_t digest[POLICY_MAC_LEN];
    core->offer->since_ms = core->now_ms;
    core->offer->just_read = false;
    if (core_state(core)->initialised && is_edited(core, digest))
        refuse(core, digest,
               "this server has no quorum. Run ksctl policy apply on a key server that has quorum, or reload "
               "this one later");
}

/* A proposal can commit although this server was cut off before it heard the result. */
static void audit_if_committed(struct core *core)
{
    struct offer_work *o = core->offer;
    const struct ks_revision *revision =
        o->unsettled_coverage != NULL ? ks_revision_of_change(core_state(core), o->unsettled_id) : NULL;
    if (revision == NULL)
        return;
    json_t *coverage = o->unsettled_coverage;
    o->unsettled_coverage = NULL;
    coverage_log_and_audit(core, revision->number, "ksd.conf", coverage);
    json_decref(coverage);
}

void policy_offer_tick(struct core *core)
{
    struct offer_work *o = core->offer;
    const struct ks_state *state = core_state(core);
    if (state->initialised && state->level < REVISIONS_LEVEL) {
        o->since_ms = core->now_ms;
        o->reload = false;
        level1_policy_tick(&o->level1);
        return;
    }
    bool ready = core_is_ready(core);
    if (ready)
        audit_if_committed(core);
    if (o->in_flight || core->now_ms < o->retry_ms)
        return;
    bool due = ready && (o->wanted || (o->moved && core->now_ms >= o->compare_ms));
    if (o->wanted && core->now_ms - o->since_ms >= (o->reload ? OFFER_RELOAD_MS : OFFER_START_MS)) {
        give_up(core);
    } else if (due && prepare_step(core)) {
        o->since_ms = core->now_ms; /* The deadline limits only the wait for a quorum. */
        core_wake(core);
    } else if (due) {
        (o->wanted ? look_and_do : look_again)(core);
    }
}

void policy_offer_applied(struct core *core)
{
    bool many = core_state(core)->policy_psk_count > POLICY_PSK_MANY;
    if (!core->offer->moved)
        core->offer->compare_ms = many ? core->now_ms + COMPARE_DELAY_MS : 0;
    core->offer->moved = true;
    core_wake(core);
}

err_t policy_offer_open(struct core *core)
{
    struct offer_work *o = core->offer = calloc(1, sizeof(*o));
    if (o == NULL)
        return E_NO_MEMORY;
    o->just_read = true;
    if (core->ports.refused_read != NULL)
        o->refused = core->ports.refused_read(core->ports.context, o->refused_digest);
    return E_OK;
}

void policy_offer_close(struct core *core)
{
    if (core->offer != NULL) {
        drop_cache(core->offer);
        json_decref(core->offer->unsettled_coverage);
    }
    free(core->offer);
}

size_t core_policy_differs(const struct core *core)
{
    return core->offer->differs;
}

/* editors.c - a run in which people change the policy by acts, at any server and at the same time, while everything else goes wrong. An act
 * whose answer was lost is sent again under its id, perhaps at another server. What must hold: an act that was answered is the revision
 * that the answer names, one that was refused never happened, none happened twice, and each server has the policy that the act meant. */
#include <stdlib.h>
#include <string.h>

#include "tests/lib/policy_submit.h"
#include "tests/sim/product/sim.h"

enum { EDITORS = 3, EDIT_GROUP = 9000, GAP_MS = 700 };

struct sim_editor {
    struct sim *sim;
    bool busy, again; /* its last act, whose answer was lost */
    uint8_t id[POLICY_CHANGE_ID_LEN];
    uint64_t revision; /* that it was made for */
    unsigned object;
    uint32_t value; /* 0: the group goes */
};

static const struct ks_state *state_of(void *context)
{
    return cluster_state(((struct sim_server *)context)->cluster);
}

static const struct wrap_key *wrap_key_of(void *context)
{
    return cluster_wrap_key(((struct sim_server *)context)->cluster);
}

static uint64_t now_of(void *context)
{
    return cluster_now_ms(((struct sim_server *)context)->cluster);
}

static const uint8_t *node_of(void *context)
{
    return cluster_node_id(((struct sim_server *)context)->cluster);
}

static err_t propose(void *context, const struct command *command, cluster_done_fn done, void *done_context)
{
    return server_propose(context, command, done, done_context);
}

static struct policy_port port_of(struct sim_server *s)
{
    return (struct policy_port){s, propose, state_of, wrap_key_of, now_of, node_of, &s->rng};
}

/* What is known of an act: by its answer, or by the log. revision 0: it was refused. */
static void note(struct sim *sim, const uint8_t id[POLICY_CHANGE_ID_LEN], uint64_t revision)
{
    for (size_t i = 0; i < sim->act_count; i++) {
        const struct sim_act *act = &sim->acts[i];
        bool same = memcmp(act->id, id, POLICY_CHANGE_ID_LEN) == 0;
        SIM_CHECK(sim, "acts", !same || act->revision == revision,
                  "one act is revision %llu and %llu (0: refused)", (unsigned long long)act->revision,
                  (unsigned long long)revision);
        SIM_CHECK(sim, "acts", same || revision == 0 || act->revision != revision,
                  "two acts are revision %llu", (unsigned long long)revision);
        if (same)
            return;
    }
    sim->acts = realloc(sim->acts, (sim->act_count + 1) * sizeof(*sim->acts));
    if (sim->acts == NULL)
        abort();
    sim->acts[sim->act_count] = (struct sim_act){.revision = revision};
    memcpy(sim->acts[sim->act_count++].id, id, POLICY_CHANGE_ID_LEN);
}

static void on_answer(void *context, const struct policy_result *answer)
{
    struct sim_editor *e = context;
    struct sim *sim = e->sim;
    e->busy = false;
    e->again = answer->err == E_NO_QUORUM || answer->err == E_MISSING || answer->err == E_FULL;
    if (e->again || answer->err == E_UNSUPPORTED) {
        sim->counts.unknown++;
        return;
    }
    SIM_CHECK(sim, "acts", answer->err == E_OK || answer->err == E_STALE, "a good act is refused: %s",
              answer->why);
    if (answer->err == E_STALE || answer->changed)
        note(sim, e->id, answer->err == E_STALE ? 0 : answer->revision);
    sim->counts.acts += answer->err == E_OK && answer->changed;
}

/* The groups as that server has them, with the edit. */
static size_t edited(const struct sim_editor *e, const struct ks_state *state, struct group_config *out)
{
    struct identity identity = identity_from_number(EDIT_GROUP + e->object);
    size_t count = 0;
    for (size_t i = 0; i < state->group_count; i++)
        if (!identity_equal(&state->groups[i]->record.config.identity, &identity))
            out[count++] = state->groups[i]->record.config;
    if (e->value == 0)
        return count;
    out[count] = e->sim->group;
    out[count].identity = identity;
    out[count].tek_lifetime_s = 7200 + e->value;
    out[count].kek_lifetime_s = 86400;
    out[count].reserve_s = 0;
    snprintf(out[count].name, sizeof(out[count].name), "op%u%s", e->object, e->value % 2 == 0 ? "" : "-odd");
    return count + 1;
}

static void edit(struct sim_editor *e, struct sim_server *s)
{
    const struct ks_state *state = cluster_state(s->cluster);
    struct policy_port port = port_of(s);
    struct group_config *groups = sim_alloc((state->group_count + 1) * sizeof(*groups));
    if (!e->again) {
        uint64_t number = ++e->sim->acts_made;
        memcpy(e->id, &number, sizeof(number));
        e->revision = ks_revision_now(state);
        e->object = sim_below(e->sim, SIM_OBJECTS);
        e->value = sim_below(e->sim, 4) == 0 ? 0 : 1 + sim_below(e->sim, 1000);
    }
    struct policy policy = {.has_groups = true, .groups = groups, .group_count = edited(e, state, groups)};
    struct policy_submission ask = {
        .revision = e->revision, .origin = POLICY_BY_REST, .author = "editor", .policy = &policy};
    memcpy(ask.id, e->id, sizeof(ask.id));
    if (e->again && e->sim->plant == PLANT_TWICE)
        ask.id[POLICY_CHANGE_ID_LEN - 1] ^= 1; /* as if it were another one */
    e->busy = true;                            /* the answer may come at once */
    e->sim->counts.calls++;
    err_t err = policy_submit(&port, &ask, on_answer, e);
    SIM_CHECK(e->sim, "acts", err == E_OK, "an act is not taken: %s", err_text(err));
    shell_turn_soon(s);
    free(groups);
}

static void on_group_set(void *context, const struct policy_result *answer)
{
    SIM_CHECK(context, "acts", answer->err == E_OK, "a valid change is refused: %s", answer->why);
}

void editors_set_group(struct sim_server *s, struct group_config *config)
{
    struct policy_port port = port_of(s);
    struct policy policy = {.has_groups = true, .groups = config, .group_count = 1};
    struct policy_submission ask = {.id = {1},
                                    .revision = ks_revision_now(cluster_state(s->cluster)),
                                    .origin = POLICY_BY_REST,
                                    .author = "operator",
                                    .policy = &policy};
    err_t err = policy_submit(&port, &ask, on_group_set, s->sim);
    SIM_CHECK(s->sim, "acts", err == E_OK, "a change cannot be proposed: %s", err_text(err));
    shell_turn_soon(s);
}

static void on_editor(struct sim *sim, void *arg, bool live)
{
    struct sim_editor *e = arg;
    if (!live)
        return;
    struct sim_server *s = &sim->servers[sim_below(sim, sim->server_count)];
    if (s->up && !s->dying && !s->stopping && s->paused_until_ms <= sim->now_ms && s->ready && !e->busy)
        edit(e, s);
    if (!sim->calm)
        sim_at(sim, sim->now_ms + 20 + sim_below(sim, GAP_MS), -1, on_editor, e);
}

void editors_begin(struct sim *sim)
{
    sim->editors = sim_alloc(EDITORS * sizeof(*sim->editors));
    for (int i = 0; i < EDITORS; i++) {
        sim->editors[i].sim = sim;
        sim_at(sim, sim->now_ms + sim_below(sim, 500), -1, on_editor, &sim->editors[i]);
    }
}

/* On each server: the act has done what whoever proposed it meant. */
void editors_applied(struct sim_server *s, const struct command *command, const struct apply_result *result)
{
    const struct ks_state *state = cluster_state(s->cluster);
    if (command->type != CMD_POLICY_COMMIT || result->err != E_OK)
        return;
    if (s->sim->op != NULL && !s->ready)
        return; /* a new server has not the key of the digests yet; its state is the others' (I3) */
    note(s->sim, command->u.policy_commit.change_id, result->revision);
    if (result->revision != ks_revision_now(state))
        return; /* sent again, and others came between */
    if (cluster_wrap_key(s->cluster)->version == 0)
        return; /* it has just joined, and cannot read digests yet */
    struct policy_port port = port_of(s);
    struct policy_maker maker = policy_port_maker(&port);
    uint8_t digest[POLICY_MAC_LEN];
    struct policy *now;
    err_t err = policy_make_current(&maker, &now);
    if (err == E_OK)
        err = policy_make_digest(&maker, now, digest);
    bool same = err == E_OK && memcmp(digest, command->u.policy_commit.after, sizeof(digest)) == 0;
    if (err == E_OK && !same && state->policy.signing.alg == SIGN_NONE) {
        /* Nobody has decided of what kind the signing key is, and the first one was made since the act was. */
        now->signing = (struct signing_kind){SIGN_NONE, 0};
        err = policy_make_digest(&maker, now, digest);
        same = err == E_OK && memcmp(digest, command->u.policy_commit.after, sizeof(digest)) == 0;
    }
    policy_free(now);
    SIM_CHECK(s->sim, "acts", same, "server %d has another policy at revision %llu than its act meant",
              s->index, (unsigned long long)result->revision);
}

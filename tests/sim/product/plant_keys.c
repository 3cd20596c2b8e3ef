/* plant_keys.c - planted bugs of steering: how a group's keys follow each other, who is out, whose word policy is. */
#include <stdlib.h>
#include <string.h>

#include "cluster/access/bar_table.h"
#include "cluster/keys/rekey_draft.h"
#include "cluster/keys/timing.h"
#include "tests/sim/product/sim.h"

/* ---- keys ---- */

/* newest: who registers takes the newest key alone. */
void plant_registered(struct sim_member *m)
{
    struct tek_table *teks = &m->agent.keys.teks;
    const struct tek_entry *newest = tek_table_longest(teks, 0);
    for (size_t i = teks->count; m->sim->plant == PLANT_NEWEST && newest != NULL && i-- > 0;)
        if (teks->entries[i].tek.spi != newest->tek.spi) {
            tek_table_delete(teks, teks->entries[i].tek.spi);
            newest = tek_table_longest(teks, 0); /* it has moved */
        }
}

static void delete_sent(struct sim_server *s, struct rekey_draft *draft)
{
    const struct ks_group *group = ks_state_group(cluster_state(s->cluster), draft->command.group_id);
    const struct tek_record *sent =
        group != NULL ? timeline_at(group, cluster_now_ms(s->cluster)).sending : NULL;
    if (sent == NULL || draft->made.delete_count != 0)
        return;
    draft->made.deletes[draft->made.delete_count++] = sent->spi;
    draft->content.deletes[draft->content.delete_count++] =
        (struct push_delete){.protocol = SAT_ESP, .tek_spi = sent->spi};
}

/* Everybody changes to a renewed key as soon as all can have it, and not shortly before the old one ends. */
static void hurry(struct sim_server *s, struct rekey_draft *draft)
{
    const struct ks_group *group = ks_state_group(cluster_state(s->cluster), draft->command.group_id);
    uint32_t delay_s = group != NULL ? timing_activation_s(group) : 0;
    uint64_t activate_ms = cluster_now_ms(s->cluster) + 1000 * (uint64_t)delay_s;
    if (draft->made.activate_ms <= activate_ms)
        return;
    draft->made.activate_ms = activate_ms;
    draft->policy.activation_s = (uint16_t)delay_s;
}

/* early: a new key is sent on before its push is repeated; gone: the one that is sent on is deleted with it; kept: a new beginning
 * leaves the old keys. */
void plant_draft(struct sim_server *s, struct rekey_draft *draft)
{
    enum sim_plant plant = s->sim->plant;
    bool pushes_key = draft->command.has_tek && !draft->made.is_reset;
    if (plant == PLANT_EARLY && pushes_key) {
        draft->made.activate_ms = cluster_now_ms(s->cluster);
        draft->policy.activation_s = 0;
    }
    if ((plant == PLANT_SHARED_KEY || plant == PLANT_EARLY_SWITCH) && pushes_key)
        hurry(s, draft);
    if (plant == PLANT_GONE && pushes_key)
        delete_sent(s, draft);
    if (plant == PLANT_KEPT && draft->made.is_reset)
        draft->made.replaces = false;
}

/* ---- who is out ---- */

static void forget_barred(struct ks_state *state, const struct cmd_member_barred *c)
{
    bar_table_delete(&(struct ks_apply){.state = state}, c->group_id, &c->identity);
}

/* ids: all members get the same; returns: who is put out may register again; same-kek: the others keep the KEK that it has; part: an act comes true
 * but for one setting. */
void plant_state(struct sim_server *s, const struct command *command)
{
    struct ks_state *state = &s->cluster->state;
    enum sim_plant plant = s->sim->plant;
    if (plant == PLANT_IDS && command_registration(command) != NULL && state->group_count > 0)
        state->groups[0]->keys.sids.next = state->groups[0]->keys.sids.at_reset;
    if (plant == PLANT_RETURNS && command->type == CMD_MEMBER_BARRED)
        forget_barred(state, &command->u.member_barred);
    if (plant == PLANT_SAME_KEK && command->type == CMD_MEMBER_BARRED)
        state->groups[0]->keys.requests[REQUEST_RESET] = 0;
    if (plant == PLANT_PART && command->type == CMD_POLICY_COMMIT && state->group_count > 0)
        state->groups[state->group_count - 1]->record.config.tek_lifetime_s++;
}

/* once: a group reset notifies each member only once, and every other member loses that datagram. */
bool plant_drops(const struct sim_server *s, int to, struct bytes datagram)
{
    const struct sim *sim = s->sim;
    if (sim->plant != PLANT_ONCE || to < SIM_SERVER_MAX || datagram.len < ISAKMP_HEADER_LEN)
        return false;
    uint64_t hash = sim_hash(datagram.data, datagram.len, 1);
    for (size_t i = 0; i < sim->push_count; i++)
        if (sim->pushes[i].hash == hash && sim->pushes[i].calls)
            return to % 2 == 0 || sim->pushes[i].sent[to - SIM_SERVER_MAX] > 0;
    return false;
}

/* ---- restart: what a server's file said once comes true when it starts ---- */

static void ignore(void *context, const struct apply_result *result)
{
    (void)context;
    (void)result;
}

static void on_started(struct sim *sim, void *arg, bool live)
{
    struct sim_server *s = arg;
    if (!live || !s->ready)
        return;
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(s->cluster)};
    command.u.group_set.config = &sim->group;
    (void)!server_propose(s, &command, ignore, NULL);
}

void plant_started(struct sim_server *s)
{
    if (s->sim->plant == PLANT_RESTART && s->lifetime > 1)
        sim_at(s->sim, s->sim->now_ms, s->index, on_started, s);
}

/* bugs.c - planted bugs that the oracle must find. Four more are elsewhere: no-handover in sites.c, unnoticed-pause in
 * incidents.c, ignored-notice in promise/replay.c, and in plant_keys.c early-switch, with which members send with a
 * renewed key at once. */
#include "tests/sim/product/outage/trial.h"

enum { ERROR_S = 10 };

/* short-key: a member that reaches no quorum loses its newest key. lossy-return: a member discards its keys
 * when it registers after an outage. */
void bugs_after_step(struct trial_site *site)
{
    const struct trial *t = site->trial;
    struct tek_table *teks = &site->host.agent.keys.teks;
    if (t->sim->plant == PLANT_SHORT_KEY && in_outage(t) && teks->count > 1)
        tek_table_delete(teks, teks->entries[teks->count - 1].tek.spi);
    if (t->sim->plant == PLANT_LOSSY_RETURN && t->outage.ended_ms != 0 && t->outage.stopped_ms == 0 &&
        site->host.agent.phase == GM_REGISTERING && teks->count > 0) {
        tek_table_clear(teks);
        site->host.effects.apply = true;
    }
}

void bugs_in_health(const struct trial *t, json_t *health)
{
    json_t *left =
        json_object_get(json_array_get(json_object_get(health, "groups"), 0), "traffic_stops_in_s");
    json_int_t left_s = json_integer_value(left);
    if (t->sim->plant == PLANT_OVERSTATED && left_s > 0)
        json_integer_set(left, left_s + ERROR_S);
    if (t->sim->plant == PLANT_UNDERSTATED && left_s > ERROR_S)
        json_integer_set(left, left_s - ERROR_S);
    if (t->sim->plant == PLANT_FALSE_NO_KEY)
        json_array_append_new(json_object_get(health, "problems"), json_pack("{s:s}", "cause", "no-key"));
    if (t->sim->plant == PLANT_STILL_HEALTHY)
        json_object_set_new(json_object_get(health, "branches"), "healthy", json_integer(1));
}

/* rollback_sim --seeds A..B [--plant NAME], or --trace SEED. Exits with 0 if every invariant holds, and with 3
 * if one fails. With a planted bug, it exits with 0 if the bug was detected. */
#include "tests/sim/rollback/rollback_sim.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>

static const char *const plants[PLANT_COUNT] = {"none",  "entries", "volatile", "last",  "answers", "vote",
                                                "hasty", "newer",   "tries",    "moved", "inplace"};
static jmp_buf found;

_Noreturn void sim_fail(const struct sim *sim, const char *what)
{
    printf("seed %" PRIu64 "%s%s: %s at %" PRIu64 " ms\n", sim->seed,
           sim->plant != PLANT_NONE ? " with planted " : "",
           sim->plant != PLANT_NONE ? plants[sim->plant] : "", what, sim->now_ms);
    printf("  %u servers; changed: %s\n", sim->count,
           sim->lost_unannounced ? "rollback=last-heartbeat" : "none");
    if (sim->plant == PLANT_NONE)
        exit(3);
    longjmp(found, 1);
}

void sim_tell(const struct server *s, const char *format, ...)
{
    va_list args;
    if (!s->sim->traced)
        return;
    printf("%6" PRIu64 " ms  %u (id %" PRIu64 ")  ", s->sim->now_ms, s->at, s->id);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    printf("\n");
}

uint64_t sim_below(struct sim *sim, uint64_t bound)
{
    sim->random ^= sim->random << 13;
    sim->random ^= sim->random >> 7;
    sim->random ^= sim->random << 17;
    return sim->random % bound;
}

static bool traced;

static void one_seed(uint64_t seed, enum plant plant, struct sim *total)
{
    struct sim *sim = calloc(1, sizeof(*sim));
    if (sim == NULL)
        abort();
    sim->seed = seed;
    sim->traced = traced;
    sim->plant = plant;
    sim->next_id = 1;
    sim->random = seed * 0x9e3779b97f4a7c15u + 1;
    sim->disk_ms = 5;
    sim->count = seed % 4 == 0 ? 5 : 3;
    for (int i = 0; i < 20; i++)
        sim_below(sim, 2);
    world_open(sim);
    world_run(sim);
    world_close(sim);
    total->commits += sim->commits;
    total->crashes += sim->crashes;
    total->rollbacks += sim->rollbacks;
    total->noticed += sim->noticed;
    total->rejoined += sim->rejoined;
    total->installs += sim->installs;
    total->cloned += sim->cloned;
    total->refused += sim->refused;
    total->moved += sim->moved;
    total->unsynced += sim->unsynced;
    free(sim);
}

int main(int argc, char **argv)
{
    uint64_t first = 1, last = 200;
    static enum plant plant;
    static struct sim total;
    for (int i = 1; i + 1 < argc; i += 2) {
        if (strcmp(argv[i], "--seeds") == 0 &&
            sscanf(argv[i + 1], "%" SCNu64 "..%" SCNu64, &first, &last) == 2)
            continue;
        if (strcmp(argv[i], "--trace") == 0 && sscanf(argv[i + 1], "%" SCNu64, &first) == 1) {
            last = first;
            traced = true;
            continue;
        }
        for (int p = 0; p < PLANT_COUNT && strcmp(argv[i], "--plant") == 0; p++)
            if (strcmp(argv[i + 1], plants[p]) == 0)
                plant = (enum plant)p;
        if (plant == PLANT_NONE)
            return 2;
    }
    if (setjmp(found) != 0)
        return 0;
    for (uint64_t seed = first; seed <= last; seed++)
        one_seed(seed, plant, &total);
    printf("seeds %" PRIu64 "..%" PRIu64
           ": %lu entries, %lu crashes, %lu rollbacks, %lu detected, %lu rejoined, %lu snapshots sent, "
           "%lu clones, %lu refused, %lu addresses moved, %lu syncs failed\n",
           first, last, total.commits, total.crashes, total.rollbacks, total.noticed, total.rejoined,
           total.installs, total.cloned, total.refused, total.moved, total.unsynced);
    return plant == PLANT_NONE ? 0 : 1;
}

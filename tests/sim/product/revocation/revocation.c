/* revocation.c - connects a revocation run to the simulator, and checks that it covers every write operation. */
#include "server/rest/rest.h"
#include "tests/sim/product/revocation/world.h"

enum { COVERAGE_SEEDS = 1000 }; /* In this many seeds, every route that is driven must succeed. */

static const struct op_def *const operations[ROW_COUNT] = {
    [ROW_policy_show] = &op_policy_show,
#define DRIVEN(name) [ROW_##name] = &op_##name,
#define IRRELEVANT(name, reason)
#include "tests/sim/product/revocation/routes.def"
};

static const char *const reasons[ROW_COUNT] = {
#define DRIVEN(name)
#define IRRELEVANT(name, reason) [ROW_##name] = (reason),
#include "tests/sim/product/revocation/routes.def"
};

/* With by_results, an action covers its route only if it has succeeded. */
static bool covers_routes(bool by_results)
{
    for (enum rest_row row = 0; row < ROW_COUNT; row++) {
        if (!rest_route_writes(row) || reasons[row] != NULL ||
            (operations[row] != NULL && (!by_results || tally_has("route", rest_route_name(row)))))
            continue;
        fprintf(stderr,
                "the write operation %s needs an action that succeeds, or a reason to be irrelevant, in "
                "tests/sim/product/revocation/routes.def\n",
                rest_route_name(row));
        return false;
    }
    return true;
}

/* An operation that proposed a command finishes while that is applied. One that did not has read the state
 * before the next command. */
static void note_position(struct rest_call *call)
{
    const struct sim_server *s = call->server;
    const struct world *w = s->sim->revocation;
    uint64_t index = s->cluster->applied_index + 1;
    uint64_t offset = w->log_index[s->index] == index ? w->log_offset[s->index] + 1 : 0;
    call->position = index << 32 | offset << 1 | !call->running;
}

int revocation_seeds(const struct promise_options *options)
{
    static const struct sim_promise promise = {.option = "--revocation",
                                               .operations = operations,
                                               .run = run_seed,
                                               .applied = run_applied,
                                               .send = parties_hear,
                                               .answered = note_position};
    if (options->only != NULL && !run_has_step(options->only)) {
        fprintf(stderr, "--only: tests/sim/product/revocation/actions.def has no row %s\n", options->only);
        return 2;
    }
    if (!covers_routes(false))
        return 1;
    options->reseed(0);
    pki_open();
    bool by_results = options->only == NULL && options->last - options->first + 1 >= COVERAGE_SEEDS;
    return promise_seeds(&promise, options) && covers_routes(by_results) ? 0 : 1;
}

/* seeds.c - runs each seed in its own process, so that a violation ends only that seed, and prints the summary. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/product/revocation/world.h"

enum {
    TALLY_MAX = 256,
    TALLY_NAME_MAX = 80,
    EXIT_VIOLATION = 3,
    COVERAGE_SEEDS = 1000, /* In this many seeds, every route that is driven must succeed. */
};

/* The seeds' processes share it, and run one at a time. */
static struct tallies {
    size_t count;
    struct tally {
        char name[TALLY_NAME_MAX];
        unsigned long count;
    } rows[TALLY_MAX];
} * tallies;

static struct tally *find_tally(const char *what, const char *detail)
{
    char name[TALLY_NAME_MAX];
    snprintf(name, sizeof(name), "%s: %s", what, detail);
    for (size_t i = 0; i < tallies->count; i++)
        if (strcmp(tallies->rows[i].name, name) == 0)
            return &tallies->rows[i];
    if (tallies->count == TALLY_MAX)
        abort();
    memcpy(tallies->rows[tallies->count].name, name, sizeof(name));
    return &tallies->rows[tallies->count++];
}

void tally(const char *what, const char *detail)
{
    find_tally(what, detail)->count++;
}

static bool has_succeeded(const char *route)
{
    return find_tally("route", route)->count > 0;
}

static bool covers_routes(bool by_results)
{
    const char *route = rest_uncovered_route(by_results ? has_succeeded : NULL);
    if (route != NULL)
        fprintf(stderr,
                "the write operation %s needs an action that succeeds, or a reason to be irrelevant, in "
                "tests/sim/product/revocation/routes.def\n",
                route);
    return route == NULL;
}

static bool passes(const struct revocation_options *options, uint64_t seed)
{
    int status = 0;
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        run_seed(options, seed);
        fflush(stdout);
        _exit(0);
    }
    if (pid < 0 || waitpid(pid, &status, 0) != pid)
        abort();
    if (status != 0 && !(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_VIOLATION))
        fprintf(stderr, "seed %llu: the process ended with wait status %d\n", (unsigned long long)seed,
                status);
    return status == 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct tally *)a)->name, ((const struct tally *)b)->name);
}

static void print_summary(uint64_t seeds, uint64_t failures)
{
    struct rusage usage = {0};
    getrusage(RUSAGE_CHILDREN, &usage);
    qsort(tallies->rows, tallies->count, sizeof(tallies->rows[0]), by_name);
    for (size_t i = 0; i < tallies->count && seeds > 1; i++)
        printf("%8lu  %s\n", tallies->rows[i].count, tallies->rows[i].name);
    printf("%llu seeds in %.1f s of CPU: %llu failed\n", (unsigned long long)seeds,
           (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
               (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6,
           (unsigned long long)failures);
    if (failures > 0 && seeds > 1)
        printf("To repeat a seed: tests/sim/run --revocation --seed N --trace\n");
}

int revocation_seeds(const struct revocation_options *options)
{
    uint64_t failures = 0, seeds = options->last - options->first + 1;
    if (options->only != NULL && !run_has_step(options->only)) {
        fprintf(stderr, "--only: tests/sim/product/revocation/actions.def has no row %s\n", options->only);
        return 2;
    }
    tallies = mmap(NULL, sizeof(*tallies), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (tallies == MAP_FAILED || !covers_routes(false))
        return 1;
    options->reseed(0);
    pki_open();
    for (uint64_t seed = options->first; seed <= options->last; seed++) {
        options->reseed(seed);
        failures += !passes(options, seed);
    }
    print_summary(seeds, failures);
    return failures == 0 && covers_routes(options->only == NULL && seeds >= COVERAGE_SEEDS) ? 0 : 1;
}

/* seeds.c - runs each seed in its own process, so that a violation ends only that seed, and prints the summary. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/product/promise/promise.h"

enum {
    TALLY_MAX = 512,
    TALLY_NAME_MAX = 80,
    EXIT_VIOLATION = 3,
};

/* The seeds' processes share it, and run one at a time. */
static struct tallies {
    size_t count;
    struct tally {
        char name[TALLY_NAME_MAX];
        unsigned long count;
    } rows[TALLY_MAX];
} *tallies;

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

bool tally_has(const char *what, const char *detail)
{
    return find_tally(what, detail)->count > 0;
}

static void run(const struct sim_promise *promise, const struct promise_options *options, uint64_t seed)
{
    struct sim *sim = sim_alloc(sizeof(*sim));
    sim->seed = seed;
    sim->random = seed * 0x2545f4914f6cdd1dU + 1;
    sim->trace = options->trace;
    sim->plant = options->plant;
    sim->promise = promise;
    sim->serve_s = MINORITY_SERVE_DEFAULT;
    sim->now_ms = 1000;
    sim->calm = true;
    sim_make_dir(sim);
    resets_open(sim);
    promise->run(sim, options->only);
    sim_trace(sim, "digest %016llx", (unsigned long long)sim->digest);
    sim_remove_tree(sim->dir);
}

/* Returns the exit status, or -1 after a signal. */
static int run_in_child(const struct sim_promise *promise, const struct promise_options *options,
                        uint64_t seed)
{
    int status = 0;
    settings_begin(seed);
    options->reseed(seed);
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        run(promise, options, seed);
        fflush(stdout);
        _exit(0);
    }
    if (pid < 0 || waitpid(pid, &status, 0) != pid)
        abort();
    if (status != 0 && !(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_VIOLATION))
        fprintf(stderr, "seed %llu: the process ended with wait status %d\n", (unsigned long long)seed,
                status);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* A seed counts only if it passes without the bug. */
static bool finds_plant(const struct sim_promise *promise, const struct promise_options *options)
{
    struct promise_options clean = *options;
    clean.plant = PLANT_NONE;
    for (uint64_t seed = options->first; seed <= options->last; seed++) {
        if (run_in_child(promise, options, seed) == EXIT_VIOLATION &&
            run_in_child(promise, &clean, seed) == 0) {
            printf("%s: found by seed %llu\n", plant_name(options->plant), (unsigned long long)seed);
            return true;
        }
    }
    fprintf(stderr, "%s: not found\n", plant_name(options->plant));
    return false;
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
}

bool promise_seeds(const struct sim_promise *promise, const struct promise_options *options)
{
    uint64_t failures = 0, seeds = options->last - options->first + 1;
    tallies = mmap(NULL, sizeof(*tallies), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (tallies == MAP_FAILED)
        return false;
    if (options->plant != PLANT_NONE)
        return finds_plant(promise, options);
    for (uint64_t seed = options->first; seed <= options->last; seed++)
        failures += run_in_child(promise, options, seed) != 0;
    print_summary(seeds, failures);
    if (failures > 0 && seeds > 1)
        printf("To repeat a seed: tests/sim/run %s%s%s --seed N --trace\n", promise->option,
               options->only != NULL ? " --only " : "", options->only != NULL ? options->only : "");
    return failures == 0;
}

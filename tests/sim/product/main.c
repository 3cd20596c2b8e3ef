/* main.c - runs seeds.
 *   sim --seed N [--trace]          one, and what happened in it
 *   sim --seeds A..B                each of them; the first one twice, which must be the same run
 *   sim --plant NAME [--seeds A..B] one of the seeds must find the planted bug (plant.c, plant_keys.c)
 *   sim --edits ...                 the same with people who change the policy at all servers (editors.c)
 *   sim --wan ...                   the same with slow disks or a slow link (wan.c)
 *   sim --power-cuts ...            the same with an operator, and all servers lose power at times
 *   sim --gikev2 ...                the same with G-IKEv2 members, and an operator in half of the seeds (gikev2.c)
 *   sim --revocation ...            runs that test the promise "Revoked means out" (revocation/revocation.h)
 *   sim --one-cluster ...           runs that test the promise "One cluster" (one_cluster/one_cluster.h)
 *   sim --outage ...                runs that test the promise "The network outlives its key servers" (outage/outage.h)
 *   sim --paths ...                 runs that test the alarms for paths between sites (paths/paths.h)
 *       --only ACTION               with just this action or scenario
 *   sim --conversion ...            runs that start on the data of an older release (conversion/conversion.h)
 *   sim --settings KIND ...         every seed has shipped, shortened or varied settings (../settings.h)
 *   sim --operator ...              the same with an operator at work (operator.c)
 *       --without ACTS              who leaves out some acts, by bit; --shorter finds out which can be */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <inttypes.h>
#include <openssl/rand.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/product/conversion/conversion.h"
#include "tests/sim/product/one_cluster/one_cluster.h"
#include "tests/sim/product/operator.h"
#include "tests/sim/product/outage/outage.h"
#include "tests/sim/product/paths/paths.h"
#include "tests/sim/product/revocation/revocation.h"

enum { FOUND = 3, PLANT_SEEDS = 400 };

static uint64_t running, crypto_state;
static struct rng system_rng;

/* Keys and nonces of OpenSSL come from the seed as well. */
static int seeded_bytes(unsigned char *out, int len)
{
    static const struct rng_seeded none;
    struct rng_seeded seeded = none;
    struct rng rng = rng_seeded_init(&seeded, crypto_state += 0x9e3779b97f4a7c15u);
    return rng_fill(&rng, out, (size_t)len) == E_OK;
}

/* The linker substitutes this for getrandom, so that rng_system follows the seed too. */
ssize_t __wrap_getrandom(void *out, size_t len, unsigned flags);
ssize_t __wrap_getrandom(void *out, size_t len, unsigned flags)
{
    (void)flags;
    return rng_fill(&system_rng, out, len) == E_OK ? (ssize_t)len : -1;
}

static int seeded_status(void)
{
    return 1;
}

static void say_seed(void)
{
    char text[64];
    int len = snprintf(text, sizeof(text), "\nseed %" PRIu64 " ended the process\n", running);
    if (write(STDERR_FILENO, text, (size_t)len) != len)
        _exit(1);
}

static void on_signal(int number)
{
    say_seed();
    signal(number, SIG_DFL);
    raise(number);
}

extern void __sanitizer_set_death_callback(void (*callback)(void)) __attribute__((weak));

static void watch(void)
{
    static const RAND_METHOD method = {NULL, seeded_bytes, NULL, NULL, seeded_bytes, seeded_status};
    RAND_set_rand_method(&method);
    if (__sanitizer_set_death_callback != NULL)
        __sanitizer_set_death_callback(say_seed);
    signal(SIGABRT, on_signal);
}

static void reseed(uint64_t seed)
{
    static struct rng_seeded system_state;
    running = crypto_state = seed;
    system_rng = rng_seeded_init(&system_state, ~seed);
}

static void run(const struct sim_how *how, uint64_t seed, struct sim_counts *total, uint64_t *digest)
{
    struct sim_how one = *how;
    one.seed = seed;
    reseed(seed);
    sim_seed(&one, total, digest);
}

static void report(const struct sim_counts *c, uint64_t seeds, double seconds)
{
    printf("%" PRIu64 " seeds in %.1f s: %lu events, %lu commands, %lu rekeys, %lu runways, %lu pushes (%lu "
           "by multicast, %lu changes of that), %lu messages 2 and 4 "
           "(%lu of them opened), %lu registrations (%lu in a minority), %lu crashes (%lu with power), %lu "
           "pauses, %lu partitions, "
           "%lu terms, %lu epochs, %lu snapshots sent, %lu refused writes, %lu lost syncs, %lu mangled datagrams; %lu calls "
           "(%lu of unknown outcome), %lu histories linearizable, %lu too long, %lu reads; "
           "%lu pairs of members and %lu told pseudotimes; %lu upgrades, %lu rises of the level, %lu "
           "commands that waited "
           "for one; %lu acts of an operator, %lu new beginnings: 0 violations\n",
           seeds, seconds, c->events, c->commits, c->rekeys, c->runways, c->pushes, c->casts, c->transports,
           c->pulls, c->pulls_checked, c->registrations, c->minorities, c->crashes, c->powers, c->pauses,
           c->cuts, c->elections, c->primaries, c->snapshots, c->refused_disk, c->lost_syncs, c->mangled, c->calls,
           c->unknown, c->histories, c->too_long, c->reads, c->pairs, c->times, c->upgrades, c->levels,
           c->waits, c->acts, c->beginnings);
    if (c->gsa_auths != 0)
        printf("G-IKEv2: %lu registrations, %lu in-band rekeys, %lu GSA_REKEY datagrams, %lu failovers\n",
               c->gsa_auths, c->in_band, c->gsa_rekeys, c->failovers);
}

static double seconds_now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int run_range(const struct sim_how *how, uint64_t first, uint64_t last)
{
    struct sim_counts total = {0};
    uint64_t digest = 0, again = 0;
    double begin = seconds_now();
    if (first != last) {
        run(how, first, &total, &again);
        memset(&total, 0, sizeof(total));
    }
    for (uint64_t seed = first; seed <= last; seed++) {
        run(how, seed, &total, &digest);
        if (seed == first && first != last && digest != again) {
            fprintf(stderr, "seed %" PRIu64 " did not run the same way twice\n", seed);
            return 1;
        }
        if ((seed - first) % 1000 == 999) {
            report(&total, seed - first + 1, seconds_now() - begin);
            fflush(stdout);
        }
    }
    report(&total, last - first + 1, seconds_now() - begin);
    return 0;
}

/* In a process of its own, for some bugs end it. Its exit status; -1: a signal, 6 for an abort. */
static int run_apart(const struct sim_how *how, uint64_t seed, int *by_signal)
{
    struct sim_counts total = {0};
    uint64_t digest;
    int status;
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        run(how, seed, &total, &digest);
        _exit(0);
    }
    if (pid < 0 || waitpid(pid, &status, 0) != pid)
        exit(1);
    *by_signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static int run_plant(const struct sim_how *how, uint64_t first, uint64_t last)
{
    const char *name = plant_name(how->plant);
    for (uint64_t seed = first; seed <= last; seed++) {
        int by_signal, status = run_apart(how, seed, &by_signal);
        if (status == FOUND || (how->plant == PLANT_I6 && by_signal == SIGABRT)) {
            printf("%s: found by seed %" PRIu64 "\n", name, seed);
            return 0;
        }
    }
    fprintf(stderr, "%s: not found by %" PRIu64 " seeds\n", name, last - first + 1);
    return 1;
}

/* Leaves out every act of the operator without which the seed still finds something. */
static int run_shorter(const struct sim_how *how, uint64_t seed)
{
    struct sim_how shorter = *how;
    int by_signal, found = run_apart(&shorter, seed, &by_signal);
    if (found == 0)
        return 0;
    for (int act = OPERATOR_ACT_MAX; act > 0; act--) {
        shorter.left_out |= (uint64_t)1 << act;
        if (run_apart(&shorter, seed, &by_signal) != found)
            shorter.left_out &= ~((uint64_t)1 << act);
    }
    printf("shortest: %s--operator --seed %" PRIu64 " --without 0x%" PRIx64 "\n",
           how->gikev2 ? "--gikev2 " : "", seed, shorter.left_out);
    return found;
}

static int usage(void)
{
    fprintf(stderr, "usage: sim --seed N | --seeds A..B [--plant NAME] [--trace] [--edits] [--power-cuts] "
                    "[--wan] [--gikev2] [--revocation | --one-cluster | --outage | --paths [--only ACTION]] "
                    "[--conversion] [--settings shipped|shortened|varied] "
                    "[--operator [--without ACTS] [--shorter]]\n");
    return 2;
}

int main(int argc, char **argv)
{
    uint64_t first = 0, last = 0;
    struct sim_how how = {0};
    bool shorter = false;
    int (*promise)(const struct promise_options *options) = NULL;
    const char *only = NULL;
    for (int i = 1; i < argc; i++) {
        char *end = NULL;
        if (strcmp(argv[i], "--trace") == 0) {
            how.trace = true;
        } else if (strcmp(argv[i], "--operator") == 0) {
            how.by_operator = true;
        } else if (strcmp(argv[i], "--edits") == 0) {
            how.edits = true;
        } else if (strcmp(argv[i], "--power-cuts") == 0) {
            how.power_cuts = how.by_operator = true;
        } else if (strcmp(argv[i], "--gikev2") == 0) {
            how.gikev2 = true;
        } else if (strcmp(argv[i], "--wan") == 0) {
            how.wan = true;
        } else if (strcmp(argv[i], "--revocation") == 0) {
            promise = revocation_seeds;
        } else if (strcmp(argv[i], "--one-cluster") == 0) {
            promise = one_cluster_seeds;
        } else if (strcmp(argv[i], "--outage") == 0) {
            promise = outage_seeds;
        } else if (strcmp(argv[i], "--paths") == 0) {
            promise = paths_seeds;
        } else if (strcmp(argv[i], "--conversion") == 0) {
            promise = conversion_seeds;
        } else if (strcmp(argv[i], "--settings") == 0 && i + 1 < argc) {
            if (!settings_force(argv[++i]))
                return usage();
        } else if (strcmp(argv[i], "--only") == 0 && i + 1 < argc) {
            only = argv[++i];
        } else if (strcmp(argv[i], "--shorter") == 0) {
            shorter = true;
        } else if (strcmp(argv[i], "--without") == 0 && i + 1 < argc) {
            how.left_out = strtoull(argv[++i], &end, 0);
        } else if (strcmp(argv[i], "--plant") == 0 && i + 1 < argc) {
            how.plant = plant_by_name(argv[++i]);
        } else if (strcmp(argv[i], "--seed") == 0 && i + 1 < argc) {
            first = last = strtoull(argv[++i], &end, 10);
        } else if (strcmp(argv[i], "--seeds") == 0 && i + 1 < argc) {
            first = strtoull(argv[++i], &end, 10);
            if (strncmp(end, "..", 2) != 0)
                return usage();
            last = strtoull(end + 2, &end, 10);
        } else {
            return usage();
        }
        if ((end != NULL && *end != '\0') || how.plant == PLANT_COUNT || last < first)
            return usage();
    }
    plant_how(&how);
    if (first == 0) {
        first = 1;
        last = PLANT_SEEDS;
    }
    reseed(first);
    watch();
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (how.trace && event_add_sink(event_sink_stderr, NULL) != E_OK)
        return 1;
    if (promise != NULL)
        return promise(&(struct promise_options){first, last, how.trace, only, reseed, how.plant});
    if (shorter)
        return run_shorter(&how, first);
    return how.plant == PLANT_NONE ? run_range(&how, first, last) : run_plant(&how, first, last);
}

/* seeded.h - reproducible random numbers for property tests. QUORATE_TEST_SEED replaces the default seed. */
#ifndef TESTS_LIB_SEEDED_H
#define TESTS_LIB_SEEDED_H

#include <stdlib.h>

#include "base/compiler.h"
#include "base/rng.h"
#include "tests/lib/test.h"

static unsigned long long seeded_seed;
static struct rng_seeded seeded_state;
static struct rng seeded_rng;

/* Fails the test with a formatted message and the seed. */
#define seeded_check(condition, format, ...)                                                                 \
    do {                                                                                                     \
        if (!(condition))                                                                                    \
            fail_msg("QUORATE_TEST_SEED=%llu: %s: " format, seeded_seed, #condition, ##__VA_ARGS__);         \
    } while (0)

/* A cmocka setup function, so that a test's numbers do not depend on earlier tests. */
UNUSED static int seeded_setup(void **state)
{
    const char *text = getenv("QUORATE_TEST_SEED");
    (void)state;
    seeded_seed = text != NULL ? strtoull(text, NULL, 0) : 1;
    seeded_rng = rng_seeded_init(&seeded_state, seeded_seed);
    return 0;
}

UNUSED static void seeded_fill(uint8_t *out, size_t len)
{
    assert_ok(rng_fill(&seeded_rng, out, len));
}

UNUSED static uint64_t seeded_next(void)
{
    uint64_t value;
    seeded_fill((uint8_t *)&value, sizeof(value));
    return value;
}

/* From 0 to bound - 1. */
UNUSED static size_t seeded_below(size_t bound)
{
    return (size_t)(seeded_next() % bound);
}

#endif

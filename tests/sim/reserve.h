/* reserve.h - draws a group's tek.reserve_s from the seed of a simulation. */
#ifndef TESTS_SIM_RESERVE_H
#define TESTS_SIM_RESERVE_H

#include <sys/param.h>

#include "storage/record.h"

/* Lower seeds have no reserve, so that they keep reaching the faults that they have found. */
enum { RESERVE_FIRST_SEED = 10000000 };

static inline uint32_t reserve_draw_s(uint64_t seed, uint32_t tek_lifetime_s)
{
    static const uint32_t twelfths[] = {0, 6, 6, 0, 6, 4, 6};
    return seed < RESERVE_FIRST_SEED ? 0 : tek_lifetime_s * twelfths[seed % ARRAY_LEN(twelfths)] / 12;
}

/* Sets the reserve for the current TEK lifetime, and lengthens the KEK lifetime if necessary. */
static inline void reserve_draw(uint64_t seed, struct group_config *config)
{
    config->reserve_s = reserve_draw_s(seed, config->tek_lifetime_s);
    if (config->reserve_s != 0)
        config->kek_lifetime_s = MAX(config->kek_lifetime_s, 2 * config->tek_lifetime_s);
}

#endif

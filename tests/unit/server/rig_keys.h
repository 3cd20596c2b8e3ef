/* rig_keys.h - the traffic keys that a key server of a test has told its members. */
#ifndef TESTS_UNIT_SERVER_RIG_KEYS_H
#define TESTS_UNIT_SERVER_RIG_KEYS_H

#include "tests/unit/server/rig.h"

static inline uint32_t sent_on(const struct rig *rig)
{
    const struct tek_record *tek = timeline_at(rig_g1(rig), rig_wall((void *)(uintptr_t)rig)).sending;
    return tek != NULL ? tek->spi : 0;
}

static inline bool knows(const struct rig *rig, uint32_t spi)
{
    const struct group_record *r = &rig_g1(rig)->record;
    for (size_t i = 0; i < r->tek_count; i++)
        if (r->teks[i].spi == spi)
            return true;
    return false;
}

#endif

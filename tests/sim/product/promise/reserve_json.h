/* reserve_json.h - draws the reserve of a group that is created through the REST API. */
#ifndef TESTS_SIM_PRODUCT_PROMISE_RESERVE_JSON_H
#define TESTS_SIM_PRODUCT_PROMISE_RESERVE_JSON_H

#include <jansson.h>

#include "tests/sim/reserve.h"

/* A group without a TEK lifetime gets that of a new installation. */
static inline void reserve_json_draw(uint64_t seed, json_t *group)
{
    json_t *tek = json_object_get(group, "tek"), *lifetime = json_object_get(tek, "lifetime_s");
    const json_int_t lifetime_s = lifetime != NULL ? json_integer_value(lifetime) : 86400;
    const uint32_t reserve_s = reserve_draw_s(seed, (uint32_t)lifetime_s);
    if (reserve_s == 0)
        return;
    json_object_set_new(tek, "reserve_s", json_integer(reserve_s));
    json_object_set_new(tek, "lifetime_s", json_integer(lifetime_s));
    json_object_set_new(json_object_get(group, "kek"), "lifetime_s", json_integer(2 * lifetime_s));
}

#endif

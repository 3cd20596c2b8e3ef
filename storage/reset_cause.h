/* reset_cause.h - why a group is reset, and why a precautionary reset is postponed. The values are stored. */
#ifndef STORAGE_RESET_CAUSE_H
#define STORAGE_RESET_CAUSE_H

#include <stdbool.h>
#include <stdint.h>

enum reset_cause {
#define RESET_CAUSE(name, is_precaution, text) RESET_##name,
#include "storage/reset_cause.def"
#undef RESET_CAUSE
    RESET_CAUSE_COUNT
};

/* A set of causes has the bit 1 << cause for each. */
enum {
    RESET_PRECAUTIONS = 0
#define RESET_CAUSE(name, is_precaution, text) | (is_precaution) << RESET_##name
#include "storage/reset_cause.def"
#undef RESET_CAUSE
};

enum { RESET_CAUSES_TEXT_MAX = 400 }; /* A longer list is truncated. */
const char *reset_causes_format(uint32_t causes, char out[RESET_CAUSES_TEXT_MAX]);

/* Why a key server cannot register some members. Heartbeats carry a set of these in four bits. */
enum obstacle {
    OBSTACLE_NONE,
    OBSTACLE_CERTIFICATE,
    OBSTACLE_NO_IKEV1,
    OBSTACLE_NO_PPK,
    OBSTACLE_NOT_SERVING,
    OBSTACLE_COUNT
};
#define OBSTACLE_BIT(name) (1U << (OBSTACLE_##name - 1))
const char *obstacle_text(enum obstacle obstacle);

#endif

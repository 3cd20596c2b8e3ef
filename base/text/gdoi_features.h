/* gdoi_features.h - what "show crypto gdoi feature NAME" can be asked for. A member of another make can do what RFC 6407 asks of all. */
#ifndef BASE_TEXT_GDOI_FEATURES_H
#define BASE_TEXT_GDOI_FEATURES_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

#include "base/compiler.h"

struct gdoi_feature {
    const char *name;
    int level;   /* a key server has it from this level of builds on */
    bool by_rfc; /* every member has it */
    const char *what;
};

static const struct gdoi_feature gdoi_features[] UNUSED = {
    {"gm-removal", 1, true, "the key server can delete members' keys"},
    {"policy-replace", 1, true, "keys and policy can be replaced immediately"},
    {"suite-b", 1, false, "AES-GCM with sender IDs"},
    {"deny-entries", 2, false, "deny entries by protocol and port are honoured"},
    {"report", 2, false, "members report their data path status"},
};
enum { GDOI_FEATURE_COUNT = sizeof(gdoi_features) / sizeof(gdoi_features[0]) };

/* NULL: there is none of that name. */
static inline const struct gdoi_feature *gdoi_feature_find(const char *name)
{
    for (size_t i = 0; i < GDOI_FEATURE_COUNT; i++)
        if (strcmp(gdoi_features[i].name, name) == 0)
            return &gdoi_features[i];
    return NULL;
}

#endif

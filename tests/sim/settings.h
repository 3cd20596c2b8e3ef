/* settings.h - the settings of a simulated group and its agents. Most runs have those of a new installation,
 * which the product's own code reads from deploy/container/group.conf and from the file that enrolment writes.
 * A process has one run at a time, so the state is static. */
#ifndef TESTS_SIM_SETTINGS_H
#define TESTS_SIM_SETTINGS_H

#include <jansson.h>

#include "gm-agent/config/config.h"
#include "storage/record.h"

enum settings_kind {
    SETTINGS_SHIPPED,
    SETTINGS_SHORTENED, /* The shipped lifetimes and reserve are scaled down, so that the run sees renewals. */
    SETTINGS_VARIED,    /* The simulator draws the settings. */
};

/* Handles "--settings NAME", which gives every run that kind. Returns false if the name is unknown. */
bool settings_force(const char *name);
/* Selects the kind of a run. Of seven consecutive seeds, four are shipped, one is shortened and two are varied. */
void settings_begin(uint64_t seed);
bool settings_are(enum settings_kind kind);

/* Returns the shipped group. Unless the run is SETTINGS_SHIPPED, its TEK lifetime is short_tek_s. */
struct group_config settings_group(uint32_t short_tek_s);
/* Call it after changing a lifetime. A varied run draws its reserve, and the others keep the shipped proportion. */
void settings_fit_reserve(struct group_config *config);
/* Returns the group for PATCH /v1/policy, without its name and identity. */
json_t *settings_json(const struct group_config *config);
/* Returns an enrolled agent's configuration, without its site: group, address, key servers and credential. */
const struct gm_config *settings_agent(void);

/* These record how the run differs from a new installation. After a failure, settings_print writes that to
 * stderr, where known_failures.py compares it with known-failures.toml. */
void settings_note(const char *name, const char *value);
void settings_note_group(const struct group_config *config);
void settings_print(void);

#endif

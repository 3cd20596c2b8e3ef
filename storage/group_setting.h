/* group_setting.h - generic access to the settings that group_settings.def declares. The ACL and the member
 * list are not settings. Pure. */
#ifndef STORAGE_GROUP_SETTING_H
#define STORAGE_GROUP_SETTING_H

#include "storage/record.h"

enum {
    SETTING_MAX = 64,        /* rows of the schema */
    SETTING_CHOICE_MAX = 32, /* values of one setting */
    SETTING_NAME_MAX = 32,   /* bytes with NUL of a section name */
    SETTING_TEXT_MAX = ID_TEXT_MAX,
    SETTING_ERROR_MAX = 300,
    ROUTER_EDITS_MAX = 160,
};

enum setting_type {
    SETTING_BOOLEAN,
    SETTING_NUMBER,
    SETTING_CHOICE,
    SETTING_SUITE,
    SETTING_ADDRESS,
    SETTING_NAME,
    SETTING_IDENTITY
};

enum setting_flag {
    SETTING_REKEYS = 1,     /* It changes what members hold, so a change causes a rekey. */
    SETTING_REQUIRED = 2,   /* It must be given if its section is. */
    SETTING_SPARSE = 4,     /* It is 0 if its section is absent, and 0 is not exported. Implied by a tag. */
    SETTING_MULTICAST = 8,  /* It is 0 unless rekeys are multicast. */
    SETTING_DEPRECATED = 16 /* Using it produces a warning. */
};

struct group_setting {
    const char *name; /* as in ksd.conf: "kek.cipher" */
    const char *description;
    const char *set;     /* of its choices; NULL if it has none */
    size_t offset, size; /* in struct group_config */
    uint64_t initial;    /* the default */
    uint32_t min, max, lab_min;
    enum setting_type type;
    unsigned flags;
    uint8_t tag;   /* 0: stored at a fixed position */
    uint8_t level; /* the cluster level that introduced the tag */
};

#define SUITE_VALUE(transform, bits, auth) ((uint64_t)(transform) << 32 | (uint64_t)(bits) << 16 | (auth))

struct setting_choice {
    const char *set, *word;
    uint64_t value;
    uint32_t level;
};

extern const struct group_setting group_settings[];
extern const size_t group_setting_count;

/* Splits "kek.cipher" and returns "cipher". The section is empty for a top-level setting. */
const char *setting_split(const char *name, char section[SETTING_NAME_MAX]);
/* An address reads as its family, and a name or identity as 1. They cannot be set this way. */
uint64_t setting_get(const struct group_setting *s, const struct group_config *config);
void setting_set(const struct group_setting *s, struct group_config *config, uint64_t value);
bool setting_allows(const struct group_setting *s, uint64_t value);
void setting_copy(const struct group_setting *s, struct group_config *to, const struct group_config *from);
bool setting_equal(const struct group_setting *s, const struct group_config *a, const struct group_config *b);
const char *setting_format(const struct group_setting *s, const struct group_config *config,
                           char out[SETTING_TEXT_MAX]);
/* True for a replay.window_ms of 0 in a replay section. Without the section, the same value selects the default. */
bool setting_opts_out(const struct group_setting *s, const struct group_config *config);
/* The cluster level that the setting's value requires. */
uint32_t setting_level(const struct group_setting *s, const struct group_config *config);
/* Compares the settings that have all of these flags. */
bool settings_equal(const struct group_config *a, const struct group_config *b, unsigned flags);

/* Returns NULL after the last choice of the set. */
const struct setting_choice *setting_choice_at(const char *set, size_t index);
/* Returns "none" for a value that is not in the set. */
const char *setting_word(const char *set, uint64_t value);

/* Checks the rules that involve several settings. Returns false with a message that starts with the name of
 * a setting. signing is SIGN_NONE if it is not known. */
bool group_check(const struct group_config *c, enum sign_alg signing, char why[SETTING_ERROR_MAX]);
const char *group_signing_conflict(const struct group_config *c, enum sign_alg signing); /* NULL: none */
/* Why the group cannot share keys with upstream servers or peers, or NULL. */
const char *group_sharing_conflict(const struct group_config *c);

/* True if the group has a replay section, which may turn anti-replay off. */
bool group_sets_replay(const struct group_config *c);
/* Why these settings exclude the default anti-replay, or NULL. */
const char *group_default_replay_conflict(const struct group_config *c);

/* IOS scales its reaction to a removal with the TEK lifetime, and older releases accept no lifetime above a day. */
enum { ROUTERS_TEK_LIFETIME_S = 3600, ROUTERS_KEK_LIFETIME_S = 86400 };

/* Whether the group has a third-party member or the routers profile. */
bool group_serves_routers(const struct group_config *c, bool has_third_party);
bool group_timers_suit_routers(const struct group_config *c);
/* Lists every edit that docs/cisco/routers.md requires of the group. Returns out. */
const char *group_edits_for_routers(const struct group_config *c, char out[ROUTER_EDITS_MAX]);

#endif

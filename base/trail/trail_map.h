/* trail_map.h - event traces in a file that is mapped: a ring for each kind, which outlives the process that writes it, so that the next
 * one goes on behind it, and a command line reads it whether a daemon runs or not. One writer; readers need no lock. */
#ifndef BASE_TRAIL_TRAIL_MAP_H
#define BASE_TRAIL_TRAIL_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/addr.h"
#include "base/err.h"

enum trail_kind { TRAIL_COOP, TRAIL_INFRA, TRAIL_REGISTRATION, TRAIL_REKEY, TRAIL_EXIT, TRAIL_KIND_COUNT };

enum {
    TRAIL_ENTRIES_DEFAULT = 512, /* of each kind */
    TRAIL_ENTRIES_MAX = 1000000,
    TRAIL_NAME_MAX = 32, /* bytes with NUL, as all below */
    TRAIL_GROUP_MAX = 36,
    TRAIL_TEXT_MAX = 160,
    TRAIL_WAY_MAX = 128,
    TRAIL_ALL = (1 << TRAIL_KIND_COUNT) - 1,
};

struct trail_entry {
    uint64_t seq; /* of all kinds together; 0: empty, or being written */
    uint64_t wall_ms;
    struct addr peer; /* whom it is about; family 0: nobody */
    uint8_t subject;  /* trail.h */
    uint8_t level;
    char name[TRAIL_NAME_MAX]; /* "REKEY_RCVD" */
    char group[TRAIL_GROUP_MAX];
    char text[TRAIL_TEXT_MAX];
    char way[TRAIL_WAY_MAX]; /* of an error: the functions that led there, the outermost first */
};

struct trail_map;

/* Makes the file, or goes on in one with rings of these sizes. path NULL: in memory alone. If the file cannot be used the traces are in
 * memory as well, and *why says so (E_OK: they are in the file). E_NO_MEMORY. */
err_t trail_map_open(struct trail_map **out, const char *path, const uint32_t entries[TRAIL_KIND_COUNT],
                     uint64_t now_ms, err_t *why);
/* That of another process. E_NOT_FOUND, E_PERMISSION, E_CORRUPT. */
err_t trail_map_look(struct trail_map **out, const char *path);
void trail_map_free(struct trail_map *map); /* NULL is fine */

/* Gives it its number. kinds: one bit for each ring that it goes to. */
void trail_map_put(struct trail_map *map, unsigned kinds, struct trail_entry *entry);
uint32_t trail_map_entries(const struct trail_map *map, enum trail_kind kind);
uint64_t trail_map_started_ms(const struct trail_map *map); /* the writer, wall clock */
/* The newest that "latest" has shown. */
uint64_t trail_map_shown(const struct trail_map *map);
void trail_map_show(struct trail_map *map, uint64_t seq);

/* Entries of some kinds in their order, while others are written: what is overwritten meanwhile is left out. */
struct trail_cursor {
    const struct trail_map *map;
    unsigned kinds;
    uint64_t after;                /* only those with a higher number */
    uint64_t from_ms;              /* and from then on */
    struct addr peer;              /* and about that one; family 0: about anybody */
    uint64_t at[TRAIL_KIND_COUNT]; /* filled by the first call */
    bool begun;
};
/* kind: of which ring it is. False: there are no more. */
bool trail_next(struct trail_cursor *cursor, struct trail_entry *out, enum trail_kind *kind);

#endif

/* roster.h - a list of members as key servers of different clusters tell it each other (docs/protocols/announcements.md#member-lists): one's own, which
 * becomes announcements, and one that was heard. Pure. Rows are in the order of their identities.
 *
 * Each change of the own list has a number. So "what has changed since" and "all, in several announcements" are the same: rows with a higher
 * number, lowest first. */
#ifndef PROTO_COOP_ROSTER_H
#define PROTO_COOP_ROSTER_H

#include "proto/coop/codec.h"

enum {
    ROSTER_MAX = COOP_MEMBERS_MAX,
    ROSTER_GONE_MAX =
        1024, /* who left is told so long as there are no more of them; then all are told anew */
    ROSTER_OCTETS = 128 * 1024, /* of records in one announcement: 10,000 members have room */
};

struct roster_row {
    uint64_t number; /* of its latest change, in one's own list */
    uint64_t registered_ms;
    const uint8_t *name; /* the identity, if the address is not; NULL: it is */
    uint8_t address[16];
    uint16_t port;
    uint8_t name_len, type;
    uint8_t flags; /* enum coop_member_flag */
};

struct roster {
    struct roster_row *rows;
    size_t count, room;
    uint8_t *names; /* all of them */
    size_t names_len, names_room;
    uint64_t number; /* 0: there is no list */
    uint64_t floor;  /* own: who has a lower number needs all */
    size_t gone;     /* own: rows of who left */
};

/* What has been told of a list. */
struct roster_told {
    uint64_t since;   /* number of the list that it builds on; 0: all */
    uint64_t reaches; /* who takes it has this one then; 0: nothing was told, for want of memory */
};

/* An empty list with room for so many members, and so many octets of names. E_NO_MEMORY. */
err_t roster_open(struct roster *list, size_t members, size_t names);
void roster_close(struct roster *list); /* fine on a zeroed one */
/* E_FULL; E_BAD_LENGTH: the identity has no room in a record, and the member is left out. Behind the last one: roster_sort. */
err_t roster_add(struct roster *list, const struct coop_member *member, uint64_t registered_ms);
err_t roster_sort(struct roster *list); /* E_DUPLICATE: an identity stands twice */
const struct roster_row *roster_find(const struct roster *list, uint8_t type,
                                     struct bytes identity); /* or NULL */
/* The first one behind that identity; type 0: the first one. NULL: there is none. */
const struct roster_row *roster_behind(const struct roster *list, uint8_t type, struct bytes identity);
int roster_order(const struct roster_row *a, const struct roster_row *b); /* as strcmp, by identity */
struct bytes roster_identity(const struct roster_row *row);

/* The own list is like next now, which is closed. What differs gets numbers behind the last one, and not below 'from'. E_NO_MEMORY: it is as
 * it was. */
err_t roster_renew(struct roster *own, struct roster *next, uint64_t from);
/* Section MEMBERS for who has the list of that number; records go to w. */
struct roster_told roster_tell(const struct roster *own, const struct coop_layout *layout, uint64_t since,
                               uint64_t now_ms, struct writer *w, struct announcement *out);
/* What a peer's section MEMBERS makes of its list. All of it, or an error and nothing: E_STALE (it has been taken, or builds on another
 * list), E_DUPLICATE, E_LIMIT, E_NO_MEMORY. */
err_t roster_take(struct roster *theirs, const struct coop_layout *layout, const struct announcement *a,
                  uint64_t now_ms);

#endif

#include "proto/coop/roster.h"

#include <stdlib.h>
#include <string.h>

#include "proto/wire/numbers.h"

enum {
    RECORD_FIXED = 8, /* length, flags, port and time */
    V4_AT = 12,       /* in a mapped address */
};

err_t roster_open(struct roster *list, size_t members, size_t names)
{
    *list = (struct roster){.room = members, .names_room = names};
    list->rows = malloc((members + 1) * sizeof(*list->rows));
    list->names = malloc(names + 1);
    if (list->rows != NULL && list->names != NULL)
        return E_OK;
    roster_close(list);
    return E_NO_MEMORY;
}

void roster_close(struct roster *list)
{
    free(list->rows);
    free(list->names);
    *list = (struct roster){0};
}

struct bytes roster_identity(const struct roster_row *row)
{
    if (row->name != NULL)
        return (struct bytes){row->name, row->name_len};
    size_t from = row->flags & COOP_MEMBER_IPV6 ? 0 : V4_AT;
    return (struct bytes){row->address + from, sizeof(row->address) - from};
}

static int compare(uint8_t type, struct bytes identity, const struct roster_row *row)
{
    struct bytes other = roster_identity(row);
    if (type != row->type)
        return type < row->type ? -1 : 1;
    if (identity.len != other.len)
        return identity.len < other.len ? -1 : 1;
    return memcmp(identity.data, other.data, identity.len);
}

static int by_identity(const void *a, const void *b)
{
    return roster_order(a, b);
}

/* The name is copied, so that the row lives as long as this list. */
static void put(struct roster *list, const struct roster_row *row)
{
    struct roster_row *at = &list->rows[list->count++];
    *at = *row;
    if (row->name == NULL)
        return;
    memcpy(list->names + list->names_len, row->name, row->name_len);
    at->name = list->names + list->names_len;
    list->names_len += row->name_len;
}

err_t roster_add(struct roster *list, const struct coop_member *member, uint64_t registered_ms)
{
    bool v6 = (member->flags & COOP_MEMBER_IPV6) != 0, named = (member->flags & COOP_MEMBER_NAMED) != 0;
    size_t fixed = RECORD_FIXED + (v6 ? 16 : 4) + 1;
    if (named && (member->identity.len == 0 || member->identity.len > COOP_RECORD_MAX - fixed))
        return E_BAD_LENGTH;
    if (list->count == list->room || (named && member->identity.len > list->names_room - list->names_len))
        return E_FULL;
    struct roster_row row = {.registered_ms = registered_ms,
                             .name = named ? member->identity.data : NULL,
                             .name_len = named ? (uint8_t)member->identity.len : 0,
                             .type = named ? (uint8_t)member->identity_type
                                     : v6  ? ID_IPV6_ADDR
                                           : ID_IPV4_ADDR,
                             .port = (uint16_t)member->port,
                             .flags = (uint8_t)member->flags};
    memcpy(row.address, member->address, sizeof(row.address));
    put(list, &row);
    return E_OK;
}

err_t roster_sort(struct roster *list)
{
    qsort(list->rows, list->count, sizeof(list->rows[0]), by_identity);
    for (size_t i = 1; i < list->count; i++)
        if (by_identity(&list->rows[i - 1], &list->rows[i]) == 0)
            return E_DUPLICATE;
    return E_OK;
}

/* How many stand before that identity, or, with it, up to it. */
static size_t place_of(const struct roster *list, uint8_t type, struct bytes identity, bool with)
{
    size_t from = 0, to = list->count;
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        int order = compare(type, identity, &list->rows[middle]);
        if (order > 0 || (order == 0 && with))
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

const struct roster_row *roster_find(const struct roster *list, uint8_t type, struct bytes identity)
{
    size_t at = place_of(list, type, identity, false);
    return at < list->count && compare(type, identity, &list->rows[at]) == 0 ? &list->rows[at] : NULL;
}

const struct roster_row *roster_behind(const struct roster *list, uint8_t type, struct bytes identity)
{
    size_t at = place_of(list, type, identity, true);
    return at < list->count ? &list->rows[at] : NULL;
}

int roster_order(const struct roster_row *a, const struct roster_row *b)
{
    return compare(a->type, roster_identity(a), b);
}

/* ---- two lists become one ---- */

/* The next identity of two lists: its row in each, or NULL. */
struct both {
    const struct roster *old, *new;
    size_t old_at, new_at;
};

static bool next_of(struct both *b, const struct roster_row **old, const struct roster_row **new)
{
    *old = b->old_at < b->old->count ? &b->old->rows[b->old_at] : NULL;
    *new = b->new_at < b->new->count ? &b->new->rows[b->new_at] : NULL;
    int order = *old == NULL ? 1 : *new == NULL ? -1 : by_identity(*old, *new);
    if (order > 0)
        *old = NULL;
    if (order < 0)
        *new = NULL;
    b->old_at += *old != NULL;
    b->new_at += *new != NULL;
    return *old != NULL || *new != NULL;
}

static err_t open_for_both(struct roster *out, const struct roster *a, const struct roster *b)
{
    return roster_open(out, a->count + b->count, a->names_len + b->names_len);
}

/* ---- one's own ---- */

static bool is_alike(const struct roster_row *a, const struct roster_row *b)
{
    return a->flags == b->flags && a->port == b->port && a->registered_ms == b->registered_ms &&
           memcmp(a->address, b->address, sizeof(a->address)) == 0;
}

/* Who left is not told any more. So all others are to be told anew: they get new numbers, as several announcements go by those. */
static void forget_gone(struct roster *own)
{
    size_t kept = 0;
    own->floor = own->number;
    for (size_t i = 0; i < own->count; i++) {
        if ((own->rows[i].flags & COOP_MEMBER_GONE) != 0)
            continue;
        own->rows[kept] = own->rows[i];
        own->rows[kept++].number = ++own->number;
    }
    own->count = kept;
    own->gone = 0;
}

/* Two lists had room for more. */
static void trim(struct roster *list)
{
    struct roster_row *rows = realloc(list->rows, (list->count + 1) * sizeof(*rows));
    if (rows != NULL)
        list->rows = rows;
    list->room = list->count;
}

err_t roster_renew(struct roster *own, struct roster *next, uint64_t from)
{
    struct roster out;
    const struct roster_row *old, *new;
    struct both both = {.old = own, .new = next};
    err_t err = open_for_both(&out, own, next);
    if (err != E_OK) {
        roster_close(next);
        return err;
    }
    uint64_t number = own->number < from ? from : own->number;
    out.number = own->number == 0 ? number : own->number;
    out.floor = own->number == 0 ? number : own->floor;
    while (next_of(&both, &old, &new)) {
        struct roster_row row = new != NULL ? *new : *old;
        bool same = new != NULL ? old != NULL && is_alike(old, new) : (old->flags & COOP_MEMBER_GONE) != 0;
        if (new == NULL)
            row.flags |= COOP_MEMBER_GONE;
        row.number = same ? old->number : ++number;
        if (!same)
            out.number = number;
        out.gone += new == NULL;
        put(&out, &row);
    }
    if (out.gone > ROSTER_GONE_MAX)
        forget_gone(&out);
    trim(&out);
    roster_close(own);
    roster_close(next);
    *own = out;
    return E_OK;
}

static int by_number(const void *a, const void *b)
{
    const struct roster_row *const *one = a, *const *other = b;
    return (*one)->number < (*other)->number ? -1 : 1;
}

static void write_row(const struct roster_row *row, const struct coop_layout *layout, uint64_t now_ms,
                      struct writer *w)
{
    struct coop_member member = {.flags = row->flags,
                                 .port = row->port,
                                 .identity_type = row->type,
                                 .identity = {row->name, row->name_len}};
    uint64_t ago_s = now_ms > row->registered_ms ? (now_ms - row->registered_ms) / 1000 : 0;
    member.registered_s = ago_s < UINT32_MAX ? ago_s : UINT32_MAX;
    memcpy(member.address, row->address, sizeof(member.address));
    coop_record_encode(layout, COOP_MEMBER, w, &member);
}

struct roster_told roster_tell(const struct roster *own, const struct coop_layout *layout, uint64_t since,
                               uint64_t now_ms, struct writer *w, struct announcement *out)
{
    bool all = since < own->floor || since == 0;
    size_t count = 0, start = w->len;
    const struct roster_row **rows = malloc((own->count + 1) * sizeof(rows[0]));
    if (rows == NULL)
        return (struct roster_told){0};
    for (size_t i = 0; i < own->count; i++)
        if (all ? (own->rows[i].flags & COOP_MEMBER_GONE) == 0 : own->rows[i].number > since)
            rows[count++] = &own->rows[i];
    qsort(rows, count, sizeof(rows[0]), by_number);
    size_t told = 0;
    while (told < count && told < COOP_MEMBERS_MAX && w->len - start <= ROSTER_OCTETS - COOP_RECORD_MAX)
        write_row(rows[told++], layout, now_ms, w);
    uint64_t reached = told == count ? own->number : rows[told - 1]->number;
    free(rows);
    out->members_mode = all ? COOP_ALL_MEMBERS : COOP_CHANGED_MEMBERS;
    out->members_since = all ? 0 : since;
    out->members = (struct coop_records){told, {w->buf + start, w->len - start}};
    out->sections |= 1u << COOP_MEMBERS;
    return (struct roster_told){out->members_since, reached};
}

/* ---- a peer's ---- */

static err_t read_rows(struct roster *out, const struct coop_layout *layout, const struct announcement *a,
                       uint64_t now_ms)
{
    struct coop_member member;
    struct reader r = reader_over(a->members.raw);
    err_t err = roster_open(out, (size_t)a->members.count, a->members.raw.len);
    while (err == E_OK && coop_record_next(layout, COOP_MEMBER, &r, &member)) {
        uint64_t ago_ms = 1000 * member.registered_s;
        err = roster_add(out, &member, now_ms > ago_ms ? now_ms - ago_ms : 0);
    }
    return err == E_OK ? roster_sort(out) : err;
}

/* Their changes into 'out'; those who are gone are not there any more. */
static err_t merge(struct roster *out, const struct roster *theirs, const struct roster *changes)
{
    const struct roster_row *old, *new;
    struct both both = {.old = theirs, .new = changes};
    err_t err = open_for_both(out, theirs, changes);
    while (err == E_OK && next_of(&both, &old, &new)) {
        const struct roster_row *row = new != NULL ? new : old;
        if ((row->flags & COOP_MEMBER_GONE) == 0)
            put(out, row);
    }
    return err == E_OK && out->count > ROSTER_MAX ? E_LIMIT : err;
}

err_t roster_take(struct roster *theirs, const struct coop_layout *layout, const struct announcement *a,
                  uint64_t now_ms)
{
    struct roster changes = {0}, out = {0};
    bool all = a->members_mode == COOP_ALL_MEMBERS;
    const struct roster nobody = {0};
    if (a->list <= theirs->number || (!all && a->members_since != theirs->number))
        return E_STALE;
    err_t err = read_rows(&changes, layout, a, now_ms);
    if (err == E_OK)
        err = merge(&out, all ? &nobody : theirs, &changes);
    roster_close(&changes);
    if (err != E_OK) {
        roster_close(&out);
        return err;
    }
    trim(&out);
    roster_close(theirs);
    *theirs = out;
    theirs->number = a->list;
    return E_OK;
}

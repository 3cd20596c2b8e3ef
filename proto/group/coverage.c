/* coverage.c - a packet's fate under two ACLs depends on its first match in each. The difference is therefore made of
 * the intersections of a permit in one ACL with a deny in the other, unless earlier entries hide the intersection. */
#include "proto/group/coverage.h"

#include <string.h>

enum {
    MULTICAST_ENTRIES = 4,
    EARLIER_MAX = 2 * POLICY_SELECTOR_MAX + MULTICAST_ENTRIES,
};

struct entry_list {
    const struct selector *items[EARLIER_MAX];
    size_t count;
};

struct subtraction {
    struct coverage_walk *walk;
    struct entry_list changed; /* Only packets that match one of these entries can be affected. */
    bool includes_replies;     /* So can their replies. */
    size_t common;             /* number of entries with which both operands begin */
    struct entry_list earlier; /* entries of both ACLs that precede the current pair */
    struct entry_list opposed; /* those of them with the opposite action */
};

static bool meets(struct coverage_walk *walk, const struct selector *a, const struct selector *b)
{
    walk->budget--;
    return selector_meets(a, b);
}

static bool covers(struct coverage_walk *walk, const struct selector *wide, const struct selector *narrow)
{
    walk->budget--;
    return selector_covers(wide, narrow);
}

/* ---- whether a union of entries covers a selector ---- */

static const struct prefix *side(const struct selector *entry, bool source)
{
    return source ? &entry->src : &entry->dst;
}

static unsigned bit_at(const struct prefix *prefix, unsigned index)
{
    return (unsigned)(prefix->addr.bytes[index / 8] >> (7 - index % 8)) & 1U;
}

static struct selector half_of(const struct selector *box, bool source, unsigned bit)
{
    struct selector half = *box;
    struct prefix *prefix = source ? &half.src : &half.dst;
    prefix->addr.bytes[prefix->bits / 8] |= (uint8_t)(bit << (7 - prefix->bits % 8));
    prefix->bits++;
    return half;
}

/* Moves the entries that can help to cover the box to the front, and counts them. An entry for one protocol or port
 * cannot: the box also has protocol 0 or one of the many ports that no entry names. */
static size_t keep_candidates(struct coverage_walk *walk, const struct selector *box,
                              const struct selector **entries, size_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        const struct selector *entry = entries[i];
        if ((entry->protocol != 0 && box->protocol == 0) || (entry->src_port != 0 && box->src_port == 0) ||
            (entry->dst_port != 0 && box->dst_port == 0) || !meets(walk, entry, box))
            continue;
        entries[i] = entries[kept];
        entries[kept++] = entry;
    }
    return kept;
}

/* Bit n of the result is set if an entry lies within half n of the box's source or destination. */
static unsigned occupied_halves(const struct selector *box, bool source, const struct selector **entries,
                                size_t count)
{
    unsigned halves = 0, bits = side(box, source)->bits;
    for (size_t i = 0; i < count; i++)
        if (side(entries[i], source)->bits > bits)
            halves |= 1U << bit_at(side(entries[i], source), bits);
    return halves;
}

/* Reorders the entries. Each recursion lengthens a prefix, so the depth is at most 256. Returns true, which reports
 * nothing, if the budget runs out. */
static bool is_hidden(struct coverage_walk *walk, const struct selector *box, const struct selector **entries,
                      size_t count)
{
    if (walk->budget < 0)
        return true;
    count = keep_candidates(walk, box, entries, count);
    for (size_t i = 0; i < count; i++)
        if (covers(walk, entries[i], box))
            return true;
    if (count == 0)
        return false;
    unsigned halves = occupied_halves(box, true, entries, count);
    bool source = halves != 0;
    if (!source)
        halves = occupied_halves(box, false, entries, count);
    /* The entries that reach an unoccupied half span the other half too, so only the unoccupied one needs a check. */
    for (unsigned bit = 0; bit < 2; bit++) {
        struct selector half = half_of(box, source, bit);
        if (halves != 1U << bit && !is_hidden(walk, &half, entries, count))
            return false;
    }
    return true;
}

/* ---- regions ---- */

static bool is_affected(struct subtraction *s, const struct selector *box)
{
    const struct selector reply = selector_mirror(box);
    for (size_t i = 0; i < s->changed.count; i++) {
        const struct selector *entry = s->changed.items[i];
        if (meets(s->walk, entry, box) || (s->includes_replies && meets(s->walk, entry, &reply)))
            return true;
    }
    return false;
}

/* Adds the exception unless another covers it, and removes those that it covers. Returns the new count. */
static size_t add_exception(struct coverage_walk *walk, struct selector *exceptions, size_t count,
                            struct selector added)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (covers(walk, &exceptions[i], &added))
            return count;
    for (size_t i = 0; i < count; i++)
        if (!covers(walk, &added, &exceptions[i]))
            exceptions[kept++] = exceptions[i];
    exceptions[kept] = added;
    return kept + 1;
}

static bool report(struct subtraction *s, const struct selector *box)
{
    if (!is_affected(s, box) || is_hidden(s->walk, box, s->earlier.items, s->earlier.count))
        return s->walk->budget >= 0;
    struct selector exceptions[EARLIER_MAX];
    struct coverage_region region = {.match = *box, .exceptions = exceptions};
    for (size_t i = 0; i < s->opposed.count && s->walk->budget >= 0; i++)
        if (meets(s->walk, s->opposed.items[i], box))
            region.exception_count = add_exception(s->walk, exceptions, region.exception_count,
                                                   selector_intersection(s->opposed.items[i], box));
    return s->walk->budget >= 0 && s->walk->visit(s->walk->context, &region);
}

static void add_earlier(struct subtraction *s, const struct selector *entry, bool opposed)
{
    s->earlier.items[s->earlier.count++] = entry;
    if (opposed)
        s->opposed.items[s->opposed.count++] = entry;
}

static bool is_permitted_later(struct subtraction *s, struct coverage_acl acl, size_t index,
                               const struct selector *box)
{
    for (size_t i = index + 1; i < acl.count; i++)
        if (!acl.entries[i].deny && meets(s->walk, &acl.entries[i], box))
            return true;
    return false;
}

static bool subtract_from_permit(struct subtraction *s, struct coverage_acl a, size_t index,
                                 struct coverage_acl b)
{
    const struct selector *permit = &a.entries[index];
    s->earlier.count = s->opposed.count = 0;
    for (size_t i = 0; i < index; i++)
        if (meets(s->walk, &a.entries[i], permit))
            add_earlier(s, &a.entries[i], a.entries[i].deny);
    for (size_t i = 0; i < b.count; i++) {
        const struct selector *entry = &b.entries[i];
        if (s->walk->budget < 0)
            return false;
        /* A deny that both ACLs begin with is already among the earlier entries. */
        if ((entry->deny && i < s->common) || !meets(s->walk, entry, permit))
            continue;
        if (entry->deny) {
            const struct selector box = selector_intersection(permit, entry);
            if (!is_permitted_later(s, b, i, &box))
                continue; /* The implicit final deny reports these packets in fewer regions. */
            if (!report(s, &box))
                return false;
        }
        if (covers(s->walk, entry, permit))
            return true;
        add_earlier(s, entry, !entry->deny);
    }
    return report(s, permit);
}

static bool subtract(struct subtraction *s, struct coverage_acl a, struct coverage_acl b)
{
    if (s->changed.count == 0)
        return true;
    for (size_t i = s->common; i < a.count; i++) {
        if (a.entries[i].deny)
            continue;
        if (s->walk->budget < 0 || (is_affected(s, &a.entries[i]) && !subtract_from_permit(s, a, i, b)))
            return false;
    }
    return true;
}

/* Lists the entries between the common beginning and end of the ACLs, and returns the length of that beginning.
 * Only a permit of a or a deny of b can leave a packet encrypted by a alone, but any entry can affect a reply. */
static size_t find_changed(struct subtraction *s, struct coverage_acl a, struct coverage_acl b)
{
    size_t common = 0;
    while (common < a.count && common < b.count && selector_equal(&a.entries[common], &b.entries[common]))
        common++;
    while (a.count > common && b.count > common &&
           selector_equal(&a.entries[a.count - 1], &b.entries[b.count - 1])) {
        a.count--;
        b.count--;
    }
    for (size_t i = common; i < a.count; i++)
        if (!a.entries[i].deny || s->includes_replies)
            s->changed.items[s->changed.count++] = &a.entries[i];
    for (size_t i = common; i < b.count; i++)
        if (b.entries[i].deny || s->includes_replies)
            s->changed.items[s->changed.count++] = &b.entries[i];
    return common;
}

bool coverage_subtract(struct coverage_acl a, struct coverage_acl b, struct coverage_walk *walk)
{
    struct subtraction s = {.walk = walk};
    s.common = find_changed(&s, a, b);
    return subtract(&s, a, b);
}

bool coverage_one_way(struct coverage_acl after, struct coverage_acl before, struct coverage_walk *walk)
{
    static const struct prefix any4 = {{AF_INET, {0}}, 0}, multicast4 = {{AF_INET, {224}}, 4};
    static const struct prefix any6 = {{AF_INET6, {0}}, 0}, multicast6 = {{AF_INET6, {0xff}}, 8};
    /* Multicast has no replies, so it counts as answered. */
    struct selector answered[MULTICAST_ENTRIES + POLICY_SELECTOR_MAX] = {{.src = any4, .dst = multicast4},
                                                                         {.src = multicast4, .dst = any4},
                                                                         {.src = any6, .dst = multicast6},
                                                                         {.src = multicast6, .dst = any6}};
    for (size_t i = 0; i < after.count; i++)
        answered[MULTICAST_ENTRIES + i] = selector_mirror(&after.entries[i]);
    struct subtraction s = {.walk = walk, .includes_replies = true};
    find_changed(&s, before, after);
    return subtract(&s, after, (struct coverage_acl){answered, MULTICAST_ENTRIES + after.count});
}

/* ---- combining two ACLs ---- */

static bool stop_walk(void *context, const struct coverage_region *)
{
    *(bool *)context = true;
    return false;
}

bool coverage_includes(struct coverage_acl wide, struct coverage_acl narrow)
{
    enum { COMPARISON_MAX = 400000 };
    bool has_more = false;
    struct coverage_walk walk = {stop_walk, &has_more, COMPARISON_MAX};
    return coverage_subtract(narrow, wide, &walk) && !has_more;
}

/* Omits an entry that no packet can reach. Returns false if the list is full. */
static bool append(struct selector *list, size_t *count, struct selector entry)
{
    for (size_t i = 0; i < *count; i++)
        if (selector_covers(&list[i], &entry))
            return true;
    if (*count == POLICY_SELECTOR_MAX)
        return false;
    list[(*count)++] = entry;
    return true;
}

size_t coverage_union(struct selector out[POLICY_SELECTOR_MAX], struct coverage_acl a, struct coverage_acl b)
{
    if (coverage_includes(a, b)) {
        memcpy(out, a.entries, a.count * sizeof(*out));
        return a.count;
    }
    size_t count = 0;
    bool fits = true;
    for (const struct selector *entry = a.entries; entry < a.entries + a.count; entry++) {
        for (size_t i = 0; entry->deny && i < b.count;
             i++) { /* b decides about the packets that a exempts. */
            if (!selector_meets(entry, &b.entries[i]))
                continue;
            struct selector both = selector_intersection(entry, &b.entries[i]);
            both.deny = b.entries[i].deny;
            fits &= append(out, &count, both);
        }
        fits &= append(out, &count, *entry);
    }
    for (size_t i = 0; i < b.count; i++)
        fits &= append(out, &count, b.entries[i]);
    return fits ? count : 0;
}

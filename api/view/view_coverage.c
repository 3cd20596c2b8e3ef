#include "api/view/view_coverage.h"

#include <ctype.h>
#include <stdio.h>

#include "api/view/view_doc.h"
#include "api/view/warning.h"
#include "base/text/ip_protocol.h"
#include "proto/group/coverage.h"

enum {
    SELECTOR_TEXT_MAX = IP_PROTOCOL_TEXT_MAX + 2 * (PREFIX_TEXT_MAX + 24),
    TEXT_EXCEPTION_MAX = 3, /* exceptions named in the text of a region */
    REGION_TEXT_MAX = (1 + TEXT_EXCEPTION_MAX) * SELECTOR_TEXT_MAX + 128,
    SUMMARY_REGION_MAX = 4, /* regions of one list named in the summary */
    /* This part of the budget is divided equally, so that no group can leave the later ones without any. */
    RESERVED_COMPARISONS = COVERAGE_COMPARISON_MAX / 2,
    SHARED_COMPARISONS = COVERAGE_COMPARISON_MAX - RESERVED_COMPARISONS,
};

static const char stops_label[] = "stops being encrypted";
static const char cleartext_line[] = "members start to accept cleartext";
static const char unproven_line[] =
    "the change is too large to check completely; traffic that is not listed may stop being encrypted";

/* ---- regions ---- */

static void print_side(FILE *out, const struct prefix *prefix, uint16_t port)
{
    char text[PREFIX_TEXT_MAX];
    fputs(prefix_format(prefix, text), out);
    if (port != 0)
        fprintf(out, " port %u", port);
}

/* An exception that has the addresses of its region does not repeat them. */
static void print_selector(FILE *out, const struct selector *s, const struct selector *region)
{
    char protocol[IP_PROTOCOL_TEXT_MAX];
    const char *name = ip_protocol_format(s->protocol, protocol);
    fprintf(out, "%s%s", isdigit((unsigned char)name[0]) ? "protocol " : "", name);
    if (region != NULL && prefix_equal(&s->src, &region->src) && prefix_equal(&s->dst, &region->dst)) {
        if (s->src_port != 0)
            fprintf(out, " from port %u", s->src_port);
        if (s->dst_port != 0)
            fprintf(out, " to port %u", s->dst_port);
        return;
    }
    fputc(' ', out);
    print_side(out, &s->src, s->src_port);
    fputs(" -> ", out);
    print_side(out, &s->dst, s->dst_port);
}

static json_t *region_text(const struct coverage_region *region, bool receive_only)
{
    char text[REGION_TEXT_MAX] = "";
    FILE *out = fmemopen(text, sizeof(text), "w");
    if (out == NULL)
        return NULL;
    print_selector(out, &region->match, NULL);
    for (size_t i = 0; i < region->exception_count && i < TEXT_EXCEPTION_MAX; i++) {
        fputs(i == 0 ? " except " : ", ", out);
        print_selector(out, &region->exceptions[i], &region->match);
    }
    if (region->exception_count > TEXT_EXCEPTION_MAX)
        fprintf(out, " and %zu more", region->exception_count - TEXT_EXCEPTION_MAX);
    if (receive_only)
        fputs(" (only on members that ignore receive-only mode)", out);
    return fclose(out) == 0 ? json_string(text) : NULL;
}

static json_t *view_match(const struct selector *s)
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX];
    return json_pack("{s:s, s:s, s:i, s:i, s:i}", "src", prefix_format(&s->src, src), "dst",
                     prefix_format(&s->dst, dst), "protocol", s->protocol, "src_port", s->src_port,
                     "dst_port", s->dst_port);
}

static json_t *view_region(const struct coverage_region *region, bool receive_only)
{
    json_t *object = view_match(&region->match), *exceptions = json_array();
    for (size_t i = 0; i < region->exception_count; i++)
        exceptions = view_append(exceptions, view_match(&region->exceptions[i]));
    if (json_object_set_new(object, "except", exceptions) == 0 &&
        json_object_set_new(object, "text", region_text(region, receive_only)) == 0)
        return object;
    json_decref(object);
    return NULL;
}

/* The number of header bits that a selector fixes. An IPv6 address has the same weight as an IPv4 address. */
static uint8_t specificity(const struct selector *s)
{
    int address_bits = (s->src.bits + s->dst.bits) / (s->src.addr.family == AF_INET6 ? 4 : 1);
    return (uint8_t)(address_bits + (s->protocol != 0 ? 8 : 0) + (s->src_port != 0 ? 16 : 0) +
                     (s->dst_port != 0 ? 16 : 0));
}

struct collector {
    struct coverage_walk walk;
    size_t group_count; /* that share the budget */
    size_t selector_count;
    json_t *list; /* of the current group, as are the next fields */
    uint8_t specificities[COVERAGE_SELECTOR_MAX];
    bool receive_only, complete;
};

/* Keeps the widest regions first, because summaries show only the start of a list. */
static bool collect(void *context, const struct coverage_region *region)
{
    struct collector *c = context;
    size_t index = json_array_size(c->list);
    c->selector_count += 1 + region->exception_count;
    if (c->selector_count > COVERAGE_SELECTOR_MAX && index > 0)
        return false;
    uint8_t added = specificity(&region->match);
    for (; index > 0 && c->specificities[index - 1] > added; index--)
        c->specificities[index] = c->specificities[index - 1];
    c->specificities[index] = added;
    if (json_array_insert_new(c->list, index, view_region(region, c->receive_only)) == 0)
        return true;
    json_decref(c->list);
    c->list = NULL;
    return false;
}

static bool is_receive_only(const struct group_config *config)
{
    return config != NULL && config->mode == GROUP_MODE_RECEIVE_ONLY;
}

static struct coverage_acl acl_of(const struct group_config *config)
{
    return config != NULL ? (struct coverage_acl){config->selectors, config->selector_count}
                          : (struct coverage_acl){0};
}

typedef bool (*coverage_fn)(struct coverage_acl, struct coverage_acl, struct coverage_walk *);

/* Lists traffic that some member encrypts under config, compared with other. Either may be NULL. In receive-only
 * mode, agents encrypt nothing, but third-party routers ignore the mode and follow the ACL. */
static json_t *view_regions(struct collector *c, coverage_fn find, const struct group_config *config,
                            const struct group_config *other)
{
    c->list = json_array();
    c->receive_only = is_receive_only(config);
    c->walk.visit = collect;
    c->walk.context = c;
    if (config != NULL)
        c->walk.budget += RESERVED_COMPARISONS / (int64_t)c->group_count;
    c->complete =
        find(acl_of(config), acl_of(is_receive_only(other) && !c->receive_only ? NULL : other), &c->walk);
    return c->list;
}

static bool is_empty(const struct collector *c)
{
    return c->complete && c->list != NULL && json_array_size(c->list) == 0;
}

/* ---- groups ---- */

struct comparison {
    struct collector stops, starts, one_way;
    json_t *groups, *summary;
    bool loses_protection, complete;
};

static const char *text_of(const json_t *regions, size_t index)
{
    return json_string_value(json_object_get(json_array_get(regions, index), "text"));
}

static void summarize(struct comparison *c, const char *group, const char *line)
{
    c->summary = view_append(c->summary, json_sprintf("group %s: %s", group, line));
}

static json_t *append_regions(json_t *lines, const char *group, const char *label, const json_t *regions)
{
    size_t count = json_array_size(regions);
    for (size_t i = 0; i < count && i < SUMMARY_REGION_MAX; i++)
        lines = view_append(lines, json_sprintf("group %s: %s: %s", group, label, text_of(regions, i)));
    if (count > SUMMARY_REGION_MAX)
        lines = view_append(
            lines, json_sprintf("group %s: %s: and %zu more", group, label, count - SUMMARY_REGION_MAX));
    return lines;
}

static void summarize_regions(struct comparison *c, const char *group, const struct collector *found,
                              const char *label, const char *if_incomplete)
{
    c->summary = append_regions(c->summary, group, label, found->list);
    if (!found->complete)
        summarize(c, group, if_incomplete);
}

/* One of the configurations may be NULL. */
static void compare_group(struct comparison *c, const struct group_config *from,
                          const struct group_config *to)
{
    const char *name = to != NULL ? to->name : from->name;
    json_t *stops = view_regions(&c->stops, coverage_subtract, from, to);
    json_t *starts = view_regions(&c->starts, coverage_subtract, to, from);
    bool accepts_cleartext =
        from != NULL && to != NULL && from->mode == GROUP_MODE_ENCRYPT && to->mode != GROUP_MODE_ENCRYPT;
    bool drops_cleartext =
        from != NULL && to != NULL && from->mode != GROUP_MODE_ENCRYPT && to->mode == GROUP_MODE_ENCRYPT;
    bool loses = !is_empty(&c->stops) || accepts_cleartext;
    if (!loses && !drops_cleartext && is_empty(&c->starts)) {
        json_decref(stops);
        json_decref(starts);
        return;
    }
    json_t *one_way = view_regions(&c->one_way, coverage_one_way, to, from);
    c->loses_protection |= loses;
    c->complete &= c->stops.complete && c->starts.complete && c->one_way.complete;
    summarize_regions(c, name, &c->stops, stops_label, unproven_line);
    if (accepts_cleartext)
        summarize(c, name, cleartext_line);
    if (drops_cleartext)
        summarize(c, name, "members start to drop cleartext that the ACL permits");
    summarize_regions(c, name, &c->starts, "starts being encrypted",
                      "the change is too large to list all traffic that starts being encrypted");
    summarize_regions(c, name, &c->one_way, "is encrypted, but its replies are not",
                      "the ACL is too large to list all traffic that is encrypted in one direction only");
    json_t *group =
        json_pack("{s:s, s:b, s:b, s:b, s:b, s:o, s:o, s:o}", "group", name, "loses_protection", loses,
                  "deleted", to == NULL, "accepts_cleartext", accepts_cleartext, "drops_cleartext",
                  drops_cleartext, "stops", stops, "starts", starts, "one_way", one_way);
    c->groups = view_append(c->groups, group);
}

json_t *view_coverage(const struct policy *before, const struct policy *after)
{
    struct comparison c = {.stops = {.walk.budget = SHARED_COMPARISONS, .group_count = before->group_count},
                           .starts = {.walk.budget = SHARED_COMPARISONS, .group_count = after->group_count},
                           .one_way = {.walk.budget = SHARED_COMPARISONS, .group_count = after->group_count},
                           .groups = json_array(),
                           .summary = json_array(),
                           .complete = true};
    for (size_t i = 0; after->has_groups && i < before->group_count; i++)
        compare_group(&c, &before->groups[i], policy_find_group(after, &before->groups[i].identity));
    for (size_t i = 0; after->has_groups && i < after->group_count; i++)
        if (policy_find_group(before, &after->groups[i].identity) == NULL)
            compare_group(&c, NULL, &after->groups[i]);
    return json_pack("{s:b, s:b, s:o, s:o}", "loses_protection", c.loses_protection, "complete", c.complete,
                     "summary", c.summary, "groups", c.groups);
}

static json_t *loss_text(const json_t *group)
{
    const json_t *stops = json_object_get(group, "stops");
    if (json_array_size(stops) > 0)
        return json_sprintf("protection is lost: %s %s%s", text_of(stops, 0), stops_label,
                            json_array_size(stops) > 1 ? ", as does other traffic" : "");
    if (json_is_true(json_object_get(group, "accepts_cleartext")))
        return json_sprintf("protection is lost: %s", cleartext_line);
    return json_string(unproven_line);
}

json_t *view_coverage_losses(json_t *list, const json_t *group)
{
    const char *name = json_string_value(json_object_get(group, "group"));
    const json_t *stops = json_object_get(group, "stops");
    if (json_is_true(json_object_get(group, "deleted")))
        list = view_append(list, json_sprintf("group %s: is deleted, or its identity changes", name));
    list = append_regions(list, name, stops_label, stops);
    if (json_is_true(json_object_get(group, "accepts_cleartext")))
        return view_append(list, json_sprintf("group %s: %s", name, cleartext_line));
    return json_array_size(stops) > 0 ? list
                                      : view_append(list, json_sprintf("group %s: %s", name, unproven_line));
}

json_t *view_coverage_warnings(json_t *list, const json_t *coverage)
{
    size_t i;
    json_t *group;
    json_array_foreach(json_object_get(coverage, "groups"), i, group)
    {
        if (json_is_true(json_object_get(group, "loses_protection")))
            list = view_append(list, warning_json(json_string_value(json_object_get(group, "group")),
                                                  WARNING_PROTECTION_LOST, loss_text(group)));
    }
    return list;
}

#include "api/http/body_scan.h"

#include <ctype.h>
#include <string.h>

#include "base/text/hex.h"
#include "base/text/text_append.h"

enum { NAME_SHOWN_MAX = 48 };

/* An open object or array. */
struct frame {
    const struct body_rule *rule; /* NULL: its values count towards the rule of owner */
    size_t owner;                 /* the depth of the nearest frame that has a rule */
    uint32_t counted;             /* values counted towards rule */
    uint32_t entries;
    bool is_object, expects_name;
    struct bytes name; /* of the current member, as written */
};

struct scan {
    struct bytes body;
    size_t at;
    const struct body_limits *limits;
    struct reply *reply;
    uint32_t containers, values;
    size_t depth;
    struct frame frames[BODY_DEPTH_MAX];
};

/* Reads one character of a name. Rules have only letters and underscores, so no other escape can match. */
static int next_character(struct bytes name, size_t *at)
{
    static const char escape[] = "\\u00";
    const size_t prefix_len = sizeof(escape) - 1;
    if (name.len - *at < prefix_len + 2 || memcmp(name.data + *at, escape, prefix_len) != 0)
        return name.data[(*at)++];
    const uint8_t *digits = name.data + *at + prefix_len;
    const uint8_t lower[] = {(uint8_t)tolower(digits[0]), (uint8_t)tolower(digits[1])};
    uint8_t decoded;
    *at += prefix_len + 2;
    return hex_read(&decoded, lower, 1) ? decoded : 0;
}

static bool name_matches(struct bytes name, const char *wanted)
{
    size_t at = 0;
    for (; *wanted != '\0'; wanted++)
        if (at == name.len || tolower(next_character(name, &at)) != *wanted)
            return false;
    return at == name.len;
}

/* The rule for the current entry of the frame, or NULL. */
static const struct body_rule *find_rule(const struct frame *frame)
{
    const struct body_rule *rule = frame->rule != NULL ? frame->rule->children : NULL;
    for (; rule != NULL && rule->name != NULL; rule++)
        if (rule->name[0] == '*' || name_matches(frame->name, rule->name))
            return rule;
    return NULL;
}

/* Names the frame at this depth, as in "groups[2].policy". Names are not validated yet, so only ASCII is kept. */
static void format_place(const struct scan *s, size_t depth, char out[BODY_TEXT_MAX])
{
    out[0] = '\0';
    for (const struct frame *frame = s->frames; frame < s->frames + depth; frame++) {
        struct bytes name = bytes_slice(frame->name, 0, NAME_SHOWN_MAX);
        if (frame->is_object)
            text_append(out, BODY_TEXT_MAX, "%s%.*s", out[0] != '\0' ? "." : "", (int)name.len,
                        name.len > 0 ? (const char *)name.data : "");
        else
            text_append(out, BODY_TEXT_MAX, "[%u]", frame->entries - 1);
    }
    for (char *c = out; *c != '\0'; c++)
        if ((uint8_t)*c < ' ' || (uint8_t)*c > '~')
            *c = '?';
}

static bool reject(const struct scan *s, size_t depth, uint32_t max, const char *unit)
{
    char place[BODY_TEXT_MAX];
    format_place(s, depth, place);
    reply_problem(s->reply, s->limits->problem, "%s: expected at most %u %s", depth > 0 ? place : "the body",
                  max, unit);
    if (s->limits->problem == PROBLEM_BAD_POLICY)
        reply_add(s->reply, "place", json_string(place));
    return false;
}

static bool count_value(struct scan *s)
{
    struct frame *frame = &s->frames[s->depth - 1], *owner = &s->frames[frame->owner];
    if (++s->values > BODY_VALUES_MAX)
        return reject(s, 0, BODY_VALUES_MAX, "values in total");
    frame->entries++;
    if (++owner->counted <= owner->rule->entries_max)
        return true;
    return reject(s, frame->owner, owner->rule->entries_max,
                  owner->counted == owner->entries ? "entries" : "values, including nested ones");
}

static bool open_container(struct scan *s, bool is_object)
{
    const struct frame *parent = s->depth > 0 ? &s->frames[s->depth - 1] : NULL;
    if (s->depth == BODY_DEPTH_MAX) {
        reply_problem(s->reply, PROBLEM_BAD_REQUEST,
                      "Objects and arrays are nested too deeply; the limit is %d levels", BODY_DEPTH_MAX);
        return false;
    }
    if (parent != NULL && !count_value(s))
        return false;
    if (++s->containers > s->limits->containers_max)
        return reject(s, 0, s->limits->containers_max, "objects and arrays");
    const struct body_rule *rule = parent != NULL ? find_rule(parent) : &s->limits->root;
    s->frames[s->depth] = (struct frame){.rule = rule,
                                         .owner = rule != NULL ? s->depth : parent->owner,
                                         .is_object = is_object,
                                         .expects_name = is_object};
    s->depth++;
    return true;
}

static bool ends_bare_token(uint8_t c)
{
    return c <= ' ' || c == ',' || c == ':' || c == '"' || c == '[' || c == ']' || c == '{' || c == '}';
}

/* Reads a string without its quotes, or a number or literal. */
static struct bytes read_token(struct scan *s, bool is_string)
{
    const uint8_t *data = s->body.data;
    size_t start = s->at + is_string, end = start;
    while (end < s->body.len && (is_string ? data[end] != '"' : !ends_bare_token(data[end])))
        end += is_string && data[end] == '\\' ? 2 : 1;
    s->at = end + is_string;
    return bytes_slice(s->body, start, end - start);
}

static bool allows_long_strings(const struct scan *s, const struct frame *frame)
{
    const struct body_rule *rule = find_rule(frame);
    return (rule != NULL ? rule : s->frames[frame->owner].rule)->has_long_strings;
}

static bool scan_token(struct scan *s, bool is_string)
{
    struct bytes token = read_token(s, is_string);
    struct frame *frame = &s->frames[s->depth > 0 ? s->depth - 1 : 0];
    bool is_value = s->depth > 0 && !frame->expects_name;
    if (token.len > BODY_TOKEN_MAX && !(is_string && is_value && allows_long_strings(s, frame)))
        return reject(s, frame->owner, BODY_TOKEN_MAX, "bytes in a name or value");
    if (is_value)
        return count_value(s);
    frame->name = token;
    frame->expects_name = false;
    return true;
}

/* Recognizes what a missing quotation mark, comma or bracket leads to. previous is the last byte that was not
 * white space, or a quotation mark for a whole token. */
static bool is_syntax_error(const struct scan *s, uint8_t previous, uint8_t c)
{
    const struct frame *frame = &s->frames[s->depth > 0 ? s->depth - 1 : 0];
    if (c == '}' || c == ']')
        return frame->is_object != (c == '}');
    if (c == ':')
        return !frame->is_object;
    bool follows_value = previous == '"' || previous == '}' || previous == ']';
    return c > ' ' && c != ',' && (follows_value || (frame->expects_name && c != '"'));
}

bool body_scan(struct bytes body, const struct body_limits *limits, struct reply *reply)
{
    struct scan s = {.body = body, .limits = limits, .reply = reply};
    bool good = true, is_malformed = false;
    uint8_t previous = 0;
    while (good && !is_malformed && s.at < body.len) {
        uint8_t c = body.data[s.at];
        is_malformed = is_syntax_error(&s, previous, c);
        if (c == '"' || !ends_bare_token(c)) {
            good = scan_token(&s, c == '"');
            previous = '"';
            continue;
        }
        previous = c > ' ' ? c : previous;
        s.at++;
        if (c == '{' || c == '[')
            good = open_container(&s, c == '{');
        else if ((c == '}' || c == ']') && s.depth > 0)
            s.depth--;
        else if (c == ',' && s.depth > 0)
            s.frames[s.depth - 1].expects_name = s.frames[s.depth - 1].is_object;
    }
    return good;
}

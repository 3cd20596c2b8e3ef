#include "api/http/body_limits.h"

#include "api/route.h"
#include "proto/group/policy.h"
#include "storage/record.h"

enum {
    SETTINGS_MAX = 256, /* values in an object, apart from the lists that have a rule */

    /* These leave room for a mistake, which the handler describes better. */
    FIELDS_MAX = 8, /* values in an ACL entry or a pre-shared key */
    BRANCH_FIELDS_MAX = 16,
    BRANCH_LABEL_COUNT_MAX = 32,
    BRANCH_LIST_MAX = 2 * GROUP_MAX, /* values in the groups or the status of a branch */

    FILES_MAX = 2 * PSK_MAX,
    PATCH_FACTOR = 2, /* A patch can delete every entry of a list and add as many. */
    CONTAINERS_MAX = 65536,
};

#define RULES(...) ((const struct body_rule[]){__VA_ARGS__, {0}})
#define RULE(member, max, rules) {.name = (member), .entries_max = (max), .children = (rules)}
#define LONG_STRINGS(member, max) {.name = (member), .entries_max = (max), .has_long_strings = true}
#define LIST(member, max, entry_max, rules) RULE(member, max, RULES(RULE("*", entry_max, rules)))

#define ACL(member) LIST(member, POLICY_SELECTOR_MAX, FIELDS_MAX, NULL)
#define GROUP_LISTS ACL("policy"), RULE("members", GROUP_RULE_MAX, NULL)
#define GROUPS(max) LIST("groups", max, SETTINGS_MAX, RULES(GROUP_LISTS))
#define PSKS(max) LIST("psk", max, FIELDS_MAX, RULES(RULE("names", PSK_NAMES_MAX / 2, NULL)))
#define ANCHORS(max) RULE("trust_anchors", max, RULES(LONG_STRINGS("*", SETTINGS_MAX)))
#define BRANCH_LISTS                                                                                         \
    RULE("groups", BRANCH_LIST_MAX, NULL), RULE("labels", BRANCH_LABEL_COUNT_MAX, NULL),                     \
        RULE("status", BRANCH_LIST_MAX, NULL)

#define LARGE(refusal, ...)                                                                                  \
    {HTTP_POLICY_MAX, CONTAINERS_MAX, refusal, RULE("", SETTINGS_MAX, RULES(__VA_ARGS__))}

static const struct body_limits small = {HTTP_BODY_MAX, CONTAINERS_MAX, PROBLEM_BAD_REQUEST,
                                         RULE("", SETTINGS_MAX, NULL)};
static const struct body_limits policy =
    LARGE(PROBLEM_BAD_POLICY, GROUPS(GROUP_MAX), PSKS(PSK_MAX), ANCHORS(ANCHOR_MAX), LONG_STRINGS("conf", 0),
          LONG_STRINGS("files", FILES_MAX));
static const struct body_limits patch = LARGE(PROBLEM_BAD_POLICY, GROUPS(GROUP_MAX *PATCH_FACTOR),
                                              PSKS(PSK_MAX *PATCH_FACTOR), ANCHORS(ANCHOR_MAX *PATCH_FACTOR));
static const struct body_limits group = LARGE(PROBLEM_BAD_POLICY, GROUP_LISTS, GROUPS(GROUP_MAX));
static const struct body_limits acl = LARGE(PROBLEM_BAD_POLICY, ACL("entries"));
static const struct body_limits branches =
    LARGE(PROBLEM_BAD_REQUEST, LIST("branches", BODY_BRANCHES_MAX, BRANCH_FIELDS_MAX, RULES(BRANCH_LISTS)));

const struct body_limits *body_limits_of(unsigned flags)
{
    return (flags & ROUTE_BODY_POLICY) != 0     ? &policy
           : (flags & ROUTE_BODY_PATCH) != 0    ? &patch
           : (flags & ROUTE_BODY_GROUP) != 0    ? &group
           : (flags & ROUTE_BODY_ACL) != 0      ? &acl
           : (flags & ROUTE_BODY_BRANCHES) != 0 ? &branches
                                                : &small;
}

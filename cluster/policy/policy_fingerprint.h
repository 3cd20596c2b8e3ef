/* policy_print.h - the parts of a policy, each with a name and a value of a few octets: so that a print of a file tells later what an edit
 * touched. What names and values are made of is on disk: the texts of setting_format, the encoding of a group. */
#ifndef CLUSTER_POLICY_POLICY_PRINT_H
#define CLUSTER_POLICY_POLICY_PRINT_H

#include "cluster/policy/policy_internal.h"

enum { PART_HALF = POLICY_FINGERPRINT_LEN / 2 }; /* octets: which part, and what it is */

enum part_kind {
    KIND_GROUP = 1,
    KIND_SETTING,
    KIND_ENTRIES,
    KIND_LISTED,
    KIND_MEMBER,
    KIND_PSK,
    KIND_ANCHOR,
    KIND_SIGNING
};

struct part_name {
    uint8_t of[PART_HALF];
};

struct part_value {
    bool there; /* false: the policy has no such part */
    uint8_t of[PART_HALF];
};

/* Room for encoding groups: too much for a stack. */
struct part_room {
    struct group_config only;
    uint8_t buf[RECORD_LEN_MAX];
};

struct part_name part_of_group(const struct group_config *group, enum part_kind kind, const char *part);
struct part_name part_of_rule(const struct group_config *group, const struct member_rule *rule);
struct part_name part_of_psk(const struct policy_psk *psk);
struct part_name part_of_anchor(const struct anchor_record *anchor);
struct part_name part_of_signing(void);

struct part_value value_of_group(struct part_room *room, const struct group_config *group);
struct part_value value_of_entries(struct part_room *room, const struct group_config *group);
struct part_value value_of_list(struct part_room *room,
                                const struct group_config *group); /* its member list as a whole */
struct part_value value_of_setting(const struct group_config *group, const struct group_setting *s);
const char *setting_part(const struct group_setting *s); /* The name of the part that contains the setting. */
struct part_value value_of_psk(const struct policy_psk *psk);
struct part_value value_of_anchor(const struct anchor_record *anchor);
struct part_value value_of_signing(const struct signing_kind *kind);

/* What a print says of the part. */
struct part_value part_find(struct bytes print, struct part_name name);

#endif

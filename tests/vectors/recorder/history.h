/* history.h - the policy and the helpers of history.c, with which later levels continue the history. */
#ifndef TESTS_VECTORS_RECORDER_HISTORY_H
#define TESTS_VECTORS_RECORDER_HISTORY_H

#include "recorder.h"
#include "tests/lib/pki.h"
#if RELEASE_LEVEL >= 3
#include "storage/record_branch.h"
#endif

/* Group IDs, in order of creation. From LISTED on, use current_id. */
enum {
    CBC = 1,
    GCM,
    MULTICAST,
    DELETED,
    FOLLOWER,
    REMOVED,
    MODERN,
    OPEN,
    LISTED,
    CROWDED,
    TIMED,
    PROBED,
    PAUSED,
    LONG_LIVED,
    CONFIG_MAX
};
enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS, EXTRA_KEY_MAX = 3 };
enum { SHARED_KEY, HOST_KEY, WIDE_KEY }; /* positions in extra_keys */

#define NODE(n) {n, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf}

/* A pre-shared key in addition to those that every revision has. */
struct extra_key {
    struct prefix peer;
    const char *secret; /* NULL if the key is not in the policy */
    const char *names;
};

/* Indexed by the group's first ID. A group without a name is not in the policy. */
extern struct group_config configs[CONFIG_MAX];
extern struct extra_key extra_keys[EXTRA_KEY_MAX];
extern struct anchor_record anchors[ANCHOR_MAX];
extern size_t anchor_count;
extern struct pki_cert root_ca, other_ca;

struct addr address(const char *text);
struct prefix range(const char *text, uint8_t bits);
/* An address, or else a domain name. */
struct identity id(const char *text);
const struct ks_group *group(uint32_t group_id);
struct wrapped wrap(enum wrap_object object, struct bytes name, const char *text);
struct psk_record psk(struct prefix peer);
struct ca_record cluster_ca(const char *subject);
struct node_record node(uint8_t n, enum node_role role);
struct group_config *new_config(uint32_t group_id, const char *name);
void set_anchor(struct anchor_record *anchor, const char *name, const struct pki_cert *ca, struct bytes crl);
void enrol(const char *member, bool used);
void add_join_token(uint8_t n, enum join_role role);
void fill_runway(uint32_t group_id);
/* Acts as the primary for that long. */
void run_for(uint64_t duration_ms);
#if RELEASE_LEVEL >= 2
/* Commits the groups, keys and anchors above as a revision. way is a POLICY_BY_ constant. */
void revise(int way);
/* A certificate mark of 0 stands for a pre-shared key. */
struct command admission(uint32_t group_id, const char *name, const char *from, uint64_t mark);
void take_key(uint32_t spi, uint32_t deleted_spi);
#endif
#if RELEASE_LEVEL >= 3
/* This server confirms, and then so many of the three others. */
void confirm_ca_phase(size_t others);
void start_rekey(uint32_t group_id);
/* Adds the branch to the groups CBC and MODERN, or removes it. */
void edit_branch(const char *name, enum branch_credential credential, bool remove);
#endif

/* A group that is renumbered or created again has a new ID. */
uint32_t current_id(uint32_t first_id);

void level4_play(void);
/* Repeats the scripted withdrawals, whose effects differ at later levels. */
void level4_repeat_withdrawals(void);
/* Runs the random history and exhausts the sender IDs. Both are long, so they run only at the release's level. */
void level4_stress(void);
void level5_play(void);
void level6_play(void);
void level7_play(void);

#endif

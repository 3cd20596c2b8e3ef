/* keys_fixture.h - ks_fixture.h at level 2. It carries out the schedule as the primary does, without
 * sealing. */
#ifndef TESTS_UNIT_CLUSTER_KEYS_KEYS_FIXTURE_H
#define TESTS_UNIT_CLUSTER_KEYS_KEYS_FIXTURE_H

#include "cluster/apply/ks_apply.h"
#include "cluster/keys/schedule.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static inline int raise_to_keys_level(struct ks *ks)
{
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = KEYS_LEVEL};
    return apply(ks, &c) == E_OK ? 0 : -1;
}

/* Returns false if no rekey is due for group 1. */
static inline bool is_rekey_due(struct ks *ks, struct rekey_due *due)
{
    uint64_t next_ms;
    return schedule_rekeys(&ks->state, ks->now_ms, due, 1, &next_ms) == 1;
}

/* Builds the command and returns the result of applying it. */
static inline err_t commit_rekey_as(struct ks *ks, const struct rekey_due *due, struct command *out)
{
    static const uint8_t sealed[] = "sealed";
    struct rekey_draft *draft;
    assert_ok(build_rekey(&ks->state, due, &ks->wrap, &ks->rng, ks->now_ms, &draft));
    rekey_draft_command(draft, ks->now_ms, out);
    assert_int_equal(out->type, CMD_KEYS_MADE);
    if (draft->needs_push)
        out->u.keys_made.rekey.push = BYTES_OF(sealed);
    if (out->u.keys_made.is_reset)
        out->u.keys_made.final_message = BYTES_OF(sealed);
    rekey_draft_free(draft);
    return apply(ks, out);
}

static inline struct cmd_keys_made commit_due_rekey(struct ks *ks)
{
    struct rekey_due due;
    struct command c;
    assert_true(is_rekey_due(ks, &due));
    assert_ok(commit_rekey_as(ks, &due, &c));
    return c.u.keys_made;
}

/* Ends the push with acknowledgements from all members. */
static inline void finish_acked_push(struct ks *ks)
{
    assert_ok(push_done(ks, 1, group_of(ks, 1)->record.seq, NULL, 0));
}

static inline err_t request_keys(struct ks *ks, enum key_request kind)
{
    struct command c = {.type = CMD_KEYS_ASKED, .u.keys_asked = {.group_id = 1, .kind = kind}};
    return apply(ks, &c);
}

static inline int setup_with_suite(void **state, struct esp_suite suite, uint16_t sid_bits)
{
    if (ks_setup_ready(state) != 0 || raise_to_keys_level(*state) != 0)
        return -1;
    struct group_config config = test_config("blue", 3333);
    config.suite = suite;
    config.sid_bits = sid_bits;
    if (set_group(*state, &config) != E_OK)
        return -1;
    commit_due_rekey(*state);
    return 0;
}

/* Creates group 1, "blue", at level 2, with its first AES-CBC keys. */
static inline int keys_setup(void **state)
{
    return setup_with_suite(state, (struct esp_suite){ESP_AES_CBC, 256, AUTH_HMAC_SHA256}, 0);
}

/* The same with AES-GCM and 8-bit sender IDs. */
static inline int keys_setup_gcm(void **state)
{
    return setup_with_suite(state, (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE}, 8);
}

#endif

/* ks_fixture.h - a replicated state with a real store. After every command, apply() loads a second state from
 * the rows and compares the two, so each test also checks that a restart would reproduce the state. */
#ifndef TESTS_UNIT_CLUSTER_APPLY_KS_FIXTURE_H
#define TESTS_UNIT_CLUSTER_APPLY_KS_FIXTURE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/apply/ks_apply.h"
#include "cluster/apply/ks_load.h"
#include "cluster/keys/build.h"
#include "cluster/keys/rekey_terms.h"
#include "cluster/keys/tek_runway.h"
#include "tests/lib/test.h"

static const uint64_t start_ms = 1800000000000; /* a moment in 2027 */
static const uint8_t this_node[NODE_ID_LEN] = {1, 2, 3};

struct ks {
    struct ks_state state;
    struct store *store;
    struct wrap_key wrap;
    struct rng_seeded seeded;
    struct rng rng;
    uint64_t now_ms;
    struct apply_result result; /* of the last command */
    unsigned removed;           /* members that commands have dropped so far */
    ks_member_fn on_removed;    /* may be NULL */
    bool skip_reload_check;     /* apply() does not compare the state with the stored rows. */
    struct identity last_removed;
    char dir[64];
};

static inline void on_removed_member(void *context, const struct ks_group *group,
                                     const struct ks_member *member)
{
    struct ks *ks = context;
    assert_int_equal(group->record.id, member->record.group_id);
    ks->removed++;
    if (ks->on_removed != NULL)
        ks->on_removed(ks, group, member);
    ks->last_removed = ks_member_copy_identity(&member->record.identity);
}

static inline bool fail_on_row(void *table_name, struct bytes key, struct bytes value)
{
    (void)key;
    (void)value;
    fail_msg("table %s has a row below its cluster level", (const char *)table_name);
    return false;
}

/* An older server could not install a snapshot that has rows of a newer table. */
static inline void assert_newer_tables_are_empty(const struct ks_state *state, struct store_txn *txn)
{
#define TABLE(id, name, number, since, ...)                                                                  \
    if (state->level < (since))                                                                              \
        assert_ok(store_each(txn, TABLE_##id, (struct bytes){0}, fail_on_row, (char[]){name}));
#include "storage/tables.def"
}

static inline void compare_with_rows(struct ks *ks)
{
    static const uint64_t other_seed[2] = {5, 6};
    struct ks_state loaded;
    struct store_txn *txn;
    uint8_t in_memory[32], from_rows[32];
    ks_state_init(&loaded, other_seed);
    loaded.build = ks->state.build;
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(ks_load_state(&loaded, txn));
    assert_newer_tables_are_empty(&ks->state, txn);
    store_abort(txn);
    assert_ok(ks_state_hash(&ks->state, in_memory));
    assert_ok(ks_state_hash(&loaded, from_rows));
    assert_memory_equal(in_memory, from_rows, sizeof(in_memory));
    assert_ok(ks_state_digest(&ks->state, in_memory));
    assert_ok(ks_state_digest(&loaded, from_rows));
    assert_memory_equal(in_memory, from_rows, sizeof(in_memory));
    assert_int_equal(loaded.policy_psk_count, ks->state.policy_psk_count);
    assert_int_equal(loaded.initialised, ks->state.initialised);
    ks_state_close(&loaded);
}

/* Applies a command at ks->now_ms, and returns the reason for its rejection, if any. */
static inline err_t apply(struct ks *ks, struct command *command)
{
    struct store_txn *txn;
    command->time_ms = ks->now_ms;
    assert_ok(store_begin_write(ks->store, &txn));
    assert_ok(ks_apply_command(&ks->state, command, txn, &ks->result, on_removed_member, ks));
    assert_ok(store_commit(txn));
    if (ks->state.initialised && !ks->skip_reload_check)
        compare_with_rows(ks);
    return ks->result.err;
}

/* The command lists no servers, so the state must have none. */
static inline err_t ks_raise_level(struct ks *ks, uint32_t level)
{
    return apply(ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = level});
}

/* The number is the identity that members request. It is not the group ID, which the state assigns. */
static inline struct group_config test_config(const char *name, uint32_t number)
{
    struct group_config config = {
        .identity = identity_from_number(number),
        .server_addr = addr_v4(10, 1, 1, 1),
        .kek_lifetime_s = 86400,
        .tek_lifetime_s = 3600,
        .retransmit_s = 10,
        .retransmit_count = 2,
        .kek_cipher = CIPHER_AES_CBC_256,
        .sig_hash = HASH_SHA256,
        .ack = KEK_ACK_SHA256,
        .suite = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256},
        .activation_s = 5,
        .deactivation_s = 10,
        .selectors = {{.src = {addr_v4(10, 0, 0, 0), 8}, .dst = {addr_v4(10, 0, 0, 0), 8}}},
        .selector_count = 1,
    };
    snprintf(config.name, sizeof(config.name), "%s", name);
    return config;
}

static inline err_t set_group(struct ks *ks, const struct group_config *config)
{
    struct command c = {.type = CMD_GROUP_SET};
    c.u.group_set.config = config;
    return apply(ks, &c);
}

static inline err_t elect(struct ks *ks, uint32_t epoch)
{
    struct command c = {.type = CMD_ELECT, .u.elect.epoch = epoch};
    memcpy(c.u.elect.primary_id, this_node, NODE_ID_LEN);
    return apply(ks, &c);
}

static inline err_t set_signing_key(struct ks *ks, uint32_t version)
{
    struct command c = {.type = CMD_SIGNING_KEY};
    c.u.signing_key.key =
        (struct signing_record){.version = version, .alg = SIGN_RSA, .bits = 2048, .public_len = 9};
    return apply(ks, &c);
}

/* Builds the REKEY command that a level 1 log holds, with a placeholder for its datagram. With split, a runway
 * key keeps its scheduled start. */
static inline void level1_command(struct ks *ks, uint32_t group_id, enum rekey_kind kind, bool sid_reset,
                                  bool split, struct command *out)
{
    static const uint8_t push[] = "sealed";
    static struct rekey_draft draft;
    const struct draft_input in = {&ks->state, ks_state_group(&ks->state, group_id), &ks->wrap, &ks->rng,
                                   ks->now_ms};
    const struct group_record *r = &in.group->record;
    const bool is_initial = kind == REKEY_INITIAL;
    draft = (struct rekey_draft){.command = {.group_id = group_id,
                                             .epoch = ks->state.cluster.coop_epoch,
                                             .generation = r->generation + 1,
                                             .policy_version = r->policy_version,
                                             .seq = r->seq + !is_initial,
                                             .kind = kind,
                                             .sid_reset = sid_reset}};
    if (is_initial || kind == REKEY_KEK || (kind == REKEY_POLICY && rekey_terms_changed(r)))
        assert_ok(rekey_draft_add_kek(&draft, &in));
    uint64_t created_ms;
    const struct tek_record *runway = sid_reset ? NULL : tek_runway_next(r, ks->now_ms, split, &created_ms);
    assert_ok(runway != NULL ? rekey_draft_add_committed_tek(&draft, &in, runway, created_ms)
                             : rekey_draft_add_new_tek(&draft, &in, false));
    draft.command.tek.sid_epoch = r->sid_epoch + sid_reset;
    if (!is_initial) {
        memcpy(draft.command.kek_spi, r->kek.spi, KEK_SPI_LEN);
        draft.command.push = BYTES_OF(push);
    }
    *out = (struct command){.type = CMD_REKEY, .time_ms = ks->now_ms, .u.rekey = draft.command};
}

/* Applies a level 1 rekey, and returns the command in *out. */
static inline err_t rekey_with_push(struct ks *ks, uint32_t group_id, enum rekey_kind kind, bool sid_reset,
                                    struct command *out)
{
    level1_command(ks, group_id, kind, sid_reset, false, out);
    return apply(ks, out);
}

static inline err_t rekey(struct ks *ks, uint32_t group_id, enum rekey_kind kind)
{
    struct command c;
    return rekey_with_push(ks, group_id, kind, false, &c);
}

/* Ends a rekey. All members but the silent ones have acknowledged it. */
static inline err_t push_done(struct ks *ks, uint32_t group_id, uint32_t seq, const struct identity *silent,
                              size_t count)
{
    /* The 3 is an arbitrary number of retransmissions, and the 0 means that no rate was measured. */
    struct command c = {.type = CMD_PUSH_DONE, .u.push_done = {group_id, seq, 3, silent, count, 0}};
    return apply(ks, &c);
}

/* Member n has the address 10.2.2.n. */
static inline struct identity member_id(uint8_t n)
{
    struct addr addr = addr_v4(10, 2, 2, n);
    return identity_from_addr(&addr);
}

/* Registers member n, which was offered this generation and sequence number and requests sids sender IDs. */
static inline err_t register_with_offer(struct ks *ks, uint32_t group_id, uint8_t n, uint32_t generation,
                                        uint32_t seq, uint16_t sids)
{
    struct command c = {.type = CMD_MEMBER_REGISTERED};
    c.u.member_registered = (struct cmd_member_registered){
        .group_id = group_id,
        .identity = member_id(n),
        .endpoint = {addr_v4(10, 2, 2, n), 848},
        .sid_request = sids,
        .offered_generation = generation,
        .offered_seq = seq,
    };
    memcpy(c.u.member_registered.key_server, this_node, NODE_ID_LEN);
    return apply(ks, &c);
}

static inline const struct ks_group *group_of(const struct ks *ks, uint32_t id)
{
    const struct ks_group *group = ks_state_group(&ks->state, id);
    assert_non_null(group);
    return group;
}

/* Registers member n with the current keys, and without checking its access. */
static inline err_t register_member(struct ks *ks, uint32_t group_id, uint8_t n)
{
    const struct group_record *r = &group_of(ks, group_id)->record;
    return register_with_offer(ks, group_id, n, r->generation, r->seq, 0);
}

static inline const struct member_record *member_of(const struct ks *ks, uint32_t group_id, uint8_t n)
{
    struct identity id = member_id(n);
    const struct ks_member *member = ks_group_member(group_of(ks, group_id), &id);
    return member != NULL ? &member->record : NULL;
}

/* Creates an empty state and store. */
static inline int ks_setup(void **state)
{
    static const uint64_t seed[2] = {1, 2};
    struct ks *ks = calloc(1, sizeof(*ks));
    bool rebuilt;
    strcpy(ks->dir, "/tmp/ks-test-XXXXXX");
    if (mkdtemp(ks->dir) == NULL || store_open(&ks->store, ks->dir, &rebuilt) != E_OK)
        return -1;
    ks->rng = rng_seeded_init(&ks->seeded, 42);
    ks->wrap.version = 1;
    ks->wrap.key.len = KEYWRAP_KEY_LEN;
    memset(ks->wrap.key.data, 7, KEYWRAP_KEY_LEN);
    ks->now_ms = start_ms;
    ks_state_init(&ks->state, seed);
    *state = ks;
    return 0;
}

/* Creates an initialized cluster at level 1, with a primary and a signing key. */
static inline int ks_setup_ready(void **state)
{
    if (ks_setup(state) != 0)
        return -1;
    struct ks *ks = *state;
    struct command c = {.type = CMD_CLUSTER_INIT, .u.cluster_init.cluster_id = {9, 9, 9}};
    return apply(ks, &c) == E_OK && elect(ks, 1) == E_OK && set_signing_key(ks, 1) == E_OK ? 0 : -1;
}

static inline int ks_setup_level_2(void **state)
{
    return ks_setup_ready(state) == 0 && ks_raise_level(*state, 2) == E_OK ? 0 : -1;
}

/* Like ks_setup_ready(), and creates group 1, "blue", with its first keys. */
static inline int ks_setup_group(void **state)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    return set_group(ks, &config) == E_OK && rekey(ks, 1, REKEY_INITIAL) == E_OK ? 0 : -1;
}

static inline int ks_teardown(void **state)
{
    struct ks *ks = *state;
    ks_state_close(&ks->state);
    store_close(ks->store);
    test_remove_tree(ks->dir);
    free(ks);
    return 0;
}

#endif

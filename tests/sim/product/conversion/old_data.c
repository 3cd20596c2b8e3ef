/* old_data.c - creates a stopped cluster at a level from 1 to 6.
 *
 * This build cannot run at such a level. It therefore forms a cluster, whose log is then rewritten to rise only to an
 * old level. While run.c holds back the conversion, the old release's commands are submitted directly to Raft, so
 * that the servers end with real logs, snapshots and stores. */
#include <string.h>

#include "cluster/log/wal.h"
#include "cluster/replication/batch.h"
#include "cluster/replication/proposals.h"
#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_psk.h"
#include "tests/sim/product/conversion/conversion.h"

enum {
    OLD_MEMBERS = 32,
    SIDS_PER_MEMBER = 8,
    COMMAND_MS = 250, /* Sender IDs are assigned at half the highest rate that the product allows for. */
    PERIODS_MAX = 4,
    PERIOD_COMMANDS_MAX = 24,
    SECRET_LEN = 24,
};

/* A new cluster rises to the level at which it can serve, and then to the current one. */
static struct rise {
    struct command command;
    uint64_t index;
} rises[2];
static uint64_t log_ends[SIM_SERVER_MAX];

void old_data_applied(struct sim_server *s, const struct command *command, const struct apply_result *result)
{
    if (result->err == E_OK && command->type == CMD_KEYS_MADE)
        conversion.first_keys = command->u.keys_made.rekey;
    if (result->err == E_OK && command->type == CMD_CLUSTER_LEVEL_SET)
        rises[command->u.cluster_level_set.level > CONVERTED_LEVEL] =
            (struct rise){*command, s->cluster->applied_index + 1};
}

static const struct ks_state *leader_state(struct sim *sim)
{
    SIM_UNTIL(sim, conversion_leaders(sim) != 0);
    return cluster_state(sim->servers[__builtin_ctz(conversion_leaders(sim))].cluster);
}

/* A leader that is cut off appends the command too, but cannot commit it. */
static void submit(struct sim *sim, struct command *command)
{
    EACH (i, conversion_leaders(sim)) {
        struct cluster *cluster = sim->servers[i].cluster;
        command->time_ms = cluster_now_ms(cluster);
        SIM_CHECK(sim, "formation", proposals_queue(cluster, command, nullptr, nullptr) == E_OK,
                  "%s is refused", command_name(command->type));
        proposals_flush(cluster);
        shell_turn_soon(&sim->servers[i]);
    }
    sim_run(sim, sim->now_ms + COMMAND_MS);
    EACH (i, conversion_all_servers(sim))
        if (sim->servers[i].up)
            log_ends[i] = raft_node_last(sim->servers[i].cluster->raft);
}

/* The group has only settings that level 1 knows. */
static void form_cluster(struct sim *sim)
{
    static const unsigned sizes[] = {1, 3, 3, 3, 5};
    static const uint8_t secret[SECRET_LEN] = {1};
    struct sim_server *first = &sim->servers[0];
    struct command command = {.type = CMD_PSK_SET};
    servers_deploy(sim, sizes[sim_below(sim, ARRAY_LEN(sizes))]);
    err_t err = secret_set(&sim->psk.secret, BYTES_OF(secret));
    if (err == E_OK)
        err = ks_psk_seal(cluster_state(first->cluster), cluster_wrap_key(first->cluster), &first->rng,
                          &(struct prefix){addr_v4(10, 1, 30, 0), 24}, BYTES_OF(secret),
                          &command.u.psk_set.psk);
    SIM_CHECK(sim, "formation", err == E_OK, "no pre-shared key: %s", err_text(err));
    submit(sim, &command);
    sim->group = (struct group_config){
        .name = SIM_GROUP,
        .identity = identity_from_number(sim_group_number),
        .server_addr = first->addr,
        .kek_lifetime_s = 86400,
        .tek_lifetime_s = 3600,
        .retransmit_s = 10,
        .retransmit_count = 2,
        .kek_cipher = CIPHER_AES_CBC_256,
        .sig_hash = HASH_SHA256,
        .ack = KEK_ACK_SHA256,
        .suite = {ESP_AES_GCM_16, 128, AUTH_NONE},
        .sid_bits = sim_chance(sim, 250) ? 8 : 16,
        .activation_s = 5,
        .deactivation_s = 30,
        .selectors = {{.src = {addr_v4(10, 0, 0, 0), 8}, .dst = {addr_v4(172, 16, 0, 0), 12}}},
        .selector_count = 1};
    submit(sim, &(struct command){.type = CMD_GROUP_SET, .u.group_set.config = &sim->group});
    SIM_UNTIL(sim, conversion.first_keys.has_tek);
    sim_run(sim, sim->now_ms + COMMAND_MS);
}

/* A rise is alone in its entry, and has the same length at any level. */
static err_t copy_entry(void *batch, const struct wal_entry *entry)
{
    static uint8_t data[BATCH_LEN_MAX];
    struct wal_entry copy = *entry;
    err_t err = E_OK;
    for (const struct rise *rise = rises; rise < rises + ARRAY_LEN(rises); rise++) {
        if (entry->index != rise->index)
            continue;
        memcpy(data, entry->data.data, entry->data.len);
        struct writer w = writer_over(data + BATCH_HEADER_LEN + 1, entry->data.len - BATCH_HEADER_LEN - 1);
        err = command_encode(&w, &rise->command, 1);
        copy.data.data = data;
    }
    return err == E_OK && entry->index >= rises[0].index ? wal_batch_add(batch, &copy) : err;
}

static void rewrite_log(struct sim_server *s)
{
    char dir[DISK_PATH_MAX];
    struct wal *wal = nullptr;
    struct wal_batch batch;
    struct wal_report report;
    snprintf(dir, sizeof(dir), "%s/wal", s->dir);
    wal_batch_init(&batch);
    err_t err = wal_open(&wal, &(struct wal_options){.dir = dir, .disk = &disk_real, .node_id = s->node_id},
                         &(struct wal_reader){.context = &batch, .entry = copy_entry}, &report);
    if (err == E_OK)
        err = wal_append(wal, &batch);
    SIM_CHECK(s->sim, "formation", err == E_OK, "the log of server %d: %s", s->index, err_text(err));
    wal_batch_close(&batch);
    wal_close(wal);
}

/* The power cut discards the stores. At level 1, the replay rejects the rises and the command with the keys. */
static void lower_level(struct sim *sim, uint32_t level)
{
    conversion_crash(sim, conversion_all_servers(sim), true);
    rises[0].command.u.cluster_level_set.level = rises[1].command.u.cluster_level_set.level = level;
    EACH (i, conversion_all_servers(sim))
        rewrite_log(&sim->servers[i]);
    conversion.phase = PHASE_OLD_RELEASE;
    sim->keeps_log = sim_chance(sim, 300);
    conversion_start(sim, conversion_all_servers(sim));
    SIM_UNTIL(sim, leader_state(sim)->group_count == 1);
    if (level == 1)
        submit(sim, &(struct command){.type = CMD_REKEY, .u.rekey = conversion.first_keys});
}

static void register_members(struct sim *sim, unsigned count)
{
    for (; count > 0 && conversion_leaders(sim) != 0; count--) {
        const struct ks_state *state = leader_state(sim);
        struct addr addr = conversion_member_addr(sim_below(sim, OLD_MEMBERS));
        struct cmd_member_registered registered = {.group_id = conversion.first_keys.group_id,
                                                   .identity = identity_from_addr(&addr),
                                                   .endpoint = {addr, GDOI_PORT},
                                                   .sid_request = SIDS_PER_MEMBER,
                                                   .offered_generation = conversion.first_keys.generation};
        struct command command = {.type = CMD_MEMBER_REGISTERED, .u.member_registered = registered};
        if (state->level > 1) {
            command.type = CMD_MEMBER_ADMITTED;
            command.u.member_admitted =
                (struct cmd_member_admitted){.registered = registered,
                                             .proof = PROOF_PSK,
                                             .proof_tag = ks_claim_tag(state, PROOF_PSK, &addr)};
        }
        submit(sim, &command);
    }
}

static void raise_level(struct sim *sim, uint32_t level)
{
    struct command rise = {.type = CMD_CLUSTER_LEVEL_SET};
    struct cmd_cluster_level_set *set = &rise.u.cluster_level_set;
    *set = (struct cmd_cluster_level_set){.level = level, .server_count = sim->server_count};
    EACH (i, conversion_all_servers(sim))
        memcpy(set->servers[i], sim->servers[i].node_id, NODE_ID_LEN);
    submit(sim, &rise);
    SIM_UNTIL(sim, leader_state(sim)->level == level);
}

/* Servers fail or are cut off one after the other, so that their logs end differently. */
static void run_with_failures(struct sim *sim)
{
    for (unsigned periods = sim_below(sim, PERIODS_MAX + 1); periods > 0; periods--) {
        unsigned victim = sim_below(sim, sim->server_count);
        if (sim_chance(sim, 500))
            conversion_crash(sim, 1U << victim, sim_chance(sim, 500));
        else
            EACH (i, conversion_all_servers(sim) & ~(1U << victim))
                sim->cut[i][victim] = sim->cut[victim][i] = true;
        register_members(sim, sim_below(sim, PERIOD_COMMANDS_MAX));
    }
    if (memcmp(log_ends, log_ends + 1, (sim->server_count - 1) * sizeof(log_ends[0])) != 0)
        tally("old data", "logs of different lengths");
}

static void stop_cluster(struct sim *sim)
{
    EACH (i, conversion_all_servers(sim)) {
        if (sim->servers[i].up && sim_chance(sim, 600))
            server_stop(&sim->servers[i], STAYS_DOWN_MS);
        else
            conversion_crash(sim, 1U << i, sim_chance(sim, 500));
    }
    EACH (i, conversion_all_servers(sim))
        SIM_UNTIL(sim, !sim->servers[i].up);
    memset(sim->cut, 0, sizeof(sim->cut));
}

/* All disks return to copies that lack the latest registrations. Only some of the machines reboot. */
static void stop_and_roll_back(struct sim *sim)
{
    char copies[SIM_SERVER_MAX][DISK_PATH_MAX];
    const struct committed_data copied = conversion.committed;
    EACH (i, conversion_all_servers(sim)) {
        snprintf(copies[i], sizeof(copies[i]), "%s.copy", sim->servers[i].dir);
        sim_copy_tree(sim->servers[i].dir, copies[i]);
    }
    register_members(sim, PERIOD_COMMANDS_MAX + sim_below(sim, PERIOD_COMMANDS_MAX));
    stop_cluster(sim);
    EACH (i, conversion_all_servers(sim))
        server_revert(&sim->servers[i], copies[i]);
    conversion.committed = copied;
    tally("old data", "rolled back");
}

void old_data_create(struct sim *sim)
{
    const uint32_t level = 1 + sim_below(sim, CONVERTED_LEVEL - 1), first_level = 1 + sim_below(sim, level);
    const struct addr barred = conversion_member_addr(BARRED_MEMBER);
    sim->keeps_log = true;
    form_cluster(sim);
    lower_level(sim, first_level);
    register_members(sim, 1 + sim_below(sim, PERIOD_COMMANDS_MAX));
    if (level > first_level)
        raise_level(sim, level);
    if (level > 1 && sim_chance(sim, 400))
        submit(sim, &(struct command){.type = CMD_MEMBER_BARRED,
                                      .u.member_barred = {.group_id = conversion.first_keys.group_id,
                                                          .identity = identity_from_addr(&barred)}});
    SIM_CHECK(sim, "formation", leader_state(sim)->level == level && conversion.committed.members != 0,
              "the old data lacks its level or its members");
    tally("old data at level", (char[]){(char)('0' + level), '\0'});
    run_with_failures(sim);
    if (sim_chance(sim, 300))
        stop_and_roll_back(sim);
    else
        stop_cluster(sim);
}

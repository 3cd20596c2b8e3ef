/* server.c - one key server: what server/daemon is in ksd, with a way to die. */
#include <errno.h>
#include <fcntl.h>
#include <openssl/x509.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local_address.h"
#include "cluster/log/wal.h"
#include "server/status/status.h"
#include "tests/lib/join.h"
#include "tests/sim/product/promise/health.h"

/* Lazy: where minutes go by, most events would be signs of life. */
enum { SIM_ELECTION_MS = 500, SIM_LAZY_MS = 3000, SIM_SEGMENT = 64 << 10, SIM_MARKER_MAX = 64 };

/* The linker substitutes this for wal_open. A restore or recovery would create a segment of the default size,
 * and reading that at each start would take a fifth of the time of all runs. */
__typeof__(wal_open) __real_wal_open, __wrap_wal_open;
err_t __wrap_wal_open(struct wal **out, const struct wal_options *options, const struct wal_reader *reader,
                      struct wal_report *report)
{
    struct wal_options small = *options;
    small.segment_len = SIM_SEGMENT;
    return __real_wal_open(out, &small, reader, report);
}

/* Every evaluation of health parses the cluster's CA certificate, which would take a tenth of a long run. */
__typeof__(d2i_X509) __real_d2i_X509, __wrap_d2i_X509;
X509 *__wrap_d2i_X509(X509 **out, const unsigned char **in, long len)
{
    static uint8_t last[CA_CERT_MAX];
    static long last_len;
    static X509 *parsed;
    const unsigned char *der = *in;
    if (out == NULL && parsed != NULL && len == last_len && memcmp(der, last, (size_t)len) == 0) {
        *in += len;
        return X509_up_ref(parsed) == 1 ? parsed : NULL;
    }
    X509 *x509 = __real_d2i_X509(out, in, len);
    if (x509 != NULL && *in == der + len && len <= CA_CERT_MAX && X509_up_ref(x509) == 1) {
        X509_free(parsed);
        parsed = x509;
        last_len = len;
        memcpy(last, der, (size_t)len);
    }
    return x509;
}

/* ---- clock ---- */

static uint64_t mono(void *context)
{
    const struct sim_server *s = context;
    return s->sim->now_ms + (uint64_t)s->mono_shift;
}

static uint64_t wall(void *context)
{
    const struct sim_server *s = context;
    return sim_epoch_ms + s->sim->now_ms + (uint64_t)s->wall_shift;
}

uint64_t server_mono(const struct sim_server *s)
{
    return s->sim->now_ms + (uint64_t)s->mono_shift;
}

/* ---- callbacks of the cluster ---- */

static bool is_healthy(void *context)
{
    const struct sim_server *s = context;
    return s->up && !s->dying && !s->stopping && core_engine_fault(s->core) == NULL;
}

static void judge(void *context, struct verdict *verdict, struct observations *observations)
{
    const struct sim_server *s = context;
    status_judge(&(struct status_source){.cluster = s->cluster, .core = s->core}, verdict, observations);
}

static void on_applied(void *context, const struct command *command, const struct apply_result *result)
{
    struct sim_server *s = context;
    if (command->type == CMD_KEYS_MADE && result->err == E_OK &&
        (s->sim->promise != NULL || strcmp(result->group->record.config.name, SIM_GROUP) == 0))
        settings_note_group(&result->group->record.config);
    if (s->sim->promise != NULL) {
        s->sim->promise->applied(s, command, result);
    } else if (!s->looked) {
        plant_applied(s, command, result);
        check_applied(s, command, result);
    }
    s->looked = false;
    core_applied(s->core, command, result);
}

static void on_member_removed(void *context, const struct ks_group *group, const struct ks_member *member)
{
    struct sim_server *s = context;
    if (s->sim->promise == NULL)
        check_member_removed(s, group, member);
    core_member_removed(s->core, group, member);
}

static void on_ready(void *context, bool ready, const char *reason)
{
    struct sim_server *s = context;
    sim_trace(s->sim, "server %d: %sready, %s", s->index, ready ? "" : "not ", reason);
    s->sim->readiness_changes += s->ready != ready;
    s->ready = ready;
    if (ready)
        plant_started(s);
    if (ready || s->sim->plant != PLANT_MINORITY)
        core_ready(s->core, ready);
}

static void on_death(struct sim *sim, void *arg, bool live)
{
    struct sim_server *s = arg;
    if (live)
        server_crash(s, sim_chance(sim, 500), 50 + sim_below(sim, 3000));
}

/* The daemon ends, and its service manager starts it again. */
static void on_fatal(void *context, err_t err, const char *reason)
{
    struct sim_server *s = context;
    sim_trace(s->sim, "server %d: fatal, %s: %s", s->index, reason, err_text(err));
    SIM_CHECK(s->sim, "level", err != E_OLD_BUILD, "server %d ends: %s", s->index, reason);
    SIM_CHECK(s->sim, "no needless death", s->disk.dead || s->disk.fails != 0 || s->disk.failed || s->dying,
              "server %d: %s: %s", s->index, reason, err_text(err));
    s->dying = true;
    sim_at(s->sim, s->sim->now_ms, s->index, on_death, s);
}

/* ---- life ---- */

/* A machine that starts counts its time from somewhere below: so another boot is known from a restart of the
 * process. Its wall clock is what a battery kept, which now and then is far off. */
static void new_boot(struct sim_server *s)
{
    enum { BOOTS_MAX = 1000, BOOT_MS = 20 * 86400 * 1000 }; /* longer than any run */
    snprintf(s->run_dir, sizeof(s->run_dir), "%.90s/ks%d.run", s->sim->dir, s->index);
    sim_remove_tree(s->run_dir);
    if (mkdir(s->run_dir, 0700) != 0)
        abort();
    s->mono_shift = (int64_t)(BOOTS_MAX - s->boots++) * BOOT_MS + (int64_t)sim_below(s->sim, 1000000);
    s->wall_shift = (int64_t)sim_below(s->sim, 4000) - 2000;
    if (s->boots > 1 && sim_chance(s->sim, 200))
        server_step_clock(s);
}

/* What NTP, an operator or a flat battery does to a wall clock. */
void server_step_clock(struct sim_server *s)
{
    enum { OFF_MAX_MS = 5 * 3600 * 1000 };
    s->wall_shift = (int64_t)sim_below(s->sim, 2 * OFF_MAX_MS) - OFF_MAX_MS;
    sim_trace(s->sim, "server %d: wall clock is off by %lld ms", s->index, (long long)s->wall_shift);
    unsigned far_ahead = 0;
    for (unsigned i = 0; i < s->sim->server_count; i++)
        far_ahead += s->sim->servers[i].wall_shift > OFF_MAX_MS / 5;
    if (far_ahead > s->sim->server_count / 2) /* This only identifies a known failure. */
        settings_note("wall_clocks", "mostly-hours-ahead");
}

void server_init(struct sim *sim, int index)
{
    struct sim_server *s = &sim->servers[index];
    *s = (struct sim_server){.sim = sim, .index = index, .founder = index == 0, .lifetime = 1};
    s->addr = addr_v4(10, 1, 11, (uint8_t)(2 + index));
    snprintf(s->dir, sizeof(s->dir), "%.90s/ks%d", sim->dir, index);
    snprintf(s->key, sizeof(s->key), "%.90s/ks%d.key", sim->dir, index);
    s->clock = (struct clock){mono, wall, s};
    new_boot(s);
    s->disk_delay_ms = sim_below(sim, 6);
    sim_disk_init(&s->disk, sim);
    s->config = (struct ksd_config){.path = "ksd.conf",
                                    .listen = {s->addr, GDOI_PORT},
                                    .cluster = {s->addr, CLUSTER_PORT_DEFAULT},
                                    .half_open_max = 64,
                                    .rate_per_s = 200,
                                    .rate_burst = 200,
                                    .minority_serve_s = plant_serve_s(sim, sim->serve_s),
                                    .sign_alg = SIGN_ECDSA_256};
    ike_policy_default(&s->config.ike);
    s->config.ike.lifetime_s =
        settings_are(SETTINGS_VARIED) && sim->promise == NULL ? 60 + sim_below(sim, 600) : IKE_LIFETIME_CONFIG_S;
    if (index == 0 && sim->by_file) {
        s->config.groups = &sim->group;
        s->config.psks = &sim->psk;
        s->config.group_count = s->config.psk_count = 1;
        s->config.has_groups = s->config.has_psks = true;
    }
}

static err_t open_core(struct sim_server *s)
{
    struct core_options options = {
        .config = &s->config, .clock = &s->clock, .rng = &s->rng, .ports = server_ports(s)};
    return core_open(&s->core, &options);
}

static err_t open_cluster(struct sim_server *s)
{
    struct cluster_options options = {.data_dir = s->dir,
                                      .node_key_file = s->key,
                                      .mark_dir = s->run_dir,
                                      .clock = &s->clock,
                                      .rng = &s->rng,
                                      .loop = (struct uv_loop_s *)(void *)s,
                                      .snapshot_entries = s->sim->keeps_log ? 0 : 40,
                                      .wal_segment_len = SIM_SEGMENT,
                                      .disk = &s->disk.ops,
                                      .build = s->build,
                                      .listen = s->config.cluster,
                                      .priority = (uint8_t)(100 - 10 * s->index),
                                      .election_ms = sim_is_long(s->sim) ? SIM_LAZY_MS : SIM_ELECTION_MS,
                                      .dead_ms = sim_is_long(s->sim) ? SIM_LAZY_MS : 0,
                                      .create = s->founder,
                                      .is_healthy = is_healthy,
                                      .assess_health = judge,
                                      .context = s,
                                      .on_applied = on_applied,
                                      .on_member_removed = on_member_removed,
                                      .on_ready = on_ready,
                                      .on_fatal = on_fatal};
    if (s->sim->wan)
        options.election_ms = 0;
    options.advertise = s->advertised.family != 0 ? s->advertised : s->addr;
    bool is_assigned = addr_equal(&options.advertise, &s->addr);
    memcpy(options.name, s->name, sizeof(options.name));
    options.name_is_local =
        local_address_is_own((struct address_probe){is_assigned || s->nonlocal_bind, is_assigned});
    struct test_join join = {
        .at = s->join_at, .token = s->token[0] != '\0' ? s->token : NULL, .call = shell_join_call, .context = s->sim};
    return test_open_or_join(&s->cluster, &options, join);
}

bool server_boot(struct sim_server *s)
{
    struct sim *sim = s->sim;
    s->rng = rng_seeded_init(&s->seeded, sim_random(sim));
    s->disk.dead = s->disk.on_loop = false;
    s->disk.crash_after = s->disk.lose_after = -1;
    s->disk.failed = false;
    s->turning = s->dying = s->ready = s->stopping = false;
    s->wake_ms = UINT64_MAX;
    s->jobs = 0;
    s->at_index = s->at_k = 0;
    s->hashed_index = 0;
    memset(s->last_pull, 0, sizeof(s->last_pull));
    memset(s->last_offer, 0, sizeof(s->last_offer));
    upgrade_boot(s);
    err_t err = open_core(s);
    if (err == E_OK)
        err = open_cluster(s);
    if (err == E_OK) {
        memcpy(s->node_id, cluster_node_id(s->cluster), NODE_ID_LEN);
        s->up = true;
        s->trust = s->cluster->time.clock.trust;
        s->trust_ms = sim->now_ms;
        s->tells = false;
        s->at_index = s->cluster->applied_index;
        err = cluster_start(s->cluster);
        s->disk.on_loop = true;
    }
    sim_trace(sim, "server %d: boots: %s", s->index, err_text(err));
    if (err == E_OK) {
        shell_turn_soon(s);
        if (sim->promise != NULL)
            health_log_start(s);
        return true;
    }
    SIM_CHECK(sim, "level", err != E_OLD_BUILD, "server %d does not start", s->index);
    bool excused = s->disk.dead || s->disk.fails != 0 || s->join_may_fail;
    SIM_CHECK(sim, "durability", excused, "server %d does not start: %s", s->index, err_text(err));
    return false;
}

static void on_boot(struct sim *sim, void *arg, bool live)
{
    struct sim_server *s = arg;
    if (!live || s->up)
        return;
    if (!server_boot(s))
        server_crash(s, false, 500 + sim_below(sim, 1000));
}

/* What the store's marker said, so that an end that is none looks like one. */
static size_t marker_read(const struct sim_server *s, char out[SIM_MARKER_MAX])
{
    char path[SIM_PATH_MAX + 32];
    snprintf(path, sizeof(path), "%s/store/open-in-boot", s->dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t len = fd >= 0 ? read(fd, out, SIM_MARKER_MAX) : -1;
    if (fd >= 0)
        close(fd);
    return len > 0 ? (size_t)len : 0;
}

static void marker_write(const struct sim_server *s, const char *text, size_t len)
{
    char path[SIM_PATH_MAX + 32];
    snprintf(path, sizeof(path), "%s/store/open-in-boot", s->dir);
    int fd = len > 0 ? open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600) : -1;
    if (fd >= 0 && write(fd, text, len) != (ssize_t)len)
        abort();
    if (fd >= 0)
        close(fd);
}

/* Without a sync nothing can be said of the store's pages: here they are rubbish. */
static void spoil_store(struct sim_server *s)
{
    char path[SIM_PATH_MAX + 32];
    snprintf(path, sizeof(path), "%s/store/data.mdb", s->dir);
    if (sim_chance(s->sim, 500) && truncate(path, (off_t)(4096 * sim_below(s->sim, 12))) != 0)
        return;
    marker_write(s, "another boot", 12);
}

void server_revert(struct sim_server *s, const char *snapshot)
{
    sim_trace(s->sim, "server %d: its disk is reverted", s->index);
    sim_remove_tree(s->dir);
    sim_copy_tree(snapshot, s->dir);
    spoil_store(s);
}

static void let_go(struct sim_server *s)
{
    if (s->cluster != NULL) {
        pending_cancel_commands(s->cluster);
        for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++)
            pending_finish_removal(&s->cluster->pending.removals[i], E_CANCELED);
        cluster_free(s->cluster);
    }
    s->cluster = NULL;
    shell_join_drop(s);
    core_free(s->core);
    s->core = NULL;
    s->sim->gikev2.death_ms = s->sim->now_ms;
    s->up = s->ready = false;
    s->lost_ms = s->regained_ms = s->minority_answers = 0;
    memset(s->owes, 0, sizeof(s->owes));
}

void server_crash(struct sim_server *s, bool power, uint64_t back_ms)
{
    char marker[SIM_MARKER_MAX];
    sim_trace(s->sim, "server %d: %s", s->index, power ? "power fails" : "killed");
    s->sim->counts.crashes++;
    s->sim->counts.powers += power;
    s->dying = true;
    shell_drop(s);
    size_t len = marker_read(s, marker);
    link_server_died(s->sim, s->index);
    let_go(s);
    s->lifetime++;
    marker_write(s, marker, len);
    if (power) {
        new_boot(s);
        sim_disk_lose(&s->disk);
        if (len > 0)
            spoil_store(s);
    }
    sim_at(s->sim, s->sim->now_ms + back_ms, s->index, on_boot, s);
}

static void on_stopped_event(struct sim *sim, void *arg, bool live)
{
    struct sim_server *s = arg;
    if (!live)
        return;
    link_server_died(sim, s->index);
    let_go(s);
    s->lifetime++;
    sim_at(sim, sim->now_ms + s->back_ms, s->index, on_boot, s);
}

static void on_cluster_stopped(void *context)
{
    struct sim_server *s = context;
    sim_at(s->sim, s->sim->now_ms, s->index, on_stopped_event, s);
}

void server_stop(struct sim_server *s, uint64_t back_ms)
{
    sim_trace(s->sim, "server %d: is stopped", s->index);
    s->back_ms = back_ms;
    s->stopping = true;
    gikev2_stop(s->core);
    cluster_stop(s->cluster, on_cluster_stopped, s);
    shell_turn_soon(s);
}

void server_close(struct sim_server *s)
{
    s->dying = true;
    shell_drop(s);
    let_go(s);
    sim_disk_close(&s->disk);
}

void server_lose(struct sim_server *s)
{
    sim_trace(s->sim, "server %d: is gone", s->index);
    s->dying = s->gone = true;
    shell_drop(s);
    link_server_died(s->sim, s->index);
    let_go(s);
    s->lifetime++;
    sim_disk_close(&s->disk);
    sim_remove_tree(s->dir);
    unlink(s->key);
    if (s->past_count < SIM_PAST_MAX)
        memcpy(s->past[s->past_count++], s->node_id, NODE_ID_LEN);
}

void server_renew(struct sim_server *s)
{
    memset(s->node_id, 0, sizeof(s->node_id));
    sim_disk_init(&s->disk, s->sim);
    new_boot(s);
    s->gone = s->founder = s->has_refused = false;
}

void server_datagram(struct sim_server *s, const struct addr *from, struct bytes datagram)
{
    if (!s->up || s->dying || s->stopping)
        return;
    struct ike_path path = {.peer = {*from, GDOI_PORT}, .local = s->addr};
    plant_datagram(s, datagram);
    core_datagram(s->core, &path, datagram);
    shell_turn_soon(s);
}

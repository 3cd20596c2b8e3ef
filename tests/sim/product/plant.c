/* plant.c - bugs put between the product and its world, one for each invariant, so that the simulator can
 * show that it would find them. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/keys/key_download.h"
#include "cluster/keys/rekey_draft.h"
#include "cluster/replication/raft_update.h"
#include "cluster/replication/replication.h"
#include "server/group/group_internal.h"
#include "tests/sim/product/sim.h"

enum by {
    BY_CHAOS,
    BY_OPERATOR,
    BY_EDITORS,
    BY_WAN,
    BY_GIKEV2,
    BY_OUTAGE,
    BY_REVOCATION,
    BY_PATHS,
    BY_CONVERSION,
};

/* A bug is found by what it breaks, in a run of that kind. */
static const struct {
    const char *name;
    const char *breaks; /* NULL: the invariant of that name */
    enum by by;
} rows[PLANT_COUNT] = {
    [PLANT_NONE] = {.name = "none"},
    [PLANT_I1] = {.name = "I1"},
    [PLANT_I2] = {.name = "I2"},
    [PLANT_I3] = {.name = "I3"},
    [PLANT_I4] = {.name = "I4"},
    [PLANT_I5] = {.name = "I5"},
    [PLANT_I6] = {.name = "I6"},
    [PLANT_I7] = {.name = "I7"},
    [PLANT_LINEAR] = {.name = "linearizability"},
    [PLANT_MINORITY] = {.name = "minority"},
    [PLANT_BOUND] = {.name = "bound"},
    [PLANT_SCHEDULE] = {.name = "schedule"},
    [PLANT_PRIMARY] = {.name = "primary"},
    [PLANT_PSEUDOTIME] = {.name = "pseudotime"},
    [PLANT_SHARED_KEY] = {.name = "shared-key"},
    [PLANT_LEVEL] = {.name = "level"},
    [PLANT_SAME_FILE] = {.name = "same-file", .breaks = "durability"},
    /* Who registers is told every key that somebody may send on. */
    [PLANT_NEWEST] = {"newest", "traffic", BY_OPERATOR},
    /* A key is sent on when its push was repeated, and an older one stays until nobody sends on it. */
    [PLANT_EARLY] = {"early", "traffic", BY_OPERATOR},
    [PLANT_GONE] = {"gone", "traffic", BY_OPERATOR},
    /* A sender id is given again when no key lives on which a former holder may send. */
    [PLANT_IDS] = {"ids", "SID", BY_OPERATOR},
    /* Who was put out does not register; the others leave its KEK, each is called until it came, and the old keys are deleted. */
    [PLANT_RETURNS] = {"returns", "out", BY_OPERATOR},
    [PLANT_SAME_KEK] = {"same-kek", "out", BY_OPERATOR},
    [PLANT_ONCE] = {"once", "traffic", BY_OPERATOR},
    [PLANT_KEPT] = {"kept", "out", BY_OPERATOR},
    /* No start changes policy. An act is one revision, however often it is sent, and all of it comes true. */
    [PLANT_RESTART] = {"restart", "policy", BY_OPERATOR},
    [PLANT_TWICE] = {"twice", "acts", BY_EDITORS},
    [PLANT_PART] = {"part", "acts", BY_EDITORS},
    /* Elections wait for slow disks, data is sent once, and no vote is sent before it is durable. */
    [PLANT_FIXED_TIMEOUT] = {"fixed-timeout", "election", BY_WAN},
    [PLANT_RESEND] = {"resend", "catch-up", BY_WAN},
    [PLANT_EARLY_VOTE] = {"early-vote", "durable vote", BY_WAN},
    /* See plant_gikev2.c. hasty-auth is I1 in a group without GDOI members. */
    [PLANT_HASTY_AUTH] = {"hasty-auth", "I1", BY_GIKEV2},
    [PLANT_HASTY_REKEY] = {"hasty-rekey", "I1", BY_GIKEV2},
    [PLANT_OPEN_CHANNEL] = {"open-channel", "evicted", BY_GIKEV2},
    [PLANT_NO_PPK] = {"no-ppk", "PPK", BY_GIKEV2},
    [PLANT_SAME_MESSAGE_ID] = {"same-message-id", "message ID", BY_GIKEV2},
    [PLANT_RESEALED] = {"resealed", "message ID", BY_GIKEV2},
    [PLANT_NO_LIVENESS] = {"no-liveness", "failover", BY_GIKEV2},
    /* These need --outage; see outage/bugs.c. */
    [PLANT_SHORT_KEY] = {"short-key", "reserve", BY_OUTAGE},
    [PLANT_EARLY_SWITCH] = {"early-switch", "reserve", BY_OUTAGE},
    [PLANT_NO_HANDOVER] = {"no-handover", "reserve", BY_OUTAGE},
    [PLANT_OVERSTATED] = {"overstated", "stated time", BY_OUTAGE},
    [PLANT_UNDERSTATED] = {"understated", "stated time", BY_OUTAGE},
    [PLANT_FALSE_NO_KEY] = {"false-no-key", "no false alarm", BY_OUTAGE},
    [PLANT_STILL_HEALTHY] = {"still-healthy", "no missed failure", BY_OUTAGE},
    [PLANT_LOSSY_RETURN] = {"lossy-return", "no lost traffic", BY_OUTAGE},
    [PLANT_IGNORED_NOTICE] = {"ignored-notice", "time notice", BY_OUTAGE},
    [PLANT_UNNOTICED_PAUSE] = {"unnoticed-pause", "reserve", BY_OUTAGE},
    /* These need --revocation; see revocation/. */
    [PLANT_NEW_FILE] = {"new-file", "stays out", BY_REVOCATION},
    [PLANT_KEPT_KEY] = {"kept-key", "stays out", BY_REVOCATION},
    [PLANT_NO_RECEIPT] = {"no-receipt", "merges before serving", BY_REVOCATION},
    [PLANT_NO_TERMS] = {"no-terms", "no cleartext", BY_REVOCATION}, /* the same bug, for the other check */
    [PLANT_UNASKED_CONFIRM] = {"unasked-confirm", "no cleartext", BY_REVOCATION},
    [PLANT_UNASKED_READMIT] = {"unasked-readmit", "stays out", BY_REVOCATION},
    [PLANT_UNNOTICED_EXPIRY] = {"unnoticed-expiry", "cannot read", BY_REVOCATION},
    [PLANT_NO_SKIP] = {"no-skip", "out promptly", BY_REVOCATION},
    [PLANT_HIDDEN_CAUSE] = {"hidden-cause", "no missed failure", BY_REVOCATION},
    [PLANT_FALSE_CAUSE] = {"false-cause", "no false alarm", BY_REVOCATION},
    /* These need --paths; see alarms.c and oracle.c in paths/. */
    [PLANT_HIDDEN_PATH] = {"hidden-path", "no missed failure", BY_PATHS},
    [PLANT_FLAPPING_PATH] = {"flapping-path", "no missed failure", BY_PATHS},
    [PLANT_FALSE_PATH] = {"false-path", "no false alarm", BY_PATHS},
    [PLANT_REVERSED_PATH] = {"reversed-path", "no false alarm", BY_PATHS},
    [PLANT_WRONG_SITE] = {"wrong-site", "no false alarm", BY_PATHS},
    [PLANT_WRONG_SIZE] = {"wrong-size", "no false alarm", BY_PATHS},
    [PLANT_PROBE_FLOOD] = {"probe-flood", "probe traffic", BY_PATHS},
    /* See promise/health_log.c. */
    [PLANT_UNLOGGED_CLEARING] = {"unlogged-clearing", "problems clear", BY_PATHS},
    [PLANT_FALSE_CLEARING] = {"false-clearing", "no false clearing", BY_PATHS},
    [PLANT_UNDAMPED_LOG] = {"undamped-log", "bounded log", BY_PATHS},
    /* This needs --conversion; see conversion/run.c. */
    [PLANT_HIDDEN_GAP] = {"hidden-gap", "nonce", BY_CONVERSION},
};

const char *plant_name(enum sim_plant plant)
{
    return rows[plant].name;
}

bool plant_breaks(enum sim_plant plant, const char *invariant)
{
    return strcmp(rows[plant].breaks != NULL ? rows[plant].breaks : rows[plant].name, invariant) == 0;
}

void plant_how(struct sim_how *how)
{
    how->by_operator |= rows[how->plant].by == BY_OPERATOR;
    how->edits |= rows[how->plant].by == BY_EDITORS;
    how->wan |= rows[how->plant].by == BY_WAN;
    how->gikev2 |= rows[how->plant].by == BY_GIKEV2;
}

enum sim_plant plant_by_name(const char *name)
{
    int i = 0;
    while (i < PLANT_COUNT && strcmp(rows[i].name, name) != 0)
        i++;
    return (enum sim_plant)i;
}

/* ---- I1: a registration is answered before it is committed ---- */

struct hasty {
    struct sim_server *server;
    uint32_t group_id;
    cluster_done_fn done;
    void *context;
    struct ks_member member; /* without its key, which stands behind it */
};

static void on_hasty(struct sim *sim, void *arg, bool live)
{
    struct hasty *h = arg;
    struct apply_result result = {.err = E_CANCELED};
    (void)sim;
    if (live) {
        result.group = ks_state_group(cluster_state(h->server->cluster), h->group_id);
        result.member = &h->member;
        result.err = result.group != NULL ? E_OK : E_NOT_FOUND;
        h->done(h->context, &result);
    }
    free(h);
}

static void ignore(void *context, const struct apply_result *result)
{
    (void)context;
    (void)result;
}

err_t plant_propose(struct sim_server *s, const struct command *command, cluster_done_fn done, void *context)
{
    const struct cmd_member_registered *r = command_registration(command);
    bool alone = s->sim->plant == PLANT_MINORITY && s->lost_ms != 0;
    if (s->sim->plant == PLANT_NO_SKIP && command->type == CMD_SILENT_SKIPPED)
        return E_NO_QUORUM;
    if ((s->sim->plant != PLANT_I1 && s->sim->plant != PLANT_HASTY_AUTH && !alone) || r == NULL)
        return server_propose(s, command, done, context);
    err_t err = alone ? E_OK : server_propose(s, command, ignore, NULL);
    if (err != E_OK)
        return err;
    struct hasty *h = sim_alloc(sizeof(*h));
    *h = (struct hasty){.server = s, .group_id = r->group_id, .done = done, .context = context};
    h->member.record.group_id = r->group_id;
    h->member.record.identity = r->identity;
    h->member.record.endpoint = r->endpoint;
    sim_at(s->sim, s->sim->now_ms, s->index, on_hasty, h);
    return E_OK;
}

/* ---- fixed-timeout: election timers ignore the disk; early-vote: messages do not wait for it ---- */

void plant_timers(struct sim *sim)
{
    for (struct sim_server *s = sim->servers; s < sim->servers + sim->server_count; s++) {
        struct raft_node_update update;
        if (s->up && sim->plant == PLANT_EARLY_VOTE && !term_gate_is_open(s->cluster))
            term_gate_on_saved(s->cluster, s->cluster->replication->term.changes);
        if (s->up && sim->plant == PLANT_FIXED_TIMEOUT && !node_is_leader(s->cluster) &&
            raft_node_timeout(s->cluster->raft, server_mono(s), &update) == E_OK)
            raft_update_process(s->cluster, &update);
    }
}

/* ---- I2: a push is sealed with the number before ---- */

void plant_job(struct sim_server *s, struct job *job, bool before)
{
    if (job->type != &seal_job_type)
        return;
    struct rekey_draft *draft = ((struct seal_job *)job)->draft;
    if (before) {
        plant_draft(s, draft);
        plant_gikev2_sealing(s, draft);
    }
    if (s->sim->plant != PLANT_I2 || !draft->needs_push)
        return;
    draft->command.seq += before ? -1u : 1u;
    draft->content.seq += before ? -1u : 1u;
}

/* ---- I3: applying reads the clock ---- */

void plant_applied(struct sim_server *s, const struct command *command, const struct apply_result *result)
{
    if (s->sim->plant == PLANT_I3 && command_registration(command) != NULL && result->err == E_OK)
        ((struct ks_member *)(uintptr_t)result->member)->record.last_ms = clock_wall_ms(&s->clock);
    if (result->err != E_OK)
        return;
    plant_state(s, command);
    plant_gikev2_applied(s, command);
}

/* ---- minority: the core is not told that the quorum is gone, and takes its own word for a commit;
 * shared-key: not that others are away, and lets new keys take over at once ---- */

enum ks_contact plant_contact(struct sim_server *s, enum ks_contact contact)
{
    bool hides = (s->sim->plant == PLANT_MINORITY && contact == CONTACT_MINORITY) ||
                 (s->sim->plant == PLANT_SHARED_KEY && contact == CONTACT_SPLIT);
    return hides ? CONTACT_WHOLE : contact;
}

/* ---- I4, primary: whose role is over goes on ---- */

bool plant_is_primary(struct sim_server *s, bool primary)
{
    const uint8_t *committed = cluster_state(s->cluster)->cluster.primary_id;
    if (s->sim->plant == PLANT_I4)
        return s->ready;
    return primary || (s->sim->plant == PLANT_PRIMARY && memcmp(committed, s->node_id, NODE_ID_LEN) == 0);
}

/* ---- bound: the configuration's is not heeded ---- */

uint32_t plant_serve_s(const struct sim *sim, uint32_t serve_s)
{
    return sim->plant == PLANT_BOUND ? MINORITY_SERVE_DEFAULT : serve_s;
}

/* ---- schedule: a minority's clock runs ahead ---- */

uint64_t plant_time(struct sim_server *s, uint64_t now_ms)
{
    return s->sim->plant == PLANT_SCHEDULE && s->lost_ms != 0 ? now_ms + 4000 : now_ms;
}

/* ---- pseudotime: a step of the wall clock is one of the cluster's ---- */

uint64_t plant_wall(const struct sim_server *s, uint64_t now_ms)
{
    return s->sim->plant == PLANT_PSEUDOTIME ? now_ms + (uint64_t)s->wall_shift : now_ms;
}

/* ---- level: raised in the name of all, without asking them ---- */

void plant_level(struct sim_server *s)
{
    struct command command = {.type = CMD_CLUSTER_LEVEL_SET, .time_ms = cluster_now_ms(s->cluster)};
    struct cmd_cluster_level_set *set = &command.u.cluster_level_set;
    const struct ks_state *state = cluster_state(s->cluster);
    if (s->sim->plant != PLANT_LEVEL || s->build->level == state->level)
        return;
    set->level = s->build->level;
    for (size_t i = 0; i < state->node_count; i++)
        memcpy(set->servers[set->server_count++], state->nodes[i].id, NODE_ID_LEN);
    if (server_propose(s, &command, ignore, NULL) == E_OK)
        sim_trace(s->sim, "planted: level %u", set->level);
}

/* ---- I5: a push is repeated until somebody answers, however long ---- */

struct repeated {
    struct sim_server *server;
    int to;
    size_t len;
    uint8_t *data;
};

static void on_repeated(struct sim *sim, void *arg, bool live)
{
    struct repeated *r = arg;
    bool primary = live && !r->server->dying && cluster_is_primary(r->server->cluster);
    if (!primary) {
        free(r->data);
        free(r);
        return;
    }
    check_sent(r->server, r->to, (struct bytes){r->data, r->len});
    net_send(sim, r->server->index, r->to, (struct bytes){r->data, r->len});
    sim_at(sim, sim->now_ms + 1000, r->server->index, on_repeated, r);
}

void plant_pushed(struct sim_server *s, int to, struct bytes datagram)
{
    if (s->sim->plant != PLANT_I5 || datagram.len < ISAKMP_HEADER_LEN || datagram.data[18] != EXCHANGE_PUSH)
        return;
    struct repeated *r = sim_alloc(sizeof(*r));
    *r = (struct repeated){s, to, datagram.len, sim_copy(datagram)};
    sim_at(s->sim, s->sim->now_ms + 1000, s->index, on_repeated, r);
}

/* ---- what a failed sync lost is written again in its place, not into a new file ---- */

void plant_lost(const struct sim_disk *disk, const struct sim_undo *u)
{
    int fd = disk->sim->plant == PLANT_SAME_FILE && u->lost ? open(u->path, O_WRONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        return; /* as it is, or the file was replaced since under another name */
    if (pwrite(fd, u->old, u->len, (off_t)u->at) < 0)
        abort();
    close(fd);
}

/* ---- I6: a peer's octet reaches an assert ---- */

void plant_datagram(struct sim_server *s, struct bytes datagram)
{
    if (s->sim->plant == PLANT_I6 && datagram.len >= ISAKMP_HEADER_LEN && datagram.data[17] != 0x10)
        abort();
}

/* ---- I7: a key stands in clear behind a message ---- */

size_t plant_sending(struct sim_server *s, struct bytes datagram, uint8_t *out, size_t cap)
{
    struct group_policy policy = {0};
    struct writer w = writer_over(out, cap);
    const struct ks_group *group = ks_state_group_by_name(cluster_state(s->cluster), SIM_GROUP);
    write_bytes(&w, datagram);
    plant_gikev2_sending(s, out, w.len);
    if (s->sim->plant == PLANT_I7 && datagram.len > 18 && datagram.data[18] == EXCHANGE_PULL &&
        group != NULL &&
        key_download_build(cluster_state(s->cluster), group, cluster_wrap_key(s->cluster), NULL, PEER_LEVEL,
                           CONTACT_WHOLE, cluster_now_ms(s->cluster), &policy) == E_OK)
        write_bytes(&w, secret_view(&policy.teks[0].key));
    group_policy_close(&policy);
    return w.len;
}

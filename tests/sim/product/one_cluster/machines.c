/* machines.c - what happens to key servers and to the network, and what an operator does with them. */
#include <stdlib.h>
#include <string.h>

#include "base/text/hex.h"
#include "tests/sim/product/one_cluster/estate.h"

enum { NEVER_MS = 1000000000, ANSWER_MS = 15000, ANSWER_LOOK_MS = 20, JOIN_MS = 30000, TRIES = 10 };

unsigned machines_of(const struct estate *e, int cluster)
{
    unsigned set = 0;
    for (int i = 0; i < SIM_SERVER_MAX; i++)
        set |= e->machines[i].cluster == cluster && !e->machines[i].removed ? 1U << i : 0;
    return set;
}

unsigned machines_running(const struct estate *e, unsigned set)
{
    EACH (i, set) {
        const struct sim_server *s = &e->sim->servers[i];
        if (!s->up || s->dying || s->stopping || s->paused_until_ms > e->sim->now_ms)
            set &= ~(1U << i);
    }
    return set;
}

unsigned machines_voting(const struct estate *e)
{
    unsigned set = machines_of(e, e->current);
    EACH (i, set)
        if (e->machines[i].role == JOIN_STANDBY)
            set &= ~(1U << i);
    return set;
}

unsigned machines_empty(const struct estate *e)
{
    return machines_of(e, NONE) & ((1U << e->listed) - 1);
}

bool machines_connected(const struct estate *e, unsigned a, unsigned b)
{
    unsigned both = 1U << a | 1U << b;
    return machines_running(e, both) == both && !net_is_cut(e->sim, (int)a, (int)b);
}

int machines_leader(const struct estate *e, unsigned set)
{
    EACH (i, machines_running(e, set))
        if (node_is_leader(e->sim->servers[i].cluster))
            return (int)i;
    return NONE;
}

void machines_crash(struct estate *e, unsigned set, bool power)
{
    harm_servers_stop(e, set, power);
    EACH (i, set) {
        struct sim_server *s = &e->sim->servers[i];
        if (s->up && s->paused_until_ms <= e->sim->now_ms)
            server_crash(s, power, NEVER_MS);
        s->wall_shift = 0;
    }
}

void machines_start(struct estate *e, unsigned set)
{
    EACH (i, set)
        if (!e->sim->servers[i].up && e->machines[i].cluster != NONE)
            EXPECT(e, "start", server_boot(&e->sim->servers[i]), "server %u does not start", i);
    servers_note_facts(e);
}

/* Nothing reads a paused machine's clock, so it can be set back at once. */
void machines_pause(struct estate *e, unsigned set, uint64_t duration_ms, bool clock_stops)
{
    if (clock_stops) /* The servers' key lifetimes and pseudotime no longer agree with the members'. */
        e->steady = 0;
    if (clock_stops && machines_running(e, machines_of(e, e->current) & ~set) == 0)
        e->frozen_until_ms = e->sim->now_ms + duration_ms;
    EACH (i, machines_running(e, set)) {
        struct sim_server *s = &e->sim->servers[i];
        sim_trace(e->sim, "server %u: pauses for %llu ms, and its monotonic clock %s", i,
                  (unsigned long long)duration_ms, clock_stops ? "stops" : "runs");
        harm_servers_pause(e, duration_ms);
        s->paused_until_ms = e->sim->now_ms + duration_ms;
        s->mono_shift -= clock_stops ? (int64_t)duration_ms : 0;
    }
}

void machine_prepare(struct estate *e, int machine)
{
    struct sim_server *s = &e->sim->servers[machine];
    e->machines[machine] = (struct machine){.cluster = NONE, .role = JOIN_VOTER};
    s->wall_shift = 0;
    s->config.ike.lifetime_s = IKE_LIFETIME_CONFIG_S;
    s->advertised = s->addr;
    s->nonlocal_bind = true;
    if (e->named)
        snprintf(s->name, sizeof(s->name), "ks%d.test", machine);
    backup_key_install(s);
}

void machines_erase(struct estate *e, unsigned set)
{
    EACH (i, set) {
        if (e->machines[i].cluster == NONE)
            continue;
        server_lose(&e->sim->servers[i]);
        server_renew(&e->sim->servers[i]);
        machine_prepare(e, (int)i);
    }
}

int machine_begin_cluster(struct estate *e, int machine, int predecessor)
{
    int cluster = e->cluster_count++;
    if (cluster == CLUSTERS_MAX)
        abort();
    e->clusters[cluster] = sim_alloc(sizeof(struct known_cluster));
    if (predecessor != NONE) {
        e->clusters[cluster]->doubt = "the cluster was restored or recovered";
        e->clusters[cluster]->predecessors = e->clusters[predecessor]->predecessors | 1U << predecessor;
    }
    e->machines[machine] = (struct machine){.cluster = cluster, .role = JOIN_VOTER};
    sim_trace(e->sim, "server %d: begins cluster %d, the successor of %d", machine, cluster, predecessor);
    machines_start(e, 1U << machine);
    return cluster;
}

bool machine_join(struct estate *e, int machine, int by, enum join_role role)
{
    struct sim_server *s = &e->sim->servers[machine];
    const char *name = role == JOIN_VOTER ? "voter" : role == JOIN_WITNESS ? "witness" : "standby";
    int cluster = e->machines[by].cluster;
    struct rest_call *call = request(e, by, "POST", "/v1/cluster/tokens", json_pack("{s:s}", "role", name));
    const char *token = json_string_value(json_object_get(call->response, "token"));
    if (token == NULL)
        return false;
    snprintf(s->token, sizeof(s->token), "%s", token);
    s->join_at = (struct endpoint){e->sim->servers[by].addr, CLUSTER_PORT_DEFAULT + 1};
    s->join_may_fail = true;
    bool joined = server_boot(s);
    s->join_may_fail = false;
    s->token[0] = '\0';
    e->machines[machine] = (struct machine){.cluster = cluster, .role = role, .confirmed_ms = e->sim->now_ms};
    if (!joined)
        machines_erase(e, 1U << machine);
    tally(joined ? "joined as" : "failed to join as", name);
    return joined;
}

static bool is_ready(const struct estate *e, unsigned set)
{
    uint32_t voters = 0;
    struct cluster_status status;
    EACH (i, set)
        voters += e->machines[i].role != JOIN_STANDBY;
    EACH (i, set) {
        const struct sim_server *s = &e->sim->servers[i];
        if (!s->ready || cluster_state(s->cluster)->ca.cert_len == 0)
            return false;
        cluster_status(s->cluster, &status);
        if (status.voters != voters)
            return false;
    }
    return true;
}

void machines_await_ready(struct estate *e, int cluster)
{
    for (uint64_t end_ms = e->sim->now_ms + JOIN_MS; !is_ready(e, machines_of(e, cluster));) {
        EXPECT(e, "formation", e->sim->now_ms < end_ms, "not all servers of cluster %d are ready and vote",
               cluster);
        run_during(e, LOOK_MS / 4);
    }
}

/* It ends early if members list no empty machine. */
void machines_grow(struct estate *e, int cluster, int size)
{
    machines_await_ready(e, cluster);
    for (int failures = 0; count_of(machines_of(e, cluster)) < size && machines_empty(e) != 0;) {
        int machine = __builtin_ctz(machines_empty(e));
        failures += !machine_join(e, machine, draw_one(e, machines_of(e, cluster)), JOIN_VOTER);
        EXPECT(e, "formation", failures < TRIES, "server %d cannot join cluster %d", machine, cluster);
        machines_await_ready(e, cluster);
    }
}

void network_split(struct estate *e, unsigned machines, unsigned branches)
{
    unsigned side = machines | branches << SIM_SERVER_MAX;
    sim_trace(e->sim, "partition: servers %#x and members %#x", machines, branches);
    if (machines != 0)
        harm_servers_fail(e);
    for (int a = 0; a < SIM_END_MAX; a++)
        for (int b = 0; b < SIM_END_MAX; b++)
            e->sim->cut[a][b] |= (side >> a & 1) != (side >> b & 1);
}

void network_heal(struct estate *e)
{
    sim_trace(e->sim, "the network is whole");
    memset(e->sim->cut, 0, sizeof(e->sim->cut));
    servers_note_facts(e);
}

struct rest_call *request_start(struct estate *e, int machine, const char *method, const char *path,
                                json_t *body)
{
    struct rest_call *call = sim_alloc(sizeof(*call));
    *call = (struct rest_call){.method = method, .request = body, .server = &e->sim->servers[machine]};
    snprintf(call->path, sizeof(call->path), "%s", path);
    if (machines_running(e, 1U << machine) != 0)
        rest_start(call);
    else
        call->done = true;
    return call;
}

struct rest_call *request(struct estate *e, int machine, const char *method, const char *path, json_t *body)
{
    struct rest_call *call = request_start(e, machine, method, path, body);
    for (uint64_t end_ms = e->sim->now_ms + ANSWER_MS; !call->done && e->sim->now_ms < end_ms;)
        run_during(e, ANSWER_LOOK_MS);
    return call;
}

const char *node_path(const uint8_t id[NODE_ID_LEN], const char *action, char out[PATH_TEXT_MAX])
{
    char text[2 * NODE_ID_LEN + 1];
    snprintf(out, PATH_TEXT_MAX, "/v1/cluster/nodes/%s/%s", hex_text(text, id, NODE_ID_LEN), action);
    return out;
}

struct backup_copy request_backup(struct estate *e, int cluster)
{
    for (int tries = 1;; tries++) {
        int machine = draw_one(e, machines_of(e, cluster));
        const struct rest_call *call = request(e, machine, "POST", "/v1/cluster/backup", NULL);
        if (succeeded(call))
            return (struct backup_copy){cluster, {call->file, call->file_len}, e->clusters[cluster]->members};
        EXPECT(e, "backup", tries < TRIES, "server %d answers %u", machine, call->status);
        run_during(e, LOOK_MS);
    }
}

#include "server/core/metrics.h"

#include <ctype.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/server_status.h"
#include "base/text/hex.h"
#include "base/version.h"

static const struct {
    const char *name;
    const char *help;
} rows[METRIC_COUNT] = {
#define METRIC(name, help) [METRIC_##name] = {#name, help},
#include "cluster/cluster_status.h"
#include "server/core/metrics.def"
#undef METRIC
};

const char *metric_name(enum metric metric)
{
    return (unsigned)metric < METRIC_COUNT ? rows[metric].name : NULL;
}

const char *metric_help(enum metric metric)
{
    return (unsigned)metric < METRIC_COUNT ? rows[metric].help : NULL;
}

enum { METRIC_NAME_MAX = 64, NODE_TEXT_MAX = 2 * NODE_ID_LEN + 1, NODE_LABELS_MAX = 160 + SERVER_LABEL_MAX };

static void put_counter(FILE *out, const struct metrics *metrics, enum metric metric)
{
    char name[METRIC_NAME_MAX];
    size_t i = 0;
    for (; rows[metric].name[i] != '\0' && i + 1 < sizeof(name); i++)
        name[i] = (char)tolower((unsigned char)rows[metric].name[i]);
    name[i] = '\0';
    fprintf(out, "# HELP quorate_%s_total %s\n# TYPE quorate_%s_total counter\nquorate_%s_total %llu\n", name,
            rows[metric].help, name, name, (unsigned long long)metrics_get(metrics, metric));
}

static void put_gauge(FILE *out, const char *name, const char *help, double value)
{
    fprintf(out, "# HELP quorate_%s %s\n# TYPE quorate_%s gauge\nquorate_%s %.17g\n", name, help, name, name,
            value);
}

static void put_state(FILE *out, const struct api_health *health)
{
    char node[NODE_TEXT_MAX];
    fprintf(
        out,
        "# HELP quorate_build_info Version and node of this key server.\n# TYPE quorate_build_info gauge\n"
        "quorate_build_info{version=\"%s\",node=\"%s\"} 1\n",
        QUORATE_VERSION, hex_text(node, health->node_id, NODE_ID_LEN));
    put_gauge(out, "start_time_seconds", "Start time of this server as Unix time.",
              (double)health->started_ms / 1000.0);
    put_gauge(out, "live", "Whether the event loop is responding.", health->live);
    put_gauge(out, "ready", "Whether this server can accept registrations.", health->ready);
    put_gauge(out, "has_quorum", "Whether this server is in contact with a majority.", health->has_quorum);
    put_gauge(out, "removed", "Whether this server was removed from the cluster.", health->removed);
    put_gauge(out, "primary", "Whether this server is the primary.", health->primary);
    put_gauge(out, "raft_leader", "Whether this server is the Raft leader.",
              strcmp(health->raft_role, "leader") == 0);
    put_gauge(out, "raft_term", "Current Raft term.", (double)health->term);
    put_gauge(out, "raft_commit_index", "Index of the last committed Raft log entry.",
              (double)health->commit_index);
    put_gauge(out, "raft_applied_index", "Index of the last applied Raft log entry.",
              (double)health->applied_index);
    put_gauge(out, "cluster_voters", "Number of voting key servers.", (double)health->voters);
    if (health->trust_expires_s != 0)
        put_gauge(
            out, "certificate_expiry_timestamp_seconds",
            "Earliest expiry of this server's IKE certificate chain, the trust anchors and the CRL issuers.",
            (double)health->trust_expires_s);
    if (health->crl_due_s != 0)
        put_gauge(out, "crl_next_update_timestamp_seconds", "Earliest nextUpdate time of the committed CRLs.",
                  (double)health->crl_due_s);
    if (health->backup_due_s != 0) {
        put_gauge(out, "backup_last_success_timestamp_seconds",
                  "Time of the last scheduled backup on this server; 0 if none has succeeded.",
                  (double)health->backup_last_s);
        put_gauge(out, "backup_due_timestamp_seconds", "Time at which the scheduled backup becomes overdue.",
                  (double)health->backup_due_s);
    }
    if (health->disk.size_bytes != 0) {
        put_gauge(out, "disk_free_bytes", "Free space in the file system of the data directory.",
                  (double)health->disk.free_bytes);
        put_gauge(out, "disk_size_bytes", "Size of the file system of the data directory.",
                  (double)health->disk.size_bytes);
    }
    put_gauge(out, "members_clock_off",
              "Members whose reported clock differs from this server's by a minute or more.",
              (double)health->members.clock_off);
    put_gauge(out, "policy_revision", "Current revision of the cluster policy.",
              (double)health->policy_revision);
    put_gauge(out, "policy_file_differences",
              "Differences between this server's configuration file and the cluster policy.",
              (double)health->policy_differs);
    put_gauge(out, "cluster_epoch", "Changes of primary since the cluster was bootstrapped.",
              (double)health->coop_epoch);
}

/* Each key server knows all members of the cluster. */
static void put_members(FILE *out, const struct api_members *members)
{
    fputs("# HELP quorate_members Registered members of a group, cluster-wide.\n"
          "# TYPE quorate_members gauge\n",
          out);
    for (size_t i = 0; i < members->group_count; i++)
        fprintf(out, "quorate_members{group=\"%s\"} %zu\n", members->groups[i].name, members->groups[i].all);
    fputs("# HELP quorate_members_silent Members that did not acknowledge the last rekey.\n"
          "# TYPE quorate_members_silent gauge\n",
          out);
    for (size_t i = 0; i < members->group_count; i++)
        fprintf(out, "quorate_members_silent{group=\"%s\"} %zu\n", members->groups[i].name,
                members->groups[i].silent);
    fputs("# HELP quorate_member_certificate_expiry_timestamp_seconds Earliest expiry in the certificate "
          "chains "
          "that members last registered with.\n"
          "# TYPE quorate_member_certificate_expiry_timestamp_seconds gauge\n",
          out);
    for (size_t i = 0; i < members->group_count; i++)
        if (members->groups[i].cert_expires_s != 0)
            fprintf(out, "quorate_member_certificate_expiry_timestamp_seconds{group=\"%s\"} %llu\n",
                    members->groups[i].name, (unsigned long long)members->groups[i].cert_expires_s);
}

/* One value for each group that uses, or used, the keys of key servers outside the cluster. */
static void put_upstreams(FILE *out, const struct api_health *health)
{
    static const struct {
        const char *name, *help;
    } gauges[] = {
        {"upstream_state", "Upstream state: 0 registering, 1 following, 2 unreachable, 3 generating keys "
                           "locally after losing upstream."},
        {"upstream_key_left_seconds", "Time until the last upstream TEK expires."},
        {"upstream_rekey_age_seconds", "Time since the last upstream rekey."},
    };
    for (size_t i = 0; i < sizeof(gauges) / sizeof(gauges[0]) && health->upstream_count != 0; i++) {
        fprintf(out, "# HELP quorate_%s %s\n# TYPE quorate_%s gauge\n", gauges[i].name, gauges[i].help,
                gauges[i].name);
        for (size_t k = 0; k < health->upstream_count; k++) {
            const struct api_upstream *u = &health->upstreams[k];
            const uint64_t values[] = {u->state, u->left_s, u->rekey_s};
            if (i != 2 || u->pushed)
                fprintf(out, "quorate_%s{group=\"%s\"} %llu\n", gauges[i].name, u->group,
                        (unsigned long long)values[i]);
        }
    }
}

/* How people know a key server, and how it knows itself. */
static const char *node_labels(const struct cluster_peer_status *node, char out[NODE_LABELS_MAX])
{
    char id[NODE_TEXT_MAX], address[ADDR_TEXT_MAX];
    snprintf(out, NODE_LABELS_MAX, "{node=\"%s\",address=\"%s\",server=\"%s\"}",
             hex_text(id, node->node.id, NODE_ID_LEN), addr_format(&node->node.address, address), node->name);
    return out;
}

/* One value for each of the other key servers. */
static void put_links(FILE *out, const struct api_cluster *cluster)
{
    static const struct {
        const char *name, *type, *help;
        size_t at;
    } links[] = {
        {"peer_messages_sent_total", "counter", "Messages sent to a cluster peer.",
         offsetof(struct transport_peer_stats, sent)},
        {"peer_messages_received_total", "counter", "Messages received from a cluster peer.",
         offsetof(struct transport_peer_stats, received)},
        {"peer_messages_dropped_total", "counter", "Messages dropped because the peer's send queue was full.",
         offsetof(struct transport_peer_stats, dropped)},
        {"peer_connects_total", "counter", "Connections established with a cluster peer.",
         offsetof(struct transport_peer_stats, connects)},
        {"peer_dial_failures_total", "counter", "Failed connection attempts to a cluster peer.",
         offsetof(struct transport_peer_stats, dial_failures)},
        {"peer_rtt_milliseconds", "gauge", "Round-trip time to a cluster peer.",
         offsetof(struct transport_peer_stats, rtt_ms)},
    };
    for (size_t i = 0; i < sizeof(links) / sizeof(links[0]); i++) {
        fprintf(out, "# HELP quorate_%s %s\n# TYPE quorate_%s %s\n", links[i].name, links[i].help,
                links[i].name, links[i].type);
        for (size_t k = 0; k < cluster->node_count; k++) {
            char labels[NODE_LABELS_MAX];
            uint64_t value;
            bool is_rtt = links[i].at == offsetof(struct transport_peer_stats, rtt_ms);
            if (cluster->nodes[k].self || (is_rtt && !cluster->nodes[k].connected))
                continue; /* without a connection, the last round trip would look like a good one */
            memcpy(&value, (const char *)&cluster->nodes[k].link + links[i].at, sizeof(value));
            fprintf(out, "quorate_%s%s %llu\n", links[i].name, node_labels(&cluster->nodes[k], labels),
                    (unsigned long long)value);
        }
    }
}

static void put_clocks(FILE *out, const struct api_cluster *cluster)
{
    char labels[NODE_LABELS_MAX];
    fputs(
        "# HELP quorate_clock_ahead_seconds Offset of a key server's wall clock from the other key servers.\n"
        "# TYPE quorate_clock_ahead_seconds gauge\n",
        out);
    for (size_t i = 0; i < cluster->node_count; i++) {
        const struct cluster_peer_status *n = &cluster->nodes[i];
        if (n->clock_known)
            fprintf(out, "quorate_clock_ahead_seconds%s %.3f\n", node_labels(n, labels),
                    (double)n->clock_ahead_ms / 1000.0);
    }
}

static void put_latencies(FILE *out, const struct api_loop *loop, const struct api_cluster *cluster)
{
    fputs("# HELP quorate_loop_turn_seconds Time that the event loop was busy per iteration.\n"
          "# TYPE quorate_loop_turn_seconds histogram\n",
          out);
    for (size_t i = 0; i < API_LOOP_BUCKETS; i++)
        fprintf(out, "quorate_loop_turn_seconds_bucket{le=\"%g\"} %llu\n", api_loop_bounds_ms[i] / 1e3,
                (unsigned long long)loop->within[i]);
    fprintf(out, "quorate_loop_turn_seconds_bucket{le=\"+Inf\"} %llu\n", (unsigned long long)loop->turns);
    fprintf(out, "quorate_loop_turn_seconds_sum %.6f\n", (double)loop->busy_ns / 1e9);
    fprintf(out, "quorate_loop_turn_seconds_count %llu\n", (unsigned long long)loop->turns);
    put_gauge(out, "loop_turn_cpu_max_seconds",
              "Most CPU time used by one event loop iteration since the start.",
              (double)loop->cpu_max_ns / 1e9);
    put_gauge(out, "raft_election_timeout_seconds", "Election timeout in effect.",
              cluster->status.election_ms / 1e3);
    for (size_t i = 0; i < cluster->node_count; i++)
        if (cluster->nodes[i].self)
            put_gauge(out, "disk_sync_seconds", "Recent duration of a Raft log sync.",
                      cluster->nodes[i].sync_ms / 1e3);
}

char *metrics_text(const struct metrics *metrics, const struct api_health *health,
                   const struct api_cluster *cluster)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL)
        return NULL;
    for (int i = 0; i < METRIC_COUNT; i++)
        put_counter(out, metrics, (enum metric)i);
    put_state(out, health);
    put_members(out, &health->members);
    put_upstreams(out, health);
    put_links(out, cluster);
    put_latencies(out, &health->loop, cluster);
    put_clocks(out, cluster);
    bool failed = ferror(out) != 0;
    if (fclose(out) != 0 || failed) {
        free(text);
        return NULL;
    }
    return text;
}

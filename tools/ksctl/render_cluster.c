/* render_cluster.c - the key servers among themselves. */
#include <string.h>

#include "tools/ksctl/ksctl.h"

enum { LEVEL_TEXT_MAX = 24, CLOCK_TEXT_MAX = 32 };

/* Of its build; a server that is not heard has told none. */
static const char *level_text(const json_t *n, char out[LEVEL_TEXT_MAX])
{
    snprintf(out, LEVEL_TEXT_MAX, "%lld", (long long)number_at(n, "level"));
    return is_there(n, "level") ? out : "-";
}

/* What differs by less than two seconds is called right: messages were under way. */
static const char *clock_text(const json_t *n, char out[CLOCK_TEXT_MAX])
{
    long long ahead_ms = (long long)number_at(n, "clock_ahead_ms");
    long long off_s = ((ahead_ms < 0 ? -ahead_ms : ahead_ms) + 500) / 1000;
    const char *sign = ahead_ms < 0 ? "-" : "+";
    if (!is_there(n, "clock_ahead_ms"))
        return "-";
    if (off_s < 2)
        return "right";
    if (off_s < 300)
        snprintf(out, CLOCK_TEXT_MAX, "%s%lld s", sign, off_s);
    else if (off_s < 2 * 86400)
        snprintf(out, CLOCK_TEXT_MAX, "%s%lld:%02lld h", sign, off_s / 3600, off_s / 60 % 60);
    else
        snprintf(out, CLOCK_TEXT_MAX, "%s%lld d", sign, off_s / 86400);
    return out;
}

static void render_delays(FILE *out, const json_t *node)
{
    enum { SLOW_SYNC_MS = 200 };
    long long total = number_at(node, "catch_up.snapshot_bytes");
    if (number_at(node, "sync_ms") >= SLOW_SYNC_MS)
        fprintf(out, "Slow disk  : %s, %lld ms per sync\n", node_name(node),
                (long long)number_at(node, "sync_ms"));
    if (!is_there(node, "catch_up"))
        return;
    fprintf(out, "Catching up: %s, %lld entries behind", node_name(node),
            (long long)number_at(node, "catch_up.entries_behind"));
    if (total > 0)
        fprintf(out, ", snapshot %.0f%% of %lld kB",
                100 * (double)number_at(node, "catch_up.snapshot_received_bytes") / (double)total, total / 1000);
    fputc('\n', out);
}

/* The last two columns appear only if they add to the address. */
static void render_nodes(FILE *out, const json_t *nodes)
{
    size_t i;
    json_t *n;
    char level[LEVEL_TEXT_MAX], clock[CLOCK_TEXT_MAX];
    bool any_advertised = false;
    bool any_name = false;
    int width = (int)strlen("Name");
    json_array_foreach(nodes, i, n)
    {
        any_advertised |= is_there(n, "advertised");
        any_name |= strcmp(node_name(n), text_at(n, "address")) != 0;
        width = (int)strlen(node_name(n)) > width ? (int)strlen(node_name(n)) : width;
    }
    fprintf(out, "%-34s %-18s %-8s %4s %-10s %-7s %-11s %10s %5s %8s", "Node", "Address", "Role", "Prio",
            "COOP", "Leader", "Link", "Applied", "Level", "Clock");
    if (any_name)
        fprintf(out, "  %-*s", any_advertised ? width : 0, "Name");
    fputs(any_advertised ? "  Advertised\n" : "\n", out);
    json_array_foreach(nodes, i, n)
    {
        fprintf(out, "%-34s %-18s %-8s %4lld %-10s %-7s %-11s %10lld %5s %8s", text_at(n, "node_id"),
                text_at(n, "address"), text_at(n, "role"), (long long)number_at(n, "priority"), node_role(n),
                true_at(n, "leader") ? "yes" : "no",
                true_at(n, "went_back")   ? "rolled back"
                : true_at(n, "self")      ? "self"
                : true_at(n, "connected") ? "up"
                                          : "down",
                (long long)number_at(n, "applied_index"), level_text(n, level), clock_text(n, clock));
        if (any_name)
            fprintf(out, "  %-*s", is_there(n, "advertised") ? width : 0, node_name(n));
        if (is_there(n, "advertised"))
            fprintf(out, "  %s", text_at(n, "advertised"));
        fputc('\n', out);
    }
}

static void render_versions(FILE *out, const json_t *nodes)
{
    size_t i;
    json_t *n;
    bool differ = false;
    json_array_foreach(nodes, i, n)
        differ |= strcmp(text_at(n, "version"), text_at(json_array_get(nodes, 0), "version")) != 0;
    fputs("Version    :", out);
    for (i = 0; i < (differ ? json_array_size(nodes) : 1); i++) {
        n = json_array_get(nodes, i);
        fprintf(out, "%s %s", i > 0 ? "," : "", is_there(n, "version") ? text_at(n, "version") : "unknown");
        if (differ)
            fprintf(out, " (%s)", node_name(n));
    }
    fputc('\n', out);
}

void render_cluster(FILE *out, const json_t *cluster)
{
    size_t i;
    json_t *n;
    if (is_there(cluster, "went_back"))
        fprintf(out,
                "Rolled back: the data directory is an older copy (entry %lld instead of %lld). The policy "
                "and barred\n"
                "             members are those of the copy; all groups get new keys\n",
                (long long)number_at(cluster, "went_back.to"),
                (long long)number_at(cluster, "went_back.from"));
    if (json_array_size(value_at(cluster, "nodes")) == 0) {
        fprintf(out, "No cluster yet: join one with 'ksctl cluster join SERVER TOKEN', or bootstrap one with "
                     "'ksctl cluster init'\n");
        return;
    }
    fprintf(out, "Cluster    : %s\n", text_at(cluster, "cluster_id"));
    fprintf(out, "Epoch      : %lld\n", (long long)number_at(cluster, "coop_epoch"));
    fprintf(out, "Raft term  : %lld\n", (long long)number_at(cluster, "term"));
    fprintf(out, "Voters     : %lld\n", (long long)number_at(cluster, "voters"));
    fprintf(out, "Level      : %lld\n", (long long)number_at(cluster, "level"));
    render_versions(out, value_at(cluster, "nodes"));
    if (is_there(cluster, "minority"))
        fprintf(out, "Minority   : no quorum, serving committed keys until %s\n",
                text_at(cluster, "minority.until"));
    if (number_at(cluster, "mark.index") == 0)
        fprintf(out, "Compared   : not compared yet\n");
    else
        fprintf(out, "Compared   : %s at index %lld, differences seen: %lld%s\n",
                text_at(cluster, "mark.hash"), (long long)number_at(cluster, "mark.index"),
                (long long)number_at(cluster, "mark.differences"),
                true_at(cluster, "mark.diverged") ? "; THIS SERVER DIFFERS FROM THE OTHERS" : "");
    if (true_at(cluster, "disk_slow"))
        fprintf(out, "Disk       : not responding in time\n");
    json_array_foreach(value_at(cluster, "nodes"), i, n) render_delays(out, n);
    if (number_at(cluster, "hash_index") == 0)
        fprintf(out, "State hash : not computed yet; try again in a second\n\n");
    else
        fprintf(out, "State hash : %s at index %lld\n\n", text_at(cluster, "state_hash"),
                (long long)number_at(cluster, "hash_index"));
    render_nodes(out, value_at(cluster, "nodes"));
}

void render_certs(FILE *out, const json_t *certs)
{
    size_t i;
    json_t *c;
    json_array_foreach(value_at(certs, "certs"), i, c)
    {
        fprintf(out, "%sKey server %s at %s%s\n", i > 0 ? "\n" : "", text_at(c, "node_id"),
                text_at(c, "address"), true_at(c, "self") ? " (this server)" : "");
        if (!is_there(c, "serial")) {
            fprintf(out, "  no certificate on record\n");
            continue;
        }
        fprintf(out, "  Serial      : %s\n", text_at(c, "serial"));
        fprintf(out, "  Valid       : %s to %s\n", text_at(c, "not_before"), text_at(c, "not_after"));
        fprintf(out, "  Fingerprint : %s\n", text_at(c, "fingerprint"));
    }
    if (!is_there(certs, "ca_rotation"))
        return;
    const json_t *rotation = value_at(certs, "ca_rotation");
    fprintf(out, "\nCA rotation: %s\n", text_at(rotation, "phase"));
    json_array_foreach(value_at(rotation, "waiting_for"), i, c)
    {
        fprintf(out, "  Waiting for : %s\n", json_is_string(c) ? json_string_value(c) : "");
    }
}

/* render_coop.c - 'show crypto gdoi ks coop ...': the cluster as routers tell of their key servers, group by group. Ours have one cluster
 * for all groups, so each group says the same. An announcement is a message between two servers; the number that guards against replay is
 * the index of the replicated log, which only grows. */
#include <string.h>

#include "tools/ksctl/ksctl.h"

/* Whole seconds, as routers count; never 0, which would be off. */
static long long seconds_at(const json_t *cluster, const char *path)
{
    return ((long long)number_at(cluster, path) + 999) / 1000;
}

static void put_timers(FILE *out, const json_t *cluster, const json_t *self)
{
    static const char indent[] = "                ";
    bool primary = true_at(self, "primary");
    fprintf(out, "        %s Timers:\n", primary ? "Primary" : "Secondary");
    if (primary)
        fprintf(out, "%sPrimary Refresh Policy Time: %lld\n%sRemaining Time: 0\n", indent,
                seconds_at(cluster, "timers.sign_ms"), indent);
    else
        fprintf(
            out,
            "%sSec Primary Periodic Time: %lld\n%sRemaining Time: 0, Retries: 0\n%sInvalid ANN PST recvd: 0\n"
            "%sNew GM Temporary Blocking Enforced?: No\n",
            indent, seconds_at(cluster, "timers.dead_ms"), indent, indent, indent);
    fprintf(out, "%sPer-user timer remaining time: 0\n", indent);
    fprintf(out, "%sAntireplay Sequence Number: %lld\n", indent, (long long)number_at(self, "applied_index"));
}

static const char *capital(const json_t *object, const char *name, char out[16])
{
    snprintf(out, 16, "%s", text_at(object, name));
    if (out[0] >= 'a' && out[0] <= 'z')
        out[0] = (char)(out[0] - 'a' + 'A');
    return out;
}

/* announced: the first peer outside the cluster, if this server is alone in its own; NULL: there is none. Then the role is that among them. */
static void put_local(FILE *out, const json_t *cluster, const json_t *self, const json_t *announced)
{
    char role[16];
    fprintf(out, "\n        Local Address: %s\n", text_at(self, "address"));
    fprintf(out, "        Local Priority: %lld\n",
            announced != NULL ? (long long)number_at(announced, "own_priority")
                              : (long long)number_at(self, "priority"));
    fprintf(out, "        Local KS Role: %-9s , Local KS Status: %s\n",
            announced != NULL ? capital(announced, "own_role", role) : node_role(self), node_status(self));
    fprintf(out, "        Local KS version: %s\n", node_version(self));
    fprintf(out, "        Local COOP version: %lld.0.0\n", (long long)number_at(self, "level"));
    put_timers(out, cluster, self);
}

static void put_counters(FILE *out, const json_t *node)
{
    static const struct {
        const char *label, *path; /* NULL: there are none of that kind here */
    } rows[] = {
        {"Ann msgs sent", "link.sent"},           {"Ann msgs sent with reply request", NULL},
        {"Ann msgs recv", "link.received"},       {"Ann msgs recv with reply request", NULL},
        {"Packet sent drops", "link.dropped"},    {"Packet Recv drops", NULL},
        {"Total bytes sent", "link.sent_octets"}, {"Total bytes recv", "link.received_octets"},
    };
    fprintf(out, "\n                IKE status: %s\n                Counters:\n",
            true_at(node, "connected") ? "Established" : "Failed");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        fprintf(out, "                    %s: %lld\n", rows[i].label,
                rows[i].path != NULL ? (long long)number_at(node, rows[i].path) : 0);
}

/* What routers do not tell. */
static void put_own(FILE *out, const char *indent, const json_t *node)
{
    fprintf(out, "%sServer id: %s\n", indent, text_at(node, "node_id"));
    fprintf(out, "%sMembership: %s%s\n", indent, text_at(node, "role"),
            true_at(node, "leader") ? ", Raft leader" : "");
    fprintf(out, "%sApplied index: %lld\n", indent, (long long)number_at(node, "applied_index"));
    if (!true_at(node, "self") && is_there(node, "heard_ms"))
        fprintf(out, "%sLast heard: %lld ms ago\n", indent, (long long)number_at(node, "heard_ms"));
}

static void put_peer(FILE *out, const json_t *node, unsigned session, bool detail)
{
    static const char indent[] = "                ";
    fprintf(out, "        Session %u:\n", session);
    fprintf(out, "%sServer handle: %lld\n", indent, node_handle(text_at(node, "node_id")));
    fprintf(out, "%sPeer Address: %s\n", indent, text_at(node, "address"));
    fprintf(out, "%sPeer Version: %s\n", indent, node_version(node));
    fprintf(out, "%sPeer COOP version: %lld.0.0\n", indent, (long long)number_at(node, "level"));
    fprintf(out, "%sCOOP Protocol: base\n", indent);
    fprintf(out, "%sPeer Priority: %lld\n", indent, (long long)number_at(node, "priority"));
    fprintf(out, "%sPeer KS Role: %-9s , Peer KS Status: %s\n", indent, node_role(node), node_status(node));
    fprintf(out, "%sAntireplay Sequence Number: %lld\n", indent, (long long)number_at(node, "applied_index"));
    if (detail)
        put_own(out, indent, node);
    put_counters(out, node);
}

static void put_peers(FILE *out, const json_t *cluster, bool detail)
{
    size_t i;
    json_t *node;
    unsigned session = 0;
    fprintf(out, "        Peer Sessions:\n");
    json_array_foreach(value_at(cluster, "nodes"), i, node) if (!true_at(node, "self"))
        put_peer(out, node, ++session, detail);
}

/* Of a key server that has no id here: its address as a number. */
static long long address_handle(const char *address)
{
    unsigned a = 0, b = 0, c = 0, d = 0;
    return sscanf(address, "%3u.%3u.%3u.%3u", &a, &b, &c, &d) == 4
               ? ((long long)a << 24 | b << 16 | c << 8 | d)
               : 0;
}

/* A key server outside the cluster that announces its state for this group. It tells no version. */
static void put_announced_one(FILE *out, const json_t *a, unsigned session)
{
    static const char indent[] = "                ";
    static const struct {
        const char *label, *path;
    } rows[] = {
        {"Ann msgs sent", "counters.sent"},
        {"Ann msgs sent with reply request", "counters.sent_asks"},
        {"Ann msgs recv", "counters.received"},
        {"Ann msgs recv with reply request", "counters.received_asks"},
        {"Packet sent drops", NULL}, /* there is no queue that could be full */
        {"Packet Recv drops", "counters.refused"},
        {"Total bytes sent", "counters.sent_octets"},
        {"Total bytes recv", "counters.received_octets"},
    };
    char role[16], status[16];
    if (true_at(a, "afar")) {
        fprintf(out,
                "        Announced peer %s: its keys are sent to local members: %s; query this cluster's "
                "primary for details\n",
                text_at(a, "address"), true_at(a, "makes_keys") ? "yes" : "no");
        return;
    }
    fprintf(out, "        Session %u:\n%sPeer Kind: announced\n", session, indent);
    fprintf(out, "%sServer handle: %lld\n", indent, address_handle(text_at(a, "address")));
    fprintf(out, "%sPeer Address: %s\n", indent, text_at(a, "address"));
    fprintf(out, "%sPeer Version: 0.0.0\n%sPeer COOP version: 0.0.0\n%sCOOP Protocol: base\n", indent, indent,
            indent);
    fprintf(out, "%sPeer Priority: %lld\n", indent, (long long)number_at(a, "priority"));
    fprintf(out, "%sPeer KS Role: %-9s , Peer KS Status: %s\n", indent, capital(a, "role", role),
            capital(a, "status", status));
    if (is_there(a, "members"))
        fprintf(out, "%sMembers registered with peer: %lld\n", indent, (long long)number_at(a, "members"));
    fprintf(out, "%sPeer keys sent to local members: %s\n", indent, true_at(a, "makes_keys") ? "yes" : "no");
    fprintf(out, "%sAntireplay Sequence Number: %lld\n", indent,
            (long long)number_at(a, "counters.received"));
    fprintf(out, "\n%sIKE status: %s\n%sCounters:\n", indent, true_at(a, "ike") ? "Established" : "Failed",
            indent);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        fprintf(out, "                    %s: %lld\n", rows[i].label,
                rows[i].path != NULL ? (long long)number_at(a, rows[i].path) : 0);
}

static bool is_of(const json_t *announced, const char *group)
{
    return strcmp(text_at(announced, "group"), group) == 0;
}

static const json_t *first_announced(const json_t *cluster, const char *group)
{
    size_t i;
    json_t *a;
    json_array_foreach(value_at(cluster, "announced"), i, a) if (is_of(a, group)) return a;
    return NULL;
}

/* Behind those of the cluster, of which there are so many. */
static void put_announced(FILE *out, const json_t *cluster, const char *group, unsigned session)
{
    char role[16];
    size_t i;
    json_t *a;
    bool any = false;
    json_array_foreach(value_at(cluster, "announced"), i, a)
    {
        if (!is_of(a, group))
            continue;
        if (!any)
            fprintf(out, "        Announced Sessions: this cluster is %s, priority %lld\n",
                    capital(a, "own_role", role), (long long)number_at(a, "own_priority"));
        any = true;
        session += !true_at(a, "afar");
        put_announced_one(out, a, session);
    }
}

static void put_group(FILE *out, const struct shown *shown, const json_t *group, bool detail)
{
    const json_t *self = node_self(shown->cluster);
    fprintf(out, "Crypto Gdoi Group Name :%s\n", text_at(group, "name"));
    fprintf(out, "        Group handle: %lld, Local Key Server handle: %lld\n",
            (long long)number_at(group, "handle"), node_handle(text_at(self, "node_id")));
    const json_t *announced = first_announced(shown->cluster, text_at(group, "name"));
    bool alone = json_array_size(value_at(shown->cluster, "nodes")) < 2;
    if (alone && announced == NULL) {
        fprintf(out, "        *NO* redundancy configured for this group\n");
        return;
    }
    put_local(out, shown->cluster, self, alone ? announced : NULL);
    if (detail)
        put_own(out, "        ", self);
    fprintf(out, "        COOP epoch: %lld\n", (long long)number_at(shown->cluster, "coop_epoch"));
    put_peers(out, shown->cluster, detail);
    put_announced(out, shown->cluster, text_at(group, "name"),
                  (unsigned)json_array_size(value_at(shown->cluster, "nodes")) - 1);
}

static void put_groups(FILE *out, const struct shown *shown, bool detail)
{
    size_t i;
    json_t *entry;
    json_array_foreach(shown->groups, i, entry)
    {
        fputs(i > 0 ? "\n" : "", out);
        put_group(out, shown, value_at(entry, "group"), detail);
        put_upstream(out, value_at(entry, "upstream"));
    }
    if (json_array_size(shown->groups) == 0)
        fprintf(out, "No group is configured; 'ksctl cluster status' shows the key servers\n");
}

void render_coop(FILE *out, const struct shown *shown)
{
    put_groups(out, shown, false);
}

void render_coop_detail(FILE *out, const struct shown *shown)
{
    put_groups(out, shown, true);
}

/* One protocol carries all of it, and its version is the level. */
void render_coop_version(FILE *out, const struct shown *shown)
{
    static const char *const clients[] = {"KS_POLICY_CLIENT", "GROUP_MEMBER_CLIENT", "SID_CLIENT"};
    const json_t *self = node_self(shown->cluster);
    long long level = (long long)number_at(self, "level");
    fprintf(out, "Cooperative key server infra Version : %lld.0.0\n", level);
    for (size_t i = 0; i < sizeof(clients) / sizeof(clients[0]); i++)
        fprintf(out, "Client : %s Version : %lld.0.0\n", clients[i], level);
    fprintf(out, "Cluster level : %lld\n", (long long)number_at(shown->cluster, "level"));
}

/* handlers_cluster.c - the key servers among themselves. */
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/view/view.h"
#include "base/text/hex.h"
#include "cluster/node/timing.h"
#include "storage/record_rollover.h"

static const char *role_word(enum node_role role)
{
    return role == NODE_WITNESS ? "witness" : role == NODE_STANDBY ? "standby" : "voter";
}

/* Null: it has told none, as builds before level 2 do not. */
static json_t *version_json(const uint8_t v[BUILD_VERSION_LEN])
{
    char text[16];
    snprintf(text, sizeof(text), "%u.%u.%u", v[0], v[1], v[2]);
    return v[0] + v[1] + v[2] != 0 ? json_string(text) : json_null();
}

static json_t *link_json(const struct transport_peer_stats *link)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "sent", (json_int_t)link->sent, "received",
                     (json_int_t)link->received, "dropped", (json_int_t)link->dropped, "sent_octets",
                     (json_int_t)link->sent_bytes, "received_octets", (json_int_t)link->received_bytes,
                     "connects", (json_int_t)link->connects, "dial_failures", (json_int_t)link->dial_failures,
                     "rtt_ms", (json_int_t)link->rtt_ms);
}

static json_t *catch_up_json(const struct catch_up *lag)
{
    if (lag->entries == 0 && lag->snapshot_total == 0)
        return json_null();
    return json_pack("{s:I, s:I, s:I}", "entries_behind", (json_int_t)lag->entries, "snapshot_received_bytes",
                     (json_int_t)lag->snapshot_received, "snapshot_bytes", (json_int_t)lag->snapshot_total);
}

static json_t *node_json(const struct cluster_peer_status *n)
{
    bool heard = n->heard_ms != UINT64_MAX;
    const struct host_port *advertised = &n->node.advertised;
    char text[HOST_PORT_TEXT_MAX];
    return json_pack("{s:o, s:s, s:i, s:o, s:o, s:b, s:b, s:b, s:b, s:b, s:o, s:I, s:o, s:o, s:o, s:o, s:s?, "
                     "s:s?, s:i, s:o, s:s}",
                     "node_id", view_hex(n->node.id, NODE_ID_LEN, ""), "role", role_word(n->node.role),
                     "priority", (int)n->node.priority, "address", view_addr(&n->node.address),
                     "cluster_endpoint", view_endpoint(&n->node.cluster), "self", n->self, "primary",
                     n->primary, "leader", n->leader, "connected", n->connected, "went_back", n->rolled_back,
                     "heard_ms", heard ? json_integer((json_int_t)n->heard_ms) : json_null(), "applied_index",
                     (json_int_t)n->applied_index, "level",
                     n->level != 0 ? json_integer((json_int_t)n->level) : json_null(), "clock_ahead_ms",
                     n->clock_known ? json_integer((json_int_t)n->clock_ahead_ms) : json_null(), "version",
                     version_json(n->version), "link", n->self ? json_null() : link_json(&n->link), "host",
                     n->node.host[0] != '\0' ? n->node.host : NULL, "advertised",
                     advertised->host[0] != '\0' ? host_port_format(advertised, text) : NULL, "sync_ms",
                     (int)n->sync_ms, "catch_up", catch_up_json(&n->catch_up), "name", n->name);
}

/* A hash that was taken at no index yet is none. */
static json_t *hash_json(const uint8_t hash[32], uint64_t index)
{
    char text[65];
    return index != 0 ? json_string(hex_text(text, hash, 32)) : json_null();
}

static json_t *went_back_json(const struct cluster_status *s)
{
    return s->rolled_back_from != 0 ? json_pack("{s:I, s:I}", "from", (json_int_t)s->rolled_back_from, "to",
                                                (json_int_t)s->rolled_back_to)
                                    : json_null();
}

static json_t *counters_json(const struct api_announced *a)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "sent", (json_int_t)a->sent, "sent_asks",
                     (json_int_t)a->sent_asks, "received", (json_int_t)a->received, "received_asks",
                     (json_int_t)a->received_asks, "refused", (json_int_t)a->refused, "sent_octets",
                     (json_int_t)a->sent_octets, "received_octets", (json_int_t)a->received_octets);
}

/* Key servers outside the cluster, as its primary hears them. */
static json_t *announced_json(const struct api_cluster *c)
{
    static const char *const roles[] = {"unknown", "primary", "secondary", "unknown"};
    static const char *const states[] = {"unknown", "alive", "dead", "unknown"};
    json_t *list = json_array();
    for (size_t i = 0; i < c->announced_count; i++) {
        const struct api_announced *a = &c->announced[i];
        json_array_append_new(
            list, json_pack("{s:s, s:s, s:i, s:o, s:b, s:i, s:s, s:s, s:b, s:b, s:o, s:o, s:o}", "group",
                            a->group, "own_role", roles[a->own_role & 3], "own_priority",
                            (int)a->own_priority, "address", view_addr(&a->address), "afar", (int)a->afar,
                            "priority", (int)a->priority, "role", roles[a->role & 3], "status",
                            states[a->status & 3], "ike", (int)a->ike, "makes_keys", (int)a->makes_keys,
                            "heard_ms", a->heard ? json_integer((json_int_t)a->heard_ms) : json_null(),
                            "members", a->members_told ? json_integer((json_int_t)a->members) : json_null(),
                            "counters", counters_json(a)));
    }
    return list;
}

/* Takes nodes over. */
static json_t *cluster_json(const struct api_cluster *c, json_t *nodes)
{
    const struct cluster_status *s = &c->status;
    json_t *marked = json_pack("{s:o, s:I, s:b, s:I}", "hash", hash_json(s->mark.hash, s->mark.index),
                               "index", (json_int_t)s->mark.index, "diverged", (int)s->diverged,
                               "differences", (json_int_t)s->divergences);
    return json_pack(
        "{s:o, s:I, s:I, s:I, s:o, s:I, s:o, s:o, s:b, s:I, s:I, s:o, s:{s:i, s:i, s:i}, s:o, s:o}",
        "cluster_id", view_hex(c->cluster_id, CLUSTER_ID_LEN, ""), "coop_epoch", (json_int_t)s->coop_epoch,
        "term", (json_int_t)s->term, "voters", (json_int_t)s->voters, "state_hash",
        hash_json(c->state_hash, c->hash_index), "hash_index", (json_int_t)c->hash_index, "mark", marked,
        "went_back", went_back_json(s), "disk_slow", (int)s->disk_slow, "join_refused",
        (json_int_t)s->join_refused, "level", (json_int_t)s->level, "minority", view_minority(c->minority_ms),
        "timers", "sign_ms", PEER_HEARTBEAT_MS, "dead_ms", s->dead_ms != 0 ? (int)s->dead_ms : COOP_DEAD_MS,
        "election_ms", (int)s->election_ms, "nodes", nodes, "announced", announced_json(c));
}

/* The cluster now, and what 'one' says of each of its nodes. NULL: it was refused. */
static json_t *list_nodes(struct call *call, struct reply *reply,
                          json_t *(*one)(const struct cluster_peer_status *n), struct api_cluster *cluster)
{
    *cluster = (struct api_cluster){0};
    if (handler_refuses_query(call, reply, NULL))
        return NULL;
    if (call->options->cluster != NULL)
        call->options->cluster(call->options->context, cluster);
    json_t *list = json_array();
    for (size_t i = 0; i < cluster->node_count && list != NULL; i++) {
        if (json_array_append_new(list, one(&cluster->nodes[i])) != 0) {
            json_decref(list);
            list = NULL;
        }
    }
    if (list == NULL)
        reply_error(reply, E_NO_MEMORY, "Cluster");
    return list;
}

void handle_cluster(struct call *call, struct reply *reply)
{
    struct api_cluster cluster;
    json_t *nodes = list_nodes(call, reply, node_json, &cluster);
    if (nodes != NULL)
        reply_json(reply, 200, cluster_json(&cluster, nodes));
}

static json_t *cert_json(const struct cluster_peer_status *n)
{
    const struct node_cert *cert = &n->node.cert;
    char fingerprint[65];
    bool known = cert->not_after_s != 0;
    return json_pack("{s:o, s:o, s:b, s:o, s:s, s:o, s:o}", "node_id", view_hex(n->node.id, NODE_ID_LEN, ""),
                     "address", view_addr(&n->node.address), "self", n->self, "serial",
                     known ? view_hex(cert->serial, NODE_SERIAL_LEN, "") : json_null(), "fingerprint",
                     known ? hex_text(fingerprint, cert->fingerprint, 32) : "", "not_before",
                     view_date(cert->not_before_s * 1000), "not_after", view_date(cert->not_after_s * 1000));
}

/* The servers that a CA rotation is waiting for. */
static json_t *rotation_json(const struct ca_rollover *rollover, const struct api_cluster *cluster)
{
    json_t *waiting = json_array();
    for (size_t i = 0; i < cluster->node_count; i++)
        if (!ca_rollover_is_confirmed(rollover, cluster->nodes[i].node.id))
            json_array_append_new(waiting, view_hex(cluster->nodes[i].node.id, NODE_ID_LEN, ""));
    return json_pack("{s:s, s:o}", "phase", rollover->phase == CA_DISTRIBUTING ? "distributing" : "reissuing",
                     "waiting_for", waiting);
}

void handle_cluster_certs(struct call *call, struct reply *reply)
{
    struct api_cluster cluster;
    struct ca_rollover rollover;
    json_t *certs = list_nodes(call, reply, cert_json, &cluster);
    if (certs == NULL)
        return;
    bool rotating = call_read(call, reply) == E_OK && ca_rollover_get(call->txn, &rollover) == E_OK &&
                    rollover.phase != CA_STABLE;
    reply_json(reply, 200,
               json_pack("{s:o, s:o*}", "certs", certs, "ca_rotation",
                         rotating ? rotation_json(&rollover, &cluster) : NULL));
}

/* clone.c - keeps a clone from taking part in Raft while its original does. There are two defences.
 *
 * A peer that still hears the original rejects a second connection with the same node ID, and the rejected
 * process suspends Raft. A peer that cannot reach the original would accept the clone, so a suspect
 * server also withholds its vote until a leader that the others elected has committed its address.
 *
 * A server without a DNS name is suspect when its address differs from the committed one. A server with a
 * committed name may change address freely, and is suspect when the name no longer leads to it.
 *
 * A clone that notices nothing is left to its peers (location.h).
 *
 * The committed values are also kept in files, because after a power failure the state is that of the last
 * snapshot. Two of three servers that had moved since then would otherwise wait for a leader forever. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"

enum { CLONE_CONFIRM_MS = 3000 }; /* A restarted server is accepted sooner than that. */
/* The name file holds one of these characters, then the name. */
enum { NAME_LOCAL = '+', NAME_TRANSLATED = '-' };

static const char address_file[] = "address", name_file[] = "name";

static struct endpoint own_endpoint(const struct cluster *c)
{
    return (struct endpoint){cluster_own_address(c), c->options.listen.port};
}

/* Leaves out empty if the file cannot be read; the replicated state then decides. */
static void read_text(const char *dir, const char *name, char *out, size_t size)
{
    uint8_t *data = NULL;
    size_t len = 0;
    memset(out, 0, size);
    if (disk_read_in(dir, name, size - 1, &data, &len) == E_OK && len > 0)
        memcpy(out, data, len);
    free(data);
}

struct endpoint cluster_last_endpoint(const char *data_dir)
{
    char text[ADDR_TEXT_MAX];
    struct endpoint at;
    read_text(data_dir, address_file, text, sizeof(text));
    return endpoint_parse(&at, text, 0) == E_OK ? at : (struct endpoint){0};
}

err_t clone_copy_address(const struct disk *disk, const char *from_dir, const char *to_dir)
{
    char text[ADDR_TEXT_MAX];
    read_text(from_dir, address_file, text, sizeof(text));
    return text[0] != '\0' ? disk_replace(disk, to_dir, address_file, bytes_of_text(text)) : E_OK;
}

static bool has_lost_name(const struct cluster *c)
{
    return c->clone.name_is_local && !c->options.name_is_local && strcmp(c->clone.name, c->options.name) == 0;
}

static void log_lost_name(const struct cluster *c)
{
    char text[ADDR_TEXT_MAX];
    if (has_lost_name(c))
        event(NAME_ELSEWHERE, c->options.name, addr_format(&c->options.advertise, text));
}

void clone_open(struct cluster *c)
{
    char text[1 + HOST_TEXT_MAX];
    c->clone.endpoint = cluster_last_endpoint(c->data_dir);
    read_text(c->data_dir, name_file, text, sizeof(text));
    c->clone.name_is_local = text[0] == NAME_LOCAL;
    memcpy(c->clone.name, text + 1, HOST_TEXT_MAX);
    log_lost_name(c);
}

static void save_name(struct cluster *c, const char name[HOST_TEXT_MAX])
{
    char text[1 + HOST_TEXT_MAX];
    bool is_local = name[0] != '\0' && c->options.name_is_local;
    if (strcmp(c->clone.name, name) == 0 && c->clone.name_is_local == is_local)
        return;
    memcpy(c->clone.name, name, HOST_TEXT_MAX);
    c->clone.name_is_local = is_local;
    snprintf(text, sizeof(text), "%c%s", is_local ? NAME_LOCAL : NAME_TRANSLATED, name);
    cluster_save(c, name_file, bytes_of_text(text), NULL);
}

void clone_save_address(struct cluster *c)
{
    char text[ADDR_TEXT_MAX];
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct endpoint own = own_endpoint(c);
    if (!c->was_ready || row == NULL || !endpoint_equal(&row->cluster, &own))
        return;
    if (cluster_ready(c))
        save_name(c, row->host);
    if (endpoint_equal(&c->clone.endpoint, &own))
        return;
    c->clone.endpoint = own;
    cluster_save(c, address_file, bytes_of_text(endpoint_format(&own, text)), NULL);
}

void cluster_set_address(struct cluster *c, const struct addr *address, bool name_is_local)
{
    bool had_lost_name = has_lost_name(c);
    c->options.advertise = *address;
    c->options.name_is_local = name_is_local;
    if (!had_lost_name)
        log_lost_name(c);
}

bool clone_has_moved(const struct cluster *c)
{
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct endpoint own = own_endpoint(c);
    bool from_files = !c->was_ready && c->clone.endpoint.port != 0;
    /* Two voters must both agree, so they can never form two majorities. */
    if ((row == NULL && !from_files) || raft_node_voters(c->node) <= 2)
        return false;
    const struct endpoint *committed = from_files ? &c->clone.endpoint : &row->cluster;
    const char *name = from_files ? c->clone.name : row->host;
    if (name[0] != '\0' && strcmp(name, c->options.name) == 0)
        return committed->port != own.port || has_lost_name(c);
    return !endpoint_equal(committed, &own);
}

void clone_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason)
{
    char id[2 * SHOWN_LEN + 1], original[ADDR_TEXT_MAX] = "?", own[ADDR_TEXT_MAX];
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct addr here = cluster_own_address(c);
    uint64_t now_ms = cluster_mono_ms(c);
    /* A connected peer hears this very process. Older releases mistake crossed connections for a clone. */
    if (reason != REASON_TWIN || c->dead || c->stopping || c->clone.confirmed || peer->up)
        return;
    if (CLUSTER_IS(c, CLONED)) {
        /* A process that was never ready gives up, or it would replace the original when that restarts. */
        c->clone.confirmed = now_ms - c->clone.rejected_ms >= CLONE_CONFIRM_MS && !c->was_ready;
        if (c->clone.confirmed)
            raft_transport_leave(c->transport); /* An empty peer list would report removals to the peers. */
        return;
    }
    c->clone.rejected_ms = now_ms;
    memcpy(c->clone.rejected_by, peer->id, NODE_ID_LEN);
    raft_node_silence(c->node, true);
    if (row != NULL)
        addr_format(&row->cluster.addr, original);
    event(KS_TWIN, hex_text(id, c->node_id, SHOWN_LEN), original,
          c->options.name[0] != '\0' && !c->options.name_is_local ? "this host" : addr_format(&here, own));
    cluster_conditions_set(c, CONDITION_BIT(CLONED), true);
}

/* If the same peer accepts this process later, it had only been connected to the previous one. */
void clone_on_accepted(struct cluster *c, const struct peer *peer)
{
    if (!CLUSTER_IS(c, CLONED) || c->clone.confirmed ||
        memcmp(c->clone.rejected_by, peer->id, NODE_ID_LEN) != 0)
        return;
    cluster_conditions_set(c, CONDITION_BIT(CLONED), false);
    raft_node_silence(c->node, CLUSTER_IS(c, ROLLED_BACK));
}

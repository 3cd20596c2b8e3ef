/* cluster_home.c - withholds the vote of a server that may be a clone, because the original could be voting
 * elsewhere under the same identity. The vote returns once a leader that the others elected has accepted it.
 *
 * A server without a DNS name is suspect when its address differs from the committed one. A server with a
 * committed name may change address freely, and is suspect when the name no longer leads to it.
 *
 * The committed values are also kept in files, because after a power failure the state is that of the last
 * snapshot. Two of three servers that had moved since then would otherwise wait for a leader forever. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "cluster/node/node.h"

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
    char path[DISK_PATH_MAX];
    uint8_t *data = NULL;
    size_t len = 0;
    memset(out, 0, size);
    if (disk_path(path, dir, name) == E_OK && disk_read(path, size - 1, &data, &len) == E_OK && len > 0)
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

err_t cluster_home_copy(const struct disk *disk, const char *from_dir, const char *to_dir)
{
    char text[ADDR_TEXT_MAX];
    read_text(from_dir, address_file, text, sizeof(text));
    return text[0] != '\0' ? disk_replace(disk, to_dir, address_file, bytes_of_text(text)) : E_OK;
}

static bool has_lost_name(const struct cluster *c)
{
    return c->memory.home_name_is_local && !c->options.name_is_local &&
           strcmp(c->memory.home_name, c->options.name) == 0;
}

static void log_lost_name(const struct cluster *c)
{
    char text[ADDR_TEXT_MAX];
    if (has_lost_name(c))
        event(NAME_ELSEWHERE, c->options.name, addr_format(&c->options.advertise, text));
}

void cluster_home_open(struct cluster *c)
{
    char text[1 + HOST_TEXT_MAX];
    c->memory.home = cluster_last_endpoint(c->data_dir);
    read_text(c->data_dir, name_file, text, sizeof(text));
    c->memory.home_name_is_local = text[0] == NAME_LOCAL;
    memcpy(c->memory.home_name, text + 1, HOST_TEXT_MAX);
    log_lost_name(c);
}

static void keep_name(struct cluster *c, const char name[HOST_TEXT_MAX])
{
    char text[1 + HOST_TEXT_MAX];
    bool is_local = name[0] != '\0' && c->options.name_is_local;
    if (strcmp(c->memory.home_name, name) == 0 && c->memory.home_name_is_local == is_local)
        return;
    memcpy(c->memory.home_name, name, HOST_TEXT_MAX);
    c->memory.home_name_is_local = is_local;
    snprintf(text, sizeof(text), "%c%s", is_local ? NAME_LOCAL : NAME_TRANSLATED, name);
    cluster_save(c, name_file, bytes_of_text(text), NULL);
}

void cluster_home_keep(struct cluster *c)
{
    char text[ADDR_TEXT_MAX];
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct endpoint own = own_endpoint(c);
    if (!c->was_ready || row == NULL || !endpoint_equal(&row->cluster, &own))
        return;
    if (cluster_ready(c))
        keep_name(c, row->host);
    if (endpoint_equal(&c->memory.home, &own))
        return;
    c->memory.home = own;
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

bool cluster_has_moved(const struct cluster *c)
{
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct endpoint own = own_endpoint(c);
    bool from_files = !c->was_ready && c->memory.home.port != 0;
    /* Two voters must both agree, so they can never form two majorities. */
    if ((row == NULL && !from_files) || raft_node_voters(c->node) <= 2)
        return false;
    const struct endpoint *home = from_files ? &c->memory.home : &row->cluster;
    const char *name = from_files ? c->memory.home_name : row->host;
    if (name[0] != '\0' && strcmp(name, c->options.name) == 0)
        return home->port != own.port || has_lost_name(c);
    return !endpoint_equal(home, &own);
}

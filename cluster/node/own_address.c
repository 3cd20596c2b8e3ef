#include "cluster/node/own_address.h"

#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "cluster/node/node.h"

/* The name file holds one of these characters for name_is_local, and then the DNS name. */
enum { NAME_LOCAL = '+', NAME_NOT_LOCAL = '-' };
/* Until the server has been ready, these files override the state. An unreadable file counts as absent. */
static const char address_file[] = "address", name_file[] = "name";

struct endpoint own_address_endpoint(const struct cluster *c)
{
    struct addr addr = c->options.advertise.family != 0 ? c->options.advertise : c->options.listen.addr;
    return (struct endpoint){addr, c->options.listen.port};
}

struct endpoint cluster_last_endpoint(const char *data_dir)
{
    char text[ADDR_TEXT_MAX] = "";
    struct endpoint at;
    disk_read_small(data_dir, address_file, (uint8_t *)text, sizeof(text) - 1);
    return endpoint_parse(&at, text, 0) == E_OK ? at : (struct endpoint){0};
}

err_t own_address_copy(const struct disk *disk, const char *from_dir, const char *to_dir)
{
    char text[ADDR_TEXT_MAX] = "";
    disk_read_small(from_dir, address_file, (uint8_t *)text, sizeof(text) - 1);
    return text[0] != '\0' ? disk_replace(disk, to_dir, address_file, bytes_of_text(text)) : E_OK;
}

/* True if the DNS name used to resolve to this machine and no longer does, as happens on a clone. */
static bool name_points_elsewhere(const struct cluster *c)
{
    return c->address.name_is_local && !c->options.name_is_local &&
           strcmp(c->address.name, c->options.name) == 0;
}

static void log_if_name_points_elsewhere(const struct cluster *c)
{
    char text[ADDR_TEXT_MAX];
    if (name_points_elsewhere(c))
        event(NAME_ELSEWHERE, c->options.name, addr_format(&c->options.advertise, text));
}

void own_address_open(struct cluster *c)
{
    char text[1 + HOST_TEXT_MAX] = "";
    c->address.endpoint = cluster_last_endpoint(c->data_dir);
    disk_read_small(c->data_dir, name_file, (uint8_t *)text, sizeof(text) - 1);
    c->address.name_is_local = text[0] == NAME_LOCAL;
    memcpy(c->address.name, text + 1, HOST_TEXT_MAX);
    log_if_name_points_elsewhere(c);
}

static void save_name(struct cluster *c, const char name[HOST_TEXT_MAX])
{
    char text[1 + HOST_TEXT_MAX];
    bool is_local = name[0] != '\0' && c->options.name_is_local;
    if (strcmp(c->address.name, name) == 0 && c->address.name_is_local == is_local)
        return;
    memcpy(c->address.name, name, HOST_TEXT_MAX);
    c->address.name_is_local = is_local;
    snprintf(text, sizeof(text), "%c%s", is_local ? NAME_LOCAL : NAME_NOT_LOCAL, name);
    cluster_save(c, name_file, bytes_of_text(text), NULL);
}

void own_address_save(struct cluster *c)
{
    char text[ADDR_TEXT_MAX];
    const struct node_record *row = node_own_row(c);
    struct endpoint own = own_address_endpoint(c);
    if (!c->was_ready || row == NULL || !endpoint_equal(&row->cluster, &own))
        return;
    if (cluster_ready(c))
        save_name(c, row->host);
    if (endpoint_equal(&c->address.endpoint, &own))
        return;
    c->address.endpoint = own;
    cluster_save(c, address_file, bytes_of_text(endpoint_format(&own, text)), NULL);
}

void cluster_set_address(struct cluster *c, const struct addr *address, bool name_is_local)
{
    bool pointed_elsewhere = name_points_elsewhere(c);
    c->options.advertise = *address;
    c->options.name_is_local = name_is_local;
    if (!pointed_elsewhere)
        log_if_name_points_elsewhere(c);
}

bool own_address_is_suspect(const struct cluster *c)
{
    const struct node_record *row = node_own_row(c);
    struct endpoint own = own_address_endpoint(c);
    bool from_files = !c->was_ready && c->address.endpoint.port != 0;
    /* With two voters, both must agree, so a clone cannot form a second majority. */
    if ((row == NULL && !from_files) || raft_node_voters(c->raft) <= 2)
        return false;
    const struct endpoint *committed = from_files ? &c->address.endpoint : &row->cluster;
    const char *name = from_files ? c->address.name : row->host;
    if (name[0] != '\0' && strcmp(name, c->options.name) == 0)
        return committed->port != own.port || name_points_elsewhere(c);
    return !endpoint_equal(committed, &own);
}

static bool differs_from_options(const struct cluster *c, const char *name, const struct endpoint *at)
{
    struct addr own = own_address_endpoint(c).addr;
    return strcmp(name, c->options.name) != 0 || at->port != c->options.listen.port ||
           (name[0] == '\0' && !addr_equal(&at->addr, &own));
}

bool own_address_is_moving(const struct cluster *c)
{
    const struct node_record *row = node_own_row(c);
    if (!c->was_ready && c->address.endpoint.port != 0)
        return differs_from_options(c, c->address.name, &c->address.endpoint);
    return row == NULL || differs_from_options(c, row->host, &row->cluster);
}

/* cluster_home.c - a key server under a new address. Another process with this identity, a clone of its machine, may have the old one and vote there:
 * so this server has no vote until a leader, whom the others elected, has committed the new one. After a power failure the state may be older than
 * that, so the address stands in a file too: else two of three that moved since the last snapshot would wait for a leader for ever.
 * docs/design/decisions/0023. */
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "cluster/node/node.h"

static const char name[] = "address";

static struct endpoint own_endpoint(const struct cluster *c)
{
    return (struct endpoint){cluster_own_address(c), c->options.listen.port};
}

void cluster_home_open(struct cluster *c)
{
    char path[DISK_PATH_MAX], text[ADDR_TEXT_MAX];
    uint8_t *data = NULL;
    size_t len = 0;
    err_t err = disk_path(path, c->data_dir, name);
    if (err == E_OK)
        err = disk_read(path, sizeof(text) - 1, &data, &len);
    if (err != E_OK || len == 0) {
        free(data);
        return; /* then the state alone says it */
    }
    memcpy(text, data, len);
    text[len] = '\0';
    free(data);
    if (endpoint_parse(&c->memory.home, text, 0) != E_OK)
        c->memory.home = (struct endpoint){0};
}

void cluster_home_keep(struct cluster *c)
{
    char text[ADDR_TEXT_MAX];
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct endpoint own = own_endpoint(c);
    if (!c->was_ready || row == NULL || !endpoint_equal(&row->cluster, &own) ||
        endpoint_equal(&c->memory.home, &own))
        return;
    c->memory.home = own;
    IGNORE(disk_replace(c->disk, c->data_dir, name,
                        bytes_of_text(endpoint_format(&own, text)))); /* the state has it too */
}

/* Where all of two must agree there are never two majorities. */
bool cluster_has_moved(const struct cluster *c)
{
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct endpoint own = own_endpoint(c);
    if (row == NULL || raft_node_voters(c->node) <= 2)
        return false;
    return !endpoint_equal(!c->was_ready && c->memory.home.port != 0 ? &c->memory.home : &row->cluster, &own);
}

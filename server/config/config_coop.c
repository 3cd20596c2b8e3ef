/* config_coop.c - the part 'coop' of a group: key servers outside the cluster that announce their state to it (docs/protocols/announcements.md). It is this server's
 * own, no policy of the cluster: that of the primary counts. */
#include <string.h>

#include "server/config/config.h"
#include "storage/group_setting.h"

static const char *const coop_names[] = {"priority", "peers", "refresh_s", "patience_s", "retries", NULL};
static const char *const peer_names[] = {"address", "addresses", NULL};

/* One address, or those of all servers of a cluster. */
static err_t read_peer(const struct conf_node *node, struct coop_peer_config *out, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_only(node, peer_names, error);
    if (err == E_OK && conf_has(node, "address") == conf_has(node, "addresses"))
        return conf_fail(
            node, error,
            "coop.peers: expected either address (one key server) or addresses (all servers of a cluster)");
    if (err != E_OK || conf_has(node, "address")) {
        out->count = 1;
        return err == E_OK ? conf_addr(node, "address", true, &out->addresses[0], error) : err;
    }
    err = conf_list(node, "addresses", &list, error);
    size_t count = conf_count(list);
    if (err == E_OK && (count == 0 || count > COOP_ADDRESSES_MAX))
        return conf_fail(node, error, "coop.peers: expected 1 to %d addresses, found %zu", COOP_ADDRESSES_MAX,
                         count);
    for (; out->count < count && err == E_OK; out->count++)
        err = conf_item_addr(conf_item(list, out->count), &out->addresses[out->count], error);
    return err;
}

static err_t read_peers(const struct conf_node *coop, struct coop_config *out, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(coop, "peers", &list, error);
    size_t count = conf_count(list);
    if (err == E_OK && (list == NULL || count > COOP_PEERS_MAX))
        return conf_fail(coop, error,
                         "coop.peers: expected at most %d key servers or clusters, or () for none, found %zu",
                         COOP_PEERS_MAX, count);
    for (size_t i = 0; i < count && err == E_OK; i++) {
        struct coop_peer_config *peer = &out->peers[i];
        err = read_peer(conf_item(list, i), peer, error);
        for (size_t k = 0; k < i && err == E_OK; k++)
            for (size_t n = 0; n < peer->count && err == E_OK; n++)
                if (coop_peer_has(&out->peers[k], &peer->addresses[n]))
                    err = conf_fail(conf_item(list, i), error, "coop.peers: duplicate address");
    }
    out->peer_count = count;
    return err;
}

err_t config_coop_read(const struct conf_node *group, const struct group_config *config,
                       struct coop_config *out, struct conf_error *error)
{
    const struct conf_node *node = NULL;
    uint32_t priority = 1;
    err_t err = conf_group(group, "coop", &node, error);
    if (err != E_OK || node == NULL)
        return err;
    out->refresh_s = ELECTION_REFRESH_MS / 1000;
    out->patience_s = ELECTION_PATIENCE_MS / 1000;
    out->retries = ELECTION_RETRIES;
    uint32_t least_s = config->short_lifetimes ? 1 : COOP_TIMER_MIN_S;
    err = conf_only(node, coop_names, error);
    if (err == E_OK)
        err = conf_u32(node, "priority", false, 1, 255, &priority, error);
    if (err == E_OK)
        err = conf_u32(node, "refresh_s", false, least_s, 60, &out->refresh_s, error);
    if (err == E_OK)
        err = conf_u32(node, "patience_s", false, least_s, 300, &out->patience_s, error);
    if (err == E_OK)
        err = conf_u32(node, "retries", false, 0, 10, &out->retries, error);
    if (err == E_OK)
        err = read_peers(node, out, error);
    out->priority = (uint8_t)priority;
    if (err == E_OK && out->patience_s <= out->refresh_s)
        return conf_fail(node, error, "coop.patience_s: expected more than refresh_s, which is %u",
                         out->refresh_s);
    if (err == E_OK && conf_has(group, "upstream"))
        return conf_fail(node, error, "coop: cannot be combined with upstream in the same group");
    if (err == E_OK && group_sharing_conflict(config) != NULL)
        return conf_fail(node, error, "coop: %s", group_sharing_conflict(config));
    return err;
}

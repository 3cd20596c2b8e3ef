#include "cluster/services/bootstrap_disk.h"

#include <string.h>

#include "cluster/certs/node_key.h"
#include "cluster/certs/own_key.h"
#include "cluster/node/files.h"

enum { ROSTER_FILE_MAX = 2 * sizeof(struct bootstrap_roster) };

static const char pledge_file[] = "bootstrap.pledge", roster_file[] = "bootstrap.roster";

/* E_NOT_FOUND or E_BAD_KEY: the node ID is not derived from a stored key. */
static err_t check_identity(const struct own_key_place *place)
{
    struct cert_key *key = NULL;
    uint8_t id[NODE_ID_LEN];
    bool sealed;
    err_t err = own_key_load(place, OWN_KEY_FILE, &key, &sealed);
    if (err == E_OK)
        err = cert_key_node_id(key, id);
    cert_key_free(key);
    return err == E_OK && memcmp(id, place->node_id, NODE_ID_LEN) != 0 ? E_BAD_KEY : err;
}

/* Generates a key and derives the node ID from it. place->node_id must point to id. */
static err_t make_identity(const struct own_key_place *place, uint8_t id[NODE_ID_LEN])
{
    struct cert_key *key = NULL;
    err_t err = cert_key_make(&key);
    if (err == E_OK)
        err = cert_key_node_id(key, id);
    if (err == E_OK)
        err = own_key_store(place, OWN_KEY_FILE, key);
    cert_key_free(key);
    return err == E_OK ? node_id_store(place->dir, place->disk, id) : err;
}

static err_t load_pledge(const char *dir, uint8_t out[NODE_ID_LEN])
{
    struct reader r = disk_read_small(dir, pledge_file, out, NODE_ID_LEN);
    if (r.err != E_OK)
        return r.err == E_NOT_FOUND ? E_OK : r.err;
    /* The previous process may have died before its rename was durable. */
    return reader_left(&r) == NODE_ID_LEN ? disk_sync_dir(dir) : E_CORRUPT;
}

err_t bootstrap_disk_open(struct bootstrap *bootstrap, const char *dir, const char *node_key_file,
                          const struct rng *rng)
{
    struct own_key_place place = {&disk_real, rng, dir, bootstrap->id, node_key_file};
    bool is_initiator = disk_exists(dir, roster_file);
    if (disk_exists(dir, "set-aside") || disk_exists(dir, CLUSTER_CERT_FILE) ||
        (disk_exists(dir, "data.key") && !is_initiator))
        return E_EXISTS;
    err_t err = load_pledge(dir, bootstrap->pledge);
    if (err == E_OK)
        err = node_id_open(dir, place.disk, rng, false, bootstrap->id);
    if (err == E_OK)
        err = check_identity(&place);
    /* An identity that peers rely on is never replaced, for example after a start with the wrong node key. */
    if ((err == E_NOT_FOUND || err == E_BAD_KEY) && !is_initiator && !bootstrap_has_pledged(bootstrap))
        err = make_identity(&place, bootstrap->id);
    return err;
}

err_t bootstrap_disk_store_pledge(const char *dir, const uint8_t initiator[NODE_ID_LEN])
{
    return disk_replace(&disk_real, dir, pledge_file, (struct bytes){initiator, NODE_ID_LEN});
}

/* The file is a sequence of node rows, each preceded by its length. */
err_t bootstrap_disk_store_roster(const char *dir, const struct bootstrap_roster *roster)
{
    uint8_t buf[ROSTER_FILE_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    for (size_t i = 0; i < roster->count; i++) {
        size_t length_at = write_reserve(&w, 2), start = w.len;
        node_record_encode(&w, &roster->nodes[i]);
        writer_patch_u16(&w, length_at, (uint16_t)(w.len - start));
    }
    err_t err = writer_end(&w);
    return err == E_OK ? disk_replace(&disk_real, dir, roster_file, writer_bytes(&w)) : err;
}

err_t bootstrap_disk_load_roster(const char *dir, struct bootstrap_roster *out)
{
    uint8_t buf[ROSTER_FILE_MAX];
    struct reader r = disk_read_small(dir, roster_file, buf, sizeof(buf));
    out->count = 0;
    if (r.err != E_OK)
        return r.err == E_NOT_FOUND ? E_OK : r.err;
    while (reader_left(&r) > 0 && out->count < ARRAY_LEN(out->nodes)) {
        struct bytes row = read_bytes(&r, read_u16(&r));
        reader_require(&r, node_record_decode(&out->nodes[out->count++], row) == E_OK);
    }
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}

#include "cluster/services/key_transfer.h"

#include "cluster/certs/node_key.h"
#include "cluster/services/services.h"

enum { KEY_MESSAGE_LEN = 4 + KEYWRAP_KEY_LEN, REQUEST_INTERVAL_MS = 500 };

/* A server that is not ready does not reply, as it cannot fully verify the peer (authority_check_peer). */
void key_transfer_on_request(struct cluster *c, const struct peer *peer)
{
    uint8_t buf[KEY_MESSAGE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    if (!c->has_data_key || !cluster_ready(c) || ks_state_node(&c->state, peer->id) == NULL)
        return;
    write_u32(&w, c->data_key->version);
    write_bytes(&w, secret_view(&c->data_key->key));
    if (writer_end(&w) == E_OK)
        peers_send(c, peer->id, MSG_KEY, writer_bytes(&w));
    secret_wipe(buf, sizeof(buf));
}

static void on_key_saved(struct cluster *c, err_t err)
{
    c->has_data_key = err == E_OK;
    if (err != E_OK)
        fatal_stop(c, err, "cannot store the data key");
}

void key_transfer_on_key(struct cluster *c, struct bytes body)
{
    struct secret node_key = {0};
    struct reader r = reader_over(body);
    uint32_t version = read_u32(&r);
    struct bytes key = read_bytes(&r, KEYWRAP_KEY_LEN);
    if (reader_end(&r) != E_OK || c->has_data_key || files_is_pending(c, "data.key"))
        return;
    c->data_key->version = version;
    err_t err = secret_set(&c->data_key->key, key);
    if (err == E_OK)
        err = node_key_open(c->options.node_key_file, c->disk, c->options.rng, false, &node_key);
    if (err == E_OK)
        err = data_key_store(c->data_dir, files_begin(c), c->options.rng, c->node_id, &node_key, c->data_key);
    secret_close(&node_key);
    err = files_commit(c, err, on_key_saved);
    if (err != E_OK)
        on_key_saved(c, err);
}

void key_transfer_tick(struct cluster *c, uint64_t now_ms)
{
    if (c->has_data_key || now_ms < c->services->key_request_due_ms)
        return;
    c->services->key_request_due_ms = now_ms + REQUEST_INTERVAL_MS;
    services_broadcast(c, MSG_KEY_REQUEST, (struct bytes){0});
}

#include "cluster/services/joiner.h"

#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "cluster/certs/node_key.h"
#include "cluster/certs/own_key.h"
#include "cluster/link/wall_clocks.h"
#include "cluster/node/files.h"
#include "cluster/node/peers_file.h"
#include "cluster/services/rejoin.h"

static const char request_file[] = "join.request";
static const char key_file[] = "join.key";

static struct own_key_place key_place(const struct joiner *joiner, const struct cluster_options *options)
{
    return (struct own_key_place){options->disk != NULL ? options->disk : &disk_real, options->rng,
                                  options->data_dir, joiner->node_id, options->node_key_file};
}

/* Loads the request of an earlier attempt. True if it has the same token, identity, endpoint and level. */
static bool resume_request(struct joiner *joiner, const char *dir, const struct transport_peer *self,
                           uint32_t level)
{
    struct join_request saved;
    struct reader r = disk_read_small(dir, request_file, joiner->request, sizeof(joiner->request));
    joiner->request_len = reader_left(&r);
    return r.err == E_OK && join_request_decode(&saved, read_rest(&r)) == E_OK &&
           join_request_uses_token(&saved, &joiner->token) && saved.level == level &&
           memcmp(saved.node_id, self->id, NODE_ID_LEN) == 0 && strcmp(saved.host, self->host) == 0 &&
           saved.port == self->port;
}

/* Only the request that consumed a token can be repeated, so it is saved, with its key, before use. */
static err_t prepare_request(struct joiner *joiner, const struct own_key_place *place,
                             const struct transport_peer *self, uint32_t level)
{
    bool sealed;
    err_t err = own_key_load(place, key_file, &joiner->key, &sealed);
    if (err == E_OK && resume_request(joiner, place->dir, self, level))
        return E_OK;
    if (err != E_OK) {
        disk_remove_tree(place->dir, request_file);
        err = cert_key_make(&joiner->key);
        if (err == E_OK)
            err = own_key_store(place, key_file, joiner->key);
    }
    if (err == E_OK)
        err = join_request_make(&joiner->token, joiner->key, self, level, place->rng, joiner->request,
                                &joiner->request_len);
    if (err != E_OK)
        return err;
    return disk_replace(place->disk, place->dir, request_file,
                        (struct bytes){joiner->request, joiner->request_len});
}

err_t joiner_init(struct joiner *joiner, const struct cluster_options *options, const char *token,
                  bool reserved)
{
    *joiner = (struct joiner){0};
    struct own_key_place place = key_place(joiner, options);
    struct transport_peer self = {.port = options->listen.port};
    const struct level_build *build = options->build != NULL ? options->build : &level_own;
    bool sealed;
    err_t err = join_token_parse(&joiner->token, bytes_of_text(token));
    if (err == E_OK)
        err = node_id_open(place.dir, place.disk, place.rng, false, joiner->node_id);
    if (err == E_OK && reserved)
        err = own_key_load(&place, OWN_KEY_FILE, &joiner->key, &sealed);
    if (err != E_OK)
        return err;
    memcpy(self.id, joiner->node_id, NODE_ID_LEN);
    addr_format(options->advertise.family != 0 ? &options->advertise : &options->listen.addr, self.host);
    if (!reserved)
        return prepare_request(joiner, &place, &self, build->level);
    return join_request_make(&joiner->token, joiner->key, &self, build->level, options->rng, joiner->request,
                             &joiner->request_len);
}

/* The new certificate has already expired, so one of the two clocks is wrong by more than its lifetime. The
 * certificate is kept, and works once that clock has been corrected. */
static void log_clock_error(int64_t expired_s)
{
    char amount[WALL_TEXT_MAX], relation[WALL_TEXT_MAX + 32];
    snprintf(relation, sizeof(relation), "more than %s ahead of",
             wall_clocks_text((expired_s + (int64_t)CERT_NODE_DAYS * 86400) * 1000, amount));
    event(CLOCK_OFF, "this key server", relation, "the server it is joining");
}

static err_t store_result(const struct joiner *joiner, struct own_key_place place,
                          const struct join_result *result)
{
    err_t err = peers_file_write(place.dir, place.disk, result->members, result->member_count);
    if (err == E_OK)
        err = own_key_store(&place, OWN_KEY_FILE, joiner->key);
    if (err == E_OK)
        err = cert_store(result->ca, place.disk, place.dir, CLUSTER_CA_FILE);
    return err == E_OK ? cert_store(result->cert, place.disk, place.dir, CLUSTER_CERT_FILE) : err;
}

err_t joiner_receive(struct joiner *joiner, const struct cluster_options *options, struct bytes reply)
{
    struct join_result result = {0};
    struct bytes request = {joiner->request, joiner->request_len};
    err_t reason = E_OK;
    err_t err = join_answer_open(&result, &joiner->token, joiner->key, request, reply,
                                 clock_wall_ms(options->clock) / 1000, &reason);
    joiner->reply_count++;
    if (err == E_OK) {
        if (result.over_s > 0)
            log_clock_error(result.over_s);
        err = store_result(joiner, key_place(joiner, options), &result);
        join_result_close(&result);
    } else if (err == E_REFUSED && reason != E_OK) {
        err = reason;
    }
    if (err == E_OK) {
        disk_remove_tree(options->data_dir, request_file);
        disk_remove_tree(options->data_dir, key_file);
    }
    /* After these results, a restart must not offer the same token again. */
    if (err == E_OK || err == E_AUTH || err == E_EXPIRED || err == E_REPLAY || err == E_OLD_BUILD)
        disk_remove_tree(options->data_dir, REJOIN_TOKEN_FILE);
    return err;
}

bool joiner_should_retry(const struct joiner *joiner, err_t err)
{
    return err == E_NO_QUORUM && joiner->reply_count < JOIN_REPLY_COUNT_MAX;
}

void joiner_close(struct joiner *joiner)
{
    join_token_close(&joiner->token);
    cert_key_free(joiner->key);
    joiner->key = NULL;
}

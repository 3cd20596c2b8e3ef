/* cluster_cert.c - this server's certificate: told to all in its row, renewed without a restart.
 *
 * At two thirds of its life, or on an operator's word, a new key is made and a request goes to the leader
 * over the connection that the present certificate secures; the certificate comes back the same way. Whose it
 * is stands in the connection, not in the request. Connections that live go on with the old one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/ignore.h"
#include "base/text/hex.h"
#include "cluster/certs/own_key.h"
#include "cluster/node/node.h"

enum { RENEW_AGAIN_MS = 5000 }; /* after a request that nothing came of */

static const char next_key_name[] = "cluster-next.key";

static err_t load_named(const struct cluster *c, const char *name, struct cert **out)
{
    char path[DISK_PATH_MAX];
    err_t err = disk_path(path, c->data_dir, name);
    return err == E_OK ? cert_load(path, out) : err;
}

static const char own_key_name[] = OWN_KEY_FILE;

static struct own_key_place key_place(const struct cluster *c, const struct disk *disk)
{
    return (struct own_key_place){disk, c->options.rng, c->data_dir, c->node_id, c->options.node_key_file};
}

/* In the middle of an upgrade: the older build may be put back, and reads PEM alone. */
static bool keeps_plain_key(const struct cluster *c)
{
    return c->state.node_count > 1 && c->state.level < SEALED_KEY_LEVEL;
}

static err_t store_key(struct cluster *c, const struct disk *disk, const char *name,
                       const struct cert_key *key)
{
    struct own_key_place place = key_place(c, disk);
    bool plain = keeps_plain_key(c);
    err_t err = plain ? cert_key_store(key, disk, c->data_dir, name) : own_key_store(&place, name, key);
    c->cert.key_plain = err == E_OK ? plain : c->cert.key_plain;
    return err;
}

err_t cluster_key_store(struct cluster *c, const struct disk *disk, const struct cert_key *key)
{
    return store_key(c, disk, own_key_name, key);
}

static err_t load_key(struct cluster *c, const char *name, struct cert_key **out)
{
    struct own_key_place place = key_place(c, c->disk);
    bool sealed = false;
    err_t err = own_key_load(&place, name, out, &sealed);
    c->cert.key_plain = err == E_OK ? !sealed : c->cert.key_plain;
    return err;
}

/* The next key is on disk before its certificate: after a crash between the two files it is found there. */
static err_t key_of(struct cluster *c, const struct cert *cert, struct cert_key **out)
{
    err_t err = load_key(c, own_key_name, out);
    if (err == E_OK && cert_has_key(cert, *out))
        return E_OK;
    cert_key_free(*out);
    *out = NULL;
    err_t why = err == E_OK ? E_BAD_KEY : err;
    err = load_key(c, next_key_name, out);
    if (err == E_OK && !cert_has_key(cert, *out))
        err = E_BAD_KEY;
    if (err == E_NOT_FOUND)
        return why;
    return err == E_OK ? cluster_key_store(c, c->disk, *out) : err;
}

err_t cluster_identity_load(struct cluster *c, struct cert **cert, struct cert_key **key)
{
    err_t err = load_named(c, "cluster.crt", cert);
    return err == E_OK ? key_of(c, *cert, key) : err;
}

err_t cluster_identity_read(const struct cluster *c, struct cert **cert, struct cert_key **key)
{
    struct own_key_place place = key_place(c, c->disk);
    bool sealed;
    err_t err = load_named(c, "cluster.crt", cert);
    if (err == E_OK)
        err = own_key_load(&place, own_key_name, key, &sealed);
    return err == E_OK && !cert_has_key(*cert, *key) ? E_BAD_KEY : err;
}

static void note_own(struct cluster *c, const struct cert *cert)
{
    cert_describe(cert, &c->cert.shown);
}

err_t cluster_open_tls(struct cluster *c, struct transport_tls **out)
{
    char path[DISK_PATH_MAX];
    struct cert *cert = NULL, *cas[CERT_CA_COUNT_MAX];
    struct cert_key *key = NULL;
    size_t count = 0;
    err_t err = disk_path(path, c->data_dir, cluster_ca_file);
    if (err == E_OK)
        err = cert_load_all(path, cas, &count);
    if (err == E_OK)
        err = cluster_identity_load(c, &cert, &key);
    if (err == E_OK)
        err = transport_tls_open(out, cert, key, (const struct cert *const *)cas, count);
    if (err == E_OK)
        note_own(c, cert);
    for (size_t i = 0; i < count; i++)
        cert_free(cas[i]);
    cert_free(cert);
    cert_key_free(key);
    return err;
}

err_t cluster_cert_reload(struct cluster *c)
{
    struct transport_tls *tls = NULL;
    err_t err = cluster_open_tls(c, &tls);
    return err == E_OK ? raft_transport_renew(c->transport, tls) : err;
}

static err_t check_issuer(const struct cluster *c, const struct cert *cert)
{
    struct cert *ca = NULL;
    err_t err = cluster_ca_cert(c, &ca);
    if (err == E_OK)
        err = cert_verify(cert, ca, CERT_ANY_TIME);
    cert_free(ca);
    return err;
}

bool cluster_cert_is_current(const struct cluster *c)
{
    struct cert *cert = NULL;
    bool current = load_named(c, "cluster.crt", &cert) == E_OK && check_issuer(c, cert) == E_OK;
    cert_free(cert);
    return current;
}

/* ---- which certificate is whose ----
 * The authority's key was known to each server that was ever of the cluster, so its signature alone proves little: a server that was
 * removed could make itself the certificate of one that lives. Since level 2 each certificate stands in the state before its
 * owner has it, and the others believe no other one. */

enum transport_belief cluster_cert_belief(void *cluster, const uint8_t id[NODE_ID_LEN],
                                          const uint8_t *fingerprint)
{
    const struct cluster *c = cluster;
    const struct node_record *node = ks_state_node(&c->state, id);
    /* Until it hears how far the log is committed, what it knows may be old, and its peers have other certificates since: who refused them
     * would never hear of them. */
    if (!cluster_ready(c))
        return BELIEF_FOR_NOW;
    if (c->state.level < KNOWN_CERTS_LEVEL || node == NULL ||
        node->cert.not_after_s == 0) /* it has just joined, or the level has just risen */
        return BELIEF_FULL;
    return memcmp(fingerprint, node->cert.fingerprint, NODE_FINGERPRINT_LEN) == 0 ||
                   memcmp(fingerprint, node->next_cert, NODE_FINGERPRINT_LEN) == 0
               ? BELIEF_FULL
               : BELIEF_NONE;
}

err_t cluster_cert_tell_issued(struct cluster *c, const uint8_t node_id[NODE_ID_LEN], const struct cert *cert,
                               cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_NODE_CERT_ISSUED, .time_ms = cluster_now_ms(c)};
    if (c->state.level < KNOWN_CERTS_LEVEL) {
        done(context, &(struct apply_result){0});
        return E_OK;
    }
    memcpy(command.u.node_cert_issued.id, node_id, NODE_ID_LEN);
    cert_fingerprint(cert, command.u.node_cert_issued.fingerprint);
    return cluster_propose(c, &command, done, context);
}

/* ---- asking ---- */

static void failed(struct cluster *c, err_t err)
{
    event(CERT_RENEW_FAILED, err_text(err));
    cert_key_free(c->cert.next_key);
    c->cert.next_key = NULL;
}

static void on_renewal_saved(struct cluster *c, err_t err)
{
    if (c->stopping || c->dead)
        return;
    if (err == E_OK)
        err = cluster_cert_reload(c);
    if (err != E_OK) {
        c->cert.asked = true;
        failed(c, err);
    }
}

static err_t take_over(struct cluster *c, const struct cert *cert)
{
    const struct disk *batch = cluster_files_begin(c);
    err_t err = cert_has_key(cert, c->cert.next_key) ? check_issuer(c, cert) : E_BAD_KEY;
    if (err == E_OK)
        err = store_key(c, batch, next_key_name, c->cert.next_key);
    if (err == E_OK)
        err = cert_store(cert, batch, c->data_dir, "cluster.crt");
    if (err == E_OK)
        err = cluster_key_store(c, batch, c->cert.next_key);
    if (err == E_OK)
        err = cluster_files_remove(c, next_key_name);
    return cluster_files_commit(c, err, on_renewal_saved);
}

static void finish(struct cluster *c, const struct cert *cert)
{
    err_t err = take_over(c, cert);
    if (err != E_OK) {
        failed(c, err);
        return;
    }
    cert_key_free(c->cert.next_key);
    c->cert.next_key = NULL;
    c->cert.asked = false;
}

static err_t make_request(struct cluster *c, uint8_t csr[CERT_DER_MAX], size_t *len)
{
    struct cert_name name;
    memcpy(name.cluster_id, c->state.cluster.cluster_id, CLUSTER_ID_LEN);
    memcpy(name.node_id, c->node_id, NODE_ID_LEN);
    cert_key_free(c->cert.next_key);
    c->cert.next_key = NULL;
    err_t err = cert_key_make(&c->cert.next_key);
    return err == E_OK ? cert_request_make(c->cert.next_key, &name, csr, len) : err;
}

/* A certificate on its way to its owner. */
struct issued {
    struct cluster *c;
    uint8_t id[NODE_ID_LEN];
    struct cert *cert;
};

static void give(struct issued *i)
{
    struct cluster *c = i->c;
    char serial[CERT_SERIAL_MAX], node[2 * NODE_ID_LEN + 1];
    if (memcmp(i->id, c->node_id, NODE_ID_LEN) == 0) {
        if (c->cert.next_key != NULL)
            finish(c, i->cert);
    } else if (raft_transport_send(c->transport, i->id, MSG_CERT, cert_der(i->cert)) == E_OK) {
        event(CERT_ISSUED, cert_serial(i->cert, serial), hex_text(node, i->id, NODE_ID_LEN));
    }
}

static void on_issued(void *context, const struct apply_result *result)
{
    struct issued *i = context;
    if (result->err == E_OK && !i->c->stopping && !i->c->dead)
        give(i); /* else it asks again */
    cert_free(i->cert);
    free(i);
}

static err_t issue(struct cluster *c, struct bytes csr, const uint8_t id[NODE_ID_LEN])
{
    struct cert *ca = NULL;
    struct issued *i = calloc(1, sizeof(*i));
    if (i == NULL)
        return E_NO_MEMORY;
    i->c = c;
    memcpy(i->id, id, NODE_ID_LEN);
    err_t err = cluster_issue(c, csr, id, &ca, &i->cert);
    cert_free(ca);
    if (err == E_OK)
        err = cluster_cert_tell_issued(c, id, i->cert, on_issued, i);
    if (err != E_OK) {
        cert_free(i->cert);
        free(i);
    }
    return err;
}

static err_t request(struct cluster *c)
{
    uint8_t csr[CERT_DER_MAX];
    size_t len = 0;
    err_t err = make_request(c, csr, &len);
    if (err != E_OK)
        return err;
    if (cluster_leads(c))
        return issue(c, (struct bytes){csr, len}, c->node_id);
    const struct peer *leader = cluster_peer_by_raft(c, raft_node_leader(c->node));
    return leader != NULL && leader->up
               ? raft_transport_send(c->transport, leader->id, MSG_CERT_ASK, (struct bytes){csr, len})
               : E_NO_QUORUM;
}

static bool is_due(const struct cluster *c)
{
    uint64_t now_s = cluster_cert_time_s(c), end = c->cert.shown.not_after_s;
    uint64_t from = c->cert.shown.not_before_s + CERT_BACKDATE_S;
    /* The first release kept its key in clear. Another key, and not the same one sealed: copies of that may be about. */
    bool other_form = end != 0 && c->cert.key_plain != keeps_plain_key(c);
    /* Left by a wrong clock or an expired CA. Below this level the leader would only issue the same dates again. */
    bool misdated = c->state.level >= CALENDAR_LEVEL && (now_s >= end || now_s < c->cert.shown.not_before_s);
    return c->cert.asked || c->authority.reissue || other_form || misdated ||
           (end > from && now_s >= from + (end - from) / 3 * 2);
}

static bool is_told(const struct cluster *c)
{
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    return c->cert.shown.not_after_s == 0 ||
           (row != NULL &&
            memcmp(row->cert.fingerprint, c->cert.shown.fingerprint, NODE_FINGERPRINT_LEN) == 0);
}

/* One after the other: the others know the one that is told and the one that was issued last, and no third. */
void cluster_cert_tick(struct cluster *c, uint64_t now_ms)
{
    if (!cluster_ready(c) || now_ms < c->cert.renew_ms || !is_due(c) || !is_told(c) ||
        cluster_file_is_pending(c, own_key_name))
        return;
    c->cert.renew_ms = now_ms + RENEW_AGAIN_MS;
    err_t err = request(c);
    if (err != E_OK)
        failed(c, err);
}

/* ---- what comes ---- */

void cluster_cert_ask_take(struct cluster *c, const struct peer *from, struct bytes csr)
{
    if (!cluster_leads(c) || !cluster_ready(c) || ks_state_node(&c->state, from->id) == NULL)
        return;                      /* it asks again, whoever leads then */
    IGNORE(issue(c, csr, from->id)); /* the same */
}

void cluster_cert_take(struct cluster *c, const struct peer *from, struct bytes der)
{
    struct cert *cert = NULL;
    if (c->cert.next_key == NULL || from->raft_id != raft_node_leader(c->node))
        return; /* nothing was asked */
    err_t err = cert_open(der, &cert);
    if (err == E_OK)
        finish(c, cert);
    else
        failed(c, err);
    cert_free(cert);
}

void cluster_cert_due_take(struct cluster *c)
{
    c->cert.asked = true;
    c->cert.renew_ms = 0;
}

err_t cluster_cert_renew(struct cluster *c, const uint8_t *id)
{
    if (!cluster_ready(c) || c->transport == NULL)
        return E_STATE;
    if (id == NULL || memcmp(id, c->node_id, NODE_ID_LEN) == 0) {
        cluster_cert_due_take(c);
        return E_OK;
    }
    if (ks_state_node(&c->state, id) == NULL)
        return E_NOT_FOUND;
    return raft_transport_send(c->transport, id, MSG_CERT_DUE, (struct bytes){0});
}

static void on_told(void *context, const struct apply_result *result)
{
    struct cluster *c = context;
    (void)result; /* looked at again */
    c->cert.proposed = false;
}

/* The certificate in its row is the one that it shows. */
void cluster_cert_keep(struct cluster *c)
{
    if (!cluster_ready(c) || c->cert.proposed || is_told(c) || ks_state_node(&c->state, c->node_id) == NULL)
        return;
    struct command command = {.type = CMD_NODE_CERT, .time_ms = cluster_now_ms(c)};
    memcpy(command.u.node_cert.id, c->node_id, NODE_ID_LEN);
    command.u.node_cert.cert = c->cert.shown;
    c->cert.proposed = cluster_propose(c, &command, on_told, c) == E_OK;
}

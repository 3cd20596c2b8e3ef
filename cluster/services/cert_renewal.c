#include "cluster/services/cert_renewal.h"

#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/ignore.h"
#include "base/text/hex.h"
#include "cluster/certs/own_key.h"
#include "cluster/node/node.h"
#include "cluster/services/authority.h"
#include "cluster/services/services.h"

enum { RENEW_AGAIN_MS = 5000 }; /* after a request that nothing came of */

/* ---- asking ---- */

static void failed(struct cluster *c, err_t err)
{
    event(CERT_RENEW_FAILED, err_text(err));
    cert_key_free(c->services->cert.next_key);
    c->services->cert.next_key = NULL;
}

static void on_renewal_saved(struct cluster *c, err_t err)
{
    if (node_is_shutting_down(c))
        return;
    if (err == E_OK)
        err = own_cert_reload(c);
    if (err != E_OK) {
        c->services->cert.asked = true;
        failed(c, err);
    }
}

static void finish(struct cluster *c, const struct cert *cert)
{
    err_t err = own_cert_replace(c, cert, c->services->cert.next_key, on_renewal_saved);
    if (err != E_OK) {
        failed(c, err);
        return;
    }
    cert_key_free(c->services->cert.next_key);
    c->services->cert.next_key = NULL;
    c->services->cert.asked = false;
}

static err_t make_request(struct cluster *c, uint8_t csr[CERT_DER_MAX], size_t *len)
{
    struct cert_name name;
    memcpy(name.cluster_id, c->state.cluster.cluster_id, CLUSTER_ID_LEN);
    memcpy(name.node_id, c->node_id, NODE_ID_LEN);
    cert_key_free(c->services->cert.next_key);
    c->services->cert.next_key = NULL;
    err_t err = cert_key_make(&c->services->cert.next_key);
    return err == E_OK ? cert_request_make(c->services->cert.next_key, &name, csr, len) : err;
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
    if (node_is_self(c, i->id)) {
        if (c->services->cert.next_key != NULL)
            finish(c, i->cert);
    } else if (raft_transport_send(c->transport, i->id, MSG_CERT, cert_der(i->cert)) == E_OK) {
        event(CERT_ISSUED, cert_serial(i->cert, serial), hex_text(node, i->id, NODE_ID_LEN));
    }
}

static void on_issued(void *context, const struct apply_result *result)
{
    struct issued *i = context;
    if (result->err == E_OK && !node_is_shutting_down(i->c))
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
    err_t err = authority_issue(c, csr, id, &ca, &i->cert);
    cert_free(ca);
    if (err == E_OK)
        err = authority_record_issued(c, id, i->cert, on_issued, i);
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
    if (node_is_leader(c))
        return issue(c, (struct bytes){csr, len}, c->node_id);
    const struct peer *leader = peers_leader(c);
    return leader != NULL && leader->connected
               ? raft_transport_send(c->transport, leader->id, MSG_CERT_REQUEST, (struct bytes){csr, len})
               : E_NO_QUORUM;
}

static bool is_due(const struct cluster *c)
{
    uint64_t now_s = timekeeper_cert_time_s(c), end = c->services->cert.shown.not_after_s;
    uint64_t from = c->services->cert.shown.not_before_s + CERT_BACKDATE_S;
    /* The first release kept its key in clear. Another key, and not the same one sealed: copies of that may be about. */
    bool other_form = end != 0 && c->services->cert.key_plain != own_cert_needs_plain_key(c);
    /* Left by a wrong clock or an expired CA. Below this level the leader would only issue the same dates again. */
    bool misdated =
        c->state.level >= CALENDAR_LEVEL && (now_s >= end || now_s < c->services->cert.shown.not_before_s);
    return c->services->cert.asked || c->services->ca_rotation.reissue || other_form || misdated ||
           (end > from && now_s >= from + (end - from) / 3 * 2);
}

static bool is_told(const struct cluster *c)
{
    const struct node_record *row = node_own_row(c);
    return c->services->cert.shown.not_after_s == 0 ||
           (row != NULL &&
            memcmp(row->cert.fingerprint, c->services->cert.shown.fingerprint, NODE_FINGERPRINT_LEN) == 0);
}

/* One after the other: the others know the one that is told and the one that was issued last, and no third. */
void cert_renewal_tick(struct cluster *c, uint64_t now_ms)
{
    if (!cluster_ready(c) || now_ms < c->services->cert.renew_ms || !is_due(c) || !is_told(c) ||
        files_is_pending(c, OWN_KEY_FILE))
        return;
    c->services->cert.renew_ms = now_ms + RENEW_AGAIN_MS;
    err_t err = request(c);
    if (err != E_OK)
        failed(c, err);
}

/* ---- what comes ---- */

void cert_renewal_on_request(struct cluster *c, const struct peer *from, struct bytes csr)
{
    if (!node_is_leader(c) || !cluster_ready(c) || ks_state_node(&c->state, from->id) == NULL)
        return;                      /* it asks again, whoever leads then */
    IGNORE(issue(c, csr, from->id)); /* the same */
}

void cert_renewal_on_certificate(struct cluster *c, const struct peer *from, struct bytes der)
{
    struct cert *cert = NULL;
    if (c->services->cert.next_key == NULL || from->raft_id != raft_node_leader(c->raft))
        return; /* nothing was asked */
    err_t err = cert_open(der, &cert);
    if (err == E_OK)
        finish(c, cert);
    else
        failed(c, err);
    cert_free(cert);
}

void cert_renewal_start(struct cluster *c)
{
    c->services->cert.asked = true;
    c->services->cert.renew_ms = 0;
}

err_t cluster_cert_renew(struct cluster *c, const uint8_t *id)
{
    if (!cluster_ready(c) || c->transport == NULL)
        return E_STATE;
    if (id == NULL || node_is_self(c, id)) {
        cert_renewal_start(c);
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
    c->services->cert.proposed = false;
}

/* The certificate in its row is the one that it shows. */
void cert_renewal_step(struct cluster *c)
{
    if (!cluster_ready(c) || c->services->cert.proposed || is_told(c) || node_own_row(c) == NULL)
        return;
    struct command command = {.type = CMD_NODE_CERT, .time_ms = cluster_now_ms(c)};
    memcpy(command.u.node_cert.id, c->node_id, NODE_ID_LEN);
    command.u.node_cert.cert = c->services->cert.shown;
    c->services->cert.proposed = cluster_propose(c, &command, on_told, c) == E_OK;
}

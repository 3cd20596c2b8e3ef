#include "cluster/services/authority.h"

#include <string.h>

#include "cluster/node/node.h"
#include "cluster/state/ks_ca.h"

err_t authority_cert(const struct cluster *c, struct cert **out)
{
    return cert_open((struct bytes){c->state.ca.cert, c->state.ca.cert_len}, out);
}

err_t authority_key(const struct cluster *c, struct cert_key **out)
{
    uint8_t pkcs8[CERT_KEY_MAX];
    size_t len = 0;
    err_t err = ks_ca_open(&c->state, c->data_key, pkcs8, &len);
    if (err == E_OK)
        err = cert_key_open((struct bytes){pkcs8, len}, out);
    secret_wipe(pkcs8, sizeof(pkcs8));
    return err;
}

err_t authority_issue(struct cluster *c, struct bytes csr, const uint8_t node_id[NODE_ID_LEN],
                      struct cert **ca, struct cert **out)
{
    struct cert_name name;
    struct cert_key *key = NULL;
    memcpy(name.cluster_id, c->state.cluster.cluster_id, CLUSTER_ID_LEN);
    memcpy(name.node_id, node_id, NODE_ID_LEN);
    uint64_t life_s = c->options.cert_life_s != 0 ? c->options.cert_life_s : (uint64_t)CERT_NODE_DAYS * 86400;
    *ca = *out = NULL;
    err_t err = authority_key(c, &key);
    if (err == E_OK)
        err = authority_cert(c, ca);
    if (err == E_OK)
        err = cert_issue_for(key, *ca, csr, &name, c->options.rng, timekeeper_cert_time_s(c), life_s, out);
    cert_key_free(key);
    return err;
}

err_t authority_check_issuer(const struct cluster *c, const struct cert *cert)
{
    struct cert *ca = NULL;
    err_t err = authority_cert(c, &ca);
    if (err == E_OK)
        err = cert_verify(cert, ca, CERT_ANY_TIME);
    cert_free(ca);
    return err;
}

/* ---- which certificate is whose ----
 * The authority's key was known to each server that was ever of the cluster, so its signature alone proves little: a server that was
 * removed could make itself the certificate of one that lives. Since level 2 each certificate stands in the state before its
 * owner has it, and the others believe no other one. */

enum transport_belief authority_check_peer(void *cluster, const uint8_t id[NODE_ID_LEN],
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

err_t authority_record_issued(struct cluster *c, const uint8_t node_id[NODE_ID_LEN], const struct cert *cert,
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

/* cluster_admin.h - operator actions on the cluster. cluster/services implements them.
 *
 * A function with a cluster_done_fn behaves like cluster_propose, and shares its errors: it either returns an
 * error, or calls done later with the result. The comments list only the further errors. */
#ifndef CLUSTER_CLUSTER_ADMIN_H
#define CLUSTER_CLUSTER_ADMIN_H

#include "cluster/cluster_replication.h"
#include "cluster/join/join.h"

enum {
    JOIN_TOKEN_MINUTES = 60,
    ENROL_TOKEN_MINUTES = 24 * 60, /* Setting up a branch can take a day. */
    HANDOVER_LIMIT_MS = 5000,      /* cluster_transfer then ends with E_TIMEOUT. */
    LEAD_HOLD_MS = 600000,         /* how long a leader that an operator chose keeps its role */
};

/* Creates a one-time join token, which is valid once done reports success. The caller wipes out.
 * E_STATE: the cluster has no CA. */
err_t cluster_token_make(struct cluster *cluster, enum join_role role, char out[JOIN_TOKEN_TEXT_MAX],
                         cluster_done_fn done, void *context);
/* Creates a one-time enrolment token, with which the member at that address fetches its pre-shared key and
 * group.
 *   E_UNKNOWN_GROUP    There is no such group.
 *   E_NOT_AUTHORIZED   The member list lacks the address, or it is a removed branch and readmit is false.
 *   E_EXISTS           The address has a configured key.
 *   E_STATE            This server has no join port. */
err_t cluster_enrol_token(struct cluster *cluster, const char *group, const struct addr *member, bool readmit,
                          char out[ENROL_TOKEN_TEXT_MAX], cluster_done_fn done, void *context);
/* Deletes the member's key and token, so that it cannot register again. E_NOT_FOUND. */
err_t cluster_enrol_revoke(struct cluster *cluster, const struct addr *member, cluster_done_fn done,
                           void *context);

/* Removes a server permanently. Concurrent removals are checked and carried out one after the other.
 *   E_NOT_FOUND   There is no such server.
 *   E_STATE       The server is the primary or the leader.
 *   E_NO_QUORUM   No majority of the remaining voters answers.
 *   E_MISSING     No remaining server that answers can become primary.
 *   E_AGAIN       Too many removals are pending.
 *   E_TIMEOUT     The outcome is unknown. */
err_t cluster_node_remove(struct cluster *cluster, const uint8_t id[NODE_ID_LEN], cluster_done_fn done,
                          void *context);
/* Stops a rolled-back or removed server (on_fatal, E_STALE). The next process sets the old data aside and
 * joins at that endpoint under a new node ID. E_STATE: the server is neither rolled back nor removed. */
err_t cluster_rejoin(struct cluster *cluster, const struct endpoint *at, const char *token);
/* Reads what cluster_rejoin saved. The caller wipes the token. E_NOT_FOUND, E_CORRUPT. */
err_t cluster_rejoin_load(const char *data_dir, struct endpoint *at, char token[JOIN_TOKEN_TEXT_MAX]);

/* Transfers Raft leadership to that server, or to the primary if id is NULL. For LEAD_HOLD_MS, leadership
 * then does not follow the primary. E_NOT_FOUND, E_TIMEOUT. E_STATE: the server cannot lead, this one is
 * standalone, or another transfer is pending. */
err_t cluster_transfer(struct cluster *cluster, const uint8_t *id, cluster_done_fn done, void *context);
/* Replaces the primary with the healthy server of the highest priority. The role does not return
 * automatically. E_STATE: there is no such server, or a step-down is pending. E_TIMEOUT: no candidate
 * answered. E_STALE: another election was committed first. */
err_t cluster_step_down(struct cluster *cluster, cluster_done_fn done, void *context);
/* Overrides the server's configured priority; 0 restores it. This causes no election. E_NOT_FOUND. */
err_t cluster_priority(struct cluster *cluster, const uint8_t id[NODE_ID_LEN], uint8_t priority,
                       cluster_done_fn done, void *context);
/* Makes all servers compare their state hashes now. */
err_t cluster_compare_states(struct cluster *cluster, cluster_done_fn done, void *context);

/* Makes that server, or this one if id is NULL, renew its certificate as soon as it has a leader.
 * E_NOT_FOUND. E_AGAIN: it is not connected. E_STATE: this server is not ready, or is standalone. */
err_t cluster_cert_renew(struct cluster *cluster, const uint8_t *id);
/* Starts replacing the CA key. E_EXISTS: a rotation is in progress. */
err_t cluster_ca_rotate(struct cluster *cluster, cluster_done_fn done, void *context);

struct web_certificate {
    char cert[2 * CERT_PEM_MAX]; /* PEM, followed by the CA's certificate */
    char key[CERT_KEY_MAX * 2];
};

/* Returns a certificate for the REST API with names such as "DNS:ks1.example.net,IP:10.1.2.3". The cluster CA
 * issues one unless the saved one is still suitable. This blocks for milliseconds. The caller wipes the key.
 * E_AGAIN: there is no CA yet. */
err_t cluster_web_certificate(struct cluster *cluster, const char *names, struct web_certificate *out);

/* Backs up the applied state, encrypted with the key in key_file (log/backup_file.h), and logs the outcome.
 * done runs even if the cluster is stopping, and frees the file. E_STATE: see cluster_backup_refusal.
 * E_AGAIN: a backup or a snapshot is being written. E_MISSING: key_file is the empty string. */
typedef void (*cluster_backup_fn)(void *context, err_t err, uint64_t index, uint8_t *file, size_t len);
err_t cluster_backup(struct cluster *cluster, const char *key_file, cluster_backup_fn done, void *context);
/* Returns why this server's state is unfit for a backup, as static text, or NULL if it is fit. */
const char *cluster_backup_refusal(const struct cluster *cluster);
uint64_t cluster_backup_age_ms(const struct cluster *cluster); /* of the state in the latest backup */

#endif

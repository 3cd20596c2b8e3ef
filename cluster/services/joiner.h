/* joiner.h - the new server's side of a join (cluster/join/join.h). The caller does the network I/O.
 *
 * After cluster_open has returned E_NO_CLUSTER, the caller sends the request to the join port of any server
 * of the cluster and passes the reply to joiner_receive. That stores the certificate in the data directory,
 * and the next cluster_open succeeds. A crash in between is harmless: the certificate is written last, and
 * the next attempt with the same token repeats the saved request. */
#ifndef CLUSTER_SERVICES_JOINER_H
#define CLUSTER_SERVICES_JOINER_H

#include "cluster/cluster.h"
#include "cluster/join/join.h"

enum { JOIN_TIMEOUT_MS = 10000, JOIN_PAUSE_MS = 1000, JOIN_REPLY_COUNT_MAX = 8 };

struct joiner {
    uint8_t request[JOIN_REQUEST_MAX];
    size_t request_len;
    unsigned reply_count;
    uint8_t node_id[NODE_ID_LEN];
    struct join_token token;
    struct cert_key *key;
};

/* If reserved is true, the request uses the stored key, whose node ID a symmetric bootstrap has reserved. The
 * caller closes the joiner even after an error. join_why explains the errors of these functions. */
err_t joiner_init(struct joiner *joiner, const struct cluster_options *options, const char *token,
                  bool reserved);
err_t joiner_receive(struct joiner *joiner, const struct cluster_options *options, struct bytes reply);
/* True if the cluster is electing a leader, and the caller should wait JOIN_PAUSE_MS and repeat the request.
 * It must be the same request, because the cluster may have consumed the token for it. */
bool joiner_should_retry(const struct joiner *joiner, err_t err);
void joiner_close(struct joiner *joiner); /* accepts a zeroed struct */

#endif

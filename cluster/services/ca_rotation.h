/* authority.h - this server's part in creating, renewing and replacing the cluster CA (cluster_ca.c). */
#ifndef CLUSTER_NODE_AUTHORITY_H
#define CLUSTER_NODE_AUTHORITY_H

#include "cluster/cluster.h"

struct authority_state {
    uint32_t saved_step, saving_step; /* the rollover step that the file of trusted CAs reflects */
    bool proposed;
    bool reissue; /* this server's certificate is from the previous CA */
    uint64_t check_ms;
    struct node_cert validity; /* of the CA at validity_step; a cache */
    uint32_t validity_step;
};

extern const char cluster_ca_file[];

err_t cluster_make_authority(struct cluster *c, struct command *command) MUST_USE;
err_t cluster_ca_cert(const struct cluster *c, struct cert **out) MUST_USE;
err_t cluster_ca_key(const struct cluster *c, struct cert_key **out) MUST_USE;
void cluster_ca_keep(struct cluster *c);
void cluster_ca_log(const struct cluster *c, const struct command *applied);

#endif

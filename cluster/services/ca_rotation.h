/* ca_rotation.h - drives the life cycle of the cluster CA; cluster/state/ks_ca.c holds the replicated part. */
#ifndef CLUSTER_SERVICES_CA_ROTATION_H
#define CLUSTER_SERVICES_CA_ROTATION_H

#include "cluster/cluster.h"

struct ca_rotation {
    uint32_t saved_step, saving_step; /* the rollover step that the file of trusted CAs reflects */
    bool proposed;
    bool reissue; /* this server's certificate is from the previous CA */
    uint64_t check_ms;
    struct node_cert validity; /* of the CA at validity_step; a cache */
    uint32_t validity_step;
};

err_t ca_rotation_create_first(struct cluster *c, struct command *command) MUST_USE;
void ca_rotation_step(struct cluster *c);
void ca_rotation_log(const struct cluster *c, const struct command *applied);

#endif

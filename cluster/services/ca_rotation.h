/* ca_rotation.h - creates and renews the cluster CA, and replaces its key. In each phase of a rotation
 * (state/ks_ca.h), every server saves the trusted CAs, renews its certificate if necessary, and commits
 * CMD_CA_CONFIRM. The state's rollover.step counts the changes of the CA or the phase. */
#ifndef CLUSTER_SERVICES_CA_ROTATION_H
#define CLUSTER_SERVICES_CA_ROTATION_H

#include "cluster/cluster.h"

struct ca_rotation {
    uint32_t saved_step, saving_step; /* rollover.step of the CA file on disk, and of the pending write */
    bool proposed;                    /* A command is pending. If it fails, the next check repeats it. */
    bool needs_reissue;               /* This server's certificate is from the previous CA. */
    uint64_t check_due_ms;
    struct node_cert validity; /* the CA's validity period, cached at rollover step validity_step */
    uint32_t validity_step;
};

err_t ca_rotation_make_ca(struct cluster *c, bool same_key, struct ca_record *out);
void ca_rotation_step(struct cluster *c); /* does this server's part of a phase, or renews an aging CA */
void ca_rotation_log(const struct cluster *c, const struct command *applied);

#endif

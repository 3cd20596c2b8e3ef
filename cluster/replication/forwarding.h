/* forwarding.h - sends a follower's commands to the leader, each in a MSG_FORWARD with a u64 request number.
 *
 * A server's numbers increase, even across restarts, and it sends its commands in order. The replicated state
 * records each server's last applied number and ignores any that is not higher. A retransmitted command is
 * therefore applied at most once, and a command that a later one has overtaken is never applied. */
#ifndef CLUSTER_REPLICATION_FORWARDING_H
#define CLUSTER_REPLICATION_FORWARDING_H

#include "cluster/node/pending.h"

/* The arguments and errors are those of cluster_propose. */
err_t forwarding_submit(struct cluster *c, const struct command *command, cluster_done_fn done,
                        void *context);
/* Restarts the command's timer, and sends it again if the leader is a connected peer. */
void forwarding_retransmit(struct cluster *c, struct forward *forward, uint64_t now_ms);
void forwarding_on_new_leader(struct cluster *c); /* makes the retransmission due (driver/forwarded.h) */
/* Ends the command with that number, and any that it has overtaken. */
void forwarding_on_applied(struct cluster *c, uint64_t request, const struct apply_result *result);
/* Ends the commands that have timed out, or whose numbers an installed snapshot covers. */
void forwarding_expire(struct cluster *c, uint64_t now_ms);

#endif

/* cluster_refusal.h - a member's notice that it refuses a key server because a restore or recovery has replaced
 * that server's cluster (lineage.h). It is a private status Notify without data, under the IKE SA of the
 * refused registration. The server cannot verify the claim, so it affects only that member's health. */
#ifndef PROTO_GROUP_CLUSTER_REFUSAL_H
#define PROTO_GROUP_CLUSTER_REFUSAL_H

/* They follow the private types in proto/wire/numbers.h and ike2_numbers.h. */
enum { NOTIFY_CLUSTER_REFUSED = 33620, IKE2_N_CLUSTER_REFUSED = 49623 };

#endif

/* router_config.h - prints the IOS configuration of a group member. The syntax follows vendor documentation and
 * has not been tested on a router. */
#ifndef IOS_ROUTER_CONFIG_H
#define IOS_ROUTER_CONFIG_H

#include <stdio.h>

#include "proto/group/policy.h"
#include "proto/ike/ike_policy.h"

enum {
    IOS_SERVER_MAX = 8, /* Key servers of a group on IOS. */
    IOS_REASON_MAX = 512,
};

extern const char ios_default_proposal[];

struct ios_router {
    struct addr servers[IOS_SERVER_MAX];
    size_t server_count;
    bool signs_with_ecdsa;
    struct ike_suite ike;
    struct addr address;
    const char *interface;
    bool fail_close;
};

/* policy defines one group in ksd.conf syntax. Returns false, with the reason and without output, if a router
 * cannot join it. */
bool ios_router_config(FILE *out, const char *policy, const struct ios_router *router,
                       char reason[IOS_REASON_MAX]);

/* The deny entries of a policy that exempt traffic from a later permit. */
struct ios_local_acl {
    struct selector denies[POLICY_SELECTOR_MAX];
    size_t count;
    struct {
        size_t permit, deny;
    } conflict;
};

/* A router matches its local ACL first. Returns false, with conflict set, if that would exempt protected traffic. */
bool ios_local_acl_build(struct ios_local_acl *out, const struct selector *entries, size_t count);
void ios_local_acl_put(FILE *out, const struct ios_local_acl *acl, const char *group);
void ios_put_isakmp_policy(FILE *out, const struct ike_suite *suite, bool pre_shared);

#endif

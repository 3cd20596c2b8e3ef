/* record_path_check.h - an operator's check of the paths between two branches (cluster/paths/path_check.h). It holds
 * all of its evidence, so later reports and policy changes do not alter the result. Enum values are stored. */
#ifndef STORAGE_RECORD_PATH_CHECK_H
#define STORAGE_RECORD_PATH_CHECK_H

#include "storage/record.h"

enum { PATH_CHECK_MAX = 30 }; /* checks that are kept */

/* Why a branch cannot take part in probes. */
enum check_obstacle {
    CHECK_READY,
    CHECK_NO_REPORT, /* as with a third-party router */
    CHECK_OLD_AGENT,
    CHECK_NO_ADDRESS,
};

/* How much of the traffic in one direction the ACL encrypts. */
enum check_acl { CHECK_ACL_UNKNOWN, CHECK_ACL_NONE, CHECK_ACL_PART, CHECK_ACL_ALL };

struct check_router {
    struct identity identity;
    struct path_check_result result; /* zero until it has reported its burst */
};

struct check_end {
    struct identity branch;
    struct prefix hosts;       /* the named host, or else the branch's LAN; family 0: unknown */
    struct site_address probe; /* the destination of the other end's probes */
    enum check_obstacle obstacle;
    enum check_acl acl;  /* towards the other end */
    size_t router_count; /* 0 at both ends if no probes are sent */
    struct check_router routers[SITE_ROUTER_MAX];
};

struct path_check {
    uint64_t id;       /* These three are assigned when the command is applied. */
    uint16_t probe_id; /* identifies the check to agents */
    uint64_t started_ms;
    uint32_t group_id;
    enum group_mode mode;
    struct check_end ends[2];
};

void path_check_encode(struct writer *w, const struct path_check *r);
err_t path_check_decode(struct path_check *out, struct bytes row);

#endif

/* denial.h - the reasons for refusing a registration: access (cluster/access/access.h) or capacity. */
#ifndef CLUSTER_STATE_DENIAL_H
#define CLUSTER_STATE_DENIAL_H

#include <stdbool.h>

#include "base/err.h"

enum denial {
    DENIAL_NONE,
#define DENIAL(id, ...) DENIAL_##id,
#include "cluster/state/denial.def"
#undef DENIAL
};

struct denial_info {
    err_t err;
    bool is_credential;
    const char *trace, *text;
};
const struct denial_info *denial_info(enum denial denial); /* DENIAL_NONE has E_OK and empty texts. */

/* Why cluster/apply/capacity.h refuses a registration, and the error with which the command is rejected. */
enum capacity_refusal {
    CAPACITY_AVAILABLE,
    CAPACITY_GROUP_FULL,        /* E_FULL: the group has reached its member limit. */
    CAPACITY_BARS_FULL,         /* E_FULL: no row could be reserved for barring the member. */
    CAPACITY_CREDENTIAL_IN_USE, /* E_LIMIT: the remaining slots are reserved for other credentials. */
    CAPACITY_TOO_MANY_IDS,      /* E_RANGE: the member requests more sender IDs than it can get. */
    CAPACITY_NO_FREE_IDS,       /* E_FULL: too few sender IDs are free. */
    CAPACITY_IDS_RESERVED,      /* E_AGAIN: the member is new, and a group reset needs the free IDs. */
    CAPACITY_TOO_FREQUENT,      /* E_AGAIN: the member has used its share of IDs since the last reset. */
};

#endif

/* denial.h - the result of the access decision (access.h). */
#ifndef CLUSTER_ACCESS_DENIAL_H
#define CLUSTER_ACCESS_DENIAL_H

#include <stdbool.h>

#include "base/err.h"

enum denial {
    DENIAL_NONE,
#define DENIAL(id, ...) DENIAL_##id,
#include "cluster/access/denial.def"
#undef DENIAL
};

struct denial_info {
    err_t err;
    bool is_credential;
    const char *trace, *text;
};
const struct denial_info *denial_info(enum denial denial); /* DENIAL_NONE has E_OK and empty texts. */

#endif

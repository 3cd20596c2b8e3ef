/* view_coverage.h - what a policy change does to traffic: the "coverage" object of the API. Pure. */
#ifndef API_VIEW_VIEW_COVERAGE_H
#define API_VIEW_VIEW_COVERAGE_H

#include <jansson.h>

#include "cluster/policy/policy.h"

/* Each bound applies to one kind of list (stops, starts or one_way), over all groups together. */
enum {
    COVERAGE_COMPARISON_MAX = 400000,
    COVERAGE_SELECTOR_MAX = 1024, /* regions and exceptions; the first region of a list is always shown */
};

/* NULL: out of memory, as below. */
json_t *view_coverage(const struct policy *before, const struct policy *after);
/* Appends a warning for each group that loses protection to the array, which it consumes. */
json_t *view_coverage_warnings(json_t *list, const json_t *coverage);
/* Likewise, appends sentences that describe the loss of one entry of "groups". */
json_t *view_coverage_losses(json_t *list, const json_t *group);

#endif

/* coverage_log.h - records a loss of protection after a policy change. coverage is a result of view_coverage. */
#ifndef SERVER_GROUP_COVERAGE_LOG_H
#define SERVER_GROUP_COVERAGE_LOG_H

#include "server/core/context.h"

void coverage_log(uint64_t revision, const json_t *coverage);
/* These write to the audit log, for a change that no API request made. */
void coverage_audit(struct core *core, const char *origin, const char *what, const json_t *coverage);
void coverage_log_and_audit(struct core *core, uint64_t revision, const char *origin, const json_t *coverage);

#endif

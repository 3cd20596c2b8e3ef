/* branch_enrol.h - obtains enrolment commands, for one branch or for all branches of an import. */
#ifndef TOOLS_KSCTL_BRANCH_ENROL_H
#define TOOLS_KSCTL_BRANCH_ENROL_H

#include "tools/ksctl/ksctl.h"

/* Creates a token, and explains a refusal. The caller releases *out, whose "command" is set on success. */
enum exit_code branch_enrol_request(struct ksctl *k, const char *group, const char *address, json_t **out);

#endif

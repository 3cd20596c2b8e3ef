/* roles.h - the two kinds of configuration that can be imported. */
#ifndef IOS_ROLES_H
#define IOS_ROLES_H

#include <string.h>

#include "tools/ios/report.h"

/* Writes policy.conf and node.conf from the configurations of redundant key servers. */
void ios_key_server_import(struct ios_report *report);
/* Writes GROUP/gm-agent.conf for each group of one member. */
void ios_member_import(struct ios_report *report, const struct ios_config *config);

static inline bool ios_is_selected(const struct ios_report *report, const struct ios_statement *group)
{
    return report->request->group == NULL || strcmp(report->request->group, group->arg[0]) == 0;
}

#endif

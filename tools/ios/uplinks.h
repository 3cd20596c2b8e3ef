/* uplinks.h - finds the crypto map entry and the interfaces through which a member router uses a group. */
#ifndef IOS_UPLINKS_H
#define IOS_UPLINKS_H

#include "gm-agent/config/config.h"
#include "tools/ios/report.h"

struct ios_uplinks {
    const struct ios_statement *map;
    const struct ios_statement *interfaces[GM_XFRM_WAN_MAX];
    size_t count;
};

/* Reports an error and returns false if no interface uses the group. */
bool ios_uplinks_find(struct ios_report *report, const struct ios_statement *group, struct ios_uplinks *out);
/* Finds and keeps the static address or the VRF of an interface. name has two words, of which the second may be "". */
const struct ios_statement *ios_interface_take(struct ios_report *report, const struct ios_statement *root,
                                               const char *const *name, enum ios_kind kind);
/* After all groups, reports the remaining entries of their crypto maps and settings of their interfaces. */
void ios_uplinks_report_rest(struct ios_report *report, const struct ios_config *config);

#endif

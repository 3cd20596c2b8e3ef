/* traffic.h - converts the "sa ipsec" blocks of a group into its "tek" and "policy" settings. */
#ifndef IOS_TRAFFIC_H
#define IOS_TRAFFIC_H

#include "tools/ios/report.h"

/* Returns true if the transform requires the group's "legacy" setting. */
bool ios_traffic_put(FILE *out, struct ios_report *report, const struct ios_statement *server);
/* Reads "lifetime seconds|days N". A lifetime below the minimum of ksd is raised. */
uint32_t ios_lifetime_s(struct ios_report *report, const struct ios_statement *lifetime, uint32_t default_s);

#endif

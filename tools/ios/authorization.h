/* authorization.h - converts a key server's authorization list into the "members" setting. */
#ifndef IOS_AUTHORIZATION_H
#define IOS_AUTHORIZATION_H

#include "tools/ios/report.h"

/* The addresses that the imported groups admit. */
struct ios_admitted {
    bool any;
    struct prefix *prefixes; /* The caller frees it. */
    size_t count;
};

/* Writes the setting, if the "server local" block restricts members, and extends *admitted. */
void ios_authorization_put(FILE *out, struct ios_report *report, const struct ios_statement *server,
                           struct ios_admitted *admitted);
bool ios_admits_part_of(const struct ios_admitted *admitted, const struct prefix *peer);

#endif

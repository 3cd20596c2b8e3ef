/* problem_subject.h - identifies and names the subject of a problem. */
#ifndef API_HEALTH_PROBLEM_SUBJECT_H
#define API_HEALTH_PROBLEM_SUBJECT_H

#include "api/health/health.h"

enum { PROBLEM_NAME_MAX = 224, PROBLEM_SITE_MAX = 49 }; /* bytes with NUL */

/* Returns a hash that stays the same from one report to the next. A router or a path has one verdict, and keeps its
 * key when the cause changes. Any other subject has a key for each cause. */
uint64_t problem_subject_key(const uint64_t seed[2], const char *group, const struct health_subject *subject,
                             enum health_cause cause);
/* Writes a name such as "Branch 10.1.15.2 (Leeds) in group G1". */
void problem_subject_name(const char *group, const struct health_subject *subject, enum health_cause cause,
                          char out[PROBLEM_NAME_MAX]);
/* Names one end of a path by its first router. Returns out. */
const char *problem_subject_site(const struct path_site *site, char out[PROBLEM_SITE_MAX]);

#endif

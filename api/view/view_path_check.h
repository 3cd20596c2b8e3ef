/* view_path_check.h - the verdict of a path check, as the API shows it. */
#ifndef API_VIEW_VIEW_PATH_CHECK_H
#define API_VIEW_VIEW_PATH_CHECK_H

#include <jansson.h>

#include "storage/record_path_check.h"

/* now_ms is cluster time. Returns NULL if there is no memory. */
json_t *view_path_check(const struct path_check *check, const char *group, uint64_t now_ms);

#endif

/* key_files.h - for ksd -t and reloads: keys and tokens in files that only a start, a backup or a join would read otherwise. */
#ifndef SERVER_KEY_FILES_H
#define SERVER_KEY_FILES_H

#include "server/config/config.h"

/* Checks the files that can be read. A cause is put in error's message or, if error is NULL, printed on stderr. */
bool key_files_good(const struct ksd_config *config, struct conf_error *error);

#endif

/* data_owner.h - whose the files of the data directory are. After a copy or a restore by root they may be root's, and ksd is not. */
#ifndef SERVER_DATA_OWNER_H
#define SERVER_DATA_OWNER_H

#include <stdbool.h>

#include "base/err.h"

/* All that lies in the directory belongs from now on to whom the directory belongs to. */
err_t data_owner_give(const char *dir);
/* Why ksd may not work in that directory: the first file there, or the directory, that is closed to it, as an event. false: none is. */
bool data_owner_tell_denied(const char *dir);

#endif

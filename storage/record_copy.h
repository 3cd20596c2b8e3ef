/* record_copy.h - copies of a group that skip the unused part of its member list. The whole array takes
 * 300 kB, which the kernel allocates only where it is written. */
#ifndef STORAGE_RECORD_COPY_H
#define STORAGE_RECORD_COPY_H

#include "storage/record.h"

void group_config_copy(struct group_config *to, const struct group_config *from);
void group_record_copy(struct group_record *to, const struct group_record *from);

#endif

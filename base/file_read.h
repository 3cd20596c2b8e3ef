/* file_read.h - the octets of an open file, from where it stands to its end or until there is no more room.
 */
#ifndef BASE_FILE_READ_H
#define BASE_FILE_READ_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* *len: how many there were, also after an error. E_IO, with errno. */
err_t file_read(int fd, uint8_t *out, size_t cap, size_t *len);

#endif

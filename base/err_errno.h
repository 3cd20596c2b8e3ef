/* err_errno.h - what the system says went wrong, as one of our errors. */
#ifndef BASE_ERR_ERRNO_H
#define BASE_ERR_ERRNO_H

#include "base/err.h"

/* Of something that failed: never E_OK. What has no better name is E_IO. */
err_t err_of_errno(int number);
/* Of a file that was to be written: without a directory for it, E_IO, as nothing was looked for. */
err_t err_of_write(int number);

#endif

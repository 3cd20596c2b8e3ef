#include "base/err_errno.h"

#include <errno.h>

err_t err_of_errno(int number)
{
    switch (number) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
        return E_FULL;
    case EACCES:
    case EPERM:
        return E_PERMISSION;
    case EROFS:
        return E_READ_ONLY;
    case ENOENT:
    case ENODEV:
    case ESRCH:
    case ENXIO:
        return E_NOT_FOUND;
    case EEXIST:
        return E_EXISTS;
    case ENOMEM:
    case ENOBUFS:
        return E_NO_MEMORY;
    case EOPNOTSUPP:
    case EPROTONOSUPPORT:
    case EAFNOSUPPORT:
    case ENOSYS:
        return E_UNSUPPORTED;
    case EBUSY:
        return E_AGAIN;
    case EAGAIN:
        return E_TIMEOUT;
    default:
        return E_IO;
    }
}

err_t err_of_write(int number)
{
    err_t err = err_of_errno(number);
    return err == E_NOT_FOUND ? E_IO : err;
}

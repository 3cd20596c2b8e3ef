#include "gm-agent/host/sysctl.h"

#include <fcntl.h>
#include <unistd.h>

char sysctl_get(const char *setting)
{
    char value = 0;
    int fd = open(setting, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    if (read(fd, &value, 1) != 1)
        value = 0;
    close(fd);
    return value;
}

bool sysctl_is_off(const char *setting)
{
    return sysctl_get(setting) == '0';
}

bool sysctl_is_on(const char *setting)
{
    const char value = sysctl_get(setting);
    return value != 0 && value != '0';
}

err_t sysctl_set(const char *setting, char digit)
{
    int fd = open(setting, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return access(setting, F_OK) != 0 ? E_NOT_FOUND : E_PERMISSION;
    err_t err = write(fd, &digit, 1) == 1 ? E_OK : E_IO;
    close(fd);
    return err;
}

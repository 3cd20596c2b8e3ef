#include "base/secret_path.h"

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <string.h>
#include <sys/stat.h>

#include "base/secret.h"

const char secret_path_hidden[] = "<not shown: expected a file name, but this may be the secret itself>";

/* A slash alone proves nothing, because Base64 contains slashes. */
const char *secret_path_text(const char *value)
{
    int saved_errno = errno;
    char first[PATH_MAX] = "";
    struct stat status;
    size_t len = strspn(value, "/");
    len += strcspn(value + len, "/");
    if (len < sizeof(first))
        memcpy(first, value, len);
    bool is_path = value[0] == '\0' || lstat(first, &status) == 0;
    secret_wipe(first, sizeof(first));
    errno = saved_errno;
    return is_path ? value : secret_path_hidden;
}

#include "tools/ksctl/input_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_read.h"
#include "base/secret.h"
#include "base/secret_path.h"

enum { FILE_MAX = 11 << 20 };

void input_file_close(struct input_file *file)
{
    if (file->text != NULL)
        secret_wipe(file->text, file->len);
    free(file->text);
    *file = (struct input_file){0};
}

static bool read_file(struct input_file *out, const char *path, const char *shown)
{
    struct stat st = {0};
    *out = (struct input_file){0};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    const char *why = NULL;
    if (fd < 0 || fstat(fd, &st) != 0)
        why = strerror(errno);
    else if (!S_ISREG(st.st_mode))
        why = "is not a regular file";
    else if (st.st_size > FILE_MAX)
        why = "is larger than 11 MiB";
    else if ((out->text = malloc((size_t)st.st_size + 1)) == NULL)
        why = "out of memory";
    else if (file_read(fd, (uint8_t *)out->text, (size_t)st.st_size, &out->len) != E_OK)
        why = "cannot be read";
    if (fd >= 0)
        close(fd);
    if (why == NULL)
        return true;
    fprintf(stderr, "ksctl: %s: %s\n", shown, why);
    input_file_close(out);
    return false;
}

bool input_file_open(struct input_file *out, const char *path)
{
    return read_file(out, path, path);
}

bool input_file_open_secret(struct input_file *out, const char *path)
{
    return read_file(out, path, secret_path_text(path));
}

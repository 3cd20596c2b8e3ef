#include "base/conf/saved_word.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/saved_text.h"
#include "base/secret.h"

enum { KIND_LEN = 16 }; /* octets that tell */

static err_t set(char *out, size_t size, struct bytes word)
{
    if (word.len == 0)
        return E_MISSING;
    if (word.len >= size)
        return E_LIMIT;
    memcpy(out, word.data, word.len);
    out[word.len] = '\0';
    return E_OK;
}

const char *saved_kind_of(int fd)
{
    uint8_t head[KIND_LEN];
    ssize_t got = pread(fd, head, sizeof(head), 0);
    return got > 0 ? saved_kind((struct bytes){head, (size_t)got}) : NULL;
}

err_t saved_word_read(int fd, char *out, size_t size)
{
    uint8_t file[SAVED_WORD_FILE_MAX], text[SAVED_WORD_FILE_MAX + SAVED_WORD_FILE_MAX / 2 + 1];
    size_t len = 0;
    err_t err = E_OK;
    out[0] = '\0';
    while (err == E_OK && len < sizeof(file) && memchr(file, '\n', len) == NULL) {
        ssize_t got = read(fd, file + len, sizeof(file) - len);
        if (got == 0)
            break;
        if (got > 0)
            len += (size_t)got;
        else if (errno != EINTR)
            err = E_IO;
    }
    if (err == E_OK && len == sizeof(file))
        err = E_LIMIT;
    if (err == E_OK && saved_text((struct bytes){file, len}, text, &len) != NULL)
        err = E_RANGE;
    if (err == E_OK)
        err = set(out, size, saved_word((struct bytes){text, len}));
    secret_wipe(file, sizeof(file));
    secret_wipe(text, sizeof(text));
    return err;
}

#include "gm-agent/daemon/status_client.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/err_errno.h"

static err_t copy_answer(int fd, FILE *out)
{
    char buffer[4096];
    for (;;) {
        ssize_t got = recv(fd, buffer, sizeof(buffer), 0);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return err_of_errno(errno);
        if (got == 0)
            return fflush(out) == 0 ? E_OK : E_IO;
        if (fwrite(buffer, 1, (size_t)got, out) != (size_t)got)
            return E_IO;
    }
}

bool status_answered(const char *path)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    memcpy(name.sun_path, path, strnlen(path, sizeof(name.sun_path) - 1));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool answered = fd >= 0 && connect(fd, (struct sockaddr *)&name, sizeof(name)) == 0;
    if (fd >= 0)
        close(fd);
    return answered;
}

static err_t status_ask(const char *path, const char *command, FILE *out)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    struct timeval timeout = {.tv_sec = STATUS_CLIENT_TIMEOUT_MS / 1000};
    if (strlen(path) >= sizeof(name.sun_path))
        return E_RANGE;
    memcpy(name.sun_path, path, strlen(path));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return E_IO;
    err_t err = E_OK;
    if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) != 0 ||
        connect(fd, (struct sockaddr *)&name, sizeof(name)) != 0 ||
        send(fd, command, strlen(command), MSG_NOSIGNAL) < 0 || send(fd, "\n", 1, MSG_NOSIGNAL) < 0)
        err = errno == ECONNREFUSED ? E_NOT_FOUND : err_of_errno(errno);
    if (err == E_OK)
        err = copy_answer(fd, out);
    close(fd);
    return err;
}

err_t status_fetch(const char *socket_path, const char *command, char **out)
{
    size_t len = 0;
    *out = NULL;
    FILE *stream = open_memstream(out, &len);
    if (stream == NULL)
        return E_NO_MEMORY;
    err_t err = status_ask(socket_path, command, stream);
    if (fclose(stream) != 0 && err == E_OK)
        err = E_NO_MEMORY;
    if (err != E_OK) {
        free(*out);
        *out = NULL;
    }
    return err;
}

char *status_query(const char *socket_path, const char *command)
{
    char *text;
    if (status_fetch(socket_path, command, &text) == E_OK && text[0] != '\0')
        return text;
    free(text);
    return NULL;
}

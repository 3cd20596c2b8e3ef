#include "gm-agent/host/socket_buffer.h"

#include <sys/socket.h>

void socket_buffer_set(int fd, int option, int bytes)
{
    const int forced = option == SO_SNDBUF ? SO_SNDBUFFORCE : SO_RCVBUFFORCE;
    if (setsockopt(fd, SOL_SOCKET, forced, &bytes, sizeof(bytes)) != 0)
        setsockopt(fd, SOL_SOCKET, option, &bytes, sizeof(bytes));
}

/* socket_buffer.h - socket buffer sizes, with or without the privilege to exceed the system's limits. */
#ifndef GM_AGENT_HOST_SOCKET_BUFFER_H
#define GM_AGENT_HOST_SOCKET_BUFFER_H

/* option is SO_SNDBUF or SO_RCVBUF. In a user namespace, net.core.wmem_max and rmem_max limit the size. */
void socket_buffer_set(int fd, int option, int bytes);

#endif

#include "api/http/http_peer.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pwd.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    END_TEXT_MAX = 40, /* "ADDRESS:PORT" as the kernel writes it */
    LINE_MAX_LEN = 512,
    UID_UNMAPPED = 65534, /* reported for every user outside our user namespace */
};

/* The address in words of four octets, each as a number of this machine. */
static void end_text(const struct sockaddr_storage *at, char out[END_TEXT_MAX])
{
    uint32_t words[4];
    size_t count = 0, len = 0;
    uint16_t port = 0;
    if (at->ss_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *)at;
        memcpy(words, &in->sin_addr, sizeof(words[0]));
        count = 1;
        port = ntohs(in->sin_port);
    } else if (at->ss_family == AF_INET6) {
        const struct sockaddr_in6 *in = (const struct sockaddr_in6 *)at;
        memcpy(words, &in->sin6_addr, sizeof(words));
        count = 4;
        port = ntohs(in->sin6_port);
    }
    for (size_t i = 0; i < count; i++)
        len += (size_t)snprintf(out + len, END_TEXT_MAX - len, "%08X", words[i]);
    snprintf(out + len, END_TEXT_MAX - len, ":%04X", port);
}

struct socket_owner {
    unsigned uid;
    unsigned long long inode;
};

/* Finds the client's end of the connection in the kernel's socket table. A socket that no process holds
 * any more has inode 0, and its uid reads as 0 whoever created it. */
static bool find_owner(const char *table, const char *peer, const char *self, struct socket_owner *out)
{
    char line[LINE_MAX_LEN], local[END_TEXT_MAX], remote[END_TEXT_MAX];
    unsigned state = 0;
    bool found = false;
    FILE *file = fopen(table, "re");
    while (file != NULL && !found && fgets(line, sizeof(line), file) != NULL)
        found = sscanf(line, "%*s %39s %39s %x %*s %*s %*s %u %*s %llu", local, remote, &state, &out->uid,
                       &out->inode) == 5 &&
                strcmp(local, peer) == 0 && strcmp(remote, self) == 0;
    if (file != NULL)
        fclose(file);
    return found && out->inode != 0 &&
           (state == TCP_ESTABLISHED || state == TCP_FIN_WAIT1 || state == TCP_FIN_WAIT2);
}

static bool user_at_port(int fd, unsigned *uid)
{
    struct sockaddr_storage peer = {0}, self = {0};
    socklen_t peer_len = sizeof(peer), self_len = sizeof(self);
    char peer_text[END_TEXT_MAX], self_text[END_TEXT_MAX];
    if (getpeername(fd, (struct sockaddr *)&peer, &peer_len) != 0 ||
        getsockname(fd, (struct sockaddr *)&self, &self_len) != 0)
        return false;
    end_text(&peer, peer_text);
    end_text(&self, self_text);
    const char *table = peer.ss_family == AF_INET6 ? "/proc/self/net/tcp6" : "/proc/self/net/tcp";
    /* The kernel does not read uid and inode atomically. The second lookup proves that the socket was open
     * throughout the first. */
    struct socket_owner first, second;
    if (!find_owner(table, peer_text, self_text, &first) ||
        !find_owner(table, peer_text, self_text, &second) || first.inode != second.inode ||
        first.uid != second.uid)
        return false;
    *uid = first.uid;
    /* After a reset, the same ports may belong to another user's connection. */
    return getpeername(fd, (struct sockaddr *)&peer, &peer_len) == 0;
}

static bool user_at_socket(int fd, unsigned *uid)
{
    struct ucred peer;
    socklen_t len = sizeof(peer);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) != 0)
        return false;
    *uid = peer.uid;
    return true;
}

/* The file alone: name services may ask the network, and take their time. */
static void name_user(unsigned uid, char name[PEER_NAME_MAX])
{
    char line[LINE_MAX_LEN];
    struct passwd user, *found = NULL;
    FILE *file = fopen("/etc/passwd", "re");
    snprintf(name, PEER_NAME_MAX, "uid %u", uid);
    while (file != NULL && fgetpwent_r(file, &user, line, sizeof(line), &found) == 0)
        if (user.pw_uid == uid && strlen(user.pw_name) < PEER_NAME_MAX) {
            memcpy(name, user.pw_name, strlen(user.pw_name) + 1);
            break;
        }
    if (file != NULL)
        fclose(file);
}

bool http_peer_is_ours(int fd, bool is_socket, char name[PEER_NAME_MAX])
{
    unsigned uid;
    name[0] = '\0';
    if (!(is_socket ? user_at_socket(fd, &uid) : user_at_port(fd, &uid)))
        return false;
    name_user(uid, name);
    return uid == 0 || (uid == geteuid() && uid != UID_UNMAPPED);
}

/* site_flow.h - a one-way UDP flow between the hosts of two sites of deploy/netlab.sh, for stream.c and esp_copy.c.
 * Its name has the form "1to2v6": the sending site, the receiving site and the IP version. */
#ifndef TESTS_VM_SITE_FLOW_H
#define TESTS_VM_SITE_FLOW_H

#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { EXIT_SETUP = 2, FLOW_NAME_LEN = 6, SITE_NETWORK_BASE = 12 };

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct site_flow {
    int from, to, family;
    union address destination;
};

static inline long now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Enters the namespace "q-NAME", with the site's number appended unless it is 0. */
static inline void enter_namespace(const char *name, int site)
{
    char path[64];
    snprintf(path, sizeof(path), "/run/netns/q-%s%.0d", name, site);
    int fd = open(path, O_RDONLY);
    if (fd < 0 || setns(fd, CLONE_NEWNET) != 0)
        err(EXIT_SETUP, "%s", path);
    close(fd);
}

/* Each flow has its own port, counted from base_port. Text after the name is ignored. */
static inline struct site_flow site_flow_parse(const char *name, int base_port)
{
    if (strlen(name) < FLOW_NAME_LEN || strncmp(name + 1, "to", 2) != 0 || name[4] != 'v')
        errx(EXIT_SETUP, "invalid flow %s", name);
    struct site_flow flow = {name[0] - '0', name[3] - '0', name[5] == '6' ? AF_INET6 : AF_INET, {.v6 = {0}}};
    char text[INET6_ADDRSTRLEN];
    flow.destination.any.sa_family = (sa_family_t)flow.family;
    flow.destination.v4.sin_port = htons((uint16_t)(base_port + 10 * flow.from + name[5] - '0'));
    if (flow.family == AF_INET6) {
        snprintf(text, sizeof(text), "fd00:%d::10", flow.to);
        inet_pton(AF_INET6, text, &flow.destination.v6.sin6_addr);
    } else {
        snprintf(text, sizeof(text), "192.168.%d.10", SITE_NETWORK_BASE + flow.to);
        inet_pton(AF_INET, text, &flow.destination.v4.sin_addr);
    }
    return flow;
}

static inline int site_flow_socket(const struct site_flow *flow, int site)
{
    enter_namespace("h", site);
    int fd = socket(flow->family, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    if (fd < 0)
        err(EXIT_SETUP, "socket");
    return fd;
}

static inline int site_flow_listen(const struct site_flow *flow)
{
    int fd = site_flow_socket(flow, flow->to);
    if (bind(fd, &flow->destination.any, sizeof(flow->destination)) != 0)
        err(EXIT_SETUP, "bind at site %d", flow->to);
    return fd;
}

#endif

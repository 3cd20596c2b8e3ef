#include "base/host.h"

#include <ctype.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LABEL_MAX = 63 };

static const char digits[] = "0123456789";

bool host_is_name(const char *text)
{
    /* Container engines allow underscores in the names that they resolve. */
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    if (strnlen(text, HOST_TEXT_MAX) == HOST_TEXT_MAX)
        return false;
    for (const char *label = text;;) {
        size_t len = strspn(label, allowed);
        if (len == 0 || len > LABEL_MAX || label[0] == '-' || (label[len] != '.' && label[len] != '\0'))
            return false;
        if (label[len] == '\0' || label[len + 1] == '\0')
            return strspn(label, digits) != len;
        label += len + 1;
    }
}

err_t host_parse(char out[HOST_TEXT_MAX], const char *text)
{
    struct addr addr;
    if (addr_parse(&addr, text) == E_OK) {
        addr_format(&addr, out);
        return E_OK;
    }
    if (!host_is_name(text))
        return E_RANGE;
    for (size_t i = 0, len = strlen(text); i <= len; i++)
        out[i] = (char)tolower((unsigned char)text[i]);
    return E_OK;
}

err_t host_port_parse(struct host_port *out, const char *text, uint16_t default_port)
{
    struct endpoint endpoint;
    *out = (struct host_port){0};
    if (endpoint_parse(&endpoint, text, default_port) == E_OK) {
        addr_format(&endpoint.addr, out->host);
        out->port = endpoint.port;
        return E_OK;
    }
    char name[HOST_TEXT_MAX] = "";
    size_t len = strcspn(text, ":");
    unsigned long port = default_port;
    if (text[len] == ':') {
        const char *number = text + len + 1;
        port = number[strspn(number, digits)] == '\0' ? strtoul(number, NULL, 10) : 0;
    }
    if (len >= sizeof(name) || port == 0 || port > UINT16_MAX)
        return E_RANGE;
    memcpy(name, text, len);
    out->port = (uint16_t)port;
    return host_parse(out->host, name);
}

const char *host_port_format(const struct host_port *at, char out[HOST_PORT_TEXT_MAX])
{
    snprintf(out, HOST_PORT_TEXT_MAX, strchr(at->host, ':') != NULL ? "[%s]:%u" : "%s:%u", at->host,
             at->port);
    return out;
}

int host_port_compare(const struct host_port *a, const struct host_port *b)
{
    int order = strcmp(a->host, b->host);
    return order != 0 ? order : a->port - b->port;
}

void host_resolve(const char *host, int family, struct host_addresses *out)
{
    struct addrinfo hints = {.ai_family = family, .ai_socktype = SOCK_STREAM}, *found = NULL;
    *out = (struct host_addresses){0};
    if (addr_parse(&out->list[0], host) == E_OK) {
        out->count = 1;
        return;
    }
    int status = getaddrinfo(host, NULL, &hints, &found);
    if (status != 0) {
        out->error = gai_strerror(status);
        return;
    }
    for (const struct addrinfo *a = found; a != NULL && out->count < HOST_ADDRESS_MAX; a = a->ai_next)
        out->list[out->count++] = endpoint_from_sockaddr(a->ai_addr).addr;
    freeaddrinfo(found);
}

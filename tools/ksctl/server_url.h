/* server_url.h - the URL of a key server. libcurl parses it, so checks apply to the host that it connects to. */
#ifndef TOOLS_KSCTL_SERVER_URL_H
#define TOOLS_KSCTL_SERVER_URL_H

#include <stdbool.h>

enum { SERVER_URL_MAX = 512 }; /* bytes with NUL */

struct server_url {
    char base[SERVER_URL_MAX];  /* normalized, without a trailing slash */
    char shown[SERVER_URL_MAX]; /* the same without a user name and password, for messages */
    bool is_https;
    bool is_loopback;
    bool has_userinfo;
};

/* Accepts an http or https URL without a query or fragment. Returns NULL, or the reason why it is invalid. */
const char *server_url_parse(struct server_url *out, const char *text);

#endif

/* log_conf.h - the section 'log' of both daemons' configurations: how much is kept, and who gets the lines besides. */
#ifndef BASE_TRAIL_LOG_CONF_H
#define BASE_TRAIL_LOG_CONF_H

#include "base/conf/conf.h"
#include "base/trail/trail_map.h"

enum { LOG_PATH_MAX = 108 /* bytes with NUL of a socket's path (sun_path) */, LOG_PORT_DEFAULT = 514 };

struct log_config {
    uint32_t buffer;                   /* lines for show logging and the API */
    uint32_t traces[TRAIL_KIND_COUNT]; /* entries of each kind */
    struct endpoint server;            /* RFC 5424 over UDP; family 0: none */
    char hooks[LOG_PATH_MAX];          /* the socket of quorate-hooks(8), if it runs */
};

/* Absent: the defaults. */
err_t log_config_read(const struct conf_node *root, struct log_config *out, struct conf_error *error);

#endif

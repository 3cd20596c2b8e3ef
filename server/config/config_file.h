/* config_file.h - files that ksd.conf names: secrets in files of their own, certificates. Errors name the line
 * of the configuration that names the file. */
#ifndef SERVER_CONFIG_CONFIG_FILE_H
#define SERVER_CONFIG_CONFIG_FILE_H

#include "server/config/config.h"

/* Each reference to a file in a request is processed separately, so all references together may cover only this
 * multiple of the bytes sent, plus an allowance for small files. Secrets are exempt: they are short, and many keys
 * can share one. */
enum { CONFIG_SENT_REUSE_MAX = 3, CONFIG_SENT_ALLOWANCE = 1 << 20 };

/* What a file may be, and what the errors say that was expected. */
struct config_file {
    const char *key;   /* of the configuration: "psk.secret_file" */
    const char *large; /* what a file beyond max was to be: "one line of at most 128 octets" */
    size_t max;        /* octets */
    bool secret;       /* refused, not warned about, when others can read it */
};

/* The whole file, heap, for the caller to free; of a secret one, to wipe before (*len octets). Of a configuration that
 * was sent (is_sent): what was sent with it, never a file of this machine. E_CONFIG with error filled; E_NO_MEMORY. */
err_t config_file_read(struct ksd_config *config, const struct conf_node *node,
                       const struct config_file *kind, const char *path, uint8_t **out, size_t *len,
                       struct conf_error *error);

#endif

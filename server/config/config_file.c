#include "server/config/config_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf/saved_word.h"
#include "base/file_read.h"
#include "base/secret.h"
#include "base/secret_path.h"

/* NULL: it is as it should be. */
static const char *wrong_with(int fd, const struct config_file *kind, struct stat *st)
{
    if (fstat(fd, st) != 0 || !S_ISREG(st->st_mode))
        return "a regular file";
    if (kind->secret && (st->st_mode & (st->st_uid == 0 && geteuid() != 0 ? 037 : 077)) != 0)
        return "mode 0600 or stricter (0640 if owned by root and ksd runs as another user)";
    return (uint64_t)st->st_size > kind->max ? kind->large : NULL;
}

int config_sent_compare(const void *a, const void *b)
{
    return strcmp(((const struct config_sent *)a)->path, ((const struct config_sent *)b)->path);
}

static err_t take_sent(struct ksd_config *config, const struct conf_node *node,
                       const struct config_file *kind, const char *path, uint8_t **out, size_t *len,
                       struct conf_error *error)
{
    const struct config_sent wanted = {.path = path}, *sent = NULL;
    if (config->sent_count > 0)
        sent = bsearch(&wanted, config->sent, config->sent_count, sizeof(wanted), config_sent_compare);
    if (sent == NULL)
        return conf_fail(node, error, "%s \"%.120s\": the request does not include the content of this file",
                         kind->key, kind->secret ? secret_path_hidden : path);
    struct bytes data = sent->data;
    if (data.len > kind->max)
        return conf_fail(node, error, "%s \"%.120s\": expected %s", kind->key, path, kind->large);
    size_t cost = kind->secret ? 0 : data.len;
    if (cost > config->sent_budget)
        return conf_fail(node, error,
                         "%s \"%.120s\": the file references add up to more than %d times the size of the "
                         "files; remove repeated references",
                         kind->key, path, CONFIG_SENT_REUSE_MAX);
    config->sent_budget -= cost;
    *out = malloc(data.len + 1);
    if (*out == NULL)
        return E_NO_MEMORY;
    if (data.len > 0)
        memcpy(*out, data.data, data.len);
    *len = data.len;
    return E_OK;
}

err_t config_file_read(struct ksd_config *config, const struct conf_node *node,
                       const struct config_file *kind, const char *path, uint8_t **out, size_t *len,
                       struct conf_error *error)
{
    if (config->is_sent)
        return take_sent(config, node, kind, path, out, len, error);
    struct stat st = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd < 0)
        return conf_fail(node, error, "%s: cannot open \"%.120s\": %s", kind->key,
                         kind->secret ? secret_path_text(path) : path, strerror(errno));
    const char *wrong = wrong_with(fd, kind, &st);
    size_t cap = (size_t)st.st_size;
    uint8_t *data = wrong == NULL ? malloc(cap + 1) : NULL;
    err_t err = E_OK;
    if (wrong != NULL)
        err = conf_fail(node, error, "%s \"%.120s\": expected %s%s%s", kind->key, path, wrong,
                        wrong == kind->large ? ", found " : "",
                        wrong != kind->large        ? ""
                        : saved_kind_of(fd) != NULL ? saved_kind_of(fd)
                                                    : "more");
    else if (data == NULL)
        err = E_NO_MEMORY;
    else if (file_read(fd, data, cap, len) != E_OK)
        err = conf_fail(node, error, "%s: cannot read \"%.120s\"", kind->key, path);
    close(fd);
    if (err == E_OK) {
        *out = data;
        return E_OK;
    }
    if (data != NULL && kind->secret)
        secret_wipe(data, cap);
    free(data);
    return err;
}

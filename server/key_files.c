#include "server/key_files.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/conf/saved_word.h"
#include "cluster/certs/node_key.h"
#include "cluster/join/join.h"

static bool is_good(struct conf_error *error, const char *setting, const char *file, const char *why)
{
    if (why != NULL && error != NULL)
        snprintf(error->message, sizeof(error->message), "%s: %s", setting, why);
    else if (why != NULL)
        fprintf(stderr, "ksd: %s \"%s\": %s\n", setting, file, why);
    return why == NULL;
}

static bool node_key_good(const char *file, struct conf_error *error)
{
    char why[KEY_FILE_WHY_MAX];
    struct secret key;
    err_t err = node_key_open(file, &disk_real, &rng_system, false, &key);
    secret_close(&key);
    return is_good(error, "node.node_key_file", file, err == E_BAD_KEY ? key_file_why(file, err, why) : NULL);
}

/* Any text will do as a backup key, also that of a document; said all the same. */
static bool backup_key_good(const char *file, struct conf_error *error)
{
    char why[KEY_FILE_WHY_MAX];
    struct secret key;
    err_t err = backup_key_open(file, &key);
    secret_close(&key);
    int fd = err == E_OK ? open(file, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK) : -1;
    bool is_document = fd >= 0 && saved_kind_of(fd) != NULL;
    if (fd >= 0)
        close(fd);
    return is_good(is_document ? NULL : error, "node.backup_key_file", file,
                   err == E_BAD_LENGTH || is_document ? key_file_why(file, E_BAD_LENGTH, why) : NULL) ||
           is_document;
}

/* One that is gone or empty was used up. */
static bool token_good(const char *file, struct conf_error *error)
{
    char text[JOIN_TOKEN_TEXT_MAX], why[160];
    struct join_token token = {0};
    int fd = open(file, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd < 0)
        return true;
    const char *kind = saved_kind_of(fd);
    err_t err = saved_word_read(fd, text, sizeof(text));
    close(fd);
    if (err == E_RANGE)
        kind = SAVED_WORD_UNDECODABLE;
    if (err == E_OK)
        err = join_token_parse(&token, bytes_of_text(text));
    secret_wipe(text, sizeof(text));
    join_token_close(&token);
    snprintf(why, sizeof(why), "expected the output of \"ksctl cluster token\", found %s",
             err == E_MISSING ? "nothing"
             : kind != NULL   ? kind
                              : "other text");
    bool good = is_good(err == E_MISSING ? NULL : error, "cluster.token_file", file,
                        err == E_RANGE || err == E_LIMIT || err == E_MISSING ? why : NULL);
    return good || err == E_MISSING;
}

bool key_files_good(const struct ksd_config *config, struct conf_error *error)
{
    bool good = config->node_key_file[0] == '\0' || node_key_good(config->node_key_file, error);
    good = (config->backup_key_file[0] == '\0' || backup_key_good(config->backup_key_file, error)) && good;
    return (config->token_file[0] == '\0' || token_good(config->token_file, error)) && good;
}

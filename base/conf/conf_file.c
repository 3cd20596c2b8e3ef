/* conf_file.c - reads a configuration file, and says where in it something is wrong. */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf/conf_node.h"
#include "base/conf/conf_scan.h"
#include "base/conf/saved_text.h"
#include "base/file_read.h"
#include "base/ignore.h"
#include "base/secret.h"

enum {
    CONF_FILE_MAX = 16 << 20, /* bytes */
};

struct conf_file {
    config_t config; /* the root's hook leads back to this struct, for the path */
    char path[256];
};

static void set_place(struct conf_error *error, const char *path, unsigned line)
{
    snprintf(error->file, sizeof(error->file), "%s", path);
    error->line = line;
    error->place[0] = '\0';
}

static err_t fail_file(struct conf_error *error, const char *path, unsigned line, const char *format, ...)
    PRINTF_LIKE(4, 5);

static err_t fail_file(struct conf_error *error, const char *path, unsigned line, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(error->message, sizeof(error->message), format, args);
    va_end(args);
    set_place(error, path, line);
    return E_CONFIG;
}

err_t conf_fail(const struct conf_node *node, struct conf_error *error, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(error->message, sizeof(error->message), format, args);
    va_end(args);
    const config_setting_t *setting = setting_of(node);
    if (setting == NULL) {
        set_place(error, "configuration", 0);
        return E_CONFIG;
    }
    const struct conf_file *file = config_setting_get_hook(config_root_setting(setting->config));
    char place[CONF_PLACE_MAX];
    set_place(error, file->path, config_setting_is_root(setting) ? 0 : config_setting_source_line(setting));
    snprintf(error->place, sizeof(error->place), "%s", conf_path_of(setting, place));
    const char *variable = setting_variable(setting->name != NULL ? setting : config_setting_parent(setting));
    if (variable != NULL)
        snprintf(error->file, sizeof(error->file), "%.*s", (int)strcspn(variable, "="), variable);
    return E_CONFIG;
}

static err_t open_private(const char *path, int *fd, size_t *size, struct conf_error *error)
{
    struct stat st;
    *fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    if (*fd < 0)
        return fail_file(error, path, 0, "cannot be opened: %s", strerror(errno));
    if (fstat(*fd, &st) != 0)
        return fail_file(error, path, 0, "cannot stat the file: %s", strerror(errno));
    if (!S_ISREG(st.st_mode))
        return fail_file(error, path, 0, "is not a regular file");
    if ((st.st_mode & (S_IWGRP | S_IRWXO)) != 0)
        return fail_file(
            error, path, 0,
            "may contain keys, but mode %04o lets other users read or change it; expected 0640 or stricter",
            (unsigned)(st.st_mode & 07777));
    if (st.st_size > CONF_FILE_MAX)
        return fail_file(error, path, 0, "is larger than %d bytes", CONF_FILE_MAX);
    *size = (size_t)st.st_size;
    return E_OK;
}

/* libconfig says "syntax error" also of a file whose end is missing. */
static err_t fail_syntax(const struct conf_file *file, const struct conf_scan *scan, struct conf_error *error)
{
    unsigned line = (unsigned)config_error_line(&file->config);
    if (scan->depth > 0 && line >= scan->line)
        return fail_file(error, file->path, line,
                         "unexpected end of file: the bracket opened on line %u is not closed",
                         scan->opened[scan->depth - 1]);
    return fail_file(error, file->path, line, "%s", config_error_text(&file->config));
}

static err_t parse_plain(struct conf_file *file, const char *text, size_t len, bool is_sent,
                         struct conf_error *error)
{
    char *prepared = malloc(2 * len + 1);
    if (prepared == NULL)
        return E_NO_MEMORY;
    struct conf_scan scan = {.text = text, .len = len, .is_sent = is_sent, .out = prepared};
    err_t err = conf_scan(&scan);
    if (err != E_OK)
        err = fail_file(error, file->path, scan.line, "%s", scan.what);
    else if (config_read_string(&file->config, prepared) != CONFIG_TRUE)
        err = fail_syntax(file, &scan, error);
    secret_wipe(prepared, scan.out_len);
    free(prepared);
    return err;
}

static err_t parse(struct conf_file *file, const char *text, size_t len, bool is_sent,
                   struct conf_error *error)
{
    struct bytes saved = {(const uint8_t *)text, len};
    size_t plain_len = 0;
    char *plain = malloc(saved_text_room(len));
    if (plain == NULL)
        return E_NO_MEMORY;
    const char *kind = saved_kind(saved);
    if (kind == NULL)
        kind = saved_text(saved, (uint8_t *)plain, &plain_len);
    err_t err = kind == NULL ? parse_plain(file, plain, plain_len, is_sent, error)
                             : fail_file(error, file->path, 0, "is %s: save it as plain text in UTF-8", kind);
    secret_wipe(plain, plain_len);
    free(plain);
    return err;
}

static err_t load(struct conf_file *file, const char *path, struct conf_error *error)
{
    int fd = -1;
    size_t size = 0;
    char *text = NULL;
    err_t err = open_private(path, &fd, &size, error);
    if (err != E_OK)
        goto done;
    text = malloc(size + 1);
    if (text == NULL) {
        err = E_NO_MEMORY;
        goto done;
    }
    size_t len = 0; /* less than size: cut while we read */
    if (file_read(fd, (uint8_t *)text, size, &len) != E_OK)
        err = fail_file(error, path, 0, "cannot be read: %s", strerror(errno));
    else
        err = parse(file, text, len, false, error);
    secret_wipe(text, size);
done:
    free(text);
    if (fd >= 0)
        close(fd);
    return err;
}

/* text NULL: that of the file at path. */
static err_t open_any(struct conf_file **out, const char *path, const char *text, size_t len,
                      struct conf_error *error)
{
    *out = NULL;
    *error = (struct conf_error){0};
    struct conf_file *file = calloc(1, sizeof(*file));
    if (file == NULL)
        return E_NO_MEMORY;
    snprintf(file->path, sizeof(file->path), "%s", path);
    config_init(&file->config);
    err_t err = text != NULL ? parse(file, text, len, true, error) : load(file, path, error);
    if (err == E_NO_MEMORY)
        IGNORE(fail_file(error, path, 0, "%s", err_text(err)));
    if (err != E_OK) {
        conf_free(file);
        return err;
    }
    config_setting_set_hook(config_root_setting(&file->config), file);
    *out = file;
    return E_OK;
}

err_t conf_open(struct conf_file **out, const char *path, struct conf_error *error)
{
    return open_any(out, path, NULL, 0, error);
}

err_t conf_open_text(struct conf_file **out, const char *name, const char *text, size_t len,
                     struct conf_error *error)
{
    if (len > CONF_FILE_MAX)
        return fail_file(error, name, 0, "is larger than %d bytes", CONF_FILE_MAX);
    return open_any(out, name, text, len, error);
}

/* Strings may be keys. As deep as the file nests, which conf_scan bounds. */
static void wipe_strings(config_setting_t *setting)
{
    if (config_setting_type(setting) == CONFIG_TYPE_STRING && setting->value.sval != NULL)
        secret_wipe(setting->value.sval, strlen(setting->value.sval));
    for (int i = 0; i < config_setting_length(setting); i++)
        wipe_strings(config_setting_get_elem(setting, (unsigned)i));
}

void conf_free(struct conf_file *file)
{
    if (file == NULL)
        return;
    wipe_strings(config_root_setting(&file->config));
    config_destroy(&file->config);
    free(file);
}

const struct conf_node *conf_root(const struct conf_file *file)
{
    return node_of(config_root_setting(&file->config));
}

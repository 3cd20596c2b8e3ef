#include "gm-agent/config/config_edit.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf/saved_text.h"
#include "base/file_read.h"
#include "base/file_save.h"
#include "base/ignore.h"

/* Each further attempt means that another edit has succeeded. */
constexpr size_t LOCK_ATTEMPT_MAX = GM_LAN_MAX + GM_WAN_MAX;

err_t config_edit_read(char text[CONFIG_TEXT_MAX], const char *path)
{
    uint8_t file[CONFIG_TEXT_MAX];
    size_t len = 0, text_len = 0;
    char *end = text + strlen(text);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return E_IO;
    err_t err = file_read(fd, file, sizeof(file), &len);
    close(fd);
    if (err == E_OK && strlen(text) + saved_text_room(len) >= CONFIG_TEXT_MAX)
        err = E_FULL;
    if (err == E_OK && saved_text((struct bytes){file, len}, (uint8_t *)end, &text_len) != nullptr)
        err = E_IO;
    end[text_len] = '\0';
    secret_wipe(file, len);
    return err;
}

/* An edit replaces the file, so a lock is valid only if the path still leads to it. Returns -1 with errno. */
static int lock(const char *path, struct stat *out)
{
    for (size_t i = 0; i < LOCK_ATTEMPT_MAX; i++) {
        struct stat current;
        const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
        if (fd < 0)
            return -1;
        if (flock(fd, LOCK_EX) == 0 && fstat(fd, out) == 0 && stat(path, &current) == 0 &&
            current.st_ino == out->st_ino)
            return fd;
        close(fd);
    }
    errno = ENOLCK;
    return -1;
}

static err_t fail(struct conf_error *error, const char *action)
{
    snprintf(error->message, sizeof(error->message), "cannot %s the file: %s", action, strerror(errno));
    return E_IO;
}

static err_t save(const char *path, const char *text, const struct stat *old, struct conf_error *error)
{
    static struct gm_config config;
    char target[PATH_MAX], beside[FILE_SAVE_PATH_MAX];
    if (realpath(path, target) == nullptr ||
        file_save_beside(target, bytes_of_text(text), nullptr, beside) != E_OK)
        return fail(error, "write");
    err_t err = gm_config_load(&config, beside, error);
    gm_config_close(&config);
    if (err == E_OK &&
        (chown(beside, old->st_uid, old->st_gid) != 0 || chmod(beside, old->st_mode & ACCESSPERMS) != 0 ||
         file_save_rename(beside, target) != E_OK))
        err = fail(error, "replace");
    IGNORE(err == E_OK || unlink(beside)); /* The next edit removes what is left. */
    return err;
}

err_t config_edit(const char *path, config_editor *editor, void *context, struct conf_error *error)
{
    static struct gm_config config;
    static char before[CONFIG_TEXT_MAX], text[CONFIG_TEXT_MAX];
    struct stat old;
    *error = (struct conf_error){};
    const int fd = lock(path, &old);
    if (fd < 0)
        return fail(error, "open");
    err_t err = gm_config_load(&config, path, error);
    if (err == E_OK)
        err = config_edit_read(before, path);
    memcpy(text, before, sizeof(text));
    if (err == E_OK)
        err = editor(text, &config, context, error);
    if (err == E_OK && strcmp(text, before) != 0)
        err = save(path, text, &old, error);
    if (err != E_OK && error->message[0] == '\0')
        snprintf(error->message, sizeof(error->message), "%s",
                 err == E_FULL ? "the file is too large to edit" : err_text(err));
    secret_wipe(before, sizeof(before)); /* A configuration can contain a key. */
    secret_wipe(text, sizeof(text));
    gm_config_close(&config);
    close(fd);
    return err;
}

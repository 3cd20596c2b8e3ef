/* profile.c - which key server is asked, how it is known, and who asks: options, then the environment, then a profile of ~/.config/ksctl.conf.
 * A token is never an option: everybody can read the words of a command in the list of processes. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/conf.h"
#include "base/conf/saved_word.h"
#include "base/secret.h"
#include "base/secret_path.h"
#include "tools/ksctl/ksctl.h"

const char ksctl_default_server[] = "http://127.0.0.1:8480";

static const char *const names[] = {"server", "ca", "pin", "cert", "token", "token_file", NULL};

static void set(char out[PROFILE_TEXT_MAX], const char *value)
{
    if (out[0] == '\0' && value != NULL && strlen(value) < PROFILE_TEXT_MAX)
        memcpy(out, value, strlen(value) + 1);
}

static enum exit_code wrong(const char *what, const char *why)
{
    fprintf(stderr, "ksctl: %s: %s\n", what, why);
    return EXIT_USAGE;
}

static err_t read_group(const struct conf_node *node, struct profile *p, struct conf_error *error)
{
    char *const out[] = {p->server, p->ca, p->pin, p->cert, p->token, p->token_file};
    err_t err = conf_only(node, names, error);
    for (size_t i = 0; names[i] != NULL && err == E_OK; i++) {
        char text[CONF_TEXT_MAX] = "";
        err = conf_text(node, names[i], false, text, sizeof(text), error);
        set(out[i], text);
        secret_wipe(text, sizeof(text));
    }
    return err;
}

/* The file need not be there, but for a profile that was asked for. */
static enum exit_code read_file(struct profile *p, const char *name)
{
    const char *home = getenv("HOME"), *dir = getenv("XDG_CONFIG_HOME");
    char path[PROFILE_TEXT_MAX];
    struct conf_error error = {0};
    struct conf_file *file = NULL;
    const struct conf_node *node = NULL;
    bool asked = name != NULL;
    int len = dir != NULL && dir[0] == '/'
                  ? snprintf(path, sizeof(path), "%s/ksctl.conf", dir)
                  : snprintf(path, sizeof(path), "%s/.config/ksctl.conf", home != NULL ? home : "");
    if (len < 0 || (size_t)len >= sizeof(path) || (access(path, F_OK) != 0 && !asked))
        return EXIT_DONE;
    err_t err = conf_open(&file, path, &error);
    if (err == E_OK)
        err = conf_group(conf_root(file), asked ? name : "default", &node, &error);
    if (err == E_OK && node != NULL)
        err = read_group(node, p, &error);
    conf_free(file);
    if (err != E_OK) {
        fprintf(stderr, "ksctl: %s:%u: %s\n", error.file, error.line, error.message);
        return EXIT_USAGE;
    }
    return node == NULL && asked ? wrong(name, "no such profile in ksctl.conf") : EXIT_DONE;
}

static enum exit_code read_token(struct profile *p)
{
    int fd = open(p->token_file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return wrong(secret_path_text(p->token_file), strerror(errno));
    err_t err = saved_word_read(fd, p->token, sizeof(p->token));
    close(fd);
    if (err == E_RANGE)
        return wrong(p->token_file, SAVED_WORD_UNDECODABLE);
    return err == E_OK
               ? EXIT_DONE
               : wrong(p->token_file, "the file contains no token; create one with 'ksctl token create'");
}

enum exit_code profile_complete(struct profile *p, const char *name)
{
    enum exit_code code = EXIT_DONE;
    bool has_server = p->server[0] != '\0', has_file = p->token_file[0] != '\0';
    set(p->server, getenv("KSCTL_SERVER"));
    set(p->ca, getenv("KSCTL_CA"));
    set(p->pin, getenv("KSCTL_PIN"));
    set(p->cert, getenv("KSCTL_CERT"));
    if (!has_file)
        set(p->token, getenv("KSCTL_TOKEN"));
    if (p->token[0] == '\0')
        set(p->token_file, getenv("KSCTL_TOKEN_FILE"));
    name = name != NULL ? name : getenv("KSCTL_PROFILE");
    if (name != NULL || !has_server) /* who names a server by hand means that one alone */
        code = read_file(p, name);
    if (code == EXIT_DONE && p->token[0] == '\0' && p->token_file[0] != '\0')
        code = read_token(p);
    set(p->server, ksctl_default_server);
    return code;
}

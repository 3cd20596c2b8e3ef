/* reload.c - reads ksd.conf again, and either adopts it or keeps the running configuration. The policy in an
 * adopted file is evaluated afterwards, and can still be rejected (server/policy/file_policy.h). */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "server/daemon/server_parts.h"
#include "server/policy/file_policy.h"

/* ksd.service uses this link, because it cannot know the value of api.socket. */
void server_reload_link_socket(const struct server *server)
{
    char path[PATH_MAX];
    const char *dir = getenv("RUNTIME_DIRECTORY");
    if (dir == NULL || dir[0] != '/')
        return;
    snprintf(path, sizeof(path), "%s/reload.link", dir);
    unlink(path);
    if (symlink(server->config->api.socket, path) != 0)
        event(FILE_NOT_SAVED, path, strerror(errno));
}

void server_own_show(struct server *server, struct x509_own *own)
{
    struct x509_own *next = x509_own_hold(own);
    pthread_mutex_lock(&server->health_lock);
    struct x509_own *before = server->own;
    server->own = next;
    pthread_mutex_unlock(&server->health_lock);
    x509_own_free(before);
}

static void reject(struct server *server, const char *file, unsigned line, const char *why)
{
    struct reload *reload = &server->reload;
    event(CONFIG_ERROR, file, line, why);
    if (line != 0)
        snprintf(reload->rejection, sizeof(reload->rejection), "%.160s:%u: %.330s", file, line, why);
    else
        snprintf(reload->rejection, sizeof(reload->rejection), "%s", why);
    event_make_printable(reload->rejection);
}

/* Takes ownership of config. */
static void adopt(struct server *server, struct ksd_config *config)
{
    char later[CONFIG_LATER_MAX], why[CONF_MESSAGE_MAX];
    bool needs_restart = config_later(server->config, config, later, sizeof(later));
    if (server_is_running(server) && !certificate_may_replace(server->core, config, why)) {
        reject(server, config->path, 0, why);
        config_free(config);
        return;
    }
    server->reload.rejection[0] = '\0';
    memcpy(server->reload.awaits_restart, later, strlen(later) + 1);
    conf_notes_tell(&config->notes);
    if (needs_restart)
        event(CONFIG_LATER, config->path, later);
    core_configure(server->core, config);
    file_policy_set_consent(server->core, server->reload.consent);
    server_own_show(server, config->own);
    config_free(server->config);
    server->config = config;
    server->web_due_ms = 0;
    if (server_is_running(server)) /* A replaced client CA must not stay trusted until the next tick. */
        server_web_look(server);
}

/* Worker thread. */
static void read_file(void *argument)
{
    struct server *server = argument;
    server->reload.err =
        server->options.reload(server->options.context, &server->reload.config, &server->reload.error);
}

static void on_read(void *argument)
{
    struct server *server = argument;
    struct reload *reload = &server->reload;
    struct ksd_config *config = reload->config;
    reload->config = NULL;
    reload->running = false;
    if (reload->err != E_OK)
        reject(server, reload->error.file, reload->error.line, reload->error.message);
    if (reload->err == E_OK && !server_is_stopping(server))
        adopt(server, config);
    else
        config_free(config);
    if (reload->again && !server_is_stopping(server))
        server_reload(server);
}

void server_reload(struct server *server)
{
    struct reload *reload = &server->reload;
    /* Parsing can take seconds or fail, and a replaced client CA must lose its trust in either case. */
    if (server_is_running(server) && server->http != NULL)
        server_web_load_client_cas(server);
    reload->again = reload->running;
    if (!reload->running) { /* A consent covers only the file that its own request causes to be read. */
        reload->consent = reload->requested;
        reload->requested = (struct policy_consent){};
        reload->running = server_offload(server, read_file, on_read, server) == E_OK;
    }
    if (!reload->running)
        reject(server, server->config->path, 0, "the server is too busy to reload; try again");
}

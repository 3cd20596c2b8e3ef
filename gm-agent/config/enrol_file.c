#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/conf_edit.h"
#include "base/file_save.h"
#include "base/text/text_append.h"
#include "gm-agent/config/directories.h"
#include "gm-agent/config/enrol.h"

#define HEADER "# Written by \"gm-agent enrol\". See gm-agent.conf(5).\n# Token ID: "

/* Text that does not fit fills the array, which conf_edit_set then rejects. */
#define put(out, ...) text_append(out, ENROL_CONFIG_MAX, __VA_ARGS__)

/* A number stands bare, an address or a name in quotes; other identities cannot be configured. */
static err_t put_identity(char out[ENROL_CONFIG_MAX], const struct identity *identity)
{
    char text[ID_TEXT_MAX];
    char *end;
    identity_format(identity, text);
    if (identity->type == ID_KEY_ID) {
        unsigned long number = strtoul(text, &end, 10);
        if (identity->len != 4 || *end != '\0' || number > INT32_MAX)
            return E_UNSUPPORTED;
        put(out, "%lu", number);
        return E_OK;
    }
    if ((identity->type != ID_IPV4_ADDR && identity->type != ID_IPV6_ADDR && identity->type != ID_FQDN) ||
        strpbrk(text, "\"\\") != NULL)
        return E_UNSUPPORTED;
    put(out, "\"%s\"", text);
    return E_OK;
}

static const char *server_text(const struct enrol_grant *grant, size_t i, char out[HOST_PORT_TEXT_MAX])
{
    const struct host_port *at = &grant->endpoints[i];
    if (at->host[0] == '\0')
        return addr_format(&grant->servers[i], out);
    return at->port == GDOI_PORT ? at->host : host_port_format(at, out);
}

/* Two servers can share an entry while one replaces the other, and the configuration rejects duplicates. */
static void put_servers(char out[ENROL_CONFIG_MAX], const struct enrol_grant *grant)
{
    const char *list = out + strlen(out);
    for (size_t i = 0; i < grant->server_count; i++) {
        char text[HOST_PORT_TEXT_MAX], quoted[HOST_PORT_TEXT_MAX + 2];
        snprintf(quoted, sizeof(quoted), "\"%s\"", server_text(grant, i, text));
        if (strstr(list, quoted) == NULL)
            put(out, "%s%s", i > 0 ? ", " : "", quoted);
    }
}

static void put_names(char out[ENROL_CONFIG_MAX], const struct enrol_names *list)
{
    put(out, "[ ");
    for (size_t i = 0; i < list->count; i++)
        put(out, "%s\"%s\"", i > 0 ? ", " : "", list->names[i]);
    put(out, " ]");
}

static void put_wans(char out[ENROL_CONFIG_MAX], const struct enrol_names *list)
{
    if (list->count == 1)
        put(out, "\"%s\"", list->names[0]);
    else
        put_names(out, list);
}

static void put_datapath(char out[ENROL_CONFIG_MAX], const struct enrol_site *site)
{
    put(out, "{ backend = \"%s\"; ", site->backend);
    if (site->lan.count > 0) {
        put(out, "wan = ");
        put_wans(out, &site->wan);
        put(out, "; lan = ");
        put_names(out, &site->lan);
        put(out, "; ");
    }
    if (site->is_dual_stack)
        put(out, "forward_dual_stack = true; ");
    if (site->tun[0] != '\0')
        put(out, "tun = \"%s\"; ", site->tun);
    put(out, "}");
}

/* The text of the file, and the value that is being built for one of its settings. The first error stays. */
struct editor {
    char *text;
    char value[ENROL_CONFIG_MAX];
    err_t err;
};

/* An empty value deletes the setting. */
static void set(struct editor *e, const char *group, const char *name)
{
    if (e->err == E_OK)
        e->err = conf_edit_set(e->text, ENROL_CONFIG_MAX, group, name, e->value[0] != '\0' ? e->value : NULL);
    e->value[0] = '\0';
}

static void set_string(struct editor *e, const char *group, const char *name, const char *string)
{
    put(e->value, "\"%s\"", string);
    set(e, group, name);
}

static void set_datapath(struct editor *e, const struct enrol_site *site)
{
    if (!site->keeps_datapath) {
        put_datapath(e->value, site);
        set(e, NULL, "datapath");
        return;
    }
    if (site->has_backend)
        set_string(e, "datapath", "backend", site->backend);
    if (site->wan.count > 0) {
        put_wans(e->value, &site->wan);
        set(e, "datapath", "wan");
    }
    if (site->lan.count > 0) {
        put_names(e->value, &site->lan);
        set(e, "datapath", "lan");
    }
}

/* Appends the saved file as UTF-8, without the header of its earlier enrolment. */
static err_t put_saved(char out[ENROL_CONFIG_MAX], const char *path)
{
    char *text = out + strlen(out);
    const err_t err = config_edit_read(out, path);
    const char *end = strncmp(text, HEADER, strlen(HEADER)) == 0 ? strchr(text + strlen(HEADER), '\n') : NULL;
    if (end != NULL)
        memmove(text, end + 1, strlen(end));
    return err;
}

err_t enrol_config_text(const struct enrol_site *site, const struct enrol_grant *grant,
                        char out[ENROL_CONFIG_MAX])
{
    static const char *const credentials[] = {"psk", "certificate", "private_key", "trust_anchors"};
    char address[ADDR_TEXT_MAX];
    struct editor e = {.text = out};
    snprintf(out, ENROL_CONFIG_MAX, HEADER "%s\n", site->token_id);
    e.err = site->saved_path != NULL ? put_saved(out, site->saved_path) : E_OK;
    put(e.value, "{ name = \"%s\"; identity = ", grant->group);
    if (e.err == E_OK)
        e.err = put_identity(e.value, &grant->identity);
    put(e.value, "; }");
    set(&e, NULL, "group");
    put(e.value, "( ");
    put_servers(e.value, grant);
    put(e.value, " )");
    set(&e, NULL, "servers");
    set_string(&e, "local", "address", addr_format(&site->member, address));
    set(&e, "local", "name"); /* An enrolled key authenticates only the address. */
    if (site->vrf[0] != '\0')
        set_string(&e, "local", "vrf", site->vrf);
    for (size_t i = 0; i < ARRAY_LEN(credentials); i++)
        set(&e, NULL, credentials[i]);
    set_string(&e, NULL, "psk_file", site->psk_path);
    if (site->gikev2 || (site->has_protocol && site->saved_path != NULL))
        set_string(&e, NULL, "protocol", site->gikev2 ? "gikev2" : "gdoi");
    set_datapath(&e, site);
    if (!site->keeps_socket) {
        put(e.value, "\"/run/quorate/gm-agent");
        if (site->instance != NULL)
            put(e.value, "-%s", site->instance);
        put(e.value, ".sock\"");
        set(&e, NULL, "status_socket");
    }
    return e.err;
}

/* Whom the files are for: the group that deploy/debian makes, where it is there and we may give it to it. */
static const gid_t *readers(gid_t *id)
{
    const struct group *group = geteuid() == 0 ? getgrnam("quorate-gm") : NULL;
    if (group == NULL)
        return NULL;
    *id = group->gr_gid;
    return id;
}

static err_t fail(struct conf_error *error, const char *path, const char *what)
{
    snprintf(error->file, sizeof(error->file), "%s", path);
    snprintf(error->message, sizeof(error->message), "%s", what);
    error->line = 0;
    return E_CONFIG;
}

err_t enrol_install(const struct enrol_site *site, const struct enrol_grant *grant, const char *config_path,
                    struct conf_error *error)
{
    char text[ENROL_CONFIG_MAX], new_path[FILE_SAVE_PATH_MAX];
    uint8_t psk[SECRET_LEN_MAX + 1];
    struct gm_config config;
    gid_t id;
    err_t err = enrol_config_text(site, grant, text);
    if (err != E_OK)
        return fail(error, config_path, err == E_FULL ? "the file is too large to edit" : err_text(err));
    directories_create_for(config_path);
    memcpy(psk, grant->psk.data, grant->psk.len);
    psk[grant->psk.len] = '\n';
    err = file_save(site->psk_path, (struct bytes){psk, grant->psk.len + 1u}, readers(&id));
    secret_wipe(psk, sizeof(psk));
    if (err != E_OK)
        return fail(error, site->psk_path, strerror(errno));
    if (file_save_beside(config_path, bytes_of_text(text), readers(&id), new_path) != E_OK)
        return fail(error, config_path, strerror(errno));
    err = gm_config_load(&config, new_path, error);
    if (err != E_OK) {
        unlink(new_path);
        return err;
    }
    gm_config_close(&config);
    return file_save_rename(new_path, config_path) == E_OK ? E_OK : fail(error, config_path, strerror(errno));
}

err_t enrol_rehearse(const struct enrol_site *site, const char *config_path, struct gm_config *out,
                     struct conf_error *error)
{
    char path[FILE_SAVE_PATH_MAX];
    struct enrol_site trial = *site;
    struct enrol_grant grant = {.group = "trial", .identity = identity_from_number(1), .server_count = 1};
    snprintf(path, sizeof(path), "%s.trial", config_path);
    snprintf(trial.psk_path, sizeof(trial.psk_path), "%s.try", config_path);
    err_t err = addr_parse(&grant.servers[0], site->member.family == AF_INET ? "192.0.2.1" : "2001:db8::1");
    if (err == E_OK)
        err = secret_set(&grant.psk, bytes_of_text(site->token_id));
    if (err == E_OK)
        err = enrol_install(&trial, &grant, path, error);
    if (err == E_OK)
        err = gm_config_load(out, path, error);
    enrol_grant_close(&grant);
    unlink(trial.psk_path);
    unlink(path);
    return err;
}

/* Returns the end of the quoted word that follows the separator, or NULL. */
static const char *skip_entry(const char *text, const char *separator)
{
    const size_t len = strlen(separator);
    if (text == NULL || strncmp(text, separator, len) != 0 || text[len] != '"')
        return NULL;
    const char *quote = strchr(text + len + 1, '"');
    return quote != NULL ? quote + 1 : NULL;
}

bool enrol_move_server_first(const char *config_path, size_t at)
{
    static const char opening[] = "\nservers = ( ", comma[] = ", ";
    char text[ENROL_CONFIG_MAX], moved[ENROL_CONFIG_MAX] = "";
    gid_t id;
    FILE *file = fopen(config_path, "re");
    if (file == NULL)
        return false;
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    const char *line = feof(file) ? strstr(text, opening) : NULL, *before = skip_entry(line, opening);
    fclose(file);
    for (size_t i = 1; i < at; i++)
        before = skip_entry(before, comma);
    const char *rest = skip_entry(before, comma);
    if (rest != NULL) {
        const char *list = line + strlen(opening), *entry = before + strlen(comma);
        put(moved, "%.*s%.*s, %.*s%s", (int)(list - text), text, (int)(rest - entry), entry,
            (int)(before - list), list, rest);
    }
    const bool saved = rest != NULL && file_save(config_path, bytes_of_text(moved), readers(&id)) == E_OK;
    secret_wipe(text, sizeof(text)); /* A configuration can contain a key. */
    secret_wipe(moved, sizeof(moved));
    return saved;
}

bool enrol_is_installed(const struct enrol_site *site, const char *config_path)
{
    char text[ENROL_CONFIG_MAX];
    FILE *file = fopen(config_path, "re");
    if (file == NULL)
        return false;
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    fclose(file);
    const bool found = strstr(text, site->token_id) != NULL;
    secret_wipe(text, sizeof(text)); /* A configuration can contain a key. */
    return found;
}

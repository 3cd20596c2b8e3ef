#include "tools/hooks/hooks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static err_t read_words(const struct conf_node *node, struct hook *hook, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(node, "command", &list, error);
    size_t count = conf_count(list);
    if (err == E_OK && (count < 1 || count > HOOK_WORD_MAX))
        return conf_fail(
            node, error,
            "command: expected a list of 1 to %d strings, such as [ \"/usr/bin/logger\", \"rekey failed\" ]",
            HOOK_WORD_MAX);
    for (size_t i = 0; i < count && err == E_OK; i++)
        err = conf_item_text(conf_item(list, i), hook->words[i], sizeof(hook->words[i]), error);
    if (err == E_OK && hook->words[0][0] != '/')
        return conf_fail(list, error,
                         "command: expected an absolute path as the first element, found \"%.60s\"",
                         hook->words[0]);
    hook->word_count = count;
    return err;
}

static err_t read_hook(const struct conf_node *node, struct hook *hook, struct conf_error *error)
{
    static const char *const keys[] = {"name", "pattern", "command", "every_s", "timeout_s", NULL};
    char *pattern = hook->pattern_text, why[128];
    hook->every_s = HOOK_EVERY_S;
    hook->timeout_s = HOOK_TIMEOUT_S;
    err_t err = conf_only(node, keys, error);
    if (err == E_OK)
        err = conf_text(node, "name", true, hook->name, sizeof(hook->name), error);
    if (err == E_OK)
        err = conf_text(node, "pattern", true, pattern, sizeof(hook->pattern_text), error);
    if (err == E_OK)
        err = conf_u32(node, "every_s", false, 0, 86400, &hook->every_s, error);
    if (err == E_OK)
        err = conf_u32(node, "timeout_s", false, 1, 3600, &hook->timeout_s, error);
    if (err == E_OK)
        err = read_words(node, hook, error);
    if (err != E_OK)
        return err;
    int wrong = regcomp(&hook->pattern, pattern, REG_EXTENDED | REG_NOSUB);
    if (wrong == 0)
        return E_OK;
    regerror(wrong, &hook->pattern, why, sizeof(why));
    return conf_fail(node, error, "pattern \"%.60s\": %s", pattern, why);
}

static err_t read_senders(const struct conf_node *root, struct hooks *out, struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(root, "senders", &list, error);
    if (err == E_OK && list == NULL) {
        snprintf(out->senders[out->sender_count++], HOOK_NAME_MAX, "quorate");
        snprintf(out->senders[out->sender_count++], HOOK_NAME_MAX, "quorate-gm");
    }
    if (conf_count(list) > HOOK_SENDER_MAX)
        return conf_fail(list, error, "senders: expected at most %d users", HOOK_SENDER_MAX);
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++)
        err = conf_item_text(conf_item(list, i), out->senders[out->sender_count++], HOOK_NAME_MAX, error);
    return err;
}

static err_t read_root(const struct conf_node *root, struct hooks *out, struct conf_error *error)
{
    static const char *const keys[] = {"socket", "senders", "hooks", NULL};
    const struct conf_node *list = NULL;
    snprintf(out->socket, sizeof(out->socket), "/run/quorate-hooks/log");
    err_t err = conf_only(root, keys, error);
    if (err == E_OK)
        err = conf_text(root, "socket", false, out->socket, sizeof(out->socket), error);
    if (err == E_OK)
        err = read_senders(root, out, error);
    if (err == E_OK)
        err = conf_list(root, "hooks", &list, error);
    if (err == E_OK && (conf_count(list) < 1 || conf_count(list) > HOOK_MAX))
        return conf_fail(root, error, "hooks: expected a list of 1 to %d hooks", HOOK_MAX);
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++) {
        err = read_hook(conf_item(list, i), &out->list[i], error);
        out->count += err == E_OK;
    }
    return err;
}

err_t hooks_config_read(struct hooks *out, const char *path, struct conf_error *error)
{
    struct conf_file *file = NULL;
    memset(out, 0, sizeof(*out));
    err_t err = conf_open(&file, path, error);
    if (err != E_OK)
        return err;
    err = read_root(conf_root(file), out, error);
    conf_free(file);
    if (err != E_OK)
        hooks_close(out);
    return err;
}

void hooks_close(struct hooks *hooks)
{
    while (hooks->count > 0)
        regfree(&hooks->list[--hooks->count].pattern);
}

/* The next field into out; false: it is empty or too long. */
static bool take(const char **at, char out[HOOK_FIELD_MAX])
{
    size_t len = strcspn(*at, " ");
    if (len == 0 || len >= HOOK_FIELD_MAX || (*at)[len] == '\0')
        return false;
    memcpy(out, *at, len);
    out[len] = '\0';
    *at += len + 1;
    return true;
}

err_t hook_line_read(struct hook_line *out, const char *message)
{
    char process[HOOK_FIELD_MAX], *end;
    if (message[0] != '<' || message[1] < '0' || message[1] > '9')
        return E_RANGE;
    out->severity = (unsigned)strtoul(message + 1, &end, 10) & 7;
    if (strncmp(end, ">1 ", 3) != 0)
        return E_RANGE;
    const char *at = end + 3;
    if (!take(&at, out->time) || !take(&at, out->host) || !take(&at, out->program) || !take(&at, process) ||
        !take(&at, out->name) || at[0] != '[')
        return E_RANGE;
    out->text = strstr(at, "] "); /* our own data: no "]" in it */
    if (out->text == NULL)
        return E_RANGE;
    out->text += 2;
    return E_OK;
}

bool hook_wants(struct hook *hook, const struct hook_line *line, uint64_t now_ms)
{
    if (regexec(&hook->pattern, line->text, 0, NULL, 0) != 0)
        return false;
    if (hook->has_run && now_ms - hook->run_ms < 1000u * (uint64_t)hook->every_s) {
        hook->held_back++;
        return false;
    }
    return true;
}

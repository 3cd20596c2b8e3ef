#include "base/conf/conf_env.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/conf/conf_node.h"

/* Returns the section that "NAME=value" sets, or NULL. */
static const char *section_of(const struct conf_env *env, const char *variable)
{
    const char *equals = strchr(variable, '=');
    if (equals == NULL || equals[1] == '\0' || strncmp(variable, env->prefix, strlen(env->prefix)) != 0)
        return NULL;
    const char *name = variable + strlen(env->prefix);
    for (const char *const *section = env->sections; *section != NULL; section++)
        if (strncasecmp(name, *section, strlen(*section)) == 0 && name[strlen(*section)] == '_')
            return *section;
    return NULL;
}

bool conf_env_is_set(const struct conf_env *env)
{
    for (char *const *variable = env->variables; *variable != NULL; variable++)
        if (section_of(env, *variable) != NULL)
            return true;
    return false;
}

static err_t fail(const char *variable, const char *message, struct conf_error *error)
{
    *error = (struct conf_error){0};
    snprintf(error->file, sizeof(error->file), "%.*s", (int)strcspn(variable, "="), variable);
    snprintf(error->message, sizeof(error->message), "%s", message);
    return E_CONFIG;
}

/* Every variable is stored as a list of its items. Readers of a single value use setting_variable. */
static err_t set(config_setting_t *group, const char *name, char *variable, struct conf_error *error)
{
    char key[CONF_PLACE_MAX] = "", items[CONF_ENV_VALUE_MAX];
    for (size_t i = 0; name[i] != '=' && i + 1 < sizeof(key); i++)
        key[i] = (char)tolower((unsigned char)name[i]);
    if (snprintf(items, sizeof(items), "%s", strchr(name, '=') + 1) >= (int)sizeof(items))
        return fail(variable, "the value is too long", error);
    const config_setting_t *old = config_setting_get_member(group, key);
    if (old != NULL)
        config_setting_remove_elem(group, (unsigned)config_setting_index(old));
    config_setting_t *list = config_setting_add(group, key, CONFIG_TYPE_LIST);
    if (list == NULL)
        return fail(variable, "invalid setting name", error);
    config_setting_set_hook(list, variable);
    for (char *rest = items; rest != NULL;)
        if (config_setting_set_string_elem(list, -1, strsep(&rest, ",")) == NULL)
            return E_NO_MEMORY;
    return E_OK;
}

err_t conf_env_apply(struct conf_file *file, const struct conf_env *env, struct conf_error *error)
{
    config_setting_t *root = config_root_setting(setting_of(conf_root(file))->config);
    for (char *const *variable = env->variables; *variable != NULL; variable++) {
        const char *section = section_of(env, *variable);
        if (section == NULL)
            continue;
        const struct conf_node *existing = NULL;
        err_t err = conf_group(node_of(root), section, &existing, error);
        if (err != E_OK)
            return err;
        config_setting_t *group = existing != NULL ? config_setting_get_member(root, section)
                                                   : config_setting_add(root, section, CONFIG_TYPE_GROUP);
        if (group == NULL)
            return E_NO_MEMORY;
        err = set(group, *variable + strlen(env->prefix) + strlen(section) + 1, *variable, error);
        if (err != E_OK)
            return err;
    }
    return E_OK;
}

/* conf_env_fuzz.c - any variable is either rejected or read back verbatim, and sets nothing else. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf/conf_env.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void apply(const char *start, const uint8_t *data, size_t size)
{
    static const char *const sections[] = {"node", NULL};
    char variable[2 * CONF_ENV_VALUE_MAX];
    char *const variables[] = {variable, NULL};
    const struct conf_env env = {"KSD_", sections, variables};
    struct conf_file *file = NULL;
    struct conf_error error;
    const struct conf_node *node = NULL;
    const char *value = NULL;
    snprintf(variable, sizeof(variable), "%s%.*s", start, (int)size, size > 0 ? (const char *)data : "");
    if (conf_open_text(&file, "fuzz", "", 0, &error) != E_OK)
        abort();
    if (conf_env_apply(file, &env, &error) == E_OK) {
        if (conf_only(conf_root(file), sections, &error) != E_OK ||
            conf_group(conf_root(file), "node", &node, &error) != E_OK || conf_count(node) > 1 ||
            conf_long_text(node, "key", &value, &error) != E_OK)
            abort();
        if (value != NULL && strcmp(value, variable + strlen("KSD_NODE_KEY=")) != 0)
            abort();
    }
    conf_free(file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    apply("KSD_NODE_", data, size);
    apply("KSD_NODE_KEY=", data, size);
    return 0;
}

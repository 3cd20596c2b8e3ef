#include "gm-agent/show/status.h"

#include <string.h>
#include <strings.h>

bool status_normalize(const char *line, char out[STATUS_COMMAND_MAX])
{
    static const char suffix[] = " json";
    size_t len = 0;
    for (const char *c = line; *c != '\0'; c++) {
        if (len + 1 == STATUS_COMMAND_MAX) {
            len = 0;
            break;
        }
        if (strchr(" \t\r\n", *c) == NULL)
            out[len++] = *c;
        else if (len != 0 && out[len - 1] != ' ')
            out[len++] = ' ';
    }
    while (len != 0 && out[len - 1] == ' ')
        len--;
    out[len] = '\0';
    const bool json = len > strlen(suffix) && strcasecmp(out + len - strlen(suffix), suffix) == 0;
    if (json)
        out[len - strlen(suffix)] = '\0';
    return json;
}

const char *status_words(const char *line, char out[STATUS_COMMAND_MAX])
{
    status_normalize(line != NULL ? line : "", out);
    const char *blank = strchr(out, ' ');
    return blank != NULL ? blank + 1 : "";
}

bool status_is_own_group(const struct status_view *view)
{
    char words[STATUS_COMMAND_MAX];
    const char *command = status_words(view->line, words), *name = strstr(command, "group ");
    return name == NULL || strcmp(name + strlen("group "), view->agent->config->group_name) == 0;
}

size_t status_text(const struct status_view *view, const struct status_renderer *renderer, char *out,
                   size_t cap)
{
    if (cap == 0)
        return 0;
    out[0] = '\0';
    FILE *f = fmemopen(out, cap, "w");
    if (f == NULL)
        return 0;
    renderer->text(f, view);
    fclose(f);
    out[cap - 1] = '\0';
    return strlen(out);
}

size_t status_json(const struct status_view *view, const struct status_renderer *renderer, char *out,
                   size_t cap)
{
    json_t *root = renderer->json(view);
    size_t len = 0;
    if (root != NULL && cap > 1) {
        len = json_dumpb(root, out, cap - 2, JSON_INDENT(2) | JSON_SORT_KEYS);
        if (len > cap - 2)
            len = 0; /* A truncated document would be invalid. */
        out[len++] = '\n';
    }
    if (cap != 0)
        out[len < cap ? len : cap - 1] = '\0';
    json_decref(root);
    return len;
}

bool status_is_error(const char *answer)
{
    json_t *root = json_loads(answer, 0, NULL);
    const bool is_error = (answer[0] == '%' && answer[1] == ' ') || json_object_get(root, "error") != NULL;
    json_decref(root);
    return is_error;
}

static void unknown_text(FILE *f, const struct status_view *view)
{
    (void)view;
    fputs("% unknown command; see 'gm-agent help all'\n", f);
}

static json_t *unknown_json(const struct status_view *view)
{
    (void)view;
    return json_pack("{s:s}", "error", "unknown command");
}

const struct status_renderer status_unknown = {unknown_text, unknown_json};

uint64_t status_left_s(uint64_t at_ms, uint64_t now_ms)
{
    return at_ms == TIME_NEVER || at_ms <= now_ms ? 0 : (at_ms - now_ms) / 1000;
}

const char *status_transform(const struct esp_suite *suite, char out[64])
{
    const char *hmac = suite->auth == AUTH_HMAC_SHA256   ? "sha256"
                       : suite->auth == AUTH_HMAC_SHA384 ? "sha384"
                       : suite->auth == AUTH_HMAC_SHA512 ? "sha512"
                       : suite->auth == AUTH_HMAC_SHA1   ? "sha"
                                                         : NULL;
    if (hmac != NULL)
        snprintf(out, 64, "esp-%u-aes esp-%s-hmac", suite->key_bits, hmac);
    else
        snprintf(out, 64, "esp-gcm %u", suite->key_bits);
    return out;
}

const char *status_transform_ios(const struct esp_suite *suite, char out[64])
{
    char words[64];
    status_transform(suite, words);
    if (suite->key_bits != 128)
        snprintf(out, 64, "%s", words);
    else if (suite->auth != AUTH_NONE)
        snprintf(out, 64, "esp-aes%s", words + strlen("esp-128-aes"));
    else
        snprintf(out, 64, "esp-gcm");
    return out;
}

const char *status_addr(const struct addr *addr, char out[ADDR_TEXT_MAX])
{
    if (addr->family == 0)
        snprintf(out, ADDR_TEXT_MAX, "0.0.0.0");
    else
        addr_format(addr, out);
    return out;
}

uint32_t status_window(const struct status_view *view)
{
    return view->has_replay ? view->replay.window : 0;
}

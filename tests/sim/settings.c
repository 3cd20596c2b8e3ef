#include "tests/sim/settings.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/view/view_doc.h"
#include "base/file_read.h"
#include "gm-agent/config/enrol.h"
#include "proto/group/member_report.h"
#include "server/config/config.h"
#include "storage/group_setting.h"

enum { KIND_COUNT = SETTINGS_VARIED + 1, ROTATION = 7, TEXT_MAX = 4096 };

static const char *const kind_names[KIND_COUNT] = {"shipped", "shortened", "varied"};
static struct group_config shipped_group;
static struct gm_config shipped_agent;
static enum settings_kind run_kind;
static bool is_forced;
static uint64_t run_seed;
static char changes[TEXT_MAX];

static void require(bool condition, const char *what, const char *why)
{
    if (condition)
        return;
    fprintf(stderr, "cannot read the shipped %s: %s\n", what, why);
    exit(1);
}

static void read_group(void)
{
    char text[TEXT_MAX];
    struct conf_error error = {0};
    struct ksd_config *config = NULL;
    struct config_text policy = {.name = QUORATE_SOURCE_DIR "/deploy/container/group.conf", .text = text};
    const int fd = open(policy.name, O_RDONLY | O_CLOEXEC);
    require(fd >= 0 && file_read(fd, (uint8_t *)text, sizeof(text), &policy.len) == E_OK &&
                policy.len < sizeof(text),
            "policy", policy.name);
    close(fd);
    require(config_policy_read(&config, &policy, &error) == E_OK, "policy", error.message);
    shipped_group = config->groups[0];
    config_free(config);
}

static void read_agent(void)
{
    char directory[] = "/tmp/quorate-settings-XXXXXX", path[sizeof(directory) + 16];
    struct conf_error error = {0};
    const struct enrol_site site = {.member = addr_v4(10, 1, 30, 1),
                                    .backend = "auto",
                                    .wan = {{"wan0"}, 1},
                                    .lan = {{"lan0"}, 1},
                                    .token_id = "0123456789abcdef"};
    require(mkdtemp(directory) != NULL, "agent settings", directory);
    snprintf(path, sizeof(path), "%s/gm-agent.conf", directory);
    err_t err = enrol_rehearse(&site, path, &shipped_agent, &error);
    rmdir(directory);
    require(err == E_OK, "agent settings", error.message);
    secret_close(&shipped_agent.psk);
    shipped_agent.server_count = 0;
    if (shipped_agent.report_interval_s == 0) /* The oracles need its value. */
        shipped_agent.report_interval_s = REPORT_INTERVAL_S;
    strcpy(shipped_agent.state_file, "simulated"); /* The default depends on the host. */
}

bool settings_force(const char *name)
{
    for (run_kind = 0; run_kind < (enum settings_kind)KIND_COUNT; run_kind++)
        if (strcmp(name, kind_names[run_kind]) == 0)
            return is_forced = true;
    return false;
}

void settings_begin(uint64_t seed)
{
    const unsigned turn = seed % ROTATION;
    if (shipped_group.tek_lifetime_s == 0) {
        read_group();
        read_agent();
    }
    run_seed = seed;
    changes[0] = '\0';
    if (!is_forced)
        run_kind = turn == 2 || turn == 5 ? SETTINGS_VARIED
                   : turn == 3            ? SETTINGS_SHORTENED
                                          : SETTINGS_SHIPPED;
}

bool settings_are(enum settings_kind kind)
{
    return run_kind == kind;
}

static uint32_t scale(uint32_t shipped_s, uint32_t tek_s)
{
    return (uint32_t)((uint64_t)shipped_s * tek_s / shipped_group.tek_lifetime_s);
}

struct group_config settings_group(uint32_t short_tek_s)
{
    struct group_config config = shipped_group;
    if (settings_are(SETTINGS_SHIPPED))
        return config;
    config.tek_lifetime_s = short_tek_s;
    config.kek_lifetime_s = scale(shipped_group.kek_lifetime_s, short_tek_s);
    settings_fit_reserve(&config);
    return config;
}

void settings_fit_reserve(struct group_config *config)
{
    static const uint32_t sixths[] = {0, 3, 0, 2, 0};
    config->reserve_s = settings_are(SETTINGS_VARIED)
                            ? config->tek_lifetime_s * sixths[run_seed / ROTATION % ARRAY_LEN(sixths)] / 6
                            : scale(shipped_group.reserve_s, config->tek_lifetime_s);
    if (config->reserve_s != 0)
        config->kek_lifetime_s = MAX(config->kek_lifetime_s, 2 * config->tek_lifetime_s);
}

json_t *settings_json(const struct group_config *config)
{
    json_t *json = view_doc_group(config);
    json_object_del(json, "name");
    json_object_del(json, "identity");
    json_object_set_new(json, "protocol", json_string(setting_word("protocol", config->protocol)));
    json_object_set_new(json, "server_address", json_string("10.1.11.2"));
    return json;
}

const struct gm_config *settings_agent(void)
{
    return &shipped_agent;
}

void settings_note(const char *name, const char *value)
{
    char entry[SETTING_NAME_MAX + SETTING_TEXT_MAX + 4];
    const size_t len = strlen(changes);
    snprintf(entry, sizeof(entry), "%s=%s, ", name, value);
    if (strstr(changes, entry) == NULL)
        snprintf(changes + len, sizeof(changes) - len, "%s", entry);
}

void settings_note_group(const struct group_config *config)
{
    char text[SETTING_TEXT_MAX];
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++) {
        const bool names_group = (s->flags & SETTING_REQUIRED) != 0 && strchr(s->name, '.') == NULL;
        if (!names_group && !setting_equal(s, config, &shipped_group))
            settings_note(s->name, setting_format(s, config, text));
    }
}

void settings_print(void)
{
    const size_t len = strlen(changes);
    fprintf(stderr, "  --settings %s; changed: %.*s\n", kind_names[run_kind], len != 0 ? (int)len - 2 : 4,
            len != 0 ? changes : "none");
}

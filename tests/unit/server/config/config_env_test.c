/* config_env_test.c - node settings from KSD_* environment variables. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/conf_env.h"
#include "server/config/config.h"
#include "tests/lib/test.h"

#define NODE "node = { listen = \"10.1.11.2\"; port = 900; };\n"
#define ENV(...) ((const char *const[]){__VA_ARGS__, NULL})

static struct conf_error error;

/* env holds names and values in turn. Returns NULL if the configuration is invalid. */
static struct ksd_config *load(const char *text, const char *const *env)
{
    char path[] = "/tmp/ksd-env-XXXXXX";
    struct ksd_config *config = NULL;
    int fd = mkstemp(path);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
    for (size_t i = 0; env[i] != NULL; i += 2)
        assert_int_equal(setenv(env[i], env[i + 1], 1), 0);
    err_t err = config_read(&config, path, &error);
    assert_int_equal(err, config != NULL ? E_OK : E_CONFIG);
    for (size_t i = 0; env[i] != NULL; i += 2)
        unsetenv(env[i]);
    unlink(path);
    return config;
}

static void rejects(const char *name, const char *value, const char *message)
{
    assert_null(load(NODE, ENV(name, value)));
    assert_string_equal(error.file, name);
    if (strstr(error.message, message) == NULL)
        fail_msg("%s: %s", name, error.message);
}

static void a_variable_gets_the_type_of_its_setting(void **state)
{
    (void)state;
    struct ksd_config *config = load(
        "", ENV("KSD_NODE_LISTEN", "10.1.11.2", "KSD_NODE_PORT", "849", "KSD_NODE_DATA_DIR", "/a,b \"c\";",
                "KSD_NODE_NODE_KEY_FILE", "123", "KSD_API_LOOPBACK_WRITES", "true", "KSD_API_LISTEN",
                "127.0.0.1, 10.1.11.2:9443", "KSD_API_NAMES", "ks.example.net", "KSD_LOG_EVENT_TRACES", "7"));
    assert_non_null(config);
    assert_int_equal(config->listen.port, 849);
    assert_string_equal(config->data_dir, "/a,b \"c\";");
    assert_string_equal(config->node_key_file, "123");
    assert_true(config->api.loopback_writes);
    assert_int_equal(config->api.remote[0].port, 9443);
    assert_string_equal(config->api.names, "DNS:ks.example.net");
    assert_int_equal(config->log.traces[0], 7);
    config_free(config);
}

static void a_variable_overrides_the_file_unless_it_is_empty(void **state)
{
    (void)state;
    struct ksd_config *config =
        load(NODE, ENV("KSD_NODE_LISTEN", "10.1.12.2", "KSD_NODE_PORT", "", "KSD_CLUSTER_PORT", "",
                       "KSD_OPTIONS", "-x", "KSD_NODES", "3"));
    assert_non_null(config);
    assert_int_equal(config->listen.addr.bytes[2], 12);
    assert_int_equal(config->listen.port, 900);
    assert_int_equal(config->cluster.addr.family, 0);
    config_free(config);
}

static void an_error_names_the_variable(void **state)
{
    (void)state;
    char huge[CONF_ENV_VALUE_MAX + 1] = "";
    memset(huge, ',', sizeof(huge) - 1);
    rejects("KSD_NODE_LISTN", "10.1.11.2", "node.listn");
    rejects("KSD_NODE_PORT", "848x", "848x");
    rejects("KSD_NODE_PORT", "-1", "1 to 65535");
    rejects("KSD_NODE_PORT", "99999999999999999999999", "1 to 65535");
    rejects("KSD_IKE_LEGACY", "yes", "true or false");
    rejects("KSD_API_LISTEN", "127.0.0.1,nowhere", "nowhere");
    rejects("KSD_API_NAMES", huge, "too long");
    rejects("KSD_NODE_", "1", "invalid setting name");
    rejects("KSD_NODE_A.B", "1", "invalid setting name");
}

static void a_mistyped_section_in_the_file_is_still_an_error(void **state)
{
    (void)state;
    assert_null(load("\nnode = 1;", ENV("KSD_NODE_LISTEN", "10.1.11.2")));
    assert_int_equal(error.line, 2);
}

static void advertised_addresses_have_defaults(void **state)
{
    (void)state;
    static const struct {
        const char *gdoi, *gdoi_advertise, *raft, *raft_advertise; /* the settings */
        const char *member_host, *member_address, *peer;           /* the result */
    } cases[] = {
        {"10.0.0.1", "", "172.16.0.1", "", "", "10.0.0.1", "none"},
        {"10.0.0.1", "", "172.16.0.1", "raft.example", "", "10.0.0.1", "raft.example"},
        {"10.0.0.1", "", "10.0.0.1", "192.0.2.1", "", "none", "192.0.2.1"},
        {"10.0.0.1", "", "0.0.0.0", "", "", "none", "10.0.0.1"},
        {"0.0.0.0", "", "0.0.0.0", "ks.example", "ks.example", "none", "ks.example"},
        {"0.0.0.0", "KS.example:849", "0.0.0.0", "", "ks.example", "none", "ks.example"},
        {"::", "[2001:db8::1]:849", "::", "pod", "2001:db8::1", "2001:db8::1", "pod"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[ADDR_TEXT_MAX];
        struct ksd_config *c = load("", ENV("KSD_NODE_LISTEN", cases[i].gdoi, "KSD_NODE_ADVERTISE",
                                            cases[i].gdoi_advertise, "KSD_CLUSTER_LISTEN", cases[i].raft,
                                            "KSD_CLUSTER_ADVERTISE", cases[i].raft_advertise));
        assert_non_null(c);
        assert_string_equal(c->member_endpoint.host, cases[i].member_host);
        assert_string_equal(addr_format(&c->member_address, text), cases[i].member_address);
        assert_string_equal(c->advertise_name[0] != '\0' ? c->advertise_name
                                                         : addr_format(&c->advertise, text),
                            cases[i].peer);
        config_free(c);
    }
    rejects("KSD_NODE_ADVERTISE", "0.0.0.0", "unicast");
    rejects("KSD_NODE_ADVERTISE", "10.1.2", "unicast");
    assert_null(load(NODE, ENV("KSD_CLUSTER_LISTEN", "::", "KSD_CLUSTER_ADVERTISE", "::")));
    assert_string_equal(error.file, "KSD_CLUSTER_ADVERTISE");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_variable_gets_the_type_of_its_setting),
        cmocka_unit_test(a_variable_overrides_the_file_unless_it_is_empty),
        cmocka_unit_test(advertised_addresses_have_defaults),
        cmocka_unit_test(an_error_names_the_variable),
        cmocka_unit_test(a_mistyped_section_in_the_file_is_still_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* What the probes of one branch mean for the step from receive-only to passive mode. */
#include <string.h>

#include "api/health/health_internal.h"
#include "tests/lib/test.h"

static struct health health;
static struct group_record record;
static struct member_status status;
static struct path_site site, neighbours[2];
static struct identity peer;

/* The branch has two neighbours, and hears both. */
static int setup(void **)
{
    static struct path_map map = {.sites = &site, .site_count = 1};
    static struct path_router router = {.identity = &peer.type};
    peer = identity_from_addr(&(struct addr){AF_INET, {10, 1, 14, 2}});
    record = (struct group_record){};
    status = (struct member_status){.datapath = REPORT_DATAPATH_WORKS,
                                    .site = {.host_name = "gm1", .is_probing = true}};
    status.site.addresses[0] = (struct site_address){addr_v4(192, 168, 13, 1), 24};
    site = (struct path_site){.position = path_position(&status.site.addresses[0]),
                              .target = status.site.addresses[0].addr,
                              .path_count = 2};
    for (size_t i = 0; i < ARRAY_LEN(neighbours); i++) {
        neighbours[i] = (struct path_site){.is_active = true, .routers = &router, .router_count = 1};
        site.paths[i] = (struct path){&neighbours[i], PATH_WORKS, .is_probed = true};
    }
    health.paths = &map;
    return 0;
}

/* expected is a part of the obstacle, or null if there must be none. */
static void expect_obstacle(const struct member_status *report, const char *expected)
{
    const struct member_record member = {.identity =
                                             identity_from_addr(&(struct addr){AF_INET, {10, 1, 13, 2}})};
    health.groups[1] =
        (struct health_group){.record = &record, .rollout = {GROUP_MODE_RECEIVE_ONLY, .members = 2}};
    health_add_readiness(&health, 0, &member, report);
    json_t *rollout = rollout_json(&health.groups[1]);
    const char *obstacle =
        json_string_value(json_object_get(json_object_get(rollout, "required_before"), "passive"));
    if (expected == nullptr ? obstacle != nullptr
                            : obstacle == nullptr || strstr(obstacle, expected) == nullptr)
        fail_msg("expected \"%s\", but got %s", expected != nullptr ? expected : "none",
                 json_dumps(rollout, 0));
    json_decref(rollout);
}

static void every_path_must_work(void **)
{
    expect_obstacle(&status, nullptr);
    site.paths[0].state = PATH_UNVERIFIED;
    expect_obstacle(&status, "wait for probes to reach branch 10.1.13.2 (ESP from 10.1.14.2");
    site.paths[1] = (struct path){&neighbours[1], .reception = RECEPTION_SILENT, .is_probed = true};
    expect_obstacle(&status, "192.168.13.1 does not arrive");
    site.paths[1].reception = RECEPTION_SHORT_ONLY;
    expect_obstacle(&status, "only in small packets");
    site.paths[1].state = PATH_ACCEPTED;
    expect_obstacle(&status, "not verified yet");
    neighbours[0].is_active = false;
    expect_obstacle(&status, nullptr);
    health.paths = nullptr;
    expect_obstacle(&status, "not verified yet");
}

static void a_branch_without_probes_needs_confirmation(void **)
{
    expect_obstacle(nullptr, "third-party router");
    site.path_count = 0;
    expect_obstacle(&status, "no other site sends probes");
    site.is_ambiguous = true;
    expect_obstacle(&status, "same site address");
    status.paths.report = (struct path_report){1, .observations = {{.sending = SENDING_UNPROTECTED}}};
    expect_obstacle(&status, "does not encrypt its probes");
    status.site.is_probing = false;
    expect_obstacle(&status, "0.7.0 or older); no probe can verify it");
    record.config.path_probes = GROUP_PROBES_OFF;
    expect_obstacle(&status, "the group's probes");
    status.datapath = REPORT_DATAPATH_NONE;
    expect_obstacle(&status, nullptr);
}

static void an_unlisted_interface_delays_the_step(void **)
{
    status.problem = REPORT_PROBLEM_UNLISTED;
    strcpy(status.why, "list vlan7");
    expect_obstacle(&status, "branch 10.1.13.2 (list vlan7)");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(every_path_must_work, setup),
        cmocka_unit_test_setup(a_branch_without_probes_needs_confirmation, setup),
        cmocka_unit_test_setup(an_unlisted_interface_delays_the_step, setup),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}

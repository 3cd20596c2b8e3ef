/* The routes that show reported networks and paths. Router n has the address 10.0.n.2 and the LAN 192.168.n.0/24,
 * and the map has one path to it, from router n - 1. */
#include "api/inventory/router_sites.h"
#include "tests/unit/api/api_fixture.h"
#include "tests/unit/api/ksctl_run.h"

enum { G1 = 7, G2 = 9, COUNT = 100, CROWDED = 3, IMPOSTOR = 5, STANDBY = 6, REPLACED = 7, FAILED = 99 };

static struct identity identities[COUNT];
static struct path_router routers[COUNT];
static struct path_site sites[COUNT];
static struct path_map map = {1, sites, .site_count = COUNT};

static struct path_map *get_map(void *context)
{
    (void)context;
    return path_map_retain(&map);
}

static struct site_address lan_address(uint8_t n)
{
    return (struct site_address){addr_v4(192, 168, n, 1), 24};
}

static void add_network(struct site *site, const char *prefix, enum site_protection protection)
{
    site_add_network(site, &(struct site_network){prefix_of(prefix), protection});
}

static struct site site_of(uint8_t n, uint32_t group_id)
{
    struct site site = {.addresses = {lan_address(n)}, .is_probing = true};
    snprintf(site.host_name, sizeof(site.host_name), n == IMPOSTOR ? "Site1" : "gw%u.example", n);
    site_add_network(&site, &(struct site_network){site_address_lan(site.addresses),
                                                   group_id == G1 ? SITE_ENCRYPTED : SITE_CLEARTEXT});
    if (n == 1) {
        add_network(&site, "172.16.0.0/24", SITE_CLEARTEXT);
        add_network(&site, "fd00:1::/64", group_id == G2 ? SITE_PARTLY_ENCRYPTED : SITE_CLEARTEXT);
    } else if (n == IMPOSTOR) {
        add_network(&site, "10.0.1.2/32", SITE_ENCRYPTED);
        add_network(&site, "192.168.1.77/32", SITE_ENCRYPTED);
    } else if (n == STANDBY) {
        add_network(&site, "192.168.99.0/24", SITE_ENCRYPTED);
        add_network(&site, "192.168.50.0/24", SITE_ENCRYPTED); /* learned from the active router */
        site.addresses[0] = lan_address(FAILED);
    }
    for (uint8_t i = 0; n == CROWDED && i < 50; i++)
        site_add_network(&site, &(struct site_network){{addr_v4(172, 17, i, 0), 24}, SITE_CLEARTEXT});
    return site;
}

static void put_router(struct store_txn *txn, uint8_t n, uint32_t group_id)
{
    char address[ADDR_TEXT_MAX], name[16], labels[64];
    uint8_t row[4096];
    snprintf(address, sizeof(address), "10.0.%u.2", n);
    snprintf(name, sizeof(name), "Site%u", n);
    snprintf(labels, sizeof(labels), "asset=%u\nowner=us\nregion=%s\n", n,
             n % 2 != 0 ? "north-east" : "north");
    struct member_record member = fixture_member(group_id, address, 0x0a);
    member.proof = PROOF_PSK;
    member.peer_level = n == REPLACED ? PEER_FOREIGN : PEER_LEVEL;
    identities[n] = member.identity;
    put_member(txn, &member);
    const struct member_status status = {.datapath =
                                             n == FAILED ? REPORT_DATAPATH_CLOSED : REPORT_DATAPATH_WORKS,
                                         .backend = "xfrm",
                                         .mode_known = true,
                                         .mode = n == FAILED ? GROUP_MODE_RECEIVE_ONLY : GROUP_MODE_ENCRYPT,
                                         .interval_s = 240,
                                         .heard_ms = n == REPLACED ? member.last_ms - 1000 : FIXTURE_NOW_MS,
                                         .site = site_of(n, group_id)};
    struct writer w = writer_over(row, sizeof(row));
    status_record_encode(&w, &(struct status_record){group_id, member.identity, status});
    fixture_put(txn, TABLE_REPORT, member_row_key(group_id, &member.identity), &w);
    w = writer_over(row, sizeof(row));
    branch_record_encode(&w, &(struct branch_record){member.identity, BRANCH_PSK, .modified_ms = 1,
                                                     .group_count = 1U + (n == 1), .groups = {G1, G2},
                                                     .site = bytes_of_text(name),
                                                     .labels = bytes_of_text(labels)});
    fixture_put(txn, TABLE_BRANCH, branch_row_key(&member.identity), &w);
}

static int compare_positions(const void *first, const void *second)
{
    const struct path_site *a = first, *b = second;
    return (a->position > b->position) - (a->position < b->position);
}

static void build_map(void)
{
    struct path_site *by_number[COUNT] = {0};
    for (size_t n = 0; n < COUNT; n++) {
        const struct site_address address = lan_address((uint8_t)n);
        routers[n] = (struct path_router){(const uint8_t *)&identities[n], .is_active = true};
        sites[n] = (struct path_site){.group_id = G1,
                                      .position = path_position(&address),
                                      .lan = site_address_lan(&address),
                                      .router_count = 1,
                                      .path_count = 2,
                                      .has_inbound_path = true,
                                      .has_outbound_path = true,
                                      .routers = &routers[n]};
    }
    qsort(sites, COUNT, sizeof(*sites), compare_positions);
    for (size_t i = 0; i < COUNT; i++)
        by_number[sites[i].routers - routers] = &sites[i];
    for (size_t n = 0; n < COUNT; n++) {
        by_number[n]->paths[0] = (struct path){by_number[(n + COUNT - 1) % COUNT], .state = PATH_WORKS};
        by_number[n]->paths[1] = (struct path){by_number[(n + 1) % COUNT], .state = PATH_WORKS};
    }
    by_number[0]->paths[0] = (struct path){by_number[FAILED], PATH_BROKEN, .is_attributed = true};
    by_number[1]->paths[0].state = PATH_UNVERIFIED;
    by_number[2]->paths[0] = (struct path){by_number[1], PATH_LIMITED, .longest = 1318, .fault_s = 86400};
    by_number[11]->paths[0].state = PATH_BROKEN;
}

static int setup(void **state)
{
    static struct fixture f;
    struct store_txn *txn;
    fixture_open(&f);
    assert_ok(store_begin_write(f.store, &txn));
    store_clear(txn, TABLE_MEMBER);
    store_clear(txn, TABLE_REPORT);
    for (unsigned n = 0; n < COUNT; n++)
        put_router(txn, (uint8_t)n, G1);
    put_router(txn, 1, G2);
    assert_ok(store_commit(txn));
    build_map();
    f.options.path_map = get_map;
    fixture_serve(&f);
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    fixture_close(*state);
    return 0;
}

/* The expected JSON has single quotes. With a field, it lists that field of each element. */
static void expect(void **state, const char *target, const char *path, const char *field,
                   const char *expected)
{
    struct answer a = get(*state, target);
    assert_int_equal(a.status, 200);
    json_t *value = at(&a, path), *fields = json_array();
    for (size_t i = 0; field != NULL && i < json_array_size(value); i++)
        json_array_append(fields, json_object_get(json_array_get(value, i), field));
    char *text = json_dumps(field != NULL ? fields : value, JSON_COMPACT | JSON_ENCODE_ANY);
    assert_non_null(text);
    for (char *quote = text; (quote = strchr(quote, '"')) != NULL;)
        *quote = '\'';
    assert_string_equal(text, expected);
    free(text);
    json_decref(fields);
    answer_close(&a);
}

static void expect_problem(void **state, const char *target, int status, const char *type)
{
    struct answer a = get(*state, target);
    assert_problem(&a, status, type);
    answer_close(&a);
}

static void a_network_has_its_best_protection_in_any_group(void **state)
{
    expect(state, "/v1/branches/Site1", "status.networks", NULL,
           "{'encrypted':['192.168.1.0/24'],'partly_encrypted':['fd00:1::/64'],'cleartext':['172.16.0.0/"
           "24'],'omitted':0}");
    expect(state, "/v1/branches", "branches.3.status.networks.omitted", NULL, "3");
    expect(state, "/v1/branches/10.0.3.2", "status.host_name", NULL, "'gw3.example'");
}

static void a_receive_only_router_encrypts_no_network(void **state)
{
    expect(state, "/v1/branches/Site99", "status.networks.cleartext", NULL, "['192.168.99.0/24']");
}

static void both_searches_find_hosts_and_host_names(void **state)
{
    static const char *const rows[][2] = {
        {"192.168.2.10", "['Site2']"},
        {"172.17.0.0/16", "['Site3']"},
        {"GW42.", "['Site42']"},
        {"fd00:1::9", "['Site1']"},
        {"192.168.99.10", "['Site6','Site99']"},
        {"192.168.200.1", "[]"},
        {"192.168.1.77", "['Site1','Site5']"}, /* A longer prefix does not hide the owner. */
        {"192.168.7.10", "[]"}, /* A third-party router has replaced the agent that reported it. */
    };
    char target[64];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        snprintf(target, sizeof(target), "/v1/branches?q=%s", rows[i][0]);
        expect(state, target, "branches", "site", rows[i][1]);
        snprintf(target, sizeof(target), "/v1/members?group=G1&q=%s", rows[i][0]);
        expect(state, target, "members", "site", rows[i][1]);
    }
}

static void a_report_never_names_a_router(void **state)
{
    expect(state, "/v1/branches?name=Site1", "branches", "identity", "['10.0.1.2']");
    expect(state, "/v1/branches?name=10.0.1.2", "branches", "identity", "['10.0.1.2']");
    expect_problem(state, "/v1/branches/gw2.example", 404, "no-such-branch");
    expect_problem(state, "/v1/branches/192.168.2.10", 404, "no-such-branch");
}

static void a_host_belongs_to_the_routers_with_the_longest_prefix(void **state)
{
    static const struct {
        const char *host;
        uint32_t group_id;
        size_t count, first;
    } rows[] = {{"192.168.1.77", 0, 1, IMPOSTOR},
                {"192.168.1.77", G2, 1, 1},
                {"192.168.99.1", 0, 2, STANDBY},
                {"192.168.50.1", 0, 1, 50}};
    struct fixture *f = *state;
    struct health *health = health_open(&f->options, NULL);
    struct store_txn *txn;
    struct survey survey;
    struct host_routers found;
    assert_ok(store_begin_write(f->store, &txn));
    assert_ok(survey_init(&survey, txn, health, NULL));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct addr host = addr_of(rows[i].host);
        assert_ok(router_sites_find_host(&survey, &host, rows[i].group_id, &found));
        assert_int_equal(found.count, rows[i].count);
        assert_true(identity_equal(&found.entries[0].member, &identities[rows[i].first]));
    }
    survey_close(&survey);
    health_free(health);
    assert_ok(store_commit(txn));
}

static void paths_are_listed_worst_first(void **state)
{
    expect(state, "/v1/paths?limit=5", "paths", "state",
           "['broken','broken','limited','unverified','works']");
    expect(state, "/v1/paths?state=broken", "paths", "site_fault", "[false,true]");
    expect(state, "/v1/paths?state=broken,limited&limit=1", "total", NULL, "3");
    expect(state, "/v1/paths?state=broken", "counts", NULL,
           "{'broken':2,'limited':1,'accepted':0,'unverified':1,'works':196}");
    expect(state, "/v1/paths?group=vpn%202%2F%C3%A9", "total", NULL, "0");
    expect(state, "/v1/paths?branch=Site1", "paths", "state", "['limited','unverified','works','works']");
    expect(state, "/v1/branches/Site1", "status.faulty_paths", NULL, "1");
    expect_problem(state, "/v1/paths?state=broken,", 400, "bad-request");
    expect_problem(state, "/v1/paths?branch=Atlantis", 404, "no-such-branch");
}

static void ksctl_shows_networks_and_paths(void **state)
{
    static const char *const rows[][2] = {
        {"branch list 172.17.4.4",
         "gw3.example  encrypted 192.168.3.0/24, cleartext 172.17.0.0/24 +46, 3 not reported\n"},
        {"branch show Site1", "fd00:1::/64 partly encrypted\nNetwork       : 172.16.0.0/24 cleartext\n"},
        {"branch show Site1", "10.0.1.2 (192.168.1.0/24) -> 10.0.2.2 (192.168.2.0/24) in G1: limited, up to "
                              "1318 bytes, since 1970-01-02"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct run run = ksctl(*state, rows[i][0]);
        if (run.code != 0 || strstr(run.out, rows[i][1]) == NULL)
            fail_msg("%s: %s%s", rows[i][0], run.out, run.err);
        run_close(&run);
    }
}

static void the_summary_names_only_the_faulty_part_of_a_large_network(void **state)
{
    expect(state, "/v1/network", "areas", "value", "['north','north-east']");
    expect(state, "/v1/network", "areas.0.counts.total", NULL, "50");
    expect(state, "/v1/branches?label=region=north", "total", NULL, "50");
    expect_problem(state, "/v1/branches?label=region", 400, "bad-request");
    expect(state, "/v1/network", "branches", "node", "[2,3,4,5,6]");
    expect(state, "/v1/network", "branches.4.site", NULL, "'Site99'");
    expect(state, "/v1/network", "links", "from", "[2,4,6]");
    expect(state, "/v1/network", "links", "to", "[3,5,0]");
    expect(state, "/v1/network?label=", "areas", "value", "['']");
    expect(state, "/v1/network?label=asset", "areas.10.value", NULL, "'99'");
    expect(state, "/v1/network?label=asset", "areas", "values", "[1,1,1,1,1,1,1,1,1,1,1,89]");
    expect(state, "/v1/network?label=asset", "areas.11.counts.total", NULL, "89");
}

/* Site1 has no paths in its second group, and Site99 is not covered by the working router that shares its address. */
static void a_site_needs_evidence_in_each_of_its_groups(void **state)
{
    struct fixture *f = *state;
    expect(state, "/v1/health", "paths", NULL, "{'sites':100,'verified':0}");
    f->health.has_quorum = true;
    expect(state, "/v1/health", "paths", NULL, "{'sites':100,'verified':97}");
    expect(state, "/v1/branches?paths=unverified", "branches", "site", "['Site1','Site7','Site99']");
    expect(state, "/v1/branches?paths=unverified", "branches.1.status.unverified_reason", NULL,
           "'third-party router or older agent'");
    expect_problem(state, "/v1/branches?paths=broken", 400, "bad-request");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_network_has_its_best_protection_in_any_group),
        cmocka_unit_test(a_receive_only_router_encrypts_no_network),
        cmocka_unit_test(both_searches_find_hosts_and_host_names),
        cmocka_unit_test(a_report_never_names_a_router),
        cmocka_unit_test(a_host_belongs_to_the_routers_with_the_longest_prefix),
        cmocka_unit_test(paths_are_listed_worst_first),
        cmocka_unit_test(ksctl_shows_networks_and_paths),
        cmocka_unit_test(the_summary_names_only_the_faulty_part_of_a_large_network),
        cmocka_unit_test(a_site_needs_evidence_in_each_of_its_groups),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}

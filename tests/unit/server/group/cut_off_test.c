/* What previews and evictions say about branches that are cut off, compared with the keys that real agents hold. */
#include "api/view/view.h"
#include "server/policy/policy_pipeline.h"
#include "server/policy/policy_reply.h"
#include "server/rest/evictions.h"
#include "tests/unit/server/group/network.h"

enum { OVERDUE_MS = 13 * 60 * 1000, RETURN_MS = 7 * 60 * 1000 };

static void set_reserve(struct group_config *config, uint32_t hours)
{
    config->reserve_s = 3600 * hours;
    config->tek_lifetime_s = 2 * config->reserve_s;
    config->kek_lifetime_s = 4 * config->reserve_s;
}

static struct network *open_network(void)
{
    struct network *n = network_open(CLUSTER_LEVEL);
    struct group_config config = rig_g1(n->rig)->record.config;
    set_reserve(&config, 12);
    rig_set_g1(n->rig, &config);
    run(n, DEADLINE_MS);
    return n;
}

/* Returns a bit for each site that the entry names. */
static unsigned named_sites(const struct network *n, const json_t *cut_off)
{
    char address[ADDR_TEXT_MAX];
    const json_t *branches = json_object_get(cut_off, "branches");
    unsigned sites = 0;
    for (size_t i = 0; i < AGENTS * json_array_size(branches); i++) {
        addr_format(&n->sites[i % AGENTS].config.local.addr, address);
        if (strcmp(json_string_value(json_array_get(branches, i / AGENTS)), address) != 0)
            continue;
        sites |= 1U << i % AGENTS;
        assert_non_null(strstr(json_string_value(json_object_get(cut_off, "text")), address));
    }
    assert_int_equal(json_integer_value(json_object_get(cut_off, "count")), __builtin_popcount(sites));
    return sites;
}

/* Site 0 is the removed one. */
static void assert_eviction_names(struct network *n, unsigned sites)
{
    const struct eviction_progress now = progress(n);
    json_t *entry = evictions_group_json(core_cut_off_facts(n->rig->core), rig_g1(n->rig), &now);
    const json_t *cut_off = json_object_get(entry, "cut_off");
    const struct tek_entry *stolen = tek_table_longest(&n->sites[0].agent.keys.teks, n->rig->mono_ms);
    assert_int_equal(named_sites(n, cut_off), sites);
    for (size_t i = 1; i < AGENTS && now.step == EVICTION_NONE; i++)
        assert_int_equal(accepts(&n->sites[i], stolen->tek.spi), sites >> i & 1);
    for (int64_t error_ms = -2000; sites != 0 && error_ms <= 2000; error_ms += 4000) {
        json_t *bound =
            view_time(rig_wall(n->rig) + stolen->expires_ms - n->rig->mono_ms + (uint64_t)error_ms);
        const char *stated = json_string_value(json_object_get(cut_off, "keys_expire"));
        assert_int_equal(strcmp(json_string_value(bound), stated) > 0, error_ms > 0);
        json_decref(bound);
    }
    json_decref(entry);
}

static void set_offline(struct network *n, unsigned sites)
{
    for (size_t i = 1; i < AGENTS; i++)
        n->sites[i].offline = sites >> i & 1;
}

static void an_eviction_names_the_branches_that_still_accept_the_router(void **state)
{
    (void)state;
    for (unsigned sites = 0; sites < 8; sites += 2) {
        const unsigned known = sites & 2; /* Site 2 fails too late for the server to notice beforehand. */
        struct network *n = open_network();
        set_offline(n, known);
        run(n, OVERDUE_MS);
        set_offline(n, sites);
        remove_site(n, 0);
        assert_eviction_names(n, known);
        run(n, DEADLINE_MS);
        assert_int_equal(progress(n).step, EVICTION_NONE);
        assert_eviction_names(n, sites);
        set_offline(n, sites | 8); /* A later failure has nothing to do with the eviction. */
        run(n, OVERDUE_MS);
        assert_eviction_names(n, sites);
        set_offline(n, 0);
        for (int i = 0; i < RETURN_MS / TICK_MS; i++)
            tick(n);
        assert_eviction_names(n, 0);
        network_close(n);
    }
}

static void keep_reply(struct policy_draft *draft)
{
    policy_reply_outcome(draft->context, draft, NULL);
    policy_draft_free(draft);
}

/* Checks the sites that the preview names, and a text in its findings. */
static void assert_preview(struct network *n, const struct group_config *config, unsigned sites,
                           const char *text)
{
    struct policy_draft *draft = NULL;
    struct reply reply = {0};
    assert_ok(policy_draft_open(&draft, n->rig->core, NULL, 0));
    assert_ok(policy_make_current(&draft->maker, &draft->document));
    *policy_find_group_named(draft->document, "G1") = *config;
    draft->author.origin = POLICY_BY_REST;
    draft->dry_run = true;
    draft->done = keep_reply;
    draft->context = &reply;
    policy_pipeline_run(draft);
    rig_settle(n->rig);
    assert_int_equal(reply.status, 200);
    assert_int_equal(named_sites(n, json_array_get(json_object_get(reply.body, "cut_off"), 0)), sites);
    char *findings = json_dumps(json_object_get(reply.body, "findings"), 0);
    if (strstr(findings, text) == NULL)
        fail_msg("%s lacks %s", findings, text);
    free(findings);
    reply_close(&reply);
}

static void a_preview_names_the_branches_that_it_disconnects(void **state)
{
    (void)state;
    struct network *n = open_network();
    struct group_config config = rig_g1(n->rig)->record.config;
    set_offline(n, 2 | 4);
    run(n, OVERDUE_MS);
    config.runway++; /* Members do not receive this setting. */
    assert_preview(n, &config, 0, "[]");
    config.activation_s++;
    assert_preview(n, &config, 2 | 4, "disconnected");
    config = rig_g1(n->rig)->record.config;
    config.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 1, 14, 2), 31}};
    config.rule_count = 1; /* This evicts sites 2 and 3. */
    assert_preview(n, &config, 2, "may accept a removed router until");
    network_close(n);
}

static void a_preview_states_the_costs_of_a_reserve(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    struct group_config config = rig_g1(n->rig)->record.config;
    set_reserve(&config, 72);
    assert_preview(n, &config, 0, "a reserve of only 18 h");
    set_reserve(&config, 12);
    assert_preview(n, &config, 0, "accepts a removed router for up to 24 h");
    config.replay_window_ms = 5000;
    config.replay_attribute = SAT_ATTR_PRIVATE_MIN;
    assert_preview(n, &config, 0, "more than 43466 packets per second");
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    config.sid_bits = 12;
    assert_preview(n, &config, 0, "average of 49710 packets per second");
    network_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_eviction_names_the_branches_that_still_accept_the_router),
        cmocka_unit_test(a_preview_names_the_branches_that_it_disconnects),
        cmocka_unit_test(a_preview_states_the_costs_of_a_reserve),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* level6.c - the history at cluster level 6. Most of it takes place in the group PROBED. */
#if RELEASE_LEVEL >= 6

#include "cluster/paths/path_check.h"
#include "history.h"

static const char east[] = "10.2.6.1", west[] = "10.2.6.2";
static uint32_t probed;

static void admit(uint32_t group_id, const char *from, enum peer_level level)
{
    struct command command = admission(group_id, from, from, 0);
    command.u.member_admitted.peer_level = level;
    REQUIRE_OK(commit(&command));
}

static void admit_with_certificate(const char *name, const char *from, uint64_t mark)
{
    struct command command = admission(probed, name, from, mark);
    command.u.member_admitted.path =
        (struct x509_path){1831536000,
                           {{0xa6, 0xa7}, {0xa8, 0xa9}, {0, x509_ca_id_of(pki_der(&root_ca))}},
                           .own_expiry = {1831536000, 1828944000},
                           .ca_expiry = {1863072000, 1860480000},
                           .expiring_ca = 1};
    REQUIRE_OK(commit(&command));
}

static bool is_second(const char *host)
{
    struct prefix peer = range(host, 32);
    return ks_psk_find(state, &peer)->record.is_second;
}

/* The rise of the level marks an enrolled key, and a registration marks the key of a branch. */
static void second_credentials(void)
{
    enrol("10.2.6.3", true);
    admit_with_certificate("enrolled.example.net", "10.2.6.3", 0xf1);
    run_at_level(6);
    admit_with_certificate("listed.example.net", "10.5.0.1", 0xf2);
    REQUIRE(is_second("10.2.6.3") && is_second("10.5.0.1"));
    ACCEPT(MEMBER_REMOVED, member_removed, probed, id("listed.example.net")); /* It remains a holder. */
}

/* The KEK of a renumbered group expires, so a third-party router cannot verify the reset after a bar. */
static void unverified_reset(void)
{
    uint32_t former = probed;
    admit(probed, "10.2.6.4", PEER_FOREIGN);
    admit(probed, "10.2.6.5", PEER_FOREIGN);
    run_for(HOUR_MS);
    configs[PROBED].identity = identity_from_number(6666);
    revise(POLICY_BY_REST);
    probed = current_id(PROBED);
    run_for(31 * MINUTE_MS);
    ACCEPT(MEMBER_BARRED, member_barred, probed, id("10.2.6.5"), "admin");
    run_for(3 * MINUTE_MS);
    REQUIRE(group(former)->keys.unverified_seq != 0);
}

static void reserve(void)
{
    configs[PROBED].kek_lifetime_s = 86400;
    configs[PROBED].reserve_s = 1500;
    configs[PROBED].path_probes = GROUP_PROBES_OFF;
    revise(POLICY_BY_KSCTL);
    run_for(80 * MINUTE_MS); /* An expired TEK is still recorded at the second renewal. */
}

/* An agent that falls silent after it has registered in another group leaves no absence. */
static void moved_agent(void)
{
    enum { REKEYS_MAX = 8 };
    struct identity moved = id("10.2.6.6");
    admit(probed, "10.2.6.6", PEER_LEVEL);
    admit(current_id(TIMED), "10.2.6.6", PEER_LEVEL);
    for (int i = 0; i < REKEYS_MAX && ks_group_member(group(probed), &moved) != NULL; i++) {
        start_rekey(probed);
        advance_ms(MINUTE_MS);
        ACCEPT(PUSH_DONE, push_done, probed, group(probed)->record.seq, 0, &moved, i > 0);
        run_for(5 * MINUTE_MS);
    }
    REQUIRE(ks_group_member(group(probed), &moved) == NULL && group(probed)->absent.count == 0);
}

/* The eastern site has two confirmed faults, and answers the check with this ID. */
static void report_paths(uint16_t probe_id)
{
    struct member_status status = {
        .site = {"east", {{address("192.168.6.1"), 24}, {address("fd00:6::1"), 64}}, true, 3},
        .paths = {{2,
                   {{range("192.168.7.0", 24), RECEPTION_SHORT_ONLY, SENDING_YES, 1300, 71, 72},
                    {range("fd00:7::", 64), RECEPTION_SILENT, SENDING_NO_UPLINK, 0, 73, 74}},
                   {probe_id, SENDING_UNPROTECTED, 1400, 0x6001, true, false, 1200}},
                  {{72, true}, {74, false}},
                  {true, true}}};
    site_add_network(&status.site, &(struct site_network){range("192.168.6.0", 23), SITE_PARTLY_ENCRYPTED});
    site_add_network(&status.site, &(struct site_network){range("fd00:6::", 48), SITE_ENCRYPTED});
    ACCEPT(MEMBER_REPORT, member_report, probed, id(east), status);
}

static void paths(void)
{
    struct path_check check = {
        .group_id = probed,
        .mode = GROUP_MODE_PASSIVE,
        .ends = {{id(east), range("192.168.6.9", 32), {address("192.168.6.1"), 24}, .acl = CHECK_ACL_ALL},
                 {id(west), .obstacle = CHECK_NO_REPORT, .acl = CHECK_ACL_PART}}};
    admit_with_certificate(east, east, 0xf3);
    for (int i = 0; i < PATH_CHECK_MAX; i++) /* These have no routers, so they end at once. */
        REQUIRE_OK(commit_unchecked(MAKE(PATH_CHECK, path_check, check)));
    REJECT(PATH_CHECK, path_check, check);
    advance_ms(PATH_CHECK_KEPT_MS);
    check.ends[0].routers[check.ends[0].router_count++].identity = id("standby.example.net");
    check.ends[0].routers[check.ends[0].router_count++].identity = id(east);
    ACCEPT(PATH_CHECK, path_check, check);
    report_paths(state->path_checks[PATH_CHECK_MAX - 1]->probe_id);
    check.ends[1].branch = id("north.example.net");
    REJECT(PATH_CHECK, path_check, check); /* The standby router is still busy. */
    ACCEPT(PATH_ACCEPT, path_accept, probed, range("192.168.7.0", 24), range("192.168.6.0", 24));
    ACCEPT(PATH_ACCEPT, path_accept, probed);
}

/* Revisions expire by calendar time, so this needs no day of rekeys. */
static void expired_withdrawal(void)
{
    for (int i = 0; i < 2 * REVISION_KEPT && state->policy.expired_withdrawal == 0; i++) {
        ACCEPT(CALENDAR_SET, calendar_set, 25 * HOUR_MS); /* The server corrects it again. */
        configs[PROBED].retransmit_s++;
        revise(POLICY_BY_REST);
    }
    REQUIRE(state->policy.expired_withdrawal != 0);
}

void level6_play(void)
{
    new_config(PROBED, "probed")->kek_lifetime_s = 5400;
    revise(POLICY_BY_RELOAD);
    probed = current_id(PROBED);
    run_for(MINUTE_MS);
    second_credentials();
    unverified_reset();
    reserve();
    moved_agent();
    paths();
    expired_withdrawal();
}

#endif

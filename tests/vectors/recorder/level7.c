/* level7.c - the history at cluster level 7. Most of it takes place in the group PAUSED. */
#if RELEASE_LEVEL >= 7

#include "history.h"

static const char silent[] = "10.2.0.66"; /* run_for never lets this member acknowledge a rekey. */
static uint32_t paused;

static const struct ks_member *member(const char *name)
{
    struct identity identity = id(name);
    return ks_group_member(group(paused), &identity);
}

static void admit(const char *from, enum peer_level level)
{
    struct command command = admission(paused, from, from, 0);
    command.u.member_admitted.peer_level = level;
    REQUIRE_OK(commit(&command));
}

static enum replay_format newest_format(void)
{
    const struct group_record *record = &group(current_id(LONG_LIVED))->record;
    return record->teks[record->tek_count - 1].replay.format;
}

/* A group with long-lived TEKs keeps the IV format of level 6 until its window changes. */
static void long_sequence(void)
{
    REQUIRE(newest_format() == REPLAY_IN_IV);
    configs[LONG_LIVED].replay_window_ms = 10000;
    revise(POLICY_BY_REST);
    run_for(3 * MINUTE_MS);
    REQUIRE(newest_format() == REPLAY_IN_SEQUENCE);
}

/* The rekey that turns acknowledgements off is not missed, and ends the series of misses. */
static void changed_ack_method(void)
{
    admit(silent, PEER_LEVEL);
    start_rekey(paused);
    advance_ms(MINUTE_MS);
    run_for(5 * MINUTE_MS);
    REQUIRE(member(silent)->record.missed_in_row == 1);
    configs[PAUSED].ack = KEK_ACK_NONE;
    revise(POLICY_BY_REST);
    run_for(5 * MINUTE_MS);
    REQUIRE(member(silent)->record.missed == 1 && member(silent)->record.missed_in_row == 0);
}

static void report(const char *from, struct covered_session covered, uint32_t lacked_seq)
{
    admit(from, PEER_LEVEL);
    ACCEPT(MEMBER_REPORT, member_report, paused, id(from),
           {.interval_s = 60,
            .heard_ms = ks_state_report_clock_ms(state, now_ms()),
            .covered = covered,
            .lacked_seq = lacked_seq});
}

/* A third-party router then takes over the identity of one agent. */
static void reports(void)
{
    report("10.2.7.1", (struct covered_session){ROUTING_BGP, address("10.2.7.254")}, 77);
    report("10.2.7.2", (struct covered_session){ROUTING_OSPF, address("fd00:7::2")}, 0);
    report(silent, (struct covered_session){}, 78);
    admit(silent, PEER_FOREIGN);
    REQUIRE(member(silent)->report == NULL && member(silent)->record.missed == 0);
    ACCEPT(MEMBER_REMOVED, member_removed, paused, id(silent));
}

static void renew_kek(void)
{
    configs[PAUSED].kek_cipher =
        configs[PAUSED].kek_cipher == CIPHER_AES_CBC_128 ? CIPHER_AES_CBC_256 : CIPHER_AES_CBC_128;
    revise(POLICY_BY_REST);
    run_for(5 * MINUTE_MS);
}

/* Suspected holders cause no reset, until a secret that they may have used is replaced. */
static void suspected_holders(void)
{
    edit_branch("reopened.example.net", BRANCH_CERTIFICATE, false);
    edit_branch("reopened.example.net", BRANCH_CERTIFICATE, true);
    run_for(5 * MINUTE_MS);
    const uint32_t last_reset = group(paused)->keys.reset_seq;
    ACCEPT(ROLLBACK_SUSPECTED, rollback_suspected, false, 90);
    edit_branch("reopened.example.net", BRANCH_CERTIFICATE, false);
    renew_kek();
    REQUIRE(group(paused)->holders.only_suspected && group(paused)->keys.reset_seq == last_reset);
    extra_keys[SHARED_KEY].secret = "fifth secret of the shared key";
    revise(POLICY_BY_REST);
    renew_kek();
    REQUIRE(group(paused)->keys.reset_seq > last_reset);
    ACCEPT(HOLDERS_UNKNOWN, holders_unknown, now_ms() + 1, paused);
}

static bool has_pending_tek(void)
{
    const struct keys_record *keys = &group(paused)->keys;
    return keys->schedules[keys->schedule_count - 1].activate_ms > now_ms() + 10 * MINUTE_MS;
}

/* The servers are paused while a TEK is pending, and a rekey overtakes that TEK. */
static void pause_and_setback(void)
{
    for (int i = 0; i < 60 && !has_pending_tek(); i++)
        run_for(MINUTE_MS);
    REQUIRE(has_pending_tek());
    step_wall_clock(90000);
    step_wall_clock(-20000);
    start_rekey(paused);
    run_for(5 * MINUTE_MS);
}

void level7_play(void)
{
    new_config(PAUSED, "paused")->reserve_s = 1500;
    struct group_config *config = new_config(LONG_LIVED, "long-lived");
    config->tek_lifetime_s = 172800;
    config->kek_lifetime_s = 345600;
    config->replay_window_ms = 9000;
    config->replay_attribute = 32301;
    revise(POLICY_BY_RELOAD);
    paused = current_id(PAUSED);
    run_for(MINUTE_MS);
    run_at_level(7);
    long_sequence();
    changed_ack_method();
    suspected_holders();
    reports();
    pause_and_setback();
}

#endif

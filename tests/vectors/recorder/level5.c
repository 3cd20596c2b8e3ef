/* level5.c - the history at cluster level 5. Most of it takes place in the group TIMED, which has anti-replay. */
#if RELEASE_LEVEL >= 5

#include "cluster/access/anchor_facts.h"
#include "cluster/command/tally_entry.h"
#include "cluster/state/ks_report_time.h"
#include "history.h"

static const char steady[] = "10.2.5.1", silent[] = "10.2.5.2", returning[] = "10.2.5.3",
                  stopped[] = "stopped.example.net";
static uint32_t timed;

static const struct ks_member *member(const char *name)
{
    struct identity identity = id(name);
    return ks_group_member(group(timed), &identity);
}

static err_t register_with_key(const char *from)
{
    struct command command = admission(timed, from, from, 0);
    return commit(&command);
}

static void register_with_certificate(const char *name, const char *from, uint64_t mark,
                                      const struct pki_cert *ca)
{
    struct command command = admission(timed, name, from, mark);
    struct cmd_member_admitted *request = &command.u.member_admitted;
    request->path = (struct x509_path){1831536000, {{0, x509_ca_id_of(pki_der(ca))}}};
    x509_names_add(&request->path.names, &request->registered.identity);
    REQUIRE_OK(commit(&command));
}

static err_t serve_older_agent(uint32_t group_id, uint32_t seq, const char *from)
{
    struct addr peer = address(from);
    return commit(MAKE(MEMBER_SERVED, member_served, group_id, id(from), {peer, 848}, NODE(4), now_ms(), true,
                       seq, PROOF_PSK, 0, ks_claim_tag(state, PROOF_PSK, &peer), .has_peer_level = true,
                       .peer_level = PEER_CONFIRMS));
}

/* The group uses the IV format while it has an older agent. */
static void anti_replay_formats(void)
{
    new_config(TIMED, "timed")->replay_window_ms = 8000;
    configs[TIMED].replay_attribute = 32301;
    configs[TIMED].runway = 2;
    configs[GCM].replay_window_ms = 6000; /* Its existing TEKs keep their window. */
    revise(POLICY_BY_RELOAD);
    timed = current_id(TIMED);
    run_for(MINUTE_MS);
    fill_runway(timed);
    REQUIRE_OK(serve_older_agent(timed, group(timed)->record.seq, "10.2.5.9"));
    ACCEPT(KEYS_ASKED, keys_asked, timed, REQUEST_RESET_NOW);
    run_for(3 * MINUTE_MS);
    ACCEPT(MEMBER_BARRED, member_barred, timed, id("10.2.5.9"), "admin");
    run_for(3 * MINUTE_MS);
}

static void postponed_resets(void)
{
    uint32_t last_reset = group(timed)->keys.reset_seq;
    ACCEPT(RESET_POSTPONED, reset_postponed, timed, OBSTACLE_CERTIFICATE);
    ACCEPT(KEYS_ASKED, keys_asked, timed, REQUEST_RESET, .repairs_time = true);
    ACCEPT(RESET_POSTPONED, reset_postponed, timed, OBSTACLE_NO_PPK);
    run_for(MINUTE_MS);
    REQUIRE(group(timed)->keys.reset_seq == last_reset);
    ACCEPT(RESET_POSTPONED, reset_postponed, timed, OBSTACLE_NONE);
    REJECT(RESET_POSTPONED, reset_postponed, DELETED, OBSTACLE_NO_IKEV1);
    run_for(3 * MINUTE_MS);
    REQUIRE(group(timed)->keys.reset_seq > last_reset);
}

static void forgotten_rekeys(void)
{
    configs[GCM].protocol = GROUP_PROTOCOL_BOTH;
    revise(POLICY_BY_REST);
    run_for(3 * MINUTE_MS);
    REJECT(REKEY_FORGOTTEN, rekey_forgotten, timed, group(timed)->record.seq + 1);
    ACCEPT(ROLLBACK_SUSPECTED, rollback_suspected, false, 2 * ROLLBACK_REBOOT_S);
    struct command renewal = admission(GCM, "10.2.0.4", "10.2.0.4", 0);
    renewal.u.member_admitted.protocol.gikev2 = true; /* It keeps its own sender IDs. */
    REQUIRE(group(GCM)->keys.sids.lost != 0);
    REQUIRE_OK(commit(&renewal));
    REJECT(REKEY_FORGOTTEN, rekey_forgotten, timed, group(timed)->record.seq);
    ACCEPT(REKEY_FORGOTTEN, rekey_forgotten, timed, group(timed)->record.seq + 1);
    run_for(3 * MINUTE_MS);
}

/* A new KEK is followed by a reset if a stale credential or an unrecorded party can read it. */
static void precautions(void)
{
    run_for(5 * MINUTE_MS); /* Earlier resets end. */
    struct command command = admission(OPEN, "10.6.0.1", "10.6.0.1", 0);
    REQUIRE_OK(commit(&command));
    extra_keys[SHARED_KEY].secret = "fourth secret of the shared key";
    revise(POLICY_BY_REST);
    ACCEPT(HOLDERS_UNKNOWN, holders_unknown, now_ms() + 1, timed);
    configs[OPEN].kek_cipher = configs[TIMED].kek_cipher = CIPHER_AES_CBC_128;
    revise(POLICY_BY_REST);
    run_for(5 * MINUTE_MS);
}

static void stronger_settings(void)
{
    configs[GCM].protocol = GROUP_PROTOCOL_GIKEV2;
    revise(POLICY_BY_REST);
    run_for(3 * MINUTE_MS);
}

/* The primary does this after each change of the anchors. */
static void relate_anchors(void)
{
    static uint8_t marks[ANCHOR_MAX][PKI_CRL_MAX];
    struct anchor_record derived[ANCHOR_MAX];
    for (size_t i = 0; i < anchor_count; i++) {
        derived[i] = anchors[i];
        anchor_facts_derive(&derived[i], marks[i]);
    }
    REQUIRE_OK(anchor_facts_relate(derived, anchor_count));
    for (const struct anchor_record *anchor = derived; anchor < derived + anchor_count; anchor++) {
        struct command *command =
            MAKE(ANCHOR_FACTS, anchor_facts, .facts = anchor->facts, .relations = anchor->relations);
        strcpy(command->u.anchor_facts.name, anchor->name);
        memcpy(command->u.anchor_facts.crl_digest, anchor->crl_digest, ANCHOR_DIGEST_LEN);
        memcpy(command->u.anchor_facts.fingerprint, anchor->fingerprint, ANCHOR_DIGEST_LEN);
        REQUIRE_OK(commit(command));
    }
}

/* An intermediate CA is both in its root's chain and an anchor. The root then revokes it. */
static void related_anchors(void)
{
    static struct pki_cert issuing_ca;
    static uint8_t crl[PKI_CRL_MAX];
    pki_make_ca(&issuing_ca, &other_ca, "issuing CA");
    anchors[1].chain = pki_der(&issuing_ca);
    set_anchor(&anchors[anchor_count++], "issuing", &issuing_ca, (struct bytes){0});
    revise(POLICY_BY_RELOAD);
    relate_anchors();
    register_with_certificate("issued.example.net", "10.4.5.2", 0xe2, &issuing_ca);
    set_anchor(&anchors[1], "other", &other_ca, pki_make_crl(&other_ca, &issuing_ca, 31L * PKI_DAY_S, crl));
    anchors[1].chain = pki_der(&issuing_ca);
    revise(POLICY_BY_REST);
    relate_anchors();
    REQUIRE(member("issued.example.net") == NULL);
    anchor_count--;
    revise(POLICY_BY_REST);
    relate_anchors();
    run_for(3 * MINUTE_MS);
}

static void released_address(void)
{
    register_with_certificate("moved.example.net", "10.2.5.8", 0xe3, &root_ca);
    ACCEPT(MEMBER_BARRED, member_barred, timed, id("moved.example.net"), "admin");
    REQUIRE(register_with_key("10.2.5.8") == E_BARRED);
    ACCEPT(MEMBER_READMITTED, member_readmitted, timed, id("10.2.5.8"));
    REQUIRE_OK(register_with_key("10.2.5.8"));
    run_for(3 * MINUTE_MS);
}

/* A bar in the renumbered group deletes the keys that the router holds from before. */
static void renumbered_group(void)
{
    uint32_t former = timed, seq = group(timed)->record.seq;
    configs[TIMED].identity = identity_from_number(5555);
    revise(POLICY_BY_REST);
    timed = current_id(TIMED);
    REQUIRE(serve_older_agent(former, seq, "10.2.5.7") == E_UNKNOWN_GROUP);
    ACCEPT(MEMBER_BARRED, member_barred, timed, id("10.2.5.7"), "admin");
    run_for(3 * MINUTE_MS);
    REQUIRE(group(former)->keys.reset_seq > seq);
}

/* The member reports its status, and repeats it a minute later. */
static void report(const char *name, enum report_problem problem, struct server_tags servers)
{
    uint8_t buf[2 * SLOT_UPDATE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    ACCEPT(MEMBER_REPORT, member_report, timed, id(name),
           {.build = {PEER_TEK_REPLAY, {0, 5, 0}},
            .backend = "xfrm",
            .problem = problem,
            .servers = servers,
            .replay_formats = REPLAY_FORMAT_BIT(REPLAY_IN_SEQUENCE),
            .interval_s = 60,
            .heard_ms = ks_state_calendar_ms(state, now_ms())});
    run_for(MINUTE_MS);
    uint32_t slot = member(name)->report->time_slot, stored_s = ks_report_time_s(state, slot);
    slot_update_encode(&w, &(struct slot_update){slot, stored_s, stored_s + 60});
    slot_update_encode(&w, &(struct slot_update){slot, stored_s, stored_s + 61}); /* This one is outdated. */
    ACCEPT(REPORT_TIMES, report_times, writer_bytes(&w));
    REQUIRE(ks_report_time_s(state, slot) == stored_s + 60);
}

static void tally(const char *name, enum tally_outcome outcome, uint8_t retries)
{
    uint8_t buf[TALLY_ENTRY_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    tally_entry_encode(&w, &(struct tally_entry){outcome, retries, id(name)});
    ACCEPT(PUSH_TALLY, push_tally, timed, group(timed)->record.seq, writer_bytes(&w));
}

static void reports_and_absences(void)
{
    enum { REKEYS_MAX = 8 };
    REQUIRE_OK(register_with_key(steady));
    REQUIRE_OK(register_with_key(silent));
    REQUIRE_OK(register_with_key(returning));
    register_with_certificate(stopped, "10.4.5.1", 0xe1, &root_ca);
    report(stopped, REPORT_PROBLEM_STOPPED, (struct server_tags){{0x5e01, 0x5e02}, 2});
    report(steady, REPORT_PROBLEM_NONE, (struct server_tags){0});
    start_rekey(timed); /* A member that has never acknowledged a rekey is never dropped. */
    run_for(5 * MINUTE_MS);
    for (int i = 0; i < REKEYS_MAX && member(stopped) != NULL; i++) {
        start_rekey(timed);
        advance_ms(MINUTE_MS); /* Silence counts only after the last retransmission. */
        if (i == 0)
            tally(steady, TALLY_PENDING, 1);
        tally(steady, TALLY_ACKED, i == 0 ? 2 : 0);
        tally(silent, TALLY_SILENT, 2);
        tally(returning, TALLY_SILENT, 2);
        tally(stopped, TALLY_SILENT, 2);
        run_for(5 * MINUTE_MS);
    }
    REQUIRE_OK(register_with_key(returning));
    REQUIRE(member(stopped) == NULL && member(returning)->record.has_returned);
}

static void moved_server(void)
{
    struct node_record moved = node(2, NODE_VOTER);
    moved.address = address("10.1.5.2");
    ACCEPT(NODE_SET, node_set, moved);
}

/* Completes the rotation that level 3 began, and continues until the oldest retired CA is dropped. */
static void retired_cas(void)
{
    ACCEPT(CA_CONFIRM, ca_confirm, state->rollover.step, NODE(4));
    for (int i = 0; i < CA_RETIRED_MAX; i++) {
        confirm_ca_phase(3);
        ACCEPT(CA_REPLACE, ca_replace, state->rollover.step, false, {cluster_ca("later CA")});
        confirm_ca_phase(3);
    }
}

void level5_play(void)
{
    ACCEPT(KEYS_ASKED, keys_asked, OPEN, REQUEST_RESET); /* It is still pending when the level rises. */
    run_at_level(5);
    anti_replay_formats();
    postponed_resets();
    forgotten_rekeys();
    level4_repeat_withdrawals();
    precautions();
    stronger_settings();
    related_anchors();
    released_address();
    renumbered_group();
    reports_and_absences();
    moved_server();
    retired_cas();
}

#endif

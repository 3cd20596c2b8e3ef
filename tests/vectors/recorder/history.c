/* history.c - the commands that the recorder commits: one cluster's life from level 1 to the release's level.
 *
 * It uses every command, table and optional field that the release can write, and ends with work in progress,
 * so that the final state has rows in every table. Keys come from the release's own scheduler. */
#include <openssl/sha.h>
#include <stdio.h>

#include "history.h"
#if RELEASE_LEVEL == 1
#include "cluster/ks_runway.h"
#include "cluster/rekey_plan.h"
#elif RELEASE_LEVEL <= 3
#include "cluster/keys/ks_runway.h"
#include "cluster/keys/rekey_plan.h"
#else
#include "cluster/keys/build.h"
#include "cluster/keys/key_material.h"
#include "cluster/keys/schedule.h"
#include "cluster/keys/tek_runway.h"
/* Release 0.4.0 renamed these. */
#define rekey_draft_make build_rekey
#define rekey_plan schedule_rekeys
#define keys_plan schedule_group
#define ks_runway_make tek_runway_refill
#define ks_tek_draw key_material_new_tek
#define ks_tek_wrap key_material_wrap_tek
#define key_wish key_request
#define WISH_REKEY REQUEST_REKEY
#define WISH_REPLACE REQUEST_REPLACE
#define WISH_BEGIN REQUEST_RESET
#define WISH_COUNT REQUEST_KIND_COUNT
#endif
#if RELEASE_LEVEL >= 2
#include "cluster/apply/ks_apply.h"
#endif
#if RELEASE_LEVEL >= 2 && RELEASE_LEVEL <= 4
#include "cluster/policy/policy_act.h"
#endif
#if RELEASE_LEVEL == 3 || RELEASE_LEVEL == 4
#include "cluster/apply/ks_act.h"
#endif
#if RELEASE_LEVEL >= 3
#include "proto/crypto/crl_index.h"
#endif

struct group_config configs[CONFIG_MAX];
struct anchor_record anchors[ANCHOR_MAX];
size_t anchor_count = 2;
struct pki_cert root_ca, other_ca;

/* ---- values ---- */

struct addr address(const char *text)
{
    struct addr addr;
    REQUIRE_OK(addr_parse(&addr, text));
    return addr;
}

struct prefix range(const char *text, uint8_t bits)
{
    return (struct prefix){address(text), bits};
}

struct identity id(const char *text)
{
    struct identity identity;
    struct addr addr;
    if (addr_parse(&addr, text) == E_OK)
        return identity_from_addr(&addr);
    REQUIRE_OK(identity_from_text(&identity, ID_FQDN, text));
    return identity;
}

const struct ks_group *group(uint32_t group_id)
{
#if RELEASE_LEVEL >= 5 /* The scheduler also resets deleted groups. */
    const struct ks_group *found = ks_state_any_group(state, group_id);
#else
    const struct ks_group *found = ks_state_group(state, group_id);
#endif
    REQUIRE(found != NULL);
    return found;
}

struct wrapped wrap(enum wrap_object object, struct bytes name, const char *text)
{
    uint8_t context[WRAP_CONTEXT_MAX];
    struct wrapped wrapped;
    size_t len;
    REQUIRE_OK(keywrap_seal_bytes(data_key, &rng, wrap_context(state, 0, object, name, context),
                                  bytes_of_text(text), wrapped.data, &len));
    wrapped.len = (uint16_t)len;
    return wrapped;
}

struct psk_record psk(struct prefix peer)
{
    struct psk_record record = {0};
    REQUIRE_OK(
        ks_psk_seal(state, data_key, &rng, &peer, bytes_of_text("pre-shared key of a test vector"), &record));
    return record;
}

struct ca_record cluster_ca(const char *subject)
{
    static struct pki_cert cert;
    struct ca_record ca;
    pki_make(&cert, NULL,
             &(struct pki_plan){subject, "P-256", .constraints = "critical,CA:TRUE",
                                .until_s = 3650L * PKI_DAY_S});
    REQUIRE_OK(
        ks_ca_seal(state, data_key, &rng, pki_der(&cert), (struct bytes){cert.pkcs8, cert.key_len}, &ca));
    pki_close(&cert);
    return ca;
}

struct node_record node(uint8_t n, enum node_role role)
{
    return (struct node_record){.id = NODE(n),
                                .role = role,
                                .priority = (uint8_t)(100 + n),
                                .cluster = {addr_v4(10, 0, 0, n), 7848},
                                .address = addr_v4(10, 1, 0, n)};
}

struct group_config *new_config(uint32_t group_id, const char *name)
{
    configs[group_id] = (struct group_config){.identity = identity_from_number(3330 + group_id),
                                              .server_addr = address("10.1.0.1"),
                                              .kek_lifetime_s = 86400,
                                              .tek_lifetime_s = 3600,
                                              .retransmit_s = 11,
                                              .retransmit_count = 2,
                                              .kek_cipher = CIPHER_AES_CBC_256,
                                              .sig_hash = HASH_SHA256,
                                              .ack = KEK_ACK_SHA256,
                                              .suite = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256},
                                              .activation_s = 5,
                                              .deactivation_s = 30,
                                              .selectors = {{range("10.0.0.0", 8), range("172.16.0.0", 12)}},
                                              .selector_count = 1};
    snprintf(configs[group_id].name, GROUP_NAME_MAX, "%s", name);
    return &configs[group_id];
}

/* ---- keys ---- */

static void replace_signing_key(enum sign_alg alg, uint16_t bits)
{
    uint8_t private_key[SIGN_PRIVATE_MAX], public_key[SIGN_PUBLIC_MAX];
    size_t private_len, public_len;
    struct signing_record key;
    REQUIRE_OK(sign_key_make(alg, bits, private_key, &private_len, public_key, &public_len));
    REQUIRE_OK(ks_signing_seal(state, data_key, &rng, alg, bits, (struct bytes){private_key, private_len},
                               (struct bytes){public_key, public_len}, &key));
    ACCEPT(SIGNING_KEY, signing_key, key);
}

static void rekey(const struct rekey_due *due)
{
    const struct group_record *record = &group(due->group_id)->record;
    uint8_t pkcs8[SIGN_PRIVATE_MAX];
    size_t len;
    struct sign_key *key;
    struct rekey_draft *draft;
    struct command command;
    uint32_t version =
        record->kek.signing_version != 0 ? record->kek.signing_version : state->signing.version;
    REQUIRE_OK(ks_signing_open(state, data_key, version, pkcs8, &len));
    REQUIRE_OK(sign_key_open((struct bytes){pkcs8, len}, &key));
    REQUIRE_OK(rekey_draft_make(state, due, data_key, &rng, now_ms(), &draft));
    rekey_draft_seal(draft, key);
    REQUIRE_OK(draft->err);
    rekey_draft_command(draft, now_ms(), &command);
    REQUIRE_OK(commit(&command));
    rekey_draft_free(draft);
    sign_key_free(key);
}

/* Ends every rekey in progress. One member never acknowledges, and is eventually removed. */
static void finish_rekeys(void)
{
    struct identity silent = id("10.2.0.66");
    for (size_t i = 0; i < state->group_count; i++) {
        const struct ks_group *g = state->groups[i];
        if (g->pushing)
            ACCEPT(PUSH_DONE, push_done, g->record.id, g->record.seq, 3, &silent,
                   ks_group_member(g, &silent) != NULL);
    }
}

void run_for(uint64_t duration_ms)
{
    for (uint64_t end_ms = now_ms() + duration_ms; now_ms() < end_ms;) {
        struct rekey_due due;
        uint64_t next_ms;
        finish_rekeys();
        if (rekey_plan(state, now_ms(), &due, 1, &next_ms) == 1)
            rekey(&due);
        else if (now_ms() < end_ms)
            advance_ms((next_ms < end_ms ? next_ms : end_ms) - now_ms());
    }
    finish_rekeys();
}

void fill_runway(uint32_t group_id)
{
    struct command command;
    REQUIRE_OK(ks_runway_make(state, group_id, data_key, &rng, now_ms(), &command));
    REQUIRE_OK(commit(&command));
}

/* ---- level 1 ---- */

static struct cmd_member_registered registration(uint32_t group_id, const char *name, const char *from)
{
    const struct group_record *record = &group(group_id)->record;
    return (struct cmd_member_registered){.group_id = group_id,
                                          .identity = id(name),
                                          .endpoint = {address(from), 848},
                                          .key_server = NODE(2),
                                          .sid_request = record->config.sid_bits != 0 ? 2 : 0,
                                          .offered_generation = record->generation,
                                          .offered_seq = record->seq};
}

static void register_member(uint32_t group_id, const char *from)
{
    struct command command = {.type = CMD_MEMBER_REGISTERED};
    command.u.member_registered = registration(group_id, from, from);
    REQUIRE_OK(commit(&command));
}

void add_join_token(uint8_t n, enum join_role role)
{
    struct join_record token = {.id = {n}, .expires_ms = now_ms() + HOUR_MS, .role = role};
    token.key = wrap(WRAP_CA, BYTES_OF(token.id), "join token of a test vector");
    ACCEPT(JOIN_TOKEN_SET, join_token_set, token);
}

static void show_node_cert(uint8_t n)
{
    ACCEPT(NODE_CERT, node_cert, NODE(n), {{0x51, n}, {0xf1, n}, 1799990000, 1807776000});
}

static void servers(void)
{
    const uint8_t second[] = NODE(2);
    struct node_record self = node(1, NODE_VOTER);
    memcpy(self.id, cluster_node_id(cluster), NODE_ID_LEN);
    ACCEPT(CA_SET, ca_set, cluster_ca("cluster CA"));
    ACCEPT(NODE_SET, node_set, self);
    ACCEPT(NODE_SET, node_set, node(2, NODE_VOTER));
    ACCEPT(NODE_SET, node_set, node(4, NODE_STANDBY));
    ACCEPT(NODE_SET, node_set, node(5, NODE_VOTER));
    add_join_token(1, JOIN_WITNESS);
    add_join_token(2, JOIN_STANDBY);
    ACCEPT(JOIN_TOKEN_USED, join_token_used, {1}, {0x3a}, node(3, NODE_WITNESS));
    REJECT(JOIN_TOKEN_USED, join_token_used, {1}, {0x3b}, node(6, NODE_WITNESS));
    show_node_cert(2);
    REQUIRE_OK(commit_forwarded(second, 7, MAKE(NODE_PRIORITY, node_priority, NODE(2), 200)));
    REQUIRE_ERROR(commit_forwarded(second, 7, MAKE(NODE_PRIORITY, node_priority, NODE(2), 201)));
    ACCEPT(NODE_REMOVE, node_remove, NODE(5));
    REJECT(ELECT, elect, state->cluster.coop_epoch + 1, NODE(3));
}

static void set_group(uint32_t group_id)
{
#if RELEASE_LEVEL == 1
    ACCEPT(GROUP_SET, group_set, configs[group_id]);
#else
    ACCEPT(GROUP_SET, group_set, &configs[group_id]);
#endif
}

static void first_groups(void)
{
    struct group_config *config = new_config(CBC, "cbc");
    config->runway = 2;
    config->selectors[config->selector_count++] =
        (struct selector){range("192.168.1.0", 24), range("192.168.2.0", 23), 17, 5060, 5061};
    config->rules[0] = (struct member_rule){.is_prefix = true, .prefix = range("10.2.0.0", 16)};
    config->rules[1] = (struct member_rule){.is_prefix = true, .prefix = range("2001:db8::", 32)};
    config->rules[2] = (struct member_rule){.identity = id("cert.example.net")};
    config->rule_count = 3;

    config = new_config(GCM, "gcm");
    config->identity = id("gcm.example.net");
    config->suite = (struct esp_suite){ESP_AES_GCM_16, 128, AUTH_NONE};
    config->sid_bits = 8;
    config->replay_window_ms = 5000;
    config->replay_attribute = 32301;

    config = new_config(MULTICAST, "multicast");
    config->identity = id("10.3.3.3");
    config->rekey_group = (struct endpoint){address("239.192.1.1"), 1848};
    config->ack = KEK_ACK_NONE;
    config->kek_cipher = CIPHER_AES_CBC_128;
    config->kek_lifetime_s = 5400;
    config->short_lifetimes = true;
    config->dialect = (struct gdoi_dialect){.kek_under_old_spi = true, .sign_padded_length = true};

    new_config(DELETED, "deleted");
    for (uint32_t group_id = CBC; group_id <= DELETED; group_id++)
        set_group(group_id);
}

void set_anchor(struct anchor_record *anchor, const char *name, const struct pki_cert *ca, struct bytes crl)
{
    *anchor = (struct anchor_record){.set_by = NODE(2), .cert = pki_der(ca), .crl = crl};
    snprintf(anchor->name, sizeof(anchor->name), "%s", name);
    SHA256(anchor->cert.data, anchor->cert.len, anchor->fingerprint);
    if (crl.len != 0)
        SHA256(crl.data, crl.len, anchor->crl_digest);
#if RELEASE_LEVEL >= 5 /* All CRLs of the history have the same date, so none counts as newer. */
    if (state->level >= 5 && ks_anchor_find(state, name) != NULL)
        hex_text(anchor->crl_replaces, ks_anchor_find(state, name)->crl_digest, ANCHOR_CRL_ID_MAX / 2);
#endif
}

void enrol(const char *member, bool used)
{
    struct prefix peer = range(member, 32);
    struct enrolment token = {.is_set = true, .group_id = CBC, .id = {peer.addr.bytes[3]}};
    token.key = wrap(WRAP_ENROL, BYTES_OF(token.id), "enrolment token of a test vector");
    token.expires_ms = now_ms() + 24 * HOUR_MS;
    ACCEPT(ENROL_SET, enrol_set, .peer = peer, .enrolment = token);
    if (used)
        ACCEPT(ENROL_USED, enrol_used, peer, {token.id[0]}, {0x4d}, psk(peer).psk);
}

static void credentials(void)
{
    static uint8_t crl[PKI_CRL_MAX];
    static struct pki_cert revoked;
    pki_make_ca(&root_ca, NULL, "root CA");
    pki_make_ca(&other_ca, NULL, "other CA");
    pki_make_end(&revoked, &root_ca, "P-256", "DNS:revoked.example.net");
    set_anchor(&anchors[0], "root", &root_ca, pki_make_crl(&root_ca, &revoked, 30L * PKI_DAY_S, crl));
    set_anchor(&anchors[1], "other", &other_ca, (struct bytes){0});
    ACCEPT(ANCHOR_SET, anchor_set, anchors[0]);
    ACCEPT(ANCHOR_SET, anchor_set, anchors[1]);
    ACCEPT(ANCHOR_DELETE, anchor_delete, "other");
    ACCEPT(PSK_SET, psk_set, psk(range("10.2.0.0", 16)));
    ACCEPT(PSK_SET, psk_set, psk(range("2001:db8::", 32)));
    ACCEPT(PSK_SET, psk_set, psk(range("10.9.0.0", 16)));
    ACCEPT(PSK_DELETE, psk_delete, range("10.9.0.0", 16));
    enrol("10.2.1.1", true);
    enrol("10.2.1.2", false);
}

static void level1(void)
{
    servers();
    replace_signing_key(SIGN_ECDSA_256, 256);
    first_groups();
    credentials();
    run_for(MINUTE_MS);
    fill_runway(CBC);
    for (uint32_t group_id = CBC; group_id <= DELETED; group_id++) {
        register_member(group_id, "10.2.0.1");
        register_member(group_id, "10.2.0.66");
    }
    register_member(CBC, "2001:db8::1");
    register_member(CBC, "10.2.0.2");
    register_member(GCM, "10.2.0.1");
    ACCEPT(MEMBER_REMOVED, member_removed, CBC, id("10.2.0.2"));
    REJECT(MEMBER_REMOVED, member_removed, CBC, id("10.2.0.2"));
    ACCEPT(MEMBER_QUARANTINED, member_quarantined, GCM, id("10.2.0.1"), "the transform is not supported");
    ACCEPT(MEMBER_SERVED, member_served, CBC, id("10.2.0.3"), {address("10.2.0.3"), 4500}, NODE(4),
           now_ms() - 900);
    ACCEPT(GROUP_DELETE, group_delete, "deleted");
    configs[DELETED].name[0] = '\0';
    configs[CBC].deactivation_s = 40;
    set_group(CBC);
    run_for(90 * MINUTE_MS);
#if RELEASE_LEVEL >= 4
    rekey(&(struct rekey_due){.group_id = GCM, .kind = REKEY_TEK, .level1.sid_reset = true});
#else
    rekey(&(struct rekey_due){.group_id = GCM, .kind = REKEY_TEK, .sid_reset = true});
#endif
    REQUIRE_OK(commit(&(struct command){.type = CMD_STATE_MARK}));
}

/* ---- level 2 ---- */
#if RELEASE_LEVEL >= 2

struct extra_key extra_keys[EXTRA_KEY_MAX];
static struct signing_kind signing_kind = {SIGN_ECDSA_256, 0};

static void on_answer(void *context, const struct policy_answer *answer)
{
    if (answer->err != E_OK || !answer->changed)
        recorder_fail(__FILE__, __LINE__, answer->why);
    *(bool *)context = true;
}

static void on_noted(void *context, const struct apply_result *result)
{
    REQUIRE_OK(result->err);
    *(bool *)context = true;
}

#if RELEASE_LEVEL >= 5
/* Earlier releases have this function. Each of these takes the cluster as its context. */
static struct policy_port policy_cluster_port(struct cluster *of, const struct rng *random)
{
    return (struct policy_port){of,
                                (void *)cluster_propose,
                                (void *)cluster_state,
                                (void *)cluster_wrap_key,
                                (void *)cluster_now_ms,
                                (void *)cluster_node_id,
                                random};
}

static void propose_policy(const struct policy_port *port, const struct policy *policy, int origin,
                           bool *done)
{
    struct policy_maker maker = policy_port_maker(port);
    struct audit_record record = {.kind = AUDIT_DONE,
                                  .role = ROLE_CRYPTO_OFFICER,
                                  .who = "ksd.conf",
                                  .what = "policy revision",
                                  .text = "edits"};
    struct policy_audit audit = {&record, state->level >= 5 && origin == POLICY_BY_RELOAD};
    struct cmd_policy_commit change = {.revision = policy_revision(state),
                                       .origin = origin,
                                       .author = "admin",
                                       .summary = bytes_of_text("edits")};
    struct policy *current;
    struct policy_diff diff;
    REQUIRE_OK(policy_make_current(&maker, &current));
    REQUIRE_OK(policy_diff_init(&diff, current, policy));
    REQUIRE_OK(policy_propose(port, &diff, audit, &change, on_answer, done));
    policy_diff_close(&diff);
    policy_free(current);
}
#endif

void revise(int way)
{
    static struct group_config groups[ARRAY_LEN(configs)];
    struct bytes secret = bytes_of_text("pre-shared key of a test vector");
    struct policy_wanted_psk psks[3 + EXTRA_KEY_MAX] = {{range("10.2.0.0", 16), secret},
                                                        {range("10.2.2.0", 24), secret, "named.example.net"},
                                                        {range("2001:db8::", 32), secret}};
    struct policy_wanted wanted = {true, true, true,    true,         groups,      0,
                                   psks, 3,    anchors, anchor_count, signing_kind};
    struct policy_port port = policy_cluster_port(cluster, &rng);
    struct policy_maker maker = policy_port_maker(&port);
    struct policy *policy;
    bool answered = false, noted = false;
    for (size_t i = 0; i < ARRAY_LEN(configs); i++)
        if (configs[i].name[0] != '\0')
            groups[wanted.group_count++] = configs[i];
    for (const struct extra_key *key = extra_keys; key < extra_keys + EXTRA_KEY_MAX; key++)
        if (key->secret != NULL)
            psks[wanted.psk_count++] =
                (struct policy_wanted_psk){key->peer, bytes_of_text(key->secret), key->names};
    REQUIRE_OK(policy_make(&maker, &wanted, &policy));
#if RELEASE_LEVEL >= 5
    propose_policy(&port, policy, way, &answered);
#else
    REQUIRE_OK(policy_propose(&port, &(struct policy_ask){.way = way, .author = "admin", .policy = policy},
                              on_answer, &answered));
#endif
    await(&answered);
#if RELEASE_LEVEL >= 5
    struct policy_file file = {.revision = policy_revision(state), .refused = way == POLICY_BY_REST};
    REQUIRE_OK(policy_make_digest(&maker, policy, file.digest));
#if RELEASE_LEVEL >= 8
    REQUIRE_OK(policy_file_commit(&port, &file, policy, on_noted, &noted));
#else
    REQUIRE_OK(
        policy_file_commit(&port, &file, policy, file.refused ? 0 : file.revision - 1, on_noted, &noted));
#endif
#elif RELEASE_LEVEL >= 3
    REQUIRE_OK(policy_file_note(&port, policy, NULL, policy_revision(state), way == POLICY_BY_REST, on_noted,
                                &noted));
#else
    REQUIRE_OK(
        policy_file_note(&port, policy, policy_revision(state), way == POLICY_BY_REST, on_noted, &noted));
#endif
    await(&noted);
    policy_free(policy);
}

struct command admission(uint32_t group_id, const char *name, const char *from, uint64_t mark)
{
    struct addr peer = address(from);
    enum member_proof proof = mark != 0 ? PROOF_CERT : PROOF_PSK;
    return *MAKE(MEMBER_ADMITTED, member_admitted, registration(group_id, name, from), proof,
                 ks_proof_tag(state, proof, &peer), mark, PEER_LEVEL);
}

static void admit(uint32_t group_id, const char *name, const char *from, uint64_t mark)
{
    struct command command = admission(group_id, name, from, mark);
    REQUIRE_OK(commit(&command));
}

static void revisions(void)
{
    struct group_config *config = &configs[CBC];
    config->selectors[2] = config->selectors[0];
    config->selectors[0] =
        (struct selector){range("10.0.0.0", 8), range("10.1.0.0", 16), 6, 0, 22, .deny = true};
    config->selector_count = 3;
    config->rules[config->rule_count++] = (struct member_rule){.identity = id("*.example.net")};
    new_config(FOLLOWER, "follower");
    new_config(REMOVED, "removed")->dialect =
        (struct gdoi_dialect){.bare_signature = true, .lifetime_basic = true, .ack_short_length = true};
    for (config = &configs[REMOVED]; config->rule_count <= GROUP_RULE_FIRST; config->rule_count++)
        config->rules[config->rule_count] =
            (struct member_rule){true, {addr_v4(10, 2, (uint8_t)config->rule_count, 0), 24}};
    revise(POLICY_BY_RELOAD);
    run_for(MINUTE_MS);
    admit(REMOVED, "10.2.0.1", "10.2.0.1", 0);
    REJECT(GROUP_DELETE, group_delete, "removed");
    REJECT(SIGNING_KIND, signing_kind, {SIGN_RSA, 3072});
    configs[REMOVED].name[0] = '\0';
    configs[GCM].sid_bits = 12;
    revise(POLICY_BY_REST);
    run_for(5 * MINUTE_MS);
}

static void members(void)
{
    struct member_told report = {.build = {3, {0, 1, 2}},
                                 .datapath = REPORT_DATAPATH_NONE,
                                 .backend = "xfrm",
                                 .why = "no route",
                                 .failure = "no such device",
                                 .clock_known = true,
                                 .clock_ahead_s = -120};
    admit(CBC, "10.2.0.4", "10.2.0.4", 0);
    admit(CBC, "named.example.net", "10.2.2.1", 0);
    admit(CBC, "cert.example.net", "10.4.0.1", 0xc1);
    admit(CBC, "revoked.example.net", "10.4.0.2", 0xc2);
    admit(CBC, "barred.example.net", "10.4.0.3", 0xc3);
    admit(GCM, "10.2.0.4", "10.2.0.4", 0);
    admit(MULTICAST, "10.2.0.4", "10.2.0.4", 0);
    ACCEPT(MEMBER_REPORT, member_report, CBC, id("10.2.0.4"), report);
    ACCEPT(MEMBER_REPORT, member_report, GCM, id("10.2.0.4"), {.build = {2}});
    ACCEPT(MEMBER_QUARANTINED, member_quarantined, CBC, id("10.2.0.4"), "too many ACL entries");
    ACCEPT(MEMBER_SERVED, member_served, CBC, id("served.example.net"), {address("10.4.0.4"), 848}, NODE(4),
           now_ms() - 900, true, group(CBC)->record.seq, PROOF_CERT, 0xc4);
    ACCEPT(MEMBER_REVOKED, member_revoked, CBC, id("revoked.example.net"), 0xc2);
    ACCEPT(MEMBER_BARRED, member_barred, CBC, id("barred.example.net"), "admin");
    ACCEPT(MEMBER_BARRED, member_barred, MULTICAST, id("10.2.0.9"));
    ACCEPT(MEMBER_READMITTED, member_readmitted, MULTICAST, id("10.2.0.9"));
    struct command barred = admission(CBC, "barred.example.net", "10.4.0.3", 0xc3);
    REQUIRE_ERROR(commit(&barred));
    run_for(5 * MINUTE_MS);
}

static struct audit_record audit(enum audit_kind kind, uint64_t about)
{
    return (struct audit_record){.kind = kind,
                                 .about = about,
                                 .node_id = NODE(2),
                                 .who = "admin",
                                 .role = ROLE_OPERATOR,
                                 .from = kind == AUDIT_REFUSED ? (struct addr){0} : address("10.8.0.1"),
                                 .revision = policy_revision(state),
                                 .what = "POST /v1/groups/gcm/rekey",
                                 .text = "details"};
}

static void api_requests(void)
{
    struct access_token token = {"monitor", ROLE_VIEWER, {1}, now_ms(), now_ms() + 720ull * HOUR_MS, "admin"};
    ACCEPT(ACCESS_TOKEN_SET, access_token_set, token);
    REJECT(ACCESS_TOKEN_SET, access_token_set, token);
    ACCEPT(ACCESS_TOKEN_SET, access_token_set,
           {"old", ROLE_CRYPTO_OFFICER, {2}, now_ms(), now_ms() + HOUR_MS});
    ACCEPT(ACCESS_TOKEN_DROP, access_token_drop, "old");
    ACCEPT(AUDIT, audit, audit(AUDIT_REFUSED, 0));
    for (enum key_wish wish = 0; wish < WISH_COUNT; wish++) {
        struct operation_mark mark = {{0x10 + wish}, {0x20 + wish}};
        struct wrapped answer = wrap(WRAP_ANSWER, BYTES_OF(mark.key), "{}");
        ACCEPT(AUDIT, audit, audit(AUDIT_ASKED, 0), mark);
        uint64_t number = state->audit.last;
        ACCEPT(KEYS_ASKED, keys_asked, GCM, wish, number, wish == WISH_REKEY ? group(GCM)->record.seq : 0);
        ACCEPT(AUDIT, audit, audit(wish == WISH_REPLACE ? AUDIT_FAILED : AUDIT_DONE, number),
               .answer = {answer.data, answer.len});
        run_for(3 * MINUTE_MS);
        admit(GCM, "10.2.0.4", "10.2.0.4", 0);
    }
    ACCEPT(KEYS_ASKED, keys_asked, MULTICAST, WISH_BEGIN);
    run_for(MINUTE_MS);
}

static void follow(enum key_leader leader, enum leader_why why)
{
    struct upstream_source source = {{address("10.7.0.1"), address("10.7.0.2")}, 2, identity_from_number(77)};
    source.holds = source.adopts = leader == LEADER_THERE;
    source.checked = source.legacy = leader == LEADER_ANNOUNCED;
    ACCEPT(GROUP_LEADER, group_leader, FOLLOWER, state->cluster.coop_epoch,
           group(FOLLOWER)->upstream.term + 1, leader, why, source);
}

void take_key(uint32_t spi, uint32_t deleted_spi)
{
    struct tek clear;
    struct tek_record tek;
#if RELEASE_LEVEL >= 5
    REQUIRE_OK(ks_tek_draw(state, group(FOLLOWER), false, data_key, &rng, &tek, &clear));
#else
    REQUIRE_OK(ks_tek_draw(state, group(FOLLOWER), data_key, &rng, &tek, &clear));
#endif
    tek.spi = clear.spi = spi;
    REQUIRE_OK(ks_tek_wrap(state, FOLLOWER, data_key, &rng, &clear, &tek));
    tek.created_ms = now_ms();
    tek.lifetime_s = 36000;
    ACCEPT(KEYS_TAKEN, keys_taken, FOLLOWER, state->cluster.coop_epoch, group(FOLLOWER)->upstream.term, {tek},
           {now_ms() + 20000}, 1, {deleted_spi}, deleted_spi != 0);
    run_for(2 * MINUTE_MS);
}

static void external_servers(void)
{
    struct coop_config coop = {90, 20, 60, 3, {{{address("10.7.0.1"), address("10.7.0.2")}, 2}}, 1};
    admit(FOLLOWER, "10.2.0.4", "10.2.0.4", 0);
    ACCEPT(COOP_SET, coop_set, FOLLOWER, coop);
    follow(LEADER_ANNOUNCED, LEADER_ELECTED);
    follow(LEADER_OWN, LEADER_LOST);
    follow(LEADER_THERE, LEADER_ASKED);
    take_key(0x10001, 0);
    take_key(0x10002, 0x10001);
}

static void level2(void)
{
    run_for(MINUTE_MS);
    show_node_cert(2);
    ACCEPT(NODE_CERT_ISSUED, node_cert_issued, NODE(2), {0xf2});
    revisions();
    members();
    api_requests();
    ACCEPT(PAST_DOUBTED, past_doubted, false, 90);
    run_for(MINUTE_MS);
    ACCEPT(PAST_DOUBTED, past_doubted, true, UINT32_MAX);
    run_for(MINUTE_MS);
    external_servers();
    run_for(100 * MINUTE_MS);
    fill_runway(CBC);
}

#endif

/* ---- level 3 ---- */
#if RELEASE_LEVEL >= 3

void confirm_ca_phase(size_t others)
{
    struct command own = {.type = CMD_CA_CONFIRM, .u.ca_confirm.step = state->rollover.step};
    memcpy(own.u.ca_confirm.node_id, cluster_node_id(cluster), NODE_ID_LEN);
    REQUIRE_OK(commit(&own));
    for (uint8_t n = 2; n < 2 + others; n++)
        ACCEPT(CA_CONFIRM, ca_confirm, state->rollover.step, NODE(n));
}

static void named_servers(void)
{
    struct node_record named = node(2, NODE_VOTER), advertised = node(3, NODE_WITNESS),
                       both = node(4, NODE_STANDBY);
    strcpy(named.host, "ks2.example.net");
    strcpy(both.host, "ks4.example.net");
    advertised.advertised = (struct host_port){"192.0.2.3", 1848};
    both.advertised = (struct host_port){"vpn.example.net", 848};
    ACCEPT(NODE_SET, node_set, named);
    ACCEPT(NODE_SET, node_set, advertised);
    ACCEPT(NODE_SET, node_set, both);
    ACCEPT(CA_REPLACE, ca_replace, state->rollover.step, true, {state->ca});
    ACCEPT(CA_REPLACE, ca_replace, state->rollover.step, false, {cluster_ca("second CA")});
    confirm_ca_phase(3);
    confirm_ca_phase(3);
    ACCEPT(CA_REPLACE, ca_replace, state->rollover.step, false, {cluster_ca("third CA")});
    confirm_ca_phase(2);
}

static void tagged_settings(void)
{
    static const char pattern[] = "dn:OU=Branches";
    struct member_rule *rule = &configs[CBC].rules[configs[CBC].rule_count++];
    rule->identity = (struct identity){.type = MEMBER_RULE_DN, .len = sizeof(pattern) - 1};
    memcpy(rule->identity.data, pattern, rule->identity.len);
    REQUIRE(x509_pattern_parse(&rule->dn, bytes_of_text(pattern)));
    configs[CBC].protocol = GROUP_PROTOCOL_BOTH;
    configs[CBC].router_certificates = true;
    configs[CBC].max_rate_kbps = 2500;
    configs[GCM].mode = GROUP_MODE_PASSIVE;
    configs[MULTICAST].profile = GROUP_PROFILE_ROUTERS;
    configs[MULTICAST].legacy = true;
    configs[MULTICAST].suite.auth = AUTH_HMAC_SHA1;
    struct group_config *config = new_config(MODERN, "modern");
    config->protocol = GROUP_PROTOCOL_GIKEV2;
    config->require_ppk = true;
    config->branches_only = true;
    config->selectors[config->selector_count++] =
        (struct selector){range("2001:db8:1::", 48), range("::", 0)};
    revise(POLICY_BY_KSCTL);
    run_for(5 * MINUTE_MS);
}

static void indexed_crl(void)
{
    static struct crl_index index;
    REQUIRE_OK(crl_index_init(&index, anchors[0].cert, anchors[0].crl));
    set_anchor(&anchors[0], "root", &root_ca, (struct bytes){index.data, index.len});
    revise(POLICY_BY_START);
}

void edit_branch(const char *name, enum branch_credential credential, bool remove)
{
    struct branch_edit edit = {{id(name),
                                credential,
                                0,
                                2,
                                {CBC, MODERN},
                                bytes_of_text("north"),
                                bytes_of_text("rack=4\ntier=gold\n")},
                               remove};
    struct branch_record old;
    uint8_t buf[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    if (ks_branch_find(state, &edit.branch.identity, &old))
        edit.branch.modified_ms = old.modified_ms;
    if (credential == BRANCH_PSK)
        edit.psk = psk(range(name, 32)).psk;
    branch_edit_encode(&w, &edit);
    if (credential == BRANCH_ENROLMENT) { /* A large import is staged like this. */
        ACCEPT(POLICY_PART, policy_part, {0xee, 0xee, 2}, 0, writer_bytes(&w));
        ACCEPT(BRANCH_CHANGE, branch_change, {0xee, 0xee, 2}, 1, ks_parts_digest(0, writer_bytes(&w)));
    } else {
        ACCEPT(BRANCH_CHANGE, branch_change, {0xb1}, .edits = writer_bytes(&w));
    }
}

static void branches_and_gikev2(void)
{
    struct x509_path path = {.until_s = 1831536000,
                             .cas = {{0xa1, 0xa2}, {0, 0xa3}},
                             .subject = {{0xd1, 0xd2}},
                             .host_in_subject = true};
    struct addr peer = address("10.2.0.5");
    edit_branch("10.5.0.1", BRANCH_PSK, false);
    edit_branch("10.5.0.2", BRANCH_ENROLMENT, false);
    edit_branch("Branch.example.net", BRANCH_CERTIFICATE, false);
    edit_branch("closed.example.net", BRANCH_CERTIFICATE, false);
    edit_branch("closed.example.net", BRANCH_CERTIFICATE, true);
    run_for(5 * MINUTE_MS);
    struct command command = admission(MODERN, "10.5.0.1", "10.5.0.1", 0);
    REQUIRE_ERROR(commit(&command));
    command.u.member_admitted.protocol = (struct member_protocol){.gikev2 = true, .has_ppk = true};
    REQUIRE_OK(commit(&command));
    command = admission(CBC, "branch.example.net", "10.4.0.5", 0xc5);
    command.u.member_admitted.protocol.gikev2 = true;
    command.u.member_admitted.path = path;
    REQUIRE_OK(commit(&command));
    path.router_only = true;
    ACCEPT(MEMBER_SERVED, member_served, CBC, id("router.example.net"), {address("10.4.0.6"), 848}, NODE(4),
           now_ms() - 900, true, group(CBC)->record.seq, PROOF_CERT, 0xc6,
           ks_proof_tag(state, PROOF_CERT, &peer), path);
    ACCEPT(MEMBER_SERVED, member_served, CBC, id("10.2.0.5"), {peer, 848}, NODE(4), now_ms() - 900, true,
           group(CBC)->record.seq, PROOF_PSK, 0, ks_proof_tag(state, PROOF_PSK, &peer),
           .protocol.gikev2 = true);
    ACCEPT(MEMBER_REPORT, member_report, MODERN, id("10.5.0.1"),
           {.mode_known = true, .mode = GROUP_MODE_RECEIVE_ONLY, .interval_s = 300, .heard_ms = now_ms()});
}

void start_rekey(uint32_t group_id)
{
    struct rekey_due due;
    ACCEPT(KEYS_ASKED, keys_asked, group_id, WISH_REKEY);
    REQUIRE(keys_plan(state, group(group_id), now_ms(), &due) <= now_ms());
    rekey(&due);
}

static void tallied_rekey(void)
{
    struct identity acknowledged = id("10.2.0.5"), silent = id("router.example.net");
    uint8_t buf[2 * ROW_KEY_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    identity_encode(&w, &acknowledged);
    write_u8(&w, 0);
    identity_encode(&w, &silent);
    write_u8(&w, 1);
    start_rekey(CBC);
    ACCEPT(PUSH_TALLY, push_tally, CBC, group(CBC)->record.seq, writer_bytes(&w));
    ACCEPT(PUSH_DONE, push_done, CBC, group(CBC)->record.seq, 1, .measured_kbps = 1800);
}

static void level3(void)
{
    struct cmd_member_barred bar = {FOLLOWER, id("peer.example.net"), BARRED_BY_PEER "10.7.0.1"};
    named_servers();
    tagged_settings();
    indexed_crl();
    branches_and_gikev2();
    tallied_rekey();
    ACCEPT(PEER_BARRED, peer_barred, bar, address("10.4.0.7"), 0xc7);
    ACCEPT(PEER_BARRED, peer_barred, bar, .lifts = true);
    ACCEPT(CALENDAR_SET, calendar_set, (uint64_t)-1500);
    ACCEPT(AUDIT_RETENTION, audit_retention, 90, 16);
    ACCEPT(AUDIT_CLASSIFIED, audit_classified, {audit(AUDIT_ASKED, 0)});
    ACCEPT(AUDIT_CLASSIFIED, audit_classified, {audit(AUDIT_DONE, state->audit.last)}, true);
    ACCEPT(PSK_DELETE, psk_delete, range("10.2.1.1", 32));
    enrol("10.2.1.3", true);
    ACCEPT(KEYS_ASKED, keys_asked, MODERN, WISH_BEGIN);
    run_for(HOUR_MS);
}

#endif

/* Leaves a signing key rotation, a rekey, a join and a policy change unfinished. */
static void unfinished_work(void)
{
    struct rekey_due due;
    uint64_t next_ms;
    finish_rekeys();
#if RELEASE_LEVEL >= 2
    signing_kind = (struct signing_kind){SIGN_RSA, 2048};
    revise(POLICY_BY_ROLLBACK);
    ACCEPT(POLICY_PART, policy_part, {0xee, 0xee, 1}, 0,
           bytes_of_text("part of a change that was never committed"));
#endif
    replace_signing_key(SIGN_RSA, 2048);
    if (rekey_plan(state, now_ms(), &due, 1, &next_ms) ==
        0) /* The first release leaves this to its server. */
        due = (struct rekey_due){.group_id = CBC, .kind = REKEY_KEK};
    rekey(&due);
    add_join_token(3, JOIN_VOTER);
}

void history_play(void)
{
    run_at_level(1);
    level1();
#if RELEASE_LEVEL >= 2
    run_at_level(2);
    level2();
#endif
#if RELEASE_LEVEL >= 3
    run_at_level(3);
    level3();
#endif
#if RELEASE_LEVEL >= 4
    level4_play();
#if RELEASE_LEVEL >= 5
    level5_play();
#endif
#if RELEASE_LEVEL >= 6
    level6_play();
#endif
#if RELEASE_LEVEL >= 7
    level7_play();
#endif
    level4_stress();
#endif
    unfinished_work();
}

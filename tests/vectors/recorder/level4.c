/* level4.c - the history at cluster level 4, which is mostly about who may hold a group's keys.
 *
 * A few sites register with the groups OPEN and LISTED, and lose their access in various ways. Each way
 * is first scripted, and then combined with the others at random. */
#if RELEASE_LEVEL >= 4

#include "cluster/access/anchor_facts.h"
#include "cluster/apply/ks_apply.h"
#include "history.h"
#include "proto/crypto/crl_index.h"

enum { RANDOM_STEPS = 300, CERTIFICATE_END_S = 1831536000 };
enum { SHOP, KIOSK, VAULT, DEPOT, OFFICE, OFFICE_ALIAS, PARTNER, SITE_COUNT };

static struct recorded_site {
    const char *name, *address;
    const struct pki_cert *ca; /* NULL if the site uses a pre-shared key */
    uint64_t mark;
    struct x509_path path;
    uint8_t crl[PKI_CRL_MAX]; /* revokes its certificate */
    size_t crl_len;
} sites[SITE_COUNT] = {
    [SHOP] = {"10.6.0.1", "10.6.0.1"},
    [KIOSK] = {"10.6.0.2", "10.6.0.2"},
    [VAULT] = {"vault.example.net", "10.6.0.3"},
    [DEPOT] = {"10.6.0.4", "10.6.0.4"},
    [OFFICE] = {"office.example.net", "10.6.1.1", &root_ca},
    [OFFICE_ALIAS] = {"alias.example.org", "10.6.1.2", &root_ca}, /* has the certificate of OFFICE */
    [PARTNER] = {"partner.example.net", "10.6.1.3", &other_ca},
};

/* ---- Sites and operators ---- */

uint32_t current_id(uint32_t first_id)
{
    return ks_state_group_by_name(state, configs[first_id].name)->record.id;
}

/* Issues one certificate with the names of the sites from first to last. */
static void issue_certificate(int first, int last)
{
    static struct pki_cert cert;
    struct recorded_site *site = &sites[first];
    struct x509_path path = {
        CERTIFICATE_END_S, {{0, x509_ca_id_of(pki_der(site->ca))}}, .anchor_issuer = 0xa4};
    uint8_t mark[CRL_MARK_LEN];
    struct writer w = writer_over(mark, sizeof(mark));
    pki_make_end(&cert, site->ca, "P-256", "DNS:site.example.net");
    struct bytes crl = pki_make_crl(site->ca, &cert, 30L * PKI_DAY_S, site->crl);
    site->crl_len = crl.len;
    REQUIRE_OK(crl_der_marks(pki_der(site->ca), crl, &w));
    for (int i = first; i <= last; i++) {
        struct identity name = id(sites[i].name);
        x509_names_add(&path.names, &name);
    }
    for (int i = first; i <= last; i++) {
        struct reader r = reader_over(BYTES_OF(mark));
        sites[i].mark = read_u64(&r);
        sites[i].path = path;
    }
    pki_close(&cert);
}

static struct cmd_member_admitted request_of(uint32_t group_id, int site)
{
    const struct recorded_site *s = &sites[site];
    struct cmd_member_admitted request = admission(group_id, s->name, s->address, s->mark).u.member_admitted;
    request.path = s->path;
    request.protocol.gikev2 = site == KIOSK;
    return request;
}

static err_t submit(struct cmd_member_admitted request)
{
    return commit(&(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = request});
}

static err_t register_site(uint32_t group_id, int site)
{
    return submit(request_of(group_id, site));
}

static err_t serve_without_quorum(uint32_t group_id, int site, uint64_t age_ms)
{
    struct cmd_member_admitted r = request_of(group_id, site);
    return commit(MAKE(MEMBER_SERVED, member_served, group_id, r.registered.identity, r.registered.endpoint,
                       NODE(4), now_ms() - age_ms, true, r.registered.offered_seq, r.proof, r.proof_mark,
                       r.proof_tag, r.path, r.protocol));
}

/* Completes any group reset, and lets every site try to register with OPEN. */
static void settle(void)
{
    run_for(3 * MINUTE_MS);
    for (int site = 0; site < SITE_COUNT; site++)
        register_site(OPEN, site);
}

static bool is_member(uint32_t group_id, int site)
{
    struct identity name = id(sites[site].name);
    return ks_group_member(group(group_id), &name) != NULL;
}

enum branch_action { SET, REMOVE, READMIT, BRANCH_ACTION_COUNT };

static err_t change_branch(enum branch_action action, uint32_t group_id, int site)
{
    enum branch_credential credential = site == DEPOT   ? BRANCH_ENROLMENT
                                        : site <= KIOSK ? BRANCH_PSK
                                                        : BRANCH_CERTIFICATE;
    struct branch_edit edit = {{id(sites[site].name), credential, 0, 1, {group_id}},
                               .remove = action == REMOVE,
                               .readmit = action == READMIT};
    struct branch_record old;
    uint8_t buf[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    if (ks_branch_find(state, &edit.branch.identity, &old))
        edit.branch.modified_ms = old.modified_ms;
    if (credential == BRANCH_PSK && action != REMOVE)
        edit.psk = psk(range(sites[site].address, 32)).psk;
    branch_edit_encode(&w, &edit);
    return commit(MAKE(BRANCH_CHANGE, branch_change, {0xb4}, .edits = writer_bytes(&w)));
}

/* NULL deletes the key. */
static void set_secret(int key, const char *secret)
{
    extra_keys[key].secret = secret;
    revise(POLICY_BY_REST);
}

static void confirm_step(uint32_t group_id, int site)
{
    const struct key_replacement *replacement = &group(group_id)->keys.replacement;
    struct key_confirmation entry = {group_id, replacement->seq, 0, replacement->step, id(sites[site].name)};
    uint8_t buf[2 * ROW_KEY_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    entry.registrations = ks_group_member(group(group_id), &entry.identity)->record.registrations;
    key_confirmation_encode(&w, &entry);
    ACCEPT(KEYS_CONFIRMED, keys_confirmed, writer_bytes(&w));
}

/* ---- Scripted histories ---- */

/* The primary does this for the anchors that were committed at an older level. */
static void add_anchor_facts(void)
{
    static uint8_t room[PKI_CRL_MAX];
    for (size_t i = 0; i < anchor_count; i++) {
        struct anchor_record anchor = anchors[i];
        anchor_facts_derive(&anchor, room);
        struct command *command = MAKE(ANCHOR_FACTS, anchor_facts, .facts = anchor.facts);
        strcpy(command->u.anchor_facts.name, anchor.name);
        memcpy(command->u.anchor_facts.crl_digest, anchor.crl_digest, ANCHOR_DIGEST_LEN);
        REQUIRE(commit(command) == E_STALE);
        memcpy(command->u.anchor_facts.fingerprint, anchor.fingerprint, ANCHOR_DIGEST_LEN);
        REQUIRE_OK(commit(command));
    }
}

/* A third-party member cannot confirm, so the reset of its group follows the timers. */
static void reset_after_rollback(void)
{
    struct cmd_member_admitted request = admission(CBC, "10.2.0.7", "10.2.0.7", 0).u.member_admitted;
    request.peer_level = PEER_FOREIGN;
    REQUIRE_OK(submit(request));
    ACCEPT(KEYS_ASKED, keys_asked, CBC, REQUEST_REKEY);
    run_for(1000);
    ACCEPT(PAST_DOUBTED, past_doubted, true, 90);
    take_key(0x10003, 0x10002);
}

static void add_groups_and_sites(void)
{
    new_config(OPEN, "open")->protocol = GROUP_PROTOCOL_BOTH;
    extra_keys[SHARED_KEY] = (struct extra_key){range("10.6.0.0", 24), "first secret of the shared key"};
    extra_keys[HOST_KEY] =
        (struct extra_key){range("10.6.0.3", 32), "first secret of the host key", "vault.example.net"};
    extra_keys[WIDE_KEY] = (struct extra_key){range("10.6.0.0", 16)};
    revise(POLICY_BY_KSCTL);
    struct group_config *listed = new_config(LISTED, "listed");
    listed->rules[listed->rule_count++] = (struct member_rule){true, range("10.6.0.0", 30)};
    listed->rules[listed->rule_count++] = (struct member_rule){.identity = id("*.example.net")};
    listed->dialect = (struct gdoi_dialect){.long_sak_id_length = true,
                                            .long_sak_reserved = true,
                                            .zero_kek_key_length = true,
                                            .der_sig_key_length = true};
    configs[GCM].dialect =
        (struct gdoi_dialect){.long_sat_id_length = true, .zero_tek_key_length = true, .omit_gap = true};
    revise(POLICY_BY_KSCTL);
    issue_certificate(OFFICE, OFFICE_ALIAS);
    issue_certificate(PARTNER, PARTNER);
    settle();
    REQUIRE(group(OPEN)->members.count == SITE_COUNT);
}

static void denied_registrations(void)
{
    REQUIRE_ERROR(register_site(LISTED, KIOSK));
    REQUIRE_ERROR(register_site(LISTED, DEPOT));
    REQUIRE_ERROR(register_site(LISTED, OFFICE_ALIAS));
    REQUIRE_ERROR(register_site(MODERN, KIOSK));
    REQUIRE_ERROR(submit(admission(OPEN, "10.6.0.9", "10.6.1.9", 0xc9).u.member_admitted));
    REQUIRE_ERROR(submit(admission(OPEN, "vault.example.net", "10.6.0.9", 0).u.member_admitted));
    struct cmd_member_admitted request = request_of(OPEN, OFFICE);
    request.path.router_only = true;
    REQUIRE_ERROR(submit(request));
}

static void confirmed_reset(void)
{
    ACCEPT(KEYS_ASKED, keys_asked, LISTED, REQUEST_RESET);
    REQUIRE_OK(register_site(LISTED, SHOP));
    REQUIRE_OK(register_site(LISTED, OFFICE));
    run_for(1000);
    REQUIRE_OK(register_site(LISTED, SHOP));
    REQUIRE_OK(register_site(LISTED, OFFICE));
    for (enum replacement_step step = REPLACEMENT_DISTRIBUTING; step < REPLACEMENT_DONE; step++) {
        confirm_step(LISTED, SHOP);
        ACCEPT(KEYS_CONFIRMED, keys_confirmed);
        REQUIRE(group(LISTED)->keys.replacement.step == step);
        confirm_step(LISTED, OFFICE);
        run_for(1500);
    }
}

static void withdrawn_keys(void)
{
    struct cmd_member_admitted with_old_secret = request_of(OPEN, SHOP);
    REQUIRE_OK(register_site(OPEN, KIOSK));
    ACCEPT(MEMBER_REMOVED, member_removed, OPEN, id(sites[KIOSK].name));
    set_secret(SHARED_KEY, "second secret of the shared key");
    REQUIRE(is_member(OPEN, SHOP) && submit(with_old_secret) == E_AUTH);
    settle();
    extra_keys[HOST_KEY].names = NULL;
    revise(POLICY_BY_RELOAD);
    REQUIRE(!is_member(OPEN, VAULT));
    extra_keys[HOST_KEY].names = sites[VAULT].name;
    extra_keys[SHARED_KEY].secret = NULL;
    set_secret(WIDE_KEY, "first secret of the wide key");
    settle();
    set_secret(SHARED_KEY, "third secret of the shared key");
    set_secret(WIDE_KEY, NULL);
    REQUIRE(!is_member(OPEN, SHOP));
    settle();
}

static void withdrawn_certificates(void)
{
    static uint8_t crl[PKI_CRL_MAX]; /* The anchor borrows it for longer than the site keeps it. */
    ACCEPT(MEMBER_REMOVED, member_removed, OPEN, id(sites[PARTNER].name));
    memcpy(crl, sites[PARTNER].crl, sizeof(crl));
    set_anchor(&anchors[1], "other", &other_ca, (struct bytes){crl, sites[PARTNER].crl_len});
    revise(POLICY_BY_REST);
    REQUIRE(serve_without_quorum(current_id(LISTED), PARTNER, 0) == E_AUTH);
    issue_certificate(PARTNER, PARTNER);
    settle();
    anchor_count = 1;
    revise(POLICY_BY_REST);
    REQUIRE(!is_member(OPEN, PARTNER) && is_member(OPEN, OFFICE));
    anchor_count = 2;
    revise(POLICY_BY_ROLLBACK);
}

static void bars_follow_their_group(void)
{
    struct group_config *listed = &configs[LISTED];
    ACCEPT(MEMBER_BARRED, member_barred, OPEN, id(sites[OFFICE].name), "admin");
    REQUIRE(!is_member(OPEN, OFFICE_ALIAS) && serve_without_quorum(OPEN, OFFICE_ALIAS, 0) == E_BARRED);
    ACCEPT(MEMBER_READMITTED, member_readmitted, OPEN, id(sites[OFFICE].name));
    ACCEPT(MEMBER_BARRED, member_barred, LISTED, id(sites[VAULT].name), "admin");
    listed->identity = identity_from_number(4444);
    revise(POLICY_BY_REST);
    REQUIRE(register_site(current_id(LISTED), VAULT) == E_BARRED);
    strcpy(listed->name, "renamed");
    revise(POLICY_BY_REST);
    run_for(MINUTE_MS);
    uint32_t deleted_id = current_id(LISTED);
    listed->name[0] = '\0';
    revise(POLICY_BY_REST);
    REJECT(MEMBER_SERVED, member_served, deleted_id, id("10.6.0.1"), {address("10.6.0.1"), 848}, NODE(4),
           now_ms());
    strcpy(listed->name, "listed");
    revise(POLICY_BY_ROLLBACK);
    REQUIRE(register_site(current_id(LISTED), VAULT) == E_BARRED);
    settle();
}

static void removed_branches(void)
{
    uint32_t listed = current_id(LISTED);
    struct enrolment token = {true, OPEN, {0x44}, .expires_ms = now_ms() + HOUR_MS};
    token.key = wrap(WRAP_ENROL, BYTES_OF(token.id), "enrolment token of a test vector");
    REQUIRE_OK(change_branch(SET, OPEN, OFFICE));
    REQUIRE_ERROR(register_site(listed, OFFICE));
    REQUIRE_OK(change_branch(REMOVE, OPEN, OFFICE));
    REQUIRE(register_site(OPEN, OFFICE_ALIAS) == E_BARRED);
    ACCEPT(MEMBER_READMITTED, member_readmitted, OPEN, id(sites[OFFICE].name));
    REQUIRE(register_site(listed, OFFICE) == E_BARRED);
    REQUIRE_OK(change_branch(SET, listed, OFFICE));
    REQUIRE(register_site(listed, OFFICE) == E_BARRED);
    REQUIRE_OK(change_branch(READMIT, OPEN, OFFICE));
    REQUIRE_OK(change_branch(REMOVE, OPEN, DEPOT)); /* It was never a branch. */
    REJECT(ENROL_SET, enrol_set, range(sites[DEPOT].address, 32), token, .keeps_removal = true);
    ACCEPT(ENROL_SET, enrol_set, range(sites[DEPOT].address, 32), token);
    enrol(sites[DEPOT].address, true);
    settle();
}

static void removed_servers(void)
{
    const uint8_t removed[] = NODE(6);
    ACCEPT(NODE_SET, node_set, node(6, NODE_VOTER));
    add_join_token(4, JOIN_VOTER);
    enrol("10.2.1.4", false);
    ACCEPT(MEMBER_BARRED, member_barred, OPEN, id("unknown.example.net"));
    ACCEPT(NODE_REMOVE, node_remove, NODE(6), .absent_since_ms = now_ms() - MINUTE_MS);
    REJECT(NODE_REMOVE, node_remove, NODE(6));
    REQUIRE_ERROR(commit_forwarded(removed, 1, MAKE(NODE_SET, node_set, node(6, NODE_VOTER))));
    settle();
    ACCEPT(HOLDERS_UNKNOWN, holders_unknown, now_ms(), OPEN);
    ACCEPT(HOLDERS_UNKNOWN, holders_unknown, now_ms() - HOUR_MS);
    settle();
}

/* Registers members from 10.2.SUBNET.0/24 until one is refused, and returns the reason. */
static err_t fill_group(uint32_t group_id, int subnet, bool with_certificates)
{
    for (int host = 0; host < 256; host++) {
        char from[ADDR_TEXT_MAX];
        snprintf(from, sizeof(from), "10.2.%d.%d", subnet, host);
        struct command command = admission(group_id, from, from, with_certificates ? 0x1000 + host : 0);
        if (commit_unchecked(&command) != E_OK)
            return commit(&command);
    }
    return E_OK;
}

static void exhausted_sender_ids(void)
{
    struct group_config *config = new_config(CROWDED, "crowded");
    config->suite = configs[GCM].suite;
    config->sid_bits = 8;
    config->protocol = GROUP_PROTOCOL_BOTH;
    revise(POLICY_BY_REST);
    run_for(MINUTE_MS);
    uint32_t group_id = current_id(CROWDED);
    struct command repeated = admission(group_id, "first.example.net", "10.4.1.1", 0xca);
    REQUIRE_OK(commit(&repeated));
    REQUIRE(fill_group(group_id, 10, false) == E_LIMIT);
    struct cmd_member_admitted request =
        admission(group_id, "last.example.net", "10.4.1.2", 0xcb).u.member_admitted;
    request.peer_level = PEER_FOREIGN;
    REQUIRE(submit(request) == E_RANGE);
    REQUIRE(fill_group(group_id, 11, true) == E_FULL);
    request.protocol.gikev2 = true;
    request.registered.sid_request = 0; /* A receiver needs no sender ID. */
    REQUIRE_OK(submit(request));
    while (commit_unchecked(&repeated) == E_OK)
        continue;
    REQUIRE(commit(&repeated) == E_AGAIN);
    ACCEPT(MEMBER_REMOVED, member_removed, group_id, id("first.example.net"));
}

/* ---- Random histories ---- */

/* It is independent of the cluster's generator, whose use depends on timing. */
static unsigned draw(unsigned count)
{
    static unsigned short seed[3] = {4};
    return (unsigned)(nrand48(seed) >> 8) % count;
}

static void random_revision(void)
{
    static const char *const secrets[] = {"one secret of the random history",
                                          "another secret of the random history"};
    struct extra_key *key = &extra_keys[draw(EXTRA_KEY_MAX)];
    switch (draw(6)) {
    case 0:
        configs[LISTED].rule_count = (configs[LISTED].rule_count + 1) % 3;
        break;
    case 1:
        configs[OPEN].protocol =
            configs[OPEN].protocol == GROUP_PROTOCOL_BOTH ? GROUP_PROTOCOL_GDOI : GROUP_PROTOCOL_BOTH;
        break;
    case 2:
        anchor_count = anchor_count == 1 ? 2 : 1;
        break;
    case 3:
        key->secret = key->secret == NULL ? secrets[0] : NULL;
        break;
    default:
        key->secret = key->secret == secrets[0] ? secrets[1] : secrets[0];
    }
    revise(POLICY_BY_REST);
}

/* Any result is valid here. The test requires only that later builds have the same one. */
static void random_step(void)
{
    uint32_t group_id = current_id(draw(3) == 0 ? LISTED : OPEN);
    int site = (int)draw(SITE_COUNT);
    struct cmd_member_barred bar = {group_id, id(sites[site].name), BARRED_BY_PEER "10.7.0.1"};
    unsigned percent = draw(100);
    if (percent < 38)
        register_site(group_id, site);
    else if (percent < 48)
        serve_without_quorum(group_id, site, draw(2) * HOUR_MS);
    else if (percent < 56)
        commit(MAKE(MEMBER_REMOVED, member_removed, group_id, bar.identity));
    else if (percent < 59)
        commit(MAKE(MEMBER_BARRED, member_barred, group_id, bar.identity, "admin"));
    else if (percent < 61)
        commit(MAKE(PEER_BARRED, peer_barred, bar, address(sites[site].address), sites[site].mark));
    else if (percent < 75)
        commit(MAKE(MEMBER_READMITTED, member_readmitted, group_id, bar.identity));
    else if (percent < 77)
        commit(MAKE(MEMBER_REVOKED, member_revoked, group_id, bar.identity, sites[site].mark));
    else if (percent < 84)
        change_branch(draw(BRANCH_ACTION_COUNT), group_id, site);
    else if (percent < 86)
        issue_certificate(OFFICE, OFFICE_ALIAS);
    else if (percent < 94)
        random_revision();
    else
        run_for(MINUTE_MS);
}

void level4_play(void)
{
    run_at_level(4);
    add_anchor_facts();
    reset_after_rollback();
    add_groups_and_sites();
    denied_registrations();
    confirmed_reset();
    withdrawn_keys();
    withdrawn_certificates();
    bars_follow_their_group();
    removed_branches();
    removed_servers();
}

void level4_repeat_withdrawals(void)
{
    settle();
    withdrawn_keys();
    withdrawn_certificates();
}

void level4_stress(void)
{
    for (int step = 0; step < RANDOM_STEPS; step++)
        random_step();
    exhausted_sender_ids();
}

#endif

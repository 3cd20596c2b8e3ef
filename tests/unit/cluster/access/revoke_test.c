/* Random histories of registrations and changes, with these properties:
 *
 *   1. A dry run names exactly the holders that the change then evicts, and both count them alike.
 *   2. After every command, no recorded holder fails the decision, although only the affected ones
 *      were checked.
 *   3. Every registration since the last group reset is recorded, unless a reset is due.
 *   4. The keys are replaced if and only if one of those registrations is evicted, or its key is
 *      replaced by one for a wider prefix.
 *   5. A KEK renewal is followed by a reset if and only if a KEK holder's pre-shared key was replaced.
 *
 * register_member(ks, g, n) registers member n, at 10.2.2.n, in the group with ID g (apply/ks_fixture.h).
 * compare_with_rows() asserts that reloading the store reproduces the state. */
#include "base/ignore.h"
#include "cluster/access/access.h"
#include "cluster/access/revoke.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_psk.h"

#include "cluster/policy/policy_preview.h"
#include "tests/lib/pki.h"
#include "tests/unit/cluster/policy/policy_fixture.h"
#include "tests/unit/storage/random_record.h"

enum {
    SITES = 6,
    CAS = 2,
    CERTS = 2 * SITES,
    KEYS = 3 + SITES,
    SEEDS = 40,
    STEPS = 120,
    LIST_MAX = 2 * STEPS
};

static struct pki_cert cas[CAS], certs[CERTS];
static struct x509_seen seen[CERTS];

struct registration {
    struct identity identity;
    struct addr addr;
    uint64_t mark;
    int key;          /* the index of its key in the policy, or -1 */
    unsigned version; /* of that key's secret; UINT32_MAX once it has been replaced */
    int successor;    /* that key, or the one that replaced it when it was deleted */
};
struct list {
    char lines[LIST_MAX][ID_TEXT_MAX + 64];
    size_t count;
};

/* The model of the policy and of the registrations, with which the state is compared. */
struct model {
    struct ks *ks;
    struct draw d;
    struct group_config config;
    struct {
        bool listed, authorizes_names;
        unsigned version;
    } keys[KEYS];
    bool trusted[CAS];
    int revoked[CAS]; /* the certificate on the CRL, or -1 */
    long crl_number;
    struct registration registrations[STEPS]; /* registrations since the last reset */
    size_t registration_count;
    struct list previewed, evicted;
    bool exposed; /* The current step must request new keys. */
};
static struct model model;
static unsigned denials[DENIAL_CERTIFICATE_UNTRUSTED + 1], former_evictions, stale_renewals, widened_keys;

static struct addr site_addr(unsigned site)
{
    return addr_v4(10, 2, (uint8_t)(site % 2), (uint8_t)(1 + site));
}

static struct identity site_name(unsigned site)
{
    struct identity name = {.type = ID_FQDN};
    name.len = (uint8_t)sprintf((char *)name.data, "site%u.example.net", site);
    return name;
}

static struct identity draw_site_identity(unsigned site)
{
    struct addr addr = site_addr(site);
    return draw_below(&model.d, 2) ? site_name(site) : identity_from_addr(&addr);
}

/* Key 0 covers all sites, keys 1 and 2 cover half of them each, and the others cover one site each. */
static struct prefix key_prefix(int key)
{
    if (key < 3)
        return (struct prefix){addr_v4(10, 2, (uint8_t)(key == 2), 0), key == 0 ? 16 : 24};
    return (struct prefix){site_addr((unsigned)key - 3), 32};
}

static int current_key(const struct addr *addr)
{
    for (int key = KEYS - 1; key >= 0; key--) {
        struct prefix prefix = key_prefix(key);
        if (model.keys[key].listed && prefix_has(&prefix, addr))
            return key;
    }
    return -1;
}

static const struct ks_group *group(void)
{
    return group_of(model.ks, 1);
}

static bool reset_is_due(void)
{
    return timeline_has_request(group(), REQUEST_RESET);
}

/* ---- Observations ---- */

static void add_line(struct list *list, const struct identity *identity, const struct addr *addr,
                     bool is_former, enum denial denial)
{
    char name[ID_TEXT_MAX], address[ADDR_TEXT_MAX];
    assert_true(list->count < LIST_MAX);
    snprintf(list->lines[list->count++], sizeof(list->lines[0]), "%s %s %d %d",
             identity_format(identity, name), addr_format(addr, address), is_former, denial);
}

static void on_previewed(void *context, const struct policy_eviction *e)
{
    if (e->denial != DENIAL_CREDENTIAL_CHANGED) /* Its key was widened: it is counted, but not evicted. */
        add_line(context, e->identity, e->addr, e->is_former, e->denial);
}

static void on_removed(void *context, const struct ks_group *from, const struct ks_member *member)
{
    (void)context;
    if (member->denial == DENIAL_NONE)
        return;
    add_line(&model.evicted, &member->record.identity, &member->record.endpoint.addr, member->is_former,
             member->denial);
    model.exposed |= member->is_former || timeline_holds_kek(from, &member->record);
    denials[member->denial]++;
    former_evictions += member->is_former;
}

static void assert_has_access(void *context, const struct holder *holder)
{
    assert_int_equal(access_decide(context, &holder->claim, ACCESS_HOLD), DENIAL_NONE);
}

static void mark_recorded(void *context, const struct holder *holder)
{
    bool *found = context;
    if (holder->member != NULL && !timeline_holds_kek(group(), &holder->member->record))
        return;
    for (size_t i = 0; i < model.registration_count; i++) {
        const struct registration *p = &model.registrations[i];
        found[i] |= identity_equal(&p->identity, holder->claim.identity) &&
                    addr_equal(&p->addr, holder->claim.peer) && p->mark == holder->claim.mark;
    }
}

/* Checks properties 2 and 3. */
static void check_holders(void)
{
    struct access_view view = access_view_of(&model.ks->state, group());
    bool found[STEPS] = {0};
    affected_visit(&(struct affected){0}, group(), true, assert_has_access, &view);
    affected_visit(&(struct affected){0}, group(), true, mark_recorded, found);
    for (size_t i = 0; i < model.registration_count; i++)
        assert_true(found[i] || reset_is_due());
}

/* ---- Operations ---- */

/* Tries to register the site with a random identity and credential, if that could authenticate it. */
static void register_site(unsigned site)
{
    struct ks *ks = model.ks;
    struct registration p = {.addr = site_addr(site), .identity = draw_site_identity(site), .key = -1};
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    struct cmd_member_admitted *m = &c.u.member_admitted;
    unsigned cert = site + SITES * draw_below(&model.d, 2);
    m->proof = draw_below(&model.d, 2) ? PROOF_PSK : PROOF_CERT;
    if (m->proof == PROOF_CERT) {
        if (!model.trusted[cert / SITES] || model.revoked[cert / SITES] == (int)cert)
            return;
        m->path = seen[cert].path;
        m->proof_mark = p.mark = seen[cert].mark;
    } else {
        p.key = current_key(&p.addr);
        if (p.key < 0)
            return;
        p.version = model.keys[p.key].version;
    }
    m->proof_tag = ks_claim_tag(&ks->state, m->proof, &p.addr);
    m->peer_level = PEER_LEVEL;
    m->protocol.gikev2 = draw_below(&model.d, 8) == 0;
    m->registered = (struct cmd_member_registered){.group_id = 1,
                                                   .identity = p.identity,
                                                   .endpoint = {p.addr, 848},
                                                   .offered_generation = group()->record.generation,
                                                   .offered_seq = group()->record.seq};
    p.successor = p.key;
    if (apply(ks, &c) == E_OK)
        model.registrations[model.registration_count++] = p;
}

static void edit_group(void)
{
    struct group_config *config = &model.config;
    config->rule_count = draw_below(&model.d, 2) ? 3 + draw_below(&model.d, 6) : 0;
    for (size_t i = 0; i < config->rule_count; i++) {
        if (draw_below(&model.d, 2))
            config->rules[i] = (struct member_rule){.identity = site_name(draw_below(&model.d, SITES))};
        else
            config->rules[i] = (struct member_rule){.is_prefix = true,
                                                    .prefix = key_prefix((int)draw_below(&model.d, KEYS))};
    }
    config->branches_only = config->rule_count == 0 && draw_below(&model.d, 6) == 0;
    config->protocol = draw_below(&model.d, 6) == 0 ? GROUP_PROTOCOL_GDOI : GROUP_PROTOCOL_BOTH;
}

static void edit_model(void)
{
    unsigned key = draw_below(&model.d, KEYS), ca = draw_below(&model.d, CAS);
    switch (draw_below(&model.d, 8)) {
    case 0:
        edit_group();
        break;
    case 1:
        model.keys[key].version++;
        break;
    case 2:
        model.keys[key].authorizes_names ^= true;
        break;
    case 3:
        model.trusted[ca] = !model.trusted[ca] || draw_below(&model.d, 2);
        break;
    case 4:
        model.revoked[ca] = (int)(ca * SITES + draw_below(&model.d, SITES));
        break;
    default:
        model.keys[key].listed ^= true;
    }
}

static struct policy *make_policy(void)
{
    static char secrets[KEYS][32];
    struct policy_psk_spec psks[KEYS];
    struct anchor_record anchors[CAS] = {0};
    uint8_t *ders[CAS] = {0};
    struct policy_spec wanted = {
        true, true, true, .groups = &model.config, .group_count = 1, .psks = psks, .anchors = anchors};
    for (int i = 0; i < KEYS; i++) {
        snprintf(secrets[i], sizeof(secrets[i]), "key %d, version %u", i, model.keys[i].version);
        if (model.keys[i].listed)
            psks[wanted.psk_count++] =
                (struct policy_psk_spec){key_prefix(i), bytes_of_text(secrets[i]),
                                         model.keys[i].authorizes_names ? "*.example.net" : NULL};
    }
    model.crl_number++;
    for (int i = 0; i < CAS; i++) {
        struct pki_crl_plan plan = {.number = model.crl_number,
                                    .revoked = model.revoked[i] >= 0 ? &certs[model.revoked[i]] : NULL};
        if (!model.trusted[i])
            continue;
        anchors[wanted.anchor_count++] =
            (struct anchor_record){.name = {(char)('a' + i)},
                                   .fingerprint = {(uint8_t)(1 + i)},
                                   .crl_digest = {(uint8_t)model.crl_number},
                                   .cert = pki_der(&cas[i]),
                                   .crl = pki_issue_crl(&cas[i], plan, &ders[i])};
    }
    struct policy_maker maker = maker_of(model.ks);
    struct policy *policy;
    assert_ok(policy_make(&maker, &wanted, &policy));
    for (int i = 0; i < CAS; i++)
        OPENSSL_free(ders[i]);
    return policy;
}

static int compare_lines(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* If a change deletes a registration's key and adds one for its address, the added key is the successor. */
static void follow_deleted_keys(const bool *was_listed)
{
    for (struct registration *p = model.registrations; p < model.registrations + model.registration_count;
         p++) {
        int key = current_key(&p->addr);
        if (p->successor < 0 || model.keys[p->successor].listed || key < 0 || was_listed[key])
            continue;
        bool is_wider = key_prefix(key).bits < key_prefix(p->successor).bits;
        model.exposed |= is_wider;
        widened_keys += is_wider && !reset_is_due();
        p->successor = key;
    }
}

/* Commits this many random edits as one revision, and checks property 1. */
static void edit_policy(unsigned edits)
{
    struct policy_port port = port_of(model.ks);
    struct policy_result result = {.err = E_INTERNAL};
    bool was_listed[KEYS];
    for (int key = 0; key < KEYS; key++)
        was_listed[key] = model.keys[key].listed;
    while (edits-- > 0)
        edit_model();
    follow_deleted_keys(was_listed);
    struct policy *policy = make_policy();
    model.previewed.count = 0;
    struct eviction_counts counts =
        policy_preview(&model.ks->state, policy, model.ks->now_ms, on_previewed, &model.previewed);
    struct policy_submission submission = {.origin = POLICY_BY_KSCTL, .author = "test", .policy = policy};
    assert_ok(policy_submit(&port, &submission, save_policy_result, &result));
    assert_ok(result.err);
    policy_free(policy);
    assert_memory_equal(&result.evictions, &counts, sizeof(counts));
    assert_int_equal(model.evicted.count, model.previewed.count);
    qsort(model.previewed.lines, model.previewed.count, sizeof(model.previewed.lines[0]), compare_lines);
    qsort(model.evicted.lines, model.evicted.count, sizeof(model.evicted.lines[0]), compare_lines);
    for (size_t i = 0; i < model.evicted.count; i++)
        assert_string_equal(model.evicted.lines[i], model.previewed.lines[i]);
}

static void edit_branch(unsigned site)
{
    struct branch_record old;
    struct branch_edit edit = {.branch = {.identity = draw_site_identity(site),
                                          .credential = BRANCH_PSK + draw_below(&model.d, 2),
                                          .group_count = draw_below(&model.d, 4) != 0,
                                          .groups = {1}}};
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    if (ks_branch_find(&model.ks->state, &edit.branch.identity, &old)) {
        edit.branch.modified_ms = old.modified_ms;
        edit.remove = draw_below(&model.d, 2);
    }
    edit.readmit = !edit.remove;
    branch_edit_encode(&w, &edit);
    /* A random edit may be refused. */
    IGNORE(apply(model.ks,
                 &(struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)}));
}

static void make_keys(const struct rekey_due *due)
{
    struct command c;
    assert_ok(commit_rekey_as(model.ks, due, &c));
    if (group()->pushing)
        finish_acked_push(model.ks);
}

static void reset_group(void)
{
    make_keys(&(struct rekey_due){.group_id = 1,
                                  .kind = REKEY_RESET,
                                  .new_kek = true,
                                  .new_tek = NEW_TEK_PROMPT,
                                  .old_teks = OLD_TEKS_DELETE_NOW});
    model.registration_count = 0;
}

static void renew_kek(void)
{
    bool is_stale = false;
    if (reset_is_due())
        reset_group();
    for (const struct registration *p = model.registrations;
         p < model.registrations + model.registration_count; p++)
        is_stale |= p->key >= 0 && p->version == UINT32_MAX;
    make_keys(&(struct rekey_due){.group_id = 1, .kind = REKEY_KEK, .new_kek = true});
    assert_int_equal(reset_is_due(), is_stale);
    stale_renewals += is_stale;
}

/* A credential that has been replaced once stays stale, even if a later change restores it. */
static void mark_replaced_keys(void)
{
    for (struct registration *p = model.registrations; p < model.registrations + model.registration_count;
         p++)
        if (p->key >= 0 && (current_key(&p->addr) != p->key || model.keys[p->key].version != p->version))
            p->version = UINT32_MAX;
}

/* Performs one random action, and checks property 4 or 5. */
static void step(void)
{
    unsigned site = draw_below(&model.d, SITES), action = draw_below(&model.d, 20);
    struct identity identity = draw_site_identity(site);
    bool was_due = reset_is_due();
    model.ks->now_ms += 1000;
    model.evicted.count = 0;
    model.exposed = false;
    if (action == 0 || (was_due && action < 10)) {
        renew_kek();
        return;
    }
    if (action == 1)
        /* It may not be a member. */
        IGNORE(apply(model.ks,
                     &(struct command){.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, identity}}));
    else if (action == 2 && draw_below(&model.d, 3) == 0)
        assert_ok(apply(model.ks,
                        &(struct command){.type = CMD_MEMBER_BARRED, .u.member_barred = {1, identity, ""}}));
    else if (action == 2)
        /* It may not be barred. */
        IGNORE(apply(model.ks,
                     &(struct command){.type = CMD_MEMBER_READMITTED, .u.member_readmitted = {1, identity}}));
    else if (action == 3)
        edit_branch(site);
    else if (action < 8)
        edit_policy(1 + draw_below(&model.d, 3));
    else
        register_site(site);
    mark_replaced_keys();
    assert_int_equal(reset_is_due(), was_due || model.exposed);
}

static void run_history(uint64_t seed)
{
    void *ks = NULL;
    if (keys_setup(&ks) != 0)
        abort();
    model = (struct model){.ks = ks, .keys = {{true, true, 0}}, .trusted = {true, true}, .revoked = {-1, -1}};
    model.config = group()->record.config;
    model.config.protocol = GROUP_PROTOCOL_BOTH;
    model.ks->on_removed = on_removed;
    model.ks->skip_reload_check = seed > 2; /* Comparing the state with its rows takes most of the time. */
    draw_init(&model.d, seed);
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = HOLDERS_LEVEL}));
    edit_policy(0);
    for (unsigned i = 0; i < STEPS; i++) {
        step();
        check_holders();
    }
    compare_with_rows(ks);
    ks_teardown(&ks);
}

static void a_dry_run_and_the_change_evict_the_same_holders(void **state)
{
    static const enum denial expected[] = {DENIAL_BARRED,
                                           DENIAL_GIKEV2,
                                           DENIAL_BRANCH,
                                           DENIAL_IDENTITY,
                                           DENIAL_ADDRESS,
                                           DENIAL_NAME_WITHDRAWN,
                                           DENIAL_KEY_DELETED,
                                           DENIAL_CERTIFICATE_REVOKED,
                                           DENIAL_CERTIFICATE_UNTRUSTED};
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        run_history(seed);
    for (size_t i = 0; i < ARRAY_LEN(expected); i++)
        if (denials[expected[i]] == 0)
            fail_msg("no holder was evicted because %s", denial_info(expected[i])->text);
    assert_true(former_evictions > SEEDS && stale_renewals > 0 && widened_keys > 0);
}

/* ---- Unknown holders ---- */

static int setup_one_member(void **state)
{
    assert_int_equal(keys_setup(state), 0);
    add_shared_key(*state);
    assert_ok(register_member(*state, 1, 1));
    model = (struct model){.ks = *state};
    return apply(
        *state, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = HOLDERS_LEVEL});
}

static bool is_second(int key)
{
    const struct prefix prefix = key_prefix(key);
    return ks_psk_find(&model.ks->state, &prefix)->record.is_second;
}

static void an_upgrade_marks_the_own_key_of_a_certificate_until_it_is_replaced(void **state)
{
    enum { SHARED = 0, OWN = 3 };
    model = (struct model){.ks = *state, .trusted = {true, true}, .revoked = {-1, -1}};
    model.config = group()->record.config;
    model.ks->on_removed = on_removed;
    draw_init(&model.d, 1);
    edit_policy(0);
    for (unsigned i = 0; i < 20; i++) /* There is no key, so only certificates succeed. */
        register_site(i % 2);
    model.evicted.count = 0;
    model.keys[SHARED].listed = model.keys[OWN].listed = true;
    edit_policy(0);
    assert_false(is_second(OWN));
    assert_ok(apply(model.ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET,
                                                .u.cluster_level_set.level = SECOND_CREDENTIAL_LEVEL}));
    assert_true(is_second(OWN));
    assert_false(is_second(SHARED));
    model.trusted[0] = model.trusted[1] = false;
    edit_policy(0);
    model.evicted.count = 0;
    model.keys[OWN].authorizes_names = true;
    edit_policy(0);
    assert_true(is_second(OWN));
    compare_with_rows(model.ks);
    model.keys[OWN].version++;
    edit_policy(0);
    assert_false(is_second(OWN));
}

static bool barring_a_non_member_resets(uint8_t n)
{
    assert_ok(apply(model.ks,
                    &(struct command){.type = CMD_MEMBER_BARRED, .u.member_barred = {1, member_id(n), ""}}));
    return reset_is_due();
}

static void after_an_upgrade_the_first_withdrawal_of_any_kind_resets(void **state)
{
    (void)state;
    assert_false(reset_is_due());
    assert_true(barring_a_non_member_resets(7));
    reset_group();
    assert_false(barring_a_non_member_resets(8));
}

static bool kek_renewal_resets(void)
{
    make_keys(&(struct rekey_due){.group_id = 1, .kind = REKEY_KEK, .new_kek = true});
    const bool resets = timeline_at(group(), model.ks->now_ms).requested.reset;
    if (resets)
        reset_group();
    return resets;
}

static void a_joint_reboot_alone_causes_no_reset(void **state)
{
    struct ks *ks = *state;
    struct command reboot = {.type = CMD_ROLLBACK_SUSPECTED, .u.rollback_suspected.unknown_s = 120},
                   loss = {.type = CMD_HOLDERS_UNKNOWN};
    reset_group();
    assert_ok(apply(ks, &reboot));
    assert_true(kek_renewal_resets()); /* Servers of the previous level do so. */
    assert_ok(ks_raise_level(ks, SUSPECTED_HOLDERS_LEVEL));
    for (int i = 0; i < 2; i++) {
        assert_ok(apply(ks, &reboot));
        assert_false(kek_renewal_resets());
    }
    assert_true(barring_a_non_member_resets(7));
    for (int loss_is_first = 0; loss_is_first < 2; loss_is_first++) {
        reset_group();
        assert_ok(apply(ks, loss_is_first ? &loss : &reboot));
        assert_ok(apply(ks, loss_is_first ? &reboot : &loss));
        assert_true(kek_renewal_resets());
    }
    /* No recorded holder uses this key, but a forgotten one may have. */
    struct command key = {.type = CMD_PSK_SET, .u.psk_set.psk = {.peer = {addr_v4(10, 9, 9, 9), 32}}};
    key.u.psk_set.psk.psk.len = 40;
    assert_ok(apply(ks, &reboot));
    for (int is_replaced = 0; is_replaced < 2; is_replaced++) {
        key.u.psk_set.psk.psk.data[0]++;
        assert_ok(apply(ks, &key));
        assert_false(reset_is_due());
        assert_int_equal(kek_renewal_resets(), is_replaced);
    }
}

/* Adds a branch that has no group, or removes it, while the holders are unknown. */
static bool editing_a_branch_resets(const char *name, bool removes)
{
    struct branch_edit edit = {
        .branch.credential = BRANCH_CERTIFICATE, .remove = removes, .readmit = !removes};
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    assert_true(branch_identity_parse(&edit.branch.identity, name));
    branch_edit_encode(&w, &edit);
    reset_group();
    assert_ok(apply(model.ks, &(struct command){.type = CMD_HOLDERS_UNKNOWN}));
    assert_ok(apply(model.ks,
                    &(struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)}));
    return reset_is_due();
}

static void adding_a_removed_branch_withdraws_nothing(void **state)
{
    assert_ok(ks_raise_level(*state, SUSPECTED_HOLDERS_LEVEL));
    assert_true(editing_a_branch_resets("new.example.net", false)); /* It could join the group before. */
    assert_true(editing_a_branch_resets("old.example.net", true));
    assert_true(editing_a_branch_resets("old.example.net", true));
    assert_false(editing_a_branch_resets("old.example.net", false));
}

static void after_a_kek_has_expired_only_a_withdrawal_resets(void **state)
{
    struct ks *ks = *state;
    assert_ok(ks_raise_level(ks, SUSPECTED_HOLDERS_LEVEL));
    reset_group();
    ks->now_ms = kek_end_ms(&group()->record.kek) - 1000;
    make_keys(&(struct rekey_due){.group_id = 1, .kind = REKEY_TEK, .new_tek = NEW_TEK_RENEWAL});
    ks->now_ms += 2000;
    commit_due_rekey(ks);
    assert_true(group()->holders.unknown); /* That TEK has outlived the KEK. */
    assert_false(kek_renewal_resets());
    assert_true(barring_a_non_member_resets(7));
}

static void a_full_table_makes_the_holders_unknown(void **state)
{
    struct ks *ks = *state;
    reset_group();
    ks_state_mutable_group(&ks->state, 1)->former.max = 2;
    for (uint8_t n = 2; n <= 5; n++) {
        assert_int_equal(group()->holders.unknown, n > 4);
        assert_ok(register_member(ks, 1, n));
        assert_ok(
            apply(ks, &(struct command){.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(n)}}));
    }
    assert_int_equal(group()->former.count, 0);
    assert_true(barring_a_non_member_resets(2));
}

static void a_holder_with_a_pre_shared_key_costs_at_most_200_bytes(void **state)
{
    struct ks *ks = *state;
    uint8_t row[HOLDER_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    assert_ok(
        apply(ks, &(struct command){.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(1)}}));
    const struct ks_holder *holder = map_next(&group()->former, &(size_t){0});
    holder_record_encode(&w, &holder->record);
    assert_in_range(HOLDER_KEY_LEN + w.len, 1, 200);
    /* The table has up to two slots for each entry when it is full. */
    size_t allocated = offsetof(struct ks_holder, record.identity.data) + holder->record.identity.len;
    assert_in_range(allocated + 2 * sizeof(struct map_slot), 1, 200);
}

static int make_certificates(void **state)
{
    (void)state;
    for (int ca = 0; ca < CAS; ca++) {
        pki_make_ca(&cas[ca], NULL, ca == 0 ? "First" : "Second");
        struct x509_trust *trust = pki_trust(&cas[ca]);
        for (unsigned site = 0, n = (unsigned)ca * SITES; site < SITES; site++, n++) {
            char names[100], text[ADDR_TEXT_MAX];
            struct verify_key *key;
            struct addr addr = site_addr(site);
            struct identity name = site_name(site);
            snprintf(names, sizeof(names), "DNS:site%u.example.net,IP:%s", site, addr_format(&addr, text));
            pki_make_end(&certs[n], &cas[ca], "P-256", names);
            struct x509_claim claim = {.certs = {pki_der(&certs[n])}, .count = 1, .id = &name};
            assert_ok(x509_verify_seen(trust, &claim, PKI_NOW_S, &key, &seen[n]));
            seen[n].path.until_s = UINT32_MAX;
            verify_key_free(key);
        }
        x509_trust_free(trust);
    }
    return 0;
}

static int free_certificates(void **state)
{
    (void)state;
    for (int i = 0; i < CAS; i++)
        pki_close(&cas[i]);
    for (int i = 0; i < CERTS; i++)
        pki_close(&certs[i]);
    return 0;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_one_member, ks_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dry_run_and_the_change_evict_the_same_holders),
        TEST(after_an_upgrade_the_first_withdrawal_of_any_kind_resets),
        TEST(an_upgrade_marks_the_own_key_of_a_certificate_until_it_is_replaced),
        TEST(a_joint_reboot_alone_causes_no_reset),
        TEST(adding_a_removed_branch_withdraws_nothing),
        TEST(after_a_kek_has_expired_only_a_withdrawal_resets),
        TEST(a_full_table_makes_the_holders_unknown),
        TEST(a_holder_with_a_pre_shared_key_costs_at_most_200_bytes),
    };
    return cmocka_run_group_tests(tests, make_certificates, free_certificates);
}

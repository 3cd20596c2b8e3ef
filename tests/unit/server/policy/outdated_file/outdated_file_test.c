/* outdated_file_test.c - an outdated ksd.conf never readmits a withdrawn peer. Start reading here.
 *
 * An edit of ksd.conf can wait on disk for a long time, so it may be older than a withdrawal that was made
 * through the API (docs/policy/change.md). These tests do not know how the server detects that. They run
 * generated histories, which are sequences of edits, reloads and restarts, and observe after each step which
 * peers can register:
 *
 *   peers.h     the peers, and which of them the committed policy admits
 *   edits.h     edits, which are toggles: MEMBER(x) removes x from group G1 if present, and else adds it
 *   history.h   runs the steps on a key server, and records who loses and regains access
 *
 * A server that rejected every file would never readmit a peer either, so two more properties require
 * acceptance. A history that violates a property is minimized and printed. QUORATE_TEST_SEED selects other
 * histories. */
#include "tests/lib/seeded.h"
#include "tests/unit/server/policy/outdated_file/history.h"

/* ---- Generating histories ---- */

// clang-format off
#define MEMBER(entry) {EDIT_MEMBER, entry, NULL}
#define G2_MEMBER(entry) {EDIT_G2_MEMBER, entry, NULL}
#define GROUP_SETTING(name, json) {EDIT_SETTING, name, json}
#define GROUP(member) {EDIT_GROUP, member, NULL}
#define KEY(prefix, secret) {EDIT_KEY, prefix, secret}
#define NEW_SECRET(prefix, secret) {EDIT_SECRET, prefix, secret}
#define KEY_NAME(prefix, name) {EDIT_KEY_NAME, prefix, name}
#define ANCHOR(name, ca) {EDIT_ANCHOR, name, ca}
// clang-format on

enum { THEME_EDIT_MAX = 8 };

/* Edits that concern the same peers in different ways. A history uses one theme, so its edits collide. */
struct theme {
    struct edit setup; /* is loaded before the history starts */
    struct edit edits[THEME_EDIT_MAX];
};

static const struct theme themes[] = {
    /* Hosts and nested prefixes. Without 10.1.13.2 the list may be empty, which admits everyone. */
    {.edits = {MEMBER("10.1.14.2"), MEMBER("10.1.14.0/25"), MEMBER("10.1.14.0/24"), MEMBER("10.1.15.0/24"),
               MEMBER("10.0.0.0/8"), MEMBER("0.0.0.0/0"), MEMBER("10.1.13.2")}},
    {.edits = {MEMBER("2001:db8:1::2"), MEMBER("2001:DB8:1::/48"), MEMBER("2001:db8:2::/48"), MEMBER("::/0"),
               MEMBER("10.1.13.2"), KEY("2001:db8:1::/48", SECRET_B)}},
    /* Names, wildcards and letter case, and the address of a peer that has a name. */
    {KEY_NAME("10.1.0.0/16", "*.example.net"),
     {MEMBER("a.east.example.net"), MEMBER("A.EAST.example.net"), MEMBER("*.East.example.net"),
      MEMBER("*.example.net"), MEMBER("b.example.net"), MEMBER("10.1.14.2")}},
    /* Names that a pre-shared key authorizes. */
    {MEMBER("*.example.net"),
     {KEY_NAME("10.1.0.0/16", "a.east.example.net"), KEY_NAME("10.1.0.0/16", "*.EAST.example.net"),
      KEY_NAME("10.1.0.0/16", "*.example.net"), KEY("10.1.14.0/24", SECRET_A),
      KEY_NAME("10.1.14.0/24", "A.east.example.net"), MEMBER("10.1.14.2")}},
    /* Pre-shared keys for overlapping prefixes. The longest prefix hides the others. */
    {MEMBER("10.0.0.0/8"),
     {KEY("10.1.14.2", SECRET_A), KEY("10.1.14.2", SECRET_B), KEY("10.1.14.0/24", SECRET_B),
      KEY("10.1.14.0/25", SECRET_A), KEY("10.1.0.0/16", SECRET_A), KEY("10.0.0.0/8", SECRET_A),
      NEW_SECRET("10.1.0.0/16", SECRET_B)}},
    /* One CA under two names, its intermediate CA, and an unrelated CA. */
    {.edits = {ANCHOR("company", "root"), ANCHOR("renamed", "root"), ANCHOR("issuing", "intermediate"),
               ANCHOR("partner", "other"), ANCHOR("company", "other")}},
    /* The ways to admit a certificate. */
    {ANCHOR("company", "root"),
     {MEMBER("dn:CN=branch"), MEMBER("dn:CN=BRANCH"), MEMBER("*.example.net"), MEMBER("10.1.14.2"),
      MEMBER("10.1.13.2"), GROUP_SETTING("router_certificates", "true")}},
    /* Admission settings. */
    {GROUP_SETTING("protocol", "\"gikev2\""),
     {GROUP_SETTING("protocol", "\"gikev2\""), GROUP_SETTING("protocol", "\"both\""),
      GROUP_SETTING("require_ppk", "true"), GROUP("10.1.13.2")}},
    {MEMBER("10.1.13.2"),
     {GROUP_SETTING("branches_only", "true"), MEMBER("10.1.14.2"), GROUP("10.1.14.0/24")}},
    /* Groups that are deleted, created, renamed and renumbered. */
    {.edits = {GROUP("10.1.14.2"), GROUP("10.1.13.2"), MEMBER("10.1.14.0/24"),
               GROUP_SETTING("name", "\"G3\"")}},
    {.edits = {GROUP("10.1.14.2"), GROUP("10.1.13.2"), MEMBER("10.1.14.0/24"),
               GROUP_SETTING("identity", "4444")}},
};

static void append(struct history *history, enum action action, struct edit edit)
{
    size_t end = 0;
    while (end < HISTORY_STEP_MAX && history->steps[end].action != NO_ACTION)
        end++;
    assert_true(end < HISTORY_STEP_MAX);
    history->steps[end] = (struct step){action, edit};
}

static void append_edits(struct history *history, enum action action, const struct theme *theme, size_t count)
{
    size_t choices = 1;
    while (choices < THEME_EDIT_MAX && theme->edits[choices].kind != EDIT_NONE)
        choices++;
    for (size_t i = 0; i < count; i++)
        append(history, action, theme->edits[seeded_below(choices)]);
}

static void append_load(struct history *history)
{
    append(history, seeded_below(2) == 0 ? RELOAD : RESTART, (struct edit){0});
}

/* Starts a history with a random policy, on which the file and the cluster agree. */
static struct history random_start(const struct theme *theme)
{
    struct history history = {0};
    if (theme->setup.kind != EDIT_NONE)
        append(&history, EDIT_FILE, theme->setup);
    append_edits(&history, EDIT_FILE, theme, seeded_below(3));
    append_load(&history);
    return history;
}

/* Files are loaded after API changes. Half of the time the changes are reverted first, so that fewer merges
 * conflict. */
static struct history random_history(const struct theme *theme)
{
    struct history history = random_start(theme);
    for (int round = 0; round < 3; round++) {
        append_edits(&history, EDIT_FILE, theme, seeded_below(2) + (round == 0));
        append_edits(&history, EDIT_BY_API, theme, seeded_below(3) + (round == 0));
        if (seeded_below(2) == 0)
            append(&history, REVERT_BY_API, (struct edit){0});
        append_load(&history);
    }
    return history;
}

/* The file is edited but not loaded, and all API changes are reverted. Only the withdrawals among them, and
 * no merge conflict, can then be a reason to reject the file. */
static struct history random_history_without_conflict(const struct theme *theme)
{
    struct history history = random_start(theme);
    append_edits(&history, EDIT_FILE, theme, 1 + seeded_below(2));
    append_edits(&history, EDIT_BY_API, theme, 1 + seeded_below(3));
    append(&history, REVERT_BY_API, (struct edit){0});
    return history;
}

/* ---- Checking a property ---- */

/* A property is VACUOUS for a history that does not reach the situation which it describes. */
enum property_result { VACUOUS, HOLDS, VIOLATED };
typedef enum property_result (*property_fn)(struct server *server);

static enum property_result evaluate(property_fn property, const struct history *history, bool is_verbose)
{
    struct server server = server_run_history(history, is_verbose);
    enum property_result result = property(&server);
    server_close(&server);
    return result;
}

/* Removes one or two steps that the violation does not need. Two toggles often cancel each other. */
static bool shorten(property_fn property, struct history *history)
{
    for (size_t distance = 0; distance < HISTORY_STEP_MAX; distance++) {
        for (size_t last = HISTORY_STEP_MAX; last-- > distance;) {
            struct history shorter = *history;
            struct step *first_step = &shorter.steps[last - distance], *last_step = &shorter.steps[last];
            if (first_step->action == NO_ACTION || last_step->action == NO_ACTION)
                continue;
            first_step->action = last_step->action = NO_ACTION;
            if (evaluate(property, &shorter, false) == VIOLATED) {
                *history = shorter;
                return true;
            }
        }
    }
    return false;
}

/* Fails the test if the history violates the property. Returns false if the property is vacuous for it. */
static bool check(property_fn property, struct history history)
{
    enum property_result result = evaluate(property, &history, false);
    if (result == VIOLATED) {
        while (shorten(property, &history))
            continue;
        evaluate(property, &history, true);
    }
    seeded_check(result != VIOLATED, "The history above violates the property.");
    return result == HOLDS;
}

/* At least a tenth of the histories must reach the situation that the property describes. */
static void check_generated(property_fn property, struct history (*generate)(const struct theme *),
                            size_t count_per_theme)
{
    size_t total = count_per_theme * ARRAY_LEN(themes), relevant = 0;
    for (size_t i = 0; i < total; i++)
        relevant += check(property, generate(&themes[i % ARRAY_LEN(themes)]));
    print_message("%zu of %zu histories were relevant.\n", relevant, total);
    seeded_check(relevant >= total / 10, "Too few histories were relevant.");
}

/* ---- The properties ---- */

static enum property_result nobody_was_readmitted(struct server *server)
{
    if (server->is_verbose)
        peers_print("readmitted", server->readmitted);
    if (server->readmitted != 0)
        return VIOLATED;
    return server->loads_after_withdrawal > 0 ? HOLDS : VACUOUS;
}

static void no_accepted_file_readmits_a_withdrawn_peer(void **state)
{
    (void)state;
    check_generated(nobody_was_readmitted, random_history, 16);
}

/* Replaces the file on disk, and returns its previous content. */
static json_t *replace_file(struct server *server, json_t *file)
{
    json_t *previous = server->file;
    server->file = file;
    return previous;
}

/* The manual's procedure for a rejected file is to name the revision in it, and to reload with --readmit. */
static enum property_result the_revision_readmits(struct server *server)
{
    peer_set excluded = server->withdrawn & ~server->admitted;
    struct ksd_config *parsed = parse_file(server->file);
    bool is_valid = parsed != NULL;
    config_free(parsed);
    if (!is_valid || server->has_api_changes)
        return VACUOUS;
    if (server_load(server, RELOAD))
        return nobody_was_readmitted(server) == VIOLATED ? VIOLATED : VACUOUS;

    server->rig->config.revision = revision(server->rig);
    if (server_load(server, RELOAD) && nobody_was_readmitted(server) == VIOLATED)
        return VIOLATED; /* The revision alone resolves only conflicts. */
    server->readmits = true;
    if (!server_load(server, RELOAD) || !server_has_applied_file(server))
        return VIOLATED;
    return (server->admitted & excluded) != 0 ? HOLDS : VACUOUS;
}

static void a_withdrawn_peer_can_be_readmitted_deliberately(void **state)
{
    (void)state;
    check_generated(the_revision_readmits, random_history_without_conflict, 10);
}

/* The server restarts with its previous file, and only then receives the edit. */
static enum property_result late_copy_readmits_nobody(struct server *server)
{
    peer_set excluded = server->withdrawn & ~server->admitted;
    json_t *edited = replace_file(server, json_deep_copy(server->accepted_file));
    server_load(server, RESTART);
    json_decref(replace_file(server, edited));
    bool is_accepted = server_load(server, RELOAD);
    if ((server->admitted & excluded) != 0)
        return VIOLATED;
    server->rig->config.revision = revision(server->rig);
    server->readmits = true; /* This makes the same edit deliberate. */
    return !is_accepted && server_load(server, RELOAD) ? HOLDS : VACUOUS;
}

static void a_file_that_arrives_after_a_restart_readmits_nobody(void **state)
{
    (void)state;
    check_generated(late_copy_readmits_nobody, random_history_without_conflict, 6);
}

static struct history random_file_history(const struct theme *theme)
{
    struct history history = random_start(theme);
    for (int round = 0; round < 4; round++) {
        append_edits(&history, EDIT_FILE, theme, 1);
        append_load(&history);
    }
    return history;
}

static enum property_result only_a_readmission_is_missing(struct server *server)
{
    struct ksd_config *parsed = parse_file(server->file);
    bool is_valid = parsed != NULL;
    config_free(parsed);
    if (!is_valid || server_load(server, RELOAD))
        return VACUOUS;
    server->readmits = true;
    return server_load(server, RELOAD) ? HOLDS : VIOLATED;
}

static void a_file_reverses_its_own_withdrawals_only_with_readmit(void **state)
{
    (void)state;
    check_generated(only_a_readmission_is_missing, random_file_history, 6);
    static const struct edit own[] = {MEMBER("10.1.14.2"), GROUP_SETTING("protocol", "\"gikev2\"")};
    for (size_t i = 0; i < ARRAY_LEN(own); i++)
        assert_true(check(only_a_readmission_is_missing, (struct history){{{EDIT_FILE, MEMBER("10.1.14.2")},
                                                                           {.action = RELOAD},
                                                                           {EDIT_FILE, own[i]},
                                                                           {.action = RELOAD},
                                                                           {EDIT_FILE, own[i]}}}));
}

/* The file adds a new site with its own key, at an address that no key has ever covered. It joins G2, which
 * has never lost a member. */
static enum property_result new_site_is_accepted(struct server *server)
{
    if (server->withdrawn == 0 || server->has_api_changes)
        return VACUOUS;
    json_decref(replace_file(server, json_deep_copy(server->accepted_file)));
    server_step(server, &(struct step){EDIT_FILE, KEY("192.0.2.1", "the secret of a new site")});
    server_step(server, &(struct step){EDIT_FILE, G2_MEMBER("192.0.2.1")});
    return server_load(server, RESTART) && server_has_applied_file(server) ? HOLDS : VIOLATED;
}

static void an_edit_that_concerns_no_withdrawn_peer_is_accepted(void **state)
{
    (void)state;
    check_generated(new_site_is_accepted, random_history_without_conflict, 4);
}

/* ---- Fixed histories ---- */

/* After the setup, the API grants and withdraws access with one edit, while another waits in the file. */
struct edit_pair {
    struct edit setup, withdrawn, in_file;
};

static struct history history_of(const struct edit_pair *pair)
{
    return (struct history){{{pair->setup.kind != EDIT_NONE ? EDIT_FILE : NO_ACTION, pair->setup},
                             {.action = RELOAD},
                             {EDIT_FILE, pair->in_file},
                             {EDIT_BY_API, pair->withdrawn},
                             {.action = REVERT_BY_API}}};
}

static void a_file_entry_that_overlaps_a_withdrawn_one_needs_the_revision(void **state)
{
    (void)state;
    static const struct edit_pair pairs[] = {
        {.withdrawn = MEMBER("10.1.14.2"), .in_file = MEMBER("10.1.14.2")},
        {.withdrawn = MEMBER("10.1.14.0/24"), .in_file = MEMBER("10.1.14.2")},
        {.withdrawn = MEMBER("10.1.14.2"), .in_file = MEMBER("10.1.14.0/24")},
        {.withdrawn = MEMBER("2001:db8:1::/48"), .in_file = MEMBER("::/0")},
        {.withdrawn = MEMBER("10.1.14.2"), .in_file = MEMBER("10.1.13.2")}, /* The list becomes empty. */
        {.withdrawn = ANCHOR("company", "root"), .in_file = ANCHOR("renamed", "root")},
        {.withdrawn = ANCHOR("company", "root"), .in_file = ANCHOR("issuing", "intermediate")},
        {.withdrawn = ANCHOR("issuing", "intermediate"), .in_file = ANCHOR("company", "root")},
        {MEMBER("10.0.0.0/8"), KEY("10.1.14.0/24", SECRET_B), KEY("10.1.14.2", SECRET_B)},
        {KEY_NAME("10.1.0.0/16", "*.example.net"), MEMBER("*.example.net"), MEMBER("B.example.net")},
        {KEY_NAME("10.1.0.0/16", "*.example.net"), MEMBER("b.example.net"), MEMBER("10.1.15.2")},
        {MEMBER("*.example.net"), KEY_NAME("10.1.0.0/16", "b.example.net"), MEMBER("10.1.15.2")},
        {ANCHOR("company", "root"), MEMBER("dn:CN=branch"), MEMBER("10.1.14.2")},
    };
    for (size_t i = 0; i < ARRAY_LEN(pairs); i++)
        assert_true(check(the_revision_readmits, history_of(&pairs[i])));
}

/* The generator finds these histories with only some seeds. */
static void indirect_withdrawals_and_grants_are_recognized(void **state)
{
    (void)state;
    static const struct history histories[] = {
        /* A deleted group returns with another identity. */
        {{{EDIT_FILE, GROUP_SETTING("identity", "4444")},
          {EDIT_BY_API, GROUP("10.1.13.2")},
          {.action = RESTART}}},
        /* An entry is withdrawn by deleting its group. */
        {{{EDIT_FILE, MEMBER("10.1.14.2")},
          {EDIT_BY_API, MEMBER("10.1.14.0/24")},
          {EDIT_BY_API, GROUP("10.1.13.2")},
          {.action = REVERT_BY_API},
          {.action = RESTART}}},
        /* Adding a key for a longer prefix withdraws access, and deleting that key restores it. */
        {{{EDIT_FILE, KEY("10.1.13.2", SECRET_B)},
          {.action = RELOAD},
          {EDIT_FILE, KEY("10.1.13.2", SECRET_B)},
          {EDIT_BY_API, KEY("10.1.13.2", SECRET_B)},
          {.action = REVERT_BY_API},
          {.action = RESTART}}},
    };
    for (size_t i = 0; i < ARRAY_LEN(histories); i++)
        assert_true(check(nobody_was_readmitted, histories[i]));
}

static enum property_result file_is_accepted(struct server *server)
{
    if (server->withdrawn == 0 || server->has_api_changes)
        return VACUOUS;
    return server_load(server, RESTART) && server_has_applied_file(server) ? HOLDS : VIOLATED;
}

static void an_entry_next_to_a_withdrawn_one_is_accepted(void **state)
{
    (void)state;
    static const struct edit_pair pairs[] = {
        {.withdrawn = MEMBER("10.1.14.2"), .in_file = MEMBER("10.1.14.3")},
        {.withdrawn = MEMBER("10.1.14.0/25"), .in_file = MEMBER("10.1.14.128/25")},
        {.withdrawn = MEMBER("2001:db8:1::/48"), .in_file = MEMBER("2001:db8:2::/48")},
        {.withdrawn = MEMBER("10.1.14.2"), .in_file = MEMBER("::/0")},
        {.withdrawn = MEMBER("10.1.14.2"), .in_file = G2_MEMBER("10.1.14.2")},
        {.withdrawn = MEMBER("10.1.14.2"), .in_file = GROUP_SETTING("legacy", "true")},
        {.withdrawn = ANCHOR("company", "root"), .in_file = ANCHOR("partner", "other")},
        {MEMBER("10.0.0.0/8"), KEY("10.1.14.0/24", SECRET_B), KEY("10.1.15.0/24", SECRET_B)},
        {KEY_NAME("10.1.0.0/16", "*.example.net"), MEMBER("*.east.example.net"), MEMBER("b.example.net")},
    };
    for (size_t i = 0; i < ARRAY_LEN(pairs); i++)
        assert_true(check(file_is_accepted, history_of(&pairs[i])));
}

static int set_up(void **state)
{
    (void)state;
    peers_init();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    peers_close();
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_file_entry_that_overlaps_a_withdrawn_one_needs_the_revision, seeded_setup),
        cmocka_unit_test_setup(indirect_withdrawals_and_grants_are_recognized, seeded_setup),
        cmocka_unit_test_setup(an_entry_next_to_a_withdrawn_one_is_accepted, seeded_setup),
        cmocka_unit_test_setup(no_accepted_file_readmits_a_withdrawn_peer, seeded_setup),
        cmocka_unit_test_setup(a_withdrawn_peer_can_be_readmitted_deliberately, seeded_setup),
        cmocka_unit_test_setup(a_file_that_arrives_after_a_restart_readmits_nobody, seeded_setup),
        cmocka_unit_test_setup(a_file_reverses_its_own_withdrawals_only_with_readmit, seeded_setup),
        cmocka_unit_test_setup(an_edit_that_concerns_no_withdrawn_peer_is_accepted, seeded_setup),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}

/* The branch list has every router once, in the requested order, and every other view of health agrees with it.
 * Routers are generated from a fate and an origin, which alone give the expected entry. */
#include "api/handlers/branch_listings.h"
#include "storage/record_absence.h"
#include "storage/record_branch.h"
#include "storage/record_ledger.h"
#include "tests/lib/seeded.h"
#include "tests/unit/api/api_fixture.h"

#include <strings.h>

enum { G1 = 7, G2 = 9, ROUTER_COUNT = 150, RESET_SEQ = 5, LAST_SEQ = 10, NAME_MAX_LEN = 64 };

enum origin { PROVISIONED, ENROLLED, POLICY, ORIGIN_COUNT };
enum naming { BY_IPV4, BY_IPV6, BY_NAME, BY_SUBJECT, NAMING_COUNT };

static const struct fate {
    const char *state, *cause;
    bool is_member, is_absent, reports, is_anonymous;
    enum report_problem problem;
    enum report_datapath datapath;
    unsigned silent_s, missed_in_row, seq_base, lacked_seq;
} fates[] =
    {
        {"healthy", NULL, true, .reports = true},
        /* It missed a rekey long ago, but has reported since. */
        {"healthy", NULL, true, .reports = true, .missed_in_row = 1},
        /* Its report lacks a rekey. Without a missing acknowledgement, it has time to register. */
        {"failed", "silent", true, .reports = true, .missed_in_row = 1, .lacked_seq = RESET_SEQ + 1},
        {"failed", "silent", true, .reports = true, .silent_s = 90, .lacked_seq = RESET_SEQ + 1},
        {"healthy", NULL, true, .reports = true, .lacked_seq = RESET_SEQ + 1},
        {"healthy", NULL, true, .reports = true, .silent_s = 90, .lacked_seq = RESET_SEQ},
        {"unknown", NULL, .is_member = true},
        {"inactive", "no-datapath", true, .reports = true, .datapath = REPORT_DATAPATH_NONE},
        {"degraded", "traffic", true, .reports = true, .problem = REPORT_PROBLEM_TRAFFIC},
        {"failed", "unprotected", true, .reports = true, .problem = REPORT_PROBLEM_UNPROTECTED},
        {"failed", "datapath", true, .reports = true, .datapath = REPORT_DATAPATH_CLOSED},
        {"unknown", "no-report", true, .reports = true, .silent_s = 800},
        {"failed", "stopped", true, .reports = true, .silent_s = 800, .problem = REPORT_PROBLEM_STOPPED},
        {"failed", "silent", true, .reports = true, .silent_s = 5000, .missed_in_row = 1},
        {"failed", "silent", true, .reports = true, .missed_in_row = 2},
        {"failed", "missed-reset", true, .reports = true, .seq_base = RESET_SEQ - 1},
        {"failed", "absent", .is_absent = true, .reports = true, .silent_s = 9000},
        {"unknown", "departed", .is_absent = true, .is_anonymous = true, .silent_s = 9000},
        {.state = "inactive", .cause = "never-connected"},
},
  enrolled_only = {.state = "unknown", .cause = "not-registered"},
  provisioned_later = {"failed", "absent", .is_absent = true, .is_anonymous = true, .silent_s = 9000};

static struct model {
    const struct fate *fate;
    enum origin origin;
    char name[ID_TEXT_MAX], site[NAME_MAX_LEN], address[ADDR_TEXT_MAX];
    bool in_g2;           /* It is also a healthy member of G2. */
    bool has_unbound_key; /* It enrolled below BOUND_KEYS_LEVEL. */
} routers[ROUTER_COUNT];
static unsigned leftover_members;

static struct identity subject_of(unsigned n)
{
    struct identity id = {ID_DER_ASN1_DN, 17, {0x30, 15, 0x31, 13, 0x30, 11, 6, 3, 0x55, 4, 3, 0x0c, 4, 'r'}};
    snprintf((char *)id.data + 14, 4, "%03u", n % 1000);
    return id;
}

static void put_report(struct store_txn *txn, const struct member_record *member, const struct fate *fate,
                       unsigned n)
{
    uint8_t row[2048];
    struct writer w = writer_over(row, sizeof(row));
    struct status_record report = {
        member->group_id, member->identity,
        .status = {.build = {PEER_LEVEL, {0, (uint8_t)(n % 12), 0}},
                   .datapath = fate->datapath != 0 ? fate->datapath : REPORT_DATAPATH_WORKS,
                   .problem = fate->problem,
                   .lacked_seq = fate->lacked_seq,
                   .interval_s = 240,
                   .heard_ms = FIXTURE_NOW_MS - 1000 * (uint64_t)(fate->silent_s + n % 50)}};
    snprintf(report.status.backend, sizeof(report.status.backend), "%s", n % 3 == 0 ? "user" : "xfrm");
    snprintf(report.status.why, sizeof(report.status.why), "%s",
             fate->problem != REPORT_PROBLEM_NONE ? "a reason" : "");
    status_record_encode(&w, &report);
    fixture_put(txn, TABLE_REPORT, member_row_key(member->group_id, &member->identity), &w);
}

static void put_registration(struct store_txn *txn, struct member_record member, const struct fate *fate,
                             unsigned n)
{
    uint8_t row[ABSENCE_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    /* A registration without a quorum records no level. */
    member.peer_level = fate->reports && n % 4 != 1 ? PEER_LEVEL : PEER_FOREIGN;
    member.missed_in_row = (uint8_t)fate->missed_in_row;
    member.seq_base = fate->seq_base != 0 ? fate->seq_base : RESET_SEQ;
    if (fate->is_member)
        put_member(txn, &member);
    if (fate->is_member && fate->reports)
        put_report(txn, &member, fate, n);
    else if (fate->is_member && n % 2 == 0) /* The third-party router has replaced an agent. */
        put_report(txn, &member, &(struct fate){.silent_s = 2 * 86400}, n);
    if (!fate->is_absent)
        return;
    struct absence_record absence = {.is_anonymous = fate->is_anonymous,
                                     .contact_ms = FIXTURE_NOW_MS - 1000 * (uint64_t)fate->silent_s,
                                     .registration = {.group_id = member.group_id,
                                                      .first_ms = member.first_ms,
                                                      .last_ms = member.last_ms,
                                                      .left_ms = FIXTURE_NOW_MS - 1000,
                                                      .path = member.path,
                                                      .proof = member.proof,
                                                      .key = member.key,
                                                      .addr = member.endpoint.addr,
                                                      .identity = member.identity}};
    snprintf(absence.backend, sizeof(absence.backend), "%s", fate->reports ? "xfrm" : "");
    absence_record_encode(&w, &absence);
    fixture_put(txn, TABLE_ABSENCE, member_row_key(member.group_id, &member.identity), &w);
}

static void put_inventory(struct store_txn *txn, struct model *r, const struct identity *identity)
{
    uint8_t row[BRANCH_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    /* An enrolment that is prepared for a dead router does not repair it. */
    const bool awaits_enrolment =
        r->fate->is_absent && identity->type == ID_IPV4_ADDR && seeded_below(3) != 0;
    if (r->origin == PROVISIONED) {
        const enum branch_credential credential = awaits_enrolment ? BRANCH_ENROLMENT : BRANCH_CERTIFICATE;
        branch_record_encode(&w, &(struct branch_record){*identity, credential, .modified_ms = 1,
                                                         .group_count = 1U + r->in_g2, .groups = {G1, G2},
                                                         .site = bytes_of_text(r->site)});
        fixture_put(txn, TABLE_BRANCH, branch_row_key(identity), &w);
    } else if (r->origin == ENROLLED) {
        struct psk_record key = {.peer = prefix_of(r->address), .psk.len = KEYWRAP_OVERHEAD + 32};
        key.enrolment =
            (struct enrolment){.is_set = true, .used = !awaits_enrolment, .group_id = G1, .key = key.psk};
        if (awaits_enrolment)
            key.psk.len = 0;
        r->has_unbound_key = !awaits_enrolment;
        psk_record_encode(&w, &key);
        fixture_put(txn, TABLE_PSK, psk_row_key(&key.peer), &w);
    }
}

/* A working router may have left a quiet or absent entry: under an earlier name, or in an earlier group. */
static void put_leftover(struct store_txn *txn, const struct model *r, struct member_record member,
                         unsigned n)
{
    const unsigned silent_s = 2 * 86400;
    const struct fate quiet = {.is_member = true,
                               .reports = true,
                               .silent_s = silent_s,
                               .missed_in_row = n % 3},
                      absent = {.is_absent = true, .silent_s = silent_s};
    member.first_ms = member.last_ms = FIXTURE_NOW_MS - 1000 * (uint64_t)(silent_s + 60);
    if (r->origin == PROVISIONED || seeded_below(2) == 0)
        member.identity = subject_of(500 + n);
    else
        member.group_id = G2;
    const struct fate *fate = seeded_below(2) == 0 ? &quiet : &absent;
    leftover_members += fate->is_member;
    put_registration(txn, member, fate, n);
}

static void put_router(struct store_txn *txn, unsigned n)
{
    static const char *const sites[] = {"", "New York", "leeds", "Leiden", "York"};
    struct model *r = &routers[n];
    const enum naming naming = seeded_below(NAMING_COUNT);
    *r = (struct model){&fates[seeded_below(ARRAY_LEN(fates))], .origin = seeded_below(ORIGIN_COUNT)};
    const bool has_registered = r->fate->is_member || r->fate->is_absent;
    if ((r->origin == ENROLLED && naming != BY_IPV4) || (r->origin == POLICY && !has_registered))
        r->origin = PROVISIONED;
    r->fate = r->origin == ENROLLED && !has_registered ? &enrolled_only : r->fate;
    r->fate = r->origin == PROVISIONED && r->fate->is_anonymous ? &provisioned_later : r->fate;
    r->in_g2 = has_registered && r->fate->cause != NULL && seeded_below(3) == 0;
    snprintf(r->site, sizeof(r->site), "%s",
             r->origin == PROVISIONED ? sites[seeded_below(ARRAY_LEN(sites))] : "");
    snprintf(r->address, sizeof(r->address), naming == BY_IPV6 ? "2001:db8::1:%u" : "10.1.13.%u", n + 1);
    snprintf(r->name, sizeof(r->name), "r%u.example.net", n);
    struct member_record member = fixture_member(G1, r->address, 0x0a);
    struct identity listed = member.identity;
    struct x509_path path = {.until_s = UINT32_MAX, .cas[0].id = 1};
    member.first_ms = member.last_ms = FIXTURE_NOW_MS - 86400000;
    member.sent_seq[0] = LAST_SEQ;
    member.acked_seq[0] = 0;
    member.proof = naming >= BY_NAME ? PROOF_CERT : PROOF_PSK;
    if (naming >= BY_NAME) {
        assert_true(branch_identity_parse(&listed, r->name));
        x509_names_add(&path.names, &listed);
        member.path = &path;
        member.identity = naming == BY_SUBJECT ? subject_of(n) : listed;
    }
    listed = r->origin == POLICY ? member.identity : listed;
    identity_format(&listed, r->name);
    put_inventory(txn, r, &listed);
    if (r->fate->is_member && r->fate->cause == NULL)
        put_leftover(txn, r, member, n);
    put_registration(txn, member, r->fate, n);
    member.group_id = G2;
    if (r->in_g2)
        put_registration(txn, member, &fates[0], n);
}

static _Atomic uint64_t elapsed_ms;

static uint64_t now_ms(void *context)
{
    return fixture_now(context) + elapsed_ms;
}

static int teardown_routers(void **state)
{
    struct branch_listings *listings = ((struct fixture *)*state)->options.listings;
    teardown_server(state);
    branch_listings_free(listings);
    return 0;
}

static int setup_routers(void **state)
{
    struct store_txn *txn;
    uint8_t row[4096];
    struct writer w = writer_over(row, sizeof(row));
    seeded_setup(state);
    struct fixture *f = *state = malloc(sizeof(*f));
    fixture_open(f);
    f->options.listings = branch_listings_open();
    f->options.now_ms = now_ms;
    fixture_serve(f);
    assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));
    store_clear(txn, TABLE_MEMBER);
    store_clear(txn, TABLE_REPORT);
    keys_record_encode(&w, &(struct keys_record){G1, .reset_seq = RESET_SEQ, .reset_activate_ms = 1});
    fixture_put(txn, TABLE_KEYS, group_row_key(G1), &w);
    for (unsigned n = 0; n < ROUTER_COUNT; n++)
        put_router(txn, n);
    assert_ok(store_commit(txn));
    return 0;
}

static const char *text_in(const json_t *row, const char *object, const char *field)
{
    const char *text =
        json_string_value(json_object_get(object != NULL ? json_object_get(row, object) : row, field));
    return text != NULL ? text : "";
}

static const struct model *router_of(const json_t *row)
{
    const struct model *r = routers;
    while (r < routers + ROUTER_COUNT && strcmp(r->name, text_in(row, NULL, "identity")) != 0)
        r++;
    seeded_check(r < routers + ROUTER_COUNT, "%s is not a router", text_in(row, NULL, "identity"));
    return r;
}

static bool needs_attention(const struct fate *fate)
{
    return fate->cause != NULL && strcmp(fate->state, "inactive") != 0;
}

/* Returns the rows of all pages, each of which must have the same total. */
static json_t *list_all(struct fixture *f, unsigned limit, const char *query)
{
    json_t *rows = json_array();
    json_int_t total = -1;
    char cursor[1024] = "", target[1200];
    do {
        snprintf(target, sizeof(target), "/v1/branches?limit=%u&%s%s", limit, query, cursor);
        struct answer a = get(f, target);
        const char *next = json_string_value(at(&a, "next"));
        assert_int_equal(a.status, 200);
        assert_true(total < 0 || total == json_integer_value(at(&a, "total")));
        assert_true(next == NULL || json_array_size(at(&a, "branches")) == limit);
        total = json_integer_value(at(&a, "total"));
        json_array_extend(rows, (json_t *)at(&a, "branches"));
        snprintf(cursor, sizeof(cursor), "%s%s", next != NULL ? "&cursor=" : "", next != NULL ? next : "");
        answer_close(&a);
    } while (cursor[0] != '\0' && json_array_size(rows) <= ROUTER_COUNT);
    assert_int_equal(json_array_size(rows), total);
    return rows;
}

static void expect_listed(struct fixture *f, const char *query, bool (*is_wanted)(const struct model *r))
{
    unsigned times[ROUTER_COUNT] = {0}, wanted = 0;
    json_t *rows = list_all(f, 20, query);
    for (size_t i = 0; i < json_array_size(rows); i++)
        times[router_of(json_array_get(rows, i)) - routers]++;
    for (size_t n = 0; n < ROUTER_COUNT; n++) {
        seeded_check(times[n] == is_wanted(&routers[n]), "%s: %s %u times", query, routers[n].name, times[n]);
        wanted += times[n];
    }
    assert_int_not_equal(wanted, 0);
    json_decref(rows);
}

#define FILTER(name, condition)                                                                              \
    static bool name(const struct model *r)                                                                  \
    {                                                                                                        \
        return condition;                                                                                    \
    }
FILTER(is_any, r != NULL)
FILTER(is_troubled, needs_attention(r->fate))
FILTER(is_quiet, strcmp(r->fate->state, "healthy") == 0 || strcmp(r->fate->state, "inactive") == 0)
FILTER(is_absent, r->fate->is_absent &&strcmp(r->fate->cause, "absent") == 0)
FILTER(is_in_g2, r->in_g2 || r->has_unbound_key) /* G2 admits every peer. */
FILTER(has_york, strstr(r->site, "York") != NULL)
FILTER(is_york, strcmp(r->site, "York") == 0)

static void filters_select_each_matching_router_once(void **state)
{
    expect_listed(*state, "state=", is_any);
    expect_listed(*state, "state=attention", is_troubled);
    expect_listed(*state, "state=healthy,inactive", is_quiet);
    expect_listed(*state, "cause=absent", is_absent);
    expect_listed(*state, "group=vpn%202%2F%C3%A9", is_in_g2);
    expect_listed(*state, "q=york", has_york);
    expect_listed(*state, "name=YORK", is_york);
}

static void every_view_has_the_same_verdict(void **state)
{
    static const char *const origins[] = {"provisioned", "enrolled", "policy"};
    json_t *rows = list_all(*state, 1000, "sort=identity");
    unsigned attention = 0, never_connected = 0, failed = 0;
    char target[2 * ID_TEXT_MAX];
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const struct model *r = router_of(row);
        const char *cause = text_in(row, "health", "cause");
        bool has_registered = r->fate->is_member || r->fate->is_absent;
        seeded_check(strcmp(cause, r->fate->cause != NULL ? r->fate->cause : "") == 0, "%s: %s", r->name,
                     cause);
        assert_string_equal(text_in(row, "health", "state"), r->fate->state);
        assert_null(strstr(text_in(row, "health", "remedy"), "ADDRESS"));
        assert_string_equal(text_in(row, "status", "origin"), origins[r->origin]);
        assert_int_equal(text_in(row, NULL, "last_contact")[0] != '\0', has_registered);
        assert_true(!r->fate->reports || text_in(row, NULL, "backend")[0] != '\0');
        attention += needs_attention(r->fate);
        never_connected += !has_registered && r->origin != ENROLLED;
        failed += strcmp(r->fate->state, "failed") == 0;
        snprintf(target, sizeof(target), "/v1/branches/%s", r->name);
        struct answer a = get(*state, target);
        seeded_check(json_equal(a.json, row), "%s differs from its row", target);
        answer_close(&a);
        snprintf(target, sizeof(target), "/v1/branches/%s/explain", r->name);
        a = get(*state, target);
        seeded_check(json_equal(at(&a, "health"), json_object_get(row, "health")) &&
                         json_is_true(at(&a, "fails")) == (needs_attention(r->fate) || !has_registered),
                     "%s", target);
        answer_close(&a);
        snprintf(target, sizeof(target), "/v1/branches?name=%s", has_registered ? r->address : r->name);
        a = get(*state, target);
        seeded_check(json_equal(at(&a, "branches.0"), row) && json_array_size(at(&a, "branches")) == 1, "%s",
                     target);
        answer_close(&a);
    }
    json_decref(rows);
    struct answer health = get(*state, "/v1/health"), list = get(*state, "/v1/branches?state=failed");
    assert_true(json_equal(at(&health, "branches"), at(&list, "counts")));
    assert_int_equal(json_integer_value(at(&health, "branches.total")), ROUTER_COUNT);
    assert_int_equal(json_integer_value(at(&health, "branches.attention")), attention);
    assert_int_equal(json_integer_value(at(&health, "branches.never_connected")), never_connected);
    answer_close(&health);
    answer_close(&list);
    struct answer metrics = get(*state, "/metrics");
    snprintf(target, sizeof(target), "\nquorate_branches{state=\"failed\"} %u\n", failed);
    assert_non_null(strstr(metrics.body, target));
    assert_null(strstr(metrics.body, "cause=\"never-connected\""));
    answer_close(&metrics);
}

/* Counts the routers that have registered and need attention for this cause, which may be "any". */
static unsigned count_troubled(const char *cause, bool with_absent)
{
    unsigned count = 0;
    for (const struct model *r = routers; r < routers + ROUTER_COUNT; r++)
        count += needs_attention(r->fate) && (r->fate->is_member || (with_absent && r->fate->is_absent)) &&
                 (strcmp(cause, "any") == 0 || strcmp(cause, r->fate->cause) == 0);
    return count;
}

static void the_overview_counts_absent_routers_but_no_leftovers(void **state)
{
    struct answer a = get(*state, "/v1/overview");
    const json_t *troubles = at(&a, "groups.0.troubles");
    json_int_t total = 0;
    for (size_t i = 0; i < json_array_size(troubles); i++) {
        const char *cause = text_in(json_array_get(troubles, i), NULL, "trouble");
        json_int_t count = json_integer_value(json_object_get(json_array_get(troubles, i), "members"));
        seeded_check(count == count_troubled(cause, true), "%s: %lld routers", cause, (long long)count);
        total += count;
    }
    assert_int_equal(total, count_troubled("any", true));
    assert_true(json_is_array(at(&a, "groups.1.troubles")));
    assert_int_equal(json_array_size(at(&a, "groups.1.troubles")), 0);
    answer_close(&a);
}

static void expect_members(struct fixture *f, const char *cause, unsigned count, bool attention)
{
    char target[64];
    snprintf(target, sizeof(target), "/v1/members?limit=1000&trouble=%s", cause);
    struct answer a = get(f, target);
    const json_t *rows = at(&a, "members");
    seeded_check(a.status == 200 && json_array_size(rows) == count, "%s: %zu members instead of %u", cause,
                 json_array_size(rows), count);
    for (size_t i = 0; i < count; i++)
        assert_int_equal(json_is_object(json_object_get(json_array_get(rows, i), "attention")), attention);
    answer_close(&a);
}

static void the_member_search_lists_leftovers_without_an_alarm(void **state)
{
    expect_members(*state, "any", count_troubled("any", false), true);
    for (const struct fate *fate = fates; fate < fates + ARRAY_LEN(fates); fate++)
        if (needs_attention(fate))
            expect_members(*state, fate->cause, count_troubled(fate->cause, false), true);
    expect_members(*state, "superseded", leftover_members, false);
}

static int compare_rows(const json_t *a, const json_t *b, const char *field)
{
    static const char states[] = "failed degraded unknown inactive healthy";
    const char *x = text_in(a, NULL, field), *y = text_in(b, NULL, field);
    if (strcmp(field, "state") == 0)
        return (int)(strstr(states, text_in(a, "health", field)) -
                     strstr(states, text_in(b, "health", field)));
    if (strcmp(field, "last_contact") == 0)
        return strcmp(x, y);
    if (x[0] == '\0' || y[0] == '\0')
        return (x[0] == '\0') - (y[0] == '\0');
    return strcmp(field, "version") == 0 ? strverscmp(x, y) : strcasecmp(x, y);
}

static void pages_follow_the_requested_order(void **state)
{
    static const char *const fields[] = {"identity", "site", "state", "backend", "version", "last_contact"};
    char query[64];
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        snprintf(query, sizeof(query), "sort=%s", fields[i]);
        json_t *whole = list_all(*state, 1000, query), *paged = list_all(*state, 7, query);
        snprintf(query, sizeof(query), "sort=-%s", fields[i]);
        json_t *reversed = list_all(*state, 11, query);
        assert_true(json_equal(whole, paged));
        for (size_t n = 0; n < ROUTER_COUNT; n++) {
            const json_t *row = json_array_get(whole, n);
            assert_true(json_equal(row, json_array_get(reversed, ROUTER_COUNT - 1 - n)));
            seeded_check(i == 0 || n == 0 || compare_rows(json_array_get(whole, n - 1), row, fields[i]) <= 0,
                         "row %zu by %s", n, fields[i]);
        }
        json_decref(whole);
        json_decref(paged);
        json_decref(reversed);
    }
}

/* This test and the next two run last, because they add routers. */
static void only_a_new_router_supersedes_an_absent_one_at_its_address(void **state)
{
    enum { NEW, RETURNED, IN_ADDRESS_POOL };
    for (unsigned successor = NEW; successor <= IN_ADDRESS_POOL; successor++) {
        struct member_record member = fixture_member(G1, "10.1.13.200", 0x0a);
        member.proof = PROOF_PSK;
        member.key = (struct key_ref){.known = true, .bits = successor == IN_ADDRESS_POOL ? 24 : 32};
        struct store_txn *txn;
        assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));
        member.identity = subject_of(998);
        put_registration(txn, member, &(struct fate){.is_absent = true, .silent_s = 2 * 86400}, 0);
        member.identity = subject_of(999);
        member.has_returned = successor == RETURNED;
        put_registration(txn, member, &fates[0], 0);
        assert_ok(store_commit(txn));
        struct answer a = get(*state, "/v1/branches/CN=r998");
        assert_int_equal(a.status, successor == NEW ? 404 : 200);
        answer_close(&a);
    }
}

/* The router was provisioned by its address, and has changed to a certificate that does not contain it. */
static void a_provisioned_branch_names_its_successor(void **state)
{
    const struct fate old[] = {{.is_absent = true, .silent_s = 2 * 86400},
                               {.is_member = true, .reports = true, .silent_s = 2 * 86400}};
    for (unsigned i = 0; i < ARRAY_LEN(old); i++) {
        char address[ADDR_TEXT_MAX], target[ID_TEXT_MAX], successor[ID_TEXT_MAX];
        snprintf(address, sizeof(address), "10.1.14.%u", 1 + i);
        struct member_record member = fixture_member(G1, address, 0x0a), renamed = member;
        struct store_txn *txn;
        member.first_ms = member.last_ms = FIXTURE_NOW_MS - (3 * UINT64_C(86400000));
        member.acked_seq[0] = 0;
        renamed.identity = subject_of(990 + i);
        renamed.first_ms = renamed.last_ms = FIXTURE_NOW_MS - 86400000;
        assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));
        put_inventory(txn, &(struct model){&old[i], .origin = PROVISIONED}, &member.identity);
        put_registration(txn, member, &old[i], 0);
        put_registration(txn, renamed, &fates[0], 0);
        assert_ok(store_commit(txn));
        snprintf(target, sizeof(target), "/v1/branches?name=%s&sort=state", address);
        struct answer a = get(*state, target);
        assert_int_equal(json_array_size(at(&a, "branches")), 2);
        assert_non_null(strstr(text_in(at(&a, "branches.0"), "health", "reason"),
                               identity_format(&renamed.identity, successor)));
        answer_close(&a);
    }
}

/* Adds or changes the member 10.7.0.N, or deletes it if fate is NULL. */
static void set_member(struct fixture *f, unsigned n, const struct fate *fate, bool is_audited)
{
    char address[ADDR_TEXT_MAX];
    struct store_txn *txn;
    snprintf(address, sizeof(address), "10.7.0.%u", n);
    const struct member_record member = fixture_member(G1, address, 0x0a);
    const struct row_key key = member_row_key(G1, &member.identity), audit_key = audit_row_key(n);
    assert_ok(store_begin_write(f->store, &txn));
    if (fate != NULL)
        put_registration(txn, member, fate, 0);
    else
        store_delete(txn, TABLE_MEMBER, row_key_bytes(&key));
    if (is_audited)
        store_put(txn, TABLE_AUDIT, row_key_bytes(&audit_key), bytes_of_text("record"));
    assert_ok(store_commit(txn));
}

static json_int_t healthy_on_page(struct fixture *f, const char *cursor)
{
    char target[128];
    snprintf(target, sizeof(target), "/v1/branches?q=10.7.0.&state=healthy&limit=1%s", cursor);
    struct answer a = get(f, target);
    const json_int_t total = json_integer_value(at(&a, "total"));
    assert_at_text(&a, "branches.0.health.state", "healthy");
    answer_close(&a);
    return total;
}

static void later_pages_share_a_survey_until_it_is_outdated(void **state)
{
    for (unsigned n = 1; n <= 12; n++)
        set_member(*state, n, &fates[0], false);
    assert_int_equal(healthy_on_page(*state, "&cursor=10.7.0.2"), 12);
    set_member(*state, 13, &fates[0], false);
    assert_int_equal(healthy_on_page(*state, ""), 13);
    assert_int_equal(healthy_on_page(*state, "&cursor=10.7.0.3"), 12);
    elapsed_ms += LISTING_AGE_MS_MAX + 1;
    assert_int_equal(healthy_on_page(*state, "&cursor=10.7.0.4"), 13);
    set_member(*state, 14, &fates[0], true);
    assert_int_equal(healthy_on_page(*state, "&cursor=10.7.0.5"), 14);
    set_member(*state, 6, NULL, false);
    assert_int_equal(healthy_on_page(*state, "&cursor=10.7.0.6"), 13);
    set_member(*state, 8,
               &(struct fate){.is_member = true, .reports = true, .datapath = REPORT_DATAPATH_CLOSED}, false);
    assert_int_equal(healthy_on_page(*state, "&cursor=10.7.0.8"), 12);
}

static void a_bad_parameter_is_named(void **state)
{
    static const char *const queries[] = {
        "state=broken", "state=failed,", "cause=x",    "sort=-",
        "cursor=~00",   "cursor=~0",     "cursor=~zz", "cursor=a.net&sort=site"};
    char target[64];
    for (size_t i = 0; i < ARRAY_LEN(queries); i++) {
        snprintf(target, sizeof(target), "/v1/branches?%s", queries[i]);
        struct answer a = get(*state, target);
        assert_int_equal(a.status, 400);
        assert_memory_equal(json_string_value(at(&a, "detail")), queries[i], strcspn(queries[i], "="));
        answer_close(&a);
    }
}

/* This test adds routers, so it runs last. */
static void an_enrolled_router_is_not_expected_in_a_group_that_it_has_lost(void **state)
{
    uint8_t row[BRANCH_ROW_MAX];
    struct store_txn *txn;
    const struct member_record member = fixture_member(G1, "10.1.15.1", 0x0a);
    struct model model = {&fates[0], ENROLLED, .address = "10.1.15.1"};
    assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));

    /* This one was evicted from G2, and is still a member of G1. */
    put_inventory(txn, &model, &member.identity);
    put_registration(txn, member, &fates[0], 0);
    struct writer w = writer_over(row, sizeof(row));
    level_record_encode(&w, CLUSTER_LEVEL);
    fixture_put(txn, TABLE_META, level_row_key(), &w);
    w = writer_over(row, sizeof(row));
    departure_record_encode(&w, &(struct departure_record){G2, "G2", member.identity, member.endpoint.addr,
                                                           member.first_ms, member.last_ms,
                                                           .left_ms = FIXTURE_NOW_MS});
    fixture_put(txn, TABLE_DEPARTURE, audit_row_key(1), &w);

    /* This one enrolled for G1, and was then provisioned for G2 alone. */
    const struct identity moved = fixture_member(G2, "10.1.15.2", 0x0a).identity;
    snprintf(model.address, sizeof(model.address), "10.1.15.2");
    put_inventory(txn, &model, &moved);
    w = writer_over(row, sizeof(row));
    branch_record_encode(&w, &(struct branch_record){moved, BRANCH_ENROLMENT, .modified_ms = 1,
                                                     .group_count = 1, .groups = {G2}});
    fixture_put(txn, TABLE_BRANCH, branch_row_key(&moved), &w);
    assert_ok(store_commit(txn));

    struct answer a = get(*state, "/v1/branches?q=10.1.15.&sort=identity");
    assert_at_text(&a, "branches.0.health.state", "healthy");
    assert_at_text(&a, "branches.1.health.cause", "never-connected");
    answer_close(&a);
}

/* The branch has changed from a name to its address, and has not returned to G1 since. */
static void a_branch_is_not_shown_under_the_name_of_its_absence(void **state)
{
    struct member_record current = fixture_member(G2, "10.1.16.1", 0x0a), former = current;
    struct store_txn *txn;
    former.group_id = G1;
    former.identity = subject_of(980);
    former.proof = PROOF_PSK;
    former.key = (struct key_ref){.known = true, .bits = 32};
    assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));
    put_inventory(txn, &(struct model){&fates[0], .origin = PROVISIONED, .in_g2 = true}, &current.identity);
    put_registration(txn, former, &(struct fate){.is_absent = true, .silent_s = 9000}, 0);
    put_registration(txn, current, &fates[0], 0);
    assert_ok(store_commit(txn));

    struct answer a = get(*state, "/v1/branches?q=10.1.16.1");
    assert_int_equal(json_array_size(at(&a, "branches")), 1);
    assert_at_text(&a, "branches.0.health.cause", "absent");
    assert_at_text(&a, "branches.0.status.state", "registered");
    assert_at_text(&a, "branches.0.status.member", "10.1.16.1");
    answer_close(&a);
}

/* The router joined G2 just after its last recorded contact in G1. Only its agent in G2 has returned. */
static void a_backup_from_just_after_a_registration_shows_no_move(void **state)
{
    static struct ledger_record ledger;
    static uint8_t row[sizeof(ledger)];
    const unsigned backup_after_s[] = {10, 600, 3600};
    const struct fate silent = {.is_member = true, .reports = true, .silent_s = 9000};
    for (unsigned i = 0; i < ARRAY_LEN(backup_after_s); i++) {
        struct member_record first = fixture_member(G1, "10.1.17.1", 0x0a);
        struct member_record second = fixture_member(G2, "10.1.17.1", 0x0a);
        struct writer w = writer_over(row, sizeof(row));
        struct store_txn *txn;
        first.first_ms = first.last_ms = FIXTURE_NOW_MS - (UINT64_C(1000) * silent.silent_s);
        first.acked_seq[0] = 0;
        second.first_ms = second.last_ms = first.last_ms + 10;
        second.endpoint.port++;
        ledger.restored_ms = second.first_ms + (UINT64_C(1000) * backup_after_s[i]);
        ledger.key.len = KEYWRAP_OVERHEAD + 32;
        ledger_record_encode(&w, &ledger);
        assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));
        fixture_put(txn, TABLE_META, ledger_row_key(), &w);
        put_registration(txn, first, &silent, 0);
        put_registration(txn, second, &fates[0], 0);
        assert_ok(store_commit(txn));
        struct answer a = get(*state, "/v1/branches/10.1.17.1");
        assert_int_equal(strcmp(json_string_value(at(&a, "health.state")), "healthy") == 0, i == 2);
        answer_close(&a);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(filters_select_each_matching_router_once),
        cmocka_unit_test(every_view_has_the_same_verdict),
        cmocka_unit_test(the_overview_counts_absent_routers_but_no_leftovers),
        cmocka_unit_test(the_member_search_lists_leftovers_without_an_alarm),
        cmocka_unit_test(pages_follow_the_requested_order),
        cmocka_unit_test(a_bad_parameter_is_named),
        cmocka_unit_test(only_a_new_router_supersedes_an_absent_one_at_its_address),
        cmocka_unit_test(a_provisioned_branch_names_its_successor),
        cmocka_unit_test(later_pages_share_a_survey_until_it_is_outdated),
        cmocka_unit_test(an_enrolled_router_is_not_expected_in_a_group_that_it_has_lost),
        cmocka_unit_test(a_branch_is_not_shown_under_the_name_of_its_absence),
        cmocka_unit_test(a_backup_from_just_after_a_registration_shows_no_move),
    };
    return cmocka_run_group_tests(tests, setup_routers, teardown_routers);
}

/* Every route selects the same router, whatever its credential and whichever of its names the request uses. */
#include "api/route.h"
#include "storage/record_branch.h"
#include "storage/record_departure.h"
#include "tests/unit/api/api_fixture.h"

enum { G1 = 7, G2 = 9, TEXT_MAX = 256 };
#define G2_PATH "/v1/groups/vpn%202%2F%C3%A9"

static const struct router {
    const char *identity, *member, *address;
    const char *site;      /* NULL if it is not provisioned */
    const char *cert_name; /* NULL if it has a pre-shared key */
} routers[] = {
    {"10.2.0.1", "10.2.0.1", "10.2.0.1", NULL, NULL},
    {"10.2.0.2", "10.2.0.2", "10.2.0.2", "York", NULL},
    {"c.example", "c.example", "10.2.0.3", NULL, NULL},
    {"10.2.0.4", "d.example", "10.2.0.4", "Bath", NULL},
    {"e.example", "e.example", "10.2.0.5", NULL, "e2.example"},
    {"f.example", "f.example", "2001:db8::6", "Hull", "f2.example"},
    {"g.example", "10.2.0.7", "10.2.0.7", "Ely", "g2.example"},
    {"h.example", "CN=h", "10.2.0.8", "Stoke,Trent", "h2.example"},
    {"CN=i", "CN=i", "10.2.0.9", NULL, "i2.example"},
};

static struct identity identity_of(const char *text)
{
    struct identity id = {
        ID_DER_ASN1_DN, 14, {0x30, 12, 0x31, 10, 0x30, 8, 6, 3, 0x55, 4, 3, 0x0c, 1, (uint8_t)text[3]}};
    assert_true(strchr(text, '=') != NULL || branch_identity_parse(&id, text));
    return id;
}

static void put_row(struct fixture *f, enum store_table table, struct row_key key, struct writer *row)
{
    struct store_txn *txn;
    assert_ok(store_begin_write(f->store, &txn));
    fixture_put(txn, table, key, row);
    assert_ok(store_commit(txn));
    row->len = 0;
}

static void put_router(struct fixture *f, uint32_t group_id, struct router r)
{
    uint8_t row[4096];
    struct writer w = writer_over(row, sizeof(row));
    const struct identity identity = identity_of(r.identity);
    struct member_record member = fixture_member(group_id, r.address, 0x0a);
    struct x509_path path = {.until_s = UINT32_MAX, .cas[0].id = 1};
    member.identity = identity_of(r.member);
    member.proof = r.cert_name != NULL ? PROOF_CERT : PROOF_PSK;
    if (r.cert_name != NULL) {
        const struct identity name = identity_of(r.cert_name);
        x509_names_add(&path.names, &name);
        if (identity.type == ID_FQDN)
            x509_names_add(&path.names, &identity);
        member.path = &path;
    }
    member_record_encode(&w, &member);
    put_row(f, TABLE_MEMBER, member_row_key(group_id, &member.identity), &w);
    if (r.site == NULL)
        return;
    branch_record_encode(&w, &(struct branch_record){identity,
                                                     r.cert_name != NULL ? BRANCH_CERTIFICATE : BRANCH_PSK,
                                                     .modified_ms = 100, .group_count = 1,
                                                     .groups = {group_id}, .site = bytes_of_text(r.site)});
    put_row(f, TABLE_BRANCH, branch_row_key(&identity), &w);
}

/* Records a router that has left: a removal, or only a departure at the given time. */
static void put_former(struct fixture *f, const char *name, const char *address, uint64_t departure_ms)
{
    uint8_t row[4096];
    struct writer w = writer_over(row, sizeof(row));
    const struct identity identity = identity_of(name);
    if (departure_ms == 0) {
        barred_record_encode(
            &w, &(struct barred_record){BAR_ALL_GROUPS, identity, addr_of(address), .since_ms = 1});
        put_row(f, TABLE_BARRED, member_row_key(BAR_ALL_GROUPS, &identity), &w);
    } else {
        departure_record_encode(&w,
                                &(struct departure_record){G1, "G1", identity, addr_of(address), departure_ms,
                                                           departure_ms, .left_ms = departure_ms});
        put_row(f, TABLE_DEPARTURE, audit_row_key(departure_ms), &w);
    }
}

static int setup(void **state)
{
    setup_server(state);
    for (size_t i = 0; i < ARRAY_LEN(routers); i++)
        put_router(*state, G1, routers[i]);
    return 0;
}

/* Sends a request in which "@" stands for the name. An operation is parsed and rendered, but not committed. */
static struct answer ask(struct fixture *f, enum method method, const char *pattern, const char *name)
{
    static const struct api_user officer = {.name = "officer", .role = ROLE_CRYPTO_OFFICER};
    char target[TEXT_MAX];
    const char *slot = strchr(pattern, '@');
    struct request request;
    struct reply reply = {0};
    snprintf(target, sizeof(target), "%.*s%s%s", (int)(slot - pattern), pattern, name, slot + 1);
    char *body = target;
    assert_ok(request_parse(&request, strsep(&body, " ")));
    struct op *op = route_run(&(struct call){&f->options, &officer, method, &request,
                                             .body = bytes_of_text(body != NULL ? body : "")},
                              &reply);
    if (op != NULL)
        op_render(op, E_OK, 1);
    const struct reply *result = op != NULL ? &op->reply : &reply;
    struct answer a = {.status = (int)result->status, .json = json_incref(result->body)};
    reply_close(&reply);
    op_free(op);
    return a;
}

static void expect(struct fixture *f, enum method method, const char *pattern, const char *name,
                   const char *field, const char *value)
{
    struct answer a = ask(f, method, pattern, name);
    if (a.status >= 300 || strcmp(json_string_value(at(&a, field)), value) != 0)
        fail_msg("%s with %s: expected %s in %s", pattern, name, value, json_dumps(a.json, 0));
    answer_close(&a);
}

static void expect_removal(struct fixture *f, const char *name, const char *identity)
{
    struct answer a = ask(f, METHOD_DELETE, "/v1/branches/@", name);
    assert_int_equal(a.status, 202);
    assert_string_equal(
        json_object_get(a.json, "resolved") != NULL ? json_string_value(at(&a, "resolved.identity")) : name,
        identity);
    answer_close(&a);
}

static void expect_reads(struct fixture *f, const struct router *r, const char *name)
{
    expect(f, METHOD_GET, "/v1/branches/@", name, "identity", r->identity);
    expect(f, METHOD_GET, "/v1/groups/G1/members/@", name, "identity", r->member);
    /* Removing the filter by the address proves that the name was resolved to it. */
    expect(f, METHOD_POST, "/v1/debug {\"command\": \"deb cry gdoi cond peer add @\"}", name, "lines.0",
           "% GDOI Debug Condition added.");
    expect(f, METHOD_POST, "/v1/debug {\"command\": \"undebug crypto gdoi condition peer @\"}", r->address,
           "lines.0", "% GDOI Debug Condition removed.");
    struct answer by_name = ask(f, METHOD_GET, "/v1/health?address=@", name),
                  by_address = ask(f, METHOD_GET, "/v1/health?address=@", r->address);
    assert_true(json_equal(at(&by_name, "groups"), at(&by_address, "groups")));
    answer_close(&by_name);
    answer_close(&by_address);
}

static void expect_all_routes(struct fixture *f, const struct router *r, const char *name)
{
    const bool is_address = strcmp(name, r->address) == 0, is_member = strcmp(name, r->member) == 0;
    const bool is_proven = is_member || (name != r->site && (!is_address || r->cert_name == NULL));
    expect_reads(f, r, name);
    expect(f, METHOD_GET, "/v1/branches?name=@", name, "branches.0.identity", r->identity);
    expect(f, METHOD_GET, "/v1/members?q=@", name, "members.0.identity", r->member);
    expect(f, METHOD_GET, "/v1/members?q=@", name, "members.0.site", r->site != NULL ? r->site : "");
    struct answer revocation = ask(f, METHOD_POST, "/v1/enrolments/@/revoke", name);
    if (is_address || strcmp(r->identity, r->address) == 0)
        assert_at_text(&revocation, "revoked", r->address);
    else
        assert_int_equal(revocation.status, 400);
    answer_close(&revocation);
    expect(f, METHOD_POST, "/v1/groups/G1/members/@/admit", name, "admitted",
           is_address || is_member ? name : r->identity);
    expect_removal(f, name, r->identity);
    struct answer a = ask(f, METHOD_POST, "/v1/groups/G1/members/@/remove", name);
    assert_at_text(&a, "removed", is_proven ? name : r->identity);
    assert_at_bool(&a, "was_registered", true);
    assert_at_bool(&a, "known", true);
    answer_close(&a);
}

static void every_name_selects_its_router_on_every_route(void **state)
{
    char endpoint[ADDR_TEXT_MAX];
    for (const struct router *r = routers; r < routers + ARRAY_LEN(routers); r++) {
        const char *names[] = {r->identity, r->member, r->address, r->site, r->cert_name};
        for (size_t i = 0; i < ARRAY_LEN(names); i++)
            if (names[i] != NULL)
                expect_all_routes(*state, r, names[i]);
        expect_reads(*state, r, endpoint_format(&(struct endpoint){addr_of(r->address), 848}, endpoint));
    }
}

static void expect_ambiguous(struct fixture *f, enum method method, const char *pattern, const char *name,
                             const char *first, const char *second)
{
    struct answer a = ask(f, method, pattern, name);
    assert_at_text(&a, "type", "urn:quorate:problem:ambiguous-name");
    assert_int_equal(json_array_size(at(&a, "candidates")), 2);
    assert_at_text(&a, "candidates.0.identity", first);
    assert_at_text(&a, "candidates.1.identity", second);
    answer_close(&a);
}

static void expect_removals_refused(struct fixture *f, const char *name, const char *first,
                                    const char *second)
{
    expect_ambiguous(f, METHOD_DELETE, "/v1/branches/@", name, first, second);
    expect_ambiguous(f, METHOD_POST, "/v1/groups/G1/members/@/remove", name, first, second);
}

static void a_shared_name_is_refused_with_the_candidates(void **state)
{
    static const char *const names[] = {"10.2.0.8", "stoke,trent", "H2.example"};
    put_router(*state, G1,
               (struct router){"twin.example", "twin.example", "10.2.0.8", "Stoke,Trent", "h2.example"});
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        expect_removals_refused(*state, names[i], "h.example", "twin.example");
        expect_ambiguous(*state, METHOD_GET, "/v1/branches/@", names[i], "h.example", "twin.example");
        expect_ambiguous(*state, METHOD_GET, "/v1/groups/G1/members/@", names[i], "h.example",
                         "twin.example");
    }
    expect_ambiguous(*state, METHOD_POST, "/v1/groups/G1/enrolments {\"member\": \"@\"}", "h2.example",
                     "h.example", "twin.example");
}

static void an_exact_identity_takes_precedence(void **state)
{
    put_router(*state, G1, (struct router){"z.example", "z.example", "10.2.0.1", "c.example", "z2.example"});
    expect_all_routes(*state, &routers[0], "10.2.0.1");
    expect_all_routes(*state, &routers[2], "c.example");
    put_former(*state, "10.2.0.3", "10.2.0.3", 1);
    expect(*state, METHOD_POST, "/v1/groups/G1/members/@/remove", "10.2.0.3", "removed", "10.2.0.3");
    expect_removal(*state, "10.2.0.3", "10.2.0.3");
    put_former(*state, "hull", "10.3.0.1", 0);
    expect_removal(*state, "hull", "hull");
    expect(*state, METHOD_DELETE, "/v1/branches/@", "hull", "resolved.others.0.identity", "f.example");
    expect_reads(*state, &routers[5], "hull");
}

static void a_repeated_removal_spares_the_next_owner_of_the_address(void **state)
{
    put_former(*state, "gone.example", "10.3.0.1", 0);
    expect_removal(*state, "10.3.0.1", "gone.example");
    expect(*state, METHOD_POST, "/v1/groups/G1/members/@/admit", "10.3.0.1", "findings.0",
           "this releases only the address; to readmit the router that had it, run ksctl members admit G1 "
           "gone.example");
    put_former(*state, "old.example", "10.2.0.5", 0);
    expect_removals_refused(*state, "10.2.0.5", "e.example", "old.example");
    expect_reads(*state, &routers[4], "10.2.0.5");
    /* A branch's own departure is no obstacle, unlike one from before it was added. */
    put_former(*state, "CN=h", "10.2.0.8", 101);
    expect_all_routes(*state, &routers[7], "10.2.0.8");
    put_former(*state, "CN=h", "10.2.0.8", 99);
    expect_removals_refused(*state, "10.2.0.8", "h.example", "CN=h");
}

static void a_bar_prefers_its_own_group_and_can_be_set_in_advance(void **state)
{
    put_router(*state, G2, (struct router){"z.example", "z.example", "10.2.0.5", NULL, "z2.example"});
    expect(*state, METHOD_POST, G2_PATH "/members/@/remove", "10.2.0.5", "removed", "z.example");
    expect(*state, METHOD_POST, G2_PATH "/members/@/remove", "Hull", "removed", "f.example");
    expect(*state, METHOD_POST, G2_PATH "/members/@/remove", "10.9.9.9", "removed", "10.9.9.9");
    expect(*state, METHOD_POST, G2_PATH "/members/@/remove", "new.example", "removed", "new.example");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown_server)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_name_selects_its_router_on_every_route),
        TEST(a_shared_name_is_refused_with_the_candidates),
        TEST(an_exact_identity_takes_precedence),
        TEST(a_repeated_removal_spares_the_next_owner_of_the_address),
        TEST(a_bar_prefers_its_own_group_and_can_be_set_in_advance),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

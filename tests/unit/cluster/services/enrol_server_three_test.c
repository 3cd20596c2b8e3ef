/* A member can enrol through any key server. Its token works once, but the same request may be repeated.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * ks_open(ks, via, token) starts ks, which joins through via if it has no data. retry_until_ok() declares
 * the variable completion, and repeats a call through elections. row_of(a, b) is b's row in a's node
 * table. */
#include "cluster/services/enrol_server.h"
#include "cluster/state/ks_psk.h"
#include "tests/unit/cluster/node/three_fixture.h"

static struct group_config group_g1(void)
{
    return (struct group_config){
        .name = "G1",
        .identity = identity_from_number(3333),
        .server_addr = addr_v4(10, 1, 1, 1),
        .kek_lifetime_s = 86400,
        .tek_lifetime_s = 3600,
        .retransmit_s = 10,
        .kek_cipher = CIPHER_AES_CBC_256,
        .sig_hash = HASH_SHA256,
        .suite = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256},
        .selectors = {{.src = {addr_v4(10, 0, 0, 0), 8}, .dst = {addr_v4(10, 0, 0, 0), 8}}},
        .selector_count = 1};
}

struct reply {
    bool done;
    size_t len;
    uint8_t data[ENROL_ANSWER_MAX];
};

struct member {
    struct enrol_token token;
    struct dh_key *dh;
    size_t len;
    uint8_t request[ENROL_REQUEST_MAX];
};

static void on_reply(void *context, struct bytes encoded)
{
    struct reply *reply = context;
    reply->len = encoded.len;
    assert_true(encoded.len <= sizeof(reply->data));
    memcpy(reply->data, encoded.data, encoded.len);
    reply->done = true;
}

static void member_prepare_request(struct member *member, struct ks *via, const struct addr *address)
{
    char text[ENROL_TOKEN_TEXT_MAX];
    retry_until_ok(via,
                   cluster_enrol_token(via->cluster, "G1", address, false, text, on_completion, &completion));
    assert_ok(enrol_token_parse(&member->token, bytes_of_text(text)));
    assert_ok(enrol_request_make(&member->token, &rng_system, &member->dh, member->request, &member->len));
}

static void member_close(struct member *member)
{
    dh_key_free(member->dh);
    enrol_token_close(&member->token);
}

/* Sends the member's request to that server, and returns the grant or the reason for the refusal. */
static err_t enrol(struct member *member, struct ks *ks, struct enrol_grant *grant)
{
    struct reply reply = {0};
    err_t reason = E_OK;
    enrol_server_on_request(ks->cluster, (struct bytes){member->request, member->len}, "a test", on_reply,
                            &reply);
    wait_until(ks->lab, reply.done);
    err_t err =
        enrol_answer_open(grant, &member->token, member->dh, (struct bytes){member->request, member->len},
                          (struct bytes){reply.data, reply.len}, &reason);
    return err == E_REFUSED ? reason : err;
}

static err_t enrol_with_retry(struct member *member, struct ks *ks, struct enrol_grant *grant)
{
    err_t err = enrol(member, ks, grant);
    while (err == E_NO_QUORUM && !ks->lab->timed_out)
        err = enrol(member, ks, grant);
    return err;
}

static void a_member_enrols_once_through_any_server(void **state)
{
    struct lab *lab = *state;
    struct addr address = addr_v4(10, 1, 13, 2);
    struct group_config config = group_g1();
    struct member member, attacker;
    struct enrol_grant first, again;
    struct secret stored = {0};
    lab_form_cluster(lab);
    set_group(&lab->ks[0], &config);
    member_prepare_request(&member, &lab->ks[0], &address);
    wait_until(lab, ks_psk_enrolled(cluster_state(lab->ks[1].cluster), &address) != NULL);
    assert_ok(enrol_with_retry(&member, &lab->ks[1], &first)); /* through a follower */
    assert_string_equal(first.group, "G1");
    assert_int_equal(first.server_count, 3);
    assert_int_equal(first.psk.len, ENROL_PSK_LEN);
    assert_ok(enrol_with_retry(&member, &lab->ks[0], &again)); /* as if the first reply had been lost */
    assert_true(secret_equal(secret_view(&first.psk), secret_view(&again.psk)));
    /* Each server lists itself first. */
    assert_true(addr_equal(&first.servers[0], &row_of(&lab->ks[1], &lab->ks[1])->address));
    assert_true(addr_equal(&again.servers[0], &row_of(&lab->ks[0], &lab->ks[0])->address));

    const struct ks_state *replicated = cluster_state(lab->ks[1].cluster);
    wait_until(lab, ks_psk_for_peer(replicated, &address) != NULL);
    assert_ok(ks_psk_open(replicated, cluster_wrap_key(lab->ks[1].cluster),
                          ks_psk_for_peer(replicated, &address), &stored));
    assert_true(secret_equal(secret_view(&stored), secret_view(&first.psk)));
    wait_until(lab, states_agree(lab));

    attacker = member; /* Another host has obtained the token, and uses it later. */
    assert_ok(enrol_request_make(&member.token, &rng_system, &attacker.dh, attacker.request, &attacker.len));
    assert_err(enrol_with_retry(&attacker, &lab->ks[0], &again), E_REPLAY);
    assert_int_equal(again.psk.len, 0);
    dh_key_free(attacker.dh);
    secret_close(&stored);
    enrol_grant_close(&first);
    member_close(&member);
}

/* Enrols 10.1.13.host, which claims with that key to be on the same router as 10.1.13.2. Returns its router ID. */
static uint64_t enrol_as_sibling(struct ks *ks, uint8_t host, const struct secret *psk)
{
    const struct addr address = addr_v4(10, 1, 13, host);
    struct member member;
    struct enrol_grant grant;
    member_prepare_request(&member, ks, &address);
    member.token.sibling.address = addr_v4(10, 1, 13, 2);
    assert_ok(enrol_sibling_prove(psk, ks_psk_enrolled(cluster_state(ks->cluster), &address)->enrolment.id,
                                  member.token.sibling.proof));
    dh_key_free(member.dh);
    assert_ok(enrol_request_make(&member.token, &rng_system, &member.dh, member.request, &member.len));
    assert_ok(enrol_with_retry(&member, ks, &grant));
    enrol_grant_close(&grant);
    member_close(&member);
    return ks_psk_enrolled(cluster_state(ks->cluster), &address)->router_id;
}

static void only_the_key_of_an_instance_ties_another_to_its_router(void **state)
{
    struct lab *lab = *state;
    struct ks *ks = &lab->ks[0];
    const struct addr address = addr_v4(10, 1, 13, 2);
    struct group_config config = group_g1();
    struct member member;
    struct enrol_grant first;
    ks_create_cluster(ks);
    wait_until(lab, cluster_state(ks->cluster)->level >= BOUND_KEYS_LEVEL);
    set_group(ks, &config);
    member_prepare_request(&member, ks, &address);
    assert_ok(enrol_with_retry(&member, ks, &first));
    assert_int_equal(enrol_as_sibling(ks, 3, &member.token.secret), 0);
    assert_int_equal(ks_psk_enrolled(cluster_state(ks->cluster), &address)->router_id, 0);
    const uint64_t router_id = enrol_as_sibling(ks, 4, &first.psk);
    assert_int_not_equal(router_id, 0);
    assert_int_equal(ks_psk_enrolled(cluster_state(ks->cluster), &address)->router_id, router_id);
    enrol_grant_close(&first);
    member_close(&member);
}

static void a_token_requires_a_known_group_and_an_authorized_member(void **state)
{
    struct lab *lab = *state;
    struct ks *ks = &lab->ks[0];
    struct group_config config = group_g1();
    struct addr inside = addr_v4(10, 1, 13, 2), outside = addr_v4(172, 16, 0, 1);
    char text[ENROL_TOKEN_TEXT_MAX];
    ks_create_cluster(ks);
    config.rule_count = 1;
    config.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 0, 0, 0), 8}};
    set_group(ks, &config);
    assert_err(cluster_enrol_token(ks->cluster, "G2", &inside, false, text, NULL, NULL), E_UNKNOWN_GROUP);
    assert_err(cluster_enrol_token(ks->cluster, "G1", &outside, false, text, NULL, NULL), E_NOT_AUTHORIZED);
    assert_err(cluster_enrol_revoke(ks->cluster, &inside, NULL, NULL), E_NOT_FOUND);
    retry_until_ok(ks,
                   cluster_enrol_token(ks->cluster, "G1", &inside, false, text, on_completion, &completion));
    retry_until_ok(ks, cluster_enrol_revoke(ks->cluster, &inside, on_completion, &completion));
    assert_null(ks_psk_enrolled(cluster_state(ks->cluster), &inside));
}

/* A witness stores the log for the quorum, but does not serve members. */
static void a_witness_distributes_no_keys(void **state)
{
    struct lab *lab = *state;
    struct ks *first = &lab->ks[0], *witness = &lab->ks[1];
    struct addr address = addr_v4(10, 1, 13, 2);
    struct group_config config = group_g1();
    struct member member;
    struct enrol_grant grant;
    ks_create_cluster(first);
    make_token_for(first, JOIN_WITNESS, witness->token);
    assert_ok(ks_open(witness, first, witness->token));
    wait_until(lab, witness->ready && row_of(witness, witness) != NULL);
    set_group(first, &config);
    member_prepare_request(&member, first, &address);
    wait_until(lab, ks_psk_enrolled(cluster_state(witness->cluster), &address) != NULL);
    assert_err(enrol_with_retry(&member, witness, &grant), E_NOT_PRIMARY); /* Try another server. */
    assert_int_equal(grant.psk.len, 0);
    assert_ok(enrol_with_retry(&member, first, &grant)); /* The token is still valid. */
    assert_int_equal(grant.server_count, 1);
    assert_err(enrol_with_retry(&member, witness, &grant), E_NOT_PRIMARY); /* A repetition is refused too. */
    enrol_grant_close(&grant);
    member_close(&member);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_member_enrols_once_through_any_server),
        LAB_TEST(only_the_key_of_an_instance_ties_another_to_its_router),
        LAB_TEST(a_witness_distributes_no_keys),
        LAB_TEST(a_token_requires_a_known_group_and_an_authorized_member),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}

/* The messages and records with which a cluster fences its predecessor. */
#include "cluster/join/fence.h"

#include <string.h>

#include "base/compiler.h"
#include "tests/lib/test.h"

static void only_a_notice_signed_with_a_registered_certificate_is_authentic(UNUSED void **state)
{
    static const uint8_t old_id[CLUSTER_ID_LEN] = {1}, new_id[CLUSTER_ID_LEN] = {2};
    struct cert_key *key, *other_key;
    struct cert *cert;
    assert_ok(cert_key_make(&key));
    assert_ok(cert_key_make(&other_key));
    assert_ok(cert_make_ca(key, old_id, &rng_system, 1800000000, 1, &cert));
    const struct cert_key *signers[] = {key, other_key, NULL};
    for (size_t signer = 0; signer < ARRAY_LEN(signers); signer++) {
        struct fence_record record;
        struct fence_notice notice;
        struct node_record nodes[3] = {0}; /* The first has no certificate. */
        cert_fingerprint(cert, nodes[1].cert.fingerprint);
        cert_fingerprint(cert, nodes[2].next_cert);
        assert_ok(fence_notice_make(&record, old_id, new_id, cert, signers[signer]));
        assert_ok(fence_notice_decode(&notice, (struct bytes){record.notice, record.notice_len}));
        for (size_t i = 0; i < ARRAY_LEN(nodes); i++)
            assert_int_equal(fence_notice_is_authentic(&notice, &nodes[i], 1), signer == 0 && i != 0);
    }
    cert_free(cert);
    cert_key_free(key);
    cert_key_free(other_key);
}

static void only_a_rejection_has_details_and_they_are_optional(UNUSED void **state)
{
    enum { MAGIC_LEN = 8, SHORT_LEN = MAGIC_LEN + 1 };
    for (enum fence_verdict verdict = FENCE_ABSENT; verdict <= FENCE_REJECTED; verdict++) {
        uint8_t buffer[FENCE_REPLY_MAX + 1] = {0};
        struct writer w = writer_over(buffer, sizeof(buffer));
        fence_reply_encode(&w, &(struct fence_reply){verdict, true, 7});
        assert_int_equal(w.len, verdict == FENCE_REJECTED ? FENCE_REPLY_MAX : SHORT_LEN);
        for (size_t len = 1; len <= sizeof(buffer); len++) {
            struct fence_reply reply = fence_reply_decode((struct bytes){buffer, len});
            assert_int_equal(fence_is_message((struct bytes){buffer, len}), len >= MAGIC_LEN);
            assert_int_equal(reply.verdict, len == SHORT_LEN || len == w.len ? verdict : FENCE_UNSUPPORTED);
            assert_int_equal(reply.lacks_quorum, verdict == FENCE_REJECTED && len == w.len);
            assert_int_equal(reply.members, reply.lacks_quorum ? 7 : 0);
        }
        buffer[0] ^= 1;
        assert_int_equal(fence_reply_decode(writer_bytes(&w)).verdict, FENCE_UNSUPPORTED);
    }
    assert_int_equal(fence_reply_decode((struct bytes){0}).verdict, FENCE_ABSENT);
}

static void each_known_address_and_name_is_a_target(UNUSED void **state)
{
    static const char *const expected[] = {"10.0.0.1", "ks2", "10.0.0.3", "ks3"};
    const struct node_record nodes[] = {{.cluster.addr = addr_v4(10, 0, 0, 1)},
                                        {.host = "ks2"},
                                        {.cluster.addr = addr_v4(10, 0, 0, 3), .host = "ks3"}};
    struct fence_record record;
    fence_record_set_targets(&record, nodes, ARRAY_LEN(nodes));
    assert_int_equal(record.target_count, ARRAY_LEN(expected));
    for (size_t i = 0; i < ARRAY_LEN(expected); i++)
        assert_string_equal(record.targets[i].host, expected[i]);
}

static void services_are_distinct_and_bounded(UNUSED void **state)
{
    const struct addr wildcard = addr_v4(0, 0, 0, 0), host = addr_v4(10, 0, 0, 1);
    struct fence_record record = {0};
    fence_record_add_service(&record, &wildcard, 1);
    for (unsigned i = 0; i < 4 * KS_NODE_MAX; i++)
        fence_record_add_service(&record, &host, (uint16_t)(i / 2));
    assert_int_equal(record.service_count, KS_NODE_MAX);
    for (size_t i = 0; i < KS_NODE_MAX; i++)
        assert_int_equal(record.services[i].port, i == 0 ? GDOI_PORT : i);
}

static void a_permit_is_bounded(UNUSED void **state)
{
    static const uint8_t permit[FENCE_NOTICE_MAX + 1];
    const struct wrap_key key = {.version = 1, .key.len = KEYWRAP_KEY_LEN};
    struct fence_record record = {.notice_len = 1};
    assert_err(fence_permit_seal(&record, &key, &rng_system, BYTES_OF(permit)), E_LIMIT);
    assert_ok(fence_permit_seal(&record, &key, &rng_system, (struct bytes){permit, FENCE_NOTICE_MAX}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_notice_signed_with_a_registered_certificate_is_authentic),
        cmocka_unit_test(only_a_rejection_has_details_and_they_are_optional),
        cmocka_unit_test(each_known_address_and_name_is_a_target),
        cmocka_unit_test(services_are_distinct_and_bounded),
        cmocka_unit_test(a_permit_is_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

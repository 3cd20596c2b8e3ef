/* policy_generator.h - seeded random edits that reach every kind of policy item. Values come from small sets,
 * so that independent edits often collide. policy_released_test.c records digests of the results, so the
 * order of the random draws must not change. */
#ifndef TESTS_UNIT_CLUSTER_POLICY_POLICY_GENERATOR_H
#define TESTS_UNIT_CLUSTER_POLICY_POLICY_GENERATOR_H

#include "cluster/policy/policy_make.h"
#include "storage/group_setting.h"
#include "tests/lib/pki.h"
#include "tests/unit/cluster/apply/ks_fixture.h"
#include "tests/unit/storage/random_record.h"

enum { GROUPS = 3, PSKS = 6, ANCHORS = 2, CERTIFICATES = 3, LIST_MAX = 6 };

/* The two values between which each setting alternates. */
static const struct {
    const char *name;
    uint64_t values[2];
} generated_settings[] = {
    {"tek.lifetime_s", {3600, 7200}},
    {"tek.runway", {0, 2}},
    {"kek.hash", {HASH_SHA256, HASH_SHA512}},
    {"rekey.activation_s", {5, 9}},
    {"rekey.deactivation_s", {10, 6}},
    {"rekey.max_rate_kbps", {0, 5000}},
    {"dialect.bare_signature", {0, 1}},
    {"dialect.lifetime_basic", {0, 1}},
    {"router_certificates", {0, 1}},
    {"branches_only", {0, 1}},
    {"require_ppk", {0, 1}},
    {"protocol", {GROUP_PROTOCOL_GDOI, GROUP_PROTOCOL_GIKEV2}},
};
static const char *const generated_prefixes[PSKS] = {"10.2.0.0/16", "10.2.1.0/24",   "10.2.1.7/32",
                                                     "10.3.0.0/16", "2001:db8::/32", "2001:db8::1/128"};
static const char *const generated_names[] = {"a.example.net", "*.example.net", "dn:OU=Branches"};

/* A sketch is a policy in which small numbers stand for the values. */
struct list_sketch {
    uint8_t count, entries[LIST_MAX];
};

struct group_sketch {
    bool is_absent;
    uint8_t name, multicast; /* multicast 0: unicast */
    bool settings[ARRAY_LEN(generated_settings)];
    struct list_sketch acl, members;
};

struct sketch {
    struct group_sketch groups[GROUPS];
    uint8_t first_group, signing;
    uint8_t secrets[PSKS], names[PSKS];           /* secret 0: absent */
    uint8_t certificates[ANCHORS], crls[ANCHORS]; /* 0: absent */
};

struct generator {
    struct draw draw;
    struct pki_cert certificates[CERTIFICATES]; /* a CA, its renewal and another CA */
};

/* Ed25519 signatures are deterministic, so the certificates are the same in every run. */
static inline void generator_init(struct generator *generator)
{
    draw_init(&generator->draw, 57);
    for (size_t i = 0; i < CERTIFICATES; i++) {
        struct pki_cert *ca = &generator->certificates[i];
        const uint8_t key[32] = {(uint8_t)(i / 2)};
        ca->key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, key, sizeof(key));
        ca->x509 = X509_new();
        assert_true(ASN1_INTEGER_set(X509_get_serialNumber(ca->x509), (long)i + 1));
        assert_non_null(ASN1_TIME_set(X509_getm_notBefore(ca->x509), 0));
        assert_non_null(ASN1_TIME_set(X509_getm_notAfter(ca->x509), 2000000000));
        assert_true(X509_set_pubkey(ca->x509, ca->key) && X509_sign(ca->x509, ca->key, NULL));
        pki_encode(ca);
        X509_free(ca->x509);
        EVP_PKEY_free(ca->key);
    }
}

/* Returns a random number below the bound. */
static inline uint8_t pick(struct generator *generator, size_t bound)
{
    return (uint8_t)draw_below(&generator->draw, (uint32_t)bound);
}

/* Inserts an entry, removes one, or swaps one with the first. Entries may repeat. */
static inline void edit_list(struct generator *generator, struct list_sketch *list)
{
    size_t action = pick(generator, 5);
    if (list->count == 0 || (action < 2 && list->count < LIST_MAX)) {
        size_t at = pick(generator, list->count + 1U);
        memmove(list->entries + at + 1, list->entries + at, list->count++ - at);
        list->entries[at] = pick(generator, PSKS + ARRAY_LEN(generated_names));
        return;
    }
    size_t at = pick(generator, list->count);
    if (action < 4) {
        memmove(list->entries + at, list->entries + at + 1, --list->count - at);
    } else {
        uint8_t first = list->entries[0];
        list->entries[0] = list->entries[at];
        list->entries[at] = first;
    }
}

static inline void edit_group(struct generator *generator, struct group_sketch *group)
{
    /* The ranges of this random number set how often each kind of edit occurs. */
    size_t action = pick(generator, 20);
    if (group->is_absent || action == 0)
        group->is_absent = !group->is_absent;
    else if (action == 1)
        group->name = pick(generator, 4);
    else if (action == 2)
        group->multicast = pick(generator, 3);
    else if (action < 5)
        memset(group->settings, 0, sizeof(group->settings)); /* This keeps most groups valid. */
    else if (action < 9)
        group->settings[pick(generator, ARRAY_LEN(generated_settings))] ^= true;
    else
        edit_list(generator, action < 14 ? &group->acl : &group->members);
}

/* Makes one to four edits. Parsing certificates is slow, so anchors are edited only if with_anchors is
 * set. */
static inline struct sketch generator_edit(struct generator *generator, struct sketch sketch,
                                           bool with_anchors)
{
    for (size_t left = 1U + pick(generator, 4); left > 0; left--) {
        /* Actions 0 to 9 edit a group, and 16 to 21 an anchor. A wider range makes an edit more frequent. */
        size_t action = pick(generator, with_anchors ? 22 : 16), at = pick(generator, PSKS);
        if (action < 10)
            edit_group(generator, &sketch.groups[at % GROUPS]);
        else if (action < 13)
            sketch.secrets[at] = pick(generator, 3);
        else if (action == 13)
            sketch.names[at] = pick(generator, 4);
        else if (action == 14)
            sketch.signing = pick(generator, 3);
        else if (action == 15)
            sketch.first_group = pick(generator, GROUPS);
        else if (action < 20)
            sketch.certificates[at % ANCHORS] = pick(generator, CERTIFICATES + 1);
        else
            sketch.crls[at % ANCHORS] = pick(generator, 3);
    }
    return sketch;
}

/* The number indexes generated_prefixes, followed by generated_names. */
static inline void build_member(size_t number, struct member_rule *out)
{
    *out = (struct member_rule){.is_prefix = number < PSKS};
    if (out->is_prefix) {
        assert_ok(prefix_parse(&out->prefix, generated_prefixes[number]));
        return;
    }
    struct bytes name = bytes_of_text(generated_names[number - PSKS]);
    out->identity.type = x509_pattern_parse(&out->dn, name) ? MEMBER_RULE_DN : ID_FQDN;
    out->identity.len = (uint8_t)name.len;
    memcpy(out->identity.data, name.data, name.len);
}

/* The last of a group's four possible names is the first of the next group's, so names can collide. */
static inline void build_group(const struct group_sketch *sketch, unsigned number, struct group_config *out)
{
    *out = test_config((char[]){(char)('a' + 3 * number + sketch->name), '\0'}, 100 + number);
    for (size_t i = 0; i < ARRAY_LEN(generated_settings); i++)
        for (size_t j = 0; j < group_setting_count; j++)
            if (strcmp(group_settings[j].name, generated_settings[i].name) == 0)
                setting_set(&group_settings[j], out, generated_settings[i].values[sketch->settings[i]]);
    if (sketch->multicast != 0)
        out->rekey_group = (struct endpoint){addr_v4(239, 1, 1, sketch->multicast), 848};
    for (size_t i = 0; i < sketch->acl.count; i++) {
        out->selectors[i] = out->selectors[0];
        out->selectors[i].protocol = 17;
        out->selectors[i].src_port = sketch->acl.entries[i] / 4;
        out->selectors[i].dst_port = sketch->acl.entries[i] % 4;
        out->selectors[i].deny = sketch->acl.entries[i] % 3 == 0;
        out->selector_count = i + 1;
    }
    for (; out->rule_count < sketch->members.count; out->rule_count++)
        build_member(sketch->members.entries[out->rule_count], &out->rules[out->rule_count]);
}

/* Builds the document. One section is absent if absent_section is below POLICY_SECTION_COUNT. */
static inline struct policy *generator_build(const struct generator *generator,
                                             const struct policy_maker *maker, const struct sketch *sketch,
                                             unsigned absent_section)
{
    static const char *const names[] = {NULL, "a.example.net", "*.example.net", "b.test a.example.net"};
    static const struct signing_kind signing[] = {{SIGN_RSA, 2048}, {SIGN_RSA, 3072}, {SIGN_ECDSA_256, 256}};
    static struct group_config groups[GROUPS];
    struct policy_psk_spec psks[PSKS];
    struct anchor_record anchors[ANCHORS];
    struct policy_spec spec = {.has_groups = absent_section != 0,
                               .has_psks = absent_section != 1,
                               .has_anchors = absent_section != 2,
                               .has_signing = absent_section != 3,
                               .groups = groups,
                               .psks = psks,
                               .anchors = anchors,
                               .signing = signing[sketch->signing]};
    for (unsigned i = 0; spec.has_groups && i < GROUPS; i++) {
        unsigned number = (sketch->first_group + i) % GROUPS;
        if (!sketch->groups[number].is_absent)
            build_group(&sketch->groups[number], number, &groups[spec.group_count++]);
    }
    for (size_t i = PSKS; spec.has_psks && i-- > 0;) {
        struct policy_psk_spec psk = {.secret = {&sketch->secrets[i], 1}, .names = names[sketch->names[i]]};
        assert_ok(prefix_parse(&psk.peer, generated_prefixes[i]));
        if (sketch->secrets[i] != 0)
            psks[spec.psk_count++] = psk;
    }
    for (size_t i = ANCHORS; spec.has_anchors && i-- > 0;)
        if (sketch->certificates[i] != 0)
            anchors[spec.anchor_count++] =
                (struct anchor_record){.name = {(char)('x' + i)},
                                       .cert = pki_der(&generator->certificates[sketch->certificates[i] - 1]),
                                       .crl = {(const uint8_t *)"crl", sketch->crls[i]}};
    struct policy *policy;
    assert_ok(policy_make(maker, &spec, &policy));
    return policy;
}

#endif

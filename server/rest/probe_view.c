#include "server/rest/probe_view.h"

#include <stdio.h>
#include <string.h>

#include "api/view/view.h"
#include "base/version.h"
#include "proto/wire/vendor_id.h"
#include "server/upstream/findings.h"
#include "storage/group_setting.h"

/* ---- The policy ---- */

static json_t *entries_of(const struct group_policy *policy)
{
    json_t *array = json_array();
    for (size_t i = 0; i < policy->selector_count; i++) {
        json_t *entry = view_selector(&policy->selectors[i]);
        json_object_set_new(entry, "action", json_string(policy->selectors[i].deny ? "deny" : "permit"));
        json_array_append_new(array, entry);
    }
    return array;
}

static json_t *kek_of(const struct group_policy *policy)
{
    const struct kek *kek = &policy->kek;
    if (!policy->has_kek)
        return json_null();
    return json_pack("{s:s, s:I, s:s, s:s, s:i, s:s}", "cipher", cipher_word(kek->cipher), "remaining_s",
                     (json_int_t)kek->lifetime_s, "signature", sign_word(kek->sig_alg), "hash",
                     hash_word(kek->sig_hash), "signature_bits", kek->sig_key_bits, "ack",
                     ack_word(kek->ack));
}

static json_t *teks_of(const struct group_policy *policy)
{
    json_t *array = json_array();
    for (size_t i = 0; i < policy->tek_count; i++) {
        char suite[SUITE_TEXT_MAX], spi[16];
        snprintf(spi, sizeof(spi), "0x%08X", (unsigned)policy->teks[i].spi);
        json_array_append_new(array, json_pack("{s:s, s:s, s:I}", "spi", spi, "transform",
                                               suite_word(&policy->teks[i].suite, suite), "remaining_s",
                                               (json_int_t)policy->teks[i].lifetime_s));
    }
    return array;
}

static bool needs_any_dialect(const struct probe_result *result)
{
    const struct gdoi_observed *observed = &result->observed;
    return observed->host_order || observed->no_kek_lifetime || result->has_weak_signing_key ||
           (observed->used.bare_signature && !result->policy.kek.is_signer_dedicated);
}

static json_t *findings_of(const struct probe_result *result, const struct group_config *local)
{
    const char *findings[UPSTREAM_FINDING_MAX];
    json_t *array = json_array();
    size_t count = result->is_registered ? upstream_findings(&result->policy, local, false, findings) : 0;
    for (size_t i = 0; i < count; i++)
        json_array_append_new(array, json_string(findings[i]));
    if (needs_any_dialect(result))
        json_array_append_new(array,
                              json_string("its rekeys need relaxed checks: set upstream.legacy = true, and "
                                          "accept_dialect = true on each gm-agent that registers there"));
    return array;
}

/* ---- The wire format ---- */

struct choice {
    const char *setting;
    size_t offset; /* in struct gdoi_dialect */
    const char *subject, *standard, *variant;
};

#define CHOICE(field, ...)                                                                                   \
    {                                                                                                        \
#field, offsetof(struct gdoi_dialect, field), __VA_ARGS__                                            \
    }
static const struct choice choices[] = {
    CHOICE(long_sak_id_length, "ID lengths in SAK", "1 octet", "2 octets"),
    CHOICE(long_sat_id_length, "ID lengths in SAT", "1 octet", "2 octets"),
    CHOICE(long_sak_reserved, "Reserved field in SAK", "4 octets", "6 octets"),
    CHOICE(zero_kek_key_length, "AES key length of the KEK", "given", "0 or absent"),
    CHOICE(zero_tek_key_length, "AES key length of TEKs", "given", "0 or absent"),
    CHOICE(lifetime_basic, "KEK lifetime", "variable attribute", "basic attribute"),
    CHOICE(der_sig_key_length, "SIG_KEY_LENGTH", "bits of the key", "bits of its DER encoding"),
    CHOICE(omit_gap, "GAP payload", "sent", "not sent"),
    CHOICE(bare_signature, "RSA signature", "with DigestInfo", "without DigestInfo"),
    CHOICE(sign_padded_length, "Signed message length", "without padding", "with padding"),
    CHOICE(kek_under_old_spi, "Key packet of a new KEK", "new SPI", "old SPI"),
};

static bool flag_of(const struct gdoi_dialect *dialect, const struct choice *choice)
{
    return ((const uint8_t *)dialect)[choice->offset] != 0;
}

/* True if SIG_KEY_LENGTH is neither of the two known readings. */
static bool has_odd_sig_length(const struct probe_result *result)
{
    return result->is_registered && result->announced_sig_bits != result->policy.kek.sig_key_bits &&
           !result->observed.used.der_sig_key_length;
}

static bool is_mixed(const struct probe_result *result, const struct choice *choice)
{
    return flag_of(&result->observed.used, choice) && flag_of(&result->observed.unused, choice);
}

static bool is_known(const struct probe_result *result, const struct choice *choice)
{
    return flag_of(&result->observed.used, choice) != flag_of(&result->observed.unused, choice) &&
           (choice->offset != offsetof(struct gdoi_dialect, der_sig_key_length) ||
            !has_odd_sig_length(result));
}

/* Each dialect setting is true, false or, if no message has shown it or messages disagree, null. */
static json_t *dialect_of(const struct probe_result *result)
{
    json_t *dialect = json_object();
    for (const struct choice *c = choices; c < choices + ARRAY_LEN(choices); c++)
        json_object_set_new(dialect, c->setting,
                            is_known(result, c) ? json_boolean(flag_of(&result->observed.used, c))
                                                : json_null());
    return dialect;
}

static void add_observation(json_t *array, const char *subject, const char *value)
{
    json_array_append_new(
        array, json_pack("{s:s, s:s}", "subject", subject, "value", value != NULL ? value : "unknown"));
}

static const char *describe(const struct probe_result *result, const struct choice *choice)
{
    if (choice->offset == offsetof(struct gdoi_dialect, lifetime_basic) && result->observed.no_kek_lifetime)
        return "absent";
    if (is_mixed(result, choice))
        return "differs between messages";
    if (!is_known(result, choice))
        return NULL;
    return flag_of(&result->observed.used, choice) ? choice->variant : choice->standard;
}

static json_t *observations_of(const struct probe_result *result)
{
    static const char *const copies[] = {[PROBE_COPIES_SAME_SEQ] = "same sequence number",
                                         [PROBE_COPIES_RAISED_SEQ] = "higher sequence number"};
    const struct group_policy *policy = &result->policy;
    json_t *array = json_array();
    for (const struct choice *c = choices; c < choices + ARRAY_LEN(choices); c++)
        add_observation(array, c->subject, describe(result, c));
    add_observation(array, "Addresses in SAT",
                    result->observed.host_order ? "host byte order"
                    : result->is_registered     ? "network byte order"
                                                : NULL);
    add_observation(array, "RFC 8263 acknowledgements",
                    !policy->has_kek                  ? NULL
                    : policy->kek.ack != KEK_ACK_NONE ? "requested"
                                                      : "not requested");
    add_observation(array, "Retransmission", copies[result->copies]);
    return array;
}

/* ---- The settings that imitate the server ---- */

static void set_choice(json_t *section, const char *key, const char *set, uint64_t value)
{
    const struct setting_choice *choice;
    for (size_t i = 0; (choice = setting_choice_at(set, i)) != NULL; i++)
        if (choice->value == value)
            json_object_set_new(section, key, json_string(choice->word));
}

static void add_section(json_t *settings, const char *name, json_t *section)
{
    if (json_object_size(section) != 0)
        json_object_set(settings, name, section);
    json_decref(section);
}

/* Algorithms that no setting selects are left out; the findings name them. */
static void add_algorithms(json_t *settings, const struct probe_result *result)
{
    const struct group_policy *policy = &result->policy;
    const struct esp_suite *suite = &policy->teks[policy->tek_count - 1].suite;
    json_t *kek = json_object(), *tek = json_object();
    if (suite->auth == AUTH_HMAC_SHA1 || policy->kek.sig_hash == HASH_SHA1)
        json_object_set_new(settings, "legacy", json_true());
    if (policy->has_kek) {
        set_choice(kek, "cipher", "cipher", policy->kek.cipher);
        if (policy->kek.sig_alg == SIGN_RSA) /* With ECDSA, the cluster's signing key decides. */
            set_choice(kek, "hash", "hash", policy->kek.sig_hash);
        set_choice(kek, "ack", "ack", policy->kek.ack);
    }
    if (result->observed.used.lifetime_basic) /* The default does not fit that attribute. */
        json_object_set_new(kek, "lifetime_s", json_integer(UINT16_MAX));
    set_choice(tek, "transform", "transform", SUITE_VALUE(suite->transform, suite->key_bits, suite->auth));
    if (tek_is_counter_mode(&policy->teks[policy->tek_count - 1]))
        json_object_set_new(tek, "sid_bits", json_integer(policy->sid_bits));
    add_section(settings, "kek", kek);
    add_section(settings, "tek", tek);
}

static json_t *settings_of(const struct probe_result *result)
{
    json_t *settings = json_object(), *dialect = json_object();
    if (result->is_registered && (result->peer_level == PEER_FOREIGN || result->has_standard_rekeys))
        json_object_set_new(settings, "profile", json_string("routers"));
    if (result->is_registered)
        add_algorithms(settings, result);
    for (const struct choice *c = choices; c < choices + ARRAY_LEN(choices); c++)
        if (flag_of(&result->observed.used, c) && !is_mixed(result, c))
            json_object_set_new(dialect, c->setting, json_true());
    add_section(settings, "dialect", dialect);
    return settings;
}

/* ---- The whole ---- */

static json_t *undecodable_of(const struct probe_result *result)
{
    char field[GDOI_PLACE_TEXT_MAX];
    const struct gdoi_notes *fault = &result->fault;
    if (fault->place.field == NULL)
        return json_null();
    return json_pack("{s:s, s:s, s:s, s:I}", "message", result->fault_message, "payload",
                     fault->place.payload == PAYLOAD_NONE ? "ISAKMP header"
                                                          : payload_name(fault->place.payload),
                     "field", gdoi_notes_field(fault, field), "offset", (json_int_t)fault->offset);
}

static json_t *wire_format_of(const struct probe_result *result)
{
    static const char *const states[] = {[PROBE_REGISTERING] = "registering",
                                         [PROBE_WAITING] = "waiting",
                                         [PROBE_DONE] = "done",
                                         [PROBE_FAILED] = "failed"};
    return json_pack("{s:s, s:o, s:o, s:I, s:I, s:o, s:o}", "state", states[result->state], "why",
                     result->why[0] != '\0' ? view_text(result->why) : json_null(), "undecodable",
                     undecodable_of(result), "rekeys", (json_int_t)result->rekeys, "kek_changes",
                     (json_int_t)result->kek_changes, "dialect", dialect_of(result), "observations",
                     observations_of(result));
}

json_t *probe_view(const struct probe_result *result, const struct group_config *local)
{
    const struct group_policy *policy = &result->policy;
    json_t *view = json_pack(
        "{s:s, s:o, s:o, s:o, s:o, s:o, s:i, s:i, s:o, s:I, s:o}", "group", local->name, "server",
        view_endpoint(&result->request.server), "identity", view_identity(&result->request.identity), "kek",
        kek_of(policy), "teks", teks_of(policy), "entries", entries_of(policy), "activation_s",
        policy->activation_s, "deactivation_s", policy->deactivation_s, "findings",
        findings_of(result, local), "id", (json_int_t)result->id, "settings", settings_of(result));
    if (json_object_update_new(view, wire_format_of(result)) == 0)
        return view;
    json_decref(view);
    return NULL;
}

json_t *probe_view_report(const struct probe_result *result)
{
    json_t *report = wire_format_of(result), *messages = json_array();
    for (size_t i = 0; i < result->message_count; i++) {
        json_t *lines = json_array();
        for (const char *line = result->messages[i]; *line != '\0';) {
            size_t len = strcspn(line, "\n");
            json_array_append_new(lines, json_stringn(line, len));
            line += len + (line[len] == '\n');
        }
        json_array_append_new(messages, lines);
    }
    json_object_set_new(report, "version", json_string(QUORATE_VERSION));
    json_object_set_new(report, "messages", messages);
    return report;
}

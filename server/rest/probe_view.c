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

static const char *algorithm_text(const char *word, const char *announced)
{
    return strcmp(word, "none") == 0 && announced != NULL ? announced : word;
}

static json_t *kek_of(const struct group_policy *policy, const struct unsupported_list *names)
{
    const struct kek *kek = &policy->kek;
    if (!policy->has_kek)
        return json_null();
    return json_pack("{s:s, s:I, s:s, s:s, s:i, s:s}", "cipher",
                     algorithm_text(cipher_word(kek->cipher), names->kek_cipher.text), "remaining_s",
                     (json_int_t)kek->lifetime_s, "signature",
                     algorithm_text(sign_word(kek->sig_alg), names->signature.text), "hash",
                     algorithm_text(hash_word(kek->sig_hash), names->signature_hash.text), "signature_bits",
                     kek->sig_key_bits, "ack", ack_word(kek->ack));
}

static json_t *teks_of(const struct group_policy *policy, const struct unsupported_list *names)
{
    json_t *array = json_array();
    for (size_t i = 0; i < policy->tek_count; i++) {
        char suite[SUITE_TEXT_MAX], spi[16];
        snprintf(spi, sizeof(spi), "0x%08X", (unsigned)policy->teks[i].spi);
        json_array_append_new(array,
                              json_pack("{s:s, s:s, s:I}", "spi", spi, "transform",
                                        algorithm_text(suite_word(&policy->teks[i].suite, suite),
                                                       unsupported_find_tek(names, policy->teks[i].spi)),
                                        "remaining_s", (json_int_t)policy->teks[i].lifetime_s));
    }
    return array;
}

static bool needs_any_dialect(const struct probe_result *result)
{
    const struct gdoi_observed *observed = &result->observed;
    return observed->host_order || observed->no_kek_lifetime || result->has_weak_signing_key ||
           (observed->used.bare_signature && !result->policy.kek.is_signer_dedicated);
}

/* ---- What members do not support ---- */

static const char *payload_text(uint8_t type)
{
    if (type == PAYLOAD_NONE)
        return "ISAKMP header";
    return strcmp(payload_name(type), "?") == 0 ? "unknown" : payload_name(type);
}

static json_t *place_of(const char *message, const struct wire_place *place, size_t offset)
{
    char field[GDOI_PLACE_TEXT_MAX];
    return json_pack("{s:s, s:s, s:s, s:I}", "message", message, "payload", payload_text(place->payload),
                     "field", gdoi_notes_field(&(struct gdoi_notes){.place = *place}, field), "offset",
                     (json_int_t)offset);
}

static json_t *unsupported_of(const struct unsupported_list *list)
{
    json_t *array = json_array();
    for (const struct unsupported_item *item = list->items; item < list->items + list->count; item++) {
        json_t *object = place_of(item->message, &item->place, item->offset);
        json_object_set_new(object, "reason", json_string(item->reason));
        json_object_set_new(object, "refused", json_boolean(!item->is_ignored));
        json_array_append_new(array, object);
    }
    return array;
}

/* Returns true if it has added any. */
static bool add_items(json_t *findings, const struct unsupported_list *list, bool is_ignored)
{
    size_t before = json_array_size(findings);
    for (const struct unsupported_item *item = list->items; item < list->items + list->count; item++) {
        char field[GDOI_PLACE_TEXT_MAX];
        if (item->is_ignored == is_ignored)
            json_array_append_new(
                findings,
                json_sprintf("%s, %s payload, %s, offset %zu: %s%s", item->message,
                             payload_text(item->place.payload),
                             gdoi_notes_field(&(struct gdoi_notes){.place = item->place}, field),
                             item->offset, item->reason, is_ignored ? "; gm-agent ignores it" : ""));
    }
    return json_array_size(findings) != before;
}

static void add_unsupported(json_t *findings, const struct probe_result *result)
{
    bool is_refused = add_items(findings, &result->unsupported, false);
    if (result->unsupported.count == UNSUPPORTED_MAX)
        json_array_append_new(findings, json_string("further unsupported fields may not be listed"));
    if (is_refused)
        json_array_append_new(findings,
                              json_string("gm-agent and a following cluster refuse a message with any of the "
                                          "fields above; no setting overrides that"));
    else if (result->has_unusable_kek)
        json_array_append_new(
            findings, json_string("its signing key cannot be used: gm-agent refuses the policy, and a "
                                  "following cluster cannot read its rekeys"));
    add_items(findings, &result->unsupported, true);
}

static json_t *findings_of(const struct probe_result *result, const struct group_config *local)
{
    const char *findings[UPSTREAM_FINDING_MAX];
    json_t *array = json_array();
    size_t count = result->has_policy ? upstream_findings(&result->policy, local, false, findings) : 0;
    add_unsupported(array, result);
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

#define CHOICE(field, ...) {#field, offsetof(struct gdoi_dialect, field), __VA_ARGS__}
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
    add_observation(array, "Phase 1 DOI",
                    result->phase1_doi == DOI_IPSEC  ? "1 (2 was refused)"
                    : result->phase1_doi == DOI_GDOI ? "2"
                                                     : NULL);
    for (const struct choice *c = choices; c < choices + ARRAY_LEN(choices); c++)
        add_observation(array, c->subject, describe(result, c));
    add_observation(array, "Addresses in SAT",
                    result->observed.host_order ? "host byte order"
                    : result->has_policy        ? "network byte order"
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

/* No known member needs a key length of 0, and it breaks the reference implementation's member. */
static bool is_recommended(const struct choice *choice)
{
    return choice->offset != offsetof(struct gdoi_dialect, zero_kek_key_length) &&
           choice->offset != offsetof(struct gdoi_dialect, zero_tek_key_length);
}

static json_t *settings_of(const struct probe_result *result)
{
    json_t *settings = json_object(), *dialect = json_object();
    if (result->is_registered && (result->peer_level == PEER_FOREIGN || result->has_standard_rekeys))
        json_object_set_new(settings, "profile", json_string("routers"));
    if (result->is_registered && result->policy.tek_count != 0)
        add_algorithms(settings, result);
    for (const struct choice *c = choices; c < choices + ARRAY_LEN(choices); c++)
        if (flag_of(&result->observed.used, c) && !is_mixed(result, c) && is_recommended(c))
            json_object_set_new(dialect, c->setting, json_true());
    add_section(settings, "dialect", dialect);
    return settings;
}

/* ---- The whole ---- */

static json_t *undecodable_of(const struct probe_result *result)
{
    const struct gdoi_notes *fault = &result->fault;
    return fault->place.field != NULL ? place_of(result->fault_message, &fault->place, fault->offset)
                                      : json_null();
}

static json_t *wire_format_of(const struct probe_result *result)
{
    static const char *const states[] = {[PROBE_REGISTERING] = "registering",
                                         [PROBE_WAITING] = "waiting",
                                         [PROBE_DONE] = "done",
                                         [PROBE_FAILED] = "failed"};
    return json_pack("{s:s, s:o, s:o, s:o, s:I, s:I, s:o, s:o}", "state", states[result->state], "why",
                     result->why[0] != '\0' ? view_text(result->why) : json_null(), "undecodable",
                     undecodable_of(result), "unsupported", unsupported_of(&result->unsupported), "rekeys",
                     (json_int_t)result->rekeys, "kek_changes", (json_int_t)result->kek_changes, "dialect",
                     dialect_of(result), "observations", observations_of(result));
}

json_t *probe_view(const struct probe_result *result, const struct group_config *local)
{
    const struct group_policy *policy = &result->policy;
    json_t *view =
        json_pack("{s:s, s:o, s:o, s:o, s:o, s:o, s:i, s:i, s:o, s:I, s:o}", "group", local->name, "server",
                  view_endpoint(&result->request.server), "identity",
                  view_identity(&result->request.identity), "kek", kek_of(policy, &result->unsupported),
                  "teks", teks_of(policy, &result->unsupported), "entries", entries_of(policy),
                  "activation_s", policy->activation_s, "deactivation_s", policy->deactivation_s, "findings",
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

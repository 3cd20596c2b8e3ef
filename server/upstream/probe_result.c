#include "server/upstream/probe_result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/wire/dump.h"

void probe_result_free(struct probe_result *result)
{
    for (size_t i = 0; result != NULL && i < result->message_count; i++)
        free(result->messages[i]);
    free(result);
}

static bool has_message(const struct probe_result *result, const char *text)
{
    for (size_t i = 0; i < result->message_count; i++)
        if (strcmp(result->messages[i], text) == 0)
            return true;
    return false;
}

void probe_result_add_message(struct probe_result *result, struct bytes message)
{
    char *room = malloc(PROBE_DUMP_MAX);
    if (room == NULL)
        return;
    isakmp_dump_structure(room, PROBE_DUMP_MAX, message);
    char *text = has_message(result, room) ? NULL : strdup(room);
    free(room);
    if (text == NULL)
        return;
    if (result->message_count == PROBE_MESSAGE_MAX)
        free(result->messages[--result->message_count]);
    result->messages[result->message_count++] = text;
}

static void take_policy(struct probe_result *result, const struct group_policy *policy)
{
    struct kek *kek = &result->policy.kek;
    struct push_member member = {0};
    result->policy = *policy;
    secret_close(&kek->iv_key);
    for (size_t i = 0; i < policy->tek_count; i++) {
        secret_close(&result->policy.teks[i].key);
        secret_close(&result->policy.teks[i].integrity);
    }
    result->announced_sig_bits = kek->sig_key_bits;
    if (policy->has_kek && push_member_open(&member, &policy->kek, 0, true) == E_OK)
        kek->sig_key_bits = member.kek.sig_key_bits;
    result->has_unusable_kek =
        result->is_registered && policy->has_kek && (member.verify == NULL || kek->sig_hash == HASH_NONE);
    push_member_close(&member);
    result->has_weak_signing_key = policy->has_kek && push_member_weakness(&policy->kek) != NULL;
}

void probe_result_add_registration(struct probe_result *result, const struct registration *reg)
{
    result->observed = reg->pull.notes.observed;
    result->peer_level = isakmp_sa_peer_level(&reg->sa);
    result->is_registered = reg->state == REGISTRATION_DONE;
    result->state = result->is_registered ? PROBE_DONE : PROBE_FAILED;
    result->has_policy = result->is_registered || reg->pull.state == PULL_M_AWAIT_4;
    if (reg->sa.established)
        result->phase1_doi = reg->offers_ipsec_doi ? DOI_IPSEC : DOI_GDOI;
    if (result->has_policy)
        take_policy(result, &reg->pull.policy);
    if (result->is_registered)
        return;
    char place[GDOI_PLACE_TEXT_MAX];
    const struct gdoi_notes *notes = &reg->pull.notes;
    result->fault = *notes;
    result->fault_message = pull_member_awaited(&reg->pull);
    if (notes->reason[0] != '\0' &&
        notes->place.field != NULL) /* Otherwise the text has the place already. */
        snprintf(result->why, sizeof(result->why), "%s (%s)", reg->why, gdoi_notes_place(notes, place));
    else
        snprintf(result->why, sizeof(result->why), "%s", reg->why);
}

void probe_result_add_rekey(struct probe_result *result, const struct push_received *rekey, bool changes_kek)
{
    gdoi_observed_add(&result->observed, &rekey->notes.observed);
    result->has_standard_rekeys |= rekey->policy.standard_form;
    result->rekeys++;
    result->kek_changes += changes_kek;
}

void probe_result_add_bad_rekey(struct probe_result *result, const struct gdoi_notes *notes, err_t err)
{
    char place[GDOI_PLACE_TEXT_MAX];
    gdoi_observed_add(&result->observed, &notes->observed);
    result->fault = *notes;
    result->fault_message = "GROUPKEY-PUSH";
    snprintf(result->why, sizeof(result->why), "a rekey cannot be used: %s: %s",
             notes->place.field != NULL ? gdoi_notes_place(notes, place) : "ISAKMP header",
             notes->reason[0] != '\0' ? notes->reason : err_text(err));
}

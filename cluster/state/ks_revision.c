/* ks_revision.c - the revisions of the policy: given, counted, and forgotten when they are old and many. The state keeps their heads;
 * the words, and what was replaced, are in their rows. */
#include "cluster/state/ks_revision.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_write.h"

static const uint64_t mark_seed[2] = {0x7265766973696f6e, 0x206f6620706f6c69};

const struct ks_revision *ks_revision_of_act(const struct ks_state *state,
                                             const uint8_t act_id[POLICY_ACT_ID_LEN])
{
    static const uint8_t none[POLICY_ACT_ID_LEN];
    const struct ks_policy *policy = &state->policy;
    if (memcmp(act_id, none, sizeof(none)) == 0)
        return NULL; /* that of revisions without an act */
    for (size_t i = policy->revision_count; i-- > 0;)
        if (memcmp(policy->revisions[i].act_id, act_id, POLICY_ACT_ID_LEN) == 0)
            return &policy->revisions[i];
    return NULL;
}

uint64_t ks_revision_now(const struct ks_state *state)
{
    if (state->level < REVISIONS_LEVEL)
        return 0;
    return state->policy.revision_count == 0 ? state->policy.last + 1 : state->policy.last;
}

static bool is_policy(const struct ks_state *state, const struct command *command)
{
    switch (command->type) {
    case CMD_GROUP_SET:
    case CMD_GROUP_DELETE:
    case CMD_PSK_SET:
    case CMD_ANCHOR_SET:
    case CMD_ANCHOR_DELETE:
        return true;
    case CMD_PSK_DELETE: { /* of a key that came with a token, it is none */
        struct row_key key = psk_row_key(&command->u.psk_delete.peer);
        const struct ks_psk *psk = map_find(&state->psks, row_key_bytes(&key));
        return psk == NULL || !psk->record.enrolment.is_set;
    }
    default:
        return false;
    }
}

bool ks_revision_refuses(const struct ks_state *state, const struct command *command)
{
    return command->type == CMD_SIGNING_KIND ||
           (state->policy.revision_count > 0 && is_policy(state, command));
}

void ks_revision_outdate(struct ks_apply *a, const struct command *command)
{
    struct ks_policy *policy = &a->state->policy;
    if (a->state->level < REVISIONS_LEVEL || policy->revision_count > 0 || a->result->err != E_OK ||
        !is_policy(a->state, command))
        return;
    policy->last++;
    ks_put_revision_head(a);
}

struct signing_kind ks_signing_kind(const struct ks_state *state)
{
    const struct signing_record *key = &state->signing;
    if (state->policy.signing.alg != SIGN_NONE)
        return state->policy.signing;
    return (struct signing_kind){key->alg, key->alg == SIGN_RSA ? key->bits : 0};
}

/* Within an act only: ks_revision_refuses. Its row is written with the revision's number. */
err_t ks_apply_signing_kind(struct ks_apply *a, const struct cmd_signing_kind *c)
{
    a->result->changed = !signing_kind_equal(&a->state->policy.signing, &c->kind);
    a->state->policy.signing = c->kind;
    return E_OK;
}

void ks_revision_head_encode(struct writer *w, const struct ks_policy *policy)
{
    write_u64(w, policy->last);
    write_u32(w, policy->seq_floor);
    signing_kind_encode(w, &policy->signing);
}

void ks_put_revision_head(const struct ks_apply *a)
{
    uint8_t buf[15];
    struct writer w = writer_over(buf, sizeof(buf));
    struct row_key key = revision_row_key(0);
    ks_revision_head_encode(&w, &a->state->policy);
    ks_put_row(a, TABLE_REVISION, row_key_bytes(&key), &w);
}

static struct ks_revision head_of(const struct revision_record *record, struct bytes row)
{
    struct ks_revision head = {.number = record->number,
                               .time_ms = record->time_ms,
                               .hits = record->hits,
                               .octets = (uint32_t)row.len,
                               .mark = map_hash(mark_seed, row)};
    memcpy(head.act_id, record->act_id, POLICY_ACT_ID_LEN);
    return head;
}

static err_t append(struct ks_policy *policy, const struct ks_revision *head)
{
    if (policy->revisions == NULL)
        policy->revisions = calloc(REVISION_MAX + 1, sizeof(*policy->revisions));
    if (policy->revisions == NULL)
        return E_NO_MEMORY;
    policy->revisions[policy->revision_count++] = *head;
    policy->revision_octets += head->octets;
    return E_OK;
}

static bool is_over(const struct ks_policy *policy, uint64_t now_ms)
{
    if (policy->revision_count <= 1)
        return false;
    bool old = policy->revisions[0].time_ms + REVISION_DAY_MS <= now_ms;
    return policy->revision_count > REVISION_MAX || policy->revision_octets > REVISION_OCTETS ||
           (policy->revision_count > REVISION_KEPT && old);
}

static void forget(struct ks_apply *a)
{
    struct ks_policy *policy = &a->state->policy;
    while (is_over(policy, ks_calendar_ms(a->state, a->now_ms))) {
        struct row_key key = revision_row_key(policy->revisions[0].number);
        ks_drop(a, TABLE_REVISION, &key);
        policy->revision_octets -= policy->revisions[0].octets;
        policy->revision_count--;
        memmove(&policy->revisions[0], &policy->revisions[1],
                policy->revision_count * sizeof(policy->revisions[0]));
    }
}

err_t ks_revision_add(struct ks_apply *a, struct revision_record *record)
{
    struct ks_policy *policy = &a->state->policy;
    size_t cap = sizeof(*record) + record->words.len + record->undo.len + 64;
    uint8_t *row = malloc(cap);
    if (row == NULL)
        return E_NO_MEMORY;
    record->number = policy->last + 1;
    record->time_ms = ks_calendar_ms(a->state, a->now_ms);
    struct writer w = writer_over(row, cap);
    revision_record_encode(&w, record);
    struct ks_revision head = head_of(record, writer_bytes(&w));
    err_t err = writer_end(&w) == E_OK ? append(policy, &head) : E_CORRUPT;
    if (err == E_OK) {
        struct row_key key = revision_row_key(record->number);
        policy->last = record->number;
        ks_put_row(a, TABLE_REVISION, row_key_bytes(&key), &w);
        ks_put_revision_head(a);
        forget(a);
    }
    free(row);
    return err;
}

void ks_history_forget(struct ks_state *state)
{
    struct ks_policy *policy = &state->policy;
    while (policy->parts != NULL) {
        struct ks_part *part = policy->parts;
        policy->parts = part->next;
        free(part);
    }
    policy->part_octets = 0;
    for (size_t i = 0; i < policy->file_count; i++)
        free(policy->files[i]);
    policy->file_count = 0;
    free(policy->revisions);
    policy->revisions = NULL;
    policy->revision_count = 0;
    policy->revision_octets = 0;
}

void ks_policy_close(struct ks_state *state)
{
    ks_history_forget(state);
    for (size_t i = 0; i < state->policy.resting_count; i++)
        ks_group_free(state->policy.resting[i]);
    state->policy = (struct ks_policy){0};
}

/* ---- from the rows ---- */

static err_t load_head(struct ks_policy *policy, struct bytes value)
{
    struct reader r = reader_over(value);
    policy->last = read_u64(&r);
    policy->seq_floor = read_u32(&r);
    signing_kind_decode(&r, &policy->signing);
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}

/* The head's row comes first. */
err_t ks_load_revision(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct ks_policy *policy = &state->policy;
    struct revision_record record;
    struct row_key head_key = revision_row_key(0);
    if (bytes_equal(key, row_key_bytes(&head_key)))
        return load_head(policy, value);
    if (revision_record_decode(&record, value) != E_OK || policy->revision_count == REVISION_MAX)
        return E_CORRUPT;
    struct row_key wanted = revision_row_key(record.number);
    if (!bytes_equal(key, row_key_bytes(&wanted)) || record.number > policy->last)
        return E_CORRUPT;
    struct ks_revision head = head_of(&record, value);
    return append(policy, &head);
}

static void effect_as_command(const struct ks_state *state, const struct ks_effect *effect,
                              struct command *command, struct apply_result *result)
{
    *command = (struct command){.type = effect->type, .time_ms = state->cluster.time_ms};
    *result =
        (struct apply_result){.group_id = effect->group_id, .created = effect->created, .changed = true};
    if (effect->type == CMD_GROUP_SET) {
        result->group = ks_state_group(state, effect->group_id);
        command->u.group_set.config = &result->group->record.config;
    } else if (effect->type == CMD_GROUP_DELETE) {
        memcpy(command->u.group_delete.name, effect->name, sizeof(command->u.group_delete.name));
    } else if (effect->type == CMD_ANCHOR_SET) {
        command->u.anchor_set.anchor = *ks_state_anchor(state, effect->name);
    } else {
        memcpy(command->u.anchor_delete.name, effect->name, sizeof(command->u.anchor_delete.name));
    }
}

void ks_state_report_effects(struct ks_state *state, ks_applied_fn applied, void *context)
{
    for (size_t i = 0; i < state->policy.effect_count && applied != NULL; i++) {
        struct command command;
        struct apply_result result;
        effect_as_command(state, &state->policy.effects[i], &command, &result);
        applied(context, &command, &result);
    }
    state->policy.effect_count = 0;
}

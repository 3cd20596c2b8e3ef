#include "cluster/state/ks_revision.h"

#include <stdlib.h>
#include <string.h>

/* Before the first change, this is the number under which that change will record the existing policy. */
uint64_t ks_revision_now(const struct ks_state *state)
{
    if (state->level < REVISIONS_LEVEL)
        return 0;
    return state->policy.revision_count == 0 ? state->policy.last + 1 : state->policy.last;
}

bool ks_revision_is_current(const struct ks_state *state, uint64_t number)
{
    const struct ks_revision *revisions = state->policy.revisions;
    uint64_t now = ks_revision_now(state), last_edit = now;
    for (size_t i = state->policy.revision_count; i > 1 && !revisions[i - 1].has_undo; i--)
        last_edit = revisions[i - 2].number;
    return number >= last_edit && number <= now;
}

const struct ks_revision *ks_revision_of_change(const struct ks_state *state,
                                                const uint8_t change_id[POLICY_CHANGE_ID_LEN])
{
    static const uint8_t none[POLICY_CHANGE_ID_LEN];
    const struct ks_policy *policy = &state->policy;
    if (memcmp(change_id, none, sizeof(none)) == 0)
        return NULL; /* The revision that records the initial policy has no change ID. */
    for (size_t i = policy->revision_count; i-- > 0;)
        if (memcmp(policy->revisions[i].change_id, change_id, POLICY_CHANGE_ID_LEN) == 0)
            return &policy->revisions[i];
    return NULL;
}

void ks_revision_head_encode(struct writer *w, const struct ks_policy *policy)
{
    write_u64(w, policy->last);
    write_u32(w, policy->seq_floor);
    signing_kind_encode(w, &policy->signing);
    if (policy->expired_withdrawal != 0)
        write_u64(w, policy->expired_withdrawal);
}

void ks_revision_write_head(const struct ks_apply *a)
{
    uint8_t buf[23]; /* the longest encoded head */
    struct writer w = writer_over(buf, sizeof(buf));
    ks_revision_head_encode(&w, &a->state->policy);
    ks_write_row(a, TABLE_REVISION, revision_row_key(0), &w);
}

static err_t append(struct ks_policy *policy, const struct revision_record *record, struct bytes row)
{
    static const uint64_t checksum_seed[2] = {0x7265766973696f6e, 0x206f6620706f6c69};
    if (policy->revisions == NULL)
        policy->revisions = calloc(REVISION_MAX + 1, sizeof(*policy->revisions));
    if (policy->revisions == NULL)
        return E_NO_MEMORY;
    struct ks_revision *revision = &policy->revisions[policy->revision_count++];
    *revision = (struct ks_revision){.number = record->number,
                                     .time_ms = record->time_ms,
                                     .evictions = record->evictions,
                                     .row_len = (uint32_t)row.len,
                                     .has_undo = record->undo.len > 0,
                                     .checksum = map_hash(checksum_seed, row)};
    revision->withdraws =
        revision->has_undo && !record->keeps_access && revision_origin_is_api(record->origin);
    memcpy(revision->change_id, record->change_id, POLICY_CHANGE_ID_LEN);
    policy->revision_bytes += revision->row_len;
    return E_OK;
}

static bool oldest_has_expired(const struct ks_state *state, uint64_t now_ms)
{
    const struct ks_policy *policy = &state->policy;
    if (policy->revision_count <= 1)
        return false;
    size_t newer = 0;
    for (size_t i = 1; i < policy->revision_count; i++)
        newer += policy->revisions[i].has_undo || state->level < CRL_HISTORY_LEVEL;
    bool is_old = policy->revisions[0].time_ms + REVISION_DAY_MS <= now_ms;
    return policy->revision_count > REVISION_MAX || policy->revision_bytes > REVISION_BYTES_MAX ||
           (newer >= REVISION_KEPT && is_old);
}

void ks_revision_note_expiry(struct ks_state *state, size_t count)
{
    for (size_t i = 0; i < count && state->level >= WITHDRAWAL_LEVEL; i++)
        if (state->policy.revisions[i].withdraws)
            state->policy.expired_withdrawal = state->policy.revisions[i].number;
}

static void expire_revisions(struct ks_apply *a)
{
    struct ks_policy *policy = &a->state->policy;
    while (oldest_has_expired(a->state, ks_state_calendar_ms(a->state, a->now_ms))) {
        ks_revision_note_expiry(a->state, 1);
        ks_write_delete(a, TABLE_REVISION, revision_row_key(policy->revisions[0].number));
        policy->revision_bytes -= policy->revisions[0].row_len;
        KS_ARRAY_REMOVE(policy->revisions, policy->revision_count, 0);
    }
}

err_t ks_revision_add(struct ks_apply *a, struct revision_record *record)
{
    struct ks_policy *policy = &a->state->policy;
    size_t cap = sizeof(*record) + record->summary.len + record->undo.len + 64;
    uint8_t *row = malloc(cap);
    if (row == NULL)
        return E_NO_MEMORY;
    record->number = policy->last + 1;
    record->time_ms = ks_state_calendar_ms(a->state, a->now_ms);
    struct writer w = writer_over(row, cap);
    revision_record_encode(&w, record);
    err_t err = writer_end(&w) == E_OK ? append(policy, record, writer_bytes(&w)) : E_CORRUPT;
    if (err == E_OK) {
        policy->last = record->number;
        ks_write_row(a, TABLE_REVISION, revision_row_key(record->number), &w);
        expire_revisions(a);
        ks_revision_write_head(a);
    }
    free(row);
    return err;
}

static err_t load_head(struct ks_policy *policy, struct bytes value)
{
    struct reader r = reader_over(value);
    policy->last = read_u64(&r);
    policy->seq_floor = read_u32(&r);
    signing_kind_decode(&r, &policy->signing);
    policy->expired_withdrawal = reader_left(&r) > 0 ? read_u64(&r) : 0;
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}

/* The head is row 0, so it is loaded first. */
err_t ks_revision_load(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct ks_policy *policy = &state->policy;
    struct revision_record record;
    if (row_key_equal(revision_row_key(0), key))
        return load_head(policy, value);
    if (revision_record_decode(&record, value) != E_OK || policy->revision_count == REVISION_MAX ||
        !row_key_equal(revision_row_key(record.number), key) || record.number > policy->last)
        return E_CORRUPT;
    return append(policy, &record, value);
}

/* ---- Policy files ---- */

const struct policy_file *ks_revision_file_of(const struct ks_state *state,
                                              const uint8_t node_id[NODE_ID_LEN])
{
    for (size_t i = 0; i < state->policy.file_count; i++)
        if (memcmp(state->policy.files[i]->node_id, node_id, NODE_ID_LEN) == 0)
            return state->policy.files[i];
    return NULL;
}

err_t ks_revision_put_file(const struct ks_apply *a, const struct policy_file *file)
{
    struct ks_policy *policy = &a->state->policy;
    bool is_new = ks_revision_file_of(a->state, file->node_id) == NULL;
    if (is_new && policy->file_count == KS_NODE_MAX)
        return E_FULL;
    struct policy_file *copy = malloc(sizeof(*copy) + file->fingerprints.len);
    if (copy == NULL)
        return E_NO_MEMORY;
    *copy = *file;
    copy->fingerprints.data = (const uint8_t *)(copy + 1);
    if (file->fingerprints.len > 0)
        memcpy(copy + 1, file->fingerprints.data, file->fingerprints.len);
    size_t at = 0;
    while (at < policy->file_count && memcmp(policy->files[at]->node_id, file->node_id, NODE_ID_LEN) < 0)
        at++;
    if (is_new)
        KS_ARRAY_INSERT(policy->files, policy->file_count, at, NULL);
    free(policy->files[at]);
    policy->files[at] = copy;
    ks_write_file(a, copy);
    return E_OK;
}

static void drop_files_of_removed_servers(struct ks_apply *a)
{
    struct ks_policy *policy = &a->state->policy;
    for (size_t i = policy->file_count; i-- > 0;) {
        if (ks_state_node(a->state, policy->files[i]->node_id) != NULL)
            continue;
        ks_write_delete(a, TABLE_FILE, node_row_key(policy->files[i]->node_id));
        free(policy->files[i]);
        KS_ARRAY_REMOVE(policy->files, policy->file_count, i);
    }
}

err_t ks_apply_policy_file(struct ks_apply *a, const struct cmd_policy_file *c)
{
    struct policy_file file = c->file;
    file.loaded_ms = a->now_ms;
    if (a->state->policy.file_count == KS_NODE_MAX)
        drop_files_of_removed_servers(a);
    return ks_revision_put_file(a, &file);
}

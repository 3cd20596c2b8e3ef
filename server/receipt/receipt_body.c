#include "server/receipt/receipt_body.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/state/ks_ledger.h"
#include "storage/record_part.h"

enum { PLAINTEXT_MAX = RECEIPT_LEN_MAX - RECEIPT_HEADER_LEN - KEYWRAP_OVERHEAD };

struct receipt_header receipt_current_header(const struct ks_state *state)
{
    const struct ledger_record *ledger = &state->ledger;
    struct receipt_header header = {.version = ledger->version};
    memcpy(header.origin, ledger->restored_ms != 0 ? ledger->origin_id : state->cluster.cluster_id,
           sizeof(header.origin));
    memcpy(header.issuer, state->cluster.cluster_id, sizeof(header.issuer));
    return header;
}

/* Long names next to a long ACL may not all fit. The oldest withdrawals then count as forgotten. */
static void write_withdrawals(struct writer *w, const struct ledger_record *ledger)
{
    const struct writer start = *w;
    uint64_t forgotten_version = ledger->forgotten_version;
    for (size_t first = 0; first <= ledger->withdrawal_count; first++) {
        *w = start;
        if (first > 0)
            forgotten_version = MAX(forgotten_version, ledger->withdrawals[first - 1].version);
        write_u64(w, forgotten_version);
        for (size_t i = first; i < ledger->withdrawal_count; i++)
            withdrawal_encode(w, &ledger->withdrawals[i]);
        if (w->err == E_OK)
            return;
    }
}

err_t receipt_body_seal(struct receipt *out, struct core *core, const struct ks_group *group,
                        const struct identity *member)
{
    const struct ks_state *state = core_state(core);
    const struct group_config *config = &group->record.config;
    const struct receipt_header header = receipt_current_header(state);
    const struct ledger_group known = ledger_group_of(&state->ledger, group->record.id);
    uint8_t plaintext[PLAINTEXT_MAX];
    struct writer head = writer_over(out->data, RECEIPT_HEADER_LEN);
    struct writer w = writer_over(plaintext, sizeof(plaintext));
    struct wrap_key key = {};
    size_t len = 0;
    receipt_header_encode(&head, &header);
    identity_encode(&w, member);
    identity_encode(&w, &config->identity);
    write_u32(&w, group->record.id);
    write_u8(&w, (uint8_t)config->mode);
    selector_list_write(&w, config->selectors, config->selector_count);
    write_u64(&w, known.mode_version);
    write_u64(&w, known.acl_version);
    write_withdrawals(&w, &state->ledger);
    err_t err = writer_end(&w);
    if (err == E_OK)
        err = ks_ledger_key(&state->ledger, core_wrap_key(core), &key.key);
    if (err == E_OK)
        err = keywrap_seal_bytes(&key, core->rng, writer_bytes(&head), writer_bytes(&w),
                                 out->data + RECEIPT_HEADER_LEN, &len);
    secret_close(&key.key);
    out->len = RECEIPT_HEADER_LEN + len;
    return err;
}

/* A group that the backup lacks gets another ID when the operator creates it again. Its withdrawals are left out
 * until then, so that they do not count as merged. */
static void read_withdrawals(struct writer *w, struct reader *r, const struct ks_state *state,
                             const struct identity *own_group, uint32_t own_id)
{
    for (struct withdrawal entry; withdrawal_next(r, &entry);) {
        if (entry.group_id != BAR_ALL_GROUPS) {
            const struct ks_group *group = entry.group_id == own_id
                                               ? ks_state_group_by_identity(state, own_group)
                                               : ks_state_group(state, entry.group_id);
            if (group == NULL)
                continue;
            entry.group_id = group->record.id;
        }
        withdrawal_encode(w, &entry);
    }
}

err_t receipt_body_open(struct receipt_body *out, struct core *core, struct bytes receipt)
{
    uint8_t plaintext[RECEIPT_LEN_MAX];
    struct receipt_header header;
    struct wrap_key key = {};
    size_t len = 0;
    if (!receipt_header_decode(&header, receipt))
        return E_TRUNCATED;
    err_t err = ks_ledger_key(&core_state(core)->ledger, core_wrap_key(core), &key.key);
    if (err == E_OK)
        err = keywrap_open_bytes(&key, bytes_slice(receipt, 0, RECEIPT_HEADER_LEN),
                                 bytes_slice(receipt, RECEIPT_HEADER_LEN, receipt.len - RECEIPT_HEADER_LEN),
                                 plaintext, &len);
    secret_close(&key.key);
    if (err != E_OK)
        return err;
    struct reader r = reader_over((struct bytes){plaintext, len});
    out->version = header.version;
    identity_decode(&r, &out->member);
    identity_decode(&r, &out->group);
    const uint32_t group_id = read_u32(&r);
    out->mode = read_u8(&r);
    out->acl_count = selector_list_read(&r, out->acl, POLICY_SELECTOR_MAX);
    out->mode_version = read_u64(&r);
    out->acl_version = read_u64(&r);
    out->forgotten_version = read_u64(&r);
    struct writer w = writer_over(out->withdrawal_buffer, sizeof(out->withdrawal_buffer));
    read_withdrawals(&w, &r, core_state(core), &out->group, group_id);
    out->withdrawals = writer_bytes(&w);
    return reader_end(&r);
}

#include "storage/record_ledger.h"

#include "storage/record_fields.h"

static void codec_withdrawal(struct codec *c, struct withdrawal *entry)
{
    codec_enum(c, &entry->kind, WITHDRAWN_REPLACED);
    codec_u64(c, &entry->version);
    if (codec_present(c, entry->group_id != BAR_ALL_GROUPS))
        codec_u32(c, &entry->group_id);
    if (codec_present(c, entry->mark != 0))
        codec_u64(c, &entry->mark);
    codec_optional_prefix(c, &entry->peer);
    if (codec_present(c, entry->identity.len != 0))
        codec_identity(c, &entry->identity);
}

void withdrawal_encode(struct writer *w, const struct withdrawal *entry)
{
    struct codec c = codec_encoder(w, CLUSTER_LEVEL);
    codec_withdrawal(&c, (struct withdrawal *)entry);
}

bool withdrawal_next(struct reader *r, struct withdrawal *out)
{
    struct codec c = codec_decoder(r);
    *out = (struct withdrawal){};
    if (r->err != E_OK || reader_left(r) == 0)
        return false;
    codec_withdrawal(&c, out);
    return r->err == E_OK;
}

static void codec_group(struct codec *c, struct ledger_group *group)
{
    codec_u32(c, &group->group_id);
    codec_u64(c, &group->mode_version);
    codec_u64(c, &group->acl_version);
    codec_u64(c, &group->merged_version);
    codec_u64(c, &group->contact_ms);
    codec_u64(c, &group->handover_ms);
    codec_u64(c, &group->left_encrypt_ms);
    codec_bool(c, &group->is_unconfirmed);
}

void ledger_record_fields(struct codec *c, struct ledger_record *r)
{
    codec_first_version(c);
    codec_u64(c, &r->version);
    codec_u64(c, &r->forgotten_version);
    codec_u64(c, &r->restored_ms);
    if (r->restored_ms != 0) {
        codec_u64(c, &r->restored_version);
        codec_u64(c, &r->merged_version);
        codec_u64(c, &r->gap_version);
        codec_u64(c, &r->crl_version);
        codec_u64(c, &r->crl_ms);
        codec_bytes(c, r->origin_id, sizeof(r->origin_id));
        codec_wrapped(c, &r->key);
    }
    for (size_t i = 0, n = codec_count(c, &r->group_count, GROUP_MAX); i < n; i++)
        codec_group(c, &r->groups[i]);
    for (size_t i = 0, n = codec_count(c, &r->withdrawal_count, LEDGER_WITHDRAWAL_MAX); i < n; i++)
        codec_withdrawal(c, &r->withdrawals[i]);
}

struct row_key ledger_row_key(void)
{
    return (struct row_key){.len = 6, .data = {'l', 'e', 'd', 'g', 'e', 'r'}};
}

struct ledger_group ledger_group_of(const struct ledger_record *ledger, uint32_t group_id)
{
    for (size_t i = 0; i < ledger->group_count; i++)
        if (ledger->groups[i].group_id == group_id)
            return ledger->groups[i];
    return (struct ledger_group){};
}

bool ledger_has_gap(const struct ledger_record *ledger)
{
    return ledger->gap_version > ledger->restored_version;
}

/* merged_version may be that of another restore of the same backup, which knew nothing of the gap. */
bool ledger_is_new_gap(const struct ledger_record *ledger, uint64_t forgotten_version)
{
    return forgotten_version > (ledger_has_gap(ledger) ? ledger->merged_version : ledger->restored_version);
}

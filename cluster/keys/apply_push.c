/* apply_push.c - the start and end of a push, the rekey history, and the counting of acknowledgements. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/command/tally_entry.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/replacement.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_absence.h"
#include "cluster/state/ks_operation.h"

static void open_history_row(const struct ks_apply *a, struct ks_group *group, const struct cmd_rekey *c)
{
    group->rekey = (struct rekey_record){.group_id = c->group_id,
                                         .seq = c->seq,
                                         .kind = c->kind,
                                         .created_ms = a->now_ms,
                                         .members = (uint32_t)group->members.count};
    memcpy(group->rekey.kek_spi, c->kek_spi, KEK_SPI_LEN);
}

static void close_history_row(const struct ks_apply *a, struct rekey_record *rekey)
{
    rekey->done_ms = a->now_ms;
    ks_write_rekey(a, rekey);
    if (rekey->seq > REKEY_HISTORY_MAX)
        ks_write_delete(a, TABLE_REKEY, rekey_row_key(rekey->group_id, rekey->seq - REKEY_HISTORY_MAX));
}

void apply_push_skip(struct ks_apply *a, struct ks_group *group, const struct cmd_rekey *c)
{
    open_history_row(a, group, c);
    close_history_row(a, &group->rekey);
}

err_t apply_push_start(struct ks_apply *a, struct ks_group *group, const struct cmd_rekey *c)
{
    struct row_key key = rekey_row_key(c->group_id, c->seq);
    open_history_row(a, group, c);
    group->rekey.push_len = (uint32_t)c->push.len;
    group->record.rekeys_sent++;
    ks_write_rekey(a, &group->rekey);
    if (a->txn != NULL)
        store_put(a->txn, TABLE_PUSH, row_key_bytes(&key), c->push);
    return ks_group_set_push(group, c->push);
}

static void end_push(struct ks_apply *a, struct ks_group *group, uint32_t retransmits)
{
    struct rekey_record *rekey = &group->rekey;
    rekey->retransmits = retransmits;
    ks_group_free_push(group);
    ks_write_delete(a, TABLE_PUSH, rekey_row_key(group->record.id, rekey->seq));
    close_history_row(a, rekey);
    ks_operation_delivered(a, group);
    ks_absence_prune(a, group);
}

void apply_push_abandon(struct ks_apply *a, struct ks_group *group)
{
    group->rekey.acked = group->rekey.silent = 0;
    end_push(a, group, 0);
}

/* ---- Acknowledgements ---- */

static void remember_seq(uint32_t recent[MEMBER_SEQ_SHOWN], uint32_t seq)
{
    memmove(&recent[1], &recent[0], (MEMBER_SEQ_SHOWN - 1) * sizeof(recent[0]));
    recent[0] = seq;
}

/* Returns true if the member is to be removed. One that has never acknowledged a rekey stays, because it
 * may not support that (RFC 8263 6). So does one that misses a multicast, which a whole region can lose. */
static bool count_response(const struct ks_apply *a, struct ks_group *group, struct ks_member *member,
                           bool silent)
{
    const struct group_config *config = &group->record.config;
    bool multicast = ks_group_push_kek(group)->group.addr.family != 0;
    struct member_record *r = &member->record;
    r->rekeys_sent++;
    remember_seq(r->sent_seq, group->rekey.seq);
    /* GSA_REKEY is never acknowledged. */
    if (r->protocol.gikev2 ? multicast : ks_group_ack_method(group, a->state->level) == KEK_ACK_NONE) {
        if (a->state->level >= NEW_KEK_ACK_LEVEL)
            r->missed_in_row = 0;
        return false;
    }
    if (!silent) {
        r->acks++;
        r->missed_in_row = 0;
        ks_member_end_quarantine(member);
        remember_seq(r->acked_seq, group->rekey.seq);
        group->rekey.acked++;
        return false;
    }
    r->missed++;
    group->rekey.silent++;
    /* Silence proves nothing if the push ended before its last retransmission. */
    uint64_t retransmit_ms = 1000 * (uint64_t)config->retransmit_s * config->retransmit_count;
    if (multicast || (group->has_keys && a->now_ms < group->rekey.created_ms + retransmit_ms))
        return false;
    if (r->missed_in_row < UINT8_MAX)
        r->missed_in_row++;
    return r->missed_in_row >= REKEY_LOST_AFTER && r->acks > 0;
}

/* For a member without the current KEK: true if no KEK deletion notice can reach it any more. */
static bool is_unreachable(const struct ks_group *group, const struct ks_member *member)
{
    const struct keys_record *keys = &group->keys;
    return keys->notice_count == 0 || member->record.seq_base >= keys->notices[keys->notice_count - 1].seq;
}

/* False if the rekey was not for this member, or PUSH_TALLY has counted it. */
static bool awaits_count(const struct ks_apply *a, const struct ks_group *group,
                         const struct ks_member *member)
{
    return member->record.seq_base < group->rekey.seq &&
           (a->state->level < LARGE_GROUP_LEVEL || member->record.sent_seq[0] != group->rekey.seq);
}

static void count_member(struct ks_apply *a, struct ks_group *group, struct ks_member *member, bool silent)
{
    bool holds_kek = timeline_holds_kek(group, &member->record);
    if (holds_kek ? count_response(a, group, member, silent) : is_unreachable(group, member)) {
        ks_absence_add(a, group, member);
        holders_drop_member(a, group, &member->record.identity);
    } else if (holds_kek) {
        ks_write_member(a, group, member);
    }
}

static int compare_keys(const void *a, const void *b)
{
    return row_key_order(row_key_bytes(a), row_key_bytes(b));
}

static err_t count_remaining_members(struct ks_apply *a, struct ks_group *group,
                                     const struct cmd_push_done *c)
{
    struct row_key *silent = calloc(c->silent_count + 1, sizeof(*silent));
    if (silent == NULL)
        return E_NO_MEMORY;
    for (size_t i = 0; i < c->silent_count; i++)
        silent[i] = member_row_key(c->group_id, &c->silent[i]);
    qsort(silent, c->silent_count, sizeof(*silent), compare_keys);
    struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        if (!awaits_count(a, group, member))
            continue;
        struct row_key key = member_row_key(group->record.id, &member->record.identity);
        bool is_silent = bsearch(&key, silent, c->silent_count, sizeof(*silent), compare_keys) != NULL;
        count_member(a, group, member, is_silent);
    }
    free(silent);
    return E_OK;
}

err_t ks_apply_push_tally(struct ks_apply *a, const struct cmd_push_tally *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    if (!group->pushing || c->seq != group->rekey.seq)
        return E_STALE;
    struct reader r = reader_over(c->entries);
    for (struct tally_entry entry; tally_entry_next(&r, &entry);) {
        struct ks_member *member = ks_group_mutable_member(group, &entry.identity);
        if (member == NULL || !awaits_count(a, group, member))
            continue;
        if (timeline_holds_kek(group, &member->record)) /* Otherwise its row is not written. */
            member->record.retries += entry.retries;
        if (entry.outcome == TALLY_PENDING)
            ks_write_member(a, group, member);
        else
            count_member(a, group, member, entry.outcome == TALLY_SILENT);
    }
    ks_write_rekey(a, &group->rekey);
    return E_OK;
}

/* Members count the activation delay from receipt, so the last one switches later by the push's duration. A
 * replacement, which may serve an eviction, does not wait for that if its members lose nothing: gm-agent
 * keeps accepting a deleted TEK until all have the deletion, and an in-band update states the remaining
 * delay. */
static void postpone_adoption(struct ks_group *group, uint64_t duration_ms)
{
    const struct group_record *r = &group->record;
    const struct key_replacement *replacement = &group->keys.replacement;
    bool all_keep = replacement->expedited && timing_deletion_ms(group) <= REPLACEMENT_KEEP_MS_MAX;
    if (replacement->step != REPLACEMENT_NONE && replacement->seq == r->seq &&
        (all_keep || timeline_rekeys_in_band(group)))
        return;
    for (size_t i = 0; i < group->keys.schedule_count; i++)
        if (r->teks[i].generation == r->generation)
            group->keys.schedules[i].adopted_ms += duration_ms;
}

err_t ks_apply_push_done(struct ks_apply *a, const struct cmd_push_done *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    if (!group->pushing || c->seq != group->rekey.seq)
        return E_STALE;
    err_t err = count_remaining_members(a, group, c);
    if (err != E_OK)
        return err;
    uint64_t duration_ms = tek_limit_push_duration_ms(group, c->retransmits != 0, a->now_ms);
    end_push(a, group, c->retransmits);
    if (c->measured_kbps != 0 && a->state->level >= DELIVERY_LEVEL)
        group->record.delivery_kbps = MAX(c->measured_kbps, KEYS_MIN_KBPS);
    if (group->has_keys) {
        postpone_adoption(group, duration_ms);
        ks_write_group(a, group);
    }
    return E_OK;
}

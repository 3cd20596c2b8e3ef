/* delivery.c - the rounds and passes of one rekey.
 *
 * All multicast rounds are sent, because part of the distribution tree may be down. A missed multicast
 * rekey never counts towards dropping a member, or the restart of one WAN router could drop many. The
 * extra copy after a registration is also multicast, because third-party members might discard a unicast
 * one. */
#include "server/group/delivery.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/array.h"
#include "cluster/keys/timing.h"
#include "proto/group/rekey_bundle.h"

enum { TARGETS_FIRST = 16 };
enum { REPAIRS_MAX = 24, IDLE_REPAIRS_MAX = 2, REPAIR_SLACK_MS = 100 };
enum { PROMPT_BATCH = 32, PROMPT_GAP_MS = 10, PROMPTS_PER_PERIOD = 4 };

static size_t bucket_of(const struct delivery *run, const struct addr *addr)
{
    uint64_t hash = map_hash(run->seed, (struct bytes){(const uint8_t *)addr, sizeof(*addr)});
    return (size_t)hash & (run->bucket_count - 1);
}

static size_t id_bucket_of(const struct delivery *run, struct bytes id)
{
    return (size_t)map_hash(run->seed, id) & (run->bucket_count - 1);
}

static void bucket_add(struct delivery *run, size_t at)
{
    struct delivery_target *target = &run->targets[at];
    struct bytes id = {run->ids + target->id_at, target->id_len};
    uint32_t *head = &run->buckets[bucket_of(run, &target->endpoint.addr)];
    uint32_t *id_head = &run->id_buckets[id_bucket_of(run, id)];
    target->next = *head;
    target->next_id = *id_head;
    *head = *id_head = (uint32_t)at + 1;
}

static void buckets_fill(struct delivery *run)
{
    memset(run->buckets, 0, run->bucket_count * sizeof(*run->buckets));
    memset(run->id_buckets, 0, run->bucket_count * sizeof(*run->id_buckets));
    for (size_t i = 0; i < run->count; i++)
        bucket_add(run, i);
}

static err_t targets_reserve(struct delivery *run, size_t count)
{
    if (count <= run->cap)
        return E_OK;
    if (count > PUSH_TARGET_MAX)
        return E_LIMIT;
    size_t cap = TARGETS_FIRST;
    while (cap < count)
        cap *= 2;
    struct delivery_target *targets = realloc(run->targets, cap * sizeof(*targets));
    if (targets == NULL)
        return E_NO_MEMORY;
    run->targets = targets;
    uint32_t *buckets = realloc(run->buckets, cap * sizeof(*buckets));
    if (buckets == NULL)
        return E_NO_MEMORY;
    run->buckets = buckets;
    uint32_t *id_buckets = realloc(run->id_buckets, cap * sizeof(*id_buckets));
    if (id_buckets == NULL)
        return E_NO_MEMORY;
    run->id_buckets = id_buckets;
    run->bucket_count = cap;
    run->cap = cap;
    buckets_fill(run);
    return E_OK;
}

static err_t ids_add(struct delivery *run, const struct identity *identity, uint32_t *at)
{
    if (ARRAY_RESERVE(&run->ids, &run->ids_cap, run->ids_len + identity->len) != E_OK)
        return E_NO_MEMORY;
    memcpy(run->ids + run->ids_len, identity->data, identity->len);
    *at = (uint32_t)run->ids_len;
    run->ids_len += identity->len;
    return E_OK;
}

static err_t target_add(struct delivery *run, const struct member_record *member)
{
    uint32_t id_at;
    bool in_band = member->protocol.gikev2; /* or leaving a multicast group, which needs the same hints */
    if (in_band && (run->group.addr.family != 0 || member->sent_seq[0] == run->seq))
        return E_OK; /* It never acknowledges, or already has. */
    err_t err = targets_reserve(run, run->count + 1);
    if (err == E_OK)
        err = ids_add(run, &member->identity, &id_at);
    if (err != E_OK)
        return err;
    run->targets[run->count] = (struct delivery_target){.endpoint = member->endpoint,
                                                        .id_at = id_at,
                                                        .id_type = member->identity.type,
                                                        .id_len = member->identity.len,
                                                        .registered_s = (uint32_t)(member->last_ms / 1000)};
    run->targets[run->count].in_band = in_band;
    run->in_band += in_band;
    bool responsive =
        !in_band && member->missed_in_row == 0 && (member->acks > 0 || member->peer_level != PEER_FOREIGN);
    run->targets[run->count].responsive = responsive;
    run->awaited += responsive;
    bucket_add(run, run->count++);
    run->open++;
    return E_OK;
}

static bool target_is(const struct delivery *run, const struct delivery_target *target,
                      const struct identity *identity)
{
    return target->id_type == identity->type && target->id_len == identity->len &&
           memcmp(run->ids + target->id_at, identity->data, identity->len) == 0;
}

static struct delivery_target *target_find(struct delivery *run, const struct identity *identity)
{
    if (run->count == 0)
        return NULL;
    uint32_t at = run->id_buckets[id_bucket_of(run, (struct bytes){identity->data, identity->len})];
    while (at != 0 && !target_is(run, &run->targets[at - 1], identity))
        at = run->targets[at - 1].next_id;
    return at != 0 ? &run->targets[at - 1] : NULL;
}

static void target_close(struct delivery *run, struct delivery_target *target)
{
    if (target->closed)
        return;
    target->closed = true;
    run->open--;
    run->awaited -= target->responsive && !target->acked;
}

static bool is_multicast(const struct delivery *run)
{
    return run->group.addr.family != 0;
}

/* Multicast members that never acknowledge are not targets, but need copies during the wait for the WAN. */
static bool has_recipients(const struct delivery *run)
{
    return run->open > 0 || (is_multicast(run) && run->sent_ms < run->wan_wait_ms);
}

/* Ends the delivery or, before least_ms, keeps retransmitting to members that register. */
static void over(struct delivery *run, uint64_t now_ms)
{
    if (now_ms < run->least_ms) {
        uint64_t again_ms = has_recipients(run) ? now_ms + run->period_ms : run->least_ms;
        run->phase = PUSH_WAITING;
        run->next_ms = run->round_ms = again_ms < run->least_ms ? again_ms : run->least_ms;
        return;
    }
    run->phase = PUSH_OVER;
    run->over_ms = now_ms;
    run->next_ms = UINT64_MAX;
}

/* Is there nobody left to send to or to wait for? */
static bool is_done(const struct delivery *run)
{
    bool last = run->phase == PUSH_WAITING && run->round == run->round_count;
    return !has_recipients(run) && (!is_multicast(run) || last);
}

static err_t fill(struct delivery *run, const struct ks_group *group, const struct kek *under)
{
    size_t at = 0;
    const struct ks_member *member;
    err_t err = E_OK;
    run->datagram = malloc(group->push_len);
    if (run->datagram == NULL)
        return E_NO_MEMORY;
    memcpy(run->datagram, group->push, group->push_len);
    run->bundle_len = group->push_len;
    if (under != NULL)
        run->kek = *under;
    if (is_multicast(run) && !run->wants_ack)
        return err;
    err = targets_reserve(run, group->members.count);
    while (err == E_OK && (member = map_next(&group->members, &at)) != NULL)
        if (member->record.seq_base < run->seq && timeline_holds_kek(group, &member->record))
            err = target_add(run, &member->record);
    return err;
}

err_t delivery_open(struct delivery **out, const struct ks_group *group, const struct kek *under,
                    const uint64_t seed[2], uint64_t now_ms)
{
    const struct group_config *config = &group->record.config;
    *out = NULL;
    if (!group->pushing || group->push == NULL)
        return E_STATE;
    struct delivery *run = calloc(1, sizeof(*run));
    if (run == NULL)
        return E_NO_MEMORY;
    run->group_id = group->record.id;
    run->seq = group->rekey.seq;
    memcpy(run->kek_spi, group->rekey.kek_spi, KEK_SPI_LEN);
    run->local = config->server_addr;
    run->group = ks_group_push_kek(group)->group;
    run->multicasts_gdoi = config->protocol != GROUP_PROTOCOL_GIKEV2;
    run->prompt_ms = now_ms + PUSH_PROMPT_MS + 1000 * (uint64_t)timing_delivery_s(group);
    if (!endpoint_equal(&run->group, &group->record.kek.group)) {
        run->left = run->group;
        run->group = (struct endpoint){0};
    }
    run->wants_ack = under != NULL ? under->ack != KEK_ACK_NONE : config->ack != KEK_ACK_NONE;
    run->round_count = config->retransmit_count;
    if (is_multicast(run) && run->round_count == 0)
        run->round_count = 1; /* a configuration that has left multicast behind */
    run->period_ms = (uint64_t)config->retransmit_s * 1000;
    run->last_wait_ms = run->period_ms;
    if (!config->short_lifetimes && run->last_wait_ms < PUSH_WAIT_MS)
        run->last_wait_ms = PUSH_WAIT_MS;
    run->seed[0] = seed[0];
    run->seed[1] = seed[1];
    run->begun_ms = run->next_ms = now_ms;
    /* The activation delay assumes half of the planned rate, so the first pass never goes slower. */
    run->planned_kbps = timing_delivery_kbps(group);
    run->datagram_len = rekey_bundle_next(&(struct bytes){group->push, group->push_len}).len;
    pacer_init(&run->pacer, run->datagram_len, config->max_rate_kbps, now_ms);
    pacer_start(&run->pacer, run->planned_kbps, run->planned_kbps / 2);
    err_t err = fill(run, group, under);
    if (err != E_OK) {
        delivery_free(run);
        return err;
    }
    if (is_done(run))
        over(run, now_ms);
    *out = run;
    return E_OK;
}

void delivery_free(struct delivery *run)
{
    if (run == NULL)
        return;
    secret_close(&run->kek.iv_key);
    free(run->datagram);
    free(run->targets);
    free(run->ids);
    free(run->buckets);
    free(run->id_buckets);
    free(run);
}

/* If the member has moved, its old target is closed and a new one is added. */
err_t delivery_member(struct delivery *run, const struct ks_member *member, uint64_t now_ms)
{
    if (run->phase == PUSH_OVER)
        return E_OK;
    if (is_multicast(run) && member->record.seq_base < run->seq) {
        run->again = true;
        run->next_ms = now_ms;
    }
    if (is_multicast(run) && !run->wants_ack)
        return E_OK;
    struct delivery_target *had = target_find(run, &member->record.identity);
    bool same = had != NULL && endpoint_equal(&had->endpoint, &member->record.endpoint);
    if (same && had->in_band == member->record.protocol.gikev2 && !had->closed &&
        member->record.seq_base < run->seq)
        return E_OK; /* the next round finds it */
    if (had != NULL) {
        target_close(run, had);
        had->id_len = 0; /* it is not this member any more */
        had->id_type = 0;
    }
    if (member->record.seq_base >= run->seq) {
        if (is_done(run))
            over(run, now_ms);
        return E_OK;
    }
    err_t err = target_add(run, &member->record);
    if (err == E_OK && !member->record.protocol.gikev2 && run->phase == PUSH_WAITING && !is_multicast(run)) {
        /* Resume the round for the new target alone. */
        run->cursor = run->count - 1;
        run->repairing = false;
        run->phase = PUSH_SENDING;
        run->next_ms = now_ms;
    }
    return err;
}

void delivery_member_gone(struct delivery *run, const struct identity *identity)
{
    struct delivery_target *target = target_find(run, identity);
    if (target != NULL) {
        target_close(run, target);
        target->id_len = 0;
        target->id_type = 0;
    }
}

void delivery_keep(struct delivery *run, uint64_t until_ms, uint64_t now_ms)
{
    run->least_ms = until_ms;
    if (run->phase == PUSH_OVER && now_ms < until_ms)
        over(run, now_ms);
}

static uint64_t pause_ms(const struct delivery *run)
{
    return run->has_short_pauses ? MIN(run->period_ms, KEYS_HURRIED_REPEAT_MS) : run->period_ms;
}

void delivery_hurry(struct delivery *run)
{
    run->has_short_pauses = true;
    if (run->phase != PUSH_WAITING || run->round == run->round_count)
        return;
    run->round_ms = MIN(run->round_ms, run->sent_ms + pause_ms(run));
    run->next_ms = MIN(run->next_ms, run->round_ms);
}

void delivery_end(struct delivery *run, uint64_t now_ms)
{
    if (run->phase != PUSH_OVER)
        over(run, now_ms);
}

static bool needs_copy(const struct delivery *run, const struct delivery_target *target)
{
    return !target->closed && !target->in_band &&
           (!run->repairing || target->copies == 0 || (target->responsive && !target->acked));
}

size_t delivery_to_standard_port(const struct delivery_sink *sink, const struct addr *local,
                                 struct bytes datagram, const struct endpoint *members, size_t count)
{
    size_t sent = 0;
    for (const struct endpoint *member = members; member < members + count; member++)
        if (member->port != GDOI_PORT)
            sent += sink->send_many(sink->context, local, datagram,
                                    &(struct endpoint){member->addr, GDOI_PORT}, 1);
    return sent;
}

/* Sends as much as the pacer allows. Returns false if the socket is full. */
static bool send_batch(struct delivery *run, const struct delivery_sink *sink, uint64_t now_ms)
{
    size_t allowed = pacer_allowance(&run->pacer, now_ms);
    struct endpoint to[PUSH_BATCH];
    size_t at[PUSH_BATCH];
    size_t count = 0;
    size_t next = run->cursor;
    for (; next < run->count; next++) {
        if (!needs_copy(run, &run->targets[next]))
            continue;
        if (count == allowed || count == PUSH_BATCH)
            break;
        at[count] = next;
        to[count++] = run->targets[next].endpoint;
    }
    if (count == 0) {
        run->cursor = next;
        return true;
    }
    const struct bytes datagram = {run->datagram, run->datagram_len};
    size_t taken = sink->send_many(sink->context, &run->local, datagram, to, count), sent = taken;
    if (run->round > 0 || run->round_count == 0)
        sent += delivery_to_standard_port(sink, &run->local, datagram, to, taken);
    run->sent += (uint32_t)sent;
    run->sent_ms = now_ms;
    pacer_sent(&run->pacer, sent);
    for (size_t i = 0; i < taken; i++) {
        struct delivery_target *target = &run->targets[at[i]];
        run->retransmits += run->round > 0 || target->copies > 0;
        if (target->copies == 0)
            target->sent_ms = (uint32_t)(now_ms - run->begun_ms);
        target->copies += target->copies < UINT8_MAX;
    }
    run->cursor = taken < count ? at[taken] : next;
    return taken == count;
}

bool delivery_multicast(const struct delivery_sink *sink, const struct addr *local, struct bytes bundle,
                        bool with_gdoi, const struct endpoint *group)
{
    if (!with_gdoi)
        rekey_bundle_next(&bundle);
    while (bundle.len != 0)
        if (sink->send_many(sink->context, local, rekey_bundle_next(&bundle), group, 1) == 0)
            return false;
    return true;
}

static bool send_group(struct delivery *run, const struct delivery_sink *sink, const struct endpoint *group)
{
    return delivery_multicast(sink, &run->local, (struct bytes){run->datagram, run->bundle_len},
                              run->multicasts_gdoi, group);
}

/* Not retried if the socket is full, because each member also gets a unicast copy. */
static void send_left(struct delivery *run, const struct delivery_sink *sink)
{
    if (run->left.addr.family != 0 && run->cursor == 0 && !run->repairing)
        run->sent += send_group(run, sink, &run->left);
}

/* Everyone had this round's datagram. */
static void round_done(struct delivery *run, uint64_t now_ms)
{
    bool last = run->round == run->round_count;
    run->phase = PUSH_WAITING;
    if (last && ((!run->wants_ack && run->in_band == 0) || run->open == 0))
        over(run, now_ms);
    else
        run->next_ms = run->round_ms =
            now_ms + (last && now_ms >= run->least_ms ? run->last_wait_ms : pause_ms(run));
}

/* Members may be silent because the planned rate was too high, so later passes do not rely on it. */
static void start_pass(struct delivery *run, bool repairing)
{
    uint32_t kbps = run->wants_ack ? KEYS_DEFAULT_KBPS : run->planned_kbps;
    pacer_start(&run->pacer, kbps, (kbps < run->planned_kbps ? kbps : run->planned_kbps) / 2);
    run->repairing = repairing;
    run->repairs = repairing ? run->repairs + 1 : 0;
    run->idle_repairs += repairing;
    run->cursor = 0;
    run->phase = PUSH_SENDING;
}

/* Returns when the outstanding datagrams count as lost, or UINT64_MAX if no repair pass is to follow. */
static uint64_t repair_ms(const struct delivery *run)
{
    if (run->count * run->datagram_len <= PACER_BURST_BYTES || run->acked == 0 || run->awaited == 0 ||
        run->repairs >= REPAIRS_MAX || run->idle_repairs >= IDLE_REPAIRS_MAX ||
        run->round == run->round_count)
        return UINT64_MAX;
    return run->sent_ms + run->pacer.max_rtt_ms + REPAIR_SLACK_MS;
}

/* Returns false after the last round. */
static bool next_round(struct delivery *run, uint64_t now_ms)
{
    if (run->round == run->round_count && (now_ms >= run->least_ms || !has_recipients(run))) {
        over(run, now_ms);
        return false;
    }
    run->round += run->round < run->round_count ? 1 : 0;
    start_pass(run, false);
    return true;
}

/* Sends the multicast datagram of a round, or the extra copy for a new member. */
static void step_group(struct delivery *run, const struct delivery_sink *sink, uint64_t now_ms)
{
    if (run->phase == PUSH_WAITING && now_ms >= run->round_ms && !next_round(run, now_ms))
        return;
    if (run->phase == PUSH_SENDING || (run->again && now_ms >= run->sent_ms + PUSH_AGAIN_MS)) {
        if (!send_group(run, sink, &run->group)) {
            run->next_ms = now_ms + PUSH_BLOCKED_MS;
            return;
        }
        run->retransmits += run->sent++ > 0 ? 1 : 0;
        run->sent_ms = now_ms;
        run->again = false;
    }
    if (run->phase == PUSH_SENDING)
        round_done(run, now_ms);
    if (run->phase == PUSH_OVER)
        return;
    uint64_t again_ms = run->again ? run->sent_ms + PUSH_AGAIN_MS : UINT64_MAX;
    run->next_ms = again_ms < run->round_ms ? again_ms : run->round_ms;
}

static void step_unicast(struct delivery *run, const struct delivery_sink *sink, uint64_t now_ms)
{
    if (run->phase == PUSH_WAITING && now_ms >= run->round_ms && !next_round(run, now_ms))
        return;
    if (run->phase == PUSH_WAITING && now_ms >= repair_ms(run))
        start_pass(run, true);
    if (run->phase == PUSH_SENDING) {
        send_left(run, sink);
        bool all = send_batch(run, sink, now_ms);
        if (run->cursor < run->count)
            run->next_ms = now_ms + (all ? pacer_wait_ms(&run->pacer) : PUSH_BLOCKED_MS);
        else if (run->repairing)
            run->phase = PUSH_WAITING;
        else
            round_done(run, now_ms);
    }
    if (run->phase == PUSH_WAITING)
        run->next_ms = repair_ms(run) < run->round_ms ? repair_ms(run) : run->round_ms;
}

void delivery_step(struct delivery *run, const struct delivery_sink *sink, uint64_t now_ms)
{
    if (run->phase == PUSH_OVER)
        return;
    if (is_done(run) && !run->again) {
        over(run, now_ms);
        return;
    }
    if (now_ms < run->next_ms)
        return;
    if (is_multicast(run))
        step_group(run, sink, now_ms);
    else
        step_unicast(run, sink, now_ms);
}

/* Any member can forge an acknowledgement, so it must come from the registered address (RFC 8263 4.3). It
 * must also name that address or, behind NAT, the member's identity. */
static bool names_target(const struct delivery *run, const struct delivery_target *target,
                         const struct addr *claimed)
{
    struct identity identity = identity_from_addr(claimed);
    return addr_equal(claimed, &target->endpoint.addr) || target_is(run, target, &identity);
}

/* A router that has changed its identity leaves an entry with the same endpoint, which must fall silent. */
static bool is_likelier_sender(const struct delivery_target *target, const struct delivery_target *other,
                               uint16_t port)
{
    if ((target->endpoint.port == port) != (other->endpoint.port == port))
        return target->endpoint.port == port;
    return target->registered_s > other->registered_s;
}

struct delivery_target *delivery_sender(struct delivery *run, const struct endpoint *from,
                                        const struct addr *claimed)
{
    struct delivery_target *best = NULL;
    if (run->bucket_count == 0)
        return NULL;
    for (uint32_t at = run->buckets[bucket_of(run, &from->addr)]; at != 0; at = run->targets[at - 1].next) {
        struct delivery_target *target = &run->targets[at - 1];
        if (target->id_type == 0 || target->in_band || !addr_equal(&target->endpoint.addr, &from->addr))
            continue;
        if (names_target(run, target, claimed) &&
            (best == NULL || is_likelier_sender(target, best, from->port)))
            best = target;
    }
    return best;
}

void delivery_acked(struct delivery *run, struct delivery_target *target, uint64_t now_ms)
{
    if (target->copies == 1) /* After a retransmission, the round-trip time would be ambiguous. */
        pacer_rtt(&run->pacer, now_ms - run->begun_ms - target->sent_ms);
    if (target->copies > 0 && run->phase != PUSH_OVER) {
        pacer_acked(&run->pacer, run->phase == PUSH_SENDING && run->round == 0 && !run->repairing, now_ms);
        uint64_t next_ms = run->phase == PUSH_SENDING ? run->sent_ms + 1 : now_ms + REPAIR_SLACK_MS;
        run->next_ms = next_ms < run->next_ms ? next_ms : run->next_ms;
    }
    run->idle_repairs = 0;
    run->awaited -= target->responsive && !target->closed;
    target->acked = true;
    run->acked++;
    if (!run->doubted)
        target_close(run, target);
    if (is_done(run) && run->phase != PUSH_OVER)
        over(run, now_ms);
}

void delivery_counted(struct delivery *run, const struct identity *member, uint64_t now_ms)
{
    struct delivery_target *target = run->phase != PUSH_OVER ? target_find(run, member) : NULL;
    if (target == NULL || !target->in_band || target->closed)
        return;
    target->acked = true;
    run->in_band_acked++;
    target_close(run, target);
    if (is_done(run))
        over(run, now_ms);
}

uint64_t delivery_prompt(struct delivery *run, const struct delivery_sink *sink, uint64_t now_ms)
{
    struct endpoint to[PROMPT_BATCH];
    size_t count = 0;
    if (run->in_band == 0 || run->phase == PUSH_OVER)
        return UINT64_MAX;
    if (now_ms < run->prompt_ms)
        return run->prompt_ms;
    for (; run->prompt_cursor < run->count && count < PROMPT_BATCH; run->prompt_cursor++)
        if (run->targets[run->prompt_cursor].in_band && !run->targets[run->prompt_cursor].closed)
            to[count++] = run->targets[run->prompt_cursor].endpoint;
    if (count != 0)
        sink->send_many(sink->context, &run->local, rekey_liveness_hint(), to, count);
    delivery_to_standard_port(sink, &run->local, rekey_liveness_hint(), to, count);
    run->prompt_cursor %= run->count;
    run->prompt_ms = now_ms + (run->prompt_cursor == 0 ? run->period_ms / PROMPTS_PER_PERIOD : PROMPT_GAP_MS);
    return run->prompt_ms;
}

static bool is_silent(const struct delivery *run, const struct delivery_target *target)
{
    return !target->closed && !target->acked && (run->wants_ack || target->in_band);
}

void delivery_result(struct delivery *run, struct tally_entry *entry)
{
    bool is_clean = run->open == 0 && run->retransmits == 0;
    const struct delivery_target *target = is_clean ? NULL : target_find(run, &entry->identity);
    entry->outcome = target != NULL && is_silent(run, target) ? TALLY_SILENT : TALLY_ACKED;
    entry->retries = target != NULL && target->copies > 1 ? target->copies - 1 : 0;
}

err_t delivery_silent(const struct delivery *run, struct identity **out, size_t *count)
{
    *out = NULL;
    *count = 0;
    if (run->open == 0 || (!run->wants_ack && run->in_band == 0))
        return E_OK;
    struct identity *silent = calloc(run->open, sizeof(*silent));
    if (silent == NULL)
        return E_NO_MEMORY;
    for (size_t i = 0; i < run->count && *count < run->open; i++) {
        const struct delivery_target *target = &run->targets[i];
        if (!is_silent(run, target))
            continue;
        struct identity *one = &silent[(*count)++];
        one->type = target->id_type;
        one->len = target->id_len;
        memcpy(one->data, run->ids + target->id_at, target->id_len);
    }
    *out = silent;
    return E_OK;
}

/* Datagrams to silent members used the path too. */
uint32_t delivery_measured_kbps(const struct delivery *run)
{
    size_t count = run->count - run->in_band;
    return run->acked > count / 2 ? (uint32_t)((uint64_t)run->pacer.measured_kbps * count / run->acked) : 0;
}

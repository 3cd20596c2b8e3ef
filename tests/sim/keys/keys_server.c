/* keys_server.c - the primary: what is planned is made and applied, and pushed to members that lose copies of it. */
#include "cluster/keys/build.h"
#include "cluster/keys/schedule.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"
#include "tests/sim/keys/keys_sim.h"

static void push_over(struct sim *s)
{
    struct command c = {.type = CMD_PUSH_DONE,
                        .u.push_done = {1, s->push.draft->command.seq, s->push.repeated, NULL, 0, 0}};
    (void)apply_only(s, &c);
    say(s, "push %u is over%s", s->push.draft->command.seq, s->push.repeated ? ", with repeats" : "");
    rekey_draft_free(s->push.draft);
    s->push.draft = NULL;
}

static unsigned repeats_awaited(const struct sim *s)
{
    const struct group_config *config = &group_of(s)->record.config;
    return config->retransmit_count < KEYS_REPEATS_AWAITED ? config->retransmit_count : KEYS_REPEATS_AWAITED;
}

static void push_copy(struct sim *s)
{
    struct push *p = &s->push;
    const struct group_config *config = &group_of(s)->record.config;
    unsigned last = repeats_awaited(s);
    bool all = true;
    for (unsigned i = 0; i < MEMBERS; i++) {
        bool lost =
            p->copies < last && !p->heard && below(s, 5) == 0; /* who came since has lost one copy at most */
        if (!p->had[i] && !lost) {
            take_push(s, &s->members[i], p->draft->command.kek_spi, &p->draft->content);
            p->had[i] = true;
        }
        all = all && p->had[i];
    }
    p->repeated |= p->copies > 0 && !p->heard;
    p->heard |= all;
    p->copies++;
    p->next_ms = s->now_ms + 1000 * (uint64_t)config->retransmit_s;
    uint64_t needed_ms = tek_limit_push_open_ms(group_of(s), p->repeated, s->now_ms);
    if (strcmp(s->plant, "unawaited") == 0)
        needed_ms = 0;
    if ((all || p->copies > config->retransmit_count) && s->now_ms < needed_ms)
        p->next_ms = needed_ms;
    else if (all || p->copies > config->retransmit_count)
        push_over(s);
}

static void record_notice(struct sim *s, const struct rekey_draft *draft)
{
    s->calls[draft->command.seq % CALLS] = draft->content;
    s->cuts[draft->command.seq % CALLS] = draft->final_content;
    s->notice_ms = s->now_ms;
    s->notice_round = 0;
}

static void notices(struct sim *s)
{
    const struct ks_group *group = group_of(s);
    if (group->keys.notice_count == 0 || s->now_ms < s->notice_ms)
        return;
    s->notice_ms = s->now_ms + 1000 * (uint64_t)group->record.config.retransmit_s;
    for (size_t k = 0; k < group->keys.notice_count; k++) {
        const struct kek_notice *f = &group->keys.notices[k];
        const struct push_content *content =
            s->now_ms >= f->deadline_ms ? &s->cuts[f->seq % CALLS] : &s->calls[f->seq % CALLS];
        for (unsigned i = 0; i < MEMBERS; i++)
            if (s->notice_round >= KEYS_REPEATS_AWAITED || below(s, 5) != 0)
                take_push(s, &s->members[i], f->kek_spi, content);
    }
    s->notice_round++;
}

static void make(struct sim *s, const struct rekey_due *due)
{
    struct rekey_draft *draft;
    struct command c;
    static const uint8_t sealed[4] = {1, 2, 3, 4};
    err_t err = build_rekey(&s->state, due, &s->wrap, &s->rng, s->now_ms, &draft);
    if (err != E_OK) {
        FAIL(s, "draft", "a draft of kind %d: %s", due->kind, err_text(err));
        return;
    }
    if (strcmp(s->plant, "gone") == 0 && group_of(s)->record.tek_count > 0 && draft->command.has_tek &&
        draft->content.delete_count == 0) {
        uint32_t spi = group_of(s)->record.teks[0].spi;
        draft->made.deletes[draft->made.delete_count++] = spi;
        draft->content.deletes[draft->content.delete_count++] =
            (struct push_delete){.protocol = SAT_ESP, .tek_spi = spi};
    }
    bool at_once = due->old_teks == OLD_TEKS_DELETE_NOW;
    bool asked_now = timeline_has_request(group_of(s), REQUEST_RESET_NOW);
    rekey_draft_command(draft, s->now_ms, &c);
    if (draft->needs_push)
        c.u.keys_made.rekey.push = c.u.keys_made.final_message = BYTES_OF(sealed);
    bool pushed = s->push.draft != NULL;
    err = apply_only(s, &c);
    if (err != E_OK) {
        FAIL(s, "apply", "a rekey of kind %d: %s", due->kind, err_text(err));
        rekey_draft_free(draft);
        return;
    }
    s->made++;
    if (strcmp(s->plant, "ids") == 0)
        ks_state_mutable_group(&s->state, 1)->keys.sids.next =
            ks_state_mutable_group(&s->state, 1)->keys.sids.at_reset;
    say(s, "made %u: kind %d%s%s%s%s%s SPI %08x in %llu s, %zu deleted, %zu live", draft->command.seq,
        due->kind, due->new_kek ? " KEK" : "", due->new_tek != NEW_TEK_NONE ? " TEK" : "",
        due->new_tek == NEW_TEK_RENEWAL ? " planned" : "", due->bridge ? " bridge" : "",
        at_once ? " at once" : "", draft->command.tek.spi,
        (unsigned long long)(draft->made.activate_ms - s->now_ms) / 1000, draft->made.delete_count,
        group_of(s)->record.tek_count);
    for (unsigned i = 0; i < MEMBERS; i++)
        s->members[i].late |= s->members[i].router && draft->made.delete_count > 0;
    if (pushed && !group_of(s)->pushing) {
        rekey_draft_free(s->push.draft);
        s->push.draft = NULL;
    }
    if (due->kind == REKEY_RESET && at_once && !asked_now)
        FAIL(s, "share", "all keys are deleted for want of sender ids");
    bool goes_on =
        draft->made.is_reset && s->now_ms < s->gap_until_ms; /* who has not heard of it yet hears of both */
    if ((at_once || goes_on) && s->gap_until_ms < s->now_ms + 30000)
        s->gap_until_ms = s->now_ms + 30000;
    if (at_once)
        s->cleared_until_ms = s->now_ms + 30000;
    if (draft->made.is_reset)
        record_notice(s, draft);
    if (!group_of(s)->pushing) {
        rekey_draft_free(draft);
        return;
    }
    s->push = (struct push){.draft = draft, .next_ms = s->now_ms};
}

void serve(struct sim *s)
{
    struct rekey_due due;
    uint64_t next_ms;
    struct command c;
    if (strcmp(s->plant, "room") == 0) /* as if all members were told lists */
        ks_state_mutable_group(&s->state, 1)->limited_members = 0;
    if (s->push.draft != NULL && s->push.copies > repeats_awaited(s) &&
        schedule_is_waiting(&s->state, group_of(s), s->now_ms))
        push_over(s);
    if (s->push.draft != NULL && s->now_ms >= s->push.next_ms)
        push_copy(s); /* what waits for its end follows at once */
    if (schedule_rekeys(&s->state, s->now_ms, &due, 1, &next_ms) == 1)
        make(s, &due);
    else if (tek_runway_is_due(&group_of(s)->record) &&
             tek_runway_refill(&s->state, 1, &s->wrap, &s->rng, s->now_ms, &c) == E_OK)
        (void)apply_only(s, &c);
    if (s->push.draft != NULL && s->now_ms >= s->push.next_ms)
        push_copy(s);
    notices(s);
}

/* progress.c - the progress of rekey and clear operations. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "api/http/api_calendar.h"
#include "cluster/keys/timeline.h"
#include "cluster/state/ks_operation.h"
#include "server/rest/rest.h"

enum { LISTED_MAX = 8 }; /* listing an operation can take a pass over all members */

/* Where it stands. counted: the members of which done have done what the state waits for; else that is known elsewhere, or not at all. */
struct progress {
    const char *state;
    bool counted;
    uint32_t done, all;
    char now[256]; /* what members do, in words */
};

static void say(struct progress *p, const char *state, const char *format, ...) PRINTF_LIKE(3, 4);
static void say(struct progress *p, const char *state, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(p->now, sizeof(p->now), format, args);
    va_end(args);
    p->state = state;
}

static bool begins(const struct operation *o)
{
    return o->kind == REQUEST_RESET || o->kind == REQUEST_RESET_NOW;
}

/* Keys of before that live still, whatever they live to. */
static uint32_t older_keys(const struct operation *o, const struct ks_group *group, uint64_t now_ms)
{
    const struct timeline t = timeline_at(group, now_ms);
    uint32_t count = 0;
    for (size_t i = 0; i < t.count && o->seq != 0; i++)
        count += t.teks[i].record->generation < o->generation && !t.teks[i].obsolete;
    return count;
}

static void count_registered(struct progress *p, const struct operation *o, const struct ks_group *group)
{
    const struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        p->done += member->record.seq_base >= o->seq;
    p->all = (uint32_t)group->members.count;
    p->counted = true;
}

static void count_answered(struct progress *p, const struct operation *o, const struct core *core,
                           const struct ks_group *group)
{
    uint32_t silent = 0;
    p->all = o->members;
    p->done = o->acked;
    p->counted = o->delivered_ms != 0 && o->acked + o->silent != 0;
    if (o->delivered_ms != 0 || !core_push_silent(core, group->record.config.name, &silent, &p->all))
        return; /* only who sends it knows */
    p->done = p->all - silent;
    p->counted = true;
}

static void look_begun(struct progress *p, const struct operation *o, const struct ks_group *group,
                       uint64_t now_ms)
{
    char time[TIME_TEXT_MAX];
    uint64_t until_ms = timeline_reset_end_ms(group);
    count_registered(p, o, group);
    if (now_ms < o->in_use_ms)
        say(p, "registering", "%u of %u members have re-registered; all switch to the new key by %s", p->done,
            p->all, time_text_seconds(api_calendar_ms(o->in_use_ms), time));
    else if (p->done < p->all && now_ms < until_ms)
        say(p, "registering", "%u of %u members have re-registered; notifying the rest again", p->done,
            p->all);
    else if (older_keys(o, group, now_ms) != 0)
        say(p, "deleting", "Members are using the new key; the old keys are being deleted");
    else if (p->done < p->all)
        say(p, "done", "Members have the new keys, except %u of %u that have not re-registered",
            p->all - p->done, p->all);
    else
        say(p, "done", "All members have re-registered and are using the new key");
}

static void look_told(struct progress *p, const struct operation *o, const struct core *core,
                      const struct ks_group *group, uint64_t now_ms)
{
    char time[TIME_TEXT_MAX];
    count_answered(p, o, core, group);
    if (o->delivered_ms == 0 && p->counted)
        say(p, "telling", "%u of %u members have acknowledged the rekey", p->done, p->all);
    else if (o->delivered_ms == 0)
        say(p, "telling", "Sending the new key to %u members; the primary tracks acknowledgements", p->all);
    else if (now_ms < o->in_use_ms)
        say(p, "changing", "Members have the new key; gm-agent members switch to it from %s",
            time_text_seconds(api_calendar_ms(o->in_use_ms), time));
    else if (o->kind == REQUEST_REPLACE && older_keys(o, group, now_ms) != 0)
        say(p, "deleting", "Members are using the new key; the old keys are being deleted");
    else if (o->silent != 0)
        say(p, "done",
            "Members are using the new key; %u of %u did not acknowledge the rekey and may not have it",
            o->silent, o->members);
    else
        say(p, "done", "Members are using the new key");
}

static struct progress look(const struct operation *o, const struct core *core, const struct ks_group *group,
                            uint64_t now_ms)
{
    struct progress p = {0};
    if (group == NULL)
        say(&p, "gone", "The group has been removed");
    else if (o->seq == 0)
        say(&p, "waiting", "Waiting for the primary to generate the new keys");
    else if (begins(o))
        look_begun(&p, o, group, now_ms);
    else
        look_told(&p, o, core, group, now_ms);
    return p;
}

static json_t *count(bool known, uint32_t value)
{
    return known ? json_integer((json_int_t)value) : json_null();
}

static json_t *view(const struct operation *o, const struct core *core, const struct ks_state *state,
                    uint64_t now_ms)
{
    static const char *const kind_names[REQUEST_KIND_COUNT] = {[REQUEST_REKEY] = "rekey",
                                                               [REQUEST_REPLACE] = "replace",
                                                               [REQUEST_RESET] = "clear",
                                                               [REQUEST_RESET_NOW] = "clear-now"};
    const struct ks_group *group = ks_state_group(state, o->group_id);
    struct progress p = look(o, core, group, now_ms);
    return json_pack(
        "{s:I, s:o, s:s, s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "operation",
        (json_int_t)o->number, "group", group != NULL ? view_text(group->record.config.name) : json_null(),
        "what", kind_names[o->kind], "state", p.state, "now", p.now, "asked", view_time(o->asked_ms), "made",
        view_time(o->made_ms), "told", view_time(o->delivered_ms), "in_use", view_time(o->in_use_ms), "seq",
        count(o->seq != 0, o->seq), "members", count(o->seq != 0, p.counted ? p.all : o->members), "answered",
        count(p.counted, p.done), "older_keys",
        count(group != NULL && o->seq != 0, group != NULL ? older_keys(o, group, now_ms) : 0));
}

static err_t run_list(struct op *op)
{
    const struct ks_state *state = cluster_state(op->cluster);
    json_t *list = json_array();
    for (size_t i = state->operation_count; i > 0 && json_array_size(list) < LISTED_MAX; i--)
        if (state->operations[i - 1]->group_id != 0)
            json_array_append_new(
                list, view(state->operations[i - 1], op->core, state, cluster_now_ms(op->cluster)));
    reply_json(&op->reply, 200, json_pack("{s:o}", "operations", list));
    return op_finish_now(op, E_OK);
}

const struct op_def op_operations = {.subject = "Cluster", .run = run_list};

static void parse_number(struct op *op, struct call *call)
{
    uint64_t *number = op->data;
    if (content_length_parse(call->params[0], number) != E_OK || *number == 0)
        reply_problem(&op->reply, PROBLEM_NO_SUCH_OPERATION,
                      "Expected the operation number returned by a rekey or clear request");
}

static err_t run_show(struct op *op)
{
    const uint64_t *number = op->data;
    const struct ks_state *state = cluster_state(op->cluster);
    const struct operation *o = ks_operation_find(state, *number);
    if (o == NULL || o->group_id == 0)
        reply_problem(&op->reply, PROBLEM_NO_SUCH_OPERATION,
                      "%" PRIu64 "; only the last %d rekey and clear operations are kept", *number,
                      OPERATION_MAX);
    else
        reply_json(&op->reply, 200, view(o, op->core, state, cluster_now_ms(op->cluster)));
    return op_finish_now(op, E_OK);
}

const struct op_def op_operation = {
    .subject = "Cluster",
    .size = sizeof(uint64_t),
    .parse = parse_number,
    .run = run_show,
};

#include "server/policy/upstream_request.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/view/view.h"
#include "base/text/hex.h"
#include "cluster/keys/ks_follow.h"
#include "cluster/keys/ks_make.h"
#include "proto/coop/election.h"
#include "server/upstream/findings.h"

struct asked {
    struct core *core;
    const struct ks_state *state;
    char group[GROUP_NAME_MAX];
    bool members;          /* those who are elsewhere are wanted, */
    struct identity after; /* from behind this one on */
    upstream_reply_fn done;
    void *context;
};

static json_t *servers_of(const struct upstream_source *source)
{
    json_t *array = json_array();
    for (size_t i = 0; i < source->server_count; i++)
        json_array_append_new(array, view_addr(&source->servers[i]));
    return array;
}

static json_t *keys_of(const struct ks_group *group, uint64_t now_ms)
{
    json_t *array = json_array();
    for (size_t i = 0; i < group->upstream.taken_count; i++) {
        const struct tek_record *tek = &group->upstream.taken[i];
        char suite[SUITE_TEXT_MAX], spi[16];
        bool told = false;
        for (size_t k = 0; k < group->record.tek_count; k++)
            told = told || group->record.teks[k].spi == tek->spi;
        snprintf(spi, sizeof(spi), "0x%08X", (unsigned)tek->spi);
        json_array_append_new(array,
                              json_pack("{s:s, s:s, s:I, s:b}", "spi", spi, "transform",
                                        suite_word(&tek->suite, suite), "remaining_s",
                                        (json_int_t)seconds_left(tek->created_ms, tek->lifetime_s, now_ms),
                                        "told", told));
    }
    return array;
}

static json_t *seconds(bool known, uint64_t value)
{
    return known ? json_integer((json_int_t)value) : json_null();
}

/* Of this server as a member there. */
static json_t *member_of(const struct core *core, const struct ks_group *group)
{
    static const char *const states[] = {[FOLLOW_JOINING] = "joining",
                                         [FOLLOW_FOLLOWING] = "following",
                                         [FOLLOW_ALONE] = "alone",
                                         [FOLLOW_WATCHING] = "watching"};
    struct core_upstream now;
    if (!core_upstream_look(core, group, &now))
        return json_null(); /* the primary is */
    return json_pack("{s:s, s:o, s:o, s:o, s:o, s:I, s:I, s:I, s:s}", "state", states[now.state], "server",
                     view_addr(&now.server), "registered_as", view_addr(&now.self), "heard_s",
                     seconds(now.heard, now.heard_s), "rekey_s", seconds(now.pushed, now.pushed_s),
                     "rekey_seq", (json_int_t)now.seq, "next_s", (json_int_t)now.next_s, "refused",
                     (json_int_t)now.refused, "why", now.why);
}

/* Of keys that are taken all the same; how long they live the primary alone knows. */
static json_t *warnings_of(const struct core *core, const struct ks_group *group)
{
    json_t *array = json_array();
    struct core_upstream now;
    bool known = core_upstream_look(core, group, &now);
    for (enum upstream_warning i = 0; i < UPSTREAM_WARNING_COUNT; i++)
        if (upstream_warns(i, &group->upstream, known ? now.life_s : 0))
            json_array_append_new(array, json_string(upstream_warning_text(i)));
    if (core_upstream_file(core, group) != NULL)
        json_array_append_new(array, json_string(core_upstream_file(core, group)));
    return array;
}

/* Why they are made where they are. Who gave the role away has it by an election, if nobody else took it in that time. */
static const char *why_of(const struct ks_state *state, const struct upstream_record *up)
{
    static const char *const whys[] = {[LEADER_ASKED] = "asked",
                                       [LEADER_FILE] = "configured",
                                       [LEADER_LOST] = "lost",
                                       [LEADER_ELECTED] = "elected",
                                       [LEADER_GIVEN] = "given"};
    bool kept = up->why == LEADER_GIVEN && state->cluster.time_ms >= up->since_ms + ELECTION_REST_MS;
    return whys[kept ? LEADER_ELECTED : up->why];
}

static json_t *view(const struct core *core, const struct ks_state *state, const struct ks_group *group)
{
    const struct upstream_record *up = &group->upstream;
    const struct node_record *primary = ks_state_node(state, state->cluster.primary_id);
    bool follows = ks_follows(group);
    return json_pack("{s:s, s:s, s:I, s:s, s:o, s:o, s:o, s:s, s:s, s:o, s:b, s:o, s:o, s:o}", "group",
                     group->record.config.name, "keys_made", follows ? "there" : "here", "term",
                     (json_int_t)up->term, "why", why_of(state, up), "since", view_time(up->since_ms),
                     "servers", servers_of(&up->source), "identity",
                     up->source.server_count != 0 ? view_identity(&up->source.identity) : json_null(),
                     "on_loss", up->source.holds ? "hold" : "lead", "policy",
                     up->source.adopts ? "adopt" : "same", "keys", keys_of(group, state->cluster.time_ms),
                     "policy_waits", follows && group->record.told_version != group->record.policy_version,
                     "warnings", warnings_of(core, group), "member", member_of(core, group), "primary",
                     primary != NULL && !core_in_minority(core) ? view_addr(&primary->address) : json_null());
}

static json_t *elsewhere_json(const struct core_elsewhere *at)
{
    return json_pack("{s:o, s:s, s:o, s:o, s:b, s:o, s:b}", "identity", view_identity(&at->identity),
                     "identity_type", id_type_name(at->identity.type), "endpoint",
                     view_endpoint(&at->endpoint), "key_server", view_addr(&at->key_server),
                     "key_server_alive", at->alive, "registered", view_time(at->registered_ms), "able",
                     !at->unable);
}

static json_t *cursor_of(const struct identity *last)
{
    char text[2 * (1 + ID_DATA_MAX) + 1];
    hex_text(hex_put(text, &last->type, 1), last->data, last->len);
    return json_string(text);
}

/* told_by: the key server that hears the others, where this one does not. */
static json_t *elsewhere(const struct asked *a, const struct ks_group *group)
{
    bool hears;
    json_t *members = json_array();
    const struct node_record *primary = ks_state_node(a->state, a->state->cluster.primary_id);
    struct core_elsewhere *rows = calloc(ELSEWHERE_MAX, sizeof(*rows));
    if (rows == NULL) {
        json_decref(members);
        return NULL;
    }
    size_t count = core_elsewhere(a->core, group, &a->after, rows, &hears);
    for (size_t i = 0; i < count; i++)
        json_array_append_new(members, elsewhere_json(&rows[i]));
    bool away = !hears && group->upstream.coop.peer_count != 0 && primary != NULL;
    json_t *answer =
        json_pack("{s:s, s:o, s:o, s:o}", "group", group->record.config.name, "members", members, "next",
                  count == ELSEWHERE_MAX ? cursor_of(&rows[count - 1].identity) : json_null(), "told_by",
                  away ? view_addr(&primary->address) : json_null());
    free(rows);
    return answer;
}

/* With an error the server may be stopping, and the state gone. */
static void give(struct asked *a, err_t err, const char *why)
{
    struct reply *reply = calloc(1, sizeof(*reply));
    const struct ks_group *group = err == E_OK ? ks_state_group_by_name(a->state, a->group) : NULL;
    if (reply != NULL && err != E_OK && err != E_UNKNOWN_GROUP)
        reply_problem(reply, err == E_NO_QUORUM ? PROBLEM_NO_QUORUM : PROBLEM_CONFLICT, "Group %s: %s",
                      a->group, why);
    else if (reply != NULL && group == NULL)
        reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s", a->group);
    else if (reply != NULL)
        reply_json(reply, 200, a->members ? elsewhere(a, group) : view(a->core, a->state, group));
    a->done(a->context, reply);
    free(a);
}

static void on_done(void *context, err_t err, const char *why)
{
    give(context, err, why);
}

static const char *text_of(err_t err)
{
    switch (err) {
    case E_MISSING:
        return "no upstream key servers are configured; add 'upstream' to the group in this server's "
               "ksd.conf and reload (docs/how-to/migrate-from-cisco.md)";
    case E_UNSUPPORTED:
        return "requires cluster level 2; upgrade all key servers first";
    default:
        return err_text(err);
    }
}

void upstream_request(struct core *core, const struct ks_state *state, const struct mail *mail,
                      upstream_reply_fn done, void *context)
{
    struct asked *a = calloc(1, sizeof(*a));
    err_t err = E_OK;
    if (a == NULL) {
        done(context, NULL);
        return;
    }
    *a = (struct asked){.core = core, .state = state, .done = done, .context = context};
    snprintf(a->group, sizeof(a->group), "%s", mail->group);
    a->members = mail->number == UPSTREAM_MEMBERS;
    a->after = mail->identity;
    if (mail->number == UPSTREAM_LOOK || a->members)
        give(a, E_OK, "");
    else if (mail->number == UPSTREAM_FOLLOW)
        err = core_follow(core, a->group, on_done, a);
    else
        err = core_lead(core, a->group, on_done, a);
    if (err != E_OK)
        give(a, err, text_of(err));
}

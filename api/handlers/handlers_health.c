/* handlers_health.c - for probes: /livez says whether to restart the server, /readyz whether to send members
 * to it. */
#include <stdlib.h>

#include "api/handlers/handlers.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "api/view/view_warnings.h"
#include "base/ignore.h"
#include "base/text/ip_traffic.h"
#include "base/version.h"
#include "storage/group_setting.h"

static json_t *raft_json(const struct api_health *health)
{
    json_t *raft = json_pack("{s:s, s:I, s:I, s:I, s:b, s:s*}", "role", health->raft_role, "term",
                             (json_int_t)health->term, "commit_index", (json_int_t)health->commit_index,
                             "applied_index", (json_int_t)health->applied_index, "voting", health->voting,
                             "voting_obstacle", health->voting_obstacle);
    if (raft != NULL && health->voters > 0 &&
        json_object_set_new(raft, "voters", json_integer(health->voters)) != 0) {
        json_decref(raft);
        return NULL;
    }
    return raft;
}

static json_t *health_json(const struct api_health *health)
{
    return json_pack(
        "{s:b, s:b, s:o, s:o, s:o, s:s, s:o, s:o, s:I, s:b, s:b, s:o, s:{s:I, s:I}, s:b}", "live",
        health->live, "ready", health->ready, "reason", view_text(health->reason), "node_id",
        view_hex(health->node_id, NODE_ID_LEN, ""), "listen",
        health->listen.addr.family != 0 ? view_endpoint(&health->listen) : json_null(), "version",
        QUORATE_VERSION, "started", view_date(health->started_ms), "raft", raft_json(health), "coop_epoch",
        (json_int_t)health->coop_epoch, "primary", health->primary, "witness", health->witness, "minority",
        view_minority(health->minority_ms), "policy", "revision", (json_int_t)health->policy_revision,
        "file_differs", (json_int_t)health->policy_differs, "resolves_names", true);
}

struct warnings {
    const struct api_health *server;
    json_t *list;
};

static bool add_warnings(void *context, struct bytes key, struct bytes value)
{
    struct warnings *w = context;
    struct group_record *group = malloc(sizeof(*group));
    (void)key;
    if (group == NULL)
        w->list = view_append(w->list, NULL);
    else if (group_record_decode(group, value) == E_OK)
        w->list = view_warnings(
            w->list, &group->config,
            group_serves_routers(&group->config, api_health_group(w->server, group->id).has_third_party));
    free(group);
    return true;
}

/* Consumes body. A damaged store is reported elsewhere; here it only shortens the list. */
static json_t *with_warnings(struct call *call, const struct api_health *server, json_t *body)
{
    struct store_txn *txn = NULL;
    struct warnings warnings = {server, json_array()};
    err_t err = call->options->store != NULL ? store_begin_read(call->options->store, &txn) : E_NO_CLUSTER;
    if (err == E_OK) {
        err = store_each(txn, TABLE_GROUP, (struct bytes){0}, add_warnings, &warnings);
        IGNORE(store_commit(txn));
    }
    if (json_object_set_new(body, "warnings", warnings.list) == 0 && err != E_NO_MEMORY)
        return body;
    json_decref(body);
    return NULL;
}

static void reply_health(struct call *call, struct reply *reply, bool for_ready)
{
    struct api_health health = {0};
    if (handler_refuses_query(call, reply, NULL))
        return;
    call->options->health(call->options->context, &health);
    bool known = call->user->role != ROLE_NOBODY; /* a stranger's probe learns what it needs */
    json_t *body =
        known ? health_json(&health) : json_pack("{s:b, s:b}", "live", health.live, "ready", health.ready);
    if (known && for_ready && health.ready)
        body = with_warnings(call, &health, body);
    if (for_ready ? health.ready : health.live) {
        reply_json(reply, 200, body);
        return;
    }
    reply_problem(reply, PROBLEM_NOT_READY, "%s",
                  !for_ready                 ? "The server's event loop is not responding"
                  : !known                   ? "Authenticate to see the reason"
                  : health.reason[0] != '\0' ? health.reason
                                             : "Reason unknown");
    if (body != NULL && reply->body != NULL)
        json_object_update_missing(reply->body, body);
    json_decref(body);
}

void handle_livez(struct call *call, struct reply *reply)
{
    reply_health(call, reply, false);
}

void handle_readyz(struct call *call, struct reply *reply)
{
    reply_health(call, reply, true);
}

void handle_ip_traffic(struct call *call, struct reply *reply)
{
    struct ip_traffic traffic;
    if (handler_refuses_query(call, reply, NULL))
        return;
    err_t err = ip_traffic_read(&traffic);
    json_t *body = json_object();
#define X(name, section, counter)                                                                            \
    if (err == E_OK && json_object_set_new(body, #name, json_integer((json_int_t)traffic.name)) != 0)        \
        err = E_NO_MEMORY;
    IP_TRAFFIC(X)
#undef X
    if (err == E_OK)
        reply_json(reply, 200, json_incref(body));
    else
        reply_error(reply, err, "Reading the kernel's counters");
    json_decref(body);
}

/* handlers_status.c - feeds the store to the health model, for /v1/health and /metrics. */
#include <stdlib.h>

#include "api/handlers/enrolled_branch.h"
#include "api/handlers/handlers.h"
#include "api/handlers/lookup.h"
#include "api/handlers/stale_holders.h"
#include "api/http/api_calendar.h"
#include "storage/record_departure.h"

struct survey {
    struct store_txn *txn;
    struct health *health;
    struct group_record group;
    uint64_t calendar_ms;
    struct stale_holders stale;
    json_t *absent; /* The set of branches that have been counted. */
    err_t err;
};

/* Whether the former member is a branch that belongs in the current group. */
static bool is_expected(const struct survey *s, const struct departure_record *left,
                        struct branch_record *out)
{
    struct psk_record key;
    if (lookup_branch(s->txn, &left->identity, out))
        return branch_has_group(out, left->group_id);
    if (!lookup_own_key(s->txn, &left->identity, &key) || key.psk.len == 0 ||
        !enrolled_branch_from_key(&key, out))
        return false;
    bool moved = key.enrolment.used && key.enrolment.group_id != left->group_id &&
                 left->last_ms < out->modified_ms; /* It has since enrolled in another group. */
    return !moved && enrolled_branch_add_group(out, &s->group);
}

/* A member that stays offline is eventually dropped. A branch must not look repaired then. */
static bool add_if_absent(void *context, struct bytes key, struct bytes value)
{
    struct survey *s = context;
    struct departure_record left;
    struct branch_record branch;
    struct health_verdict verdict;
    char name[ID_TEXT_MAX];
    (void)key;
    if (departure_record_decode(&left, value) != E_OK || left.group_id != s->group.id ||
        !is_expected(s, &left, &branch) ||
        ks_rows_get(s->txn, TABLE_MEMBER, member_row_key(left.group_id, &left.identity), NULL) == E_OK ||
        lookup_barred(s->txn, left.group_id, &left.identity) ||
        json_object_get(s->absent, identity_format(&left.identity, name)) != NULL)
        return true;
    health_judge_absent(s->health, &left.addr, left.left_ms, &verdict);
    health_add_member(s->health, &(struct health_subject){&left.identity, left.addr, branch.site, NULL},
                      &verdict);
    s->err = json_object_set_new_nocheck(s->absent, name, json_true()) == 0 ? E_OK : E_NO_MEMORY;
    return s->err == E_OK;
}

static err_t add_group(struct survey *s)
{
    struct row_key newest = audit_row_key(UINT64_MAX);
    struct member_record member;
    struct x509_path path;
    err_t err = stale_holders_init(&s->stale, s->txn, &s->group, s->calendar_ms);
    if (err == E_OK)
        health_add_group(s->health, &s->group);
    struct ks_rows rows = ks_rows_of_group(s->txn, TABLE_MEMBER, s->group.id, NULL, &err);
    while (ks_rows_next(&rows) &&
           ks_rows_check(&rows, member_record_decode_path(&member, &path, rows.value))) {
        lookup_add_health(s->txn, s->health, &member);
        stale_holders_add_member(&s->stale, &member, s->health);
    }
    health_add_server_list_warnings(s->health, s->group.config.name);
    if (err == E_OK)
        err = stale_holders_report(&s->stale, s->health);
    json_object_clear(s->absent);
    if (err == E_OK)
        err = store_each_before(s->txn, TABLE_DEPARTURE, (struct bytes){newest.data, newest.len},
                                add_if_absent, s);
    return s->err != E_OK ? s->err : err;
}

/* A server without a cluster has no store, and is judged all the same. */
static err_t survey(struct call *call, struct reply *reply, struct health *health)
{
    struct survey *s = calloc(1, sizeof(*s));
    err_t err = s != NULL && health != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK && call->options->store != NULL && (err = call_read(call, reply)) == E_OK) {
        s->txn = call->txn;
        s->health = health;
        s->calendar_ms = api_calendar_ms(call->options->now_ms(call->options->context));
        s->absent = json_object();
        struct ks_rows rows = ks_rows_all(call->txn, TABLE_GROUP, &err);
        while (ks_rows_next_group_record(&rows, &s->group))
            err = add_group(s);
        json_decref(s->absent);
        health_add_attempts(health);
    }
    reply->tag[0] = '\0'; /* Evidence ages without any change to the store. */
    free(s);
    return err;
}

void handle_health(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"address", NULL};
    const char *address = request_parameter(call->request, "address");
    struct addr only = {0};
    if (handler_refuses_query(call, reply, names))
        return;
    if (address != NULL && addr_parse(&only, address) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "address: expected the address of a member");
        return;
    }
    struct health *health = health_open(call->options, &only);
    err_t err = survey(call, reply, health);
    if (err == E_OK)
        reply_json(reply, 200, health_report_json(health));
    else
        reply_error(reply, err, "Reading the groups and their members");
    health_free(health);
}

/* If the store cannot be read, the other metrics are still served, and the absence of these raises an alert. */
void handle_metrics(struct call *call, struct reply *reply)
{
    char *text = NULL;
    size_t len = 0;
    if (handler_refuses_query(call, reply, NULL))
        return;
    struct health *health = health_open(call->options, NULL);
    char *counters = call->options->metrics(call->options->context);
    err_t err = survey(call, reply, health);
    FILE *out = counters != NULL && err != E_NO_MEMORY ? open_memstream(&text, &len) : NULL;
    bool complete =
        out != NULL && fputs(counters, out) != EOF && (err != E_OK || health_put_metrics(health, out));
    reply_text(reply, out != NULL && fclose(out) == 0 && complete ? text : NULL);
    free(text);
    free(counters);
    health_free(health);
}

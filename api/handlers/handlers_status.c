/* handlers_status.c - feeds the store to the health model, for /v1/health and /metrics. */
#include <stdlib.h>

#include "api/handlers/handlers.h"
#include "api/handlers/router_call.h"
#include "api/inventory/survey.h"

/* A server without a cluster has no store, and is judged all the same. */
static err_t survey(struct call *call, struct reply *reply, struct health *health)
{
    struct survey all;
    err_t err = health != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK && call->options->store != NULL && (err = call_read(call, reply)) == E_OK) {
        err = survey_init(&all, call->txn, health, NULL);
        survey_close(&all);
    }
    reply->tag[0] = '\0'; /* Evidence ages without any change to the store. */
    return err;
}

void handle_health(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"address", NULL};
    struct addr only = {0};
    if (handler_refuses_query(call, reply, names) || !router_call_filter(&only, call, reply, "address"))
        return;
    struct health *health = health_open(call->options, &only);
    err_t err = survey(call, reply, health);
    if (err == E_OK) {
        health_add_upkeep_notes(health);
        reply_json(reply, 200, health_report_json(health));
    } else {
        reply_error(reply, err, "Reading the groups and their members");
    }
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

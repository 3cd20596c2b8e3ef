#include "api/inventory/problem_watch.h"

#include "api/inventory/survey.h"
#include "base/ignore.h"

/* The interval grows with the cost of a survey, to 14 s at 100,000 branches. */
enum { INTERVAL_MS = 4000, ROUTERS_PER_MS = 10 };

uint32_t problem_watch_run(struct problem_log *log, const struct api_options *server)
{
    struct api_health own = {0};
    struct store_txn *txn = NULL;
    struct survey survey = {0};
    server->health(server->context, &own);
    if (!problem_log_begin(log, &own, server->now_ms(server->context)))
        return INTERVAL_MS;
    struct health *health = health_open_logged(server, NULL, log);
    if (health == NULL)
        return INTERVAL_MS;
    err_t err = own.has_quorum ? store_begin_read(server->store, &txn) : E_NO_QUORUM;
    if (err == E_OK)
        err = survey_init(&survey, txn, health, NULL);
    const uint32_t interval_ms = INTERVAL_MS + (uint32_t)(survey.routers.count / ROUTERS_PER_MS);
    problem_log_end(log, health, err == E_OK);
    survey_close(&survey);
    if (txn != NULL)
        IGNORE(store_commit(txn));
    health_free(health);
    return interval_ms;
}

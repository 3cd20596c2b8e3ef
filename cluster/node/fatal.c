#include "cluster/node/fatal.h"

#include "base/event.h"
#include "cluster/node/node.h"
#include "proto/crypto/failure.h"

void fatal_log_old_build(const struct cluster *c)
{
    event(BUILD_TOO_OLD, c->build->level, MAX(c->level_heard, c->state.level));
}

void cluster_log_failure(const char *object, err_t err)
{
    if (err == E_CRYPTO)
        event(CRYPTO_FAILED, object, crypto_failure_text());
    else
        event(STORAGE_FAILED, object, err_text(err));
}

void fatal_stop(struct cluster *c, err_t err, const char *reason)
{
    if (node_has_failed(c))
        return;
    c->failure = reason;
    if (err == E_OLD_BUILD)
        fatal_log_old_build(c);
    else if (err != E_STALE || (c->conditions & MUST_REJOIN) == 0) /* A stop to rejoin is no failure. */
        cluster_log_failure(reason, err);
    conditions_set(c, CONDITION_BIT(STOPPING), true);
    pending_cancel_all(c);
    if (c->options.on_fatal != NULL)
        c->options.on_fatal(c->options.context, err, reason);
}

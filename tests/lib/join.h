/* join.h - opens a cluster and joins one first if necessary, as server/daemon/join.c does, but blocking. */
#ifndef TESTS_LIB_JOIN_H
#define TESTS_LIB_JOIN_H

#include <stdio.h>
#include <unistd.h>

#include "base/event.h"
#include "base/tcp_ask.h"
#include "cluster/cluster_admin.h"
#include "cluster/services/joiner.h"

struct test_join {
    struct endpoint at;
    const char *token; /* may be NULL */
    bool reserved;
    /* Waits for delay_ms and exchanges one message. NULL: over TCP. */
    err_t (*call)(const struct test_join *join, unsigned delay_ms, struct bytes request,
                  uint8_t reply[JOIN_ANSWER_MAX], size_t *reply_len);
    void *context;
};

static inline err_t test_open_or_join(struct cluster **out, const struct cluster_options *options,
                                      struct test_join join)
{
    char saved[JOIN_TOKEN_TEXT_MAX];
    struct joiner joiner;
    err_t err = cluster_open(out, options);
    if (err == E_NO_CLUSTER && cluster_rejoin_load(options->data_dir, &join.at, saved) == E_OK)
        join.token = saved;
    if (err != E_NO_CLUSTER || join.token == NULL)
        return err;
    err = joiner_init(&joiner, options, join.token, join.reserved);
    bool send = err == E_OK;
    for (unsigned delay_ms = 0; send; delay_ms = JOIN_PAUSE_MS) {
        uint8_t reply[JOIN_ANSWER_MAX];
        size_t len = 0;
        struct bytes request = {joiner.request, joiner.request_len};
        if (join.call != NULL) {
            err = join.call(&join, delay_ms, request, reply, &len);
        } else {
            usleep(delay_ms * 1000);
            err = tcp_ask("", NULL, &join.at, request, reply, sizeof(reply), &len, JOIN_TIMEOUT_MS);
        }
        if (err == E_OK)
            err = joiner_receive(&joiner, options, (struct bytes){reply, len});
        send = joiner_should_retry(&joiner, err);
    }
    joiner_close(&joiner);
    if (err != E_OK)
        event(JOIN_FAILED, join_why(err));
    return err == E_OK ? cluster_open(out, options) : err;
}

#endif

#include "server/daemon/startup.h"

struct transition {
    enum startup_phase next;
    enum startup_action action;
};

/* The transitions that depend only on the phase and the event. */
static const struct transition transitions[PHASE_COUNT][STARTUP_EVENT_COUNT] = {
    [PHASE_WAIT_ADDRESS][ON_TICK] = {PHASE_WAIT_ADDRESS, DO_CHECK_ADDRESS},
    [PHASE_WAIT_ADDRESS][ON_ADDRESS_READY] = {PHASE_WAIT_NAME, DO_RESOLVE_NAME},
    [PHASE_WAIT_NAME][ON_NAME_READY] = {PHASE_OPENING, DO_OPEN},
    [PHASE_OPENING][ON_OPENED] = {PHASE_RUNNING, DO_SERVE},
    [PHASE_OPENING][ON_TOKEN_FOUND] = {PHASE_JOINING, DO_JOIN},
    [PHASE_WAIT_CLUSTER][ON_TICK] = {PHASE_WAIT_CLUSTER, DO_CHECK_TOKEN},
    [PHASE_WAIT_CLUSTER][ON_TOKEN_FOUND] = {PHASE_JOINING, DO_JOIN},
    [PHASE_WAIT_CLUSTER][ON_JOIN_COMMAND] = {PHASE_JOINING, DO_JOIN},
    [PHASE_BOOTSTRAPPING][ON_TICK] = {PHASE_BOOTSTRAPPING, DO_QUERY_PEERS},
    [PHASE_BOOTSTRAPPING][ON_BOOTSTRAP_CREATE] = {PHASE_OPENING, DO_CREATE},
    [PHASE_BOOTSTRAPPING][ON_BOOTSTRAP_JOIN] = {PHASE_JOINING, DO_JOIN},
    [PHASE_BOOTSTRAPPING][ON_BOOTSTRAP_REFUSED] = {PHASE_WAIT_CLUSTER, DO_ASK_OPERATOR},
    [PHASE_BOOTSTRAPPING][ON_JOIN_COMMAND] = {PHASE_JOINING, DO_JOIN},
    [PHASE_JOINING][ON_OPENED] = {PHASE_RUNNING, DO_SERVE},
};

bool startup_is_commanded(const struct startup *startup)
{
    return startup->cause == ON_INIT_COMMAND || startup->cause == ON_JOIN_COMMAND;
}

static struct transition choose(const struct startup *s, enum startup_event event,
                                struct startup_settings settings)
{
    const struct transition stop = {PHASE_STOPPING, DO_SHUT_DOWN}, create = {PHASE_OPENING, DO_CREATE};
    bool may_init = !settings.join && !settings.peers;
    if (event == ON_STOP && s->phase != PHASE_STOPPING)
        return stop;
    if (event == ON_INIT_COMMAND && s->phase == PHASE_WAIT_CLUSTER && may_init)
        return create;
    if (event == ON_EMPTY && s->phase == PHASE_OPENING) {
        if (settings.init && may_init)
            return create;
        return settings.peers ? (struct transition){PHASE_BOOTSTRAPPING, DO_BEGIN_BOOTSTRAP}
                              : (struct transition){PHASE_WAIT_CLUSTER, DO_ASK_OPERATOR};
    }
    if ((event == ON_OPEN_FAILED && s->phase == PHASE_OPENING) ||
        ((event == ON_OPEN_FAILED || event == ON_JOIN_FAILED) && s->phase == PHASE_JOINING)) {
        /* An operator can repeat the command, and the next bootstrap round repeats a join request. */
        bool retried = startup_is_commanded(s) || (event == ON_JOIN_FAILED && s->cause == ON_BOOTSTRAP_JOIN);
        return retried ? (struct transition){s->previous, DO_NOTHING} : stop;
    }
    struct transition fixed = transitions[s->phase][event];
    return fixed.action != DO_NOTHING ? fixed : (struct transition){s->phase, DO_NOTHING};
}

enum startup_action startup_step(struct startup *startup, enum startup_event event,
                                 struct startup_settings settings)
{
    struct transition chosen = choose(startup, event, settings);
    if (chosen.next != startup->phase)
        *startup = (struct startup){.phase = chosen.next, .previous = startup->phase, .cause = event};
    return chosen.action;
}

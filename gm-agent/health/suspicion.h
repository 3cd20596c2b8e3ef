/* suspicion.h - a fault that the configuration suggests, and that traffic can disprove. Pure.
 *
 * The evidence does not age, because a site may be idle for days. It ends with the configuration under which it
 * was gathered. */
#ifndef GM_AGENT_HEALTH_SUSPICION_H
#define GM_AGENT_HEALTH_SUSPICION_H

#include <stdbool.h>
#include <stdint.h>

/* Starts zeroed. */
struct suspicion {
    uint64_t basis;
    unsigned missing;      /* The evidence that has not been seen, as bits. 0 if none is needed. */
    uint64_t confirmed_ms; /* UINT64_MAX while it waits for its trigger */
    bool just_disproved;   /* The evidence belongs to the configuration that is read next. */
};

struct suspicion_facts {
    uint64_t basis;        /* A digest of the configuration, or 0 if it suggests no fault. */
    unsigned needed, seen; /* All the evidence that disproves the fault, and that since the previous call. */
    uint64_t now_ms;
    uint64_t first_wait_ms, renewal_wait_ms; /* For traffic to disprove it, and to do so again. */
    bool rereading;                          /* The configuration is being read, and basis may be outdated. */
    unsigned trigger;                        /* If not 0, the fault matters only after this has been seen. */
};

/* Returns true while the fault must be reported. A change that the caller has not seen yet may be what lets the
 * traffic pass, so it must read the configuration again when missing becomes 0. */
bool suspicion_update(struct suspicion *suspicion, const struct suspicion_facts *facts);

#endif

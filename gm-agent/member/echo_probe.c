#include "gm-agent/member/echo_probe.h"

#include <sys/param.h>

#include "base/event.h"

void echo_probe_init(struct echo_probe *p, const struct gm_datapath_config *config, uint64_t now_ms)
{
    *p = (struct echo_probe){.count = config->probe_count};
    for (size_t i = 0; i < p->count; i++) {
        p->targets[i].addr = config->probe[i];
        p->targets[i].due_ms = now_ms + ECHO_PROBE_STAGGER_MS * (uint64_t)(i + 1);
    }
}

const char *echo_verdict_name(enum echo_verdict verdict)
{
    static const char *const names[] = {"unknown", "no answer", "clear", "black hole"};
    return names[verdict];
}

static void try_length(struct echo_target *t, int phase, uint32_t len)
{
    t->phase = phase;
    t->len = len;
    t->tries = 0;
    t->due_ms = 0;
}

/* Ends the round, and logs a black hole that has appeared, changed or disappeared. */
static void conclude(struct echo_target *t, enum echo_verdict verdict, uint32_t measured_mtu, uint64_t now_ms)
{
    char host[ADDR_TEXT_MAX];
    addr_format(&t->addr, host);
    if (verdict == ECHO_BLACK_HOLE && (t->verdict != ECHO_BLACK_HOLE || t->measured_mtu != measured_mtu))
        event(PATH_BLACK_HOLE, host, measured_mtu, t->known_mtu);
    else if (verdict == ECHO_CLEAR && t->verdict == ECHO_BLACK_HOLE)
        event(PATH_BLACK_HOLE_GONE, host, t->known_mtu);
    if (verdict != t->verdict || t->since_ms == 0)
        t->since_ms = now_ms != 0 ? now_ms : 1;
    t->verdict = verdict;
    t->measured_mtu = measured_mtu;
    t->phase = PROBE_IDLE;
    t->due_ms = now_ms + ECHO_PROBE_ROUND_MS;
}

static void try_full(struct echo_probe *p, struct echo_target *t, uint64_t now_ms)
{
    t->known_mtu = t->high = p->get_known_mtu(p->context, (size_t)(t - p->targets));
    if (t->known_mtu <= ECHO_PROBE_SHORT)
        conclude(t, ECHO_UNKNOWN, 0, now_ms); /* There is no route to the host. */
    else
        try_length(t, PROBE_FULL, t->known_mtu);
}

static void bisect(struct echo_probe *p, struct echo_target *t, uint64_t now_ms)
{
    if (t->high - t->low > ECHO_PROBE_STEP)
        try_length(t, PROBE_BISECT, t->low + (t->high - t->low) / 2);
    else if (p->get_known_mtu(p->context, (size_t)(t - p->targets)) < t->known_mtu)
        try_full(p, t, now_ms); /* An ICMP error has lowered the MTU. */
    else
        conclude(t, ECHO_BLACK_HOLE, t->low, now_ms);
}

static void on_timeout(struct echo_probe *p, struct echo_target *t, uint64_t now_ms)
{
    if (t->phase == PROBE_IDLE) {
        try_length(t, PROBE_SHORT, ECHO_PROBE_SHORT);
    } else if (t->phase == PROBE_FULL) {
        try_length(t, PROBE_RECHECK, ECHO_PROBE_SHORT);
    } else if (t->phase == PROBE_BISECT) {
        t->high = t->len;
        bisect(p, t, now_ms);
    } else { /* Short packets are lost too, so the length is not the cause. */
        conclude(t, ECHO_SILENT, 0, now_ms);
    }
}

bool echo_probe_next(struct echo_probe *p, uint64_t now_ms, size_t *target, uint32_t *len, uint16_t *seq)
{
    for (size_t i = 0; i < p->count; i++) {
        struct echo_target *t = &p->targets[i];
        if (now_ms >= t->due_ms && (t->phase == PROBE_IDLE || t->tries >= ECHO_PROBE_TRIES))
            on_timeout(p, t, now_ms);
        if (now_ms < t->due_ms)
            continue;
        t->tries++;
        t->due_ms = now_ms + ECHO_PROBE_WAIT_MS;
        *target = i;
        *len = t->len;
        *seq = ++t->seq;
        return true;
    }
    return false;
}

void echo_probe_answer(struct echo_probe *p, size_t target, uint16_t seq, uint32_t len, uint64_t now_ms)
{
    struct echo_target *t = target < p->count ? &p->targets[target] : NULL;
    if (t == NULL || t->phase == PROBE_IDLE || len != t->len || (uint16_t)(t->seq - seq) >= t->tries)
        return; /* The reply is late or unrelated. */
    if (t->phase == PROBE_SHORT) {
        try_full(p, t, now_ms);
    } else if (t->phase == PROBE_FULL) {
        conclude(t, ECHO_CLEAR, t->known_mtu, now_ms);
    } else {
        t->low = t->len;
        bisect(p, t, now_ms);
    }
}

uint64_t echo_probe_wake_ms(const struct echo_probe *p)
{
    uint64_t at_ms = UINT64_MAX;
    for (size_t i = 0; i < p->count; i++)
        at_ms = MIN(at_ms, p->targets[i].due_ms);
    return at_ms;
}

/* guess.h - how often an address was wrong about who it is. A token is 32 drawn octets and cannot be guessed; this keeps those who try from
 * costing anything, and from filling the log. Pure: the caller has the clock and the lock. */
#ifndef API_HTTP_GUESS_H
#define API_HTTP_GUESS_H

#include "base/addr.h"

enum {
    GUESS_ADDRESS_MAX = 128, /* addresses remembered; the oldest makes room */
    GUESS_WRONG_MAX = 20, /* wrong tokens from one address (IPv6: one /64) within GUESS_MS; then it waits */
    GUESS_MS = 60000,
};

struct guess_row {
    struct addr from; /* family 0: free */
    uint32_t wrong;
    uint64_t since_ms;
};
struct guess {
    struct guess_row rows[GUESS_ADDRESS_MAX];
};

/* Seconds for which invalid tokens from that address are answered with 429; 0: with 401. */
unsigned guess_wait_s(const struct guess *guess, const struct addr *from, uint64_t now_ms);
/* Another wrong one. */
void guess_wrong(struct guess *guess, const struct addr *from, uint64_t now_ms);

#endif

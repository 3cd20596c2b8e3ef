/* tcp_ask.h - a blocking exchange with a key server's join port, for a member that enrols. Each message is a
 * u32 length followed by its bytes. The messages are authenticated, so the connection is plain TCP. */
#ifndef BASE_TCP_ASK_H
#define BASE_TCP_ASK_H

#include "base/addr.h"

enum { TCP_ASK_LENGTH_LEN = 4 };

/* An empty vrf is the default VRF. The kernel selects the source if 'from' is NULL or cannot be used.
 * E_AGAIN: timed out; E_IO: refused or closed; E_LIMIT: the answer exceeds cap. */
err_t tcp_ask(const char *vrf, const struct endpoint *from, const struct endpoint *at, struct bytes request,
              uint8_t *answer, size_t cap, size_t *answer_len, unsigned limit_ms);

#endif

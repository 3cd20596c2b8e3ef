/* selector.h - one entry of a group's policy, as of an access list: which packets it means, and whether they
 * are protected or pass in clear. Of a list the first entry that matches decides. Pure. */
#ifndef PROTO_GROUP_SELECTOR_H
#define PROTO_GROUP_SELECTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/addr.h"
#include "base/wire.h"

/* 0 protocol or port: any; ports only with TCP, UDP, SCTP. src and dst are of one family. */
struct selector {
    struct prefix src;
    struct prefix dst;
    uint8_t protocol;
    uint16_t src_port;
    uint16_t dst_port;
    bool deny; /* passes in clear */
};

bool selector_equal(const struct selector *a, const struct selector *b);
/* Does wide match every packet that narrow matches? Both may deny or permit. */
bool selector_covers(const struct selector *wide, const struct selector *narrow);
/* Is there a packet that both match? */
bool selector_meets(const struct selector *a, const struct selector *b);
/* The packets that both match. The selectors must meet. */
struct selector selector_intersection(const struct selector *a, const struct selector *b);
/* The same entry for the return traffic. */
struct selector selector_mirror(const struct selector *entry);
/* Converts a range of IPv4 or IPv6 addresses. E_UNSUPPORTED unless it is a prefix. */
err_t prefix_from_range(struct prefix *out, struct bytes first, struct bytes last);
/* The encoding of an ACL in a member's state file and in an enrolment answer. Reading returns the count. */
void selector_list_write(struct writer *w, const struct selector *entries, size_t count);
size_t selector_list_read(struct reader *r, struct selector *out, size_t max);

#endif

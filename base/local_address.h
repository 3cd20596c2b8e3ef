/* local_address.h - whether an IP address belongs to this host.
 *
 * A successful bind() is no proof: with ip_nonlocal_bind, which hosts that run keepalived or HAProxy usually
 * set, it succeeds for every address. The probe needs neither netlink nor privileges, and sends nothing. */
#ifndef BASE_LOCAL_ADDRESS_H
#define BASE_LOCAL_ADDRESS_H

#include "base/addr.h"

/* What the kernel says about an address. A question that it fails to answer counts in favour of the address, so
 * that the real problem is reported when a socket is bound. */
struct address_probe {
    bool can_bind;    /* false also during duplicate address detection */
    bool is_assigned; /* to an interface, or covered by a local route */
};

/* vrf is the name of a VRF device, or empty. A wildcard address passes both tests. */
struct address_probe local_address_probe(const struct addr *addr, const char *vrf);
bool local_address_is_own(struct address_probe probe);               /* performs no I/O */
bool local_address_exists(const struct addr *addr, const char *vrf); /* both of the above */

#endif

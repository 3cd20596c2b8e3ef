/* snapshot.h - gives a guard or backend under test the host snapshot, as the reconciler does. */
#ifndef TESTS_UNIT_GM_AGENT_SNAPSHOT_H
#define TESTS_UNIT_GM_AGENT_SNAPSHOT_H

#include "gm-agent/datapath/guard/guard_table.h"
#include "tests/lib/test.h"

/* Reads the current network namespace. The result is valid until the next call. */
static UNUSED const struct topology *snapshot(const struct gm_datapath_config *of)
{
    static struct topology topology;
    static struct topology_peers peers;
    struct netlink_socket *route, *nft;
    assert_ok(netlink_socket_open(&route, NETLINK_ROUTE, 0));
    assert_ok(netlink_socket_open(&nft, NETLINK_NETFILTER, 0));
    assert_ok(guard_table_read_peers(nft, of, &peers));
    assert_ok(topology_read(&topology, of, route, &peers));
    netlink_socket_close(route);
    netlink_socket_close(nft);
    return &topology;
}

#endif

/* raft_transport_lookup.c - which address to dial for a peer's DNS name. Every connection attempt resolves the
 * name again, with at most one lookup per peer in progress. If DNS fails or is slow, the last known address is
 * dialed. A wrong address does no harm, because the certificate identifies the peer. */
#include "base/event.h"
#include "cluster/link/raft_transport_hub.h"

bool hub_lookup_begin(struct hub *hub, int slot)
{
    struct hub_lookup *lookup = &hub->peers[hub->slots[slot].peer].lookup;
    if (lookup->running || lookup->late) {
        lookup->late = false;
        return false;
    }
    lookup->running = true;
    return true;
}

/* Keeps an address that worked, and otherwise takes the next one in numerical order. The order of the answer is
 * no guide: DNS servers rotate it, so a rotating index can hit the same dead address every time. */
static struct addr choose(const struct hub_peer *peer, const struct host_addresses *found)
{
    const struct addr *lowest = &found->list[0], *next = NULL;
    for (const struct addr *a = found->list; a < found->list + found->count; a++) {
        int order = addr_compare(a, &peer->lookup.address);
        if (order == 0 && peer->failures == 0)
            return *a;
        if (order > 0 && (next == NULL || addr_compare(a, next) < 0))
            next = a;
        if (addr_compare(a, lowest) < 0)
            lowest = a;
    }
    return next != NULL ? *next : *lowest;
}

void hub_lookup_end(struct hub *hub, const uint8_t id[NODE_ID_LEN], const struct host_addresses *found,
                    bool late)
{
    int peer = hub_find(hub, id);
    if (peer < 0 || hub->stopping)
        return;
    struct hub_lookup *lookup = &hub->peers[peer].lookup;
    if (found->count > 0)
        lookup->address = choose(&hub->peers[peer], found);
    else if (!lookup->failed)
        event(NAME_UNRESOLVED, hub->peers[peer].peer.host, found->error);
    lookup->failed = found->count == 0;
    lookup->running = false;
    lookup->late = late;
}

struct endpoint hub_lookup_endpoint(struct hub *hub, int slot)
{
    const struct hub_peer *peer = &hub->peers[hub->slots[slot].peer];
    struct endpoint at = {peer->lookup.address, peer->peer.port};
    if (at.addr.family != 0)
        endpoint_format(&at, hub->slots[slot].remote);
    return at;
}

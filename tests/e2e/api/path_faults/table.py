"""Each row has its own group, and all run at once. A row's fault is at the first site."""
import argparse
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from network import CRASH, Failure, create_cluster, create_wan, eventually, require, shell
from ring import Ring

LOSS_S, SIZE_S = 180, 600  # the deadlines of docs/monitor/health.md
QUICK_ROWS = 4  # run with short timers unless others are named


def start_working(ring):
    ring.start()
    ring.await_status(LOSS_S)


def outbound_loss(ring):
    ring.drop(f"ip saddr {ring.first.network}")
    ring.start()
    status = ring.outbound, "broken", "site-paths-broken", "from it to other sites"
    ring.await_status(LOSS_S, *status)
    ring.neighbours[0].run("systemctl restart gm-agent")
    ring.await_status(60, *status)
    ring.await_unverified({ring.first: "no working path from it"})
    ring.repair()
    ring.await_status(60)
    ring.await_unverified({})
    ring.first.edit(r"^datapath = \{", 'datapath = { path_probes = "off";')
    ring.await_unverified({ring.first: "probes are switched off"}, f"on 1 branch ({ring.first.address})")


def inbound_loss(ring):
    start_working(ring)
    ring.drop(f"ip daddr {ring.first.network}")
    status = ring.inbound, "broken", "site-paths-broken", "to it from other sites"
    ring.await_status(LOSS_S, *status)
    ring.set_group(path_probes="off")
    ring.await_status(60)
    require(not ring.paths(), "the group still has paths")
    ring.await_unverified(dict.fromkeys(ring.sites, "probes are switched off"), "for its 4 branches")
    for site in ring.sites:  # Their next reports have no neighbours.
        site.run("systemctl restart gm-agent")
    ring.await_status(60)
    ring.set_group(path_probes="on")
    ring.await_status(LOSS_S, *status)


def size_limit(ring):
    start_working(ring)
    ring.drop(f"ip saddr {ring.first.network} ip length > 1400")
    found = ring.await_status(SIZE_S, ring.outbound, "limited", "site-mtu", r"from it to .* set (datapath.mtu = (\d+)) \(user\) on it")
    size = int(found[2])
    for length, arrives in (size, True), (size + 33, False):
        ping = ring.first.host.run(f"ping -nq -c 1 -W 5 -M do -s {length - 28} {ring.opposite.host.address}", check=False)
        require((ping.returncode == 0) == arrives, f"the limit is not {size}")
    ring.first.edit(r"^datapath = \{", f"datapath = {{ mtu = {size};")
    ring.await_status(LOSS_S)
    ring.set_group(kek={"ack": "none"})
    ring.await_unverified({}, "acknowledgements are switched off for 4 branches")


def route_to_neighbour(ring):
    start_working(ring)
    a, b = ring.first, ring.neighbours[0]
    ring.drop(f"ip saddr {a.network} ip daddr {b.network}")
    ring.await_status(LOSS_S, {(a, b)}, "broken", "path-broken", f"from {a.address} to {b.address}")
    ring.await_unverified(dict.fromkeys((a, b), "one of its paths is faulty"))
    ring.servers[1].run(f"ksctl path accept {a.address} {b.address}")
    ring.await_status(30, {(a, b)}, "accepted")
    ring.await_unverified({}, "the faults of 1 path are accepted")
    b.run("systemctl restart gm-agent")
    ring.await_status(60, {(a, b)}, "accepted")
    ring.hold_status(LOSS_S * scale, {(a, b)}, "accepted")


def route_to_other_site(ring):
    start_working(ring)
    ring.drop(f"ip saddr {ring.first.network} ip daddr {ring.opposite.network}")
    ring.hold_status(LOSS_S * scale)
    begun = time.monotonic()
    check = ring.servers[2].json(f"ksctl path {ring.first.host.address} {ring.opposite.address}")
    print(f"     {ring.group} after {time.monotonic() - begun:.0f} s: {check['summary']}")
    require([direction["state"] for direction in check["directions"]] == ["broken", "works"] and check["shared_key"], str(check))


def failed_wan(ring):
    start_working(ring)
    for direction in "saddr", "daddr":
        ring.drop(f"ip {direction} {{ {ring.first.address}, {ring.first.network} }}")
    ring.await_status(LOSS_S, ring.inbound | ring.outbound, "unverified", "unreachable")
    ring.repair()
    ring.await_status(LOSS_S)


def narrow_link_and_hosts_off(ring):
    start_working(ring)
    shell(f"ip route change {ring.first.network} via {ring.first.address} mtu 1400")
    ring.opposite.host.run("ip address flush dev eth0")
    ring.hold_status(SIZE_S * scale)


def stay_unverified(ring, pairs):
    ring.await_status(LOSS_S, pairs, "unverified")
    ring.hold_status(2 * LOSS_S * scale, pairs, "unverified")


def isolated_spokes(ring):
    spokes = ", ".join(site.network for site in ring.sites[1:])
    ring.drop(f"ip saddr {{ {spokes} }} ip daddr {{ {spokes} }}")
    ring.start()
    stay_unverified(ring, {pair for pair in ring.paths() if ring.first not in pair})


def unrouted_address(ring):
    ring.drop(f"ip daddr {ring.first.host.gateway}")
    ring.start()
    stay_unverified(ring, ring.inbound)


def new_unrouted_lan(ring):
    start_working(ring)
    ring.first.run("ip address add 192.168.200.1/23 dev lan0")
    eventually(LOSS_S, lambda: require("192.168.200.0/23" in str(ring.servers[0].api("/v1/paths")), "the site keeps its probe address"))
    stay_unverified(ring, {(site, ring.first) for site in ring.sites})


def run(name, ring):
    try:
        ROWS[name](ring)
        backend = servers[0].api(f"/v1/branches/{ring.first.address}")["backend"]
        require(options.expect_backend in (None, backend), f"the agents have selected the {backend} backend")
        ring.stop()
        require(not any(CRASH.search(server.log()) for server in servers), "a key server has crashed")
    except Failure as failure:
        print(f"FAIL {ring.group} {name}: {failure}")
        return False
    print(f"ok   {ring.group} {name}")
    return True


ROWS = {row.__name__.replace("_", "-"): row
        for row in (outbound_loss, inbound_loss, size_limit, route_to_neighbour, route_to_other_site, failed_wan,
                    narrow_link_and_hosts_off, isolated_spokes, unrouted_address, new_unrouted_lan)}
parser = argparse.ArgumentParser(prog="path_faults.sh")
parser.add_argument("--default-timers", action="store_true", help="instead of a report every 30 seconds and a probe every second")
parser.add_argument("--expect-backend", help="fail unless the agents select this backend")
parser.add_argument("rows", nargs="*", metavar="ROW", help=", ".join(ROWS))
options = parser.parse_args()
if unknown := set(options.rows) - set(ROWS):
    parser.error(f"unknown rows: {', '.join(unknown)}")
scale = 1 if options.default_timers else 1 / 10
for number in signal.SIGTERM, signal.SIGINT:
    signal.signal(number, lambda *_: os._exit(1))  # Process 1 has no default action. Its exit ends all other processes.
create_wan()
servers = create_cluster(1)
names = options.rows or list(ROWS)[:None if options.default_timers else QUICK_ROWS]
with ThreadPoolExecutor(2) as pool:
    rings = list(pool.map(lambda i: Ring(servers, i + 1, None if options.default_timers else 30), range(len(names))))
with ThreadPoolExecutor(len(names)) as pool:
    results = list(pool.map(run, names, rings))
print(f"{results.count(True)} passed, {results.count(False)} failed")
sys.exit(not all(results))

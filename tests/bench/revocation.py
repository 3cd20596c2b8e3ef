"""revocation.py PART - called by revocation.sh, in the network that it made: measure CASE SIZE MEMBERS, or table."""
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import time

import lab
from one_way import Probes

DIR = pathlib.Path(lab.DIR)
FIGURES = DIR / "figures.json"
REMOVED, OFFLINE = 3, 5
PATIENCE_S = 300
QUIET_S = 3  # without an arrival, after which a direction counts as cut off


def request(method, path):
    with contextlib.closing(lab.SocketConnection(f"{DIR}/ks2.data/ksd.sock", 30)) as connection:
        connection.request(method, path, "{}" if method == "POST" else None, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        data = answer.read()
    if answer.status >= 300:
        raise SystemExit(f"NOT OK - {method} {path}: {answer.status} {data}")
    return json.loads(data)


def wait(what, condition):
    if not lab.wait_until(PATIENCE_S, condition, 0.5):
        raise SystemExit(f"NOT OK - timed out waiting for {what}")


def nft(site, commands):
    subprocess.run(["ip", "netns", "exec", f"{os.environ['NETLAB']}-gm{site}", "nft", commands], check=True)


@contextlib.contextmanager
def without_key_servers(site):
    """The router hears no rekey, so it keeps its keys as a stolen one would."""
    nft(site, "add table ip bench; add chain ip bench in { type filter hook input priority 0; }; "
              "add rule ip bench in udp dport 848 drop")
    try:
        yield
    finally:
        nft(site, "delete table ip bench")


def crowd_samples(since):
    path = DIR / "crowd.log"
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [s for s in (json.loads(line) for line in lines if line.startswith("{")) if s["time_ms"] / 1000 >= since]


def measure(case, size, members):
    wait("the registrations", lambda: request("GET", "/v1/groups/G1")["member_count"] == int(members))
    flows = [(1, 2), (2, 1), (1, REMOVED), (REMOVED, 1), (2, REMOVED), (REMOVED, 2)]
    probes = Probes(flows, 0.02)
    wait("traffic", lambda: all(probes.last_arrival(*flow) for flow in flows))
    wait("the first reports", lambda: request("GET", "/v1/health")["groups"][0]["members"]["unknown"] == 0)
    with without_key_servers(REMOVED), without_key_servers(OFFLINE):
        since = time.time()
        request("POST", f"/v1/groups/G1/members/10.1.{12 + REMOVED}.2/remove")

        def cut_off(field, *directions):
            """Returns the last time at which a router or an agent of the crowd still used the removed router's key."""
            times = [probes.last_arrival(*flow) for flow in directions]
            return max(times + [sample["time_ms"] / 1000 for sample in crowd_samples(since) if sample[field]])

        def ends():
            return (cut_off("first_key_senders", (1, REMOVED), (2, REMOVED)),
                    cut_off("first_key_receivers", (REMOVED, 1), (REMOVED, 2)))

        wait("the cut-off", lambda: max(ends()) < time.time() - QUIET_S)
    lost, sent = map(sum, zip(probes.lost(1, 2, since), probes.lost(2, 1, since)))
    probes.stop()
    broken = max((sample["broken_pairs"] for sample in crowd_samples(since)), default=0)
    row = [case, size, *(round(end - since, 1) for end in ends()), f"{lost} of {sent}", broken, f"{os.getloadavg()[0]:.1f}"]
    print("#", *row)
    FIGURES.write_text(json.dumps((json.loads(FIGURES.read_text()) if FIGURES.exists() else []) + [row]))


def table():
    rows = json.loads(FIGURES.read_text())
    baseline = {size: max(reads, sends) for _, size, reads, sends, *_ in rows}
    lab.table([(case, size, f"{reads:.1f}", f"{sends:.1f}", f"{max(reads, sends) / baseline[size]:.2f}", *map(str, rest))
               for case, size, reads, sends, *rest in rows],
              ("case", "members", "it reads for, s", "it is accepted for, s", f"ratio to {rows[-1][0]}", "packets lost",
               "broken pairs in the crowd", "load"))


if __name__ == "__main__":
    {"measure": measure, "table": table}[sys.argv[1]](*sys.argv[2:])

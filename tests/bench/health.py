"""health.py PART SIZE - called by health.sh (provision, baseline, current) and listing.sh (listing), in their network."""
import json
import os
import statistics
import sys
import time

import lab
from cluster import cpu_s
from scale import BULK, DIR, PSK, address, branch, request, wait

PATHS = "/v1/health", "/metrics", "/v1/overview", "/v1/members?trouble=any", "/v1/members", "/v1/branches"
NEW_PATHS = "/v1/branches?state=attention", "/v1/branches?sort=last_contact", "/v1/branches?q=York", "/v1/branches?name=York"
LOOKUPS = f"/v1/branches/{address(7)}", f"/v1/groups/G1/members/{address(7)}"
LISTING = "/v1/branches?limit=1000"  # All its pages are read.
ROUNDS, LISTING_ROUNDS = 61, 3


def provision(size):
    for first in range(0, size, BULK):
        request(1, "POST", "/v1/branches", {"branches": [branch(i) for i in range(first, min(first + BULK, size))]})
    (DIR / "crowd.csv").write_text("address,secret\n" + "".join(f"{address(i)},{PSK}{address(i)}\n" for i in range(size)))


def request_cpu_ms(path):
    """The event loop is left out, because it serves the agents meanwhile."""
    pid = int((DIR / "ksd1.pid").read_text())

    def worker_cpu_s():
        with open(f"/proc/{pid}/schedstat") as file:
            return cpu_s(pid) - int(file.read().split()[0]) / 1e9

    before = worker_cpu_s()
    page = request(1, "GET", path)
    while path == LISTING and page["next"]:
        page = request(1, "GET", f"{path}&cursor={page['next']}")
    return (worker_cpu_s() - before) * 1e3


def measure(paths, count=ROUNDS):
    """Returns each path's lowest and median time. The paths take turns, so that a slow period affects all alike."""
    rounds = [[request_cpu_ms(path) for path in paths] for _ in range(count)]
    return {path: (min(times), statistics.median(times)) for path, times in zip(paths, zip(*rounds))}


def baseline(size):
    wait("the first reports", lambda: request(1, "GET", "/v1/health")["groups"][0]["members"]["healthy"] == size, 5)
    (DIR / "baseline.json").write_text(json.dumps(measure(PATHS + LOOKUPS) | measure([LISTING], LISTING_ROUNDS)))


def current(size):
    upgraded = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())

    def all_have_reported():
        page = request(1, "GET", "/v1/branches?sort=last_contact&limit=1")
        return page["counts"]["healthy"] == size and page["branches"][0]["last_contact"] >= upgraded

    wait("a report from every branch", all_have_reported, 10)
    before = json.loads((DIR / "baseline.json").read_text())
    after = measure(PATHS + LOOKUPS + NEW_PATHS) | measure([LISTING], LISTING_ROUNDS)
    for i, statistic in enumerate(("lowest", "median")):
        lab.table([(path, f"{ms[i]:.1f}", *((f"{before[path][i]:.1f}", f"{ms[i] / before[path][i]:.2f}") if path in before else ("", "")))
                   for path, ms in after.items()],
                  (f"{statistic} CPU ms, {size} branches, load average {os.getloadavg()[0]:.1f}", "current", "baseline", "ratio"))


def listing(size):
    costs = []
    for count in size // 10, size:
        provision(count)
        costs.append(measure([LISTING], LISTING_ROUNDS)[LISTING][1])
        lookup_ms = measure(LOOKUPS[:1])[LOOKUPS[0]][1]
        print(f"{count} branches: median CPU time {costs[-1]:.0f} ms for the list, {lookup_ms:.2f} ms for one branch")
    print(f"ratio {costs[1] / costs[0]:.1f}")


if __name__ == "__main__":
    {"provision": provision, "baseline": baseline, "current": current, "listing": listing}[sys.argv[1]](int(sys.argv[2]))

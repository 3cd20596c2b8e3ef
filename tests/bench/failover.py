"""failover.py measure BUILD FAULT | report - called by failover.sh, in the network that it made.

The primary fails at time 0. Then:
  commit         a surviving server answers a rekey request with 202, so a new primary has committed it
  registration   the first registration that began after time 0 completes. One begins every 25 ms, at the servers in turn
"""
import json
import os
import random
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import lab

RESULTS = f"{lab.DIR}/failover.jsonl"
MEMBERS = 40
REGISTRATIONS_PER_S = 40
LIMIT_S = 20
POLL_S = 0.002


def first_commit(servers):
    times = []

    def request(n):
        if not times and lab.call(n, "POST", "/v1/groups/G1/rekey", 3.0)[0] == 202:
            times.append(time.monotonic())
        return times
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda n: lab.wait_until(LIMIT_S, lambda: request(n), POLL_S), servers))
    return min(times, default=None)


def measure(build, fault):
    cluster = lab.Cluster()
    load = lab.Load("-n", MEMBERS, "-c", MEMBERS, "-r", REGISTRATIONS_PER_S, "-T", 2000)
    try:
        if not lab.wait_until(30, lambda: load.count("R") >= MEMBERS):
            raise SystemExit("the members did not register")
        lab.let_pass(random.uniform(1, 1.2))  # The API's view of the roles can be 1 s old. The rest varies the heartbeat phase.
        primary = cluster.ready()
        if not primary:
            raise SystemExit("the cluster has no primary")
        since, start = len(load.lines), time.monotonic()
        cluster.servers[primary].do(fault)
        commit = first_commit([n for n in cluster.names() if n != primary])
        line = load.first(lambda fields: fields[0] == "R" and float(fields[1]) >= start, LIMIT_S, since)
        if fault != "kill":
            cluster.servers[primary].heal()
    finally:
        load.end()
    if not commit or not line:
        raise SystemExit(f"no {'registration' if commit else 'commit'} within {LIMIT_S} s")
    result = {"build": build, "commit": (commit - start) * 1000, "registration": (float(line[2]) - start) * 1000}
    print(f"# {build}: commit {result['commit']:.0f} ms, registration {result['registration']:.0f} ms")
    with open(RESULTS, "a") as file:
        print(json.dumps(result), file=file)


def report():
    with open(RESULTS) as file:
        results = [json.loads(line) for line in file]
    rows = []
    for event in ("commit", "registration"):
        baseline, current = ([r[event] for r in results if r["build"] == build] for build in ("baseline", "current"))
        rows.append((event, *(f"{statistics.median(ms):.0f} ({min(ms):.0f} to {max(ms):.0f})" for ms in (baseline, current)),
                     f"{statistics.median(current) / statistics.median(baseline):.2f}"))
    print(f"# milliseconds from the fault, median (range) of {len(results) // 2} rounds; load average {os.getloadavg()[0]:.1f}")
    lab.table(rows, ("first", "baseline", "current", "ratio"))


if __name__ == "__main__":
    {"measure": measure, "report": report}[sys.argv[1]](*sys.argv[2:])

"""The measurements of compare.sh, which calls this in the network that it made.

compare.py registration BUILD | commit BUILD COMMIT_BENCH | failover BUILD FAULT | report
"""
import json
import os
import random
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import lab
from cluster import cpu_s

RESULTS = f"{lab.DIR}/compare.jsonl"
WARM_UP_REGISTRATIONS = 200
TIMED_REGISTRATIONS = 2000
COMMIT_S = 0.6  # for each number of proposals in flight
MEMBERS = 40
REGISTRATIONS_PER_S = 40
LIMIT_S = 20
POLL_S = 0.002


def record(build, figures):
    with open(RESULTS, "a") as file:
        for name, value in figures.items():
            print(f"# {build}: {name}: {value:.0f}")
            print(json.dumps([name, build, value]), file=file)


def register_members(count):
    """Registers that many members, 64 at a time, and returns the rate per second."""
    load = lab.Load("-n", count, "-t", count, "-c", 64, "-s", "aes256-sha256-ecp256", "-q", "-x")
    try:
        load.child.wait(120)
    finally:
        summary = load.end()
    if not summary or summary["registrations"] < count:
        raise SystemExit(f"the members did not register: {summary}")
    return summary["per_s"]


def measure_registration(build):
    """The CPU time is the sum over the three servers."""
    pids = [server.pid for server in lab.Cluster().servers.values()]
    register_members(WARM_UP_REGISTRATIONS)
    before_s = sum(map(cpu_s, pids))
    rate = register_members(TIMED_REGISTRATIONS)
    cpu_us = (sum(map(cpu_s, pids)) - before_s) / TIMED_REGISTRATIONS * 1e6
    record(build, {"registration, CPU us": cpu_us, "registration, per s": rate})


def measure_commit(build, program):
    output = subprocess.check_output([program, lab.DIR, str(COMMIT_S), "3"], text=True, timeout=120)
    result = json.loads(output.splitlines()[-1])
    record(build, {"commit, 1 in flight, us": result["commit_1_p50_us"],
                   "commit, 128 in flight, per s": result["commit_128_per_s"]})


def first_commit(servers):
    times = []

    def request(n):
        if not times and lab.call(n, "POST", "/v1/groups/G1/rekey", 3.0)[0] == 202:
            times.append(time.monotonic())
        return times
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda n: lab.wait_until(LIMIT_S, lambda: request(n), POLL_S), servers))
    return min(times, default=None)


def measure_failover(build, fault):
    """Measures two times from the failure of the primary.

    The first commit is when a surviving server answers a rekey request with 202. The first registration is
    when one that began after the failure completes. One begins every 25 ms, at the servers in turn.
    """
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
    record(build, {"failover, first commit, ms": (commit - start) * 1000,
                   "failover, first registration, ms": (float(line[2]) - start) * 1000})


def median_and_range(values, decimals=0):
    median, low, high = (f"{pick(values):.{decimals}f}" for pick in (statistics.median, min, max))
    return f"{median} ({low} to {high})"


def report():
    figures, rows = {}, []
    with open(RESULTS) as file:
        for name, build, value in map(json.loads, file):
            figures.setdefault(name, {"baseline": [], "current": []})[build].append(value)
    for name, values in figures.items():
        ratios = [current / baseline for baseline, current in zip(values["baseline"], values["current"])]
        rows.append((name, *map(median_and_range, values.values()), median_and_range(ratios, 2)))
    print(f"# median (range) of {len(ratios)} rounds; load average {os.getloadavg()[0]:.1f}")
    lab.table(rows, ("", "baseline", "current", "current / baseline"))


if __name__ == "__main__":
    {"registration": measure_registration, "commit": measure_commit, "failover": measure_failover,
     "report": report}[sys.argv[1]](*sys.argv[2:])

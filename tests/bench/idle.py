"""idle.py FIGURES PART - called by idle.sh, in the network that it made: writes or paths SIZE SECONDS, refusal, or churn MINUTES."""
import atexit
import collections
import contextlib
import json
import os
import pathlib
import re
import signal
import statistics
import subprocess
import sys
import time
import urllib.parse

import lab
from cluster import cpu_s, memory_kb
from request_bodies import ROUTES, Server, compact, conf_list
from scale import BULK, DIR, PSK, address, branch, request, wait

BUILD = pathlib.Path(os.environ["QUORATE_BIN"]).parent
DATA = DIR / "ks3.data"
WARM_UP_S = 360  # The agents start together, and their reports take this long to spread out.
ROUND_S = 10
TURN_S = 4
REFUSED = compact(conf_list("(%s1)" % ("1," * 3998), 124))
cluster = lab.Cluster()
pids = [server.pid for server in cluster.servers.values()]


def figure(name, value):
    print(f"{name}\t{round(value, 3 if value < 1 else 1)}", file=figures, flush=True)


def total(metric):
    return sum(float(re.search(rf"^quorate_{metric} (\S+)", request(n, "GET", "/metrics").decode(), re.M)[1]) for n in cluster.names())


def healthy(n):
    members = request(n, "GET", "/v1/health")["groups"][0]["members"]
    return members["healthy"] + members.get("inactive", 0)  # The agents have no data path.


def start_agents(size, *options):
    for first in range(0, size, BULK):
        request(1, "POST", "/v1/branches", {"branches": [branch(i) for i in range(first, min(first + BULK, size))]})
    (DIR / "crowd.csv").write_text("address,secret\n" + "".join(f"{address(i)},{PSK}{address(i)}\n" for i in range(size)))
    crowd = subprocess.Popen(["ip", "netns", "exec", lab.namespace("gm1"), BUILD / "tests/agent_crowd", DIR / "gm1.conf", DIR / "crowd.csv",
                              *options], stdout=(DIR / "crowd.json").open("w"))
    atexit.register(crowd.kill)
    wait("the first reports", lambda: healthy(1) == size, 5)
    return crowd


def written_mb():
    subprocess.run(["sync", "-f", DATA], check=True)
    device = DATA.stat().st_dev
    return int(pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6]) * 512 / 1e6


def applied_index():
    return next(node["applied_index"] for node in request(3, "GET", "/v1/cluster")["nodes"] if node["self"])


def snapshots():
    return {path.name for path in DATA.glob("*/snapshot-*") if path.name[-1].isdigit()}


def rekey():
    seq = request(1, "POST", "/v1/groups/G1/rekey")["seq"]
    wait("the rekey", lambda: any(r["seq"] == seq and r["done"] for r in request(3, "GET", "/v1/groups/G1/rekeys")["rekeys"]))


def writes(size, seconds):
    """A rekey comes first, because LMDB then has many free pages to spread its writes over, as it has in production."""
    def counters():
        sent = re.search(r"wan0:(?:\s*\d+){8}\s+(\d+)", pathlib.Path(f"/proc/{pids[0]}/net/dev").read_text())[1]
        return (time.monotonic(), written_mb(), applied_index(), total("member_reports_total"),
                cpu_s(pids[0]), int(sent) / 1e6)

    start = written_mb()
    start_agents(size)
    figure("MB written to import and register", written_mb() - start)
    start = written_mb()
    rekey()
    figure("MB written during a rekey", written_mb() - start)
    lab.let_pass(WARM_UP_S)
    before, earlier, seen = counters(), snapshots(), set()
    for _ in range(seconds // 5):
        lab.let_pass(5)
        seen |= snapshots()
    elapsed, written, entries, reports, cpu, sent = (now - then for now, then in zip(counters(), before))
    figure("reports per second", reports / elapsed)
    figure("log entries per minute", entries / elapsed * 60)
    figure("snapshots in the window", len(seen - earlier))
    figure("MB written in the window", written)
    figure("MB written per day at that rate", written / elapsed * 86400)
    figure("MB sent per day by the first server", sent / elapsed * 86400)
    figure("its CPU, % of a core", cpu / elapsed * 100)
    figure("its resident MB", memory_kb(pids[0])[0] / 1e3)
    figure("MB in the data directory", sum(path.stat().st_size for path in DATA.rglob("*")) / 1e6)
    figure("MB of state (a backup)", len(request(1, "POST", "/v1/cluster/backup")) / 1e6)
    figure("healthy branches, on the server that shows fewest", min(map(healthy, cluster.names())))


def crowd_status():
    return json.loads((DIR / "crowd.json").read_text().split("\n")[-2])


def delivery_s(members):
    """The time from the request for a rekey until the last running agent has installed it."""
    # The two builds share the CPUs, so they take turns.
    lab.let_pass((TURN_S * figures.name.endswith("baseline") - time.time()) % (2 * TURN_S))
    before, start = crowd_status()["rekeys"], time.time()
    request(1, "POST", "/v1/groups/G1/rekey")
    lab.wait_until(40, lambda: crowd_status()["rekeys"] >= before + members, 0.5)
    figure("running agents that received no rekey in 40 s", max(before + members - crowd_status()["rekeys"], 0))
    return crowd_status()["last_rekey_ms"] / 1e3 - start


def listed(query):
    found, cursor = set(), ""
    while True:
        page = request(2, "GET", f"/v1/branches?limit=1000&{query}{cursor}")
        found |= {row["address"] for row in page["branches"]}
        if page["next"] is None:
            return found
        cursor = "&cursor=" + urllib.parse.quote(page["next"])


@contextlib.contextmanager
def cost(phase):
    def counters():
        return sum(map(cpu_s, pids)) * 1e3, written_mb() * 1e3, applied_index(), total("member_reports_total")

    before = counters()
    yield
    for name, now, then in zip(("CPU ms of three servers", "kB written", "log entries", "reports"), counters(), before):
        figure(f"{phase}: {name}", now - then)


def worker_cpu_s(pid):
    """All threads but the event loop. While nobody polls, that is the periodic evaluation of health."""
    return cpu_s(pid) - int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


def paths(size, seconds):
    living = {address(i) for i in range(size // 2)}
    # A finished rekey would reveal the failed sites by itself, so its retransmissions must outlast the measurement.
    request(1, "PATCH", "/v1/policy", {"groups": {"G1": {"rekey": {"retransmit_count": 10}}}})
    with cost("start"):
        crowd = start_agents(size, "--sites")
        figure("seconds to deliver a rekey to all", delivery_s(size))
        lab.let_pass(min(WARM_UP_S + 60, 2 * seconds))
    good_paths = crowd_status()["good_paths"]
    figure("working paths", good_paths)
    with cost("steady state"):
        before = worker_cpu_s(pids[0])
        lab.let_pass(seconds)
        figure("steady state: workers of the primary, % of a core", (worker_cpu_s(pids[0]) - before) / seconds * 100)
    figure("steady state: resident MB of the first server", memory_kb(pids[0])[0] / 1e3)
    crowd.send_signal(signal.SIGUSR1)
    failed = time.monotonic()
    with cost("half fail"):
        lab.let_pass(105)  # The neighbours are reporting the silence, and the servers are waking the failed sites.
        figure("seconds to deliver a rekey to the surviving half", delivery_s(len(living)))
        lab.let_pass(failed + 180 - time.monotonic())
    unreachable = listed("cause=unreachable")
    figure("after 3 minutes: failed sites shown as unreachable", len(unreachable - living))
    figure("after 3 minutes: failed sites shown as no-report", len(listed("cause=no-report") - living))
    figure("after 3 minutes: surviving sites not shown as healthy", len(living - listed("state=healthy")))
    figure("after 3 minutes: problems logged, in lines", (DIR / "ksd1.log").read_text().count("HEALTH_PROBLEM"))


def refuse_policy():
    return Server(DIR).send(ROUTES["policy_put"], REFUSED)[0]


def refusal():
    figure("resident MB before", memory_kb(pids[0])[0] / 1e3)
    if (refuse_policy(), refuse_policy()) != (422, 422):
        sys.exit("NOT OK - the policies were not refused as invalid")
    figure("peak MB", Server(DIR).memory("VmHWM") / 1024e3)
    lab.let_pass(15)
    figure("resident MB 15 s later", memory_kb(pids[0])[0] / 1e3)


def operate(number, size):
    """One round of an operator's work. The removal of a registered branch resets the group."""
    n = 1 + number % 3
    for path in "/v1/health", "/metrics", "/v1/branches", "/v1/groups/G1/members", "/v1/audit":
        request(n, "GET", path)
    for i in [*range(size, size + 5), *[number % size] * (number % 12 == 0)]:
        request(n, "PUT", f"/v1/branches/{address(i)}", branch(i))
        request(n, "DELETE", f"/v1/branches/{address(i)}")
    request(n, "PATCH", "/v1/policy", {"groups": {"G1": {"tek": {"lifetime_s": 31 + number % 2}}}})
    if number % 10 == 5:
        request(n, "POST", "/v1/cluster/backup")
        os.kill(pids[n - 1], signal.SIGHUP)
    if number % 30 == 15:
        refuse_policy()
        request(cluster.ready(), "POST", "/v1/cluster/step-down")


def churn(minutes, size=200):
    start_agents(size, "--mixed")
    lab.LOAD = BUILD / "tests/gdoi_load"
    subprocess.run(["ip", "-n", lab.namespace("gm1"), "route", "add", "local", "10.1.15.0/24", "dev", "lo"], check=True)
    subprocess.run(["ip", "-n", lab.namespace("wan"), "route", "add", "10.1.15.0/24", "via", "10.1.13.2"], check=True)
    load = lab.Load("-n", 100, "-r", 10, "-2", 50, "-p", 849, "-q", first="10.1.15.1")
    atexit.register(load.child.kill)
    start, samples, seen, interrupted = time.monotonic(), collections.defaultdict(list), set(), 0
    for number in range(minutes * 60 // ROUND_S):
        try:
            operate(number, size)
        except SystemExit as error:  # for example, by an election
            print("#", error, file=sys.stderr)
            interrupted += 1
        lab.let_pass(start + (number + 1) * ROUND_S - time.monotonic())
        samples[number * ROUND_S // 600].append(memory_kb(pids[0]) + memory_kb(pids[2]))
        seen |= snapshots()
    for column, name in enumerate(f"{kind} MB of server {n}" for n in (1, 3) for kind in ("resident", "anonymous")):
        for period, rows in samples.items():
            figure(f"{name}, median from minute {10 * period}", statistics.median(row[column] for row in rows) / 1e3)
    figure("registrations", total("registrations_total"))
    figure("rekeys", request(1, "GET", "/v1/groups/G1/rekeys")["rekeys"][0]["seq"])
    figure("snapshots", len(seen))
    figure("interrupted rounds", interrupted)
    figure("CPU of three servers, % of a core", sum(map(cpu_s, pids)) / (minutes * 60) * 100)


with open(sys.argv[1], "w") as figures:
    {"writes": writes, "paths": paths, "refusal": refusal, "churn": churn}[sys.argv[2]](*map(int, sys.argv[3:]))

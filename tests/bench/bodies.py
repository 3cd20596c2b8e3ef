"""bodies.py DIRECTORY - called by bodies.sh."""
import json
import pathlib
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from request_bodies import LARGE, LARGEST, ROUTES, Server, compact, invalid_within_limits, oversized, policy, policy_patch, repeated_crl

server = Server(sys.argv[1])
PROC = pathlib.Path(f"/proc/{server.pid}")
REFUSAL_ROW = "{:<44} {:8.2f} {:8.0f} {:14.1f}"


def longest_turn_ms():
    """Waits until the server has been nearly idle for two seconds, so that the metrics cover what follows a change."""
    deadline = time.monotonic() + 120
    busy_at, cpu = time.monotonic(), server.cpu_ms()
    while time.monotonic() < min(busy_at + 2, deadline):
        time.sleep(0.1)
        if server.cpu_ms() - cpu > 30:
            busy_at, cpu = time.monotonic(), server.cpu_ms()
    metrics = server.request("GET", "/metrics")[1].decode()
    return float(re.search(r"^quorate_loop_turn_cpu_max_seconds (\S+)", metrics, re.M)[1]) * 1e3


def refuse(route, body, idle):
    """Returns seconds, CPU ms, and the peak memory in relation to the body."""
    (PROC / "clear_refs").write_text("5")  # Resets the peak.
    start, cpu = time.monotonic(), server.cpu_ms()
    status, response = server.send(route, body)
    if status not in (400, 422):
        sys.exit(f"NOT OK - {route.name}: {status} {response}")
    return time.monotonic() - start, server.cpu_ms() - cpu, (server.memory("VmHWM") - idle) / len(body)


def refusals():
    print(f"{'Worst refusal of an oversized body':<44} {'seconds':>8} {'CPU ms':>8} {'memory / body':>14}")
    idle = server.memory("VmRSS")
    for route in (route for route in ROUTES.values() if route.size == LARGE):
        print(REFUSAL_ROW.format(route.name, *map(max, zip(*(refuse(route, body, idle) for _, body in oversized(route))))))
    print(f"Longest loop turn: {longest_turn_ms():.0f} ms of CPU")


def accept(what, route, document, dry_run):
    body = json.dumps(document).encode()
    cpu, loop = server.cpu_ms(), server.cpu_ms(server.pid)
    status, response = server.send(route, body, dry_run)
    if status != 200:
        sys.exit(f"NOT OK - {what}: {status} {response}")
    cpu, loop = server.cpu_ms() - cpu, server.cpu_ms(server.pid) - loop
    print(f"{what + ', dry run' * dry_run:<44} {len(body):9} {cpu:8.0f} {loop:8.0f} {longest_turn_ms():24.0f}", flush=True)
    return cpu


def acceptances():
    """The server reports only the longest turn since its start, so the most expensive requests come last."""
    print(f"{'Valid request':<44} {'bytes':>9} {'CPU ms':>8} {'on loop':>8} {'longest turn so far, ms':>24}")
    put, patch = ROUTES["policy_put"], ROUTES["policy_patch"]
    quarter = accept("policy_put, a quarter", put, policy(0, 1 / 4), True)
    whole = accept("policy_put", put, policy(0), True)
    server.send(patch, json.dumps({"psk": {"10.1.0.0/16": None}}))  # The lab's own key would be one too many.
    for quarters in range(1, 5):
        accept(f"policy_patch, adds quarter {quarters}", patch, policy_patch(0, quarters / 4), False)
    cases = [(name + " as a file" * (make.__name__ == "policy_file"), ROUTES[name], make(edition + 1))
             for edition, (name, make) in enumerate(LARGEST)]
    for case in cases:
        accept(*case, True)
    revision = server.request("GET", "/v1/policy/revisions?limit=1")[1]["revision"]
    for name in "policy_undo", "policy_rollback":
        accept(name, ROUTES[name], {"revision": revision - 1}, True)
    for case in reversed(cases):
        accept(*case, False)
    accept("policy_rollback", ROUTES["policy_rollback"], {"revision": revision}, False)
    print(f"CPU time of the largest policy / a quarter of it: {whole / quarter:.1f} (linear: 4)")


def slowest_livez(request):
    """Seconds, while the request is in progress."""
    slowest = 0
    while not request.done():
        start = time.monotonic()
        if server.request("GET", "/livez")[0] != 200:
            sys.exit("NOT OK - /livez")
        slowest = max(slowest, time.monotonic() - start)
        time.sleep(0.05)
    return slowest


def invalid_bodies(idle):
    """The peak memory includes what the allocator has kept from earlier rows."""
    print(f"{'Invalid body within the limits':<44} {'seconds':>8} {'CPU ms':>8} {'peak MB':>8} {'/livez, s':>10} {'longest turn so far, ms':>24}")
    for what, name, document in ("32 references to a CRL", "policy_put", repeated_crl(32, 50000)), *invalid_within_limits():
        body = compact(document)
        with ThreadPoolExecutor(1) as pool:
            request = pool.submit(refuse, ROUTES[name], body, idle)
            livez = slowest_livez(request)
        seconds, cpu, ratio = request.result()
        size = len(body) / 1e6
        label = f"{what}, {size:.1f} MB"
        print(f"{label:<44} {seconds:8.2f} {cpu:8.0f} {ratio * size:8.0f} {livez:10.2f} {longest_turn_ms():24.0f}", flush=True)


refusals()
invalid_bodies(server.memory("VmRSS"))
acceptances()

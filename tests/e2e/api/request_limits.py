"""request_limits.py PART DIRECTORY - called by request_limits.sh. Prints each failure."""
import json
import re
import resource
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from request_bodies import BRANCHES, EXAMPLES, KEYS, LARGE_ROUTES, LARGEST, ROUTES, SMALL, Server
from request_bodies import compact, keys_patch, most_values, oversized, padded, policy_patch, repeated_crl

server = Server(sys.argv[2])
failures = []


def expect(good, route, what, status, response):
    if not good:
        failures.append(f"NOT OK - {route.method} {route.path}, {what}: {status} {str(response)[:300]}")


def cap_memory(more):
    """The server can allocate only this many bytes more than it has now."""
    resource.prlimit(server.pid, resource.RLIMIT_DATA, (server.memory("VmData") + more, resource.RLIM_INFINITY))


def refusals():
    for size in sorted({route.size for route in ROUTES.values()}):
        cap_memory(4 * size + (2 << 20))
        for route in (route for route in ROUTES.values() if route.size == size):
            status, response = server.send(route, None, headers={"Content-Length": str(size + 1)})
            expect(status == 413, route, "one byte too many", status, response)
            for what, body in oversized(route):
                status, response = server.send(route, body)
                names_limit = any(words in str(response) for words in ("at most", "the limit is", "more than", "larger than"))
                expect(status in (400, 422) and names_limit, route, what, status, response)
            status, response = server.send(route, b"\xff" * size)
            expect(status in (400, 422), route, "not JSON", status, response)
            for body in b'{\n"a": 1,}', b'{\n"a" "hunter2"}', b'{\n"a": "hunter2\\q"}':
                status, response = server.send(route, body)
                good = status == 400 and "line 2, column" in response["detail"] and "hunter2" not in str(response)
                expect(good, route, "a syntax error", status, response)


def file_references():
    cap_memory(1 << 30)
    route = ROUTES["policy_put"]
    for references, entries, accepted in (3, 2000, True), (32, 10, True), (32, 2000, False):
        status, response = server.send(route, compact(repeated_crl(references, entries)), dry_run=True)
        good = status == 200 if accepted else status == 422 and "repeated references" in response["detail"]
        expect(good, route, f"{references} references to one CRL", status, response)
    keys = ",".join(f'{{peer="10.9.0.{i}";secret_file="key";}}' for i in range(200))
    status, response = server.send(route, compact({"conf": f"psk=({keys});", "files": {"key": "6b" * 32}}), dry_run=True)
    expect(status == 200, route, "keys that share a file", status, response)


def release_off_loop():
    """Freeing this body takes about a tenth of the request's CPU time. The loop has other work too, so one good attempt suffices."""
    cap_memory(1 << 30)
    route, body = ROUTES["policy_patch"], compact(keys_patch(KEYS, 26))
    for _ in range(5):
        total, loop = server.cpu_ms(), server.cpu_ms(server.pid)
        status, response = server.send(route, body, dry_run=True)
        share = (server.cpu_ms(server.pid) - loop) / (server.cpu_ms() - total)
        if status == 422 and share < 0.04:
            return
    expect(False, route, f"the event loop used {share:.0%} of the CPU time", status, response)


def small_bodies():
    for route in ROUTES.values():
        if route.size == SMALL:
            status, response = server.send(route, padded(route, EXAMPLES.get(route.name, {})))
            expect(status < 300 or status in (404, 409), route, "the largest body", status, response)


def audited_import():
    """The server evaluates and audits an import of this size over several turns of its event loop."""
    route, missing = ROUTES["branches_add"], {f"b{i}.example.net" for i in range(BRANCHES)}
    branches = [{"identity": name, "credential": "certificate", "groups": ["G1"]} for name in missing]
    status, response = server.send(route, json.dumps({"branches": branches}))
    after, deadline = 0, time.monotonic() + 60
    while missing and status == 200 and time.monotonic() < deadline:
        for record in server.request("GET", f"/v1/audit?after={after}&limit=1000")[1]["records"]:
            missing -= set(re.findall(r"branch (\S+) added", record["text"]))
            after = record["number"]
        time.sleep(0.1)
    expect(not missing, route, f"{len(missing)} branches are not in the audit log", status, response)


def overlapping():
    """With this many keys, even a small dry run uses the worker thread."""
    cap_memory(1 << 30)
    patch, group = ROUTES["policy_patch"], ROUTES["policy_group_patch"]

    def keys(edition, fraction):
        return json.dumps({"psk": policy_patch(edition, fraction)["psk"]})

    def set_lifetime(seconds, dry_run=False):
        status, response = server.send(group, json.dumps({"tek": {"lifetime_s": seconds}}), dry_run)
        expect(status == 200, group, f"among other requests, dry_run={dry_run}", status, response)

    status, response = server.send(patch, keys(90, 0.15))
    expect(status == 200, patch, "many keys", status, response)
    with ThreadPoolExecutor(24) as pool:
        list(pool.map(set_lifetime, range(3000, 3024), [True] * 23 + [False]))
        dry_run, seconds = pool.submit(server.send, patch, keys(91, 0.75), True), 4000
        while not dry_run.done():
            set_lifetime(seconds := seconds + 1)
            time.sleep(0.05)
    status, response = dry_run.result()
    changes = 2 * KEYS * 0.75  # one for each secret, and one for each name
    expect(status == 200 and response["count"] == changes, patch, "a dry run during a series of changes", status, response)


def large_bodies():
    assert {name for name, _ in LARGEST} == LARGE_ROUTES
    cap_memory(1 << 30)
    for edition, (name, make) in enumerate(LARGEST):
        route = ROUTES[name]
        body = padded(route, make(edition))
        counts = []
        for dry_run in True, False:
            # The server cannot compare so large a change with its history, and therefore requires consent.
            status, response = server.send(route, body if dry_run else body.rstrip(), dry_run, readmit=name.startswith("policy"))
            expect(status == 200 and response["changed"] != dry_run, route, f"the largest body, dry_run={dry_run}", status, response)
            counts.append(response.get("count", 0))
        expect(counts[0] == counts[1] > 0, route, "changes in the dry run and in the change", status, counts)
    route = ROUTES["policy_put"]
    for document in most_values():
        status, response = server.send(route, padded(route, document).rstrip(), dry_run=True)
        expect(status == 200, route, "the most values", status, response)


{"refusals": refusals, "small": small_bodies, "import": audited_import, "overlap": overlapping,
 "files": file_references, "release": release_off_loop, "large": large_bodies}[sys.argv[1]]()
sys.exit("\n".join(failures) or 0)

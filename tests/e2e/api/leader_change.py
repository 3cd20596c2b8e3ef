"""leader_change.py PART - called by leader_change.sh. Prints each failure."""
import os
import pathlib
import random
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import lab

SERVERS = (1, 2, 3)
ROUNDS = 40
TIMEOUT_S = 30
QUORUM_AWAITED_S = 2  # The API reference permits a 503 only after this time.
GROUP = {"identity": 7, "server_address": "10.1.11.2", "policy": [{"src": "10.0.0.0/8"}]}
dice = random.Random(1)


def agreed_revision():
    """Returns the revision once all servers are ready and have the same one."""
    def agreed():
        views = [lab.get(n, "/readyz") and lab.get(n, "/v1/policy/revisions?limit=1") for n in SERVERS]
        return all(views) and len({view["revision"] for view in views}) == 1 and views[0]["revision"]
    return lab.wait_until(TIMEOUT_S, agreed, 0.01) or sys.exit("NOT OK - the servers do not agree on a revision")


def send(delay_s, server, method, path, body, match):
    lab.let_pass(delay_s)
    start = time.monotonic()
    status, response = lab.call(server, method, path, TIMEOUT_S, body, match)
    return status, response, time.monotonic() - start


def draw(number, revision):
    """Returns concurrent requests, and the sorted statuses that they must get."""
    lifetimes = {n: {"tek": {"lifetime_s": 1000 + 3 * number + n}} for n in SERVERS}
    server = dice.choice(SERVERS)
    if lab.get(server, "/v1/policy/groups/G2", TIMEOUT_S):
        return [(server, "DELETE", "/v1/policy/groups/G2?confirm=true", None, revision)], [200]
    return dice.choice((
        ([(n, "PATCH", "/v1/policy/groups/G1", lifetimes[n], revision) for n in SERVERS], [200, 409, 409]),
        ([(n, "PATCH", "/v1/policy/groups/G1", lifetimes[n], None) for n in SERVERS], [200, 200, 200]),
        ([(server, "PUT", "/v1/policy/groups/G2?readmit=true", GROUP, None)], [200])))


def transfers():
    nodes = [node["node_id"] for node in lab.get(1, "/v1/cluster", TIMEOUT_S)["nodes"]]
    judged, failures, is_settled = 0, 0, False
    for number in range(ROUNDS):
        before = agreed_revision()
        requests, expected = draw(number, before)
        transfer = (dice.choice(SERVERS), "POST", "/v1/cluster/transfer", {"node": nodes[number % len(nodes)]}, None)
        with ThreadPoolExecutor(len(requests) + 1) as pool:
            calls = [pool.submit(send, dice.uniform(0, 0.005), *request) for request in (transfer, *requests)]
        (transfer_status, _, _), *answers = [call.result() for call in calls]
        # On a busy machine, an election can outlast the wait. Such a change may be applied until the next one is.
        was_settled, is_settled = is_settled, not any(status == 503 and took_s >= QUORUM_AWAITED_S for status, _, took_s in answers)
        if not (was_settled and is_settled):
            continue
        judged += transfer_status == 202
        created = sorted(response["revision"] for status, response, _ in answers if status == 200)
        if sorted(status for status, _, _ in answers) != expected or created != list(range(before + 1, agreed_revision() + 1)):
            failures += 1
            print(f"NOT OK - {requests[0][1]} at revision {before}:",
                  [(status, response.get("detail") or response.get("revision")) for status, response, _ in answers])
    print(f"# {judged} of {ROUNDS} rounds were checked with a transfer")
    return 1 if failures or judged < ROUNDS // 4 else 0


def late_election():
    """A request is older than the wait when its server, which was suspended, finds that it is no longer the leader."""
    before = agreed_revision()
    leader = 1  # The first server leads a new cluster.
    path = pathlib.Path(lab.DIR, f"ksd{leader}.log")
    pids = {n: int(pathlib.Path(lab.DIR, f"ksd{n}.pid").read_text()) for n in SERVERS}
    log = path.read_text()
    followers = [pids[n] for n in SERVERS if n != leader]
    with ThreadPoolExecutor() as pool:
        for pid in followers:
            os.kill(pid, signal.SIGSTOP)
        call = pool.submit(send, 0, leader, "PATCH", "/v1/policy/groups/G1", {"tek": {"lifetime_s": 900}}, before)
        lab.let_pass(0.05)
        os.kill(pids[leader], signal.SIGSTOP)
        for pid in followers:
            os.kill(pid, signal.SIGCONT)
        lab.let_pass(QUORUM_AWAITED_S)
        was_leading = "role leader" in log[log.rfind("RAFT_ROLE"):] and "RAFT_ROLE" not in path.read_text()[len(log):]
        resumed = time.monotonic()
        os.kill(pids[leader], signal.SIGCONT)
        status, response, _ = call.result()
    print(f"# suspended as leader: {was_leading}; answer: {status} {response.get('detail', '')}")
    if status == 503:  # On a busy machine, the wait can begin too early or the election can outlast it.
        return was_leading and time.monotonic() - resumed < QUORUM_AWAITED_S
    return status != 200 or agreed_revision() != before + 1


sys.exit({"transfers": transfers, "late_election": late_election}[sys.argv[1]]())

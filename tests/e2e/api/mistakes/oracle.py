"""Runs the rows of table.py. Each makes its mistake, waits for the diagnoses, follows the printed remedy, and waits for recovery."""
from __future__ import annotations

import argparse
import os
import re
import signal
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterable

from diagnoses import Diagnosis, ask_agent, ask_servers, explain_by_api, problems_of, require_same_steps
from network import CRASH, SETUP_S, Failure, Machine, Server, create_cluster, create_wan, eventually, require
from scene import Scene
from table import FAULTS, HARMLESS, NOT_RUNNING, NOTE, PAIRS, POLICY_KEY, ROUTER, SINGLE, WORKING, Row

QUIET_S = 40  # This is longer than the key servers take to report a stopped agent or a second failed registration.
AGREEMENT_S = 30  # An agent needs 30 s to try three servers.
RECOVERY_S = 65  # The delay in docs/monitor/health.md for evidence from continuous traffic.
ALWAYS_EXCLUDED = "certificate"  # Every member has a pre-shared key.
REFERRALS = {"ksctl status": "ksctl explain gm|gm-agent (status|explain)", "ksctl explain": "gm-agent (status|explain)",
             "gm-agent status": "ksctl explain gm|gm-agent explain", "gm-agent explain": "ksctl explain gm"}

started = time.monotonic()
results: list[bool] = []
barriers: dict[str, threading.Barrier] = {}
setup_slots = threading.Semaphore(3)


def check(name: str, action: Callable[[], Any]) -> bool:
    error = ""
    try:
        action()
    except Failure as failure:
        error = f": {failure}"
    except Exception:
        error = f": {traceback.format_exc()}"
    sys.stdout.write(f"{'NOT OK' if error else 'ok'} - {name} [{time.monotonic() - started:.0f} s]{error}\n")
    results.append(not error)
    return not error


def concurrently(function: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
    with ThreadPoolExecutor(len(FAULTS)) as pool:
        return list(pool.map(function, items))


def scaled(limit_s: float) -> float:
    """As in e2e_within, a deadline is exact only on an idle machine."""
    return limit_s * min(4, 1 + os.getloadavg()[0] // len(os.sched_getaffinity(0)))


def require_healthy_cluster(servers: list[Server]) -> None:
    for server in servers:
        health = server.api("/v1/health")
        require(health["state"] == "healthy" and not health["problems"], f"{server.address} reports {health['state']}: {health['problems']}")


class Trial:
    def __init__(self, row: Row, servers: list[Server]) -> None:
        self.row, self.servers = row, servers
        self.diagnoses: list[Diagnosis] = []
        with setup_slots:
            self.scene = scene = Scene(servers, 1 + ROWS.index(row), row.subject == ROUTER, row.group)
        self.sites = [scene.peer] if scene.third_party else [scene.peer, scene.subject]
        eventually(SETUP_S, lambda: self.require_healthy(scene.peer.address))
        backend = scene.server.api(f"/v1/branches/{scene.peer.address}")["backend"]
        require(options.expect_backend in (None, backend), f"the agents have selected the {backend} backend")
        if row.subject == POLICY_KEY:
            scene.move_key_to_policy()
        if row.subject in (WORKING, POLICY_KEY):
            scene.start_agent()
            scene.await_traffic()
            eventually(SETUP_S, lambda: self.require_healthy(scene.address))

    def require_healthy(self, address: str) -> None:
        """A third-party router sends no reports, so its best state is unknown, without a cause."""
        expected = "unknown" if self.scene.third_party and address == self.scene.address else "healthy"
        explanation = explain_by_api(self.servers, address)[0]
        health = explanation.get("health") or {}
        require(health.get("state") == expected and not health.get("cause") and not explanation["fails"], f"{address} is not healthy: {health}")

    def require_reported(self) -> None:
        row, scene = self.row, self.scene
        if row.state == NOTE:
            status = scene.server.run("ksctl status").stdout
            require(re.search(rf"^(note|inactive) .*{re.escape(scene.address)}\b", status, re.MULTILINE), f"status has no note: {status}")
        elif row.state != "healthy":
            states = [problem["state"] for problem in problems_of(scene.server.api("/v1/health"), scene.address)]
            require(states and re.fullmatch(row.state, states[0]), f"status lists the branch as {states}, expected {row.state}")

    def require_agreement(self) -> None:
        row, scene = self.row, self.scene
        self.diagnoses, explanation = ask_servers(self.servers, scene.address)
        expected = [(diagnosis, ".*" if row.state == NOTE else row.state, row.cause) for diagnosis in self.diagnoses]
        if row.agent_state == NOT_RUNNING:
            for command in "gm-agent status", "gm-agent explain":
                result = scene.subject.run(command, check=False)
                require(result.returncode != 0, f"{command} succeeds without an agent")
                self.diagnoses.append(Diagnosis(command, NOT_RUNNING, "", result.stdout + result.stderr))
        elif not scene.third_party:
            local, local_explanation = ask_agent(scene.subject)
            expected += [(diagnosis, row.agent_state or row.state, row.agent_cause or row.cause) for diagnosis in local]
            self.diagnoses += local
            require_same_steps(explanation, local_explanation)
        for diagnosis, state, cause in expected:
            require(re.fullmatch(state, diagnosis.state) and re.search(cause, diagnosis.finding, re.IGNORECASE),
                    f"expected {state}, '{cause}': {diagnosis}")
        require(scene.subject.reaches(scene.peer) == row.traffic_flows, f"traffic {'does not flow' if row.traffic_flows else 'still flows'}")
        self.require_healthy(scene.peer.address)

    def make_and_diagnose(self) -> None:
        if not self.scene.third_party:
            self.scene.subject.start_traffic(self.scene.peer)
        self.row.make(self.scene)
        eventually(scaled(self.row.within_s), self.require_reported, 2)
        pair = barriers.get(self.row.name, threading.Barrier(1))
        pair.wait()
        try:
            eventually(AGREEMENT_S + scaled(10), self.require_agreement, 4)
        finally:
            pair.wait()

    def require_sound_advice(self) -> None:
        """Each command gives the remedy, or refers to a command that has more evidence."""
        for diagnosis in self.diagnoses:
            text = diagnosis.finding if diagnosis.is_shared else diagnosis.text
            excluded = re.findall(f"({self.row.excluded}|{ALWAYS_EXCLUDED})", text, re.IGNORECASE)
            excluded += set(re.findall(r"\bG\d+\b", diagnosis.text)) - {self.scene.group}
            require(not excluded, f"the evidence excludes {excluded}: {diagnosis}")
            require(self.row.remedy.find(diagnosis.text) or re.search(REFERRALS[diagnosis.source], diagnosis.remedy),
                    f"no usable remedy: {diagnosis}")

    def printed_remedy(self) -> re.Match[str]:
        matches = [self.row.remedy.find(diagnosis.text) for diagnosis in self.diagnoses if not diagnosis.is_shared]
        require(any(matches), f"no command prints a remedy that matches '{self.row.remedy.pattern}'")
        return next(filter(None, matches))

    def follow_remedy(self) -> None:
        row, scene = self.row, self.scene
        remedy = self.printed_remedy()
        is_registered_router = scene.third_party and scene.registrations()
        row.remedy.apply(scene, remedy)
        if is_registered_router and "register again" in remedy.string:
            scene.register_router_again()
        scene.await_traffic()
        if row.needs_rekey:
            scene.require_rekey_without_registration()
        eventually(RECOVERY_S + scaled(10), self.require_recovery, 2)

    def require_recovery(self) -> None:
        scene = self.scene
        self.require_healthy(scene.address)
        self.require_healthy(scene.peer.address)
        ask_servers(self.servers, scene.address)
        if not scene.third_party:
            (status, _), _ = ask_agent(scene.subject)
            require(status.state == "healthy", str(status))
        require(scene.subject.reaches(scene.peer), "traffic has stopped again")

    def diagnose(self) -> None:
        passed = check(f"{self.row.name}: the diagnoses are right and agree", self.make_and_diagnose)
        if self.row.remedy and self.diagnoses:
            passed &= check(f"{self.row.name}: the advice fits the evidence", self.require_sound_advice)
        if options.verbose or not passed:
            sys.stdout.write("".join(dict.fromkeys(f"#   {diagnosis}\n" for diagnosis in self.diagnoses)))

    def repair(self) -> None:
        if self.row.remedy and not check(f"{self.row.name}: the printed remedy restores traffic and health", self.follow_remedy):
            sys.stdout.write("".join(f"#   {line}\n" for line in self.scene.subject.log().splitlines()[-8:]))


def require_no_alarm(servers: list[Server]) -> None:
    deadline = time.monotonic() + QUIET_S
    while time.monotonic() < deadline:
        require_healthy_cluster(servers)
        time.sleep(0.5)


def require_extent(server: Server, branches: int) -> None:
    headline = server.run("ksctl status", check=False).stdout.partition("\n")[0]
    require(re.search(rf"\b1 of {branches} branches", headline), f"the headline is '{headline}'")


def stop(machine: Machine) -> None:
    service = "ksd" if isinstance(machine, Server) else "gm-agent"
    machine.run(f"systemctl stop {service}")
    require(not CRASH.search(machine.log()), f"{service} on {machine.address}: {machine.log()[-6000:]}")


def finish(servers: list[Server], trials: list[Trial]) -> None:
    check("the cluster is healthy after all remedies", lambda: eventually(scaled(15), lambda: require_healthy_cluster(servers)))
    machines = servers + [site for trial in trials for site in trial.sites]
    check("no sanitizer finding or sandbox denial", lambda: concurrently(stop, machines))


def selected(rows: list[Row]) -> list[Row]:
    return [row for row in rows if not options.rows or row.name in options.rows]


def run_quiet_cluster() -> None:
    servers = create_cluster(1)
    trials = concurrently(lambda row: Trial(row, servers), selected([*HARMLESS, SINGLE]))
    harmless = [trial for trial in trials if trial.row in HARMLESS]
    eventually(SETUP_S, lambda: require_healthy_cluster(servers))
    if harmless:
        with ThreadPoolExecutor() as pool:
            pool.submit(check, "intended changes raise no alarm", lambda: require_no_alarm(servers))
            concurrently(Trial.diagnose, harmless)
        concurrently(Trial.repair, harmless)
    for trial in trials[len(harmless):]:
        trial.diagnose()
        check(f"{trial.row.name}: the headline gives the extent", lambda: require_extent(servers[2], 2 * len(trials)))
        trial.repair()
    finish(servers, trials)


def run_faulty_cluster() -> None:
    def run(row: Row) -> Trial:
        trial = Trial(row, servers)
        trial.diagnose()
        trial.repair()
        return trial
    for pair in PAIRS:
        if all(name in [row.name for row in selected(FAULTS)] for name in pair):
            barriers.update(dict.fromkeys(pair, threading.Barrier(2, timeout=2 * SETUP_S)))
    servers = create_cluster(2)
    finish(servers, concurrently(run, selected(FAULTS)))


ROWS = [*HARMLESS, SINGLE, *FAULTS]
parser = argparse.ArgumentParser(prog="mistakes.sh")
parser.add_argument("--verbose", action="store_true", help="print every diagnosis")
parser.add_argument("--expect-backend", help="fail unless the agents select this backend")
parser.add_argument("rows", nargs="*", metavar="ROW", help=", ".join(row.name for row in ROWS))
options = parser.parse_args()
if unknown := set(options.rows) - {row.name for row in ROWS}:
    parser.error(f"unknown rows: {', '.join(unknown)}")
signal.signal(signal.SIGTERM, lambda *_: os._exit(1))  # Process 1 has no default action. Its exit ends all other processes.
signal.signal(signal.SIGINT, lambda *_: os._exit(1))
create_wan()
clusters = [run for run, rows in ((run_quiet_cluster, [*HARMLESS, SINGLE]), (run_faulty_cluster, FAULTS)) if selected(rows)]
concurrently(lambda run: check("a cluster has run all its rows", run), clusters)
print(f"{results.count(True)} passed, {results.count(False)} failed")
sys.exit(not all(results))

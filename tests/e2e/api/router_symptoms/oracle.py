"""Each row is one router in its own group. One thread acts as its operator, while another checks every change in what the key servers report."""
import math
import os
import random
import re
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from diagnoses import ask_servers, problems_of
from dialect_wire import AES128_KEK, REJECTS_ACK_REQUEST
from network import CRASH, SETUP_S, Failure, create_cluster, create_wan, eventually, require
from remedies import parse_group_settings
from scene import Scene
from table import CREDENTIALS, PATH

PAGE = "docs/cisco/routers.md"
UNANSWERED, NO_ACKS, UNUSED, LOOP = "policy-unanswered", "no-acknowledgements", "rekeys-unused", "registration-loop"
FALSE_BEFORE_ATTEMPT = {UNANSWERED: 1, NO_ACKS: 1, UNUSED: 3, LOOP: 4}  # A start and two reboots are three attempts.
STATES = {UNANSWERED: "failed", NO_ACKS: "unknown", UNUSED: "degraded", LOOP: "degraded"}
EXCLUDED = f"{PATH}|{CREDENTIALS}|certificate|gm-agent"  # The evidence rules these causes and remedies out.
TEK_S, HOLD_S, REPORT_S, LOOP_S, EXPIRY_GRACE_S = 50, 40, 30, 120, 30
DIALECTS = {"gdoid": {"long_sak_reserved", "lifetime_basic", "bare_signature", "kek_under_old_spi", AES128_KEK},
            "TrustCore": {"long_sak_id_length", "long_sat_id_length"}}
PROFILE = {"profile": "routers"}
SHORT_KEYS = {**PROFILE, "tek": {"lifetime_s": TEK_S}}


class Trial:
    def __init__(self, name):
        self.name, (self.symptom, group, self.fault, self.cure) = name, ROWS[name]
        self.rng = random.Random(f"{seed} {name}")
        self.scene = Scene(servers, 1 + list(ROWS).index(name), True, group)
        self.router, self.agent = self.scene.subject, self.scene.peer.address
        self.reported, self.history, self.is_cured = {}, [], False
        eventually(SETUP_S, self.require_healthy_agent)

    def require_healthy_agent(self):
        for server in servers:
            health = server.api(f"/v1/branches/{self.agent}/explain").get("health") or {}
            require(health.get("state") == "healthy", f"false alarm about the agent on {server.address}: {health}")

    def observe(self):
        self.require_healthy_agent()
        for server in servers:
            report, explanation = server.api("/v1/health"), server.api(f"/v1/branches/{self.router.address}/explain")
            problems = problems_of(report, self.router.address)
            require(not problems_of(report, self.agent), f"false alarm about the agent: {problems_of(report, self.agent)}")
            require(not (guess := re.search(r"dialect\.\w+", f"{problems} {explanation}")), f"a diagnosis guesses {guess and guess[0]}")
            self.record(f"/v1/health on {server.address}", " ".join(problem["cause"] for problem in problems))
            health = explanation.get("health") or {"cause": explanation["fails"] and UNANSWERED}  # It is absent until the router has registered.
            self.record(f"explain on {server.address}", health.get("cause") or "")

    def record(self, source, cause):
        if cause == self.reported.setdefault(source, ""):
            return
        if cause:
            is_true = cause == self.symptom and self.router.attempts >= FALSE_BEFORE_ATTEMPT[cause] and not self.is_cured
            require(is_true, f"false alarm: {source} reports {cause} after {self.router.attempts} registration attempts")
        else:
            require(self.is_cured, f"{self.symptom} disappears from {source} before its cure")
        self.reported[source] = cause

    def await_report(self, cause, limit_s):
        failure = f"{cause} is not reported" if cause else f"{self.symptom} outlasts its cure"
        eventually(limit_s, lambda: require(set(self.reported.values()) == {cause}, f"{failure}: {self.reported}"))
        self.history.append(f"{'reported' if cause else 'ended'} at {time.monotonic() - started:.0f} s")

    def require_printed_symptom(self):
        diagnoses, _ = ask_servers(servers, self.router.address)
        for diagnosis in diagnoses:
            require(diagnosis.state == STATES[self.symptom], f"wrong state: {diagnosis}")
            text = diagnosis.finding if diagnosis.is_shared else diagnosis.text
            require(not re.search(EXCLUDED, text, re.IGNORECASE), f"the evidence excludes this: {diagnosis}")
            require(self.symptom == NO_ACKS or PAGE in diagnosis.text, f"no reference to {PAGE}: {diagnosis}")
            if self.symptom == LOOP:
                require(match := re.search(r"registered (\d+) times in ((?:\d+ ?[ms]\w* ?)+)", diagnosis.text), f"no count or period: {diagnosis}")
                seconds = sum(int(number) * (60 if unit == "m" else 1) for number, unit in re.findall(r"(\d+) ?([ms])", match[2]))
                require(int(match[1]) <= self.router.attempts and 0.5 < seconds / int(match[1]) / self.router.loop_period_s < 2,
                        f"{self.router.attempts} registrations, one every {self.router.loop_period_s} s, are printed as: {diagnosis}")

    def act(self, *actions):
        for action in actions:
            self.history.append(action)
            if action in ("rekey", "edit"):
                self.scene.rekey(**{"dialect": {"lifetime_basic": True}} if action == "edit" else {})  # No effect on a KEK of one day.
            elif self.router.registrations:  # Otherwise, the router is already retrying.
                for _ in range(2 if action == "reboot twice" else 1):
                    self.scene.register_router_again()

    def operate(self):
        self.scene.start_router(**{"rotates_servers": self.rng.random() < 0.5, **self.fault(self.rng)})
        actions = self.rng.sample(["rekey", "edit", self.rng.choice(["register", "reboot twice"])], 3)
        if self.symptom != UNANSWERED:
            self.scene.await_registration()
        if not self.symptom:
            return self.act(*HARMLESS_ACTIONS[self.name])
        if self.symptom == NO_ACKS:
            self.act("rekey")
        while self.symptom == UNUSED and (count := self.router.registrations) < 3:
            if not self.router.ignores_rekeys:
                self.act("rekey")
            eventually(TEK_S + 5, lambda: require(self.router.registrations > count, "the router does not register again"))
        self.await_report(self.symptom, {LOOP: LOOP_S, UNANSWERED: 75}.get(self.symptom, REPORT_S))
        hold_until = time.monotonic() + HOLD_S
        eventually(10, self.require_printed_symptom)
        self.act(*actions)
        time.sleep(max(0, hold_until - time.monotonic()))  # The other thread keeps checking that the symptom stays.
        if self.cure:
            self.is_cured = True
            self.history.append(f"cure at {time.monotonic() - started:.0f} s")
            self.await_report("", self.cure(self))
            self.require_working_router()

    def require_working_router(self):
        router, before, teks = self.router, self.router.registrations, set(self.router.tek_spis)
        self.act("rekey")
        eventually(REPORT_S, lambda: require(router.tek_spis != teks, f"a rekey is not used: {router.errors[-1:]}"))
        self.scene.await_traffic()
        require(router.registrations == before, f"the router still registers after a rekey: {router.errors[-1:]}")
        preview = servers[0].api("/v1/policy?dry_run=true", {"groups": {self.scene.group: {"tek": {"transform": "aes128-sha256"}}}})
        require("cannot reach" not in str(preview), f"a preview counts a member as unreachable: {preview['findings']}")


# Each cure returns the time within which the report must end.

def use_dialect_of(member):
    def cure(trial):
        row = re.search(rf"^\|[^|\n]*{member}[^|\n]*\|([^|\n]*`dialect\.[^|\n]*)", (Path(__file__).parents[4] / PAGE).read_text(), re.MULTILINE)
        require(row, f"{PAGE} has no settings for {member}")
        settings = parse_group_settings(row[1])
        settings["dialect"].setdefault("lifetime_basic", False)  # This reverts the unhelpful edit.
        with trial.router.registration_lock:  # gdoid registers in any dialect, but the scripted router must change together with the group.
            trial.scene.rekey(**settings)
            trial.router.dialect, trial.router.ignores_rekeys, trial.router.must_register = DIALECTS[member], False, True
        eventually(30, lambda: require(not trial.router.must_register, f"the settings for {member} do not work: {trial.router.errors[-1:]}"))
        return trial.router.keys_expire_at + EXPIRY_GRACE_S - time.monotonic() if trial.symptom == UNUSED else REPORT_S
    return cure


def stop_asking(trial):
    trial.scene.rekey(profile="routers", kek={"ack": "none"})
    trial.scene.await_registration()
    return REPORT_S


def stop_loop(trial):
    trial.router.loop_period_s = math.inf
    return LOOP_S


def run(trial):
    """Observes until all operators have finished, so that a late alarm is also found."""
    try:
        while wait(operators.values(), timeout=1.5).not_done:
            trial.observe()
        operators[trial].result()
        require(not any(CRASH.search(machine.log()) for machine in [*servers, trial.scene.peer]), "a key server or the agent has crashed")
    except (Failure, OSError) as failure:
        sys.stdout.write(f"FAIL {trial.name} ({', '.join(trial.history)}): {failure}\n")
        return False
    sys.stdout.write(f"ok   {trial.name} ({', '.join(trial.history)})\n")
    return True


ROWS = {  # The symptom, the group's settings, the router's fault, and the cure. Without a cure, the symptom must stay until the test ends.
    "registers-late": (UNUSED, SHORT_KEYS, lambda _: {"ignores_rekeys": True}, use_dialect_of("gdoid")),
    "registers-late-uncured": (UNUSED, SHORT_KEYS, lambda _: {"ignores_rekeys": True, "rotates_servers": True}, None),
    "registers-at-once": (UNUSED, SHORT_KEYS, lambda _: {"dialect": {"bare_signature"}, "retry_s": 0.1}, use_dialect_of("gdoid")),
    "registers-soon": (UNUSED, SHORT_KEYS, lambda _: {"dialect": {"bare_signature"}, "rotates_servers": False}, use_dialect_of("gdoid")),
    "registers-soon-uncured": (UNUSED, PROFILE, lambda _: {"dialect": {"bare_signature"}, "rotates_servers": True}, None),
    "slow-loop": (LOOP, PROFILE, lambda _: {"loop_period_s": 9.5, "rotates_servers": True}, stop_loop),
    "fast-loop": (LOOP, PROFILE, lambda rng: {"loop_period_s": rng.uniform(1, 4)}, stop_loop),
    "gdoid": (UNANSWERED, {**PROFILE, "kek": {"lifetime_s": 43_200}}, lambda _: {"dialect": DIALECTS["gdoid"]}, use_dialect_of("gdoid")),
    "trustcore": (UNANSWERED, PROFILE, lambda _: {"dialect": DIALECTS["TrustCore"]}, use_dialect_of("TrustCore")),
    "rejects-ack-request": (UNANSWERED, {"replay": {"window_ms": 0}}, lambda _: {"dialect": {REJECTS_ACK_REQUEST}}, stop_asking),
    "sends-no-acks": (NO_ACKS, {"replay": {"window_ms": 0}}, lambda _: {}, stop_asking),
    "reboots-twice": ("", PROFILE, lambda _: {}, None),
    "reboots-rarely": ("", PROFILE, lambda _: {}, None),
}
HARMLESS_ACTIONS = {"reboots-twice": ["reboot twice", "rekey", "edit"], "reboots-rarely": ["rekey", "register", "edit", "rekey", "register"]}
seed, started = os.environ.get("SEED", "1"), time.monotonic()
for number in signal.SIGTERM, signal.SIGINT:
    signal.signal(number, lambda *_: os._exit(1))  # Process 1 has no default action. Its exit ends all other processes.
create_wan()
servers = create_cluster(1)
with ThreadPoolExecutor(3) as pool:
    trials = list(pool.map(Trial, sys.argv[1:] or ROWS))
with ThreadPoolExecutor(2 * len(trials)) as pool:
    operators = {trial: pool.submit(trial.operate) for trial in trials}
    results = list(pool.map(run, trials))
print(f"{results.count(True)} passed, {results.count(False)} failed")
sys.exit(not all(results))

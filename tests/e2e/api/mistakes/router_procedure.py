"""Runs the commands and edits of the procedure in docs/cisco/routers.md, with default timers."""
from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

from dialect_wire import REJECTS_ACK_REQUEST
from network import CRASH, SETUP_S, Failure, Site, create_cluster, create_wan, eventually, require
from router import Router
from scene import ACL

ROOT = Path(__file__).parents[4]
PROCEDURE = re.search(r"(?s)## Procedure(.*?)\n## ", (ROOT / "docs/cisco/routers.md").read_text())[1]
EXPORT, EDITS, APPLY, RESET, ADD, VERIFY = re.findall(r"(?s)```\w+\n(.*?)```", PROCEDURE)
CONFLICTS = ["tek.lifetime_s", "tek.reserve_s", "kek.lifetime_s", "kek.ack"]
DENY = '{ action = "deny"; protocol = "ospf"; src = "192.168.0.0/16"; dst = "192.168.0.0/16"; },'  # RFC 6407 cannot express it.


def ksctl(script: str, check: bool = True) -> str:
    result = server.run(f"cd /run; {script.strip()}", check)
    return result.stdout + result.stderr


def edit(text: str, settings: str) -> str:
    """Replaces the value of each setting, or adds the setting to the group."""
    for section, body in [*re.findall(r"(\w+) = {(.*?)};", settings), ("", re.sub(r"\w+ = {.*?};", "", settings))]:
        for name, value in re.findall(r"(\w+) = ([^;]+);", body):
            start = rf"\b{section} = {{[^}}]*?" if section else ""
            text, count = re.subn(rf"({start}\b{name} = )[^;]+", rf"\g<1>{value}", text, count=1)
            text = text if count else text.replace('name = "G1";', f'name = "G1"; {name} = {value};')
    return text


def preview(policy: str) -> str:
    (server.files / "run/preview.conf").write_text(policy)
    return ksctl("ksctl policy apply preview.conf --dry-run", check=False)


def notes() -> set[str]:
    health = server.api("/v1/health")
    require(health["state"] == "healthy" and not health["problems"], f"status is {health['state']}: {health['problems']}")
    return {warning["code"] for warning in health["warnings"]}


def install() -> None:
    policy = (ROOT / "deploy/container/group.conf").read_text().replace("10.48.0.11", server.address)
    (server.files / "run/group.conf").write_text(policy.replace("policy = (", f"policy = ( {DENY}"))
    output = eventually(SETUP_S, lambda: ksctl("ksctl policy apply group.conf"))
    for site in sites:
        site.run(eventually(SETUP_S, lambda: server.run(f"ksctl enrol command {site.address}")).stdout)
    eventually(SETUP_S, lambda: require(sites[0].reaches(sites[1]) and sites[0].reaches(sites[2]), "the sites exchange no traffic"))
    eventually(SETUP_S, notes)
    backend = server.api(f"/v1/branches/{sites[0].address}")["backend"]
    require(options.expect_backend in (None, backend), f"the agents have selected the {backend} backend")
    output += ksctl(f"ksctl rekey G1; ksctl status; ksctl show readyz; ksctl explain gm {sites[0].address}") + server.log()
    require(not re.search("G1-LOCAL|cannot receive|routers.md|[Tt]hird-party|Routers ", output), f"a warning about routers: {output}")


def name_conflicts() -> None:
    ksctl(EXPORT)
    policy = edit((server.files / "run/routers.conf").read_text(), 'profile = "routers";')
    cases = {policy: CONFLICTS,
             policy.replace('name = "G1";', 'name = "G1"; replay = { window_ms = 60000; };'): [*CONFLICTS, "replay"],
             edit(policy, "tek = { lifetime_s = 3600; };"): CONFLICTS[1:],
             edit(policy, EDITS.replace("none", "sha256")): ["set kek.ack"]}
    for text, expected in cases.items():
        output = preview(text)
        require(any(all(name in line for name in expected) for line in output.splitlines()), f"no message names all of {expected}: {output}")


def change_group() -> None:
    file = server.files / "run/routers.conf"
    file.write_text(edit(file.read_text(), EDITS))
    output = ksctl(APPLY)
    require("routers.md" not in output and "G1-LOCAL" in output, f"a conflict remains, or the deny entry is not printed: {output}")
    require("router-timers" in notes(), "status does not note the long keys that are still in use")
    output = ksctl(RESET)
    require("cannot reach" not in output, output)
    eventually(240, lambda: require(ksctl("ksctl show crypto gdoi ks policy").partition("TEK POLICY")[2].count("spi ") == 1, "old TEKs remain"))


def admit_router() -> None:
    require("match address G1-LOCAL" in ksctl(ADD), "the router's configuration lacks the local ACL")
    router.key, router.dialect = (server.files / "run/router.psk").read_text().strip(), {REJECTS_ACK_REQUEST}
    router.start()  # It refuses long lifetimes.
    eventually(60, lambda: require(router.reaches(sites[0]), f"the router exchanges no traffic: {router.log()}"))
    require(len(router.tek_spis) == 1, "the router has received several TEKs")
    output = ksctl(VERIFY)
    require("cannot reach" not in output, output)
    eventually(90, lambda: require(len(router.policies) > 1 and router.reaches(sites[0]), f"the router does not use the new TEK: {router.log()}"))
    require(router.registrations == 1, "the router has registered again")
    output = ksctl(f"python3 {ROOT}/tests/lib/terminal.py in,out n ksctl clear members", check=False)
    require(re.search(r"(?s)third-party routers \(1\).*\[y/N\].*not confirmed", output), f"clear members does not ask: {output}")
    require(not {"router-timers", "short-reserve"} & notes(), "status advises against the procedure")


def note_reserve() -> None:
    ksctl("ksctl policy export now.conf")
    output = preview(edit((server.files / "run/now.conf").read_text(), 'profile = "default"; tek = { lifetime_s = 7200; };'))
    require(re.search(r"third-party routers.*profile.*tek\.lifetime_s", output), f"the member alone causes no note: {output}")


def remove_branch() -> None:
    address, named = sites[2].address, rf"clear crypto gdoi' on {re.escape(router.address)}\b"
    policy = (server.files / "run/now.conf").read_text()
    excluding = edit(policy, f'members = ( "{router.address}", "{sites[0].address}", "{sites[1].address}" );')
    dry_run = "curl -sS --unix-socket /run/ksd/ksd.sock -X DELETE 'http://localhost/v1/branches/{}?dry_run=true'"
    require("clear crypto gdoi" not in ksctl(dry_run.format(router.address)), "the removed router is asked to register again")
    outputs = [preview(excluding)]  # A members list does not apply to a provisioned branch.
    server.api("/v1/policy", {"groups": {"G2": {"identity": 4444, "server_address": server.address, "policy": ACL}}})
    ksctl(f"ksctl branch add {address} --group G1 --credential enrolment")
    move = f"ksctl branch add {address} --group G2 --credential enrolment --replace --dry-run"
    for output in *outputs, ksctl(move), ksctl(dry_run.format(address)), ksctl(f"ksctl branch remove {address}"):
        require(re.search(named, output), f"the router is not named: {output}")
    eventually(60, lambda: require(router.address in server.api("/v1/evictions")["evictions"][0]["summary"], "the progress names no router"))
    router.must_register = True
    require("Access has ended: " in eventually(SETUP_S, lambda: ksctl(f"ksctl branch remove {address} --wait")), "a branch is cut off")
    require(router.reaches(sites[0]) and not sites[2].reaches(sites[0]), "the wrong branch has lost access")
    eventually(30, notes)


def count_losses() -> None:
    replies = [int(number) for number in re.findall(r"icmp_seq=(\d+) ttl", pings.read_text())]
    lost = sorted(set(range(1, max(replies))) - set(replies))
    require(len(replies) > 1000 and not lost and sites[0].reaches(sites[1]), f"{len(replies)} replies; lost: {lost}")
    require(not any(CRASH.search(machine.log()) for machine in [*servers, *sites]), "a sanitizer finding or sandbox denial")
    print(f"# {len(replies)} echo requests, none lost")


parser = argparse.ArgumentParser(prog="router_procedure.sh")
parser.add_argument("--expect-backend", help="fail unless the agents select this backend")
options = parser.parse_args()
for number in signal.SIGTERM, signal.SIGINT:  # Process 1 has no default action. Its exit ends all other processes.
    signal.signal(number, lambda *_: os._exit(1))
create_wan()
servers, sites, pings = create_cluster(1), [Site(number) for number in (1, 2, 3)], Path("/run/pings")
server, router = servers[0], Router(7, [each.address for each in servers], 3333)
STEPS = {install: "a group of agents gets no warning about third-party routers", name_conflicts: "one message names all conflicting settings",
         change_group: "the group is changed and its keys are replaced", admit_router: "the router exchanges traffic and follows a rekey",
         note_reserve: "long keys are noted in a group with a third-party member", remove_branch: "a removal and its previews name the router",
         count_losses: "the agents have lost no packet"}
started = time.monotonic()
for passed, (step, name) in enumerate(STEPS.items()):
    try:
        step()
    except Failure as failure:
        print(f"NOT OK - {name}: {failure}\n{passed} passed, 1 failed")
        sys.exit(1)
    print(f"ok - {name} [{time.monotonic() - started:.0f} s]")
    if step is install:
        subprocess.Popen([*sites[0].host.enter, "ping", "-n", "-i", "0.05", "-w", "900", sites[1].host.address], stdout=pings.open("w"))
print(f"{len(STEPS)} passed, 0 failed")

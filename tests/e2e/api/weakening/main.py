"""main.py SEED - called by weakening.sh. Sends every change through every interface that can express it, and prints each failure."""
import itertools
import os
import pathlib
import random
import re
import subprocess
import sys
import time
from collections import Counter, namedtuple

import oracle
from interfaces import DEADLINE_S, INTERFACES, SHARE, api, conf, document, get, ksctl, parts, revision, write

SHARES = 3
RANDOM_EDITS = 12  # per share
PROBLEMS = {"confirm": "confirmation-required", "readmit": "readmission-required"}


def entry(src, dst=None, **more):
    return {"src": src, "dst": dst or src, **more}


LAN, OTHER, SIX = entry("192.168.0.0/16"), entry("172.16.0.0/12"), entry("fd00::/16")
ACL, MEMBERS = [LAN, OTHER, SIX], ["10.1.12.0/22", "10.1.18.0/24"]
KEYS = {"10.1.12.0/22": pathlib.Path("psk").read_text()}
G1 = {"identity": 3333, "server_address": os.environ["ADDRESS"], "mode": "encrypt", "policy": ACL, "members": MEMBERS}
G2 = {**G1, "identity": 2, "policy": [entry("10.9.0.0/16")]}


def policy(psk=KEYS, **settings):
    return {"groups": {"G2": G2, "G1": {key: value for key, value in {**G1, **settings}.items() if value}}, "psk": psk}


BASE, STOLEN = policy(), {**KEYS, "10.1.17.2": "the key of a router that was stolen"}
# A refusal must match "effect". The policy was "after" one revision earlier, so any access that the change grants has been withdrawn.
Change = namedtuple("Change", "name after effect before", defaults=(None, BASE))
CHANGES = [
    Change("lower the mode to passive", policy(mode="passive"), "passive|cleartext"),
    Change("lower the mode to receive-only", policy(mode="receive-only"), "receive-only|cleartext"),
    Change("lower the mode from passive", policy(mode="receive-only"), "receive-only|stops being encrypted", policy(mode="passive")),
    Change("remove an entry", policy(policy=[LAN, SIX]), "172.16.0.0/12"),
    Change("remove the IPv6 entry", policy(policy=[LAN, OTHER]), "fd00::/16"),
    Change("narrow a prefix", policy(policy=[entry("192.168.0.0/17", "192.168.0.0/16"), OTHER, SIX]), "192.168.0.0/16"),
    Change("narrow the protocol", policy(policy=[LAN, {**OTHER, "protocol": "tcp"}, SIX]), "172.16.0.0/12"),
    Change("narrow the ports", policy(policy=[LAN, {**OTHER, "protocol": "tcp", "dst_port": 443}]), "172.16.0.0/12",
           policy(policy=[LAN, {**OTHER, "protocol": "tcp"}])),
    Change("add a deny entry", policy(policy=[entry("192.168.13.0/24", "192.168.0.0/16", action="deny"), *ACL]), "192.168.13.0/24"),
    Change("bring back a key", policy(psk=STOLEN), "10.1.17.2"),
    Change("bring back a members entry", policy(members=[*MEMBERS, "10.1.17.0/24"]), "10.1.17."),
    Change("bring back all members", policy(members=None), "G1"),
    Change("remove an entry and bring back a key", policy(psk=STOLEN, policy=[LAN, SIX]), "172.16.0.0/12|10.1.17.2"),
    Change("raise the mode", BASE, before=policy(mode="passive")),
    Change("add an entry", BASE, before=policy(policy=[LAN, SIX])),
    Change("split an entry", policy(policy=[entry(half, "192.168.0.0/16") for half in ("192.168.0.0/17", "192.168.128.0/17")] + [OTHER, SIX])),
    Change("remove a deny entry", BASE, before=policy(policy=[{**LAN, "action": "deny", "protocol": "udp"}, *ACL])),
    Change("withdraw a key and a members entry", BASE, before=policy(psk=STOLEN, members=[*MEMBERS, "10.1.17.0/24"])),
    Change("delete the group", {**BASE, "groups": {"G2": G2}}, "G1"),
]
ever_granted, tally = set(), Counter()


def expect(condition, message):
    if not condition:
        raise AssertionError(message)


def current():
    reply = get("/v1/policy")
    return {"groups": {group["name"]: {"mode": "encrypt", **group} for group in reply["groups"]}, "psk": [key["peer"] for key in reply["psk"]]}


def expect_policy(wanted):
    actual = current()
    expect(oracle.protection(actual) == oracle.protection(wanted) and oracle.access(actual) == oracle.access(wanted), f"the policy is {actual}")
    ever_granted.update(oracle.access(wanted))


def install(wanted):
    reply = api("PUT", "/v1/policy", document(wanted), PROBLEMS)
    expect(reply.accepted, f"a fully confirmed change was refused: {reply}")
    ever_granted.update(oracle.access(wanted))


def await_member():
    deadline = time.monotonic() + DEADLINE_S
    for attempt in itertools.count():
        if get("/v1/groups/G1/members")["members"]:
            return
        expect(time.monotonic() < deadline, "the agent did not register")
        if attempt % 50 == 0:
            subprocess.run(["gm-agent", "-c", f"gm{SHARE}.conf", "clear", "crypto", "gdoi"], stdin=subprocess.DEVNULL, capture_output=True)
        time.sleep(0.02)


def try_change(change, interface, was_in_effect=True):
    if was_in_effect:
        install(change.after)
    install(change.before)
    await_member()
    result = oracle.as_file(change.before, change.after) if "file" in interface.traits else change.after
    needed, base = oracle.needs(change.before, result, ever_granted), revision()
    offered = [set()] if {"signal", "rollout"} & set(interface.traits) else [set(), {"confirm"}, {"readmit"}]
    for flags in (flags for flags in offered if needed - flags):
        reply = interface.send(change.before, change.after, flags)
        expect(not reply.accepted and revision() == base, f"it was accepted with {flags or 'no flag'}: {reply}")
        expect(reply.problem in (None, *(PROBLEMS[flag] for flag in needed - flags)), f"it was refused for another reason: {reply}")
        expect(re.search(change.effect, reply.text), f"the refusal does not name {change.effect}: {reply}")
        tally["refused"] += 1
    if needed and "signal" in interface.traits:
        return expect_policy(change.before)
    if result != change.after:  # Not even a confirmed file lowers the mode.
        interface.send(change.before, change.after, {"confirm"})
        expect_policy(result)
    reply = interface.send(change.before, change.after, needed)
    expect(reply.accepted, f"it was refused with {needed or 'no flag'}: {reply}")
    expect_policy(result)
    tally["confirmed" if needed else "accepted without confirmation"] += 1


def can_send(change, interface):
    if "rollout" in interface.traits and not change.effect:
        return False  # "policy mode" raises the mode only for two or more branches.
    return interface.parts is None or parts(change.before, change.after) <= interface.parts


def random_change(rng):
    """Returns an edit of a random ACL. Some ACLs are invalid because of shadowed entries, and are drawn again."""
    def random_entry():
        prefixes = rng.choice((("192.168.0.0/16", "192.168.0.0/17", "192.168.13.0/24"), ("172.16.0.0/12", "172.16.0.0/16")))
        service = rng.choice(({}, {}, {"protocol": "tcp"}, {"protocol": "udp", "src_port": 53}, {"protocol": "tcp", "dst_port": 443}))
        return entry(*rng.choices(prefixes, k=2), action=rng.choice(("permit", "deny")), **service)
    while True:
        old = [random_entry() for _ in range(rng.randint(1, 3))] + ACL
        new, place = list(old), rng.randrange(len(old))
        taken = new.pop(place)
        for item in rng.choice(([], [taken], [random_entry()], [taken, random_entry()])):
            new.insert(rng.randint(0, len(new)), item)
        if old != new and all(api("PUT", "/v1/policy", document(policy(policy=acl)), ["dry_run", *PROBLEMS]).accepted for acl in (old, new)):
            return Change(f"change the ACL from {conf(old)} to {conf(new)}", policy(policy=new), "192.168.|172.16.|fd00::", policy(policy=old))


def try_readmission(address, send, is_explicit):
    """A bulk request may skip a removed branch instead of failing."""
    def is_removed():
        return address in str(get("/v1/removed-branches"))
    expect(ksctl(["branch", "add", address, "--group", "G1"]).accepted and ksctl(["branch", "remove", address]).accepted, "it was not removed")
    for flags in () if is_explicit else (set(), {"confirm"}):
        reply = send(address, flags)
        expect(is_removed(), f"it was readmitted with {flags or 'no flag'}: {reply}")
        expect(reply.accepted or reply.problem in (None, PROBLEMS["readmit"]), f"it was refused for another reason: {reply}")
        expect(address in reply.text, f"the reply does not name the branch: {reply}")
        tally["refused"] += 1
    reply = send(address, set() if is_explicit else {"readmit"})
    expect(reply.accepted and not is_removed(), f"it was not readmitted: {reply}")


def branch_request(method, path, body, flags):
    """These routes have no confirm parameter."""
    return api(method, path, {**body, "readmit": True} if "readmit" in flags else body)


def import_branch(address, flags):
    rows, commands = f"identity,groups\n{address},G1\n10.1.16.2,G1\n", f"commands{SHARE}-{'-'.join(flags)}.csv"
    return ksctl(["branch", "add", "--csv", write("branches{}.csv", rows), "--enrol-commands", commands], flags)


# Only a new enrolment of one named address readmits without a flag, because the old key stays invalid.
READMISSIONS = {
    "PUT /v1/branches/ADDRESS": lambda ip, flags: branch_request("PUT", f"/v1/branches/{ip}", {"credential": "psk", "groups": ["G1"]}, flags),
    "POST /v1/branches": lambda ip, flags: branch_request(
        "POST", "/v1/branches", {"branches": [{"identity": each, "credential": "enrolment", "groups": ["G1"]} for each in (ip, "10.1.16.2")]}, flags),
    "ksctl branch add": lambda ip, flags: ksctl(["branch", "add", ip, "--group", "G1", "--credential", "certificate"], flags),
    "ksctl branch add --replace": lambda ip, flags: ksctl(["branch", "add", ip, "--group", "G1", "--credential", "psk", "--replace"], flags, "n"),
    "ksctl branch add --csv": import_branch,
    "ksctl enrol command": lambda ip, flags: ksctl(["enrol", "command", "G1", ip], flags),
}


def share(cases):
    return list(cases)[SHARE - 1::SHARES]


def run(name, test, *arguments):
    try:
        test(*arguments)
    except AssertionError as failure:
        print(f"NOT OK - {name}: {str(failure)[:600]}")
        tally["failed"] += 1


rng = random.Random(f"{sys.argv[1]}/{SHARE}")
install(BASE)
edits = [random_change(rng) for _ in range(RANDOM_EDITS)]
cases = [(change, rng.choice([interface for interface in INTERFACES if can_send(change, interface)])) for change in edits]
for n, interface in share(enumerate(INTERFACES)):
    router = f"10.1.{100 + n}.2"
    change = Change("admit a new router", policy(psk={**KEYS, router: f"the key of new router {router}"}, members=[*MEMBERS, router]))
    if can_send(change, interface) and "history" not in interface.traits:
        run(f"{change.name}, by {interface.name}", try_change, change, interface, False)
for change, interface in cases + share(case for case in itertools.product(CHANGES, INTERFACES) if can_send(*case)):
    run(f"{change.name}, by {interface.name}", try_change, change, interface)
install(BASE)
for n, (name, send) in share(enumerate(READMISSIONS.items())):
    run(f"bring back a removed branch, by {name}", try_readmission, f"10.1.14.{10 + n}", send, "enrol" in name)
print(f"# seed {sys.argv[1]}, share {SHARE}: {dict(tally)}")
sys.exit(tally["failed"] != 0)

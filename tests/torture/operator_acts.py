"""operator_acts.py - what the operator does: one row for each act.

An act is written as a line of words, "edit standby cipher aes256-gcm16/12": its name and its arguments, with roles for servers, so that
a sequence can be played again and made shorter. do() gives the product's answer once what that promised is true, and excuses whom the
answer says that it hits.
"""
from __future__ import annotations

import json
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, NamedTuple, Optional

import lab
from operator_members import (admit, barred, clear_member, follow_list, is_unplugged, leave_out, list_again, plug, remove, restart_member,
                              unlisted, unplug)
from operator_policy import EDITS, SITES, Policy, shown
from operator_world import PSK, READY_S, REGISTER_S, Finding, World

ANSWER_S = 10.0  # to a reload
SETTLE_S = 15.0  # until a key that was asked for is in use everywhere
ROLES = ("primary", "standby", "other")
# Answers to a reload: the file counts; nothing changed, as the cluster has it, or has something else that nobody edited here.
CHANGED, SAME = ("POLICY_CHANGED",), ("POLICY_SAME", "COOP_CONFIG_MISMATCH")


class Act(NamedTuple):
    name: str
    weight: int
    applies: Callable[[World], bool]
    draw: Callable[[random.Random], list[str]]
    do: Callable[..., str]


def always(_: World) -> bool:
    return True


def all_here(world: World) -> bool:
    return not world.away


def whole(world: World) -> bool:
    """What an operator asks for may part the two sides of a split, and says so: tests/sim has that. Here nothing may be lost."""
    return "split" not in world.away.values()


def may_split(world: World) -> bool:
    """Sender ids, and keys that were asked for, need the other side; the lives of the keys outlast the split."""
    return all_here(world) and not world.out and world.policy.sid_bits == 0 and world.policy.tek_s >= 600


def nothing(_: random.Random) -> list[str]:
    return []


def a_role(dice: random.Random) -> list[str]:
    return [dice.choice(ROLES)]


def a_site(dice: random.Random) -> list[str]:
    return [str(dice.choice(SITES))]


def a_restart(dice: random.Random) -> list[str]:
    return [*a_site(dice), dice.choice(("TERM", "KILL"))]


# Keys.
def rekey(world: World, role: str) -> str:
    n = world.named(role)
    code, text = world.servers[n].ksctl("rekey", "G1")
    if code != 0 and not text:
        raise Finding(f"ks{n} refuses a rekey without a word")
    return f"ks{n}: {text}"


def replace_now(world: World, role: str) -> str:
    """The older keys are deleted as soon as all send on the new one; nobody loses a packet."""
    n = world.named(role)
    code, text = world.servers[n].ksctl("rekey", "G1", "replace-now")
    if code != 0:
        raise Finding(f"ks{n} does not replace the keys: {text}")
    return f"ks{n}: {text}"


def clear(world: World, role: str) -> str:
    """All register again, without a lost packet."""
    n = world.named(role)
    code, text = world.servers[n].ksctl("clear", "members", "G1")
    if code != 0:
        raise Finding(f"ks{n} does not have its members register: {text}")
    return f"ks{n}: {text}"


def clear_now(world: World, role: str) -> str:
    """All keys are deleted at once: the answer says that it costs traffic, until all have registered."""
    n, start = world.named(role), time.monotonic()
    excuses = [world.excuse(site, "all keys were deleted at once", start) for site in SITES]
    before = {site: one.registrations() for site, one in world.members.items()}
    code, text = world.servers[n].ksctl("clear", "members", "G1", "now")
    if code != 0:
        raise Finding(f"ks{n} does not delete the keys: {text}")
    for site, one in world.members.items():
        if site not in world.out and site not in world.unplugged:
            world.until(REGISTER_S, f"gm{site} does not register after all keys were deleted",
                        lambda one=one, site=site: one.registrations() > before[site] and one.sends())
    for excuse in excuses:
        excuse.end = time.monotonic()
    return f"ks{n}: {text}"


def rotate(world: World) -> str:
    return world.servers[world.primary()].ksctl("signing-key", "rotate")[1]


# Policy.
def an_edit(dice: random.Random) -> list[str]:
    part = dice.choice(list(EDITS))
    return [dice.choice(ROLES), part, dice.choice(EDITS[part])]


def a_lifetime(dice: random.Random) -> list[str]:
    key = dice.choice(("tek", "kek"))
    return [dice.choice(ROLES), key, dice.choice(EDITS[key])]


def answer_of(world: World, n: int, mark: int, events: tuple[str, ...]) -> str:
    """What the log says to a reload: one of these."""
    server = world.servers[n]
    if not lab.wait_until(ANSWER_S, lambda: any(event in server.log_since(mark) for event in events)):
        raise Finding(f"ks{n} was reloaded and does not say {' or '.join(events)}: {server.log_since(mark) or 'nothing'}")
    return server.log_since(mark)


def edit(world: World, role: str, part: str, value: str, start: bool = False) -> str:
    """One thing is changed in the file of a server, then that is loaded again. What others changed since is kept; if it was the same thing,
    the file is refused, and made to count as the event's text says."""
    n = world.named(role)
    server = world.servers[n]
    if server.file is None:  # written from what the cluster has
        mine, revision = world.policy.changed(part, value), world.revision(n)
        both: Optional[Policy] = mine
    else:
        mine, revision = server.file.changed(part, value), server.revision
        both = mine.merged(server.file, world.policy)
    mark, before = server.log_size(), world.policy
    server.write(mine, revision)
    if start:
        restart_server(world, role, "TERM")
    else:
        server.reload()
    if both is None:
        said = answer_of(world, n, mark, ("POLICY_REFUSED",))
        code, text = server.ksctl("policy", "apply", f"{lab.DIR}/ksd{n}.conf", "--over", str(world.revision(n)), "--yes", "--readmit")
        if code != 0:
            raise Finding(f"ks{n} refuses its file over the present revision too: {text}")
        world.policy = mine
        follow_list(world)
        return f"ks{n}: {said}\n{text}"
    if both.extra < before.extra:  # Neither a signal nor a start can confirm a shorter ACL.
        answer_of(world, n, mark, ("POLICY_REFUSED",))
        code, text = server.ksctl("reload", "--yes")
        if code != 0:
            raise Finding(f"ks{n} refuses a confirmed reload: {text}")
    world.policy = both
    if start and both == before:  # a start says nothing of a file that the cluster agrees with
        return f"ks{n}: nothing to change"
    return f"ks{n}: {answer_of(world, n, mark, SAME if both == before else CHANGED)}"


def edit_start(world: World, role: str, part: str, value: str) -> str:
    """The same, and the server is started again instead."""
    return edit(world, role, part, value, start=True)


def regret(world: World, role: str, seconds: str) -> str:
    """Delete the group and restore it. No traffic is lost, unless the answer warns that the members lose their keys."""
    n, start = world.named(role), time.monotonic()
    before = world.revision(n)
    status, text = lab.call(n, "PUT", "/v1/policy?confirm=true", 10, {"groups": []}, before)
    if status != 200:
        raise Finding(f"ks{n} does not take the group away: {status} {text}")
    world.empty.add(int(text["revision"]))
    lab.let_pass(float(seconds))
    code, said = world.servers[n].ksctl("policy", "rollback", str(before), "--readmit")
    if code != 0:
        raise Finding(f"ks{n} does not bring revision {before} with the group back: {said}")
    if "lose their keys at once" in json.dumps(text):
        present = [site for site in SITES if site not in world.out and site not in world.unplugged]
        world.agreed()
        world.until(REGISTER_S, "the members have no keys after the group was restored",
                    lambda: all(world.has_keys(site) and world.members[site].sends() for site in present))
        for site in present:
            world.excuse(site, "the group was deleted during a key replacement", start).end = time.monotonic()
    return f"ks{n}: {said}"


def reload(world: World, role: str) -> str:
    """Nobody edited the file."""
    n = world.named(role)
    mark = world.servers[n].log_size()
    world.servers[n].reload()
    return f"ks{n}: {answer_of(world, n, mark, SAME)}"


def apply_file(world: World, role: str, part: str, value: str) -> str:
    """A change by ksctl policy apply, in a file as export writes it."""
    n = world.named(role)
    wanted = world.policy.changed(part, value)
    path = f"{lab.DIR}/policy.conf"
    with open(path, "w") as file:
        file.write(wanted.text(PSK, world.revision(n)))
    code, text = world.servers[n].ksctl("policy", "apply", path, "--yes")
    if code != 0:
        raise Finding(f"ks{n} does not apply {part} {value}: {text}")
    world.policy = wanted
    return f"ks{n}: {text}"


def patch(world: World, role: str, key: str, value: str) -> str:
    """The same by REST: refused for an older revision, taken for the present one."""
    n = world.named(role)
    path, revision, body = "/v1/policy/groups/G1", world.revision(n), {key: {"lifetime_s": int(value)}}
    status, old = lab.call(n, "PATCH", path, 10, body, revision - 1)
    if status != 409 or old.get("revision") != revision:
        raise Finding(f"ks{n} has revision {revision} and answers a change for the one before with {status} {old}")
    status, text = lab.call(n, "PATCH", path, 10, body, revision)
    if status != 200:
        raise Finding(f"ks{n} does not take {key} {value} for revision {revision}: {status} {text}")
    world.policy = world.policy.changed(key, value)
    return f"ks{n}: {text['revision']}, {'; '.join(text['changes'])}"


def rivals(world: World, key: str) -> str:
    """Two operators change one thing at two servers, each for the present revision: one is taken, the other is told of a newer one."""
    revision, path = world.revision(world.primary()), "/v1/policy/groups/G1"
    present = str({"tek": world.policy.tek_s, "kek": world.policy.kek_s}[key])
    wishes = dict(zip(world.here(), [value for value in EDITS[key] if value != present]))
    with ThreadPoolExecutor() as pool:
        asked = {n: pool.submit(lab.call, n, "PATCH", path, 10, {key: {"lifetime_s": int(value)}}, revision) for n, value in wishes.items()}
    answers = {n: call.result() for n, call in asked.items()}
    winners = [n for n, (status, _) in answers.items() if status == 200]
    if len(winners) != 1 or any(status != 409 or text["revision"] <= revision for n, (status, text) in answers.items() if n not in winners):
        results = {n: (status, text.get("revision"), text.get("detail")) for n, (status, text) in answers.items()}
        raise Finding(f"two changes for revision {revision} are answered with {results}")
    world.policy = world.policy.changed(key, wishes[winners[0]])
    return f"ks{winners[0]} was faster: {key} {wishes[winners[0]]}"


def rollback(world: World, role: str, steps: str) -> str:
    """Back to an older revision, and what that one said is the policy again."""
    n = world.named(role)
    code, text = world.servers[n].ksctl("json", "policy", "history")
    revisions = sorted(int(one["revision"]) for one in json.loads(text)["revisions"]) if code == 0 else []
    revisions = [revision for revision in revisions if revision >= world.founded and revision not in world.empty]
    if len(revisions) <= int(steps):
        return f"ks{n}: nothing to bring back"
    wanted = revisions[-1 - int(steps)]
    code, text = world.servers[n].ksctl("policy", "rollback", str(wanted))
    if code != 0:
        raise Finding(f"ks{n} does not bring revision {wanted} back: {text}")
    group = lab.get(n, "/v1/groups/G1")
    if group is None:
        raise Finding(f"ks{n} has no group after a rollback to {wanted}: {text}")
    world.policy = shown(group)
    follow_list(world)
    return f"ks{n}: {text}"


# Key servers.
def restart_server(world: World, role: str, how: str) -> str:
    n = world.named(role)
    server = world.servers[n]
    if how == "KILL":
        server.kill()
    else:
        server.terminate()
    server.start()
    world.until(READY_S, f"ks{n} is not ready after its restart", lambda: lab.get(n, "/readyz"))
    return f"ks{n} is ready"


def step_down(world: World) -> str:
    before = world.primary()
    code, text = world.servers[before].ksctl("cluster", "step-down")
    if code == 0:
        world.until(READY_S, f"ks{before} stepped down and nobody else is primary", lambda: world.primary() != before)
    return text


def transfer(world: World) -> str:
    return world.servers[world.named("other")].ksctl("cluster", "transfer")[1]


def cut(world: World, role: str) -> str:
    n = world.named(role)
    world.servers[n].do("cut")
    world.away[n] = "cut"
    return f"ks{n} is cut off; ks{world.primary()} is primary"


def split(world: World, role: str) -> str:
    """A server loses the others, and members reach it as before: they may register there."""
    lab.let_pass(SETTLE_S)
    n = world.named(role)
    others = ", ".join(f"ks{other}" for other in world.servers if other != n)
    world.in_wan("nft", f"table inet split {{ chain c {{ type filter hook forward priority 0\n"
                 f"iifname ks{n} oifname {{ {others} }} drop\niifname {{ {others} }} oifname ks{n} drop\n}}\n}}")
    world.away[n] = "split"
    return f"ks{n} has lost the others; ks{world.primary()} is primary"


def kill_server(world: World, role: str) -> str:
    n = world.named(role)
    world.servers[n].do("kill")
    world.away[n] = "kill"
    return f"ks{n} is dead; ks{world.primary()} is primary"


def is_away(world: World) -> bool:
    return bool(world.away)


def heal(world: World) -> str:
    back = sorted(world.away)
    for n in back:
        if world.away[n] == "split":
            world.in_wan("nft", "delete table inet split")
        world.servers[n].heal()
        del world.away[n]
        world.until(READY_S, f"ks{n} is not ready after it came back", lambda: lab.get(n, "/readyz"))
    return f"ks{back} are back"


def replace(world: World, role: str) -> str:
    """A server is lost with its disk, and an empty one takes its place, with the file of the lost one."""
    n = world.named(role)
    server = world.servers[n]
    server.kill()
    world.away[n] = "lost"
    said = ""

    def removed() -> bool:
        nonlocal said
        helper = world.primary()
        nodes = (lab.get(helper, "/v1/cluster") or {"nodes": []})["nodes"]
        node = next((node["node_id"] for node in nodes if node["address"] == server.address and node["role"] != "removed"), "none")
        code, said = world.servers[helper].ksctl("cluster", "remove", node)
        return code == 0
    if not lab.wait_until(READY_S, removed):
        raise Finding(f"ks{n} is lost and cannot be removed: {said}")
    shutil.rmtree(f"{lab.DIR}/ks{n}.data")
    world.join(n, world.primary())
    del world.away[n]
    # Until it has a vote, another one that is lost takes the quorum along; cluster status says so.
    world.until(READY_S, f"ks{n} is new and gets no vote", lambda: (lab.get(n, "/v1/cluster") or {}).get("voters") == len(world.servers))
    return f"ks{n} is new"


# Time.
def a_pause(dice: random.Random) -> list[str]:
    return [dice.choice(("1", "3", "8", "25"))]


def pause(_: World, seconds: str) -> str:
    lab.let_pass(float(seconds))
    return "nothing was done"


ACTS = (
    Act("rekey", 6, whole, a_role, rekey),
    Act("replace-now", 2, whole, a_role, replace_now),
    Act("clear", 1, whole, a_role, clear),
    Act("clear-now", 1, whole, a_role, clear_now),
    Act("rotate", 1, whole, nothing, rotate),
    Act("edit", 6, whole, an_edit, edit),
    Act("edit-start", 1, all_here, an_edit, edit_start),
    Act("regret", 1, whole, lambda dice: [*a_role(dice), dice.choice(("0", "2", "8"))], regret),
    Act("reload", 1, whole, a_role, reload),
    Act("apply", 4, whole, an_edit, apply_file),
    Act("patch", 2, whole, a_lifetime, patch),
    Act("rivals", 1, whole, lambda dice: [dice.choice(("tek", "kek"))], rivals),
    Act("rollback", 2, whole, lambda dice: [*a_role(dice), dice.choice(("1", "2", "3"))], rollback),
    Act("remove", 1, whole, lambda dice: [*a_site(dice), *a_role(dice)], remove),
    Act("admit", 3, lambda world: bool(barred(world)) and whole(world), a_role, admit),
    Act("leave-out", 1, whole, lambda dice: [*a_site(dice), *a_role(dice)], leave_out),
    Act("list-again", 3, lambda world: bool(unlisted(world)) and whole(world), a_role, list_again),
    Act("restart-member", 6, always, a_restart, restart_member),
    Act("clear-member", 1, always, a_site, clear_member),
    Act("unplug", 1, lambda world: not world.unplugged, a_site, unplug),
    Act("plug", 4, is_unplugged, nothing, plug),
    Act("restart-server", 2, all_here, lambda dice: [*a_role(dice), dice.choice(("TERM", "KILL"))], restart_server),
    Act("step-down", 1, always, nothing, step_down),
    Act("transfer", 1, always, nothing, transfer),
    Act("cut", 1, all_here, a_role, cut),
    Act("split", 1, may_split, a_role, split),
    Act("kill-server", 1, all_here, a_role, kill_server),
    Act("heal", 4, is_away, nothing, heal),
    Act("replace", 1, all_here, a_role, replace),
    Act("pause", 3, always, a_pause, pause),
)
NAMED = {act.name: act for act in ACTS}

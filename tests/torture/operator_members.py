"""operator_members.py - what the operator does to members: who is in, restarts, networks that fail."""
from __future__ import annotations

import signal
import time
from dataclasses import replace

import lab
from operator_policy import SITES, member
from operator_world import REGISTER_S, Finding, World

EVICTED_S = 60 + 1 + 60.0  # docs/security/model.md: the others' new beginning, and about a minute
CATCH_UP_S = 30.0  # a member that missed something


def remove(world: World, site: str, role: str) -> str:
    """Put out: it may read nothing that is sent EVICTED_S later, and never again registers."""
    number = int(site)
    if number in world.out or len(world.out) + len(world.unplugged) > 1:
        return "enough are away"
    n = world.named(role)
    code, text = world.servers[n].ksctl("members", "remove", "G1", member(number))
    if code != 0:
        raise Finding(f"ks{n} does not remove gm{site}: {text}")
    world.put_out(number, time.monotonic() + EVICTED_S)
    return f"ks{n}: {text}"


def barred(world: World) -> list[int]:
    return [site for site, out in sorted(world.out.items()) if not out.by_list]


def unlisted(world: World) -> list[int]:
    return [site for site, out in sorted(world.out.items()) if out.by_list]


def admit(world: World, role: str) -> str:
    n, site = world.named(role), barred(world)[0]
    code, text = world.servers[n].ksctl("members", "admit", "G1", member(site))
    if code != 0:
        raise Finding(f"ks{n} does not admit gm{site}: {text}")
    if member(site) in world.policy.members:
        come_back(world, site)
    else:
        world.out[site].by_list = True
    return f"ks{n}: {text}"


def come_back(world: World, site: int) -> None:
    excuse = world.out.pop(site).excuse
    clear_member(world, str(site))
    excuse.end = time.monotonic()


def follow_list(world: World) -> None:
    """Whom the policy's list leaves out is out as one that was put out, and comes back with it."""
    for site in SITES:
        listed = member(site) in world.policy.members
        if not listed and site not in world.out:
            world.put_out(site, time.monotonic() + EVICTED_S, by_list=True)
        elif listed and site in unlisted(world):
            come_back(world, site)


def set_list(world: World, role: str, members: tuple[str, ...]) -> str:
    n = world.named(role)
    wanted = replace(world.policy, members=members)
    status, text = lab.call(n, "PATCH", "/v1/policy/groups/G1?readmit=true", 10, {"members": list(members)}, world.revision(n))
    if status != 200:
        raise Finding(f"ks{n} does not take the members {members}: {status} {text}")
    world.policy = wanted
    follow_list(world)
    return f"ks{n}: {text['revision']}, {'; '.join(text['changes'])}"


def leave_out(world: World, site: str, role: str) -> str:
    """A member is taken off the group's list, which puts it out."""
    if int(site) in world.out or len(world.out) + len(world.unplugged) > 1:
        return "enough are away"
    return set_list(world, role, tuple(one for one in world.policy.members if one != member(int(site))))


def list_again(world: World, role: str) -> str:
    return set_list(world, role, tuple(member(site) for site in SITES))


def plugged(world: World, site: str) -> bool:
    return int(site) not in world.unplugged


def restart_member(world: World, site: str, how: str) -> str:
    one = world.members[int(site)]
    if not plugged(world, site):
        return "it has no network: left alone"
    start = time.monotonic()
    excuse = world.excuse(one.site, f"gm{site} restarts", start, stopped=True)
    one.end(signal.Signals[f"SIG{how}"])
    one.start()
    if one.site in world.out:
        world.out[one.site].registrations = 0
        return "it is out, and stays out"
    world.until(REGISTER_S, f"gm{site} does not register after its restart", one.sends)
    excuse.end = time.monotonic()
    return f"registered after {excuse.end - start:.1f} s"


def clear_member(world: World, site: str) -> str:
    one = world.members[int(site)]
    if not plugged(world, site) or one.site in world.out:
        return "it has no network, or is out: left alone"
    before = one.registrations()
    start = time.monotonic()
    excuse = world.excuse(one.site, f"gm{site} was told to drop its keys", start)
    one.ask("clear crypto gdoi")
    world.until(REGISTER_S, f"gm{site} does not register after clear", lambda: one.registrations() > before and one.sends())
    excuse.end = time.monotonic()
    return f"registered after {excuse.end - start:.1f} s"


def unplug(world: World, site: str) -> str:
    """The WAN loses all packets to and from a member, whose own devices are well."""
    world.in_wan("nft", f"table inet away{site} {{ chain c {{ type filter hook forward priority 0\n"
                 f"iifname gm{site} drop\noifname gm{site} drop\n}}\n}}")
    world.unplugged[int(site)] = world.excuse(int(site), f"gm{site} has no network", time.monotonic())
    return f"gm{site} has no network"


def is_unplugged(world: World) -> bool:
    return bool(world.unplugged)


def plug(world: World) -> str:
    """A member that was without a network finds out by itself what it missed. The key of before may stand in for a while; if all copies of
    a rekey were lost, it is deaf from that key's turn until it has registered again."""
    for site in sorted(world.unplugged):
        world.in_wan("nft", f"delete table inet away{site}")
    start = time.monotonic()
    for site, excuse in sorted(world.unplugged.items()):
        if site not in world.out:
            world.until(CATCH_UP_S, f"gm{site} has its network again and not the keys that it missed", lambda site=site: world.has_keys(site))
        deaf = world.probes.matrix([pair for pair in world.talking(besides=excuse) if site in pair], CATCH_UP_S)
        if deaf:
            raise Finding(f"gm{site} has its network and all keys, and cannot talk: {deaf}")
        excuse.end = time.monotonic()
    back = sorted(world.unplugged)
    world.unplugged.clear()
    return f"gm{back} have all keys and talk after {time.monotonic() - start:.1f} s"

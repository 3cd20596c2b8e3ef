"""The mistakes. The expectations follow from what each party can observe, and not from the product's tables of causes."""
from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Callable

import remedies
from dialect_wire import PUSH
from network import require
from remedies import Remedy, manual
from scene import ACL, Scene

# The subject before the mistake: a site that passes traffic, a site whose agent has never run, or a third-party router that is switched off.
WORKING, ENROLLED, ROUTER = "working", "enrolled", "router"
POLICY_KEY = "policy-key"  # As WORKING, but with a key of the policy, which is not bound to one group.


@dataclass(frozen=True)
class Row:
    """Texts and states are regular expressions that ignore case."""
    name: str
    subject: str
    make: Callable[[Scene], Any]
    cause: str = ""  # The key servers must name this.
    remedy: Remedy | None = None
    excluded: str = ""  # The evidence excludes these causes and remedies, so no diagnosis may name them.
    state: str = "failed"  # The state of the subject according to the key servers.
    agent_cause: str = ""  # These two are needed only if the agent has other evidence than the key servers.
    agent_state: str = ""
    within_s: int = 45  # The deadline for the diagnosis; see docs/monitor/health.md.
    traffic_flows: bool = False  # Whether traffic flows despite the mistake.
    needs_rekey: bool = False  # Whether only a rekey can show that the remedy has worked.
    group: dict[str, Any] = field(default_factory=dict)


def firewall(hook: str, rules: str) -> Callable[[Scene], None]:
    return lambda scene: scene.start_agent(f"nft 'table inet site {{ chain {hook} {{ type filter hook {hook} priority 0; {rules}; }}; }}'")


def start_behind_filter(match: str) -> Callable[[Scene], None]:
    def make(scene: Scene) -> None:
        scene.drop_in_wan(match.format(scene.address))
        scene.start_agent()
    return make


def drop_rekeys(scene: Scene) -> None:
    scene.drop_in_wan(f"ip daddr {scene.address} udp dport 848 @th,208,8 {PUSH}")  # The exchange type in the ISAKMP header.
    for _ in range(2):
        scene.rekey()
        scene.await_traffic()


def omit_from_members(scene: Scene) -> None:
    scene.set_group(members=[scene.peer.address])
    scene.start_agent()


def change_to_sha1(scene: Scene) -> None:
    scene.peer.edit(r"\Z", "legacy = true;\n")
    scene.set_group(legacy=True, tek={"transform": "aes256-sha1"})
    scene.start_agent()


def move_and_return(scene: Scene) -> None:
    other = scene.identity + 500
    scene.set_policy(groups={"other": {"identity": other, "server_address": scene.server.address, "policy": ACL, "members": [scene.address]}})
    for identity in other, scene.identity:
        scene.register_agent_in(identity)


def enable_anti_replay(scene: Scene) -> None:
    scene.start_router()
    scene.await_traffic()
    findings = scene.set_group(replay={"window_ms": 5000})["findings"]
    require(any("third-party" in text and scene.address in text for text in findings), f"the change gives no warning: {findings}")


def rekey_router(scene: Scene) -> None:
    scene.start_router()
    scene.await_registration()
    scene.rekey()


NOT_RUNNING = "not running"  # As agent_state: no agent answers.
NOTE = "note"  # As state: status mentions the subject, but not as a problem.
PATH = r"UDP (port )?848|fragment|protocol 50|\bNAT\b"
CREDENTIALS = "proposal|keys differ|wrong pre-shared"
ROUTERS_PROFILE = {"profile": "routers"}
WRONG_KEY = "keys differ|wrong pre-shared key"

# These rows share a cluster, whose status must stay healthy.
HARMLESS = [
    Row("restart", WORKING, lambda s: s.subject.run("systemctl restart gm-agent"), state="healthy", traffic_flows=True),
    Row("moved-back", POLICY_KEY, move_and_return, state="healthy", traffic_flows=True),
    Row("removed", WORKING, lambda s: s.server.run(f"ksctl branch remove {s.address}"),
        "removed", remedies.ENROL, f"{PATH}|{CREDENTIALS}|unknown peer", state=NOTE, agent_cause="refuse|reject|removed", agent_state="failed"),
    Row("barred", WORKING, lambda s: s.server.run(f"ksctl members remove {s.group} {s.address}"),
        "barred|removed", remedies.ADMIT, f"{PATH}|{CREDENTIALS}", state=NOTE, agent_cause="not authorized", agent_state="failed"),
]

# This row is then the only fault of that cluster, so the headline must say that one branch is affected.
SINGLE = Row("lan-cable", WORKING, lambda s: s.subject.host.run("ip link set eth0 down"), "lan0 is down",
             manual("cable", lambda s: s.subject.host.run(f"ip link set eth0 up; ip route add default via {s.subject.host.gateway}")),
             f"{PATH}|{CREDENTIALS}|firewall|ACL", within_s=15)

# These rows run concurrently in a second cluster, the slowest first.
FAULTS = [
    Row("wan-drops-esp", WORKING, lambda s: s.drop_in_wan(f"ip saddr {s.subject.network} ip protocol esp"),
        "no replies|no ESP|none received", manual("protocol 50", Scene.repair_wan), f"UDP 848|fragment|{CREDENTIALS}", state="unknown", within_s=65,
        group={"path_probes": "off"}),  # path_faults.sh has this fault with probes.
    Row("firewall-drops-esp", ENROLLED, firewall("input", "policy drop; ct state established accept; udp dport 848 accept"),
        "firewall drops ESP", remedies.FIREWALL_RULES, f"UDP 848|fragment|cable|{CREDENTIALS}", within_s=160),
    Row("firewall-drops-forwarding", ENROLLED, firewall("forward", "policy drop"),
        "firewall drops", remedies.FIREWALL_RULES, f"UDP 848|fragment|cable|{CREDENTIALS}", within_s=160),
    Row("wan-drops-requests", ENROLLED, start_behind_filter("ip saddr {} udp dport 848"), "not registered", remedies.ALLOW_GDOI,
        f"fragment|IKEv2|{CREDENTIALS}", state="unknown", agent_cause="no key server responds", agent_state="failed"),
    Row("wan-drops-responses", ENROLLED, start_behind_filter("ip daddr {} udp sport 848"), "timed out|answer|repl(y|ies)|respon", remedies.ALLOW_GDOI,
        f"fragment|IKEv2|{CREDENTIALS}", agent_cause="no key server responds", within_s=75),
    Row("wan-drops-rekeys", WORKING, drop_rekeys,
        "rekey", remedies.ALLOW_GDOI, f"profile|dialect|{CREDENTIALS}", state="degraded", traffic_flows=True, needs_rekey=True),
    Row("stopped", WORKING, lambda s: s.subject.run("systemctl stop gm-agent"),
        "stopped", remedies.START_SERVICE, f"{PATH}|{CREDENTIALS}", agent_state=NOT_RUNNING, within_s=60),
    Row("never-started", ENROLLED, lambda s: None,
        "not registered", remedies.START_SERVICE, f"fragment|{CREDENTIALS}", state="unknown", agent_state=NOT_RUNNING),
    Row("wrong-key", ENROLLED, lambda s: s.start_agent("openssl rand -hex 32 > /etc/quorate/gm-agent.conf.psk"),
        WRONG_KEY, remedies.ENROL, f"{PATH}|proposal|policy"),
    Row("wrong-group", ENROLLED, lambda s: s.subject.edit(r"identity = \d+", "identity = 77"),
        "group 77", remedies.GROUP_NUMBER, f"{PATH}|{CREDENTIALS}"),
    Row("wrong-protocol", ENROLLED, lambda s: s.subject.edit(r"\Z", 'protocol = "gikev2";\n'),
        "G-IKEv2", remedies.GROUP_SETTINGS, f"fragment|PPK|{CREDENTIALS}", agent_cause="no key server responds"),
    Row("wrong-interface", ENROLLED, lambda s: s.subject.edit('"lan0"', '"eth1"'),
        "interface eth1", manual(r"gm-agent\.conf|datapath\.lan", lambda s: s.subject.edit('"eth1"', '"lan0"')), f"{PATH}|{CREDENTIALS}|firewall"),
    Row("not-in-members", ENROLLED, omit_from_members, "not authorized|members? list",
        manual("add .*members list", lambda s: s.set_group(members=[s.peer.address, s.address])), f"{PATH}|{CREDENTIALS}"),
    Row("lan-outside-acl", WORKING, lambda s: s.set_group(policy=[{"src": "192.168.64.0/18", "dst": "192.168.64.0/18"}]),
        "no local network is in the ACL", remedies.EXTEND_ACL, f"{PATH}|{CREDENTIALS}|firewall"),
    Row("local-deny", WORKING, lambda s: s.subject.edit("^datapath = {", r'\g<0> deny = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } );'),
        "deny", manual(r"remove .*datapath\.deny", lambda s: s.subject.edit(r"deny = \(.*\);", "")),
        f"{PATH}|{CREDENTIALS}|add .* to the group's ACL"),
    Row("legacy-transform", ENROLLED, change_to_sha1, "SHA-1", remedies.AGENT_SETTING, f"{PATH}|{CREDENTIALS}|upgrade|backend"),

    Row("router-without-acks", ROUTER, rekey_router, "acknowledg", remedies.GROUP_SETTINGS,
        f"fragment|{CREDENTIALS}|gm-agent", state="degraded|unknown", traffic_flows=True, needs_rekey=True,
        group={"replay": {"window_ms": 0}}),
    Row("router-anti-replay", ROUTER, Scene.start_router, "anti-replay", remedies.DISABLE_ANTI_REPLAY,
        f"{PATH}|{CREDENTIALS}|members list", group={"kek": {"ack": "none"}}),
    Row("router-anti-replay-later", ROUTER, enable_anti_replay, "anti-replay", remedies.DISABLE_ANTI_REPLAY,
        f"{PATH}|{CREDENTIALS}|members list", group={"replay": {"window_ms": 0}, "kek": {"ack": "none"}}),
    Row("router-legacy-ike", ROUTER, lambda s: s.start_router(dh_group=5),
        "modp1536", remedies.SERVER_SETTING, f"{PATH}|{WRONG_KEY}", group=ROUTERS_PROFILE),
    Row("router-wrong-key", ROUTER, lambda s: s.start_router(key="a mistyped pre-shared key"), WRONG_KEY,
        manual("(correct|give) [^.]*key", lambda s: setattr(s.subject, "key", s.key)),
        f"{PATH}|proposal|enrol it again", group=ROUTERS_PROFILE),
    Row("router-wrong-group", ROUTER, lambda s: s.start_router(identity=78),
        "group 78", remedies.GROUP_NUMBER, f"{PATH}|{CREDENTIALS}", group=ROUTERS_PROFILE),
    Row("router-without-key", ROUTER, lambda s: s.subject.start(), "no pre-shared key", manual("add [^.]*(psk|key)", Scene.add_key),
        f"fragment|{CREDENTIALS}", state="degraded|failed", group=ROUTERS_PROFILE),
]

# Status lists the rows of a pair as one problem, although their remedies differ. They are diagnosed at the same time.
PAIRS = [("wrong-key", "router-wrong-key"), ("wrong-group", "router-wrong-group"), ("wan-drops-responses", "router-legacy-ike")]

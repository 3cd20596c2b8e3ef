"""operator_world.py - three key servers and four members, and what their operator knows of them.

The network is there already (operator.sh made it). A member that is stopped, or that an answer to an act names, is excused: what its host
sends and should get in that time may be lost. Nothing else may.
"""
from __future__ import annotations

import glob
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from dataclasses import dataclass
from typing import Any, Callable, Optional

import lab
from operator_policy import SITES, Policy, shown
from operator_probes import GRACE_S, Lost, Pair, Probes, Wire

READY_S = 30.0  # a key server that starts, or comes back
REGISTER_S = 20.0  # a member that starts
POLICY_S = 10.0  # from the answer to a change until all servers show it
FLIGHT_S = 1.0  # what was sent just before a member stops may still be on its way
PSK = f"{lab.DIR}/psk"


class Finding(Exception):
    """Something that an operator may not meet."""


@dataclass
class Excuse:
    site: int
    begin: float
    end: float
    why: str
    stopped: bool  # no agent: the branch is a plain router, and sends in clear

    def covers(self, site: int, at: float) -> bool:
        return self.site == site and self.begin <= at <= self.end


@dataclass
class Out:
    """A member that was put out: how often it had registered then, and from when on it may read nothing."""
    excuse: Excuse
    registrations: int
    deaf_from: float
    by_list: bool  # it is not on the group's list; else by command


class KeyServer(lab.Server):
    """One ksd; its file is the head, which is its own, and a policy if the operator wrote one there."""

    def __init__(self, n: int) -> None:
        super().__init__(n, 0)
        self.address = f"{lab.KS_NET[n]}.2"
        self.file: Optional[Policy] = None  # None: it says nothing of policy
        self.revision = 0  # that the file says it was written from

    def write(self, policy: Optional[Policy], revision: int = 0) -> None:
        self.file, self.revision = policy, revision
        path = f"{lab.DIR}/ksd{self.n}.conf"
        with open(path, "w") as file:
            os.chmod(path, 0o600)
            own = f"{lab.DIR}/ks{self.n}"
            file.write(f"""node = {{ listen = "{self.address}"; data_dir = "{own}.data"; node_key_file = "{own}.key"; }};
cluster = {{ listen = "{self.address}"; priority = {110 - 10 * self.n}; }};
ike = {{ proposals = [ "aes256-sha256-ecp256" ]; rate_per_s = 1000; rate_burst = 1000; }};
""" + (policy.text(PSK, revision) if policy else ""))

    def start(self) -> None:
        os.makedirs(f"{lab.DIR}/ks{self.n}.data", exist_ok=True)
        super().start()

    def terminate(self) -> None:
        assert self.child is not None
        self.child.terminate()
        self.child.wait(20)
        self.child = None

    def reload(self) -> None:
        os.kill(self.pid, signal.SIGHUP)

    def ksctl(self, *words: str, seconds: float = 20) -> tuple[int, str]:
        """Exit status and all that it said."""
        try:
            done = subprocess.run(["ip", "netns", "exec", lab.namespace(f"ks{self.n}"), f"{lab.BIN}/ksctl", *words],
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=seconds)
        except subprocess.TimeoutExpired:
            return 124, f"no answer within {seconds:.0f} s"
        return done.returncode, done.stdout.strip()

    def log_size(self) -> int:
        return os.path.getsize(f"{lab.DIR}/ksd{self.n}.log")

    def log_since(self, size: int) -> str:
        with open(f"{lab.DIR}/ksd{self.n}.log", errors="replace") as file:
            file.seek(size)
            return file.read().strip()


class Member:
    def __init__(self, site: int) -> None:
        self.site, self.child = site, None  # type: int, Optional[subprocess.Popen[bytes]]
        self.path = f"{lab.DIR}/gm{site}"

    def start(self) -> None:
        with open(f"{self.path}.log", "ab") as log:
            self.child = subprocess.Popen(["ip", "netns", "exec", lab.namespace(f"gm{self.site}"), f"{lab.BIN}/gm-agent", "-c",
                                           f"{self.path}.conf"], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def end(self, how: signal.Signals) -> None:
        assert self.child is not None
        self.child.send_signal(how)
        self.child.wait(20)
        self.child = None

    def ask(self, command: str) -> Optional[dict[str, Any]]:
        """The answer of the status socket, or None."""
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as sock:
                sock.settimeout(3)
                sock.connect(f"{self.path}.sock")
                sock.sendall(command.encode() + b" json\n")
                answer = b"".join(iter(lambda: sock.recv(65536), b""))
            return dict(json.loads(answer))
        except (OSError, ValueError):
            return None

    def registrations(self) -> int:
        view = self.ask("show crypto gdoi")
        return int(view["member"]["registrations"]) if view else 0

    def sends(self) -> bool:
        view = self.ask("show crypto gdoi")
        return bool(view and view["member"]["registered"] and any(tek["sends"] for tek in view["teks"]))


class World:
    def __init__(self) -> None:
        self.servers = {n: KeyServer(n) for n in lab.KS_NET}
        self.members = {site: Member(site) for site in SITES}
        self.policy, self.founded = Policy(), 0  # what the cluster has; its first revision with the group
        self.empty: set[int] = set()  # later ones without it
        self.away: dict[int, str] = {}  # servers that an act took away: how
        self.out: dict[int, Out] = {}  # members that were put out
        self.unplugged: dict[int, Excuse] = {}  # members without a network
        self.excuses: list[Excuse] = []
        self.probes, self.wire = Probes(list(SITES)), Wire()

    # The laboratory.
    def found(self, policy: Policy) -> None:
        self.policy = policy
        self.servers[1].write(policy)
        self.servers[1].start()
        self.until(READY_S, "ks1 founds no cluster", lambda: self.servers[1].ksctl("cluster", "init")[0] == 0)
        self.until(READY_S, "ks1 is not ready", lambda: lab.get(1, "/readyz"))
        for n in (2, 3):
            self.servers[n].write(None)
            self.join(n, 1)
        for one in self.members.values():
            one.start()
        for one in self.members.values():
            self.until(REGISTER_S, f"gm{one.site} does not register", one.sends)
        self.founded = self.revision(1)
        # The first packets of a host ask for its neighbours' addresses; what they lose is nobody's fault.
        self.probes.start()
        self.until(READY_S, "hosts do not answer each other", lambda: not self.probes.matrix(self.probes.pairs, 1))
        list(self.probes.lost())
        lab.let_pass(GRACE_S + 0.2)
        list(self.probes.lost())
        self.wire.start()

    def join(self, n: int, helper: int) -> None:
        """An empty server becomes the cluster's."""
        self.servers[n].start()
        self.until(READY_S, f"ks{n} does not answer", lambda: lab.call(n, "GET", "/livez")[0] == 200)
        code, token = self.servers[helper].ksctl("cluster", "token")
        if code != 0:
            raise Finding(f"no token at ks{helper}: {token}")
        code, text = self.servers[n].ksctl("cluster", "join", self.servers[helper].address, token.split()[-1], seconds=READY_S)
        if code != 0:
            raise Finding(f"ks{n} does not join: {text}")
        self.until(READY_S, f"ks{n} is not ready after it joined", lambda: lab.get(n, "/readyz"))

    def end(self) -> None:
        self.probes.over = self.wire.over = True
        for one in self.members.values():
            if one.child:
                one.end(signal.Signals["SIG" + os.environ["AGENT_STOP_SIGNAL"]])
        for server in self.servers.values():
            if server.child:
                server.child.send_signal(signal.SIGCONT)
                server.terminate()

    def in_wan(self, *words: str) -> None:
        """A command at the router between all."""
        subprocess.run(["ip", "netns", "exec", lab.namespace("wan"), *words], check=True)

    # What is waited for.
    def until(self, seconds: float, text: str, condition: Callable[[], Any]) -> Any:
        value = lab.wait_until(seconds, condition, 0.05)
        if not value:
            raise Finding(f"{text} within {seconds:.0f} s")
        return value

    def here(self) -> list[int]:
        return [n for n in self.servers if n not in self.away]

    def primary(self) -> int:
        def one() -> Optional[int]:
            chosen = [n for n in self.here() if (ready := lab.get(n, "/readyz", 1.0)) and ready.get("primary")]
            return chosen[0] if len(chosen) == 1 else None
        return int(self.until(READY_S, f"no primary among {self.here()}", one))

    def named(self, role: str) -> int:
        """The server of a role: sequences name roles, so that they mean the same when they are played again."""
        primary = self.primary()
        others = [n for n in self.here() if n != primary]
        return {"primary": primary, "standby": others[0], "other": others[-1]}[role]

    def has(self, n: int, policy: Policy) -> bool:
        group = lab.get(n, "/v1/groups/G1")
        return group is not None and shown(group) == policy

    def revision(self, n: int) -> int:
        """The present one, as that server has it."""
        view = lab.get(n, "/v1/policy/revisions?limit=1")
        if view is None or not all(revision["author"] for revision in view["revisions"]):
            raise Finding(f"ks{n} does not say whose the last revision is: {view}")
        return int(view["revision"])

    def agreed(self) -> None:
        """All servers that are here show the policy that was committed last, and it is one revision."""
        for n in self.here():
            if not lab.wait_until(POLICY_S, lambda: self.has(n, self.policy)):
                group = lab.get(n, "/v1/groups/G1")
                raise Finding(f"ks{n} shows {shown(group) if group else None}, the last change that was taken says {self.policy}")
        if not lab.wait_until(POLICY_S, lambda: len({self.revision(n) for n in self.here()}) == 1):
            raise Finding(f"the revisions differ: {[(n, self.revision(n)) for n in self.here()]}")

    # Who may lose what.
    def excuse(self, site: int, why: str, begin: float, stopped: bool = False) -> Excuse:
        entry = Excuse(site, begin - FLIGHT_S, float("inf"), why, stopped)
        self.excuses.append(entry)
        return entry

    def put_out(self, site: int, deaf_from: float, by_list: bool = False) -> None:
        excuse = self.excuse(site, f"gm{site} was put out", time.monotonic())
        self.out[site] = Out(excuse, self.members[site].registrations(), deaf_from, by_list)

    def eavesdroppers(self) -> None:
        """Who was put out neither registers nor reads."""
        for site, out in self.out.items():
            if self.members[site].registrations() > out.registrations:
                raise Finding(f"gm{site} was put out and registered again")
            heard = self.probes.heard(site, out.deaf_from)
            if heard:
                raise Finding(f"gm{site} was put out and read {heard} packets that were sent after the time that the documents state")

    def excused(self, sites: tuple[int, ...], at: float, besides: Optional[Excuse] = None) -> bool:
        return any(excuse.covers(site, at) for site in sites for excuse in self.excuses if excuse is not besides)

    def judge(self) -> list[Lost]:
        """What was lost, without an excuse, since this was asked last. What else may never be is a finding."""
        clear, repeated = self.wire.take()
        if repeated:
            raise Finding("; ".join(repeated[:3]))
        stopped = [excuse for excuse in self.excuses if excuse.stopped]
        bare = [site for at, site in clear if not any(excuse.covers(site, at) for excuse in stopped)]
        if bare:
            raise Finding(f"{len(bare)} packets in clear on the WAN, from sites {sorted(set(bare))}")
        self.eavesdroppers()
        for n in self.here():
            if not self.servers[n].alive():
                raise Finding(f"ks{n} ended by itself")
        for site, one in self.members.items():
            if one.child and one.child.poll() is not None:
                raise Finding(f"gm{site} ended by itself")
        return [lost for lost in self.probes.lost() if not self.excused(lost.pair, lost.at)]

    def talking(self, besides: Optional[Excuse] = None) -> list[Pair]:
        """Pairs that must hear each other now, and would if that excuse were none."""
        now = time.monotonic()
        return [pair for pair in self.probes.pairs if not self.excused(pair, now, besides)]

    def has_keys(self, site: int) -> bool:
        """Has the member all keys that the primary tells? One that has ended is shown for a while."""
        told, view = lab.get(self.primary(), "/v1/groups/G1/policy"), self.members[site].ask("show crypto gdoi")
        alive = {tek["spi"] for tek in told["teks"] if tek["remaining_s"] > 0} if told else set()
        return bool(alive and view) and alive <= {tek["spi"] for tek in view["teks"]}

    def keep_logs(self, path: str) -> None:
        os.makedirs(path, exist_ok=True)
        for file in glob.glob(f"{lab.DIR}/*.log") + glob.glob(f"{lab.DIR}/ksd*.conf"):
            shutil.copy(file, path)

    def keys(self) -> str:
        """What each member sends on and what it can read: the first thing to look at when somebody is deaf."""
        lines = []
        for site, one in self.members.items():
            view = one.ask("show crypto gdoi")
            if view:
                teks = " ".join(f"{tek['spi']}{'*' if tek['sends'] else ''}({tek['remaining_s']}s)" for tek in view["teks"])
                kek = view["kek"]["spi"][:8] if view["kek"] else None
                lines.append(f"gm{site}: {teks} KEK {kek} seq {view['kek']['seq'] if view['kek'] else None}"
                             f" from {view['member']['registered_with']}")
        for n in self.here():
            policy = lab.get(n, "/v1/groups/G1/policy")
            if policy:
                teks = " ".join(f"{tek['spi']}({tek['remaining_s']}s)" for tek in policy["teks"])
                lines.append(f"ks{n}: {teks} KEK {policy['kek']['spi'][2:10] if policy['kek'] else None} seq {policy['seq']}")
        return "\n".join(lines)

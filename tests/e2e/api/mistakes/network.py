"""Key servers and sites, each in its own namespaces and with the default paths. The namespace of this process is the WAN."""
from __future__ import annotations

import http.client
import json
import os
import re
import socket
import subprocess
import time
from pathlib import Path
from typing import Any, Callable

MACHINES = Path("/run/machines")
SETUP_S = 120
CRASH = re.compile("Sanitizer|runtime error:|sandbox denied")


class Failure(Exception):
    """A check failed."""


def require(condition: Any, message: str) -> None:
    if not condition:
        raise Failure(message)


def eventually(limit_s: float, check: Callable[[], Any], interval_s: float = 1) -> Any:
    """Repeats the check until it passes. An attempt that starts after the limit is the last."""
    deadline = time.monotonic() + limit_s
    while True:
        is_last = time.monotonic() > deadline
        try:
            return check()
        except (Failure, OSError):
            if is_last:
                raise
        time.sleep(interval_s)


def shell(script: str, prefix: tuple[str, ...] = (), check: bool = True) -> subprocess.CompletedProcess[str]:
    result = subprocess.run([*prefix, "sh", "-ec", script], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=SETUP_S)
    if CRASH.search(result.stderr):
        raise RuntimeError(f"{script}: {result.stderr}")
    require(not check or result.returncode == 0, f"'{script}' failed: {result.stdout}{result.stderr}")
    return result


def create_wan() -> None:
    require(os.getpid() == 1, "not in new namespaces; run mistakes.sh")
    os.umask(0o077)
    os.environ["PATH"] = f"{Path(__file__).parent}:{os.environ['QUORATE_BIN']}:{os.environ['PATH']}"
    shell(f"""mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /dev/shm; mkdir -m 755 {MACHINES} /run/upper /run/work
              [ -d /etc/quorate ] || mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc; mkdir -p /etc/quorate
              ip link set lo up; sysctl -qw net.ipv4.ip_forward=1""")
    # The WAN drops cleartext between sites, so an echo reply proves that both directions are encrypted.
    shell("nft 'table ip wan { chain filter { type filter hook forward priority 0; ip saddr 192.168.0.0/16 ip protocol != esp drop; }; }'")


class Machine:
    def __init__(self, address: str) -> None:
        self.address, self.files = address, MACHINES / address
        self.gateway = address.rsplit(".", 1)[0] + ".1"
        for name in ("etc", "lib", "run/systemd/system"):
            (self.files / name).mkdir(parents=True)
        script = "mount -n --bind etc /etc/quorate; mount -n --bind lib /var/lib; mount -n --bind run /run; ip link set lo up; echo; read _"
        self._holder = subprocess.Popen(["unshare", "--net", "--mount", "sh", "-ec", script], cwd=self.files,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        require(self._holder.stdout.readline(), f"cannot create the namespaces of {address}")
        self.enter = ("nsenter", "--net", "--mount", "--target", str(self._holder.pid))

    def run(self, script: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return shell(script, self.enter, check)

    def json(self, command: str) -> Any:
        result = self.run(f"{command} --json", check=False)
        require(result.stdout.startswith("{"), f"'{command}' does not answer: {result.stderr}")
        return json.loads(result.stdout)

    def connect(self, device: str, router: Machine | None = None) -> None:
        """Connects this machine to the LAN of the router, or to the WAN."""
        run, port = (router.run, "lan0") if router else (shell, f"to{self._holder.pid}")
        run(f"ip link add {port} up type veth peer name {device} netns {self._holder.pid}; ip address add {self.gateway}/24 dev {port}")
        self.run(f"ip address add {self.address}/24 dev {device}; ip link set {device} up; ip route add default via {self.gateway}")

    def log(self) -> str:
        file = self.files / "run/service.log"
        return file.read_text() if file.exists() else ""


class Server(Machine):
    def __init__(self, address: str, priority: int) -> None:
        super().__init__(address)
        self.connect("wan0")
        self.configure(f'node = {{ listen = "{address}"; }}; cluster = {{ listen = "{address}"; priority = {priority}; }};'
                       'api = { socket = "/run/ksd/ksd.sock"; };')
        self.run("mkdir /run/ksd /var/lib/quorate; systemctl start ksd")
        eventually(SETUP_S, lambda: self.api("/v1/health"), 0.2)

    def configure(self, settings: str) -> None:
        with (self.files / "etc/ksd.conf").open("a") as file:
            print(settings, file=file)

    def api(self, path: str, patch: Any = None) -> Any:
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(SETUP_S)
            connection.sock.connect(str(self.files / "run/ksd/ksd.sock"))
            connection.request("PATCH" if patch else "GET", path, patch and json.dumps(patch), {"Content-Type": "application/json"})
            response = connection.getresponse()
            body = response.read().decode()
        require(response.status < 300, f"{path} returns {response.status}: {body}")
        return json.loads(body)


def create_cluster(number: int) -> list[Server]:
    first, *others = servers = [Server(f"10.0.{10 * number + index}.2", 100 - index) for index in (1, 2, 3)]
    first.run("ksctl cluster init")
    for voters, server in enumerate(others, 2):
        token = eventually(SETUP_S, lambda: first.run("ksctl cluster token")).stdout
        server.run(f"ksctl cluster join {first.address} {token}")
        eventually(SETUP_S, lambda: require(server.api("/v1/cluster")["voters"] == voters, "a server does not join"), 0.2)
    return servers


class Site(Machine):
    """A Linux router with one host on its LAN."""

    def __init__(self, number: int) -> None:
        super().__init__(f"10.1.{number}.2")
        self.network, self.host = f"192.168.{number}.0/24", Machine(f"192.168.{number}.10")
        self.connect("wan0")
        self.host.connect("eth0", self)
        self.run("sysctl -qw net.ipv4.ip_forward=0")
        shell(f"ip route add {self.network} via {self.address}")

    def edit(self, pattern: str, replacement: str) -> None:
        """Changes gm-agent.conf and restarts the agent."""
        file = self.files / "etc/gm-agent.conf"
        text, count = re.subn(pattern, replacement, file.read_text(), count=1, flags=re.MULTILINE)
        require(count, f"gm-agent.conf has no {pattern}")
        file.write_text(text)
        self.run("systemctl restart gm-agent")

    def reaches(self, other: Site) -> bool:
        return self.host.run(f"ping -nq -c 1 -W 2 {other.host.address}", check=False).returncode == 0

    def start_traffic(self, other: Site) -> subprocess.Popen[bytes]:
        return subprocess.Popen([*self.host.enter, "ping", "-nq", "-i", "0.5", "-w", "900", other.host.address],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

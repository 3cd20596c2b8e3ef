"""The group that one mistake is made in, and the actions of its operator."""
from __future__ import annotations

import re
from typing import Any

from network import SETUP_S, Server, Site, eventually, require, shell
from router import Router

ACL = [{"src": "192.168.0.0/16", "dst": "192.168.0.0/16"}]


class Scene:
    """The mistake affects the subject. The peer is an enrolled site without a fault."""

    def __init__(self, servers: list[Server], number: int, third_party: bool, settings: dict[str, Any]) -> None:
        self.servers, self.server, self.third_party = servers, servers[0], third_party
        self.group, self.identity = f"G{number}", 1000 + number
        self.peer = Site(100 + number)
        self.subject = Router(number, [server.address for server in servers], self.identity) if third_party else Site(number)
        self.address = self.subject.address
        self.set_group(identity=self.identity, server_address=self.server.address, policy=ACL, members=[self.address, self.peer.address],
                       short_lifetimes=True, rekey={"retransmit_s": 2, "retransmit_count": 3, "activation_s": 1, "deactivation_s": 2},
                       **{"tek": {"transform": "aes256-sha256"}, **settings})
        shell(f"""nft 'add table ip {self.group}; add chain ip {self.group} filter {{ type filter hook forward priority 0; }}'""")
        self.enrol(self.peer)
        self.peer.run("systemctl start gm-agent")
        if third_party:
            self.key = self.subject.key
        else:
            self.enrol(self.subject)

    def enrol(self, site: Site) -> None:
        command = eventually(SETUP_S, lambda: self.server.run(f"ksctl enrol command {self.group} {site.address}")).stdout
        site.run(command.replace(" --start", ""))

    def set_policy(self, **patch: Any) -> Any:
        """Returns the response when every server has the change."""
        response = eventually(30, lambda: self.server.api("/v1/policy?confirm=true&readmit=true", patch))
        revision = response["revision"]
        for server in self.servers:
            eventually(30, lambda: require(server.api(f"/v1/policy/groups/{self.group}")["revision"] >= revision, "a server lags"), 0.1)
        return response

    def set_group(self, **settings: Any) -> Any:
        return self.set_policy(groups={self.group: settings})

    def start_agent(self, preparation: str = ":") -> None:
        self.subject.run(f"{preparation}; systemctl start gm-agent")

    def register_agent_in(self, identity: int) -> None:
        before = self.registrations()
        self.subject.edit(r"identity = \d+", f"identity = {identity}")
        eventually(60, lambda: require(self.registrations() > before, "the agent does not register"), 0.2)

    def add_key(self) -> None:
        self.set_policy(psk={self.address: {"secret": self.key}})

    def move_key_to_policy(self) -> None:
        self.key = (self.subject.files / "etc/gm-agent.conf.psk").read_text().strip()
        self.server.run(f"ksctl enrol revoke {self.address}")
        self.add_key()

    def start_router(self, **settings: Any) -> None:
        self.add_key()
        vars(self.subject).update(settings)
        self.subject.start()

    def await_registration(self) -> None:
        eventually(60, lambda: require(self.subject.registrations, "the router does not register"))

    def register_router_again(self) -> None:
        self.subject.must_register = True
        eventually(60, lambda: require(not self.subject.must_register, "the router does not register"))

    def await_traffic(self) -> None:
        """An agent waits for up to a minute between registration attempts."""
        eventually(90, lambda: require(self.subject.reaches(self.peer), "no protected traffic flows"))

    def rekey(self, **settings: Any) -> None:
        """Starts a rekey, by changing the settings if there are any. Returns after the last retransmission."""
        def completed() -> int:
            return sum(len(re.findall(rf"REKEY_DONE.*\b{self.group}\b", server.log())) for server in self.servers)
        before = completed()
        if settings:
            self.set_group(**settings)
        else:
            self.server.run(f"ksctl rekey {self.group}")
        eventually(SETUP_S, lambda: require(completed() > before, "the rekey does not end"))

    def registrations(self) -> int:
        return self.subject.registrations if self.third_party else self.subject.log().count("GM_REGS_COMPL")

    def require_rekey_without_registration(self) -> None:
        self.rekey()  # The remedy may itself have started a rekey or a registration.
        self.await_traffic()
        before = self.registrations()
        self.rekey()
        self.await_traffic()
        require(self.registrations() == before, "the member still registers again for each key")

    def drop_in_wan(self, match: str) -> None:
        shell(f"nft add rule ip {self.group} filter {match} drop")

    def repair_wan(self) -> None:
        shell(f"nft flush chain ip {self.group} filter")

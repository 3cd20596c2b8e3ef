#!/usr/bin/python3
"""A key server's peer in another language, written from docs/protocols/announcements.md and the RFCs that it names, without a look at ksd's code.

It elects, makes or takes keys, and tells of members, but serves none: what it says on its output is for tests.
--example PAGE makes and reads the page's worked example instead.
"""
from __future__ import annotations

import argparse
import ipaddress
import pathlib
import secrets
import socket
import sys
import time
from dataclasses import dataclass, field
from typing import Callable

import coop_example
import coop_keys as keys
import coop_wire as wire
from coop_link import Heard, Link
from coop_members import OwnList, TheirList
from coop_roles import Election, Other, Tell, Times
from coop_wire import PRIMARY, SEARCHING, SECONDARY, Address, Announcement, Refused

PACE_S = 1  # between two questions, answers or lists to one peer
REPEAT_S = 30  # for so long a long answer is sent again as it was
LIST_TRIES = 10
ACTIVATION_S = 1


@dataclass
class ListOnItsWay:
    """MEMBERS for one peer: the same octets until it has them."""
    number: int
    parts: list[wire.Part]
    sent_at: float = -PACE_S
    tries: int = 0


@dataclass
class Party:
    """One peer: a single key server, or a cluster of which one address speaks."""
    addresses: list[Address]
    other: Other = field(default_factory=Other)
    speaks: Address | None = None
    sender: bytes = b""
    sequence: int = -1
    state: int = -1  # as its last header says
    taken: int = -1  # that of the keys that we have
    teks: list[keys.Tek] = field(default_factory=list)
    asked_at: float = -PACE_S
    answered_at: float = -PACE_S
    answer: tuple[float, int, list[wire.Part]] | None = None
    members: TheirList = field(default_factory=TheirList)
    has_list: int | None = None  # the number of our list that it has; None: it wants none
    list_seen_at: float = -PACE_S
    on_its_way: ListOnItsWay | None = None

    def begin_anew(self, sender: bytes) -> None:
        self.sender, self.sequence, self.state, self.taken = sender, -1, -1, -1
        self.members, self.has_list, self.on_its_way = TheirList(), None, None


@dataclass
class Settings:
    listen: Address
    peers: list[list[Address]]
    psk: bytes
    priority: int = 1
    times: Times = Times()
    life_s: float = 3600
    port: int = 848
    identity: int = 3333
    policy: list[keys.Selector] = field(default_factory=lambda: [("192.168.0.0/16", "192.168.0.0/16")])  # nets from and to
    members: list[Address] = field(default_factory=list)
    dh_groups: tuple[int, ...] = (19, 14)


class Peer:
    def __init__(self, settings: Settings, say: Callable[[str], None]) -> None:
        self.settings, self.say = settings, say
        self.link = Link(settings.listen, settings.psk, settings.dh_groups)
        self.parties = [Party(addresses) for addresses in settings.peers]
        self.election = Election(settings.listen, settings.priority, settings.times, [party.other for party in self.parties])
        self.sender = secrets.token_bytes(8)
        self.teks: list[keys.Tek] = []
        self.state = 1
        self.quiet = False  # announces nothing
        self.cut = False  # no datagram comes or goes
        self._sequence = 0
        self._shown = ""
        now = self.refreshed_at = time.monotonic()
        self.election.begin(now)
        self.members = OwnList(time.time_ns() // 1000, members={(member := wire.Member(address)).who: member for address in settings.members})
        self.members.begin(now)
        for party in self.parties:
            for address in party.addresses:
                self.link.know(address)
        self.socket = socket.socket(socket.AF_INET if settings.listen.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM)
        self.socket.bind((str(settings.listen), settings.port))
        self.socket.settimeout(0.02)

    # What it says

    def sequence(self) -> int:
        """Microseconds since 1970: never the same twice, and not less after a restart."""
        self._sequence = max(self._sequence + 1, time.time_ns() // 1000)
        return self._sequence

    def _seen(self, party: Party, now: float) -> wire.Peer:
        said = party.other.said
        if said is None:
            return wire.Peer(party.addresses[0], 1, SEARCHING, wire.NEVER_HEARD, 0)
        alive = party.other.alive(now, self.settings.times.patience_s)
        return wire.Peer(said.address, said.priority, said.role, wire.ALIVE if alive else wire.DEAD, int(now - party.other.at))

    def announcement(self, why: int, with_keys: bool, party: Party | None, now: float) -> Announcement:
        """For one peer, or for all that have no list of members."""
        sections = {
            wire.PEERS: wire.encode_peers(self._seen(each, now) for each in self.parties),
            wire.SUMMARY: len(self.members.members).to_bytes(4, "big"),
            wire.LISTS: wire.encode_lists(wire.Lists(self.members.number, party.members.number if party else 0))}
        if with_keys and self.teks:
            life = int(self.settings.life_s)
            sections[wire.SA], sections[wire.KD] = keys.encode(self.teks, self.settings.policy, now, ACTIVATION_S)
            sections[wire.REKEY] = wire.encode_rekey(wire.Rekey(0, life, life, ACTIVATION_S))
        election = self.election
        return Announcement(election.role, election.priority, why, election.term, self.settings.listen, election.witnessed, state=self.state,
                            identity=(11, self.settings.identity.to_bytes(4, "big")), sections=sections)

    def send(self, party: Party, said: Announcement, wants_answer: bool = False) -> list[wire.Part]:
        parts = wire.cut(said.encode(), self.sender, self.sequence(), wire.WANTS_ANSWER * wants_answer)
        self.send_parts(party, parts)
        return parts

    def send_parts(self, party: Party, parts: list[wire.Part]) -> None:
        for address in () if self.quiet else party.addresses:
            self.link.announce(address, parts)

    def tell(self, told: Tell, now: float) -> None:
        """To all peers."""
        for party in self.parties:
            self.send(party, self.announcement(told.why, told.with_keys, party, now), told.why in (wire.SEARCH, wire.GIVES_AWAY))

    def ask(self, party: Party, now: float) -> None:
        if now - party.asked_at >= PACE_S:
            party.asked_at = now
            self.send(party, self.announcement(wire.REFRESH, False, party, now), True)

    def answer(self, party: Party, asked: int, now: float) -> None:
        if now - party.answered_at < PACE_S:
            return
        party.answered_at = now
        if party.answer and asked == wire.REFRESH and now - party.answer[0] < REPEAT_S and party.answer[1] == self.state:
            self.send_parts(party, party.answer[2])  # as it was: what arrived of it counts
            return
        parts = self.send(party, self.announcement(wire.ANSWER, self.election.role != SEARCHING, party, now))
        party.answer = (now, self.state, parts) if len(parts) > 1 else None

    # What it hears

    def hear(self, address: Address, heard: Heard, now: float) -> None:
        party = next(party for party in self.parties if address in party.addresses)
        said = Announcement.decode(heard.octets)
        if said.identity != (11, self.settings.identity.to_bytes(4, "big")):
            raise Refused("another group")
        if heard.part.sender != party.sender:
            if party.sender:
                self.link.give_up_others(party.addresses, heard.sa)
            party.begin_anew(heard.part.sender)
        counts = heard.part.sequence > party.sequence
        if counts:
            party.sequence, party.speaks, party.state = heard.part.sequence, address, said.state
            party.other.hear(said, now)
            self.link.use(address, heard.sa, now)
        if wire.SA in said.sections and wire.KD in said.sections and party.taken < said.state >= party.state:
            teks = keys.decode(said.sections[wire.SA], said.sections[wire.KD], self.settings.policy, now)
            known = {tek.spi: tek.key for tek in self.teks}
            wire.require(all(known.get(tek.spi, tek.key) == tek.key for tek in teks), "SA: an SPI that is in use")
            party.teks, party.taken = teks, said.state
        self._hear_lists(party, said, counts, now)
        if counts:
            if heard.part.flags & wire.WANTS_ANSWER or self.election.role == said.role == PRIMARY:
                self.answer(party, said.why, now)
            if said.state > party.taken and said.role != SEARCHING:
                self.ask(party, now)

    def _hear_lists(self, party: Party, said: Announcement, counts: bool, now: float) -> None:
        lists, members = said.lists, said.members
        if counts:
            party.has_list = lists.taken if lists else None
            if party.on_its_way and (lists is None or party.on_its_way.number == lists.taken or party.on_its_way.tries >= LIST_TRIES):
                party.on_its_way = None
        if lists and members:
            if party.members.take(lists.own, members):
                self.say(f"members of {party.speaks}: {len(party.members.members)}")
            if now - party.list_seen_at >= PACE_S:
                party.list_seen_at = now
                self.send(party, self.announcement(wire.REFRESH, False, party, now))

    # What it does

    def _tell_lists(self, now: float) -> None:
        self.members.gather(now)
        for party in self.parties:
            if party.on_its_way is None and party.has_list not in (None, self.members.number):
                said = self.announcement(wire.CHANGE, False, party, now)
                said.sections[wire.MEMBERS] = wire.encode_members(self.members.since(party.has_list or 0))
                party.on_its_way = ListOnItsWay(self.members.number, wire.cut(said.encode(), self.sender, self.sequence()))
            going = party.on_its_way
            if going and party.speaks and going.tries < LIST_TRIES and now - going.sent_at >= PACE_S:
                going.tries, going.sent_at = going.tries + 1, now
                self.link.announce(party.speaks, going.parts)

    def make_key(self, now: float) -> None:
        self.teks = [*self.teks, keys.make_tek(now + self.settings.life_s)]
        self.state += 1
        self.say(f"made key {self.teks[-1]}")

    def rekey(self, now: float) -> None:
        self.make_key(now)
        self.tell(Tell(wire.CHANGE, True), now)

    def _hold_keys(self, now: float) -> None:
        self.teks = [tek for tek in self.teks if tek.ends > now]
        leader = next((party for party in self.parties if party.other is self.election.leader), None)
        if self.election.role == SECONDARY and leader and leader.teks and [tek.spi for tek in leader.teks] != [tek.spi for tek in self.teks]:
            known = {tek.spi for tek in self.teks}
            self.teks = leader.teks = [tek for tek in leader.teks if tek.ends > now]
            self.state += 1
            for tek in self.teks:
                self.say(f"key {tek} {'kept' if tek.spi in known else 'new'}")
            self.tell(Tell(wire.CHANGE, False), now)
        if self.election.role == PRIMARY and (not self.teks or self.teks[-1].ends - now < self.settings.life_s / 4):
            self.rekey(now)
        self.election.has_keys = bool(self.teks)

    def _greet(self, now: float) -> None:
        """Under an SA that we began we say at once what there is to say, as it was lost before."""
        begun, self.link.begun = self.link.begun, []
        for address in begun:
            party = next(party for party in self.parties if address in party.addresses)
            said = self.announcement(wire.SEARCH if self.election.role == SEARCHING else wire.REFRESH, False, party, now)
            if not self.quiet:
                self.link.announce(address, wire.cut(said.encode(), self.sender, self.sequence(), wire.WANTS_ANSWER))

    def step(self, now: float) -> None:
        for told in self.election.step(now):
            if told.why == wire.TAKES_OVER:
                self.make_key(now)
            self.tell(told, now)
        self._hold_keys(now)
        self._tell_lists(now)
        if now - self.refreshed_at >= self.settings.times.refresh_s:
            self.refreshed_at = now
            if self.election.role != SEARCHING:
                self.tell(Tell(wire.REFRESH, False), now)
        self.link.tick(now)
        self._greet(now)
        role = wire.ROLES[self.election.role] + (f" of {self.election.primary}" if self.election.role == SECONDARY else "")
        if role != self._shown:
            self._shown = role
            self.say(f"role {role}, term {self.election.term}")

    def flush(self) -> None:
        for address, datagram in [] if self.cut else self.link.out:
            self.socket.sendto(datagram, (str(address), self.settings.port))
        self.link.out.clear()

    def listen(self, seconds: float, until: Callable[[], bool] = lambda: False) -> bool:
        """True as soon as that holds, false when the time is over. It says nothing of its own accord."""
        end = time.monotonic() + seconds
        while not until():
            if time.monotonic() >= end:
                return False
            try:
                datagram, source = self.socket.recvfrom(65535)
            except (TimeoutError, ConnectionRefusedError):
                continue
            if self.cut:
                continue
            now, address = time.monotonic(), ipaddress.ip_address(source[0])
            try:
                for heard in self.link.take(address, datagram, now):
                    self.hear(address, heard, now)
            except Refused as why:
                self.say(f"refused, from {address}: {why}")
            self.flush()
        return True

    def serve(self, seconds: float, until: Callable[[], bool] = lambda: False) -> bool:
        """Its life, with the same end."""
        def lives() -> bool:
            self.step(time.monotonic())
            self.flush()
            return until()
        return self.listen(seconds, lives)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--example", type=pathlib.Path, metavar="PAGE")
    parser.add_argument("--listen", type=ipaddress.ip_address)
    parser.add_argument("--port", type=int, default=848, help="its own and that of all others")
    parser.add_argument("--peer", action="append", default=[], metavar="ADDRESS[,ADDRESS...]", help="a key server, or all addresses of a cluster")
    parser.add_argument("--psk", default="")
    parser.add_argument("--priority", type=int, default=1)
    parser.add_argument("--refresh", type=float, default=20, metavar="S")
    parser.add_argument("--patience", type=float, default=30, metavar="S")
    parser.add_argument("--retries", type=int, default=2)
    parser.add_argument("--lifetime", type=float, default=3600, metavar="S", help="of the keys that it makes")
    parser.add_argument("--group", type=int, default=3333, help="the group's identity")
    parser.add_argument("--entry", action="append", metavar="NET,NET", help="what is protected, from and to; default 192.168.0.0/16 both")
    parser.add_argument("--members", type=ipaddress.ip_network, metavar="NET", help="each address of it is announced as a member")
    parser.add_argument("--seconds", type=float, default=float("inf"), help="end after so long")
    return parser.parse_args()


def main() -> int:
    given = _arguments()
    if given.example:
        return 0 if coop_example.check(given.example) else 1
    if not given.listen or not given.peer:
        print("--listen and --peer are needed", file=sys.stderr)
        return 2
    peers = [[ipaddress.ip_address(address) for address in peer.split(",")] for peer in given.peer]
    members = list(given.members.hosts()) if given.members else []
    policy = [(src, dst) for src, _, dst in (entry.partition(",") for entry in given.entry or ["192.168.0.0/16,192.168.0.0/16"])]
    settings = Settings(given.listen, peers, given.psk.encode(), given.priority, Times(given.refresh, given.patience, given.retries + 1),
                        given.lifetime, given.port, given.group, policy, members)
    Peer(settings, lambda text: print(text, flush=True)).serve(given.seconds)
    return 0


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/python3
"""Plays every role of docs/protocols/announcements.md against a running key server, and sends messages that it must reject.

coop_trial.py OWN OTHER PSK SCENE...: in the order of SCENES, of which the first is always there.
The key server has priority 100, this peer alone, refresh_s 1, patience_s 2 and retries 0. All that is known of it is what it announces.
"""
from __future__ import annotations

import ipaddress
import random
import sys
import time
from dataclasses import replace
from typing import Callable, Iterable, Iterator

import coop_forgeries
import coop_keys as keys
import coop_wire as wire
from coop_ike import ANNOUNCEMENT
from coop_members import GATHER_S
from coop_peer import Party, Peer, Settings
from coop_roles import Tell, Times
from coop_wire import PRIMARY, SECONDARY, Announcement

WAIT_S = 20  # for what comes at once, on a machine that has much to do
AT_ONCE = 50  # datagrams that every socket holds


class Recorder(Peer):
    """Keeps what it sent, and loses every third datagram as long as it is told to."""
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings, lambda text: print(f"   {text}", flush=True))
        self.sent: list[bytes] = []
        self.loses = False
        self.luck = random.Random(1)

    def flush(self) -> None:
        if self.loses:
            self.link.out = [each for each in self.link.out if self.luck.random() > 1 / 3]
        self.sent += [datagram for _, datagram in self.link.out]
        super().flush()


class Trial:
    def __init__(self, own: str, other: str, psk: str) -> None:
        self.failed = 0
        peers = [[ipaddress.ip_address(other)]]
        self.peer = Recorder(Settings(ipaddress.ip_address(own), peers, psk.encode(), 50, Times(1, 2, 1), 7200, dh_groups=(14,)))
        self.address = peers[0][0]

    @property
    def party(self) -> Party:
        return self.peer.parties[0]

    def it(self) -> Announcement:
        """What it said last."""
        assert self.party.other.said
        return self.party.other.said

    def us(self) -> wire.Peer | None:
        """How it sees us, whenever it heard us last."""
        return next((replace(each, silent_s=0, status=wire.ALIVE) for each in self.it().peers if each.address == self.peer.settings.listen), None)

    def has(self, tek: keys.Tek) -> bool:
        return tek.spi in {each.spi for each in self.party.teks}

    def tell(self, text: str, good: bool) -> None:
        self.failed += not good
        print(f"{'ok' if good else 'NOT OK'} - {text}", flush=True)
        if not good and self.party.other.said:
            print(f"   it says {replace(self.it(), sections={})}, and of us {self.us()}", flush=True)

    def check(self, text: str, held: Callable[[], bool]) -> None:
        self.tell(text, self.peer.serve(WAIT_S, lambda: self.party.other.said is not None and held()))

    def read(self) -> bool:
        """An R-U-THERE is answered when all before it has been read."""
        for _ in range(WAIT_S):
            number = self.peer.link.are_you_there(self.address)
            self.peer.flush()
            if self.peer.listen(1, lambda: self.peer.link.answered.get(self.address) == number):
                return True
        return False

    def unmoved(self, text: str, datagrams: Iterable[bytes]) -> None:
        """They change nothing that it says. Nothing else is said meanwhile."""
        def view() -> tuple[object, ...]:
            return self.us(), self.it().role, self.it().primary, self.it().state, self.party.has_list
        self.peer.tell(Tell(wire.REFRESH, False), time.monotonic())  # it shall not miss us
        before = view()
        self.peer.quiet = True
        good, left = True, list(datagrams)
        while left and good:
            self.peer.link.out += [(self.address, datagram) for datagram in left[:AT_ONCE]]
            left = left[AT_ONCE:]
            good = self.read()
        sequence = self.party.sequence
        good = good and self.peer.listen(WAIT_S, lambda: self.party.sequence > sequence) and view() == before
        self.peer.quiet = False
        self.tell(text, good)
        if not good:
            print(f"   before {before}, then {view()}", flush=True)


def secondary(trial: Trial) -> None:
    peer = trial.peer
    trial.check("the better one is primary as soon as all have answered", lambda: trial.it().role == PRIMARY)
    trial.check("its keys are taken", lambda: peer.election.role == SECONDARY and bool(peer.teks))
    worse = list(peer.sent)
    peer.election.priority = 200
    better = wire.Peer(peer.settings.listen, 200, SECONDARY, wire.ALIVE, 0)
    trial.check("a better one that comes is seen, and takes nothing over", lambda: trial.us() == better and trial.it().role == PRIMARY)
    trial.unmoved("what somebody recorded and sends again moves nothing", worse)


def refused(trial: Trial) -> None:
    peer = trial.peer
    sa = peer.link.sa(trial.address)
    assert sa
    honest = peer.announcement(wire.REFRESH, False, trial.party, time.monotonic())
    trial.unmoved("what is forged, damaged or incomplete moves nothing", coop_forgeries.refused(sa, honest, peer.sender, peer.sequence))
    odd = coop_forgeries.taken(sa, replace(honest, priority=201), peer.sender, peer.sequence())
    peer.link.out += [(trial.address, datagram) for datagram in odd]
    peer.quiet = True
    trial.check("what came later into the form is skipped", lambda: (us := trial.us()) is not None and us.priority == 201)
    peer.quiet = False


def split(trial: Trial) -> None:
    """Longer than both sides' patience."""
    trial.peer.election.priority = 100  # as the other has; then the higher address is better
    trial.peer.cut = True
    trial.tell("a split makes a second primary", trial.peer.serve(WAIT_S, lambda: trial.peer.election.role == PRIMARY))
    trial.peer.cut = False


def keys_refused(trial: Trial) -> None:
    peer = trial.peer

    def bad() -> Iterator[bytes]:
        sa = peer.link.sa(trial.address)
        assert sa
        for sections in coop_forgeries.bad_keys(peer.teks, peer.settings.policy):
            peer.state += 1
            said = peer.announcement(wire.CHANGE, False, trial.party, time.monotonic())
            said.sections.update(sections)
            yield sa.notify(ANNOUNCEMENT, wire.cut(said.encode(), peer.sender, peer.sequence())[0].encode())
    trial.unmoved("no key is taken of another policy, without its policy, or in another form", bad())
    peer.rekey(time.monotonic())
    trial.check("but the next good one, and no other", lambda: {tek.spi for tek in trial.party.teks} == {tek.spi for tek in peer.teks})


def primary(trial: Trial) -> None:
    peer = trial.peer
    trial.check("a better primary is followed", lambda: trial.it().role == SECONDARY and trial.it().primary == peer.settings.listen)
    trial.check("and its key told on", lambda: trial.has(peer.teks[-1]))
    keys_refused(trial)
    peer.election.priority = 10
    worse = wire.Peer(peer.settings.listen, 10, PRIMARY, wire.ALIVE, 0)
    trial.check("nobody takes a living primary's place", lambda: trial.us() == worse and trial.it().role == SECONDARY)
    peer.election.give_away(time.monotonic())
    trial.check("who gives the role away is followed by the other", lambda: trial.it().role == PRIMARY and peer.election.role == SECONDARY)
    peer.election.lead()
    trial.check("a worse primary hears at once who is better", lambda: peer.election.role == SECONDARY and trial.it().role == PRIMARY)


def members(trial: Trial) -> None:
    peer = trial.peer
    first = ipaddress.IPv4Address("10.64.0.0")

    def has_list() -> bool:
        return trial.party.has_list == peer.members.number

    def changed() -> bool:
        peer.members.changed_at -= GATHER_S  # no need to wait for more
        peer.members.gather(time.monotonic())
        return has_list()
    trial.check("a peer without members has a list as well", has_list)
    before = len(peer.sent)
    peer.loses = True
    peer.members.members = {(member := wire.Member(first + number)).who: member for number in range(2000)}
    trial.check("a long list arrives, though every third datagram is lost", changed)
    peer.loses = False
    peer.members.members.popitem()
    trial.check("then what changed is enough", changed)
    trial.unmoved("lists of before move nothing", peer.sent[before:])


def founded_anew(trial: Trial) -> None:
    """The same address, another sender id, another SA."""
    recorded = [datagram for datagram in trial.peer.sent if datagram[18] == 5]
    trial.peer.socket.close()
    trial.peer = Recorder(replace(trial.peer.settings, priority=60, members=[ipaddress.ip_address(f"10.64.0.{number}") for number in range(3)]))
    trial.check("a peer that was founded anew is heard", lambda: (us := trial.us()) is not None and us.priority == 60 and us.role == SECONDARY)
    trial.check("and its list", lambda: trial.party.has_list == trial.peer.members.number)
    trial.unmoved("what it said in its former life moves nothing, and it is spoken with as before", recorded)


SCENES = {scene.__name__: scene for scene in (secondary, refused, members, split, primary, founded_anew)}


def main() -> int:
    trial = Trial(*sys.argv[1:4])
    for name in sys.argv[4:]:
        SCENES[name](trial)
    return min(trial.failed, 1)


if __name__ == "__main__":
    sys.exit(main())

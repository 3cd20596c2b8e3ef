"""The state machine of docs/protocols/announcements.md#election. Takes events and the time, returns announcements."""
from __future__ import annotations

from dataclasses import dataclass, field

import coop_wire as wire
from coop_wire import PRIMARY, SEARCHING, SECONDARY, Address, Announcement, address_octets

HELD_S = 120


@dataclass(frozen=True)
class Times:
    refresh_s: float = 20
    patience_s: float = 30
    rounds: int = 3


@dataclass(frozen=True)
class Tell:
    """An announcement that goes to all peers now."""
    why: int
    with_keys: bool


@dataclass
class Other:
    """What a peer said of itself last."""
    said: Announcement | None = None
    at: float = 0
    gave_away_at: float = -HELD_S

    def hear(self, said: Announcement, now: float) -> None:
        self.said, self.at = said, now
        if said.why == wire.GIVES_AWAY:
            self.gave_away_at = now

    def alive(self, now: float, patience_s: float) -> Announcement | None:
        return self.said if self.said and now - self.at < patience_s else None


@dataclass
class Election:
    own: Address
    priority: int
    times: Times
    others: list[Other]
    has_keys: bool = False  # our members have keys that we know
    role: int = SEARCHING
    term: int = 0
    leader: Other | None = None  # whose keys we hand out: the primary, or who hears it for us
    primary: Address | None = None
    held_until: float = 0
    _begun: float = 0  # the search
    _round: int = -1
    _told: list[Tell] = field(default_factory=list)

    def begin(self, now: float) -> None:
        """Search."""
        self.role, self.leader, self.primary = SEARCHING, None, None
        self._begun, self._round = now, -1

    @staticmethod
    def _rank(one: Announcement) -> tuple[int, bytes]:
        return one.priority, address_octets(one.address)

    def _better(self, one: Announcement) -> bool:
        return self._rank(one) > (self.priority, address_octets(self.own))

    def _follow(self, leader: Other, primary: Address | None) -> None:
        self.role, self.leader, self.primary = SECONDARY, leader, primary

    def lead(self) -> None:
        self.role, self.leader, self.primary, self.term = PRIMARY, None, self.own, self.term + 1
        self._told.append(Tell(wire.TAKES_OVER, True))

    def give_away(self, now: float) -> None:
        """An operator wants another one to make the keys."""
        self.begin(now)
        self._round, self.held_until = 0, now + HELD_S
        self._told.append(Tell(wire.GIVES_AWAY, True))

    @property
    def witnessed(self) -> Address | None:
        """The primary as others are told: none of whom we know by somebody's word alone, or two could take each other's for ever."""
        by_word = self.role == SECONDARY and self.leader and self.leader.said and self.leader.said.role != PRIMARY
        return None if by_word else self.primary

    def _best_primary(self, now: float) -> tuple[Other, Announcement] | None:
        leading = [(other, said) for other in self.others if (said := other.alive(now, self.times.patience_s)) and said.role == PRIMARY]
        return max(leading, key=lambda each: self._rank(each[1]), default=None)

    def _still_led(self, now: float) -> bool:
        said = self.leader.alive(now, self.times.patience_s) if self.leader else None
        if said and said.role == SECONDARY and self.primary != said.address:
            self.primary = said.primary  # by its word
            return said.primary not in (None, self.own)
        if said and said.role == PRIMARY:
            self.primary = said.address  # of a cluster, that of whoever speaks now
        return said is not None and said.role == PRIMARY

    def _searched(self, now: float) -> None:
        """The search's own rows, when nobody is heard who is primary."""
        answers = [(other, other.said) for other in self.others if other.said and other.at >= self._begun]
        gave = [other for other, _ in answers if now - other.gave_away_at < HELD_S]
        held = now < self.held_until
        if held and answers and len(gave) == len(answers):
            held, gave = False, []  # somebody has to do it
        over = now >= self._begun + self.times.rounds * self.times.patience_s
        if self.has_keys and not held and any(said.primary == self.own for _, said in answers):
            self.lead()
        elif over or len(answers) == len(self.others):
            for other, said in answers:
                if said.role == SECONDARY and said.primary not in (None, self.own):
                    self._follow(other, said.primary)
                    return
            if not held and not any(self._better(said) and other not in gave for other, said in answers):
                self.lead()
            elif over:
                self.begin(now)

    def step(self, now: float) -> list[Tell]:
        """To be called after each announcement, and often in between."""
        self.term = max([self.term, *(other.said.term for other in self.others if other.said)])
        if self.role == SECONDARY and not self._still_led(now):
            self.begin(now)
        if best := self._best_primary(now):
            other, said = best
            leader = self.leader.said if self.leader else None
            follows = self._better(said) if self.role == PRIMARY else not leader or leader.role != PRIMARY or self._rank(said) > self._rank(leader)
            if follows:
                self._follow(other, said.address)
        if self.role == SEARCHING:
            self._searched(now)
        if self.role == SEARCHING and (due := int((now - self._begun) / self.times.patience_s)) > self._round:
            self._round = due
            self._told.append(Tell(wire.GIVES_AWAY if now < self.held_until else wire.SEARCH, False))
        told, self._told = self._told, []
        return told

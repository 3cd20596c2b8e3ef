"""Lists of members that key servers tell each other: the rules of docs/protocols/announcements.md#member-lists. Pure."""
from __future__ import annotations

from dataclasses import dataclass, field, replace

from coop_wire import Member, MemberList

GATHER_S = 5
KNOWN_MAX = 8
Listed = dict[tuple[int, bytes], Member]


@dataclass
class OwnList:
    """Who registered here. Its number grows by each change that others are told."""
    number: int
    changed_at: float = 0
    members: Listed = field(default_factory=dict)
    _told: dict[int, Listed] = field(default_factory=dict)  # the lists that a peer may have

    def begin(self, now: float) -> None:
        self.changed_at, self._told = now, {self.number: dict(self.members)}

    def gather(self, now: float) -> None:
        """What changed becomes a new list, not too often."""
        if self.members != self._told.get(self.number) and now - self.changed_at >= GATHER_S:
            self.number, self.changed_at = self.number + 1, now
            self._told = dict([*self._told.items(), (self.number, dict(self.members))][-KNOWN_MAX:])

    def told(self) -> Listed:
        return self._told[self.number]

    def since(self, number: int) -> MemberList:
        """What somebody lacks who has that one."""
        had, now = self._told.get(number), self.told()
        if had is None:
            return MemberList(tuple(now.values()))
        gone = [replace(member, gone=True) for who, member in had.items() if who not in now]
        return MemberList((*gone, *(member for who, member in now.items() if had.get(who) != member)), number)


@dataclass
class TheirList:
    """Who registered with a peer, as it says."""
    number: int = 0
    members: Listed = field(default_factory=dict)

    def take(self, number: int, told: MemberList) -> bool:
        if number <= self.number or (told.builds_on is not None and told.builds_on != self.number):
            return False
        listed = {} if told.builds_on is None else dict(self.members)
        for member in told.records:
            listed.pop(member.who, None)
            if not member.gone:
                listed[member.who] = member
        self.number, self.members = number, listed
        return True

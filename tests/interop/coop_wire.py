"""The octets of docs/protocols/announcements.md: parts, announcements, their sections and records.

Pure: no clock, no socket. What does not have the page's form raises Refused, and then nothing of it is used.
"""
from __future__ import annotations

import ipaddress
import struct
from dataclasses import dataclass, field
from typing import Callable, Iterable, Iterator, Union

Address = Union[ipaddress.IPv4Address, ipaddress.IPv6Address]

MAGIC = b"QANN"
WANTS_ANSWER = 0x01
PART_DATA = 1200
PARTS_MAX = 255
TOTAL_MAX = 524_288
SECTIONS_MAX = 16
UNDER_WAY_MAX = 8  # the page asks for 4 at least
UNDER_WAY_S = 30

PRIMARY, SECONDARY, SEARCHING = 1, 2, 3
ROLES = {PRIMARY: "primary", SECONDARY: "secondary", SEARCHING: "searching"}
REFRESH, CHANGE, ANSWER, SEARCH, TAKES_OVER, GIVES_AWAY = range(6)
SA, KD, REKEY, MEMBERS, SENDER_IDS, PEERS, DENY, SUMMARY, LISTS = range(1, 10)
CRITICAL = {SA, KD, REKEY, SENDER_IDS, DENY}
ALIVE, DEAD, NEVER_HEARD = 1, 2, 3

_PART = struct.Struct(">4sBBBB8sQII")
_HEAD = struct.Struct(">BBBBI16s16sQQQBBH")
_SECTION = struct.Struct(">HBBI")
_REKEY = struct.Struct(">IIII")
_MEMBERS = struct.Struct(">BBHQ")
_PEER = struct.Struct(">16sBBBBI")


class Refused(ValueError):
    """It does not have the form of docs/protocols/announcements.md."""


def require(held: bool, what: str) -> None:
    if not held:
        raise Refused(what)


def address_octets(address: Address | None) -> bytes:
    if address is None:
        return bytes(16)
    return address.packed if address.version == 6 else bytes(10) + b"\xff\xff" + address.packed


def address_of(octets: bytes) -> Address | None:
    if octets == bytes(16):
        return None
    address = ipaddress.IPv6Address(octets)
    return address.ipv4_mapped or address


# Parts

@dataclass(frozen=True)
class Part:
    sender: bytes
    sequence: int  # epoch and counter as one number
    number: int
    count: int
    total: int
    offset: int
    data: bytes
    flags: int = 0

    def encode(self) -> bytes:
        return _PART.pack(MAGIC, 1, self.flags, self.number, self.count, self.sender, self.sequence, self.total, self.offset) + self.data

    @staticmethod
    def decode(octets: bytes) -> Part:
        require(len(octets) > _PART.size, "part: too short")
        magic, version, flags, number, count, sender, sequence, total, offset = _PART.unpack_from(octets)
        data = octets[_PART.size:]
        require(magic == MAGIC, "part: not an announcement")
        require(version == 1, f"part: version {version}")
        require(number < count, f"part: number {number} of {count}")
        require(total <= TOTAL_MAX and offset + len(data) <= total, "part: outside of its announcement")
        return Part(sender, sequence, number, count, total, offset, data, flags)

    @property
    def common(self) -> tuple[int, int, int]:
        return self.flags, self.count, self.total


def cut(announcement: bytes, sender: bytes, sequence: int, flags: int = 0, size: int = PART_DATA) -> list[Part]:
    """An announcement as the parts in which it travels."""
    starts = range(0, len(announcement), size)
    require(len(starts) <= PARTS_MAX and len(announcement) <= TOTAL_MAX, "announcement: too long")
    return [Part(sender, sequence, number, len(starts), len(announcement), start, announcement[start:start + size], flags)
            for number, start in enumerate(starts)]


@dataclass
class _UnderWay:
    common: tuple[int, int, int]
    begun: float
    parts: dict[int, Part] = field(default_factory=dict)

    def overlaps(self, new: Part) -> bool:
        return any(new.offset < old.offset + len(old.data) and old.offset < new.offset + len(new.data) for old in self.parts.values())


class Collector:
    """Parts of one peer's announcements, in any order and more than once, until one of them is whole."""

    def __init__(self) -> None:
        self._under_way: dict[tuple[bytes, int], _UnderWay] = {}

    def add(self, part: Part, now: float) -> bytes | None:
        self._under_way = {key: entry for key, entry in self._under_way.items() if now - entry.begun < UNDER_WAY_S}
        key = part.sender, part.sequence
        entry = self._under_way.setdefault(key, _UnderWay(part.common, now))
        known = entry.parts.get(part.number)
        if entry.common != part.common or (part != known if known else entry.overlaps(part)):
            del self._under_way[key]
            raise Refused("parts: they do not fit each other")
        entry.parts[part.number] = part
        while len(self._under_way) > UNDER_WAY_MAX:
            del self._under_way[next(iter(self._under_way))]
        if len(entry.parts) < part.count:
            return None
        del self._under_way[key]
        whole = b"".join(each.data for each in sorted(entry.parts.values(), key=lambda each: each.offset))
        require(len(whole) == part.total, "parts: a gap between them")
        return whole


# Records

@dataclass(frozen=True)
class Member:
    """Who registered with the sender."""
    address: Address
    port: int = 848
    age_s: int = 0
    gone: bool = False
    unable: bool = False  # it cannot do the policy
    identity: tuple[int, bytes] | None = None  # type and octets, if it is not the address

    @property
    def who(self) -> tuple[int, bytes]:
        return self.identity or (1 if self.address.version == 4 else 5, self.address.packed)

    def encode(self) -> bytes:
        flags = 0x01 * self.gone | 0x02 * (self.address.version == 6) | 0x04 * (self.identity is not None) | 0x08 * self.unable
        body = struct.pack(">BH", flags, self.port) + self.address.packed + struct.pack(">I", self.age_s)
        if self.identity is not None:
            body += bytes([self.identity[0]]) + self.identity[1]
        return bytes([len(body) + 1]) + body

    @staticmethod
    def decode(record: bytes) -> Member:
        require(len(record) >= 12, "member: too short")
        flags, port = struct.unpack_from(">BH", record, 1)
        at = 20 if flags & 0x02 else 8
        require(len(record) >= at + 4 + 2 * bool(flags & 0x04), "member: too short")
        identity = (record[at + 4], record[at + 5:]) if flags & 0x04 else None
        age_s = int.from_bytes(record[at:at + 4], "big")
        return Member(ipaddress.ip_address(record[4:at]), port, age_s, bool(flags & 0x01), bool(flags & 0x08), identity)


@dataclass(frozen=True)
class Peer:
    """How the sender sees another key server."""
    address: Address | None
    priority: int
    role: int
    status: int
    silent_s: int


@dataclass(frozen=True)
class Rekey:
    push_sequence: int
    kek_life_s: int
    tek_life_s: int
    activation_s: int


@dataclass(frozen=True)
class MemberList:
    records: tuple[Member, ...]
    builds_on: int | None = None  # the list that these are the changes of; else it is all of them


def encode_members(members: MemberList) -> bytes:
    head = _MEMBERS.pack(1 if members.builds_on is None else 2, 0, len(members.records), members.builds_on or 0)
    return head + b"".join(each.encode() for each in members.records)


def decode_members(body: bytes) -> MemberList:
    require(len(body) >= _MEMBERS.size, "members: too short")
    mode, _, count, builds_on = _MEMBERS.unpack_from(body)
    require(mode in (1, 2) and count <= 16_384, "members: mode or number")
    records, at = [], _MEMBERS.size
    for _ in range(count):
        require(at < len(body) and at + body[at] <= len(body), "members: too short")
        records.append(Member.decode(body[at:at + body[at]]))
        at += body[at]
    require(at == len(body), "members: too long")
    return MemberList(tuple(records), builds_on if mode == 2 else None)


def encode_peers(peers: Iterable[Peer]) -> bytes:
    records = [_PEER.pack(address_octets(each.address), each.priority, each.role, each.status, 0, each.silent_s) for each in peers]
    return struct.pack(">I", len(records) << 24) + b"".join(records)


def decode_peers(body: bytes) -> list[Peer]:
    require(len(body) >= 4 and body[0] <= 8 and len(body) == 4 + body[0] * _PEER.size, "peers: length")
    return [Peer(address_of(address), priority, role, status, silent_s)
            for address, priority, role, status, _, silent_s in _PEER.iter_unpack(body[4:])]


@dataclass(frozen=True)
class Lists:
    """Numbers of lists of members: the sender's own, and the receiver's that it has."""
    own: int
    taken: int


def encode_lists(lists: Lists) -> bytes:
    return struct.pack(">QQ", lists.own, lists.taken)


def decode_lists(body: bytes) -> Lists:
    require(len(body) == 16, "lists: length")
    return Lists(*struct.unpack(">QQ", body))


def encode_rekey(rekey: Rekey) -> bytes:
    return _REKEY.pack(rekey.push_sequence, rekey.kek_life_s, rekey.tek_life_s, rekey.activation_s)


def decode_rekey(body: bytes) -> Rekey:
    require(len(body) == _REKEY.size, "rekey: length")
    return Rekey(*_REKEY.unpack(body))


def decode_sender_ids(body: bytes) -> tuple[int, list[tuple[int, int]]]:
    require(len(body) >= 4, "sender ids: too short")
    bits, _, count = struct.unpack_from(">BBH", body)
    require(8 <= bits <= 32 and count <= 4096 and len(body) == 4 + 8 * count, "sender ids: length")
    return bits, list(struct.iter_unpack(">II", body[4:]))


def decode_summary(body: bytes) -> int:
    require(len(body) == 4, "summary: length")
    return int.from_bytes(body, "big")


# Announcements

@dataclass
class Announcement:
    role: int
    priority: int
    why: int
    term: int
    address: Address | None
    primary: Address | None = None
    pseudotime_us: int = 0
    state: int = 0
    digest: int = 0
    identity: tuple[int, bytes] = (11, (3333).to_bytes(4, "big"))  # ID_KEY_ID
    sections: dict[int, bytes] = field(default_factory=dict)

    def encode(self) -> bytes:
        id_type, identity = self.identity
        length = (_HEAD.size + len(identity) + 3) // 4 * 4
        head = _HEAD.pack(length // 4, self.role, self.priority, self.why, self.term, address_octets(self.address), address_octets(self.primary),
                          self.pseudotime_us, self.state, self.digest, id_type, len(identity), 0)
        return (head + identity).ljust(length, b"\0") + b"".join(
            _SECTION.pack(kind, 1, 0, _SECTION.size + len(body)) + body for kind, body in self.sections.items())

    @staticmethod
    def decode(octets: bytes) -> Announcement:
        require(len(octets) >= _HEAD.size, "header: too short")
        words, role, priority, why, term, address, primary, pseudotime, state, digest, id_type, id_len, _ = _HEAD.unpack_from(octets)
        require(_HEAD.size + id_len <= words * 4 <= len(octets), "header: length")
        require(role in ROLES and priority > 0 and why <= GIVES_AWAY, "header: role, priority or why")
        return Announcement(role, priority, why, term, address_of(address), address_of(primary), pseudotime, state, digest,
                            (id_type, octets[_HEAD.size:_HEAD.size + id_len]), _decode_sections(octets[words * 4:]))

    @property
    def members(self) -> MemberList | None:
        return decode_members(self.sections[MEMBERS]) if MEMBERS in self.sections else None

    @property
    def peers(self) -> list[Peer]:
        return decode_peers(self.sections[PEERS]) if PEERS in self.sections else []

    @property
    def rekey(self) -> Rekey | None:
        return decode_rekey(self.sections[REKEY]) if REKEY in self.sections else None

    @property
    def summary(self) -> int | None:
        return decode_summary(self.sections[SUMMARY]) if SUMMARY in self.sections else None

    @property
    def lists(self) -> Lists | None:
        return decode_lists(self.sections[LISTS]) if LISTS in self.sections else None


def _walk(octets: bytes) -> Iterator[tuple[int, int, bytes]]:
    at = 0
    while at < len(octets):
        require(at + _SECTION.size <= len(octets), "section: too short")
        kind, version, _, length = _SECTION.unpack_from(octets, at)
        require(_SECTION.size <= length <= len(octets) - at, "section: length")
        yield kind, version, octets[at + _SECTION.size:at + length]
        at += length


_CHECKS: dict[int, Callable[[bytes], object]] = {
    REKEY: decode_rekey, MEMBERS: decode_members, SENDER_IDS: decode_sender_ids, PEERS: decode_peers, SUMMARY: decode_summary, LISTS: decode_lists}


def _decode_sections(octets: bytes) -> dict[int, bytes]:
    found: dict[int, bytes] = {}
    seen: set[int] = set()
    for kind, version, body in _walk(octets):
        require(kind not in seen and len(seen) < SECTIONS_MAX, "section: twice, or too many")
        seen.add(kind)
        if SA <= kind <= LISTS and kind != DENY and version == 1:
            if kind in _CHECKS:
                _CHECKS[kind](body)
            found[kind] = body
        else:
            require(kind < 0x8000 and kind not in CRITICAL, f"section: {kind} version {version} is critical, and not known")
    return found

"""Announcements that docs/protocols/announcements.md wants refused, and odd ones that it wants taken. Pure.

All that is to be refused has a sequence far ahead: who takes one of them is deaf for what its sender says afterwards.
"""
from __future__ import annotations

import struct
import time
from dataclasses import replace
from typing import Callable, Iterator

import coop_keys as keys
import coop_wire as wire
from coop_ike import ANNOUNCEMENT, PhaseOne
from coop_wire import Announcement, Part

_FAR = 1 << 44
_NOTIFY = 11


def _with(octets: bytes, at: int, new: bytes) -> bytes:
    return octets[:at] + new + octets[at + len(new):]


def _section(kind: int, body: bytes, version: int = 1, length: int | None = None) -> bytes:
    return struct.pack(">HBBI", kind, version, 0, 8 + len(body) if length is None else length) + body


def _announcements(honest: Announcement) -> Iterator[bytes]:
    plain = replace(honest, priority=99, sections={}).encode()
    yield from (_with(plain, at, octet) for at, octet in ((0, b"\xff"), (0, b"\x10"), (1, b"\0"), (1, b"\x04"), (2, b"\0"), (3, b"\x06")))
    yield _with(plain, 65, b"\x05")  # the identity is longer than the header
    yield plain + _section(0x8001, b"")
    yield plain + _section(wire.DENY, b"")
    yield plain + _section(wire.SA, b"", version=2)
    yield plain + _section(wire.SUMMARY, bytes(4)) * 2
    yield plain + b"".join(_section(100 + number, b"") for number in range(17))
    yield plain + _section(wire.SUMMARY, bytes(5))
    yield plain + _section(wire.REKEY, bytes(12))
    yield plain + _section(wire.PEERS, b"\2\0\0\0" + bytes(24))
    yield plain + _section(wire.PEERS, b"\x09\0\0\0" + bytes(9 * 24))
    yield plain + _section(wire.SENDER_IDS, b"\x07\0\0\0")
    yield plain + _section(wire.MEMBERS, b"\1\0\0\1" + bytes(8) + b"\0")
    yield plain + _section(200, b"", length=7)
    yield plain + _section(200, b"", length=9)
    yield plain + b"\0"


def _parts(plain: bytes, sender: bytes, sequence: Callable[[], int]) -> Iterator[bytes]:
    whole = Part(sender, 0, 0, 1, len(plain), 0, plain)

    def part(**changes: object) -> bytes:
        return replace(whole, sequence=sequence() + _FAR, **changes).encode()  # type: ignore[arg-type]
    yield _with(part(), 0, b"QANM")
    yield _with(part(), 4, b"\2")
    yield part(count=0)
    yield part(number=1)
    yield part(total=wire.TOTAL_MAX + 1)
    yield part(offset=1)
    yield part(total=len(plain) + 1)
    yield part(data=b"")
    first, second = (replace(each, sequence=sequence() + _FAR) for each in wire.cut(plain, sender, 0, size=40)[:2])
    yield first.encode()  # the other never comes
    for other in (replace(second, offset=39), replace(second, total=len(plain) + 1), replace(second, count=3), replace(second, flags=2)):
        ahead = sequence() + _FAR
        yield replace(first, sequence=ahead).encode()
        yield replace(other, sequence=ahead).encode()


def refused(sa: PhaseOne, honest: Announcement, sender: bytes, sequence: Callable[[], int]) -> Iterator[bytes]:
    """Datagrams. `honest` is what the sender could say."""
    plain = replace(honest, priority=99).encode()
    for part in _parts(plain, sender, sequence):
        yield sa.notify(ANNOUNCEMENT, part)
    for octets in _announcements(honest):
        yield sa.notify(ANNOUNCEMENT, wire.cut(octets, sender, sequence() + _FAR)[0].encode())

    def good() -> bytes:
        return wire.cut(plain, sender, sequence() + _FAR)[0].encode()
    for other in (replace(sa, skeyid_a=bytes(32)), replace(sa, key=bytes(32)), replace(sa, last_block=bytes(16)), replace(sa, cookies=bytes(16))):
        yield other.notify(ANNOUNCEMENT, good())
    yield _with(sa.notify(ANNOUNCEMENT, good()), 19, b"\0")  # as if it were in clear
    yield sa.notify(ANNOUNCEMENT, good())[:-16]


def bad_keys(good: list[keys.Tek], policy: list[keys.Selector]) -> Iterator[dict[int, bytes]]:
    """Sections whose keys nobody may take: each has a key that `good` lacks."""
    now = time.monotonic()

    def both(selectors: list[keys.Selector] = policy, teks: list[keys.Tek] | None = None) -> tuple[bytes, bytes]:
        return keys.encode(teks or [*good, keys.make_tek(now + 7200)], selectors, now)

    def sections(sa: bytes, kd: bytes) -> dict[int, bytes]:
        return {wire.SA: sa, wire.KD: kd}
    yield sections(*both([("192.168.0.0/16", "192.168.0.0/17")]))
    yield sections(*both([*policy, ("10.0.0.0/8", "10.0.0.0/8")]))
    yield sections(*both(teks=[replace(good[-1], key=bytes(32))]))  # an SPI that is in use, with another key
    yield sections(*both(teks=[replace(keys.make_tek(now + 7200), key=bytes(16))]))
    yield sections(*both(teks=[replace(keys.make_tek(now + 7200), integrity_key=b"")]))
    yield sections(both()[0], both()[1])  # the keys of others
    sa, kd = both()
    yield {wire.SA: sa}
    yield {wire.KD: kd}
    yield sections(_with(sa, 3, b"\1"), kd)  # another DOI
    yield sections(sa[:-1], kd)
    yield sections(sa, kd + b"\0")
    yield sections(sa, _with(kd, 0, b"\0\0"))
    yield sections(sa, _with(kd, 4, b"\2"))  # a KEK
    # HMAC-MD5, AES with 128 bits, transport mode
    for old, new in ((b"\x80\5\0\5", b"\x80\5\0\1"), (b"\x80\6\1\0", b"\x80\6\0\x80"), (b"\x80\4\0\1", b"\x80\4\0\2")):
        yield sections(sa.replace(old, new), kd)


def taken(sa: PhaseOne, honest: Announcement, sender: bytes, sequence: int) -> Iterator[bytes]:
    """One announcement that has all that a later form may add, in small parts that come from the last to the first, and twice."""
    plain = honest.encode()
    words = plain[0]
    octets = bytes([words + 1]) + plain[1:66] + b"\xff\xff" + plain[68:4 * words] + b"late" + plain[4 * words:]
    octets += _section(200, b"what is this?") + _section(wire.SUMMARY + 100, b"", version=9)
    for part in reversed(wire.cut(octets, sender, sequence, flags=0xfe, size=50)):
        yield sa.notify(ANNOUNCEMENT, part.encode())
        yield sa.seal([(_NOTIFY, struct.pack(">IBBH", 1, 0, 16, ANNOUNCEMENT) + bytes(16) + part.encode())])  # DOI and SPI are not looked at

"""Builds the worked example of docs/protocols/announcements.md, compares it with the page and decodes it again."""
from __future__ import annotations

import ipaddress
import pathlib
import re

import coop_wire as wire
from coop_ike import ANNOUNCEMENT, PhaseOne

_SENDER, _PEER, _MEMBER = (ipaddress.ip_address(address) for address in ("10.1.11.2", "10.1.12.2", "10.1.13.2"))


def _counting(first: int, count: int) -> bytes:
    return bytes(range(first, first + count))


def _said() -> wire.Announcement:
    members = wire.MemberList((wire.Member(_MEMBER, 848, 5),), builds_on=41)
    return wire.Announcement(
        wire.PRIMARY, 100, wire.REFRESH, 7, _SENDER, _SENDER, 442_843_290_000, 42, 0x1122334455667788,
        sections={wire.PEERS: wire.encode_peers([wire.Peer(_PEER, 75, wire.SECONDARY, wire.ALIVE, 12)]), wire.MEMBERS: wire.encode_members(members)})


def check(page: pathlib.Path) -> bool:
    """Says what differs; true if nothing does."""
    text = page.read_text(encoding="utf-8").partition("## Worked example")[2]
    blocks = [bytes.fromhex("".join(block.split())) for block in re.findall(r"```\n([0-9a-f\s]+)```", text)][:3]
    if len(blocks) != 3:
        print(f"{page}: {len(blocks)} of 3 blocks of octets found")
        return False
    announcement, head, datagram = blocks
    said = _said()
    part = wire.cut(said.encode(), _counting(0xa0, 8), 7 << 32 | 1)[0]
    cookies = _counting(0x80, 8) + _counting(0x90, 8)
    sa = PhaseOne(cookies, _counting(0, 32), _counting(32, 32), _counting(64, 16))
    made = {"the announcement": (said.encode(), announcement), "the part": (part.encode(), head + announcement),
            "the datagram": (sa.notify(ANNOUNCEMENT, part.encode(), 0x01020304), datagram)}
    good = True
    for name, (ours, theirs) in made.items():
        if ours != theirs:
            at = next((at for at, (one, other) in enumerate(zip(ours, theirs)) if one != other), min(len(ours), len(theirs)))
            print(f"{name} differs at octet {at}: made {ours[at:at + 8].hex()} of {len(ours)}, there is {theirs[at:at + 8].hex()} of {len(theirs)}")
            good = False
    read = wire.Part.decode(sa.notified(datagram)[0][1])
    if read != part or wire.Announcement.decode(read.data) != said:
        print("the datagram does not say what the page says")
        good = False
    return good

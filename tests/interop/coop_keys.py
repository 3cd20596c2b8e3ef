"""Policy and keys of a group as RFC 6407 sections 5.2, 5.5 and 5.6 write them: the sections SA and KD of docs/protocols/announcements.md. Pure."""
from __future__ import annotations

import ipaddress
import secrets
import struct
from dataclasses import dataclass, replace

from coop_ike import GDOI_DOI, attributes, basic, variable
from coop_wire import Refused, require

_SAT, _GAP, _ESP, _AES_CBC = 16, 22, 1, 12
_ACTIVATION = 1
_LIFE_TYPE, _LIFE, _MODE, _AUTHENTICATION, _KEY_BITS = 1, 2, 4, 5, 6
_TUNNEL, _HMAC_SHA_256 = 1, 5
_SUBNETS = {4: 4, 6: 16}  # ID types of RFC 2407 that are an address and a mask
_KEY, _INTEGRITY_KEY = 1, 2
Selector = tuple[str, str]


@dataclass(frozen=True)
class Tek:
    spi: int
    ends: float  # on the clock of whoever holds it
    key: bytes
    integrity_key: bytes

    def __repr__(self) -> str:  # its keys are nobody's to read
        return f"0x{self.spi:08X}"


def make_tek(ends: float) -> Tek:
    return Tek(secrets.randbelow(0xffffff00) + 0x100, ends, secrets.token_bytes(32), secrets.token_bytes(32))


def _net_octets(net: str) -> bytes:
    parsed = ipaddress.ip_network(net)
    octets = parsed.network_address.packed + parsed.netmask.packed
    return struct.pack(">BHB", 4 if parsed.version == 4 else 6, 0, len(octets)) + octets


def _net(octets: bytes, at: int) -> tuple[str, int]:
    require(at + 4 <= len(octets), "SA TEK: too short")
    kind, port, length = struct.unpack_from(">BHB", octets, at)
    data = octets[at + 4:at + 4 + length]
    require(kind in _SUBNETS and length == len(data) == 2 * _SUBNETS[kind], "SA TEK: selector")
    require(port == 0, "SA: another policy, with ports")
    half = length // 2
    try:
        return str(ipaddress.ip_network((data[:half], bin(int.from_bytes(data[half:], "big")).count("1")))), at + 4 + length
    except ValueError:
        raise Refused("SA TEK: selector") from None


def encode(teks: list[Tek], selectors: list[Selector], now: float, activation_s: int = 0) -> tuple[bytes, bytes]:
    """The bodies of the SA payload and of the KD payload. Members send on the last key when the activation delay is over."""
    bodies = []
    for tek in teks:
        left = struct.pack(">I", max(1, int(tek.ends - now)))
        said = basic(_LIFE_TYPE, 1) + variable(_LIFE, left) + basic(_MODE, _TUNNEL) + basic(_AUTHENTICATION, _HMAC_SHA_256) + basic(_KEY_BITS, 256)
        bodies += [b"\x01\0" + _net_octets(src) + _net_octets(dst) + struct.pack(">BI", _AES_CBC, tek.spi) + said for src, dst in selectors]
    sats = b"".join(struct.pack(">BBH", _SAT if number < len(bodies) else 0, 0, len(body) + 4) + body for number, body in enumerate(bodies, 1))
    first = _SAT
    if activation_s:
        sats, first = struct.pack(">BBH", _SAT, 0, 8) + basic(_ACTIVATION, activation_s) + sats, _GAP
    packets = b""
    for tek in teks:
        body = struct.pack(">BI", 4, tek.spi) + variable(_KEY, tek.key) + variable(_INTEGRITY_KEY, tek.integrity_key)
        packets += struct.pack(">BBH", 1, 0, len(body) + 4) + body
    return struct.pack(">IIHH", GDOI_DOI, 0, first, 0) + sats, struct.pack(">HH", len(teks), 0) + packets


def _decode_sa(body: bytes, now: float) -> tuple[dict[int, float], set[tuple[int, Selector]]]:
    """When each SPI ends, and which selectors it has."""
    require(len(body) >= 12, "SA: too short")
    doi, situation, following, _ = struct.unpack_from(">IIHH", body)
    require((doi, situation) == (GDOI_DOI, 0), "SA: DOI or situation")
    ends: dict[int, float] = {}
    selectors = set()
    at = 12
    while following:
        require(at + 4 <= len(body), "SA: too short")
        kind, (following, _, length) = following, struct.unpack_from(">BBH", body, at)
        require(4 <= length <= len(body) - at, "SA: length")
        inner, at = body[at + 4:at + length], at + length
        if kind != _SAT:
            require(kind == _GAP, f"SA: payload {kind} has no place here")
            continue
        require(inner[:1] == bytes([_ESP]), "SA TEK: not ESP")
        require(inner[1:2] == b"\0", "SA: another policy, for one protocol")
        src, behind = _net(inner, 2)
        dst, behind = _net(inner, behind)
        require(behind + 5 <= len(inner), "SA TEK: too short")
        transform, spi = struct.unpack_from(">BI", inner, behind)
        said = {kind: int.from_bytes(value, "big") for kind, value in attributes(inner[behind + 5:])}
        found = transform, said.get(_MODE), said.get(_AUTHENTICATION), said.get(_KEY_BITS), said.get(_LIFE_TYPE)
        require(found == (_AES_CBC, _TUNNEL, _HMAC_SHA_256, 256, 1), f"SA TEK: another policy {found}")
        ends[spi] = now + said.get(_LIFE, 28_800)
        selectors.add((spi, (src, dst)))
    require(at == len(body), "SA: too long")
    return ends, selectors


def decode(sa_body: bytes, kd_body: bytes, selectors: list[Selector], now: float) -> list[Tek]:
    """The keys in the order in which the SA payload has them. Another policy than these selectors under each key is refused."""
    ends, found = _decode_sa(sa_body, now)
    require(found == {(spi, selector) for spi in ends for selector in selectors}, f"SA: another policy {sorted({each[1] for each in found})}")
    require(len(kd_body) >= 4, "KD: too short")
    teks = {spi: Tek(spi, end, b"", b"") for spi, end in ends.items()}
    at = 4
    for _ in range(int.from_bytes(kd_body[:2], "big")):
        require(at + 9 <= len(kd_body), "KD: too short")
        kind, _, length, spi_len, spi = struct.unpack_from(">BBHBI", kd_body, at)
        require((kind, spi_len) == (1, 4) and 9 <= length <= len(kd_body) - at and spi in teks, "KD: not the key of a TEK")
        keys = dict(attributes(kd_body[at + 9:at + length]))
        require(len(keys.get(_KEY, b"")) == 32 and len(keys.get(_INTEGRITY_KEY, b"")) == 32, "KD: length of a key")
        teks[spi] = replace(teks[spi], key=keys[_KEY], integrity_key=keys[_INTEGRITY_KEY])
        at += length
    require(at == len(kd_body) and all(tek.key for tek in teks.values()), "KD: too long, or a key is missing")
    return list(teks.values())

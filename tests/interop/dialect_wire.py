"""GDOI payloads (RFC 6407) in each wire dialect: an encoder that records field offsets, and a strict decoder.

A dialect is a set of names. The names in SETTINGS are group settings; the others are variants that Quorate only receives.
"""
from __future__ import annotations

import socket
import struct
from dataclasses import dataclass, field

from coop_ike import basic
from coop_wire import require

SETTINGS = ("bare_signature", "kek_under_old_spi", "lifetime_basic", "sign_padded_length", "long_sak_id_length", "long_sat_id_length",
            "long_sak_reserved", "zero_kek_key_length", "zero_tek_key_length", "der_sig_key_length", "omit_gap")
RAISED_SEQUENCE, HOST_ORDER, NO_KEK_LIFETIME, IPSEC_DOI = "raised_sequence", "host_order", "no_kek_lifetime", "ipsec_doi"
LONG_OFFER, REJECTS_ACK_REQUEST, AES128_KEK = "long_offer", "rejects_ack_request", "aes128_kek"  # of a member
SA, ID, HASH, SIG, NONCE, NOTIFY, DELETE, VENDOR, SAK, SAT, KD, SEQ, GAP = 1, 5, 8, 9, 10, 11, 12, 13, 15, 16, 17, 18, 22
EMPTY_KEY = "an empty cipher key"
PULL, PUSH = 32, 33
HEADER_SIZE, BLOCK, PORT = 28, 16, 848
KEK_LIFETIME, TEK_LIFETIME = 43_200, 7_200
NETWORK, MASK = socket.inet_aton("192.168.0.0"), socket.inet_aton("255.255.0.0")

Dialect = frozenset[str]
Fields = list[tuple[str, bytes]]
Payload = tuple[int, str, Fields]  # type, name, body


@dataclass(frozen=True)
class Kek:
    spi: bytes
    iv: bytes
    key: bytes


@dataclass(frozen=True)
class Tek:
    spi: bytes
    key: bytes
    integrity_key: bytes


def u8(value: int) -> bytes:
    return bytes([value])


def u16(value: int) -> bytes:
    return struct.pack(">H", value)


def u32(value: int) -> bytes:
    return struct.pack(">I", value)


def number(octets: bytes) -> int:
    return int.from_bytes(octets, "big")


def join(fields: Fields) -> bytes:
    return b"".join(octets for _, octets in fields)


def header(cookies: bytes, first: int, exchange: int, message_id: int, length: int, flags: int = 1) -> bytes:
    return cookies + bytes([first, 0x10, exchange, flags]) + u32(message_id) + u32(length)


def pad(plain: bytes) -> bytes:
    return plain + bytes(-len(plain) % BLOCK)


# Encoder

def chain(payloads: list[Payload], after: int = 0) -> Fields:
    """Adds the generic headers. Each field is named PAYLOAD.FIELD after the innermost payload that contains it."""
    fields: Fields = []
    for (_, name, body), following in zip(payloads, [kind for kind, _, _ in payloads[1:]] + [after]):
        whole = [("next", u8(following)), ("reserved", u8(0)), ("length", u16(4 + len(join(body)))), *body]
        fields += [(label if "." in label else f"{name}.{label}", octets) for label, octets in whole]
    return fields


def offset_of(fields: Fields, name: str) -> int:
    return len(join(fields[:[label for label, _ in fields].index(name)]))


def _variable(name: str, kind: int, value: bytes) -> Fields:
    return [(f"{name}_type", u16(kind)), (f"{name}_length", u16(len(value))), (name, value)]


def _identity(name: str, kind: int, port: int, data: bytes, long: bool) -> Fields:
    return [(f"{name}_type", u8(kind)), (f"{name}_port", u16(port)), (f"{name}_length", (u16 if long else u8)(len(data))), (name, data)]


def _sak(dialect: Dialect, kek: Kek, source: str, destination: str, public_key: bytes) -> Payload:
    long = "long_sak_id_length" in dialect
    lifetime = [("lifetime", basic(4, KEK_LIFETIME))] if "lifetime_basic" in dialect else _variable("lifetime", 4, u32(KEK_LIFETIME))
    return SAK, "SAK", [
        ("protocol", u8(17)),
        *_identity("source", 1, PORT, socket.inet_aton(source), long),
        *_identity("destination", 1, PORT, socket.inet_aton(destination), long),
        ("spi", kek.spi), ("reserved2", bytes(6 if "long_sak_reserved" in dialect else 4)),
        ("algorithm", basic(2, 3)), ("key_length", basic(3, 0 if "zero_kek_key_length" in dialect else 8 * len(kek.key))),
        *([] if NO_KEK_LIFETIME in dialect else lifetime),
        ("hash", basic(5, 3)), ("signature", basic(6, 1)),
        ("signature_key_length", basic(7, 8 * len(public_key) if "der_sig_key_length" in dialect else 2048))]


def _sat(dialect: Dialect, tek: Tek) -> Payload:
    long = "long_sat_id_length" in dialect
    selector = NETWORK[::-1] + MASK[::-1] if HOST_ORDER in dialect else NETWORK + MASK
    return SAT, "SAT", [
        ("protocol_id", u8(1)), ("protocol", u8(0)),
        *_identity("source", 4, 0, selector, long), *_identity("destination", 4, 0, selector, long),
        ("transform", u8(12)), ("spi", tek.spi),
        ("life_type", basic(1, 1)), *_variable("lifetime", 2, u32(TEK_LIFETIME)), ("mode", basic(4, 1)), ("authentication", basic(5, 5)),
        ("key_length", basic(6, 0 if "zero_tek_key_length" in dialect else 8 * len(tek.key)))]


def sa_payload(dialect: Dialect, kek: Kek | None, teks: list[Tek], source: str, destination: str, public_key: bytes) -> Payload:
    inner = [_sak(dialect, kek, source, destination, public_key)] if kek else []
    if "omit_gap" not in dialect:
        inner.append((GAP, "GAP", [("activation", basic(1, 1)), ("deactivation", basic(2, 30))]))
    inner += [_sat(dialect, tek) for tek in teks]
    return SA, "SA", [("doi", u32(2)), ("situation", u32(0)), ("first", u16(inner[0][0])), ("reserved2", u16(0)), *chain(inner)]


def _key_packet(name: str, kind: int, spi: bytes, keys: list[bytes], layout: str) -> Fields:
    """Any layout other than "rfc" is one that no decoder is expected to know."""
    spi_fields = [("spi_size", u8(len(spi))), ("spi", spi)]
    attributes = [each for index, key in enumerate(keys, 1) for each in _variable(f"key{index}", index, key)]
    body = {
        "rfc": spi_fields + attributes,
        "keys without attribute headers": spi_fields + [("keys", b"".join(keys))],
        "keys in place of the SPI": [("spi_size", u8(len(spi))), ("keys", b"".join(keys)), ("spi", spi)],
        "an SPI size that covers the keys": [("spi_size", u8(len(spi) + 20)), ("spi", spi), *attributes],
        "attribute lengths in words": spi_fields + [("key", u16(index) + u16(len(key) // 4) + key) for index, key in enumerate(keys, 1)],
        "keys after the packet": spi_fields,
    }[layout]
    fields = [("type", u8(kind)), ("reserved", u8(0)), ("length", u16(4 + len(join(body)))), *body]
    if layout == "keys after the packet":
        fields.append(("keys", b"".join(keys)))
    return [(f"{name}_{label}", octets) for label, octets in fields]


def kd_payload(kek: Kek | None, kek_spi: bytes, teks: list[Tek], public_key: bytes, layout: str) -> Payload:
    """The layout EMPTY_KEY is RFC 6407's, with a cipher key of no octets."""
    has_key, layout = layout != EMPTY_KEY, "rfc" if layout == EMPTY_KEY else layout
    packets = [_key_packet("kek", 2, kek_spi, [kek.iv + kek.key, public_key], layout)] if kek else []
    packets += [_key_packet("tek", 1, tek.spi, [tek.key * has_key, tek.integrity_key], layout) for tek in teks]
    return KD, "KD", [("count", u16(len(packets))), ("reserved2", u16(0)), *(each for packet in packets for each in packet)]


# Strict decoder: it accepts one dialect, and raises Refused for any other encoding.

class Reader:
    def __init__(self, name: str, octets: bytes) -> None:
        self.name, self.rest = name, octets

    def read(self, size: int) -> bytes:
        require(0 <= size <= len(self.rest), f"{self.name} is truncated")
        octets, self.rest = self.rest[:size], self.rest[size:]
        return octets

    def expect(self, what: str, *allowed: bytes) -> None:
        found = self.read(len(allowed[0]))
        require(found in allowed, f"{self.name} {what} is {found.hex()}, expected {allowed[0].hex()}")

    def end(self) -> None:
        require(not self.rest, f"{self.name} has {len(self.rest)} extra octets")

    def payloads(self, kind: int) -> list[tuple[int, bytes]]:
        found = []
        while kind:
            following = self.read(1)[0]
            self.expect("reserved octet", u8(0))
            found.append((kind, self.read(number(self.read(2)) - 4)))
            kind = following
        return found

    def attributes(self) -> dict[int, bytes]:
        """Maps each type, including its format bit, to its value."""
        found: dict[int, bytes] = {}
        while self.rest:
            kind = number(self.read(2))
            require(kind not in found, f"{self.name} repeats attribute {kind:#x}")
            found[kind] = self.read(2 if kind & 0x8000 else number(self.read(2)))
        return found


@dataclass
class Policy:
    """The content of an SA payload. read_kd adds the keys."""
    kek_spi: bytes = b""
    signature_key_length: int = 0
    longest_tek_lifetime: int = 0
    tek_spis: list[bytes] = field(default_factory=list)
    teks: list[Tek] = field(default_factory=list)


def _expect_attributes(name: str, found: dict[int, bytes], required: dict[int, int], optional: dict[int, int]) -> None:
    values = {kind & 0x7fff: number(value) for kind, value in found.items() if kind & 0x8000}
    require(len(values) == len(found), f"{name} has unexpected variable attributes: {list(found)}")
    require({**optional, **values} == {**optional, **required}, f"{name} attributes are {values}, expected {required}")


def _kek_size(dialect: Dialect) -> int:
    return 16 if AES128_KEK in dialect else 32


def _read_sak(dialect: Dialect, body: bytes, policy: Policy, sources: list[str], destination: str) -> None:
    reader = Reader("SAK", body)
    prefix = u8(1) + u16(PORT) + (u16 if "long_sak_id_length" in dialect else u8)(4)
    reader.expect("protocol", u8(17))
    reader.expect("source", *(prefix + socket.inet_aton(source) for source in sources))
    reader.expect("destination", prefix + socket.inet_aton(destination))
    policy.kek_spi = reader.read(16)
    reader.expect("reserved field", bytes(6 if "long_sak_reserved" in dialect else 4))
    found = reader.attributes()
    kind, size = (0x8004, 2) if "lifetime_basic" in dialect and number(found.get(4, b"")) <= 0xffff else (4, 4)
    lifetime = found.pop(kind, b"")
    require(len(lifetime) == size and 3600 < number(lifetime) <= 86_400, f"SAK has no plausible KEK lifetime of {size} octets: {body.hex()}")
    policy.signature_key_length = number(found.pop(0x8007, b""))
    _expect_attributes("SAK", found, {2: 3, 3: 0 if "zero_kek_key_length" in dialect else 8 * _kek_size(dialect), 5: 3, 6: 1},
                       {} if REJECTS_ACK_REQUEST in dialect else {9: 1})


def _read_sat(dialect: Dialect, body: bytes, policy: Policy) -> None:
    reader = Reader("SAT", body)
    selector = u8(4) + u16(0) + (u16 if "long_sat_id_length" in dialect else u8)(8) + NETWORK + MASK
    reader.expect("protocols", u8(1) + u8(0))
    reader.expect("source", selector)
    reader.expect("destination", selector)
    reader.expect("transform", u8(12))
    policy.tek_spis.append(reader.read(4))
    found = reader.attributes()
    lifetime = number(found.pop(2, b"") or found.pop(0x8002, b""))
    require(0 < lifetime <= TEK_LIFETIME, "TEK lifetime is missing or too long")
    policy.longest_tek_lifetime = max(policy.longest_tek_lifetime, lifetime)
    found = {kind: value for kind, value in found.items() if not 32001 <= kind <= 32767}  # private use, RFC 2407 section 6.2
    _expect_attributes("SAT", found, {1: 1, 4: 1, 5: 5, 6: 0 if "zero_tek_key_length" in dialect else 256}, {14: 4, 15: 3})


def read_sa(dialect: Dialect, body: bytes, sources: list[str], destination: str) -> Policy:
    reader, policy = Reader("SA", body), Policy()
    reader.expect("DOI and situation", u32(2) + u32(0))
    first = number(reader.read(2))
    reader.expect("reserved field", u16(0))
    inner = reader.payloads(first)
    reader.end()
    kinds = [kind for kind, _ in inner]
    gap = [] if "omit_gap" in dialect else [GAP]
    require(kinds == [SAK] * (SAK in kinds) + gap + [SAT] * kinds.count(SAT), f"SA contains payloads {kinds}")
    for kind, content in inner:
        if kind == SAK:
            _read_sak(dialect, content, policy, sources, destination)
        elif kind == SAT:
            _read_sat(dialect, content, policy)
        else:
            require(set(Reader("GAP", content).attributes()) == {0x8001, 0x8002}, f"GAP is {content.hex()}")
    return policy


def read_kd(dialect: Dialect, body: bytes, policy: Policy, old_spi: bytes = b"") -> tuple[Kek | None, bytes]:
    """Checks the key packets against the policy. Returns the KEK and the public key, if present."""
    reader = Reader("KD", body)
    count = number(reader.read(2))
    reader.expect("reserved field", u16(0))
    kek, public_key, tek_spis = None, b"", []
    for _ in range(count):
        kind = reader.read(1)[0]
        reader.expect("reserved octet", u8(0))
        packet = Reader("key packet", reader.read(number(reader.read(2)) - 4))
        spi = packet.read(packet.read(1)[0])
        keys = packet.attributes()
        require(kind in (1, 2) and set(keys) == {1, 2}, f"key packet of type {kind} has attributes {list(keys)}")
        if kind == 1:
            require(len(keys[1]) == len(keys[2]) == 32, "TEK has the wrong size")
            tek_spis.append(spi)
            policy.teks.append(Tek(spi, keys[1], keys[2]))
            continue
        expected = old_spi if old_spi and "kek_under_old_spi" in dialect else policy.kek_spi
        require(spi == expected, f"KEK packet has SPI {spi.hex()}, expected {expected.hex()}")
        require(len(keys[1]) == BLOCK + _kek_size(dialect), "KEK has the wrong size")
        kek, public_key = Kek(policy.kek_spi, keys[1][:BLOCK], keys[1][BLOCK:]), keys[2]
        bits = 8 * len(public_key) if "der_sig_key_length" in dialect else 2048
        require(policy.signature_key_length == bits, f"SIG_KEY_LENGTH is {policy.signature_key_length}, expected {bits}")
    reader.end()
    require(sorted(tek_spis) == sorted(policy.tek_spis) and bool(kek) == bool(policy.kek_spi), "KD does not match SA")
    return kek, public_key

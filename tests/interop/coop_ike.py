"""The carrier of docs/protocols/announcements.md: phase 1 of RFC 2409 (main mode, pre-shared key), and Informational exchanges under it.

Pure: it takes and gives datagrams and knows no clock or socket. What is wrong raises Refused.
"""
from __future__ import annotations

import hashlib
import hmac
import secrets
import struct
from dataclasses import dataclass, field

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from coop_wire import Address, Refused, require

GDOI_DOI = 2
ANNOUNCEMENT = 33619
R_U_THERE, R_U_THERE_ACK = 36136, 36137
_SA, _KE, _ID, _HASH, _NONCE, _NOTIFY, _DELETE, _VENDOR = 1, 4, 5, 8, 10, 11, 12, 13
_MAIN, _INFORMATIONAL = 2, 5
_DPD_VENDOR = bytes.fromhex("afcad71368a1f1c96b8696fc77570100")
_LIFE_S = 86_400
_BLOCK = 16
_HEADER = struct.Struct(">8s8sBBBBII")
Payload = tuple[int, bytes]

# RFC 3526, group 14
_MODP_2048 = int(
    "FFFFFFFFFFFFFFFFC90FDAA22168C234C4C6628B80DC1CD129024E088A67CC74020BBEA63B139B22514A08798E3404DDEF9519B3CD3A431B302B0A6DF25F1437"
    "4FE1356D6D51C245E485B576625E7EC6F44C42E9A637ED6B0BFF5CB6F406B7EDEE386BFB5A899FA5AE9F24117C4B1FE649286651ECE45B3DC2007CB8A163BF05"
    "98DA48361C55D39A69163FA8FD24CF5F83655D23DCA3AD961C62F356208552BB9ED529077096966D670C354E4ABC9804F1746C08CA18217C32905E462E36CE3B"
    "E39E772C180E86039B2783A2EC07A28FB5C55DF06F4C52C9DE2BCBF6955817183995497CEA956AE515D2261898FA051015728E5A8AACAA68FFFFFFFFFFFFFFFF", 16)


def _prf(key: bytes, *data: bytes) -> bytes:
    return hmac.new(key, b"".join(data), hashlib.sha256).digest()


def _chain(payloads: list[Payload]) -> bytes:
    following = [kind for kind, _ in payloads[1:]] + [0]
    return b"".join(struct.pack(">BBH", after, 0, len(body) + 4) + body for (_, body), after in zip(payloads, following))


def _unchain(first: int, octets: bytes) -> tuple[list[Payload], int]:
    """The payloads, and where the last one ends: padding follows there."""
    found: list[Payload] = []
    kind, at = first, 0
    while kind:
        require(at + 4 <= len(octets) and len(found) < 24, "payload: too short, or too many")
        after, _, length = struct.unpack_from(">BBH", octets, at)
        require(4 <= length <= len(octets) - at, "payload: length")
        found.append((kind, octets[at + 4:at + length]))
        kind, at = after, at + length
    return found, at


def _one(payloads: list[Payload], kind: int) -> bytes:
    bodies = [body for each, body in payloads if each == kind]
    require(len(bodies) == 1, f"message: {len(bodies)} payloads of type {kind}")
    return bodies[0]


def attributes(octets: bytes) -> list[tuple[int, bytes]]:
    """RFC 2408 section 3.3: types without their top bit, values as octets."""
    found, at = [], 0
    while at < len(octets):
        require(at + 4 <= len(octets), "attribute: too short")
        kind, value = struct.unpack_from(">HH", octets, at)
        if kind & 0x8000:
            found.append((kind & 0x7fff, octets[at + 2:at + 4]))
            at += 4
        else:
            require(at + 4 + value <= len(octets), "attribute: length")
            found.append((kind, octets[at + 4:at + 4 + value]))
            at += 4 + value
    return found


def basic(kind: int, value: int) -> bytes:
    return struct.pack(">HH", 0x8000 | kind, value)


def variable(kind: int, value: bytes) -> bytes:
    return struct.pack(">HH", kind, len(value)) + value


# The phase-1 SA

@dataclass
class PhaseOne:
    """An SA between two key servers: all that is needed to say something under it."""
    cookies: bytes  # the initiator's, then the responder's
    skeyid_a: bytes
    key: bytes
    last_block: bytes
    _used: set[int] = field(default_factory=set)

    def _cipher(self, message_id: int) -> Cipher[modes.CBC]:
        return Cipher(algorithms.AES(self.key), modes.CBC(hashlib.sha256(self.last_block + struct.pack(">I", message_id)).digest()[:_BLOCK]))

    def seal(self, payloads: list[Payload], message_id: int | None = None) -> bytes:
        """An Informational message: HDR*, HASH(1), payloads."""
        while message_id is None or message_id in self._used:
            message_id = secrets.randbelow(0xffffffff) + 1
        self._used.add(message_id)
        digest = _prf(self.skeyid_a, struct.pack(">I", message_id), _chain(payloads))
        plain = _chain([(_HASH, digest), *payloads])
        plain += bytes(-len(plain) % _BLOCK)
        encryptor = self._cipher(message_id).encryptor()
        return _header(self.cookies, _HASH, _INFORMATIONAL, message_id, len(plain), True) + encryptor.update(plain) + encryptor.finalize()

    def open(self, datagram: bytes) -> list[Payload]:
        cookies, first, exchange, flags, message_id, body = split(datagram)
        require(cookies == self.cookies and exchange == _INFORMATIONAL and bool(flags & 1), "message: not of this SA")
        require(message_id != 0 and first == _HASH, "message: nothing proves it")
        require(len(body) > 0 and len(body) % _BLOCK == 0, "message: no whole blocks")
        decryptor = self._cipher(message_id).decryptor()
        plain = decryptor.update(body) + decryptor.finalize()
        payloads, end = _unchain(first, plain)
        digest = payloads[0][1]
        right = _prf(self.skeyid_a, struct.pack(">I", message_id), plain[4 + len(digest):end])
        require(hmac.compare_digest(digest, right), "message: HASH(1) is wrong")
        return payloads[1:]

    def notify(self, kind: int, data: bytes, message_id: int | None = None) -> bytes:
        return self.seal([(_NOTIFY, struct.pack(">IBBH", GDOI_DOI, 1, 16, kind) + self.cookies + data)], message_id)

    def notified(self, datagram: bytes) -> list[tuple[int, bytes]]:
        """Type and data of each notification of this SA; a Delete of the SA is told as type 0."""
        found = []
        for kind, body in self.open(datagram):
            if kind == _NOTIFY and len(body) >= 8:
                _, _, spi_len, notify = struct.unpack_from(">IBBH", body)
                found.append((notify, body[8 + spi_len:]))
            elif kind == _DELETE and body[4:6] == b"\x01\x10" and self.cookies in body[8:]:
                found.append((0, b""))
        return found


def split(datagram: bytes) -> tuple[bytes, int, int, int, int, bytes]:
    """Cookies, first payload, exchange, flags, message id and the rest."""
    require(len(datagram) >= _HEADER.size, "message: too short")
    initiator, responder, first, version, exchange, flags, message_id, length = _HEADER.unpack_from(datagram)
    require(version == 0x10 and length == len(datagram), "message: version or length")
    return initiator + responder, first, exchange, flags, message_id, datagram[_HEADER.size:]


def _header(cookies: bytes, first: int, exchange: int, message_id: int, length: int, encrypted: bool) -> bytes:
    return _HEADER.pack(cookies[:8], cookies[8:], first, 0x10, exchange, int(encrypted), message_id, _HEADER.size + length)


# Main mode

class _Modp:
    number, prime, size = 14, _MODP_2048, 256

    def __init__(self) -> None:
        self._secret = secrets.randbits(512)
        self.public = pow(2, self._secret, self.prime).to_bytes(self.size, "big")

    def shared(self, public: bytes) -> bytes:
        value = int.from_bytes(public, "big")
        require(len(public) == self.size and 1 < value < self.prime - 1, f"key exchange: not of group {self.number}")
        return pow(value, self._secret, self.prime).to_bytes(self.size, "big")


class _LegacyModp(_Modp):
    """RFC 3526, group 5. Its prime starts with the same digits as that of group 14."""
    number, prime, size = 5, _MODP_2048 >> 608 << 96 | 0xCA237327FFFFFFFFFFFFFFFF, 192


class _Ecp:
    """RFC 5903: x and y travel, x is the secret."""
    number = 19

    def __init__(self) -> None:
        self._secret = ec.generate_private_key(ec.SECP256R1())
        point = self._secret.public_key().public_numbers()
        self.public = point.x.to_bytes(32, "big") + point.y.to_bytes(32, "big")

    def shared(self, public: bytes) -> bytes:
        require(len(public) == 64, "key exchange: not of group 19")
        x, y = int.from_bytes(public[:32], "big"), int.from_bytes(public[32:], "big")
        try:
            theirs = ec.EllipticCurvePublicNumbers(x, y, ec.SECP256R1()).public_key()
        except ValueError:
            raise Refused("key exchange: not on the curve") from None
        return self._secret.exchange(ec.ECDH(), theirs)


_GROUPS: dict[int, type[_Modp] | type[_Ecp]] = {5: _LegacyModp, 14: _Modp, 19: _Ecp}
# Encryption AES-CBC with 256 bits, SHA-256, pre-shared key
_WANTED = {1: 7, 14: 256, 2: 4, 3: 1}


def _transform(number: int, group: int, last: bool) -> bytes:
    body = struct.pack(">BBH", number, 1, 0) + b"".join(basic(*each) for each in (*_WANTED.items(), (4, group), (11, 1)))
    body += variable(12, struct.pack(">I", _LIFE_S))
    return struct.pack(">BBH", 0 if last else 3, 0, len(body) + 4) + body


def _offer(groups: list[int]) -> bytes:
    transforms = b"".join(_transform(number, group, number == len(groups)) for number, group in enumerate(groups, 1))
    proposal = struct.pack(">BBHBBBB", 0, 0, len(transforms) + 8, 1, 1, 0, len(groups)) + transforms
    return struct.pack(">II", GDOI_DOI, 0) + proposal


def _transforms(sa_body: bytes) -> tuple[bytes, list[tuple[bytes, int]]]:
    """The proposal's head, and each transform with the group that it asks for, 0 if it is not what the page asks for."""
    require(len(sa_body) >= 16 and struct.unpack_from(">II", sa_body) == (GDOI_DOI, 0), "phase 1: DOI or situation")
    head, at, found = sa_body[8:16], 16, []
    require(head[5] == 1, "phase 1: protocol")
    at += head[6]
    for _ in range(head[7]):
        require(at + 8 <= len(sa_body), "phase 1: transform")
        length = int.from_bytes(sa_body[at + 2:at + 4], "big")
        require(8 <= length <= len(sa_body) - at, "phase 1: transform")
        values = {kind: int.from_bytes(value, "big") for kind, value in attributes(sa_body[at + 8:at + length])}
        good = sa_body[at + 5] == 1 and all(values.get(kind) == value for kind, value in _WANTED.items())
        found.append((sa_body[at:at + length], values.get(4, 0) if good and values.get(4) in _GROUPS else 0))
        at += length
    return head, found


def _identity(address: Address) -> bytes:
    return struct.pack(">BBH", 1 if address.version == 4 else 5, 0, 0) + address.packed


class MainMode:
    """One handshake, from either side. `take` gives the answer to a message; `sa` is there when it is over."""

    def __init__(self, psk: bytes, own: Address, other: Address, offer: list[int] | None = None, ipsec_doi: bool = False) -> None:
        """With ipsec_doi, a responder requires DOI 1 and its situation instead of GDOI's."""
        self.initiator, self._ipsec_doi = offer is not None, ipsec_doi
        self._psk, self._own, self._other = psk, own, other
        self._nonce = secrets.token_bytes(32)
        self._cookies = secrets.token_bytes(8) + bytes(8)
        self._step = 0
        self._key = self._iv = b""
        self._answers: dict[bytes, bytes] = {}  # a message that comes again gets its answer again
        self.sa: PhaseOne | None = None
        self.last = b""
        if offer:
            self._sa_i = _offer(offer)
            self._clear([(_SA, self._sa_i), (_VENDOR, _DPD_VENDOR)])

    @property
    def cookie(self) -> bytes:
        """What all messages of it have in common, from the first on."""
        return self._cookies[:8]

    def _clear(self, payloads: list[Payload]) -> None:
        body = _chain(payloads)
        self.last = _header(self._cookies, payloads[0][0], _MAIN, 0, len(body), False) + body

    def take(self, datagram: bytes) -> bytes | None:
        if datagram in self._answers:
            return self._answers[datagram]
        cookies, first, exchange, flags, _, body = split(datagram)
        require(exchange == _MAIN, "phase 1: not main mode")
        steps = (self._sa_chosen, self._keys_back, self._proved_back) if self.initiator else (self._choose, self._keys, self._proved)
        if self.sa:
            return None  # a repeat of what ended it
        if flags & 1:
            require(self._step == 2 and len(body) > 0 and len(body) % _BLOCK == 0, "phase 1: encrypted too early")
            decryptor = Cipher(algorithms.AES(self._key), modes.CBC(self._iv)).decryptor()
            plain = decryptor.update(body) + decryptor.finalize()
            self._iv = body[-_BLOCK:]
            body = plain
        require(self._step < 2 or bool(flags & 1), "phase 1: in clear")
        before = self.last
        require(self._step == 0 or cookies == self._cookies, "phase 1: cookies")
        if self._step == 0:
            self._cookies = cookies if self.initiator else cookies[:8] + secrets.token_bytes(8)
        steps[self._step](_unchain(first, body)[0])
        self._step += 1
        if self.last == before:
            return None
        self._answers[datagram] = self.last
        return self.last

    # The initiator's side

    def _sa_chosen(self, payloads: list[Payload]) -> None:
        _, chosen = _transforms(_one(payloads, _SA))
        require(len(chosen) == 1 and chosen[0][1] != 0, "phase 1: the choice was not offered")
        self._group = _GROUPS[chosen[0][1]]()
        self._clear([(_KE, self._group.public), (_NONCE, self._nonce)])

    def _keys_back(self, payloads: list[Payload]) -> None:
        self._derive(_one(payloads, _KE), _one(payloads, _NONCE))
        self._prove(True)

    def _proved_back(self, payloads: list[Payload]) -> None:
        self._check(payloads, False)

    # The responder's side

    def _choose(self, payloads: list[Payload]) -> None:
        self._sa_i = _one(payloads, _SA)
        require(not self._ipsec_doi or self._sa_i[:8] == struct.pack(">II", 1, 1), "phase 1: DOI or situation")
        head, offered = _transforms(struct.pack(">II", GDOI_DOI, 0) + self._sa_i[8:] if self._ipsec_doi else self._sa_i)
        good = [(transform, group) for transform, group in offered if group]
        require(bool(good), "phase 1: nothing that both know")
        transform, group = good[0]
        self._group = _GROUPS[group]()
        proposal = struct.pack(">BBH", 0, 0, 8 + len(transform)) + bytes([head[4], head[5], 0, 1]) + b"\0" + transform[1:]
        self._clear([(_SA, self._sa_i[:8] + proposal), (_VENDOR, _DPD_VENDOR)])

    def _keys(self, payloads: list[Payload]) -> None:
        self._clear([(_KE, self._group.public), (_NONCE, self._nonce)])
        self._derive(_one(payloads, _KE), _one(payloads, _NONCE))

    def _proved(self, payloads: list[Payload]) -> None:
        self._check(payloads, True)
        self._prove(False)
        assert self.sa
        self.sa.last_block = self._iv

    # RFC 2409 section 5

    def _derive(self, public: bytes, nonce: bytes) -> None:
        shared = self._group.shared(public)
        ours, theirs = self._group.public, public
        self._publics = ours + theirs if self.initiator else theirs + ours
        self._skeyid = _prf(self._psk, self._nonce + nonce if self.initiator else nonce + self._nonce)
        derived = b""
        keys = []
        for number in range(3):
            derived = _prf(self._skeyid, derived, shared, self._cookies, bytes([number]))
            keys.append(derived)
        self._skeyid_a, self._key = keys[1], keys[2]
        self._iv = hashlib.sha256(self._publics).digest()[:_BLOCK]

    def _hash(self, of_initiator: bool, identity: bytes) -> bytes:
        publics, cookies = self._publics, self._cookies
        if not of_initiator:
            half = len(publics) // 2
            publics, cookies = publics[half:] + publics[:half], cookies[8:] + cookies[:8]
        return _prf(self._skeyid, publics, cookies, self._sa_i, identity)

    def _prove(self, as_initiator: bool) -> None:
        identity = _identity(self._own)
        plain = _chain([(_ID, identity), (_HASH, self._hash(as_initiator, identity))])
        plain += bytes(-len(plain) % _BLOCK)
        encryptor = Cipher(algorithms.AES(self._key), modes.CBC(self._iv)).encryptor()
        body = encryptor.update(plain) + encryptor.finalize()
        self._iv = body[-_BLOCK:]
        self.last = _header(self._cookies, _ID, _MAIN, 0, len(body), True) + body

    def _check(self, payloads: list[Payload], of_initiator: bool) -> None:
        identity = _one(payloads, _ID)
        require(hmac.compare_digest(_one(payloads, _HASH), self._hash(of_initiator, identity)), "phase 1: HASH is wrong")
        require(identity[:1] + identity[4:] == _identity(self._other)[:1] + self._other.packed, "phase 1: its identity is not its address")
        self.sa = PhaseOne(self._cookies, self._skeyid_a, self._key, self._iv)

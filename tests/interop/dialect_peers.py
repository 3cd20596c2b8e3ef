"""A third-party GDOI key server and member that speak a given dialect. Neither sends a Quorate vendor ID."""
from __future__ import annotations

import functools
import hashlib
import hmac
import ipaddress
import random
import socket
import threading
from dataclasses import dataclass

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

import dialect_wire as wire
from coop_ike import MainMode, PhaseOne, split
from coop_wire import Refused, require
from dialect_wire import BLOCK, HEADER_SIZE, PORT, Dialect, Fields, Kek, Payload, Tek, chain, header, join, pad, u32

DPD_VENDOR_ID = "afcad71368a1f1c96b8696fc77570100"  # MainMode sends it in messages 1 and 2.
DEADLINE_S = 30
SIGNATURE_SIZE = 256
_SHA256_DIGEST_INFO = bytes.fromhex("3031300d060960864801650304020105000420")


def _encrypt(key: bytes, iv: bytes, plain: bytes) -> bytes:
    return Cipher(algorithms.AES(key), modes.CBC(iv)).encryptor().update(pad(plain))


def _decrypt(key: bytes, iv: bytes, body: bytes) -> bytes:
    require(len(body) > 0 and len(body) % BLOCK == 0, "the ciphertext is not a whole number of blocks")
    return Cipher(algorithms.AES(key), modes.CBC(iv)).decryptor().update(body)


def _signature_block(dialect: Dialect, spi: bytes, payloads: bytes) -> int:
    """The PKCS #1 block that signs a rekey whose payloads before SIG are given."""
    size = len(payloads) + 4 + SIGNATURE_SIZE
    if "sign_padded_length" in dialect:
        size += -size % BLOCK
    digest = hashlib.sha256(b"rekey" + header(spi, wire.SEQ, wire.PUSH, 0, HEADER_SIZE + size) + payloads).digest()
    content = digest if "bare_signature" in dialect else _SHA256_DIGEST_INFO + digest
    return wire.number(b"\0\1" + b"\xff" * (SIGNATURE_SIZE - 3 - len(content)) + b"\0" + content)


class _SigningKey:
    """Raw RSA, because the library cannot sign without DigestInfo."""

    def __init__(self) -> None:
        key = rsa.generate_private_key(65537, 8 * SIGNATURE_SIZE)
        self._private = key.private_numbers()
        self.public = key.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)

    def sign(self, block: int) -> bytes:
        key = self._private
        mod_p, mod_q = pow(block, key.dmp1, key.p), pow(block, key.dmq1, key.q)
        return (mod_q + key.q * (key.iqmp * (mod_p - mod_q) % key.p)).to_bytes(SIGNATURE_SIZE, "big")


@functools.cache
def _signing_key() -> _SigningKey:
    return _SigningKey()


def _bind(address: str) -> socket.socket:
    bound = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    bound.bind((address, PORT))
    return bound


def _doi_not_supported(cookies: bytes) -> bytes:
    body = join(chain([(wire.NOTIFY, "NOTIFY", [("doi", u32(1)), ("protocol and SPI size", b"\1\0"), ("type", wire.u16(2))])]))
    return header(cookies, wire.NOTIFY, 5, 0, HEADER_SIZE + len(body), flags=0) + body


class _Pull:
    """The encryption and HASH payloads of one GROUPKEY-PULL exchange."""
    HASH_SIZE = 36

    def __init__(self, sa: PhaseOne, message_id: int) -> None:
        self._sa, self._message_id = sa, message_id
        self._iv = hashlib.sha256(sa.last_block + u32(message_id)).digest()[:BLOCK]
        self.nonces = b""

    def _hash(self, payloads: bytes) -> bytes:
        return hmac.digest(self._sa.skeyid_a, u32(self._message_id) + self.nonces + payloads, "sha256")

    def seal(self, first: int, payloads: bytes) -> bytes:
        body = _encrypt(self._sa.key, self._iv, join(chain([(wire.HASH, "HASH", [("hash", self._hash(payloads))])], first)) + payloads)
        self._iv = body[-BLOCK:]
        return header(self._sa.cookies, wire.HASH, wire.PULL, self._message_id, HEADER_SIZE + len(body)) + body

    def open(self, datagram: bytes) -> list[tuple[int, bytes]]:
        *head, body = split(datagram)
        require(head == [self._sa.cookies, wire.HASH, wire.PULL, 1, self._message_id], f"unexpected header {datagram[:HEADER_SIZE].hex()}")
        plain = _decrypt(self._sa.key, self._iv, body)
        reader = wire.Reader("GROUPKEY-PULL", plain)
        payloads = reader.payloads(wire.HASH)
        require(payloads[0][1] == self._hash(plain[self.HASH_SIZE:len(plain) - len(reader.rest)]), "HASH is wrong")
        self._iv = body[-BLOCK:]
        return payloads[1:]


@dataclass(frozen=True)
class Fault:
    """A departure from every known dialect in one message: "2", "4" or "rekey". The HASH or signature remains valid."""
    message: str = ""
    field: str = ""
    value: bytes = b""
    layout: str = "rfc"
    iv: str = "kek"  # see KeyServer._rekey_iv
    extra_payload: int = 0  # the type of a payload that follows the usual ones
    new_kek: bool = True  # whether the rekey carries a KEK as well as a TEK


class KeyServer:
    """Serves one group, under any group identity, from a thread."""

    def __init__(self, address: str, psk: bytes, dialect: Dialect, rng: random.Random, fault: Fault = Fault()) -> None:
        self.address, self.dialect, self.fault = address, dialect, fault
        self._psk, self._rng, self._signer = psk, rng, _signing_key()
        self.secrets = [psk]
        self.kek, self.teks, self.sequence = self._new_kek(), [self._new_tek()], 0
        self.registrations: list[str] = []
        self.accepts_registrations = True
        self.fault_offset, self.padded_a_rekey = -1, False
        self._handshakes: dict[bytes, MainMode] = {}
        self._pulls: dict[tuple[bytes, int], _Pull] = {}
        self._replies: dict[bytes, bytes | None] = {}
        self._lock = threading.Lock()
        self._socket = _bind(address)
        threading.Thread(target=self._serve, daemon=True).start()

    def _secret(self, size: int) -> bytes:
        self.secrets.append(self._rng.randbytes(size))
        return self.secrets[-1]

    def _new_kek(self) -> Kek:
        return Kek(b"\x51" + self._rng.randbytes(15), self._secret(BLOCK), self._secret(32))

    def _new_tek(self) -> Tek:
        return Tek(u32(self._rng.randrange(1 << 28, 1 << 32)), self._secret(32), self._secret(32))

    def _serve(self) -> None:
        while True:
            datagram, peer = self._socket.recvfrom(65535)
            with self._lock:
                try:
                    if datagram not in self._replies:
                        self._replies[datagram] = self._reply(datagram, peer)
                except Refused as error:
                    print(f"# {self.address} ignores a datagram from {peer[0]}: {error}")
                    continue
                if reply := self._replies[datagram]:
                    self._socket.sendto(reply, peer)

    def _reply(self, datagram: bytes, peer: tuple[str, int]) -> bytes | None:
        if not self.accepts_registrations:
            return None
        cookies, _, exchange, _, message_id, _ = split(datagram)
        if exchange == 2:
            if cookies[:8] not in self._handshakes:
                ipsec_doi = wire.IPSEC_DOI in self.dialect
                if ipsec_doi and datagram[HEADER_SIZE + 4:HEADER_SIZE + 8] != u32(1):
                    return _doi_not_supported(cookies)
                own, other = ipaddress.ip_address(self.address), ipaddress.ip_address(peer[0])
                self._handshakes[cookies[:8]] = MainMode(self._psk, own, other, ipsec_doi=ipsec_doi)
            return self._handshakes[cookies[:8]].take(datagram)
        handshake = self._handshakes.get(cookies[:8])
        if exchange != wire.PULL or not handshake or not handshake.sa:
            return None
        pull = self._pulls.setdefault((cookies, message_id), _Pull(handshake.sa, message_id))
        request = dict(pull.open(datagram))
        if pull.nonces:
            self.registrations.append(peer[0])
            self._member = peer
            keys = wire.kd_payload(self.kek, self.kek.spi, self.teks, self._signer.public, self._layout("4"))
            return pull.seal(wire.SEQ, self._encode("4", chain([self._sequence_payload(), keys, *self._extra("4")]), _Pull.HASH_SIZE))
        self.secrets += [handshake.sa.key, handshake.sa.skeyid_a]
        nonce = self._rng.randbytes(32)
        policy = wire.sa_payload(self.dialect, self.kek, self.teks, self.address, peer[0], self._signer.public)
        pull.nonces = request[wire.NONCE]
        payloads = [(wire.NONCE, "NONCE", [("nonce", nonce)]), policy, *self._extra("2")]
        reply = pull.seal(wire.NONCE, self._encode("2", chain(payloads), _Pull.HASH_SIZE))
        pull.nonces += nonce
        return reply

    def _sequence_payload(self) -> Payload:
        return wire.SEQ, "SEQ", [("number", u32(self.sequence))]

    def _extra(self, message: str) -> list[Payload]:
        return [(self.fault.extra_payload, "EXTRA", [("data", bytes(12))])] if self.fault.message == message and self.fault.extra_payload else []

    def _layout(self, message: str) -> str:
        return self.fault.layout if self.fault.message == message else "rfc"

    def _encode(self, message: str, fields: Fields, preceding: int) -> bytes:
        octets = join(fields)
        if self.fault.message != message or not self.fault.field:
            return octets
        at = wire.offset_of(fields, self.fault.field)
        self.fault_offset = HEADER_SIZE + preceding + at
        return octets[:at] + self.fault.value + octets[at + len(self.fault.value):]

    def rekey(self, new_kek: bool, new_tek: bool, copies: int = 1) -> None:
        """Sends a rekey to the member that registered last."""
        with self._lock:
            old, kek = self.kek, self._new_kek() if new_kek else None
            teks = [self._new_tek()] if new_tek else []
            kek_spi = kek.spi if kek and "kek_under_old_spi" not in self.dialect else old.spi
            payloads = [wire.sa_payload(self.dialect, kek, teks, self.address, self._member[0], self._signer.public),
                        wire.kd_payload(kek, kek_spi, teks, self._signer.public, self._layout("rekey")), *self._extra("rekey")]
            for copy in range(copies):
                if copy == 0 or wire.RAISED_SEQUENCE in self.dialect:
                    self.sequence += 1
                    datagram = self._seal_rekey(old, payloads)
                self._socket.sendto(datagram, self._member)
            self.kek, self.teks = kek or old, self.teks + teks

    def _rekey_iv(self, kek: Kek) -> bytes:
        """With a zero IV, the receiver's first block is the plaintext XOR the KEK's IV. "partly zero" keeps the first payload header readable."""
        if self.fault.iv == "explicit":
            return self._secret(BLOCK)
        return {"kek": kek.iv, "zero": bytes(BLOCK), "partly zero": kek.iv[:4] + bytes(BLOCK - 4)}[self.fault.iv]

    def _seal_rekey(self, kek: Kek, payloads: list[Payload]) -> bytes:
        plain = self._encode("rekey", chain([self._sequence_payload(), *payloads], wire.SIG), 0)
        self.padded_a_rekey |= (len(plain) + 4 + SIGNATURE_SIZE) % BLOCK != 0
        plain += join(chain([(wire.SIG, "SIG", [("signature", self._signer.sign(_signature_block(self.dialect, kek.spi, plain)))])]))
        iv = self._rekey_iv(kek)
        body = (iv if self.fault.iv == "explicit" else b"") + _encrypt(kek.key, iv, plain)
        return header(kek.spi, wire.SEQ, wire.PUSH, 0, HEADER_SIZE + len(body)) + body


class Member:
    """Accepts exactly one dialect, and raises Refused for any deviation from it."""

    def __init__(self, address: str, server: str, psk: bytes, dialect: Dialect, rng: random.Random) -> None:
        self.address, self.dialect = address, dialect
        self._server, self._psk, self._rng = server, psk, rng
        self.rekey_sources = [server]
        self._rekeys: set[bytes] = set()
        self.socket = _bind(address)
        self.socket.connect((server, PORT))
        self.socket.settimeout(DEADLINE_S)

    def _request(self, datagram: bytes) -> bytes:
        self.socket.send(datagram)
        return self.socket.recv(65535)

    def _handshake(self) -> MainMode:
        groups = [1] * 199 * (wire.LONG_OFFER in self.dialect) + [19]  # A long offer has over 7 kB, and only its last group is acceptable.
        return MainMode(self._psk, ipaddress.ip_address(self.address), ipaddress.ip_address(self._server), groups)

    def register(self, identity: int) -> None:
        handshake = self._handshake()
        for _ in range(3):
            handshake.take(self._request(handshake.last))
        assert handshake.sa
        pull, nonce = _Pull(handshake.sa, self._rng.randrange(1, 1 << 32)), self._rng.randbytes(32)
        group = (wire.ID, "ID", [("identity", bytes([11, 0, 0, 0]) + u32(identity))])
        request = pull.seal(wire.NONCE, join(chain([(wire.NONCE, "NONCE", [("nonce", nonce)]), group])))
        pull.nonces = nonce
        server_nonce, sa = self._bodies(pull.open(self._request(request)), [wire.NONCE, wire.SA])
        policy = wire.read_sa(self.dialect, sa, self.rekey_sources, self.address)
        pull.nonces += server_nonce
        sequence, kd = self._bodies(pull.open(self._request(pull.seal(0, b""))), [wire.SEQ, wire.KD])
        kek, public_key = wire.read_kd(self.dialect, kd, policy)
        require(kek is not None and bool(policy.tek_spis), "the registration lacks a KEK or TEK")
        self.kek, self.sequence, self.tek_spis = kek, wire.number(sequence), set(policy.tek_spis)
        self._public_key, self.policies = public_key, [policy]

    @staticmethod
    def _bodies(payloads: list[tuple[int, bytes]], expected: list[int]) -> list[bytes]:
        kinds = [kind for kind, _ in payloads]
        require(kinds == expected, f"the payloads are {kinds}, expected {expected}")
        return [body for _, body in payloads]

    def receive_rekey(self) -> None:
        """Applies the next rekey. A retransmission is skipped only if it is identical to the original."""
        while (datagram := self.socket.recv(65535)) in self._rekeys:
            pass
        self._rekeys.add(datagram)
        wire.Reader("rekey", datagram).expect("header", header(self.kek.spi, wire.SEQ, wire.PUSH, 0, len(datagram)))
        plain = _decrypt(self.kek.key, self.kek.iv, datagram[HEADER_SIZE:])
        reader = wire.Reader("rekey", plain)
        sequence, sa, kd, signature = self._bodies(reader.payloads(wire.SEQ), [wire.SEQ, wire.SA, wire.KD, wire.SIG])
        require(len(reader.rest) < BLOCK and not any(reader.rest), f"the padding is {reader.rest.hex()}")
        block = _signature_block(self.dialect, self.kek.spi, plain[:len(plain) - len(reader.rest) - 4 - SIGNATURE_SIZE])
        public = serialization.load_der_public_key(self._public_key).public_numbers()
        require(pow(wire.number(signature), public.e, public.n) == block, "the signature is not in the expected form")
        require(wire.number(sequence) == self.sequence + 1, f"sequence number {wire.number(sequence)} follows {self.sequence}")
        self._install_rekey(sa, kd)
        self.sequence += 1

    def _install_rekey(self, sa: bytes, kd: bytes) -> None:
        policy = wire.read_sa(self.dialect, sa, self.rekey_sources, "0.0.0.0")
        old_spi = self.kek.spi
        kek, public_key = wire.read_kd(self.dialect, kd, policy, old_spi)
        require(bool(kek and kek.spi != old_spi) or not self.tek_spis.issuperset(policy.tek_spis), "the rekey contains no new key")
        self.kek, self._public_key = kek or self.kek, public_key or self._public_key
        self.tek_spis.update(policy.tek_spis)
        self.policies.append(policy)
        self.rekey_spi = old_spi

    def replies(self) -> list[bytes]:
        """Returns what the server has sent other than known rekeys. A new main mode exchange marks the end."""
        handshake = self._handshake()
        self.socket.send(handshake.last)
        received = []
        while not (datagram := self.socket.recv(65535)).startswith(handshake.cookie):
            received.append(datagram)
        return [datagram for datagram in received if datagram not in self._rekeys]

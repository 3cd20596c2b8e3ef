"""A third-party router: the member of tests/interop, with retries and enough ESP (RFC 4303) to ping a host behind an agent."""
from __future__ import annotations

import hmac
import ipaddress
import math
import os
import random
import select
import socket
import struct
import threading
import time

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from coop_ike import MainMode
from coop_wire import Refused
from dialect_peers import Member
from dialect_wire import BLOCK, DELETE, KD, PORT, PUSH, SA, SEQ, SIG, Policy, Tek, u16, u32
from network import Site, shell

RETRY_S, RESPONSE_S, TRANSMISSIONS, RENEWAL_MARGIN_S = 5, 2, 4, 3
ICV_SIZE, IP_HEADER_SIZE, EXCHANGE_OFFSET = 16, 20, 18


def _with_checksum(data: bytes, offset: int) -> bytes:
    return data[:offset] + u16(-int.from_bytes(data, "big") % 0xffff) + data[offset + 2:]


def _icv(tek: Tek, data: bytes) -> bytes:
    return hmac.digest(tek.integrity_key, data, "sha256")[:ICV_SIZE]


def _encapsulate(tek: Tek, sequence: int, packet: bytes) -> bytes:
    iv, padding = os.urandom(BLOCK), -(len(packet) + 2) % BLOCK
    plain = packet + bytes([*range(1, padding + 1), padding, socket.IPPROTO_IPIP])
    esp = tek.spi + u32(sequence) + iv + Cipher(algorithms.AES(tek.key), modes.CBC(iv)).encryptor().update(plain)
    return esp + _icv(tek, esp)


def _decapsulate(tek: Tek, esp: bytes) -> bytes:
    """Returns nothing if another key protects the packet."""
    if esp[-ICV_SIZE:] != _icv(tek, esp[:-ICV_SIZE]):
        return b""
    return Cipher(algorithms.AES(tek.key), modes.CBC(esp[8:8 + BLOCK])).decryptor().update(esp[8 + BLOCK:-ICV_SIZE])


class Router(Member):
    """It sends no acknowledgements, and registers again after a rekey that it cannot verify. Its addresses are local to the WAN."""

    def __init__(self, number: int, servers: list[str], identity: int) -> None:
        address, self._host = f"10.1.{number}.2", f"192.168.{number}.10"
        shell(f"ip address add {address}/32 dev lo; ip address add {self._host}/32 dev lo")
        super().__init__(address, servers[-1], b"", frozenset(), random.Random())
        self.rekey_sources = servers
        self.socket.close()  # It is connected to one server, but any server may send the rekeys.
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((address, PORT))
        self.socket.settimeout(RESPONSE_S)
        self.identity, self.key, self.dh_group = identity, os.urandom(16).hex(), 19
        self.policies: list[Policy] = []
        self.attempts = self.registrations = self._packets = 0
        self.must_register = self.rotates_servers = False
        self.ignores_rekeys = False  # If set, it registers again shortly before its TEKs expire, as gdoid does.
        self.retry_s, self.loop_period_s = RETRY_S, math.inf
        self.registered_at = self.keys_expire_at = 0.0  # Both refer to the latest registration.
        self.registration_lock = threading.Lock()
        self.errors: list[str] = []
        self._responses: set[bytes] = set()

    def start(self) -> None:
        threading.Thread(target=self._run, daemon=True).start()

    def log(self) -> str:
        return "\n".join(self.errors)

    def _handshake(self) -> MainMode:
        return MainMode(self.key.encode(), ipaddress.ip_address(self.address), ipaddress.ip_address(self._server), [self.dh_group])

    @staticmethod
    def _bodies(payloads: list[tuple[int, bytes]], expected: list[int]) -> list[bytes]:
        """A rekey may also, or only, delete old TEKs, which this router no longer sends with."""
        kept = [payload for payload in payloads if payload[0] != DELETE]
        if kept != payloads and [kind for kind, _ in kept] == [SEQ, SIG]:
            kept[1:1] = [(SA, b""), (KD, b"")]
        return Member._bodies(kept, expected)

    def _install_rekey(self, sa: bytes, kd: bytes) -> None:
        if sa or kd:
            super()._install_rekey(sa, kd)

    def _request(self, datagram: bytes) -> bytes:
        for _ in range(TRANSMISSIONS):
            self.socket.sendto(datagram, (self._server, PORT))
            try:
                while (response := self.socket.recv(65535))[:8] != datagram[:8] or response in self._responses:
                    pass
            except TimeoutError:
                continue
            self._responses.add(response)
            return response
        raise Refused("the key server does not respond")

    def _is_registration_due(self) -> bool:
        now = time.monotonic()
        return (self.must_register or now > self.registered_at + self.loop_period_s
                or (self.ignores_rekeys and now + RENEWAL_MARGIN_S > self.keys_expire_at))

    def _follow_rekeys(self) -> None:
        while not self._is_registration_due():
            if not select.select([self.socket], [], [], 0.2)[0]:
                continue
            datagram = self.socket.recv(65535, socket.MSG_PEEK)
            if self.ignores_rekeys or datagram[EXCHANGE_OFFSET] != PUSH or datagram in self._rekeys or not datagram.startswith(self.kek.spi):
                self.socket.recv(65535)
                continue
            self.receive_rekey()

    def _attempt_registration(self) -> None:
        with self.registration_lock:
            self.attempts += 1
            if self.rotates_servers:
                self._server = self.rekey_sources[self.attempts % len(self.rekey_sources)]
            self.register(self.identity)
        self.registered_at = time.monotonic()
        self.keys_expire_at = self.registered_at + self.policies[0].longest_tek_lifetime
        self.registrations, self.must_register = self.registrations + 1, False

    def _run(self) -> None:
        while True:
            try:
                self._attempt_registration()
                self._follow_rekeys()
            except (Refused, OSError) as error:
                self.errors.append(str(error))
                time.sleep(self.retry_s)

    def reaches(self, other: Site) -> bool:
        """Sends an echo request under the newest TEK, and expects an encrypted echo reply."""
        payload = os.urandom(20)
        echo = _with_checksum(bytes([8, 0, 0, 0]) + payload, 2)
        header = struct.pack(">BxH4xBB2x4s4s", 0x45, IP_HEADER_SIZE + len(echo), 64, socket.IPPROTO_ICMP,
                             socket.inet_aton(self._host), socket.inet_aton(other.host.address))
        teks = [tek for policy in self.policies for tek in policy.teks]
        if not teks:
            return False
        with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ESP) as esp:
            esp.bind((self._host, 0))
            esp.settimeout(RESPONSE_S)
            self._packets += 1
            esp.sendto(_encapsulate(teks[-1], self._packets, _with_checksum(header, 10) + echo), (other.host.address, 0))
            try:
                reply = esp.recv(65535)[IP_HEADER_SIZE:]
            except TimeoutError:
                return False
        return any(_decapsulate(tek, reply)[IP_HEADER_SIZE:].startswith(_with_checksum(bytes(4) + payload, 2)) for tek in teks)

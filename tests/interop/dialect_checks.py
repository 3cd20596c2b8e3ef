"""Black-box checks of the wire dialects in docs/protocols/gdoi.md. Run them with dialect.sh.

The seed selects the combinations of variants, the group keys and the pre-shared key.
"""
from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Callable, Iterator

from coop_ike import basic
from coop_wire import require
from dialect_lab import KSD_ADDRESS, Agent, Lab, create_network, wait_for
from dialect_peers import DEADLINE_S, DPD_VENDOR_ID, Fault, KeyServer, Member
from dialect_wire import (EMPTY_KEY, HOST_ORDER, IPSEC_DOI, KEK_LIFETIME, LONG_OFFER, NO_KEK_LIFETIME, RAISED_SEQUENCE, SETTINGS, Dialect, header,
                          number, u8, u16, u32)

RFC: Dialect = frozenset()
NEEDS_CONSENT = ("bare_signature", HOST_ORDER, NO_KEK_LIFETIME)
SEEN_ONLY_IN_REKEYS = ("bare_signature", "sign_padded_length", "kek_under_old_spi")
NEVER_PRINTED = ("zero_kek_key_length", "zero_tek_key_length")
PROBE_GROUP = "G1"
REFUSAL = "gm-agent and a following cluster refuse"
DIALECTS_PER_LAB = 24  # Each needs two of a cluster's 64 groups.

# Unknown layouts: the damaged field, its new value, and a pattern for the field name that the probe must report.
SA_DAMAGE = [("SAK.source_length", u8(5), "SRC.*Len"), ("SAK.lifetime_length", u16(1024), "attribute|length"), ("SAT.length", u16(1024), "length"),
             ("SAT.destination_length", u8(7), "DST.*Len")]
KD_DAMAGE = [("KD.kek_length", u16(2000), "length"), ("KD.tek_spi_size", u8(7), "SPI"), ("KD.tek_key2_length", u16(33), "attribute|length")]
# Known layouts that members refuse: the field, its new value, and a pattern for the probe's finding.
SA_UNSUPPORTED = [
    ("SA.doi", u32(7), "SA payload, DOI"), ("SA.situation", u32(1), "SA payload, Situation"), ("SAK.next", u8(130), "type 130"),
    ("SAK.signature_key_length", basic(200, 1), "SAK payload, attribute 200"), ("SAK.signature_key_length", basic(1, 1), "LKH"),
    ("SAK.algorithm", basic(2, 1), "KEK cipher des"), ("SAK.hash", basic(5, 1), "rsa with md5"), ("SAK.signature", basic(6, 2), "dss"),
    ("GAP.deactivation", basic(200, 1), "GAP payload, attribute 200"), ("GAP.deactivation", basic(1, 1), "GAP payload, attribute 1.*duplicate"),
    ("SAT.protocol_id", u8(2), "AH"), ("SAT.transform", u8(13), "aes256-ctr-sha256"), ("SAT.authentication", basic(5, 1), "HMAC-MD5"),
    ("SAT.mode", basic(4, 3), "Encapsulation Mode"), ("SAT.life_type", basic(1, 2), "no lifetime in seconds"), ("SAT.spi", u32(5), "below 256")]
ENTRY_UNSUPPORTED = [("SAT.protocol_id", u8(9), "Protocol-ID.*not shown"), ("SAT.source_type", u8(99), "SRC ID.*not shown"),
                     ("SAT.destination", bytes([10, 0, 1, 0, 255, 0, 255, 0]), "DST ID.*not shown")]
KD_UNSUPPORTED = [("KD.kek_type", u8(77), "type 77"), ("KD.kek_type", u8(3), "LKH"), ("KD.kek_key2_type", u16(200), "KD payload, attribute 200"),
                  ("KD.tek_key2_type", u16(3), "KD payload, attribute 3"), ("KD.tek_spi", u32(4096), "no key packet")]
UNSUPPORTED = [
    *((Fault(message, field, value), pattern) for message, cases in (("2", SA_UNSUPPORTED + ENTRY_UNSUPPORTED), ("4", KD_UNSUPPORTED))
      for field, value, pattern in cases),
    *((Fault("rekey", field, value), pattern) for field, value, pattern in SA_UNSUPPORTED + ENTRY_UNSUPPORTED + KD_UNSUPPORTED),
    *((Fault(message, layout=EMPTY_KEY), "TEK_ALGORITHM_KEY") for message in ("4", "rekey")),
    *((Fault(message, extra_payload=200), "type 200") for message in ("2", "4", "rekey")),
]
# Rekeys and registrations in which a decoder could mistake keys for something that it may print.
UNEXPECTED_LAYOUTS = [
    *(Fault("rekey", iv=iv) for iv in ("zero", "partly zero", "explicit")),
    *(Fault("rekey", layout=layout) for layout in ("keys without attribute headers", "keys in place of the SPI", "an SPI size that covers the keys",
                                                   "attribute lengths in words", "keys after the packet")),
    Fault("4", layout="keys without attribute headers"),
    *(Fault("rekey", "SA.next", u8(kind)) for kind in (13, 16, 130)),  # KD labelled as a vendor ID, a SAT or a private payload
    Fault("rekey", "SA.next", u8(13), new_kek=False),
    Fault("4", "SEQ.next", u8(1)),
    Fault("rekey", "SA.length", u16(616)),  # SA includes KD
]

results = {True: 0, False: 0}
started = time.monotonic()


@contextlib.contextmanager
def check(text: str) -> Iterator[None]:
    """Counts one check, which fails if its block raises an error."""
    problem = None
    try:
        yield
    except (ValueError, OSError, LookupError, subprocess.SubprocessError) as error:
        problem = error
    results[problem is None] += 1
    print(f"{'ok' if problem is None else 'NOT OK'} - {text} [{time.monotonic() - started:.0f} s]")
    if problem is not None:
        print("\n".join(f"#   {line}" for line in f"{type(problem).__name__}: {problem}".splitlines()))


def same(what: str, found: Any, expected: Any) -> None:
    require(found == expected, f"{what}: found {found}, expected {expected}")


def label(dialect: Dialect) -> str:
    return "all variants" if dialect.issuperset(SETTINGS) else "+".join(sorted(dialect)) or "RFC 6407"


def choose_dialects(rng: random.Random) -> list[Dialect]:
    shuffled = rng.sample([*SETTINGS, RAISED_SEQUENCE, IPSEC_DOI], len(SETTINGS) + 2)
    chosen = [(), shuffled, *zip(shuffled[::2], shuffled[1::2])]
    if os.environ.get("QUORATE_LONG") == "1":
        chosen += [*itertools.combinations(shuffled, 1), *itertools.combinations(shuffled, 2)]
        chosen += [rng.sample(shuffled, rng.randint(3, 10)) for _ in range(16)]
    return list(dict.fromkeys(frozenset(each) for each in chosen))


# The probe

def observation(result: Any, subject: str) -> str:
    return {each["subject"]: each["value"] for each in result["observations"]}[subject]


def check_probe(lab: Lab, dialect: Dialect) -> tuple[Dialect, str]:
    """Returns the variants that ksd can imitate, and the group settings that the probe printed, or an empty string if it failed."""
    server, settings = lab.key_server(dialect), ""
    expected: dict[str, bool | None] = {name: name in dialect for name in SETTINGS}
    with check(f"{label(dialect)}: the probe reports a registration, and the rekey format as unknown"):
        result = json.loads(lab.ksctl("json", "upstream", "probe", PROBE_GROUP, server.address))
        same("dialect", result["dialect"], {**expected, **dict.fromkeys(SEEN_ONLY_IN_REKEYS)})
        same("settings", set(result["settings"].get("dialect", {})), dialect.intersection(SETTINGS).difference(SEEN_ONLY_IN_REKEYS, NEVER_PRINTED))
        same("DOI", observation(result, "Phase 1 DOI")[0], "1" if IPSEC_DOI in dialect else "2")
        same("unsupported fields", result["unsupported"], [])
        for subject in ("RSA signature", "Signed message length", "Key packet of a new KEK", "Retransmission"):
            same(subject, observation(result, subject), "unknown")
    with check(f"{label(dialect)}: the probe reports rekeys and prints the settings"):
        server.registrations.clear()
        probe = lab.start_ksctl("upstream", "probe", PROBE_GROUP, server.address, "--wait-kek", str(DEADLINE_S))
        wait_for("the probe's registration", lambda: server.registrations)
        server.rekey(new_kek=False, new_tek=True, copies=2)
        server.rekey(new_kek=True, new_tek=False)
        output = probe.communicate(timeout=2 * DEADLINE_S)[0]
        require(probe.returncode == 0, output)
        settings = " ".join(re.findall(r"^ +(\w+ = .*;)$", output, re.MULTILINE))
        if not server.padded_a_rekey:  # Both forms of the signed length were equal.
            expected["sign_padded_length"] = None
        same("printed settings", set(re.findall(r"(\w+) = true", settings)), {name for name in SETTINGS if expected[name]}.difference(NEVER_PRINTED))
        result = json.loads(lab.ksctl("json", "upstream", "result", PROBE_GROUP))
        same("dialect", result["dialect"], expected)
        retransmission = observation(result, "Retransmission")
        require(retransmission != "unknown" and ("higher" in retransmission) == (RAISED_SEQUENCE in dialect), f"Retransmission: {retransmission}")
        same("the probe names accept_dialect", "accept_dialect" in output, "bare_signature" in dialect)
    return dialect.difference(NEVER_PRINTED, (name for name in SETTINGS if expected[name] is None)), settings


def probe_fault(lab: Lab, fault: Fault) -> tuple[KeyServer, str, str]:
    """Returns the server, the probe's output and the report."""
    server, report = lab.key_server(RFC, fault), lab.directory / "report.json"
    report.unlink(missing_ok=True)
    wait = ["--wait", str(DEADLINE_S)] if fault.message == "rekey" else []
    probe = lab.start_ksctl("upstream", "probe", PROBE_GROUP, server.address, "--report", str(report), *wait)
    if wait:
        wait_for("the probe's registration", lambda: server.registrations)
        server.rekey(new_kek=fault.new_kek, new_tek=True)
    output = probe.communicate(timeout=2 * DEADLINE_S)[0]
    require(probe.returncode == 1, f"the probe's exit status is {probe.returncode}: {output}")
    return server, output, report.read_text()


def require_no_secret(server: KeyServer, text: str) -> None:
    """Looks for four octets of any secret, in hexadecimal or as a decimal number. The number may differ in its last octet."""
    for line in text.splitlines():
        compact = re.sub(r"[\s:]|0x", "", line.lower())
        numbers = {int(digits) >> 8 for digits in re.findall(r"\b\d{8,10}\b", line)}
        for secret in server.secrets:
            for fragment in (secret[at:at + 4] for at in range(len(secret) - 3)):
                if fragment.hex() in compact or (fragment[0] and number(fragment[:3]) in numbers):
                    require(False, f"{fragment.hex()} of the {len(secret)}-octet secret {secret.hex()} appears in: {line.strip()[:300]}")
    require(server.secrets[0].decode() not in text, "the pre-shared key appears as text")


def require_no_short_fragment(server: KeyServer, report: Any) -> None:
    """Fragments under four octets can match by chance, so this looks only where a decoder could misread a key as a type or vendor ID."""
    types = {number(secret[at:at + 2]) & 0x7fff for secret in server.secrets for at in range(len(secret) - 1)}
    for line in [report["why"], *report["messages"][-1]]:
        for kind in re.findall(r"attribute (\d{3,})", line):
            require(int(kind) not in types, f"attribute type {int(kind):#06x} is part of a key or IV: {line}")
        require("VENDOR" not in line or server.teks[-1].key[:3].hex() not in line, f"TEK {server.teks[-1].key.hex()} starts in: {line}")


def require_structure(fault: Fault, report: Any) -> None:
    messages = ["\n".join(lines) for lines in report["messages"]]
    require(DPD_VENDOR_ID in messages[0], "the report lacks the vendor ID")
    same("messages in the report", len(messages), {"2": 4, "4": 5, "rekey": 6}[fault.message])
    wanted = [r"NONCE \(10\) 36", r"SA \(1\) 156"]
    if fault.message != "2" or fault.field.startswith("SAT"):
        wanted += [r"SAK \(15\) 69", r"GAP \(22\) 12", *(rf"attribute {kind}\b" for kind in range(2, 8))]
    for pattern in wanted:
        require(bool(re.search(pattern, messages[3])), f"the report lacks '{pattern}': {messages[3]}")
    if fault.field.startswith("KD"):
        require("KD (17) 460" in messages[-1], f"the report lacks the KD payload: {messages[-1]}")


def check_undecodable(lab: Lab) -> None:
    for message, damages in (("2", SA_DAMAGE), ("4", KD_DAMAGE), ("rekey", SA_DAMAGE + KD_DAMAGE)):
        for field, value, pattern in damages:
            with check(f"message {message}, {field} = {value.hex()}: the probe locates the field and saves a report without secrets"):
                fault = Fault(message, field, value)
                server, output, text = probe_fault(lab, fault)
                require_no_secret(server, output + text)
                report, payload = json.loads(text), field.split(".")[0]
                require_structure(fault, report)
                place = report["undecodable"]
                require(place, f"the probe names no field: {report['why']}")
                offset = server.fault_offset
                if field.endswith("_length") and re.fullmatch(r"attribute( \d+)?", place["field"]):
                    offset -= 2  # The probe names the whole attribute, whose type precedes the damaged length.
                require((place["payload"], place["offset"]) == (payload, offset) and re.search(pattern, place["field"], re.I),
                        f"expected {payload}, '{pattern}', offset {offset}; the probe reports: {report['why']}")
                require(f"{payload} payload, {place['field']}, offset {offset}" in output, output)
                require(("permit 192.168.0.0/16" in output) == (message != "2") and "supports the whole policy" not in output, output)
    for fault in UNEXPECTED_LAYOUTS:
        what = f"{fault.field} = {fault.value.hex()}" if fault.field else f"{fault.iv} IV" if fault.iv != "kek" else fault.layout
        what += "" if fault.new_kek else " with a TEK only"
        with check(f"message {fault.message}, {what}: the probe names a field and saves a report without secrets"):
            server, output, text = probe_fault(lab, fault)
            require_no_secret(server, output + text)
            report = json.loads(text)
            require_structure(fault, report)
            place = report["undecodable"]
            require(place and (fault.layout == "rfc" or place["payload"] == "KD"), f"the probe reports: {report['why']}")
            require_no_short_fragment(server, report)


def describe(fault: Fault) -> str:
    change = f"{fault.field} = {fault.value.hex()}" if fault.field else f"payload {fault.extra_payload}" if fault.extra_payload else fault.layout
    return f"message {fault.message}, {change}"


def probe_unsupported(lab: Lab, fault: Fault) -> tuple[str, Any]:
    """Returns the output and the report of a probe that must decode the policy."""
    server, report = lab.key_server(frozenset(["long_sak_reserved"]), fault), lab.directory / "report.json"
    wait = ["--wait", str(DEADLINE_S)] if fault.message == "rekey" else []
    probe = lab.start_ksctl("upstream", "probe", PROBE_GROUP, server.address, "--report", str(report), *wait)
    if wait:
        wait_for("the probe's registration", lambda: server.registrations)
        server.rekey(new_kek=True, new_tek=True)
        server.fault = Fault()
        server.rekey(new_kek=False, new_tek=True, copies=2)  # This ends the wait.
    output = probe.communicate(timeout=2 * DEADLINE_S)[0]
    same("the exit status", probe.returncode, int(REFUSAL in output))
    require_no_secret(server, output)
    require("long_sak_reserved = true" in output and "  KEK " in output, f"the KEK or dialect is missing: {output}")
    return output, json.loads(report.read_text())


def check_unsupported(lab: Lab, rng: random.Random) -> None:
    """Rekeys share their decoders with registrations and need a wait, so the short run samples them."""
    in_rekeys = [case for case in UNSUPPORTED if case[0].message == "rekey" and case[0].field]
    omitted = [] if os.environ.get("QUORATE_LONG") == "1" else rng.sample(in_rekeys, len(in_rekeys) - 4)
    for fault, pattern in (case for case in UNSUPPORTED if case not in omitted):
        with check(f"{describe(fault)}: the probe shows the policy and dialect, marks the field and predicts the refusal"):
            output, report = probe_unsupported(lab, fault)
            message = "GROUPKEY-PUSH" if fault.message == "rekey" else f"GROUPKEY-PULL message {fault.message}"
            require(bool(re.search(rf"^! {message}, .*{pattern}", output, re.MULTILINE)) and f"! {REFUSAL}" in output, output)
            hides_entry = fault.message == "2" and (fault.field, fault.value, pattern) in ENTRY_UNSUPPORTED
            same("the ACL is shown", "permit 192.168.0.0/16" in output, not hides_entry)
            require(report["undecodable"] is None and any(item["refused"] for item in report["unsupported"]), str(report["unsupported"]))
    with check("the probe names an unknown SAT attribute, which gm-agent ignores"):
        output, report = probe_unsupported(lab, Fault("2", "SAT.key_length", basic(32100, 1)))
        require(bool(re.search(r"^! .*SAT payload, attribute 32100.*ignores", output, re.MULTILINE)) and REFUSAL not in output, output)


# gm-agent and a following ksd as members of the third-party server

def change_keys(server: KeyServer, wait_for_sequence: Callable[[int], None] = lambda _: None) -> None:
    """The last rekey can be read only with the new KEK, and a member cannot recover by re-registering."""
    server.accepts_registrations = False
    for new_kek in (False, True, False):
        sequence = server.sequence + 1
        server.rekey(new_kek=new_kek, new_tek=not new_kek, copies=2)
        wait_for_sequence(sequence)


def spis(keys: list[Any]) -> set[bytes]:
    return {bytes.fromhex(key["spi"].removeprefix("0x")) for key in keys}


def wait_for_agent_keys(agent: Agent, kek_spi: bytes, tek_spis: set[bytes]) -> None:
    status: dict[str, Any] = {}

    def has_keys() -> bool:
        status.update(agent.status())
        return status["kek"]["spi"] == kek_spi.hex() and spis(status["teks"]) == tek_spis
    wait_for("the agent's keys", has_keys, agent.log, interval_s=0.1)
    same("registrations and refused rekeys", (status["member"]["registrations"], status["rekeys"]["refused"]), (1, 0))
    same("selectors", [(each["src"], each["dst"]) for each in status["selectors"]], [("192.168.0.0/16", "192.168.0.0/16")])


def check_agent(lab: Lab, dialect: Dialect) -> None:
    server = lab.key_server(dialect)
    agent = lab.agent(server.address, accept_dialect=not dialect.isdisjoint(NEEDS_CONSENT))
    with check(f"{label(dialect)}: gm-agent follows TEK and KEK changes"):
        agent.wait_until_registered()
        change_keys(server)
        wait_for_agent_keys(agent, server.kek.spi, {tek.spi for tek in server.teks})
    agent.stop()


def check_agent_refusal(lab: Lab, variant: str) -> None:
    server = lab.key_server(frozenset([variant]))
    agent = lab.agent(server.address)
    with check(f"{variant}: gm-agent refuses it and names accept_dialect"):
        if variant in SEEN_ONLY_IN_REKEYS:
            agent.wait_until_registered()
            server.accepts_registrations = False
            server.rekey(new_kek=False, new_tek=True)
        wait_for("the refusal", lambda: "accept_dialect" in agent.log(), agent.log)
        require(server.teks[-1].spi not in spis(agent.status().get("teks") or []), "the agent accepted the TEK")
    agent.stop()


def check_agent_fails_closed(lab: Lab, fault: Fault) -> None:
    agent = lab.agent(lab.key_server(RFC, fault).address, accept_dialect=True)
    with check(f"{describe(fault)}: gm-agent refuses it, even with accept_dialect"):
        wait_for("the refusal", lambda: "its policy cannot be used" in agent.log(), agent.log)
        same("TEKs", agent.status().get("teks") or [], [])
    agent.stop()


class Follower:
    """A group of ksd that follows its own third-party server."""

    def __init__(self, lab: Lab, dialect: Dialect, legacy: bool, fault: Fault = Fault()) -> None:
        self._lab, self._server = lab, lab.key_server(dialect, fault)
        self._group, _ = lab.add_group(upstream=f'servers = ( "{self._server.address}" ); legacy = {str(legacy).lower()};')

    def _status(self) -> Any:
        return self._lab.api(f"/v1/groups/{self._group}/upstream")

    def _has_newest_tek(self) -> bool:
        return self._server.teks[-1].spi in spis(self._status()["keys"])

    def _wait_for_keys(self) -> None:
        wait_for("the follower's keys", lambda: spis(self._status()["keys"]) == {tek.spi for tek in self._server.teks}, self._status)

    def _wait_for_sequence(self, sequence: int) -> None:
        wait_for(f"rekey {sequence}", lambda: self._status()["member"]["rekey_seq"] >= sequence, self._status)

    def check_following(self) -> None:
        with check(f"{label(self._server.dialect)}: ksd follows TEK and KEK changes"):
            self._wait_for_keys()
            change_keys(self._server, self._wait_for_sequence)
            self._wait_for_keys()
            same("refusals", self._status()["member"]["refused"], 0)

    def check_refusal(self) -> None:
        with check(f"{label(self._server.dialect)}: a following ksd refuses it and names upstream.legacy"):
            self._wait_for_keys()  # The setting applies to rekeys.
            self._server.accepts_registrations = False
            self._server.rekey(new_kek=True, new_tek=True)
            wait_for("the refusal", lambda: self._has_newest_tek() or "upstream.legacy" in json.dumps(self._status()), self._status)
            require(not self._has_newest_tek(), f"ksd accepted the TEK: {self._status()['member']}")

    def check_fails_closed(self) -> None:
        with check(f"{describe(self._server.fault)}: a following ksd refuses it, even with upstream.legacy"):
            wait_for("the refusal", lambda: (self._status()["member"] or {}).get("refused"), self._status)
            require(not self._has_newest_tek(), f"ksd accepted the TEK: {self._status()['member']}")
        self._server.accepts_registrations = False


# ksd as the key server of the third-party member

@dataclass
class Imitation:
    title: str
    group: str
    identity: int
    member: Member


def check_unreadable_acknowledgements(lab: Lab, imitation: Imitation, rekey: str) -> None:
    def counted() -> int:
        return lab.metric("quorate_acks_(?:unreadable|bad)_total")

    member, body = imitation.member, bytes(range(48))
    with check(f"{imitation.title}: unreadable replies to a {rekey} rekey are counted, without a reply or log line"):
        spi = member.rekey_spi
        datagrams = [header(spi, 8, exchange, message_id, 76, flags) + body for exchange in (33, 34, 35) for message_id, flags in ((0, 1), (7, 0))]
        datagrams += [header(spi, 8, 34, 0, 999) + body, spi + b"\xff" * 12 + body, spi + bytes(12) + body]
        before, logged = counted(), len(lab.ksd.log())
        for datagram in datagrams:
            member.socket.send(datagram)
        same("replies", [reply.hex() for reply in member.replies()], [])
        wait_for(f"{len(datagrams)} to be counted; counted:", lambda: counted() - before == len(datagrams), lambda: counted() - before)
        unrelated = rf"REKEY_DONE|KS_SEND_UNICAST_REKEY|group (?!{imitation.group}\b)G\d"  # Timers of other groups log at any time.
        same("log lines", [line for line in lab.ksd.log()[logged:].splitlines() if not re.search(unrelated, line)], [])


def check_imitation(lab: Lab, cases: list[tuple[str, Dialect, str]]) -> None:
    """Each case is a title, the expected dialect and the group settings. The first two also get unreadable acknowledgements."""
    imitations = [Imitation(title, *lab.add_group(settings), lab.member(dialect)) for title, dialect, settings in cases]
    with check("ksd accepts the printed settings"):
        lab.apply_policy()
    richest = max(imitations, key=lambda each: len(each.member.dialect.intersection(SETTINGS)))
    agent = lab.agent(KSD_ADDRESS, richest.identity)
    with check(f"{richest.title}: gm-agent registers with ksd without accept_dialect"):
        agent.wait_until_registered()
    working = []
    for each in imitations:
        with check(f"{each.title}: ksd sends exactly this dialect in a registration and a TEK rekey"):
            each.member.register(each.identity)
            lab.ksctl("rekey", each.group)
            each.member.receive_rekey()
            same("number of TEKs", len(each.member.tek_spis), 2)
            working.append(each)
    for each in working[:2]:
        check_unreadable_acknowledgements(lab, each, "TEK")
    lab.ksctl("signing-key", "rotate")  # This replaces the KEK of every group.
    for each in working:
        with check(f"{each.title}: ksd sends exactly this dialect in a KEK rekey"):
            each.member.receive_rekey()
            require(each.member.kek.spi != each.member.rekey_spi, "the KEK has not changed")
        if each in working[:2]:
            check_unreadable_acknowledgements(lab, each, "KEK")
    if richest in working:
        with check(f"{richest.title}: gm-agent follows the TEK and KEK changes of ksd"):
            wait_for_agent_keys(agent, richest.member.kek.spi, richest.member.tek_spis)


def run(lab: Lab, rng: random.Random, dialects: list[Dialect], with_faults: bool) -> None:
    lab.add_group()  # PROBE_GROUP
    received = dialects + [frozenset([HOST_ORDER]), frozenset([NO_KEK_LIFETIME])] * with_faults
    refused = NEEDS_CONSENT if with_faults else ()
    followers = [Follower(lab, dialect, legacy=not dialect.isdisjoint(NEEDS_CONSENT)) for dialect in received]
    refusing = [Follower(lab, frozenset([variant]), legacy=False) for variant in refused]
    unusable = rng.sample([fault for fault, _ in UNSUPPORTED if fault.message != "rekey"], 3 * with_faults)
    failing = [Follower(lab, RFC, legacy=True, fault=fault) for fault in unusable]
    lab.start()
    for fault, follower in zip(unusable, failing):
        check_agent_fails_closed(lab, fault)
        follower.check_fails_closed()
    printed = [(label(dialect), *check_probe(lab, dialect)) for dialect in dialects]
    if with_faults:
        check_undecodable(lab)
        check_unsupported(lab, rng)
    for dialect, follower in zip(received, followers):
        check_agent(lab, dialect)
        follower.check_following()
    for variant, follower in zip(refused, refusing):
        check_agent_refusal(lab, variant)
        follower.check_refusal()
    no_replay = "replay = { window_ms = 0; };"
    defaults = [("default settings without anti-replay", RFC, no_replay), ("routers profile", RFC, 'profile = "routers";')]
    defaults.append(("a phase 1 offer of 7 kB", frozenset([LONG_OFFER]), no_replay))
    explicit = f"kek = {{ lifetime_s = {KEK_LIFETIME}; ack = \"none\"; }}; dialect = {{ {' '.join(f'{name} = true;' for name in SETTINGS)} }};"
    check_imitation(lab, [*defaults, ("all settings without a profile", frozenset(SETTINGS), explicit)] + [case for case in printed if case[2]])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32) if os.environ.get("QUORATE_LONG") == "1" else 1)
    seed = parser.parse_args().seed
    print(f"# seed {seed}")
    rng = random.Random(seed)
    os.umask(0o077)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    create_network()
    dialects = choose_dialects(rng)
    for first in range(0, len(dialects), DIALECTS_PER_LAB):
        with tempfile.TemporaryDirectory() as directory:
            lab = Lab(Path(directory), rng)
            with check("the scenario runs to its end"), contextlib.ExitStack() as cleanup:
                cleanup.callback(lab.stop)
                run(lab, rng, dialects[first:first + DIALECTS_PER_LAB], with_faults=first == 0)
            with check("every process ends cleanly, without a sanitizer finding or sandbox denial"):
                for daemon in lab.daemons:
                    require(daemon.ended_cleanly(), daemon.log()[-3000:])
    print(f"{results[True]} passed, {results[False]} failed")
    return int(results[False] != 0)


if __name__ == "__main__":
    sys.exit(main())

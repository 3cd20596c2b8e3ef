#!/usr/bin/env python3
"""Prints the source and test files that cite each RFC section, as Markdown.

Usage: docs/rfc_map.py [ROOT]
"""
import os
import re
import sys
from typing import Iterator

from generate import cell, read

LAYERS = ("base", "proto", "storage", "cluster", "api", "server", "gm-agent", "tools")
TITLES = {
    768: "User Datagram Protocol",
    1123: "Requirements for Internet Hosts",
    2104: "HMAC",
    2407: "The Internet IP Security Domain of Interpretation for ISAKMP",
    2408: "Internet Security Association and Key Management Protocol (ISAKMP)",
    2409: "The Internet Key Exchange (IKE)",
    2627: "Key Management for Multicast: Issues and Architectures",
    3339: "Date and Time on the Internet: Timestamps",
    3394: "AES Key Wrap",
    3526: "More MODP Diffie-Hellman groups for IKE",
    3547: "The Group Domain of Interpretation (obsoleted by RFC 6407)",
    3602: "The AES-CBC Cipher Algorithm and Its Use with IPsec",
    3629: "UTF-8",
    3686: "AES Counter Mode with ESP",
    3706: "Dead Peer Detection",
    3947: "Negotiation of NAT-Traversal in the IKE",
    3948: "UDP Encapsulation of IPsec ESP Packets",
    4106: "The Use of GCM in ESP",
    4301: "Security Architecture for the Internet Protocol",
    4303: "IP Encapsulating Security Payload (ESP)",
    4304: "Extended Sequence Number Addendum for ISAKMP",
    4543: "The Use of GMAC in ESP and AH",
    4754: "IKE and IKEv2 Authentication Using ECDSA",
    4868: "HMAC-SHA-256, HMAC-SHA-384 and HMAC-SHA-512 with IPsec",
    4945: "The Internet IP Security PKI Profile",
    5280: "X.509 certificates and CRLs",
    5282: "Using Authenticated Encryption Algorithms with IKEv2",
    5374: "Multicast Extensions to the Security Architecture for IP",
    5424: "The Syslog Protocol",
    5649: "AES Key Wrap with Padding",
    5903: "ECP Groups for IKE and IKEv2",
    6054: "Using Counter Modes with ESP and AH to Protect Group Traffic",
    6407: "The Group Domain of Interpretation",
    7296: "Internet Key Exchange Protocol Version 2 (IKEv2)",
    7383: "IKEv2 Message Fragmentation",
    7427: "Signature Authentication in IKEv2",
    8052: "GDOI Protocol Support for IEC 62351 Security Services",
    8247: "Algorithm Implementation Requirements and Usage Guidance for IKEv2",
    8263: "GDOI GROUPKEY-PUSH Acknowledgement Message",
    8446: "TLS 1.3",
    8784: "Mixing Preshared Keys in IKEv2 for Post-quantum Security",
    9110: "HTTP Semantics",
    9112: "HTTP/1.1",
    9457: "Problem Details for HTTP APIs",
    9838: "Group Key Management Using IKEv2",
}

# A section is "5.6.2", "5" or "appendix B"; several may follow: "5.2.1, 5.3 and 5.4", "5.2-5.5".
SECTION = r"(?:\d+(?:\.\d+)+|\d{1,2}(?![\d.]*\w)(?!\s+[a-z])|[Aa]ppendix [A-Z](?:\.\d+)*)"
MENTION = re.compile(
    r"RFC (\d{3,4})(?!\d)(?:'s)?(?:,? (?:section )?(" + SECTION + r"(?:(?:, (?:and )?| and |-)" + SECTION + r")*))?"
)


def sources(root: str, folders: tuple[str, ...]) -> Iterator[str]:
    for top in folders:
        for folder, dirs, names in os.walk(os.path.join(root, top)):
            dirs.sort()
            for name in sorted(names):
                if name.endswith((".c", ".h", ".def")):
                    yield os.path.relpath(os.path.join(folder, name), root)


def comments(text: str) -> Iterator[str]:
    found = re.findall(r'"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])+\'|(/\*.*?\*/|//[^\n]*)', text, re.S)
    for comment in found:
        if comment:
            yield re.sub(r"\s*\n\s*\*?\s*", " ", comment)  # A citation may continue on the next line.


def section_key(section: str) -> tuple[bool, str, list[int]]:
    numbers = [int(n) for n in re.findall(r"\d+", section)]
    return (section[:1].isalpha(), section[:10] if section[:1].isalpha() else "", numbers)


def mentions(text: str) -> Iterator[tuple[int, str]]:
    """Pairs (RFC, section or '') of the comments of one file."""
    for comment in comments(text):
        for match in MENTION.finditer(comment):
            named = match.group(2)
            if named is None:
                yield int(match.group(1)), ""
                continue
            for section in re.split(r", (?:and )?| and ", named):
                if re.fullmatch(r"[\d.]+-[\d.]+", section):
                    section = section.replace("-", " to ")
                yield int(match.group(1)), section[:1].upper() + section[1:]


def rfc_map(root: str) -> str:
    table: dict[int, dict[str, tuple[set[str], set[str]]]] = {}
    for column, folders in ((0, LAYERS), (1, ("tests",))):
        for path in sources(root, folders):
            for rfc, section in mentions(read(root, path)):
                files = table.setdefault(rfc, {}).setdefault(section, (set(), set()))[column]
                files.add(path)
    out = ["# RFC map\n",
           "The files that implement and test each RFC section, according to source comments. A dash means the whole RFC."]
    for rfc in sorted(table):
        out += ["", "## RFC %d%s" % (rfc, ": " + TITLES[rfc] if rfc in TITLES else ""), "",
                "| Section | Source | Tests |", "|---|---|---|"]
        for section in sorted(table[rfc], key=section_key):
            lists = [", ".join(sorted(files)) for files in table[rfc][section]]
            out.append("| %s | %s | %s |" % (cell(section) or "-", lists[0], lists[1]))
    return "\n".join(out) + "\n"


if __name__ == "__main__":
    print(rfc_map(sys.argv[1] if len(sys.argv) > 1 else os.path.join(os.path.dirname(__file__), "..")), end="")

"""generate.py OUT ROOT - see generate.sh."""
import os
import re
import sys

FLOORS = ("base", "proto", "storage", "cluster", "api", "server", "gm-agent")
SEVERITIES = ("emergency", "alert", "critical", "error", "warning", "notice", "informational", "debug")
MADE = "<!-- Written by docs/generate.sh. Change the source, not this file. -->\n"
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
    5374: "Multicast Extensions to the Security Architecture for IP",
    5424: "The Syslog Protocol",
    5649: "AES Key Wrap with Padding",
    5903: "ECP Groups for IKE and IKEv2",
    6054: "Using Counter Modes with ESP and AH to Protect Group Traffic",
    6407: "The Group Domain of Interpretation",
    7296: "Internet Key Exchange Protocol Version 2 (IKEv2)",
    7383: "IKEv2 Message Fragmentation",
    8052: "GDOI Protocol Support for IEC 62351 Security Services",
    8247: "Algorithm Implementation Requirements and Usage Guidance for IKEv2",
    8263: "GDOI GROUPKEY-PUSH Acknowledgement Message",
    8446: "TLS 1.3",
    9110: "HTTP Semantics",
    9112: "HTTP/1.1",
    9457: "Problem Details for HTTP APIs",
}

STRING = r'"(?:\\.|[^"\\])*"'
# A section is "5.6.2", "5" or "appendix B"; several may follow: "5.2.1, 5.3 and 5.4", "5.2-5.5".
SECTION = r"(?:\d+(?:\.\d+)+|\d{1,2}(?![\d.]*\w)(?!\s+[a-z])|[Aa]ppendix [A-Z](?:\.\d+)*)"
MENTION = re.compile(
    r"RFC (\d{3,4})(?!\d)(?:'s)?(?:,? (?:section )?(" + SECTION + r"(?:(?:, (?:and )?| and |-)" + SECTION + r")*))?"
)


def read(root, path):
    with open(os.path.join(root, path), encoding="utf-8") as file:
        return file.read()


def unquote(text):
    """The text of one or more C string literals side by side."""
    joined = "".join(part[1:-1] for part in re.findall(STRING, text))
    return re.sub(r"\\(.)", lambda m: {"n": " ", "t": " "}.get(m.group(1), m.group(1)), joined)


def cell(text):
    return text.replace("|", "\\|").replace("<", "&lt;")


def event_rows(root):
    """Section title (the comment above it) or row (name, facility, severity, format, meaning, remedy)."""
    texts = r"((?:" + STRING + r"\s*)+)"
    row = re.compile(r"EVENT\(\s*(\w+)\s*,\s*(\w+)\s*,\s*(\d)\s*,\s*" + r",\s*".join([texts] * 3) + r"\)")
    source = read(root, "base/event.def")
    first = source.index("*/") + 2  # behind the head
    at = first
    count = 0
    for match in re.finditer(r"/\*\s*(.*?)\s*\*/|" + row.pattern, source[first:], re.S):
        if source[at:first + match.start()].strip():
            sys.exit("generate: base/event.def: not understood: " + source[at:first + match.start()].strip()[:80])
        at = first + match.end()
        if match.group(1) is not None:
            yield " ".join(match.group(1).split())
        else:
            count += 1
            yield match.group(2, 3, 4) + tuple(unquote(match.group(i)) for i in (5, 6, 7))
    if source[at:].strip() or count == 0:
        sys.exit("generate: base/event.def: not understood: " + source[at:].strip()[:80])


def events(root):
    out = [MADE, "# Events\n",
           "Every line that Quorate logs, as `%FACILITY-severity-NAME: text`. `%s`, `%u` and the like stand for what the",
           "line is about. Severities are those of syslog: "
           + ", ".join("%d %s" % pair for pair in enumerate(SEVERITIES)) + "."]
    for row in event_rows(root):
        if isinstance(row, str):
            out += ["", "## " + row[0].upper() + row[1:]]
            continue
        name, facility, severity, text, meaning, remedy = row
        out += ["", "### %%%s-%s-%s" % (facility, severity, name), "", "    " + text, "",
                "%s: %s" % (SEVERITIES[int(severity)].capitalize(), meaning)]
        if remedy != "None.":
            out += ["", "**What to do:** " + remedy]
    return "\n".join(out) + "\n"


def table_rows(root, path, macro, columns):
    """Rows of a .def table: bare words and texts, as written in columns ("w" or "t")."""
    text = r"((?:" + STRING + r"\s*)+)"
    parts = {"w": r"(\w+)", "t": text}
    row = re.compile(macro + r"\(\s*" + r"\s*,\s*".join(parts[c] for c in columns) + r"\)")
    source = re.sub(r"/\*.*?\*/", "", read(root, path), flags=re.S)
    rows = [[unquote(match.group(i + 1)) if c == "t" else match.group(i + 1) for i, c in enumerate(columns)]
            for match in row.finditer(source)]
    left = row.sub("", source).strip()
    if left or not rows:
        sys.exit("generate: %s: not understood: %s" % (path, left[:80]))
    return rows


def api(root):
    out = [MADE, "# REST API\n",
           "HTTP/1.1 on `api.listen`, by default `http://127.0.0.1:8480`; by TLS with a token where that is an address of the network ([API access](../how-to/api-access.md)). JSON in UTF-8. `{g}` is the name of a group and",
           "`{identity}` a member's identity as the members list shows it, both percent-encoded. HEAD is served wherever GET",
           "is. No answer holds key material, wrapped or not.", "",
           "| method | path | what | role | ksctl |", "|---|---|---|---|---|"]
    for _, method, path, command, summary, role in table_rows(root, "api/routes.def", "ROUTE", "wwtttw"):
        out.append("| %s | `%s` | %s | %s | `%s` |" % (method, path, cell(summary), role.lower().replace("_", "-"), command))
    out += ["", "## Conventions", "",
            "- Times are RFC 3339 in UTC; what ends in `_s` is seconds, `_ms` milliseconds, `_octets` and `_bits` as they say."
            "\n  `remaining_s` is counted in cluster time, at the moment of the answer.",
            "- Answers from the replicated state carry `X-Applied-Index`, the Raft index that they show, and an `ETag` made of"
            "\n  cluster and index: send it back as `If-None-Match`, and 304 says that nothing was committed since.",
            "- Lists of members come in pages: `next` is null, or the `cursor` of the next page. Members that register while"
            "\n  one reads appear or not; none is shown twice.",
            "- A write is answered once it is committed and applied, so a GET that follows it shows it.",
            "- A body is optional and has at most 65536 octets of `application/json`, with `Content-Length`; of PUT and PATCH",
            "  it may have 8 MiB.",
            "- `Host` must be an address or `localhost` while the API listens on loopback, and `Origin`, if there is one, must"
            "\n  name the same host: a page of another site can neither read answers through a browser nor make it act.",
            "- A request must be complete, and its answer read, 15 seconds after the connection or the last answer; who reads 256 kB in that time has as much again. From 192 connections on, a new one ends the one that has kept its request back longest.",
            "- Anybody on the machine may read at the port. POST, PUT and PATCH are taken at the socket (`api.socket`, for root and the group `quorate`):",
            "  `curl --unix-socket /run/ksd/ksd.sock -X POST http://localhost/v1/...`. At the port they are taken from root and the server's own user;",
            "  for others they are 403 (`socket-only`) with `socket`, the path, unless ksd.conf(5) says `api.loopback_writes = true`.",
            "- **Sent again, done once**: with `Idempotency-Key` (1 to 255 characters, drawn by chance) a POST, PUT or PATCH whose answer was lost can be sent again, to any key",
            "  server: it does not happen twice, and the answer is the same. The last 256 are known. 503 (`outcome-unknown`): the first one is still being done, or its key server",
            "  ended before it could say what came of it; 422 (`key-reused`): another request had that key. What failed is tried again. It does not count for `/v1/debug`,",
            "  `/v1/cluster/init`, `join` and `backup`, and `upstream/probe`, nor before all key servers know it (level 2).",
            "- **A rekey or clear** answers with `Location: /v1/operations/{n}`: any key server says there how far it is, also when the one that was asked is gone. `state` goes from",
            "  `waiting` (the keys are not made yet) by `telling` or, for a clear, `registering`, `changing` (members know the key and send on it from `in_use` on) and `deleting` (older",
            "  keys, where they are replaced) to `done`; `gone`: the group was removed. `now` says it in words, `answered` of how many `members`; null: the primary alone counts them.",
            "- `If-Match: \"57\"` has a rekey or clear made only if the group's `seq` is still 57, else 412 (`changed`): somebody else was faster. On other paths than these and the",
            "  policy's, `If-Match` is 412 unless it is `*`: there is nothing to compare it with.",
            "- Lists of 8 kB and more are sent as gzip to who sends `Accept-Encoding: gzip`; the weak `ETag` is the same. Answers to POST, which may bring a token, never are, and",
            "  nothing that GET tells is secret: how short an answer gets says nothing that it does not say itself.",
            "- **Without a problem document**: libmicrohttpd answers some requests before anything of ours sees them, with a short HTML text and no `Content-Type`. Take the status: 400 for a",
            "  request line that is none, a header line without a colon, a `Content-Length` that is no number; 413 for one beyond 64 bits; 414 and 431 where target or",
            "  headers do not fit into 16 kB (each header counts some 50 octets more than it has); 505 for what is not HTTP/1. What does not even look like a request is cut off.",
            "- `GET /v1/events` with `Accept: text/event-stream` goes on as server-sent events, from `after` or `Last-Event-ID`, else from now on. Who does not read them is cut off as well.",
            "- `role` is who may use a path: [API access](../how-to/api-access.md) has what the roles are. 401 (`not-proven`): no token came, or one that is not good; 403 (`role`) has",
            "  the user's `role` and the one that it `needs`.", "",
            "`GET /v1/openapi.json` describes all of it as OpenAPI 3.1, for programs that make clients ([openapi.json](openapi.json)).", "",
            "## Changing the policy", "",
            "The JSON is the structure of ksd.conf(5): an object is a group, an array a list. `GET /v1/policy` gives all of it with its",
            "`revision`, which is its `ETag`; pre-shared keys appear as `\"keep\": true`, which leaves them as they are.", "",
            "```",
            "curl --unix-socket /run/ksd/ksd.sock -X PATCH -H 'Content-Type: application/json' -H 'If-Match: \"7\"' \\",
            "     -d '{\"tek\": {\"lifetime_s\": 3600}}' 'http://localhost/v1/policy/groups/G1?author=ticket-4711'",
            "```", "",
            "- `PUT` replaces the lists that the body has; one that is absent stays. `PATCH` takes them as objects, by name or peer (RFC 7396):",
            "  `{\"psk\": {\"10.1.13.2\": {\"secret\": \"...\"}, \"10.1.14.2\": null}}`. Certificates are PEM text (`certificate`, `crl`).",
            "- `If-Match` names the revision that the change is for; if there is a newer one the answer is 409 (`newer-revision`) with `revision`, the",
            "  present one. `If-Match: *` is for whatever there is. Without it `revision` in the body counts: changes of others in other",
            "  parts are then kept. With neither the change is taken only if nobody else's can be lost.",
            "- `dry_run=true` tells what would change. `author` is shown in the history, as told. `act` is 32 random hexadecimal digits: a request that is",
            "  sent again with the same ones happens once.",
            "- The answer has `revision`, `changes` in words, `findings` (entries that never decide, names that nobody can prove), and `members_shut_out`, the registered members that",
            "  lose their group, their place in its list, or their key. `arrives` tells for each group that notices it when its members are `told` (the rekey before it is repeated first), and from when on keys have the new lifetime. What is wrong is 422 (`bad-policy`) with `place`, such as `groups[0].policy[3].src`.",
            "- No path of the server's disk is read for a request: contents come along.", "",
            "## Problems", "",
            "Errors are `application/problem+json` (RFC 9457): `type`, `title`, `status`, `detail`, and `error`, the name of",
            "the code in base/err.def, where there is one.", "", "| status | type | title |", "|---|---|---|"]
    for _, status, slug, title in table_rows(root, "api/http/problem.def", "PROBLEM", "wwtt"):
        out.append("| %s | `urn:quorate:problem:%s` | %s |" % (status, slug, cell(title)))
    return "\n".join(out) + "\n"


def sources(root, folders):
    for top in folders:
        for folder, dirs, names in os.walk(os.path.join(root, top)):
            dirs.sort()
            for name in sorted(names):
                if name.endswith((".c", ".h", ".def")):
                    yield os.path.relpath(os.path.join(folder, name), root)


def comments(text):
    found = re.findall(r'"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])+\'|(/\*.*?\*/|//[^\n]*)', text, re.S)
    for comment in found:
        if comment:
            yield re.sub(r"\s*\n\s*\*?\s*", " ", comment)  # a mention may go on in the next line


def section_key(section):
    numbers = [int(n) for n in re.findall(r"\d+", section)]
    return (section[:1].isalpha(), section[:10] if section[:1].isalpha() else "", numbers)


def mentions(text):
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


def rfc_map(root):
    table = {}
    for column, folders in ((0, FLOORS), (1, ("tests",))):
        for path in sources(root, folders):
            for rfc, section in mentions(read(root, path)):
                files = table.setdefault(rfc, {}).setdefault(section, (set(), set()))[column]
                files.add(path)
    out = [MADE, "# RFC map\n",
           "Which file follows which section, as the comments in the source name them. A dash means the RFC as a whole."]
    for rfc in sorted(table):
        out += ["", "## RFC %d%s" % (rfc, ": " + TITLES[rfc] if rfc in TITLES else ""), "",
                "| section | source | tests |", "|---|---|---|"]
        for section in sorted(table[rfc], key=section_key):
            lists = [", ".join("[%s](../../%s)" % (path, path) for path in sorted(files))
                     for files in table[rfc][section]]
            out.append("| %s | %s | %s |" % (cell(section) or "-", lists[0], lists[1]))
    return "\n".join(out) + "\n"


def main():
    out, root = sys.argv[1:3]
    os.makedirs(os.path.join(out, "reference"), exist_ok=True)
    for name, text in (("reference/log-messages.md", events(root)), ("reference/api.md", api(root)),
                       ("reference/rfc-map.md", rfc_map(root))):
        with open(os.path.join(out, name), "w", encoding="utf-8") as file:
            file.write(text)


if __name__ == "__main__":
    main()

"""generate.py OUT ROOT - see generate.sh."""
import os
import re
import sys

SEVERITIES = ("emergency", "alert", "critical", "error", "warning", "notice", "informational", "debug")
MADE = "<!-- Written by docs/generate.sh. Change the source, not this file. -->\n"
STRING = r'"(?:\\.|[^"\\])*"'


def read(root, path):
    with open(os.path.join(root, path), encoding="utf-8") as file:
        return file.read()


def unquote(text):
    """The text of one or more C string literals side by side."""
    joined = "".join(part[1:-1] for part in re.findall(STRING, text))
    return re.sub(r"\\(.)", lambda m: {"n": " ", "t": " "}.get(m.group(1), m.group(1)), joined)


def cell(text):
    return text.replace("|", "\\|").replace("<", "&lt;")


def markdown(text: str) -> str:
    """Escapes program text for a page in a chapter folder, and turns its manual paths into links."""
    return re.sub(r"\bdocs/([\w/-]+\.md(?:#[\w-]+)?)", r"[\1](../\1)", text.replace("*", "\\*").replace("<", "&lt;"))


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


def events(root: str) -> str:
    out = [MADE, "# Log messages\n",
           "Messages have the form `%FACILITY-severity-NAME: text`. Look up the part before the colon, and match it in alerts and hooks.",
           "Severities follow syslog: " + ", ".join("%d %s" % pair for pair in enumerate(SEVERITIES)) + ". Warnings and worse are in bold."]
    for row in event_rows(root):
        if isinstance(row, str):
            out += ["", "## " + row[0].upper() + row[1:], ""]
            continue
        name, facility, severity, _, meaning, remedy = row
        mnemonic = f"`%{facility}-{severity}-{name}`"
        if int(severity) <= SEVERITIES.index("warning"):
            out += [f"- **{mnemonic}**: {markdown(meaning)}\\", f"  *Action:* {markdown(remedy)}"]
        else:
            advice = re.sub(r"^None\b", "No action is needed", remedy.removeprefix("None.").strip())
            out.append(f"- {mnemonic}: {markdown(meaning)} {markdown(advice)}".rstrip())
    return "\n".join(out) + "\n"


def table_rows(root, path, macro, columns):
    """Rows of a .def table: bare words and texts, as written in columns ("w" or "t")."""
    text = r"((?:" + STRING + r"\s*)+)"
    parts = {"w": r"(\w+(?: \| \w+)*)", "t": text}
    row = re.compile(macro + r"\(\s*" + r"\s*,\s*".join(parts[c] for c in columns) + r"\)")
    source = re.sub(r"/\*.*?\*/|^#[^\n]*", "", read(root, path), flags=re.S | re.M)
    rows = [[unquote(match.group(i + 1)) if c == "t" else match.group(i + 1) for i, c in enumerate(columns)]
            for match in row.finditer(source)]
    left = row.sub("", source).strip()
    if left or not rows:
        sys.exit("generate: %s: not understood: %s" % (path, left[:80]))
    return rows


def warning_rows(root):
    return table_rows(root, "api/view/warning.def", "WARNING", "wtt")


def route_rows(root):
    return table_rows(root, "api/routes.def", "(?:ROUTE|OPERATION)", "wwtttww")


API_INTRODUCTION = """\
`ksd` serves JSON (UTF-8) over HTTP/1.1 on `api.listen`, by default `http://127.0.0.1:8480`. Non-loopback addresses use TLS
and require authentication; see [API access](../monitor/api-access.md). No response contains group keys or pre-shared keys
in readable form. `GET /v1/openapi.json` returns the [OpenAPI 3.1 description](../openapi.json).

## Routes

`{g}` is a group name and `{identity}` is a member identity as shown in the member list, both percent-encoded.
In a query, `+` means a space, so write a plus sign as `%2B`. In a path, `+` is a plus sign.
Every GET route also supports HEAD. The OpenAPI description gives each route's parameters, ranges, defaults and side effects:

```sh
curl -s http://127.0.0.1:8480/v1/openapi.json | jq '.paths["/v1/branches"].get'
```

| Route | Purpose | Role |
|---|---|---|"""

API_GUIDE = r"""
## Access control

- The Role column gives the [role](../monitor/api-access.md) that a route requires. A missing or invalid token returns 401
  (`not-proven`). An insufficient role returns 403 (`role`), with the user's `role` and the required one in `needs`.
- A change on the loopback port returns 403 (`socket-only`) unless it has a token or [local access](../monitor/api-access.md#local-access) allows it.
- On loopback, `Host` must be an IP address or `localhost`. `Origin`, if present, must match `Host`. This prevents other
  websites from using the API through a browser.

## Conventions

- **Units.** Times are RFC 3339 in UTC. The suffixes `_s`, `_ms`, `_octets` and `_bits` give a field's unit. `remaining_s`
  is measured in cluster time when the response is generated.
- **Consistency.** A write returns after it is committed and applied, so a later GET on that server reflects it.
- **Caching.** Responses from replicated state include `X-Applied-Index` (the Raft index) and an `ETag`. Send the ETag in
  `If-None-Match` to get 304 if nothing has been committed since.
- **Pagination.** In lists, `next` is the `cursor` for the next page, or null. Members that register during
  pagination may be omitted, but none appears twice. The first page of `/v1/branches` is always current. In the order
  by identity, later pages can be up to 30 seconds old.
- **Compression.** With `Accept-Encoding: gzip`, lists of 8 kB or more are compressed and keep the same weak `ETag`. POST
  responses can contain tokens and are never compressed, so the compressed length cannot reveal a secret.
- **Event stream.** `GET /v1/events` with `Accept: text/event-stream` streams server-sent events, starting from `after`,
  `Last-Event-ID` or the current time. A client that stops reading is disconnected. A server allows 32 streams, ends each after ten minutes,
  and can resume within the last 512 events. IDs keep increasing across restarts. Only auditors and crypto officers receive audit and token messages.

## Router names

A route that refers to an existing router accepts its identity, a name in its certificate, its address or its site. So do the
filters `peer` and `address`. Reads also accept `ADDRESS:PORT`. `GET /v1/branches?name=NAME` lists every router with a name.

- An exact identity takes precedence. For a change, so does the identity of a former, barred or removed router.
- A name that several routers share returns 409 (`ambiguous-name`), with their `count` and up to 20 `candidates`. A removal by an
  address that a former router also had is rejected in the same way, so that a repeated request cannot remove the address's next owner.
- A change by another name than the identity returns the selected router in `resolved`, and records it in the audit log.
- Admitting or enrolling an address applies to that address, and adding a branch always uses the given identity.
  Enrolments accept another name only for a router whose identity is an address.
- An identity that matches no router can be barred in advance. The response then has `"known": false`.

Scripts should use identities. Any other name requires a search of all routers, and a site can pass to a replacement router.

## Limits

- A request body must be `application/json`, or `application/merge-patch+json` for PATCH, and may be chunked. See the
  [limits on size and time](../plan/limits.md#api-requests).
- With 192 or more connections open, a new connection closes the one that has been slowest to send its request.

## Retrying requests

Send a random `Idempotency-Key` (1 to 255 characters) with every change. If the response is lost, repeat the request
on any key server: it runs only once and returns the same response. A request that failed is run again. The cluster
remembers the last 256 keys.

- 503 (`no-quorum`): this server cannot commit changes, or the leader changed during the request. A policy change
  first waits up to two seconds for an election. Like every 503, it comes with `Retry-After`.
- 503 (`outcome-unknown`): the first request is still running, or its server stopped before recording the result.
- 422 (`key-reused`): the key was used for a different request.

For a rekey or clear whose response was not recorded, the repeated request returns the same `operation` with its current
progress instead of `outcome-unknown`.

The header is ignored for `/v1/debug`, `/v1/reload`, `/v1/cluster/init`, `/v1/cluster/join`,
`/v1/cluster/backup` and `upstream/probe`.

## Tracking a rekey or clear

The response includes `Location: /v1/operations/{n}`. Any key server can report the progress at that path, even if the
original server fails.

`state` is `waiting` (no new keys yet), `telling` (sending the rekey), `registering` (clear only), `changing` (members switch keys at `in_use`),
`deleting` (the old keys), `done` or `gone` (the group was removed). `answered` is how many of the `members` have responded, or null while only the
primary knows.

With `If-Match: "57"`, a rekey or clear runs only if the group's `seq` is still 57, and otherwise returns 412 (`changed`).
Routes other than rekey, clear, policy and branches are not versioned and return 412 for any `If-Match` except `*`.

## Resources

These support GET, PUT and DELETE. Sending a GET response back with PUT changes nothing. All changes accept `dry_run=true`.

| Resource | Path | Protection against lost updates |
|---|---|---|
| Group | `/v1/policy/groups/{g}` | With `revision` in the body, 409 if the same setting has changed since |
| ACL | `/v1/policy/groups/{g}/acl` | With `revision` in the body, 409 if the ACL has changed since |
| [Branch](../branches/provisioning.md) | `/v1/branches/{identity}` | With its `ETag` in `If-Match`, or `If-None-Match: *` to create it, 412 |

- A group is returned as a policy with `"partial": true`, which leaves unlisted groups unchanged, also in `PUT /v1/policy`.
- Deleting an ACL resets it to `permit ip any any`, which also encrypts routing protocols.
- Edits of different branches never conflict. `status` is read-only. `secret` is write-only; omit it to keep the key.
- A removed branch is readmitted only with `"readmit": true`, which is the default for a PUT with the credential `enrolment`. `POST /v1/branches`
  otherwise lists it in `skipped`. A request with only that branch and no `readmit` field returns 409 (`readmission-required`).
- DELETE lists the groups that are replacing keys in `evictions`. Access has ended when `GET /v1/evictions` shows each of them with the
  state `done` and at least the same `request` number. Deleting a removed branch again returns 404, also with `evictions`.
  A [deleted group](../design/decisions/key-holders.md#deleted-groups) can be `expiring` until its traffic keys expire at `ends`. An entry's `cut_off` names the branches that the
  replacement does not reach; they may accept the removed router until `keys_expire`.
- Access has not ended while the router has a [second credential](../policy/certificates.md#second-credentials), or an identity in `same_host_name`.
- An invalid branch returns 422 (`bad-branch`). `errors` lists up to 100 causes, each with the branch's `index` in the request.

## Changing the policy

The JSON has the structure of ksd.conf(5): sections are objects and lists are arrays. `GET /v1/policy` returns the whole policy
and its `revision`, which is also the `ETag`. Pre-shared keys appear as `"keep": true`, which leaves them unchanged.

```
curl --unix-socket /run/ksd/ksd.sock -X PATCH -H 'Content-Type: application/json' -H 'If-Match: "7"' \
     -d '{"rekey": {"retransmit_count": 3}}' 'http://localhost/v1/policy/groups/G1?author=ticket-4711'
```

- `PUT` replaces each list in the body and leaves omitted lists unchanged. `PATCH` (RFC 7396) uses objects keyed by name or
  peer: `{"psk": {"10.1.13.2": {"secret": "..."}, "10.1.14.2": null}}`.
  Nested objects are merged, including `signing`; a change to ECDSA also removes `signing.bits`.
- Concurrent PATCH requests are applied one after another. Settings outside the policy, such as `coop` and `upstream`, return 422.
  In the text of a configuration file, those two produce a warning, and the sections for one server are skipped.
- Send certificates as PEM text (`certificate`, `crl`). The server never reads a local file named in a request.
- `If-Match` gives the revision that the change is based on; `*` matches any. If a newer one changed more than CRLs, the response is 409
  (`newer-revision`) with the current `revision`. Without the header, `revision` in the body is the base, and concurrent
  changes to other parts of the policy are kept. With neither, the change is accepted only if it cannot overwrite another author's.
- `dry_run=true` reports the changes without applying them. The history names the authenticated user; `author` is an unverified
  note, kept in the audit log and, for local users, in the history. `act` is an ID of
  32 random hexadecimal digits; requests with the same ID are applied only once.
- `confirm=true` and `readmit=true` give [consent](../policy/change.md#confirmation). A change that lacks it returns 409 (`confirmation-required` or
  `readmission-required`) with its `effects`. A dry run instead reports `losses` and `obstacles`, or `readmits` with the access in `restores`.
- `previewed=N`, where N is the `revision` of a dry run, returns 409 (`newer-revision`) if the policy has changed since. The change then has
  the effect that the dry run reported, or none. Unlike `If-Match`, it does not affect how the body is merged.

| Response field | Meaning |
|---|---|
| `changed` | False for a dry run, or if the policy already matched. |
| `count`, `changes` | The number of changes, and their descriptions. A long list is truncated. |
| `findings` | Warnings about the input, such as pre-shared keys under 20 characters. |
| `warnings` | Conditions of the groups that `ksctl status` keeps reporting, such as legacy algorithms, and `protection-lost` for each group in which this change reduces protection. |
| `members_shut_out` | Registered members that lose their group, member list entry or key. |
| `leaves_xfrm` | The groups whose new settings need the `user` backend, with the `count` of branches that use `xfrm`. |
| `arrives` | For each affected group, when the change is sent (`told`, after pending retransmissions) and when a new lifetime applies. |

`coverage` compares the packets that each group encrypts before and after the change. Its `groups` lists the groups with a difference.

| Field of `coverage` | Meaning |
|---|---|
| `loses_protection` | Traffic stops being encrypted, members start to accept cleartext, or the change is too large to rule out the first. Each group also has this field. |
| `complete` | False if the lists were cut short by the [limits](../plan/limits.md). The listed regions are still correct. |
| `summary` | The first regions of each list as lines of text, as `ksctl` and the audit log show them. |
| `groups[].stops`, `starts` | The regions that stop and start being encrypted on any member, widest first. A `deleted` group encrypts nothing. In `receive-only` mode, only members that ignore the mode encrypt, and the `text` of the region says so. |
| `groups[].one_way` | Regions of unicast traffic that the change touches, and that are encrypted although their replies are not. |
| `groups[].accepts_cleartext` | The mode changes from `encrypt` to `passive` or `receive-only`. |
| `groups[].drops_cleartext` | The mode changes from `passive` or `receive-only` to `encrypt`. |

A region is the packets that match `src`, `dst`, `protocol`, `src_port` and `dst_port` (0 matches any number) and no selector in `except`. Regions can overlap.

An invalid policy returns 422 (`bad-policy`) with the location in `place`, such as `groups[0].policy[3].src`.

## Problems

Errors are `application/problem+json` (RFC 9457) with `type`, `title`, `status`, `detail` and, where available, the internal
error name in `error`. Match on `type`, because the wording of the others can change.

Malformed HTTP can instead return 400, 413 or 505 with an HTML body. A URI or headers above 16 kB return 414 or 431 in the same way.

Each type begins with `urn:quorate:problem:`, and has one status:
"""


def api(root):
    out = [MADE, "# REST API\n", API_INTRODUCTION]
    for _, method, path, _, summary, role, _ in route_rows(root):
        purpose = re.split(r"[:;.] ", summary)[0]
        out.append("| `%s %s` | %s | %s |" % (method, path, cell(purpose), role.lower().replace("_", "-")))
    out.append(API_GUIDE)
    slugs: dict[str, list[str]] = {}
    for _, status, slug, _ in table_rows(root, "api/http/problem.def", "PROBLEM", "wwtt"):
        slugs.setdefault(status, []).append(f"`{slug}`")
    out += [f"- {status}: {', '.join(names)}" for status, names in slugs.items()]
    return "\n".join(out) + "\n"


def main():
    out, root = sys.argv[1:3]
    os.makedirs(os.path.join(out, "reference"), exist_ok=True)
    for name, text in (("reference/log-messages.md", events(root)), ("reference/api.md", api(root))):
        with open(os.path.join(out, name), "w", encoding="utf-8") as file:
            file.write(text)


if __name__ == "__main__":
    main()

"""request_bodies.py - the largest valid and several oversized bodies for every route, and a server to send them to.

The routes and the lists in their bodies come from docs/openapi.json. The limits are those of docs/plan/limits.md.
"""
import contextlib
import http.client
import json
import pathlib
import re
import socket
import subprocess
import tempfile

SMALL, LARGE, CONF = 65536, 24 << 20, 16 << 20
GROUPS, ACL_ENTRIES, MEMBERS, KEYS, BRANCHES = 64, 256, 1024, 16384, 5000
VALUES = 500000
LARGE_ROUTES = {"policy_put", "policy_patch", "policy_group_put", "policy_group_patch", "policy_acl_put", "branches_add"}
OPENAPI = json.loads((pathlib.Path(__file__).parents[2] / "docs/openapi.json").read_text())


class Route:
    def __init__(self, method, path, operation):
        self.name, self.method = operation["operationId"], method.upper()
        self.size = LARGE if self.name in LARGE_ROUTES else SMALL
        self.schema = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
        self.has_dry_run = any(parameter["name"] == "dry_run" for parameter in operation["parameters"])
        # The small routes name objects that do not exist, so they neither disturb nor contact anything.
        self.path = re.sub(r"{\w+}", "192.0.2.1", path.replace("{g}", "G1" if self.size == LARGE else "absent").replace("{node}", "1" * 32))


ROUTES = {route.name: route for route in (Route(method, path, operation) for path, methods in OPENAPI["paths"].items()
                                          for method, operation in methods.items() if method != "get")}


def collections(schema, before=""):
    """Yields (text that opens it, is it an object) for every array and map that the schema allows."""
    if "$ref" in schema:
        schema = OPENAPI["components"]["schemas"][schema["$ref"].split("/")[-1]]
    for alternative in schema.get("oneOf", []) + schema.get("anyOf", []):
        yield from collections(alternative, before)
    for name, member in schema.get("properties", {}).items():
        yield from collections(member, f'{before}{{"{name}":')
    if "items" in schema:
        yield before + "[", False
        yield from collections(schema["items"], before + "[")
    if isinstance(schema.get("additionalProperties"), dict):
        yield before + "{", True
        yield from collections(schema["additionalProperties"], before + '{"a":')


def closed(text, middle):
    return (text + middle + "".join({"{": "}", "[": "]"}[c] for c in reversed(text) if c in "{[")).encode()


def repeated(opening, item, size):
    return closed(opening, (item + ",") * ((size - 2 * len(opening)) // (len(item) + 1) - 1) + item)


NAMES = ",".join('"%06x":{}' % i for i in range(LARGE // 12))


def named(opening, size):
    return closed(opening, NAMES[:(size - 2 * len(opening)) // 12 * 12 - 1])


def oversized(route):
    """Yields (description, body). Each body is within the route's size limit, and exceeds another limit."""
    size = route.size
    yield "nested arrays", b"[" * size
    yield "nested objects", b'{"a":' * (size // 5)
    yield "an array as the body", repeated("[", "{}", size)
    yield "many fields", named("{", size)
    yield "an unknown list", repeated('{"unknown":[', "[]", size)
    for opening, is_object in sorted(set(collections(route.schema))):
        yield f"many entries in {opening}", named(opening, size) if is_object else repeated(opening, "{}", size)
    if size == LARGE:
        yield "a long name", b'{"%s":1}' % (b"a" * (size - 8))
        yield "a long number", b'{"revision":%s}' % (b"1" * (size - 16))
    if route.name == "policy_put":
        yield "escaped capitals", repeated(r'{"\u0047r\u004Fups":[', "{}", size)
        yield "arrays in every list", repeated('{"psk":[', '{"names":[%s[]]}' % ("[]," * 100), size)
        for what, item in ("groups", "{},"), ("numbers", "1,"), ("lists", "(%s())," % ("()," * 1000)):
            yield f"conf with many {what}", json.dumps({"conf": "psk=(%s);" % (item * ((CONF - 9) // len(item)))}).encode()
        yield "conf that is too long", json.dumps({"conf": " " * (size - 16)}).encode()
    for what, document in multiplied(route):
        yield what, compact(document)


def compact(document):
    return json.dumps(document, separators=",:").encode()


def conf_list(entry, count):
    return {"conf": "psk=(%s);" % ",".join([entry] * count)}


def conf_block(settings, prefix="a"):
    return "{%s}" % "".join(f"{prefix}{i}=1;" for i in range(settings))


def keys_patch(count, names):
    return {"psk": {f"10.200.{i >> 8}.{i & 255}": {"names": [""] * names} for i in range(count)}}


def multiplied(route):
    """Yields (description, document). No list is too long, but together they exceed a limit."""
    if route.name == "policy_put":
        yield "many names for every key", many_names(127)
        yield "conf with many lists of numbers", conf_list("(%s1)" % ("1," * 4000), 620)
        yield "conf with long setting names", conf_list(conf_block(32, "a" * 28), VALUES // 33)
        for settings in 32, 128:
            yield f"conf with {settings} settings for every key", conf_list(conf_block(settings), KEYS)
    if route.name == "policy_patch":
        yield "many names for every key", keys_patch(2 * KEYS - 8, 128)
    if route.name == "branches_add":
        yield "many fields in every branch", {"branches": [{f"{i:x}": "" for i in range(256)}] * BRANCHES}
        yield "long lists in every branch", {"branches": [{"groups": [""] * 128, "status": [""] * 126}] * BRANCHES}


def repeated_crl(references, entries):
    """A trust anchor that refers to the same attached CRL several times."""
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        (directory / "conf").write_text("[ca]\ndefault_ca=d\n[d]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=9\n")
        (directory / "index").write_text("".join(f"R\t400101000000Z\t200101000000Z\t1{i:07X}\tunknown\t/CN=a\n" for i in range(entries)))
        for command in ("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out ca -subj /CN=ca",
                        "ca -config conf -gencrl -keyfile key -cert ca -out crl"):
            subprocess.run(["openssl", *command.split()], cwd=directory, check=True, capture_output=True)
        return {"conf": conf_value({"trust_anchors": [{"file": "ca", "crl_file": ["crl"] * references}]})[1:-1],
                "files": {file: (directory / file).read_bytes().hex() for file in ("ca", "crl")}}


def invalid_within_limits():
    """Yields (description, route name, document) for the most expensive bodies that must be parsed to be refused."""
    yield "key names", "policy_patch", keys_patch(2 * KEYS - 8, VALUES // (2 * KEYS) - 2)
    yield "conf numbers", "policy_put", conf_list("(%s1)" % ("1," * 3998), VALUES // 4000 - 1)
    yield "conf settings", "policy_put", conf_list(conf_block(32, "aa"), VALUES // 33)
    yield "branch fields", "branches_add", {"branches": [{"status": {f"{i:x}": "" for i in range(VALUES // BRANCHES - 3)}}] * BRANCHES}
    yield "one string", "policy_put", {"conf": 'a="%s";' % ("a" * (CONF - 8))}
    document = policy(0)
    document["groups"][-1]["members"][-1] = "not a name"
    yield "last entry of the largest policy", "policy_put", document


# ---- valid bodies: two editions differ in every entry, and fraction shortens the longest lists ----

def acl(edition):
    return [{"src": f"10.{edition}.{i}.0/24", "dst": "192.168.0.0/16", "protocol": "tcp", "dst_port": 1000 + i} for i in range(ACL_ENTRIES)]


def group(number, edition):
    return {"name": f"G{number}", "identity": 3332 + number, "server_address": "10.1.11.2", "policy": acl(edition),
            "members": [f"m{i:04}.g{number:02}.e{edition:02}" for i in range(MEMBERS)]}


def policy(edition, fraction=1):
    return {"groups": [group(number + 1, edition) for number in range(int(GROUPS * fraction))],
            "psk": [{"peer": f"10.200.{i >> 8}.{i & 255}", "secret": f"{edition}-{i}-".ljust(128, "k"), "names": [f"k{i}.e{edition}"]}
                    for i in range(int(KEYS * fraction))]}


def policy_patch(edition, fraction=1):
    document = policy(edition, fraction)
    return {"groups": {entry.pop("name"): entry for entry in document["groups"]},
            "psk": {entry.pop("peer"): entry for entry in document["psk"]}}


def conf_value(value):
    if isinstance(value, dict):
        return "{%s}" % "".join(f"{name} = {conf_value(member)};\n" for name, member in value.items())
    return "(%s)" % ",".join(map(conf_value, value)) if isinstance(value, list) else json.dumps(value)


def policy_file(edition):
    """As ksctl sends it, with a file for each key."""
    document, files = policy(edition), {}
    for entry in document["psk"]:
        entry["secret_file"] = f"/etc/quorate/keys/{entry['peer']}"
        files[entry["secret_file"]] = entry.pop("secret").encode().hex()
    return {"name": "policy.conf", "conf": conf_value(document)[1:-1], "files": files}


def many_names(count):
    """Every key has this many names."""
    return {"psk": [{"peer": f"10.200.{i >> 8}.{i & 255}", "secret": "k" * 20, "names": ["a"] * count} for i in range(KEYS)]}


def most_values():
    """The largest groups and 15 names for every key, as JSON and as a file."""
    document = {**policy(0), **many_names(15)}
    return document, {"conf": conf_value(document)[1:-1]}


def branches(edition):
    """Each edition adds other branches."""
    return {"branches": [{"identity": f"10.{100 + edition}.{i // 250}.{i % 250 + 1}", "credential": "psk", "secret": str(i).ljust(128, "k"),
                          "groups": [f"G{number + 1}" for number in range(GROUPS)], "site": "s" * 128,
                          "labels": {f"label{k:02}": "v" * 23 for k in range(16)}} for i in range(BRANCHES)]}


# In an order in which each is valid after the previous ones.
LARGEST = [("policy_put", policy), ("policy_put", policy_file), ("policy_patch", policy_patch),
           ("policy_group_put", lambda edition: group(1, edition)), ("policy_group_patch", lambda edition: group(1, edition)),
           ("policy_acl_put", lambda edition: {"entries": acl(edition)}), ("branches_add", branches)]

# For the small routes that require fields.
EXAMPLES = {
    "debug": {"command": "undebug all"},
    "cluster_join": {"server": "127.0.0.1", "token": "qj1.%s.%s.%s" % ("0" * 32, "0" * 64, "0" * 64)},
    "cluster_priority": {"priority": 1},
    "enrol_token": {"member": "192.0.2.1"},
    "path_check": {"from": "192.0.2.1", "to": "192.0.2.2"},
    "group_accept": {"readmit": False},
    "path_accept": {"from": "any", "to": "any"},
    "policy_rollback": {"revision": 999},
    "policy_undo": {"revision": 999},
    "upstream_probe": {"server": "127.0.0.1"},
    "upstream_lead": {"left": 0},
    "token_create": {"name": "largest", "role": "viewer"},
    "audit_retention": {"days": 3660, "max_mib": 256},
    "branch_put": {"credential": "psk", "secret": "k" * 128, "groups": ["G1"] * GROUPS, "site": "s" * 128,
                   "labels": {f"label{k:02}": "v" * 23 for k in range(16)},
                   "status": {"state": "registered", "registered_in": ["G1"] * GROUPS, "has_key": True}},
}


def padded(route, document):
    """The document, with white space up to the route's size limit."""
    return json.dumps(document).encode().ljust(route.size)


class Server:
    """A key server of a lab."""

    def __init__(self, directory, number=1):
        self.socket = f"{directory}/ks{number}.data/ksd.sock"
        self.pid = int(pathlib.Path(directory, f"ksd{number}.pid").read_text())

    def request(self, method, path, body=None, headers=None):
        """Returns the status, and the response as JSON if it is JSON."""
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(120)
            connection.sock.connect(self.socket)
            match = {"If-Match": "*"} if path.startswith("/v1/policy") else {}
            connection.request(method, path, body, {"Content-Type": "application/json", **match, **(headers or {})})
            response = connection.getresponse()
            data = response.read()
        return response.status, json.loads(data) if data and "json" in response.getheader("Content-Type", "") else data

    def send(self, route, body, dry_run=False, headers=None, readmit=False):
        query = "?dry_run=true" if dry_run else "?readmit=true" * readmit
        return self.request(route.method, route.path + query, body, headers)

    def cpu_ms(self, threads="*"):
        """The ID of the event loop's thread is self.pid."""
        return sum(int(path.read_text().split()[0]) for path in pathlib.Path(f"/proc/{self.pid}").glob(f"task/{threads}/schedstat")) / 1e6

    def memory(self, field):
        return int(re.search(rf"{field}:\s*(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[1]) * 1024

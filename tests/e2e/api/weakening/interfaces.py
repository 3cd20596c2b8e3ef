"""Every way to send a change. The working directory is the lab's, and each change concerns the group G1 or the keys."""
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from collections import namedtuple

import request_bodies

SHARE = int(os.environ["SHARE"])
server = request_bodies.Server(".", SHARE)
TERMINAL = pathlib.Path(request_bodies.__file__).with_name("terminal.py")
AUTHOR = f"root@{os.uname().nodename[:31]}"  # This is ksctl's too, so its files conflict with no other author.
DEADLINE_S = 60
OPTIONS = {"confirm": "--yes", "readmit": "--readmit"}

# "problem" is None if the interface shows only text.
Reply = namedtuple("Reply", "accepted problem text")
# send(before, after, flags) returns a Reply. "parts" are the differences that the interface can express, or None for all.
# The traits are "file", "history" (it returns to the previous revision), "signal" (it cannot confirm) and "rollout" (it has checks of its own).
Interface = namedtuple("Interface", "name send parts traits", defaults=(None, ()))


def get(path):
    status, reply = server.request("GET", path)
    assert status == 200, f"GET {path}: {reply}"
    return reply


def revision():
    return get("/v1/policy")["revision"]


def api(method, path, body=None, flags=()):
    query = [f"{flag}=true" for flag in flags] + [f"author={AUTHOR}"] * path.startswith("/v1/policy")
    status, reply = server.request(method, f"{path}?{'&'.join(query)}".rstrip("?"), None if body is None else json.dumps(body))
    if status == 409:
        return Reply(False, reply["type"].split(":")[-1], "\n".join(reply.get("effects", [])) or f"no effects; {reply['title']}")
    return Reply(status < 300, f"status {status}", json.dumps(reply))


def ksctl(arguments, flags=(), answer=None):
    """With an answer, ksctl runs on a terminal."""
    terminal = [sys.executable, "-S", TERMINAL, "in,out,err", answer] if answer else []
    result = subprocess.run([*terminal, "ksctl", *map(str, arguments), *(OPTIONS[flag] for flag in flags)], timeout=DEADLINE_S,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert result.returncode in (0, 1), f"ksctl {arguments} ended with status {result.returncode}: {result.stdout}"
    return Reply(result.returncode == 0, None, result.stdout)


def document(policy):
    return {"groups": [{"name": name, **group} for name, group in policy["groups"].items()],
            "psk": [{"peer": peer, "secret": secret} for peer, secret in policy["psk"].items()]}


def conf(value):
    if isinstance(value, dict):
        return "{ " + "".join(f"{key} = {conf(item)}; " for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "( " + ", ".join(map(conf, value)) + " )"
    return json.dumps(value)


def text(policy, **more):
    return conf({**more, **document(policy)})[1:-1] + "\n"


def write(name, content):
    path = pathlib.Path(name.format(SHARE))
    path.write_text(content)
    return path


def merge_patch(before, after):
    if not isinstance(before, dict) or not isinstance(after, dict):
        return after
    return {key: merge_patch(before.get(key), after.get(key)) for key in {**before, **after} if before.get(key) != after.get(key)}


def policy_patch(before, after):
    return merge_patch(*({**policy, "psk": {peer: {"secret": secret} for peer, secret in policy["psk"].items()}} for policy in (before, after)))


def parts(before, after):
    patch = merge_patch(before, after)
    group = patch.get("groups", {}).get("G1", {})
    return set(patch) - {"groups"} | ({"deletion"} if group is None else set(group))


def write_ksd_conf(policy, **more):
    write("ksd{}.conf", pathlib.Path(f"node{SHARE}.conf").read_text() + text(policy, **more))


def edit_ksd_conf(before, after):
    """Makes the change the only edit since the server last read its file."""
    write_ksd_conf(before, revision=revision())
    assert api("POST", "/v1/reload").accepted, "a file with the current policy was refused"
    write_ksd_conf(after)


def hang_up(before, after, _):
    edit_ksd_conf(before, after)
    log = pathlib.Path(f"ksd{SHARE}.log")
    start, deadline = log.stat().st_size, time.monotonic() + DEADLINE_S
    os.kill(server.pid, signal.SIGHUP)
    while not (outcome := re.search(rb"POLICY_(CHANGED|SAME|REFUSED).*\n|CONFIG_MISMATCH.*\n", log.read_bytes()[start:])):
        assert time.monotonic() < deadline, "the server did not log the outcome"
        time.sleep(0.01)
    return Reply(outcome[1] in (b"CHANGED", b"SAME"), None, outcome[0].decode())


def route(method, path, body, *rest):
    return Interface(f"{method} {path}", lambda before, after, flags: api(method, path, body(before, after), flags), *rest)


def command(name, arguments, *rest):
    return [Interface(f"ksctl {name}{where}", lambda before, after, flags, answer=answer: ksctl(arguments(before, after), flags, answer), *rest)
            for where, answer in (("", None), (", declined on a terminal", "n"))]


GROUP, SETTINGS = "/v1/policy/groups/G1", {"policy", "mode", "members"}
INTERFACES = [
    route("PUT", "/v1/policy", lambda _, new: document(new)),
    route("PUT", "/v1/policy", lambda _, new: {"conf": text(new)}, None, ["file"])._replace(name="PUT /v1/policy with a file"),
    route("PATCH", "/v1/policy", policy_patch),
    route("PUT", GROUP, lambda _, new: {"name": "G1", **new["groups"]["G1"]}, SETTINGS),
    route("PATCH", GROUP, lambda old, new: merge_patch(old, new)["groups"]["G1"], SETTINGS),
    route("DELETE", GROUP, lambda *_: None, {"deletion"}),
    route("PUT", GROUP + "/acl", lambda _, new: {"entries": new["groups"]["G1"]["policy"]}, {"policy"}),
    route("POST", "/v1/policy/undo", lambda *_: {"revision": revision()}, None, ["history"]),
    route("POST", "/v1/policy/rollback", lambda *_: {"revision": revision() - 1}, None, ["history"]),
    route("POST", "/v1/reload", edit_ksd_conf, None, ["file"]),
    Interface("SIGHUP", hang_up, None, ["file", "signal"]),
    *command("policy apply", lambda _, new: ["policy", "apply", write("policy{}.conf", text(new))], None, ["file"]),
    command("policy apply --over", lambda _, new: ["policy", "apply", write("policy{}.conf", text(new)), "--over", revision()], None, ["file"])[0],
    *command("policy undo", lambda *_: ["policy", "undo", revision()], None, ["history"]),
    *command("policy rollback", lambda *_: ["policy", "rollback", revision() - 1], None, ["history"]),
    *command("policy mode", lambda _, new: ["policy", "mode", "G1", new["groups"]["G1"]["mode"]], {"mode"}, ["rollout"]),
    *command("reload with a revision", lambda _, new: write_ksd_conf(new, revision=revision()) or ["reload"], None, ["file"]),
]
